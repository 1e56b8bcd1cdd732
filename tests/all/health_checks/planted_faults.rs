//! Applications with one fault each: which of them `settle`, `converged_state` and `assert_converged` catch.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt as _;

use super::*;

#[derive(Clone, Copy, PartialEq, Debug)]
#[cfg_attr(not(feature = "slow-tests"), expect(dead_code, reason = "most faults take long to show"))]
enum Fault {
    RolePanics,
    RoleFails,
    RoleKindIsMisspelled,
    RoleIgnoresStop,
    RoleCleanupFails,
    ServerGivesUp,
    JobIsDeadLettered,
    JobHasOtherType,
    JobKeepsFailing,
    AlarmFails,
    TickIsDropped,
    EntityCleanupFails,
    TableHasTwoTypes,
    TickIsHeld,
    QueueHasNoWorker,
    RoleFailsEveryFiveMinutes,
    SpawnedTaskPanics,
    IndexPanics,
    MessageHasOtherType,
    RoleIsUndeclared,
    RoleFailedOnce,
    SpawnedTaskFails,
    JobHangs,
    EntityFails,
}

use Fault::*;

async fn plant(cluster: &TestCluster, node: &Cluster, fault: Fault) {
    let add_gate = async |arguments| node.add_role(RoleSpec::new("gate").arguments(arguments)).await.unwrap();
    let send_mail = async |number: u8| node.jobs("mail").unwrap().enqueue(&number).await.unwrap();
    match fault {
        RolePanics => drop(add_gate("panics").await),
        RoleFails => drop(add_gate("fails").await),
        RoleKindIsMisspelled => drop(node.add_role(RoleSpec::new("gate").kind("gates")).await.unwrap()),
        RoleIgnoresStop | RoleCleanupFails => {
            add_gate(if fault == RoleIgnoresStop { "hangs" } else { "flushes" }).await;
            node.converged().await.unwrap();
            node.remove_role("gate").await.unwrap();
        }
        ServerGivesUp => drop(node.serve(|| Printer).unwrap().call(()).await.unwrap_err()),
        JobIsDeadLettered => drop(send_mail(BAD_ADDRESS).await),
        JobHasOtherType => drop(node.jobs("mail").unwrap().enqueue(&"text".to_owned()).await.unwrap()),
        JobKeepsFailing => drop(send_mail(SERVER_DOWN).await),
        JobHangs => drop(send_mail(ENDLESS).await),
        AlarmFails => node.saved_entity::<Printer>("printer", &7).unwrap().call(None).await.unwrap(),
        TickIsDropped => drop(add_gate("drops ticks").await),
        TickIsHeld => {
            add_gate("holds a tick").await;
            cluster.advance(13 * SECOND).await;
        }
        EntityFails => drop(node.entity::<Door>("door", &0_u8).unwrap().call(()).await.unwrap_err()),
        EntityCleanupFails => {
            node.entity::<Door>("door", &1_u8).unwrap().call(()).await.unwrap_err();
            cluster.advance(2 * SECOND).await;
        }
        TableHasTwoTypes => {
            node.table::<u8, Lww<u8>>("cars").unwrap();
            cluster.start("b", |builder| builder).await.unwrap().table::<u8, Lww<bool>>("cars").unwrap();
        }
        QueueHasNoWorker => {
            let set_up = |builder: Builder| builder.job_queue_without_handler(QueueSpec::new("fax").shards(1));
            cluster.start("b", set_up).await.unwrap().jobs("fax").unwrap().enqueue(&1_u8).await.unwrap();
        }
        RoleFailsEveryFiveMinutes | RoleFailedOnce => {
            add_gate("fails after five minutes").await;
            cluster.advance(if fault == RoleFailedOnce { 6 } else { 13 } * 60 * SECOND).await;
        }
        SpawnedTaskPanics => drop(add_gate("spawns a panic").await),
        SpawnedTaskFails => drop(add_gate("spawns an error").await),
        IndexPanics => {
            let cars = node.table::<u8, Lww<u8>>("cars").unwrap();
            let _index = cars.index(|_, gate| 1 / gate);
            cars.insert(&1, &0).unwrap();
        }
        MessageHasOtherType => {
            let b = cluster.start("b", |it| it.handler("print", |page: String, _| async { page })).await.unwrap();
            cluster.settle().await.unwrap();
            node.on_node(b.node()).call::<_, String>("print", &true).await.unwrap_err();
        }
        RoleIsUndeclared => {
            let canary = cluster.start("b", |it| set_up(it).role(RoleSpec::new("gate"))).await.unwrap();
            cluster.settle().await.unwrap();
            canary.leave().await.unwrap();
        }
    }
    cluster.advance(SECOND).await;
}

