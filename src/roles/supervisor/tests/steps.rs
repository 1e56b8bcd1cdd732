//! Tests of starting, stopping and restarting tasks.

use std::time::Duration;

use super::*;
use crate::time::WallTime;

#[test]
fn starts_need_agreement_and_stops_need_convergence() {
    let mut bench = Bench::new(&[ME], &[RoleSpec::new("r")]);
    assert!(bench.decide(Permit::Wait).is_empty());
    assert_eq!(bench.decide(Permit::Start), ["claim r Starting", "start r "]);
    assert!(bench.decide(Permit::Move).is_empty(), "once is enough");
    bench.runs("r");
    bench.specs.clear();
    assert!(bench.decide(Permit::Wait).is_empty());
    assert!(bench.decide(Permit::Start).is_empty());
    assert_eq!(bench.decide(Permit::Move), ["claim r Draining { to: None }", "stop r"]);
    assert!(!bench.supervisor.idle());
    assert_eq!(bench.stopped("r"), ["claim r none"]);
    assert!(bench.supervisor.idle());
}

#[test]
fn a_claim_is_removed_once_the_successor_claims_the_role() {
    let mut bench = Bench::draining();
    assert_eq!(bench.stopped("r"), ["claim r Stopped { to: Some(r2) }"]);
    assert!(bench.supervisor.idle());
    assert!(bench.decide(Permit::Move).is_empty());
    bench.claim("r", OTHER, 1_000, ClaimState::Starting);
    assert_eq!(bench.decide(Permit::Wait), ["claim r none"], "needs no agreement");
}

#[test]
fn a_claim_is_removed_even_if_the_successor_gave_the_role_up() {
    for state in [
        ClaimState::Failed { why: "no".into(), until: WallTime::from_millis(0) },
        ClaimState::Draining { to: None },
        ClaimState::Stopped { to: Some(ReplicaId(3)) },
    ] {
        let mut bench = Bench::draining();
        bench.stopped("r");
        bench.claim("r", OTHER, 1, state.clone());
        if !matches!(state, ClaimState::Failed { .. }) {
            assert!(bench.decide(Permit::Wait).is_empty(), "an old row of the successor's is no answer");
        }
        bench.claim("r", OTHER, 1_000, state);
        assert_eq!(bench.decide(Permit::Wait), ["claim r none"]);
    }
}

#[test]
fn a_reservation_for_a_lost_successor_is_void() {
    let mut stopped = Bench::draining();
    stopped.stopped("r");
    stopped.view = vec![ME];
    assert_eq!(stopped.decide(Permit::Wait), ["claim r none"]);

    let mut draining = Bench::draining();
    draining.view = vec![ME];
    assert_eq!(draining.decide(Permit::Wait), ["claim r Draining { to: None }"]);
    assert_eq!(draining.stopped("r"), ["claim r none"]);
}

#[test]
fn an_unwanted_reservation_is_removed_once_converged() {
    let mut bench = Bench::draining();
    bench.stopped("r");
    bench.specs.clear();
    assert!(bench.decide(Permit::Start).is_empty());
    assert_eq!(bench.decide(Permit::Move), ["claim r none"]);
}

#[test]
fn a_successor_waits_until_the_old_holder_has_stopped() {
    for answer in [Some(ClaimState::Stopped { to: Some(ME) }), None] {
        let mut bench = Bench::new(&[ME, OTHER], &[RoleSpec::new("r")]);
        bench.claim("r", OTHER, 500, ClaimState::Draining { to: Some(ME) });
        assert!(bench.decide(Permit::Move).is_empty());
        match answer {
            Some(state) => bench.claim("r", OTHER, 500, state),
            None => bench.view = vec![ME],
        }
        assert_eq!(bench.decide(Permit::Start), ["claim r Starting", "start r "]);
        assert!(bench.token("r").stamp > Stamp(500), "above every token seen, though the clock is not");
    }
}

#[test]
fn an_instance_is_not_replaced_before_it_has_ended() {
    let mut bench = Bench::new(&[ME, OTHER], &[RoleSpec::new("r")]);
    bench.unable.push(OTHER);
    for state in [ClaimState::Running, ClaimState::Draining { to: None }] {
        bench.claim("r", OTHER, 5, state);
        assert!(bench.decide(Permit::Move).is_empty());
    }
    bench.claims.clear();
    assert_eq!(bench.decide(Permit::Start), ["claim r Starting", "start r "]);
}

#[test]
fn a_changed_spec_restarts_and_a_changed_count_does_not() {
    let mut bench = Bench::running();
    let first = bench.token("r");
    bench.specs = vec![RoleSpec::new("r").count(2)];
    assert!(bench.decide(Permit::Move).is_empty());
    bench.specs = vec![RoleSpec::new("r").arguments("fast")];
    assert!(bench.decide(Permit::Start).is_empty());
    assert_eq!(bench.decide(Permit::Move), ["claim r Starting", "stop r"]);
    assert!(bench.decide(Permit::Move).is_empty());
    assert_eq!(bench.stopped("r"), ["claim r Backoff"]);
    assert_eq!(bench.supervisor.poll_timeout(), Some(bench.now().instant), "at once");
    assert_eq!(bench.deadline(), ["claim r Starting", "start r fast"]);
    assert!(bench.token("r") > first);
}

