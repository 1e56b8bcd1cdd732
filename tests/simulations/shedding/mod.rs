//! Mailboxes that get more calls than they can answer, and those that only seem to.

mod random;

use std::time::Duration;

use tokio::time::sleep;
use unisono::doctor::Check;
use unisono::error::CallError;
use unisono::testkit::TestCluster;

use crate::workloads::SECOND;
use crate::workloads::traffic::{Caller, Clerk, DEFAULT_TIMEOUT, MILLISECOND, Office, Target, Traffic};

const SERIAL_TARGETS: [Target; 6] =
    [Target::Role, Target::LocalRole, Target::LocalServer, Target::Entity, Target::LocalEntity, Target::SavedEntity];

/// The share of the capacity that goes into answers which arrive in time.
fn goodput(seed: u64, target: Target, caller: Caller, percent: u32) -> f64 {
    let turn = caller.cost / target.concurrency();
    let patience = caller.outer_timeout.unwrap_or(caller.timeout);
    let span = (turn * 5_000).clamp(5 * patience, 60 * patience);
    let tally = Traffic::steady(target, caller, percent, span).run(seed);
    let share = (turn * tally.answered).div_duration_f64(span.max(tally.last_answer));
    println!("{target:?}, {:?} in {patience:?}, {percent} %: {share:.3} of the capacity; {tally:?}", caller.cost);
    assert_eq!(tally.other_errors, 0);
    share
}

/// Each load is a cost in milliseconds and a percentage of the capacity.
fn assert_goodput(targets: &[Target], outer_timeout: Option<Duration>, loads: &[(u32, u32)]) {
    let mut least = 1.0_f64;
    for &target in targets {
        for &(cost, percent) in loads {
            least = least.min(goodput(1, target, Caller { outer_timeout, ..Caller::new(cost * MILLISECOND) }, percent));
        }
    }
    assert!(least >= 0.9, "{least}");
}

pub(crate) fn overloaded_role(seed: u64) -> Result<(), String> {
    let share = goodput(seed, Target::Role, Caller::new(SECOND / 2), 150);
    if share >= 0.9 { Ok(()) } else { Err(format!("the goodput is {share}")) }
}

#[test]
fn an_overloaded_mailbox_answers_nine_tenths_of_its_capacity_in_time() {
    assert_goodput(&SERIAL_TARGETS, None, &[(500, 110), (500, 500), (100, 110), (20, 150)]);
    assert_goodput(&[Target::Role, Target::LocalServer, Target::SavedEntity], None, &[(4, 200)]);
}

#[test]
fn so_it_does_under_an_outer_timeout() {
    assert_goodput(&SERIAL_TARGETS, Some(SECOND), &[(10, 125), (100, 125), (100, 500)]);
}

#[test]
fn so_does_a_handler() {
    assert_goodput(&[Target::Handler], None, &[(500, 110), (500, 500)]);
    assert_goodput(&[Target::Handler, Target::LocalHandler], Some(2 * SECOND), &[(200, 150)]);
}

#[test]
fn so_does_enqueue_behind_a_thin_link() {
    assert_goodput(&[Target::Queue], None, &[(100, 110), (100, 500), (500, 150)]);
}

#[test]
fn so_does_enqueue_under_an_outer_timeout() {
    assert_goodput(&[Target::Queue], Some(2 * SECOND), &[(100, 125), (100, 500), (200, 150)]);
}

#[test]
fn retry_loops_without_a_delay_finish_as_fast_as_their_work() {
    for target in [Target::LocalRole, Target::LocalServer, Target::LocalEntity, Target::LocalHandler, Target::Queue] {
        let tally = Traffic::retry_loops(target).run(1);
        // A job takes longer on the link than its payload, and one that timed out is sent twice.
        let limit = if target == Target::Queue { 45 * SECOND } else { 21 * SECOND };
        assert!(tally.answered == 2_000 && tally.last_answer < limit, "{target:?}: {tally:?}");
    }
}

#[test]
fn one_expired_call_costs_patient_callers_nothing() {
    for target in [Target::LocalRole, Target::Role] {
        assert_eq!(Traffic::patient_burst(target).run(1).answered, 2_000, "{target:?}");
    }
}

#[test]
fn after_a_stall_no_call_is_refused() {
    for target in [Target::Role, Target::LocalRole, Target::LocalServer] {
        let tally = Traffic::stall(target).run(1);
        assert!(tally.answered >= 790 && tally.refused == 0, "{target:?}: {tally:?}");
    }
}