/// Returns the error of `converged_state`, after checking that `assert_converged` agrees, that `settle` succeeds, and
/// that the option in the error accepts the fault.
fn check(fault: Fault) -> Option<String> {
    with_node(async |cluster, node| {
        plant(cluster, node, fault).await;
        let asserted = AssertUnwindSafe(cluster.assert_converged()).catch_unwind();
        let (state, asserted) = tokio::join!(cluster.converged_state(), asserted);
        assert_eq!(state.is_err(), asserted.is_err(), "{fault:?}");
        cluster.settle().await.unwrap();
        let error = state.err()?.to_string();
        let panic = asserted.unwrap_err().downcast::<String>().unwrap();
        assert!(panic.contains(&error) && panic.contains("planted_faults.rs"), "{panic}");

        let (_, option) = error.split_once("add `.allow_").unwrap_or_else(|| panic!("{fault:?}: {error}"));
        let name = option.split('"').nth(1).unwrap();
        let lenient = cluster.converged_state();
        let is_shortfall = option.starts_with("shortfall");
        if is_shortfall { lenient.allow_shortfall(name) } else { lenient.allow_failure(name) }.await.unwrap();
        Some(error)
    })
}

/// Each case has a fault, a part of its error, and the option that accepts it.
fn assert_caught(cases: &[(Fault, &str, &str)]) {
    for (fault, cause, option) in cases {
        let error = check(*fault).unwrap_or_else(|| panic!("{fault:?} passes"));
        println!("{fault:?}: {error}");
        assert!(error.contains(cause) && error.contains(&format!("add `.{option}`")), "{fault:?}: {error}");
    }
}

#[cfg(feature = "slow-tests")]
const GATE: &str = r#"allow_failure("gate")"#;

#[cfg(feature = "slow-tests")]
#[test]
fn both_checks_catch_all_of_thirteen_ordinary_faults_and_settle_catches_none() {
    let (mail, printer) = (r#"allow_failure("mail")"#, r#"allow_failure("printer")"#);
    let cases: [_; 13] = [
        (RolePanics, r#"role "gate" on a: panicked: no barrier"#, GATE),
        (RoleFails, "it failed on a: no power", GATE),
        (RoleKindIsMisspelled, r#"did you mean "gate""#, r#"allow_shortfall("gate")"#),
        (RoleIgnoresStop, "on a: it was aborted", GATE),
        (RoleCleanupFails, "while it was stopping: disk full", GATE),
        (ServerGivesUp, r#"server "printer" on a: it has given up: no paper"#, printer),
        (JobIsDeadLettered, r#"queue "mail": a job has failed permanently: bad address"#, mail),
        (JobHasOtherType, r#"queue "mail": the job is not of the handler's type"#, mail),
        (JobKeepsFailing, "a job is still failing at attempt 8: the server is down", mail),
        (AlarmFails, "the alarm or outbox of 7 is failing: no ink", printer),
        (TickIsDropped, "dropped without `done`", GATE),
        (EntityCleanupFails, "it failed while it was stopping: jammed", r#"allow_failure("door")"#),
        (TableHasTwoTypes, "u8 -> Lww<u8> on a, but u8 -> Lww<bool> on b", r#"allow_failure("cars")"#),
    ];
    assert_caught(&cases);
}

#[test]
fn a_queue_with_due_jobs_needs_a_worker() {
    assert_caught(&[(QueueHasNoWorker, "it has no worker", r#"allow_shortfall("fax")"#)]);
}

#[test]
fn a_panic_in_a_spawned_task_or_an_index_is_a_failure() {
    assert_caught(&[
        (SpawnedTaskPanics, ": panicked: no barrier", r#"allow_failure("tokio::spawn")"#),
        (IndexPanics, r#"table "cars" on a: application code panicked"#, r#"allow_failure("cars")"#),
    ]);
}

#[test]
fn an_error_of_the_doctor_is_accepted_by_the_name_of_its_check() {
    assert_caught(&[(MessageHasOtherType, "the doctor on b: error (", r#"allow_failure("undecodable_messages")"#)]);
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_role_that_no_member_declares_is_reported_before_it_stops() {
    assert_caught(&[(RoleIsUndeclared, r#"role "gate": no member declares it any more"#, GATE)]);
}

#[cfg(feature = "slow-tests")]
#[test]
fn slow_faults_are_caught() {
    assert_caught(&[
        (TickIsHeld, "behind schedule", GATE),
        (RoleFailsEveryFiveMinutes, "the token has expired (it has failed 3 times)", GATE),
    ]);
}

/// The tutorial lists them.
#[cfg(feature = "slow-tests")]
#[test]
fn some_faults_cannot_be_told_from_a_healthy_application() {
    for fault in [RoleFailedOnce, SpawnedTaskFails, JobHangs, EntityFails] {
        assert_eq!(check(fault), None, "{fault:?}");
    }
}
