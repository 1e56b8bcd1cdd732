//! The options of `converged_state`, and the broken parts that only a strict one fails for.

use serde::{Deserialize, Serialize};
use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, JobOptions, QueueSpec};
use unisono::role::{Balance, PartitionPolicy, RoleProtocol, RoleResult};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{StateError, TestCluster};
use unisono::timer::Every;
use unisono::{Builder, Cluster, DistrServer, Lww, RoleContext, RoleSpec};

use crate::workloads::{LONG, SECOND};

#[derive(Default, Serialize, Deserialize)]
struct Printer;

impl DistrServer for Printer {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = u8;
    type Value = Lww<u8>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("printer").restarts(0, LONG)
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        Err("no paper".into())
    }
}

/// A call enqueues this job, or else sets the alarm.
impl SavedEntity for Printer {
    type Key = u8;
    type Call = Option<u8>;
    type Reply = ();

    async fn call(&mut self, job: Option<u8>, context: &mut SavedContext<Self>) -> RoleResult {
        match job {
            Some(job) => drop(context.enqueue("mail", &job)?),
            None => context.set_alarm(SECOND / 10),
        }
        Ok(())
    }

    async fn alarm(&mut self, _: &mut SavedContext<Self>) -> RoleResult {
        Err("no ink".into())
    }
}

const BAD_ADDRESS: u8 = 0;
const SERVER_DOWN: u8 = 254;
const ENDLESS: u8 = 255;

async fn send_mail(number: u8, context: JobContext) -> RoleResult {
    match number {
        BAD_ADDRESS => return Err(context.give_up("bad address")),
        SERVER_DOWN => return Err("the server is down".into()),
        ENDLESS => std::future::pending().await,
        _ => tokio::time::sleep(SECOND / 50).await,
    }
    Ok(context.cluster().table::<u8, Lww<()>>("sent")?.insert(&number, &())?)
}

async fn gate(context: RoleContext) -> RoleResult {
    match context.arguments() {
        "listens" => drop(tokio::net::TcpListener::bind("127.0.0.1:0").await),
        "fails" => return Err("no power".into()),
        "hangs" => std::future::pending().await,
        "drops ticks" | "holds a tick" => {
            let mut ticks = context.ticks("sweep", Every::new(SECOND))?;
            while let Some(_tick) = ticks.next().await {
                if context.arguments() == "holds a tick" {
                    context.stopped().await;
                }
            }
        }
        _ => context.stopped().await,
    }
    if context.arguments() == "flushes" { Err("disk full".into()) } else { Ok(()) }
}

enum Door {}

impl RoleProtocol for Door {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

/// The key 0 fails at its first message, and the others in their clean-up.
async fn door(context: EntityContext<u8>) -> RoleResult {
    let mut mailbox = context.mailbox::<Door>();
    while mailbox.next().await.is_some() && *context.key() > 0 {}
    Err("jammed".into())
}

fn set_up(builder: Builder) -> Builder {
    builder
        .role_kind("gate", gate)
        .stop_grace(SECOND / 2)
        .entity_kind(EntitySpec::new("door").shards(1).idle(SECOND), door)
        .saved_entity::<Printer>(EntitySpec::new("printer").shards(2))
        .job_queue(QueueSpec::new("mail").shards(1), send_mail)
}

fn with_node(test: impl AsyncFnOnce(&TestCluster, &Cluster)) {
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("a", set_up).await.unwrap();
        cluster.converged_state().strict().await.unwrap();
        test(&cluster, &node).await;
    });
}

fn assert_only_strict_fails(name: &str, cause: &str, damage: impl AsyncFnOnce(&Cluster)) {
    with_node(async |cluster, node| {
        damage(node).await;
        cluster.advance(SECOND).await;
        cluster.converged_state().await.unwrap();
        let error = cluster.converged_state().strict().await.unwrap_err();
        assert!(matches!(error, StateError::Broken { .. }) && error.to_string().contains(cause), "{error}");
        cluster.converged_state().strict().allow_failure(name).await.unwrap();
    });
}