#[test]
fn failures_back_off_and_then_exclude() {
    let mut bench = Bench::running();
    let (mut tokens, mut spread) = (vec![bench.token("r")], BTreeSet::new());
    for pause in [100, 200, 400, 800, 1_600] {
        assert_eq!(bench.fails("r", "boom"), ["claim r Backoff"]);
        let due = bench.supervisor.poll_timeout().unwrap().since(bench.now().instant);
        let longest = Duration::from_millis(pause);
        assert!((longest * 3 / 4..=longest).contains(&due), "{due:?} of {longest:?}");
        spread.insert(due.as_nanos() * 1_000 / longest.as_nanos());
        bench.ms += pause * 3 / 4 - 1;
        assert!(bench.deadline().is_empty());
        bench.ms += pause / 4 + 1;
        assert_eq!(bench.deadline(), ["claim r Starting", "start r "]);
        bench.runs("r");
        tokens.push(bench.token("r"));
    }
    assert!(spread.len() > 3, "chance parts those who failed together: {spread:?}");
    assert!(tokens.is_sorted() && tokens.windows(2).all(|pair| pair[0] != pair[1]));
    let until_ms = bench.now().wall_ms + 60_000;
    let failed = format!("claim r Failed {{ why: \"boom\", until: WallTime({until_ms}) }}");
    assert_eq!(bench.fails("r", "boom"), [failed]);
    assert!(bench.supervisor.idle());
    assert!(bench.decide(Permit::Move).is_empty(), "excluded, though no other node can");
    bench.ms += 60_000;
    assert_eq!(bench.deadline(), ["claim r none"]);
    assert_eq!(bench.decide(Permit::Start), ["claim r Starting", "start r "]);
}

#[test]
fn failures_far_apart_do_not_add_up() {
    let mut bench = Bench::running();
    for _ in 0..20 {
        assert_eq!(bench.fails("r", "boom"), ["claim r Backoff"]);
        bench.ms += 100;
        assert_eq!(bench.deadline().len(), 2);
        bench.runs("r");
        bench.ms += 60_000;
    }
}

#[test]
fn another_spec_lifts_an_exclusion() {
    let mut bench = Bench::running_as(RoleSpec::new("r").restarts(Restarts { max_failures: 0, ..Restarts::default() }));
    assert!(bench.fails("r", &"ä".repeat(2_000))[0].contains("Failed"));
    let ClaimState::Failed { why, .. } = &bench.claims[&("r".to_owned(), ME)].state else { panic!() };
    assert_eq!(why.len(), 1_024);
    bench.specs = vec![RoleSpec::new("r").arguments("other")];
    assert!(bench.decide(Permit::Start).is_empty());
    assert_eq!(bench.decide(Permit::Move), ["claim r none"]);
    assert_eq!(bench.decide(Permit::Start), ["claim r Starting", "start r other"]);
}

#[test]
fn a_role_in_backoff_is_given_up_without_a_stop() {
    let mut alone = Bench::running();
    alone.fails("r", "boom");
    alone.specs.clear();
    assert_eq!(alone.decide(Permit::Move), ["claim r none"]);
    let mut two = Bench::running();
    two.fails("r", "boom");
    two.view.push(OTHER);
    two.unable.push(ME);
    assert_eq!(two.decide(Permit::Move), ["claim r Stopped { to: Some(r2) }"]);
}

#[test]
fn leaving_drains_everything_and_starts_nothing() {
    let mut bench = Bench::running();
    let now = bench.now();
    bench.supervisor.stop_all(now);
    assert_eq!(bench.drain(), ["claim r Draining { to: None }", "stop r"]);
    assert!(!bench.supervisor.idle());
    assert_eq!(bench.fails("r", "in the middle of it"), ["claim r none"]);
    assert!(bench.supervisor.idle());
    assert!(bench.decide(Permit::Move).is_empty());
}

#[test]
fn old_reports_and_invalid_tokens_are_ignored() {
    let mut bench = Bench::running();
    let old = bench.started("r");
    bench.fails("r", "boom");
    assert!(bench.report(&RoleReport::Failed { role: "r".into(), started: old, why: "again".into() }).is_empty());
    bench.ms += 100;
    bench.deadline();
    for event in [
        RoleReport::Running { role: "r".into(), started: old },
        RoleReport::stopped("r".into(), old),
        RoleReport::Failed { role: "r".into(), started: old, why: "late".into() },
        RoleReport::Running { role: "unknown".into(), started: old },
    ] {
        assert!(bench.report(&event).is_empty());
    }
    let rubbish = FencingToken { stamp: Stamp(u64::MAX), replica: OTHER };
    bench.supervisor.see("r", rubbish, InstanceId { stamp: Stamp(u64::MAX), replica: OTHER });
    bench.fails("r", "boom");
    bench.ms += 200;
    assert_eq!(bench.deadline(), ["claim r Starting", "start r "]);
}
