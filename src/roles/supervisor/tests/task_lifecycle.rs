//! Tests of starting, stopping and restarting tasks.

use std::time::Duration;

use super::*;
use crate::time::WallTime;

#[test]
fn starts_need_agreement_and_stops_need_convergence() {
    let mut bench = SupervisorHarness::new(&[ME], &[RoleSpec::new("r")]);
    assert!(bench.reconcile(AllowedRoleActions::Wait).is_empty());
    assert_eq!(bench.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r "]);
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty(), "once is enough");
    bench.report_running("r");
    bench.specs.clear();
    assert!(bench.reconcile(AllowedRoleActions::Wait).is_empty());
    assert!(bench.reconcile(AllowedRoleActions::Start).is_empty());
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r Draining { to: None }", "stop r"]);
    assert!(!bench.supervisor.is_idle());
    assert_eq!(bench.report_stopped("r"), ["claim r none"]);
    assert!(bench.supervisor.is_idle());
}

#[test]
fn a_claim_is_removed_once_the_successor_claims_the_role() {
    let mut bench = SupervisorHarness::with_draining_role();
    assert_eq!(bench.report_stopped("r"), ["claim r Stopped { to: Some(r2) }"]);
    assert!(bench.supervisor.is_idle());
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
    bench.set_claim("r", OTHER, 1_000, ClaimState::Starting);
    assert_eq!(bench.reconcile(AllowedRoleActions::Wait), ["claim r none"], "needs no agreement");
}

#[test]
fn a_claim_is_removed_even_if_the_successor_gave_the_role_up() {
    for state in [
        ClaimState::Failed { why: "no".into(), until: WallTime::from_millis(0) },
        ClaimState::Draining { to: None },
        ClaimState::Stopped { to: Some(ReplicaId(3)) },
    ] {
        let mut bench = SupervisorHarness::with_draining_role();
        bench.report_stopped("r");
        bench.set_claim("r", OTHER, 1, state.clone());
        if !matches!(state, ClaimState::Failed { .. }) {
            assert!(bench.reconcile(AllowedRoleActions::Wait).is_empty(), "an old row of the successor's is no answer");
        }
        bench.set_claim("r", OTHER, 1_000, state);
        assert_eq!(bench.reconcile(AllowedRoleActions::Wait), ["claim r none"]);
    }
}

#[test]
fn a_reservation_for_a_lost_successor_is_void() {
    let mut stopped = SupervisorHarness::with_draining_role();
    stopped.report_stopped("r");
    stopped.view = vec![ME];
    assert_eq!(stopped.reconcile(AllowedRoleActions::Wait), ["claim r none"]);

    let mut draining = SupervisorHarness::with_draining_role();
    draining.view = vec![ME];
    assert_eq!(draining.reconcile(AllowedRoleActions::Wait), ["claim r Draining { to: None }"]);
    assert_eq!(draining.report_stopped("r"), ["claim r none"]);
}

#[test]
fn an_unwanted_reservation_is_removed_once_converged() {
    let mut bench = SupervisorHarness::with_draining_role();
    bench.report_stopped("r");
    bench.specs.clear();
    assert!(bench.reconcile(AllowedRoleActions::Start).is_empty());
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r none"]);
}