#[test]
fn a_strict_check_fails_for_servers_jobs_and_alarms() {
    assert_only_strict_fails("printer", r#"server "printer" on a: it has given up: no paper"#, async |node| {
        node.serve(|| Printer).unwrap().call(()).await.unwrap_err();
    });
    assert_only_strict_fails("mail", r#"queue "mail": a job has failed permanently: bad address"#, async |node| {
        node.jobs("mail").unwrap().enqueue(&BAD_ADDRESS).await.unwrap();
    });
    assert_only_strict_fails("mail", r#"queue "mail": the job is not of the handler's type"#, async |node| {
        node.jobs("mail").unwrap().enqueue(&"text".to_owned()).await.unwrap();
    });
    assert_only_strict_fails("printer", "the alarm or outbox of 7 is failing: no ink", async |node| {
        node.saved_entity::<Printer>("printer", &7).unwrap().call(None).await.unwrap();
    });
}

#[test]
fn a_strict_check_fails_for_a_role_that_stops_badly() {
    for (fault, cause) in [("hangs", "on a: it was aborted"), ("flushes", "while it was stopping: disk full")] {
        assert_only_strict_fails("gate", cause, async |node| {
            node.add_role(RoleSpec::new("gate").arguments(fault)).await.unwrap();
            node.converged().await.unwrap();
            node.remove_role("gate").await.unwrap();
        });
    }
}