#[test]
fn a_caller_that_gives_up_on_a_long_link_costs_only_its_own_enqueue() {
    assert_eq!(Traffic::impatient_enqueue().run(1).answered, 1_999);
}

#[test]
fn a_bulk_enqueue_that_fits_a_thin_link_has_no_timeout() {
    for seed in 1..=3 {
        let tally = Traffic::bulk_enqueue().run(seed);
        assert_eq!(tally.answered, 840, "{tally:?}");
    }
}

#[test]
fn a_refused_call_has_no_effect_and_a_burst_just_after_the_overload_is_served_whole() {
    for target in SERIAL_TARGETS {
        TestCluster::run(1, |cluster| async move {
            let office = Office::start(&cluster).await;
            let caller = Caller::new(SECOND / 10);
            let tally = office.offer(target, caller.stream(1_000, SECOND / 25)).await;
            assert!(tally.refused > tally.timed_out, "{target:?}: {tally:?}");
            let started = office.call(target, Duration::ZERO, SECOND).await.unwrap() - 1;
            assert!(started <= tally.answered + tally.timed_out);
            assert_eq!(office.offer(target, vec![caller; 49]).await.answered, 49);
        });
    }
}

#[test]
fn a_server_that_sheds_says_that_it_is_overloaded() {
    TestCluster::run(1, |cluster| async move {
        let server = Office::start(&cluster).await.host.server::<Clerk>("clerk").unwrap();
        let mut calls = tokio::task::JoinSet::new();
        for _ in 0..200 {
            let server = server.clone();
            calls.spawn(async move { server.call(SECOND / 2).await.err() });
            sleep(SECOND / 7).await;
        }
        let mut errors = calls.join_all().await.into_iter().flatten();
        let error = errors.find(|error| matches!(error, CallError::Full { .. })).unwrap();
        assert_eq!(error, CallError::Full { capacity: 1_024 });
        assert!(error.to_string().starts_with("the server is overloaded"), "{error}");
    });
}

#[test]
fn a_lasting_overload_is_a_finding_and_sheds_no_cast() {
    for (target, outer_timeout) in
        [(Target::SavedEntity, None), (Target::LocalServer, None), (Target::Role, None), (Target::Role, Some(SECOND))]
    {
        TestCluster::run(1, |cluster| async move {
            let office = Office::start(&cluster).await;
            let server = office.host.server::<Clerk>("clerk").unwrap();
            let is_found =
                async || office.host.doctor().await.unwrap().iter().any(|it| it.check == Check::MailboxOverload);
            let callers = Caller { outer_timeout, ..Caller::new(SECOND / 5) }.stream(600, SECOND / 10);
            tokio::join!(office.offer(target, callers), async {
                for _ in 0..30 {
                    office.client.role::<Clerk>("clerk").cast(()).unwrap();
                    server.cast(()).unwrap();
                    sleep(SECOND).await;
                }
                assert!(!is_found().await);
            });
            assert!(is_found().await);
            assert_eq!(server.table().get(&0), Some(60));
            cluster.advance(31 * SECOND).await;
            assert!(!is_found().await);
        });
    }
}

#[test]
fn a_handler_that_is_too_slow_for_an_outer_timeout_still_answers_patient_callers() {
    let patient = Caller::new(1_500 * MILLISECOND);
    let impatient = Caller { outer_timeout: Some(2 * SECOND), ..patient };
    let mut traffic = Traffic::steady(Target::Handler, impatient, 200, 15 * SECOND);
    traffic.callers.extend(patient.stream(150, SECOND / 10));
    let tally = traffic.run(1);
    assert!(tally.refused == 0 && tally.answered >= 150, "{tally:?}");
}

/// The mailbox infers one outer timeout for all calls with the same inner timeout, whichever task makes them.
#[test]
fn a_longer_timeout_protects_background_calls_beside_impatient_ones() {
    let background_tally = |timeout| {
        TestCluster::run(1, |cluster| async move {
            let office = Office::start(&cluster).await;
            let caller = Caller::new(SECOND / 10);
            let impatient = Caller { outer_timeout: Some(SECOND), ..caller }.stream(900, SECOND / 15);
            let background = Caller { timeout, ..caller }.stream(300, SECOND / 5);
            tokio::join!(office.offer(Target::Role, impatient), office.offer(Target::Role, background)).1
        })
    };
    assert!(background_tally(DEFAULT_TIMEOUT).refused > 0);
    assert_eq!(background_tally(2 * DEFAULT_TIMEOUT).answered, 300);
}
