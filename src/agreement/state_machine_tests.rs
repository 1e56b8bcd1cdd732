//! Agreement: how it begins, how it is lost, and when it counts as converged.

use std::collections::BTreeMap;

use super::*;

const SETTLE: Duration = Duration::from_millis(20);

fn at_ms(ms: u64) -> Instant {
    Instant::from_nanos(ms * 1_000_000)
}

fn fingerprint_of(n: u128) -> Fingerprint {
    Fingerprint(n)
}

fn view(ids: &[u64]) -> BTreeSet<ReplicaId> {
    ids.iter().copied().map(ReplicaId).collect()
}

fn reports(of: &[(u64, u128)]) -> BTreeMap<ReplicaId, Fingerprint> {
    of.iter().map(|(id, fingerprint)| (ReplicaId(*id), fingerprint_of(*fingerprint))).collect()
}

fn agreement() -> FingerprintAgreement {
    FingerprintAgreement::new(SETTLE, Duration::from_secs(10))
}

#[test]
fn a_lone_node_agrees_and_converges_after_the_settle_time() {
    let mut one = agreement();
    assert_eq!(one.update(at_ms(0), fingerprint_of(7), &view(&[]), &reports(&[(1, 7)])), None);
    assert!(!one.is_agreed() && one.poll_timeout().is_none());
    assert_eq!(
        one.update(at_ms(5), fingerprint_of(7), &view(&[1]), &reports(&[(1, 7)])),
        Some(AgreementTransition::Agreed)
    );
    assert!(one.is_agreed() && !one.is_converged());
    assert_eq!(one.poll_timeout(), Some(at_ms(25)));
    assert_eq!(one.on_deadline(at_ms(24)), None);
    assert_eq!(one.on_deadline(at_ms(25)), Some(AgreementTransition::Converged));
    assert!(one.is_converged() && one.poll_timeout().is_none());
    assert_eq!(one.on_deadline(at_ms(26)), None);
}

#[test]
fn all_members_of_the_view_must_report_and_no_others_count() {
    let mut three = agreement();
    let members = view(&[1, 2, 3]);
    let silent = reports(&[(1, 7), (2, 7), (4, 8)]);
    assert_eq!(three.update(at_ms(0), fingerprint_of(7), &members, &silent), None);
    assert_eq!(three.lagging_member(&silent), Some((ReplicaId(3), AgreementLagReason::NoReport)));
    let differs = reports(&[(1, 7), (2, 7), (3, 6), (4, 8)]);
    assert_eq!(three.update(at_ms(1), fingerprint_of(7), &members, &differs), None);
    assert_eq!(three.lagging_member(&differs), Some((ReplicaId(3), AgreementLagReason::Differs(fingerprint_of(6)))));
    let all = reports(&[(1, 7), (2, 7), (3, 7), (4, 8)]);
    assert_eq!(three.update(at_ms(2), fingerprint_of(7), &members, &all), Some(AgreementTransition::Agreed));
    assert_eq!(three.lagging_member(&all), None);
}

#[test]
fn equal_reports_are_no_agreement_if_this_node_differs() {
    let mut two = agreement();
    let reports = reports(&[(1, 8), (2, 7), (3, 7)]);
    assert_eq!(two.update(at_ms(0), fingerprint_of(8), &view(&[1, 2, 3]), &reports), None);
    assert_eq!(
        two.lagging_member(&reports),
        Some((ReplicaId(1), AgreementLagReason::Differs(fingerprint_of(8)))),
        "this node itself lags"
    );
}

#[test]
fn reports_must_equal_the_own_fingerprint() {
    let mut two = agreement();
    assert_eq!(two.update(at_ms(0), fingerprint_of(8), &view(&[1, 2]), &reports(&[(1, 7), (2, 7)])), None);
    assert!(!two.is_agreed());
}