#[test]
fn a_test_can_wait_for_the_jobs_that_are_due() {
    with_node(async |cluster, node| {
        let mail = node.jobs::<u8>("mail").unwrap();
        let sent = async || cluster.converged_state().wait_for_jobs().await?.rows::<u8, Lww<()>>("sent");
        mail.enqueue_with(&9, JobOptions::new().delay(LONG)).await.unwrap();
        for number in 1..=5 {
            mail.enqueue(&number).await.unwrap();
        }
        assert_eq!(sent().await.unwrap().len(), 5);
        node.saved_entity::<Printer>("printer", &7).unwrap().call(Some(6)).await.unwrap();
        assert_eq!(sent().await.unwrap().len(), 6);
        mail.pause().unwrap();
        mail.enqueue(&ENDLESS).await.unwrap();
        assert_eq!(sent().await.unwrap().len(), 6);
        mail.resume().unwrap();
        let error = cluster.converged_state().wait_for_jobs().within(SECOND).await.unwrap_err();
        assert!(error.to_string().contains(r#"the queue "mail" has jobs that are due or running"#), "{error}");
        assert!(error.to_string().contains("attempt 1 of a job is still running on a"), "{error}");
    });
}

#[test]
fn a_wait_for_jobs_names_a_queue_without_a_worker() {
    TestCluster::run(1, |cluster| async move {
        let set_up = |builder: Builder| builder.job_queue_without_handler(QueueSpec::new("mail").shards(1));
        cluster.start("a", set_up).await.unwrap().jobs("mail").unwrap().enqueue(&1_u8).await.unwrap();
        let error = cluster.converged_state().wait_for_jobs().within(SECOND).await.unwrap_err();
        assert!(error.to_string().contains("it has no worker"), "{error}");
    });
}

async fn assert_only_pedantic_fails(cluster: &TestCluster, name: &str, cause: &str) {
    cluster.converged_state().strict().await.unwrap();
    let error = cluster.converged_state().pedantic().strict().await.unwrap_err();
    assert!(matches!(error, StateError::Broken { .. }) && error.to_string().contains(cause), "{error}");
    cluster.converged_state().pedantic().allow_failure(name).await.unwrap();
}

#[test]
fn a_pedantic_check_fails_for_a_job_that_keeps_failing() {
    with_node(async |cluster, node| {
        node.jobs("mail").unwrap().enqueue(&SERVER_DOWN).await.unwrap();
        cluster.advance(SECOND).await;
        assert_only_pedantic_fails(cluster, "mail", "will be retried: the server is down").await;
    });
}

#[test]
fn a_pedantic_check_fails_for_a_tick_that_is_never_done() {
    for (fault, cause) in [("drops ticks", "dropped without `done`"), ("holds a tick", "behind schedule")] {
        with_node(async |cluster, node| {
            node.add_role(RoleSpec::new("gate").arguments(fault)).await.unwrap();
            cluster.advance(13 * SECOND).await;
            assert_only_pedantic_fails(cluster, "gate", cause).await;
        });
    }
}

#[test]
fn a_pedantic_check_fails_for_the_clean_up_of_an_entity_and_not_for_its_other_errors() {
    with_node(async |cluster, node| {
        node.entity::<Door>("door", &0_u8).unwrap().call(()).await.unwrap_err();
        cluster.converged_state().pedantic().await.unwrap();
        node.entity::<Door>("door", &1_u8).unwrap().call(()).await.unwrap_err();
        cluster.advance(3 * SECOND).await;
        assert_only_pedantic_fails(cluster, "door", "it failed while it was stopping: jammed").await;
    });
}

#[test]
fn a_pedantic_check_fails_for_a_table_with_two_types() {
    TestCluster::run(1, |cluster| async move {
        let [a, b] = cluster.start_all(["a", "b"], |builder| builder).await.unwrap();
        let _tables = (a.table::<u8, Lww<u8>>("cars").unwrap(), b.table::<u8, Lww<bool>>("cars").unwrap());
        assert_only_pedantic_fails(&cluster, "cars", "u8 -> Lww<u8> on a, but u8 -> Lww<bool> on b").await;
    });
}

#[test]
fn a_pedantic_check_fails_for_an_error_of_the_doctor_and_not_for_a_crash() {
    TestCluster::run(1, |cluster| async move {
        let spec = RoleSpec::new("gate").partition(PartitionPolicy::Majority);
        let set_up = move |builder: Builder| builder.role_kind("gate", gate).role(spec.clone());
        cluster.start_all(["a", "b", "c"], set_up).await.unwrap();
        cluster.crash("c");
        cluster.converged_state().pedantic().await.unwrap();
        cluster.crash("b");
        cluster.advance(LONG).await;
        cluster.converged_state().strict().await.unwrap();
        let error = cluster.converged_state().pedantic().await.unwrap_err();
        assert!(error.to_string().contains("the doctor on a: error ("), "{error}");
    });
}

#[test]
fn a_crash_is_no_abort_and_its_shortfall_can_be_expected() {
    TestCluster::run(1, |cluster| async move {
        cluster.start_all(["a", "b"], |it| set_up(it).role(RoleSpec::new("gate").count(2))).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.crash("b");
        cluster.converged_state().await.unwrap_err();
        assert_eq!(cluster.converged_state().strict().allow_shortfall("gate").await.unwrap().instances()["gate"], 1);
    });
}

#[test]
fn an_expected_shortfall_hides_no_failure_and_a_socket_gets_its_remedy() {
    for (fault, cause) in [("fails", "it failed on a: no power"), ("listens", "use `LoopbackCluster`")] {
        with_node(async |cluster, node| {
            node.add_role(RoleSpec::new("gate").count(2).arguments(fault)).await.unwrap();
            let error = cluster.converged_state().allow_shortfall("gate").await.unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_strict_check_waits_for_the_rollback_of_a_canary() {
    for spec in [RoleSpec::new("gate").count(2).revision(2), RoleSpec::new("extra").kind("gate")] {
        TestCluster::run(1, |cluster| async move {
            let declaring = |spec: RoleSpec| {
                move |builder: Builder| builder.role_kind("gate", gate).declarative_roles(true).role(spec.clone())
            };
            cluster.start_all(["a", "b"], declaring(RoleSpec::new("gate"))).await.unwrap();
            let before = cluster.converged_state().strict().await.unwrap();
            let canary = cluster.start("canary", declaring(spec)).await.unwrap();
            cluster.settle().await.unwrap();
            canary.leave().await.unwrap();
            let (plain, strict) = tokio::join!(cluster.converged_state(), cluster.converged_state().strict());
            assert_ne!(plain.unwrap(), before);
            assert_eq!(strict.unwrap(), before);
        });
    }
}

#[test]
fn the_short_form_has_one_line_for_all_shards() {
    TestCluster::run(1, |cluster| async move {
        cluster.start("a", |it| set_up(it).balance(Balance::Rendezvous).role(RoleSpec::new("gate"))).await.unwrap();
        let state = cluster.converged_state().await.unwrap();
        assert_eq!(state.to_string().matches("entity:printer/").count(), 2);
        let short = state.collapse_shards().to_string();
        assert!(short.contains("role entity:printer: 2\n") && short.contains("role gate: a"), "{short}");
    });
}