#[test]
fn a_successor_waits_until_the_old_holder_has_stopped() {
    for answer in [Some(ClaimState::Stopped { to: Some(ME) }), None] {
        let mut bench = SupervisorHarness::new(&[ME, OTHER], &[RoleSpec::new("r")]);
        bench.set_claim("r", OTHER, 500, ClaimState::Draining { to: Some(ME) });
        assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
        match answer {
            Some(state) => bench.set_claim("r", OTHER, 500, state),
            None => bench.view = vec![ME],
        }
        assert_eq!(bench.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r "]);
        assert!(bench.token("r").stamp > Stamp(500), "above every token seen, though the clock is not");
    }
}

#[test]
fn an_instance_is_not_replaced_before_it_has_ended() {
    let mut bench = SupervisorHarness::new(&[ME, OTHER], &[RoleSpec::new("r")]);
    bench.ineligible.push(OTHER);
    for state in [ClaimState::Running, ClaimState::Draining { to: None }] {
        bench.set_claim("r", OTHER, 5, state);
        assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
    }
    bench.claims.clear();
    assert_eq!(bench.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r "]);
}

#[test]
fn a_changed_spec_restarts_and_a_changed_count_does_not() {
    let mut bench = SupervisorHarness::with_running_role();
    let first = bench.token("r");
    bench.specs = vec![RoleSpec::new("r").count(2)];
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
    bench.specs = vec![RoleSpec::new("r").arguments("fast")];
    assert!(bench.reconcile(AllowedRoleActions::Start).is_empty());
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r Starting", "stop r"]);
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
    assert_eq!(bench.report_stopped("r"), ["claim r Backoff"]);
    assert_eq!(bench.supervisor.poll_timeout(), Some(bench.now().instant), "at once");
    assert_eq!(bench.fire_deadline(), ["claim r Starting", "start r fast"]);
    assert!(bench.token("r") > first);
}

#[test]
fn failures_back_off_and_then_exclude() {
    let mut bench = SupervisorHarness::with_running_role();
    let (mut tokens, mut spread) = (vec![bench.token("r")], BTreeSet::new());
    for pause in [100, 200, 400, 800, 1_600] {
        assert_eq!(bench.report_failed("r", "boom"), ["claim r Backoff"]);
        let due = bench.supervisor.poll_timeout().unwrap().since(bench.now().instant);
        let longest = Duration::from_millis(pause);
        assert!((longest * 3 / 4..=longest).contains(&due), "{due:?} of {longest:?}");
        spread.insert(due.as_nanos() * 1_000 / longest.as_nanos());
        bench.ms += pause * 3 / 4 - 1;
        assert!(bench.fire_deadline().is_empty());
        bench.ms += pause / 4 + 1;
        assert_eq!(bench.fire_deadline(), ["claim r Starting", "start r "]);
        bench.report_running("r");
        tokens.push(bench.token("r"));
    }
    assert!(spread.len() > 3, "chance parts those who failed together: {spread:?}");
    assert!(tokens.is_sorted() && tokens.windows(2).all(|pair| pair[0] != pair[1]));
    let until_ms = bench.now().wall_ms + 60_000;
    let failed = format!("claim r Failed {{ why: \"boom\", until: WallTime({until_ms}) }}");
    assert_eq!(bench.report_failed("r", "boom"), [failed]);
    assert!(bench.supervisor.is_idle());
    let shortened = format!("claim r Failed {{ why: \"boom\", until: WallTime({}) }}", bench.now().wall_ms + 10_000);
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), [shortened], "no other node can run it");
    bench.ms += 10_000;
    assert_eq!(bench.fire_deadline(), ["claim r none"]);
    assert_eq!(bench.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r "]);
}

#[test]
fn failures_far_apart_do_not_add_up() {
    let mut bench = SupervisorHarness::with_running_role();
    for _ in 0..20 {
        assert_eq!(bench.report_failed("r", "boom"), ["claim r Backoff"]);
        bench.ms += 100;
        assert_eq!(bench.fire_deadline().len(), 2);
        bench.report_running("r");
        bench.ms += 60_000;
    }
}

#[test]
fn another_spec_lifts_an_exclusion() {
    let mut bench = SupervisorHarness::with_running_spec(
        RoleSpec::new("r").restarts(Restarts { max_failures: 0, ..Restarts::default() }),
    );
    assert!(bench.report_failed("r", &"ä".repeat(2_000))[0].contains("Failed"));
    let ClaimState::Failed { why, .. } = &bench.claims[&("r".to_owned(), ME)].state else { panic!() };
    assert_eq!(why.len(), 1_024);
    bench.specs = vec![RoleSpec::new("r").arguments("other")];
    assert!(bench.reconcile(AllowedRoleActions::Start).is_empty());
    assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r none"]);
    assert_eq!(bench.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r other"]);
}

#[test]
fn a_role_in_backoff_is_given_up_without_a_stop() {
    let mut alone = SupervisorHarness::with_running_role();
    alone.report_failed("r", "boom");
    alone.specs.clear();
    assert_eq!(alone.reconcile(AllowedRoleActions::Move), ["claim r none"]);
    let mut two = SupervisorHarness::with_running_role();
    two.report_failed("r", "boom");
    two.view.push(OTHER);
    two.ineligible.push(ME);
    assert_eq!(two.reconcile(AllowedRoleActions::Move), ["claim r Stopped { to: Some(r2) }"]);
}

#[test]
fn leaving_drains_everything_and_starts_nothing() {
    let mut bench = SupervisorHarness::with_running_role();
    let now = bench.now();
    bench.supervisor.stop_all(now);
    assert_eq!(bench.drain_outputs(), ["claim r Draining { to: None }", "stop r"]);
    assert!(!bench.supervisor.is_idle());
    assert_eq!(bench.report_failed("r", "in the middle of it"), ["claim r none"]);
    assert!(bench.supervisor.is_idle());
    assert!(bench.reconcile(AllowedRoleActions::Move).is_empty());
}

#[test]
fn old_reports_and_invalid_tokens_are_ignored() {
    let mut bench = SupervisorHarness::with_running_role();
    let old = bench.instance_id("r");
    bench.report_failed("r", "boom");
    assert!(bench.report(&RoleReport::Failed { role: "r".into(), started: old, why: "again".into() }).is_empty());
    bench.ms += 100;
    bench.fire_deadline();
    for event in [
        RoleReport::Running { role: "r".into(), started: old },
        RoleReport::stopped("r".into(), old),
        RoleReport::Failed { role: "r".into(), started: old, why: "late".into() },
        RoleReport::Running { role: "unknown".into(), started: old },
    ] {
        assert!(bench.report(&event).is_empty());
    }
    let rubbish = FencingToken { stamp: Stamp(u64::MAX), replica: OTHER };
    bench.supervisor.observe_fencing_token("r", rubbish, InstanceId { stamp: Stamp(u64::MAX), replica: OTHER });
    bench.report_failed("r", "boom");
    bench.ms += 200;
    assert_eq!(bench.fire_deadline(), ["claim r Starting", "start r "]);
}