#[test]
fn two_members_that_disagree_each_report_the_other_as_lagging() {
    let both = reports(&[(1, 7), (2, 8)]);
    let mut first = agreement();
    first.update(at_ms(0), fingerprint_of(7), &view(&[1, 2]), &both);
    assert_eq!(first.lagging_member(&both).unwrap().0, ReplicaId(2));
    let mut second = agreement();
    second.update(at_ms(0), fingerprint_of(8), &view(&[1, 2]), &both);
    assert_eq!(second.lagging_member(&both).unwrap().0, ReplicaId(1));
}

#[test]
fn any_change_loses_convergence_and_restarts_the_settle_time() {
    let converge = || {
        let mut two = agreement();
        two.update(at_ms(0), fingerprint_of(7), &view(&[1, 2]), &reports(&[(1, 7), (2, 7)]));
        assert_eq!(two.on_deadline(at_ms(20)), Some(AgreementTransition::Converged));
        two
    };
    let mut report = converge();
    assert_eq!(
        report.update(at_ms(30), fingerprint_of(7), &view(&[1, 2]), &reports(&[(1, 7), (2, 9)])),
        Some(AgreementTransition::Lost)
    );
    assert!(!report.is_agreed() && !report.is_converged());

    let mut own = converge();
    assert_eq!(
        own.update(at_ms(30), fingerprint_of(9), &view(&[1, 2]), &reports(&[(1, 9), (2, 7)])),
        Some(AgreementTransition::Lost)
    );

    // A member left and nothing else changed: this is a new agreement, which has to settle.
    let mut smaller = converge();
    assert_eq!(
        smaller.update(at_ms(30), fingerprint_of(7), &view(&[1]), &reports(&[(1, 7), (2, 7)])),
        Some(AgreementTransition::Agreed)
    );
    assert!(!smaller.is_converged());
    assert_eq!(smaller.poll_timeout(), Some(at_ms(50)));

    // All members moved on to the next fingerprint within one update.
    let mut next = converge();
    assert_eq!(
        next.update(at_ms(30), fingerprint_of(8), &view(&[1, 2]), &reports(&[(1, 8), (2, 8)])),
        Some(AgreementTransition::Agreed)
    );
    assert!(!next.is_converged());

    let mut same = converge();
    assert_eq!(same.update(at_ms(30), fingerprint_of(7), &view(&[1, 2]), &reports(&[(1, 7), (2, 7), (3, 1)])), None);
    assert!(same.is_converged());
}

#[test]
fn an_update_does_not_restart_the_settle_time() {
    let mut two = agreement();
    let both = reports(&[(1, 7), (2, 7)]);
    two.update(at_ms(0), fingerprint_of(7), &view(&[1, 2]), &both);
    for ms in 1..20 {
        assert_eq!(two.update(at_ms(ms), fingerprint_of(7), &view(&[1, 2]), &both), None);
    }
    assert_eq!(two.update(at_ms(20), fingerprint_of(7), &view(&[1, 2]), &both), Some(AgreementTransition::Converged));
}

#[test]
fn the_timeout_ends_once_and_restarts_after_agreement() {
    let mut two = agreement();
    let apart = reports(&[(1, 7), (2, 8)]);
    two.update(at_ms(0), fingerprint_of(7), &view(&[1, 2]), &apart);
    two.update(at_ms(9_000), fingerprint_of(6), &view(&[1, 2]), &apart);
    assert_eq!(two.poll_timeout(), Some(at_ms(10_000)), "a flapping member does not put it off");
    assert!(!two.is_timed_out());
    assert_eq!(two.on_deadline(at_ms(10_000)), Some(AgreementTransition::TimedOut));
    assert!(two.is_timed_out() && !two.is_agreed() && two.poll_timeout().is_none());
    let both = reports(&[(1, 7), (2, 7)]);
    assert_eq!(two.update(at_ms(11_000), fingerprint_of(7), &view(&[1, 2]), &both), Some(AgreementTransition::Agreed));
    assert!(!two.is_timed_out());
    assert_eq!(two.update(at_ms(11_001), fingerprint_of(7), &view(&[1, 2]), &apart), Some(AgreementTransition::Lost));
    assert_eq!(two.poll_timeout(), Some(at_ms(21_001)));
}
