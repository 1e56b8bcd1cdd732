//! Tests of fencing tokens after a partition.

use super::*;

/// A supervisor that runs `r`, which the other node also started later, during a partition.
fn supervisor_after_partition() -> SupervisorHarness {
    let mut bench = SupervisorHarness::with_running_role();
    bench.view.push(OTHER);
    bench.set_claim("r", OTHER, 500, ClaimState::Running);
    bench
}

#[test]
fn a_surviving_instance_gets_a_higher_token_once_converged() {
    let mut bench = supervisor_after_partition();
    let (started, first) = (bench.instance_id("r"), bench.token("r"));
    assert!(bench.reconcile(AllowedRoleActions::Wait).is_empty());
    assert!(bench.reconcile(AllowedRoleActions::Start).is_empty(), "agreement is not enough");
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r Running", "raise r"]);
    assert_eq!(bench.instance_id("r"), started, "it was not started again");
    assert!(bench.token("r").stamp > Stamp(500) && bench.token("r") > first);
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty(), "once is enough");
    bench.claims.remove(&("r".to_owned(), OTHER));
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
    assert_eq!(bench.supervisor.fencing_token_of("r", started), Some(bench.token("r")));
}

#[test]
fn tokens_rise_above_those_of_ended_but_not_of_live_instances() {
    let mut ended = supervisor_after_partition();
    ended.claims.remove(&("r".to_owned(), OTHER));
    assert_eq!(ended.reconcile(AllowedRoleActions::Move), ["claim r Running", "raise r"]);
    let mut both = supervisor_after_partition();
    both.specs = vec![RoleSpec::new("r").count(2)];
    assert!(both.reconcile(AllowedRoleActions::Move).is_empty(), "there is room for both");
    both.set_claim("r", OTHER, 600, ClaimState::Starting);
    assert_eq!(both.reconcile(AllowedRoleActions::Move), ["claim r Running", "raise r"], "its former start has ended");
    assert!(both.reconcile(AllowedRoleActions::Move).is_empty());
}

#[test]
fn an_instance_that_must_end_keeps_its_token() {
    let mut bench = SupervisorHarness::with_running_role();
    bench.view.push(OTHER);
    bench.set_claim("r", OTHER, 1, ClaimState::Running);
    let late = FencingToken { stamp: Stamp(900), replica: OTHER };
    let first = InstanceId { stamp: Stamp(1), replica: OTHER };
    bench.issued_tokens.set_or_remove_token("r", late, Some(first));
    let token = bench.token("r");
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r Draining { to: None }", "stop r"]);
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
    assert_eq!(bench.token("r"), token);
}

#[test]
fn an_instance_without_a_task_gets_its_higher_token_with_the_next_start() {
    let mut bench = supervisor_after_partition();
    assert!(bench.reconcile(AllowedRoleActions::Wait).is_empty());
    bench.claims.remove(&("r".to_owned(), OTHER));
    bench.view = vec![ME];
    assert_eq!(bench.report_failed("r", "boom"), ["claim r Backoff"]);
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty(), "no task could take a raised token");
    bench.ms += 100;
    assert_eq!(bench.fire_deadline(), ["claim r Starting", "start r "]);
    assert!(bench.token("r").stamp > Stamp(500));
}

#[test]
fn a_start_gets_a_token_above_those_without_an_instance() {
    let mut bench = SupervisorHarness::new(&[ME], &[RoleSpec::new("r")]);
    let (token, to) =
        (FencingToken { stamp: Stamp(700), replica: OTHER }, InstanceId { stamp: Stamp(300), replica: OTHER });
    bench.supervisor.observe_fencing_token("r", token, to);
    bench.reconcile(AllowedRoleActions::Start);
    assert!(bench.token("r").stamp > Stamp(700));
    assert!((300..700).contains(&bench.instance_id("r").stamp.0), "its age is its own");
}

#[test]
fn a_new_replica_id_claims_anew_and_stops_no_task() {
    let mut bench = SupervisorHarness::with_running_role();
    let (task, before) = (bench.instance_id("r"), bench.token("r"));
    bench.supervisor.change_replica_id(OTHER, &mut || Stamp(500));
    let outputs: Vec<SupervisorOutput> = std::iter::from_fn(|| bench.supervisor.poll_output()).collect();
    let [SupervisorOutput::Claim { claim: Some(claim), .. }, SupervisorOutput::PublishToken { .. }, raise] =
        &outputs[..]
    else {
        panic!("{outputs:?}");
    };
    let token = FencingToken { stamp: Stamp(500), replica: OTHER };
    let started = InstanceId { replica: OTHER, ..task };
    assert_eq!((claim.started, claim.token, &claim.state), (started, token, &ClaimState::Running));
    assert_eq!(*raise, SupervisorOutput::RaiseToken { role: "r".to_owned(), started: task, token });
    assert!(token > before);
    assert_eq!(bench.supervisor.fencing_token_of("r", task), Some(token), "its task reports under the former id");
}
