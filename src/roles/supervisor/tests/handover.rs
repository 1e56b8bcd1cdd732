//! Tests of handovers: make before break, pins, and data for the successor.

use super::*;
use crate::time::WallTime;

/// A supervisor that runs `r` until the other node runs it.
fn yielding_supervisor() -> SupervisorHarness {
    let mut bench = SupervisorHarness::with_running_spec(RoleSpec::new("r").handover(Handover::MakeBeforeBreak));
    bench.view.push(OTHER);
    bench.ineligible.push(ME);
    assert!(bench.reconcile(AllowedRoleActions::Start).is_empty(), "agreement is not enough to move");
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r Yielding { to: r2 }"]);
    bench
}

#[test]
fn a_yielding_instance_runs_until_its_successor_runs() {
    let mut bench = yielding_supervisor();
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
    bench.set_claim("r", OTHER, 1_000, ClaimState::Starting);
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty(), "it is not up yet");
    bench.set_claim("r", OTHER, 1_000, ClaimState::Running);
    assert_eq!(
        bench.reconcile(AllowedRoleActions::Wait),
        ["claim r Draining { to: None }", "stop r"],
        "needs no agreement"
    );
    assert_eq!(bench.report_stopped("r"), ["claim r none"]);
}

#[test]
fn a_yielding_instance_continues_if_its_successor_fails() {
    let mut left = yielding_supervisor();
    left.view = vec![ME];
    left.ineligible.clear();
    assert_eq!(left.reconcile(AllowedRoleActions::Wait), ["claim r Running"]);

    let mut failed = yielding_supervisor();
    failed.ineligible.clear();
    failed.set_claim("r", OTHER, 1_000, ClaimState::Failed { why: "no".into(), until: WallTime::from_millis(0) });
    assert!(failed.reconcile(AllowedRoleActions::Start).is_empty());
    // The failed successor had a token, so the token of the instance that continues is raised above it.
    assert_eq!(failed.reconcile(AllowedRoleActions::Move), ["claim r Running", "claim r Running", "raise r"]);
}

#[test]
fn the_successor_of_a_yielding_instance_starts_at_once() {
    let mut bench = SupervisorHarness::new(&[ME, OTHER], &[RoleSpec::new("r").handover(Handover::MakeBeforeBreak)]);
    bench.set_claim("r", OTHER, 500, ClaimState::Yielding { to: ME });
    assert!(bench.reconcile(AllowedRoleActions::Wait).is_empty());
    assert_eq!(bench.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r "]);
}

#[test]
fn a_yielding_instance_that_fails_reserves_the_role() {
    let mut bench = yielding_supervisor();
    assert_eq!(bench.report_failed("r", "boom"), ["claim r Stopped { to: Some(r2) }"]);
    bench.set_claim("r", OTHER, 1_000, ClaimState::Starting);
    assert_eq!(bench.reconcile(AllowedRoleActions::Wait), ["claim r none"]);
}

#[test]
fn a_moved_role_is_pinned_for_a_minute() {
    let mut bench = SupervisorHarness::new(&[ME, OTHER], &[RoleSpec::new("r")]);
    bench.set_claim("r", OTHER, 500, ClaimState::Stopped { to: Some(ME) });
    bench.reconcile(AllowedRoleActions::Start);
    assert!(bench.claims[&("r".to_owned(), ME)].pinned);
    bench.claims.remove(&("r".to_owned(), OTHER));
    bench.report_running("r");
    bench.ms += 59_999;
    assert!(bench.fire_deadline().is_empty());
    bench.ms += 1;
    assert_eq!(bench.fire_deadline(), ["claim r Running"]);
    assert!(!bench.claims[&("r".to_owned(), ME)].pinned);
    assert_eq!(bench.supervisor.poll_timeout(), None);
    assert!(
        !SupervisorHarness::with_running_role().claims[&("r".to_owned(), ME)].pinned,
        "what was missing may be moved at once"
    );
}

#[test]
fn handed_over_data_reaches_only_the_first_start() {
    let mut old = SupervisorHarness::with_draining_role();
    let left = |bytes: &'static [u8]| Some(Bytes::from_static(bytes));
    let started = old.instance_id("r");
    let report = RoleReport::Stopped { role: "r".into(), started, handed: left(b"7 cars"), aborted_after: None };
    assert_eq!(old.report(&report), ["claim r Stopped { to: Some(r2) }"]);
    let claim = old.claims[&("r".to_owned(), ME)].clone();
    assert_eq!(claim.handed, left(b"7 cars"));

    let mut new = SupervisorHarness::new(&[ME, OTHER], &[RoleSpec::new("r")]);
    new.claims.insert(("r".to_owned(), OTHER), Claim { state: ClaimState::Stopped { to: Some(ME) }, ..claim });
    assert_eq!(new.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r  with 6 bytes"]);
    assert_eq!(new.claims[&("r".to_owned(), ME)].handed, None, "it is told once");
    new.report_failed("r", "boom");
    new.ms += 100;
    assert_eq!(new.fire_deadline(), ["claim r Starting", "start r "]);
}

#[test]
fn a_task_that_declines_its_move_is_pinned_and_must_go_if_that_does_not_help() {
    let mut bench = SupervisorHarness::with_draining_role();
    let stays = RoleReport::Stays { role: "r".into(), started: bench.instance_id("r") };
    bench.report(&stays);
    let claim = &bench.claims[&("r".to_owned(), ME)];
    assert_eq!((&claim.state, claim.pinned), (&ClaimState::Running, true));
    assert_eq!(bench.reconcile(AllowedRoleActions::Move).last().unwrap(), "stop r");
}

#[test]
fn a_task_that_declines_while_its_node_leaves_is_asked_again() {
    let mut bench = SupervisorHarness::with_draining_role();
    bench.supervisor.stop_all(bench.now());
    let stays = RoleReport::Stays { role: "r".into(), started: bench.instance_id("r") };
    assert_eq!(bench.report(&stays)[0], "stop r");
    assert_eq!(bench.claims[&("r".to_owned(), ME)].state, ClaimState::Draining { to: Some(OTHER) });
}
