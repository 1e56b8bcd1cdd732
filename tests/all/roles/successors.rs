//! A successor starts only when its node holds what the previous host wrote.

use std::time::Duration;

use unisono::role::Handover;
use unisono::testkit::{NetworkRule, NodeIndex, NodeOptions, Simulation};
use unisono::{Event, RoleSpec};

use super::{LONG, SECOND};
use crate::workloads::sample;
use crate::workloads::successors::{
    await_start, claim_overtakes_a_row, handover_overtakes_row, has_last_row, reported_incomplete_handover, start,
    table, write_without_push,
};

/// Lets streams of the next host wait, so that it repairs nothing.
fn block_repair(simulation: &Simulation, [host, next, third]: [NodeIndex; 3]) -> unisono::testkit::RuleGuard {
    simulation.network().add(NetworkRule::streams_unanswered().between(&[next], &[host, third]))
}

/// The row fits no datagram, so no NACK can fetch it.
fn write_large_row(simulation: &mut Simulation, host: NodeIndex) {
    simulation.put(host, &table(), b"last", &[7; 2_000]).unwrap();
    simulation.run_for(Duration::from_millis(2));
}

#[test]
fn a_claim_that_overtakes_a_row_waits_for_it() {
    for seed in sample(0..5) {
        claim_overtakes_a_row(seed).unwrap();
        handover_overtakes_row(seed, Handover::MakeBeforeBreak).unwrap();
    }
}

/// The leave has no time for a handover. The next host misses the last row and the removal of the claim, and learns of
/// the leave from the goodbye.
#[test]
fn a_successor_that_missed_the_release_waits_for_the_other_members() {
    for seed in sample(0..5) {
        let (mut simulation, [host, next, _]) = start(seed, Handover::BreakBeforeMake);
        simulation.leave(host, Duration::from_millis(80));
        simulation.run_for(Duration::from_millis(30));
        let lost = simulation.network().add(NetworkRule::no_datagrams().from(&[host]).to(&[next]));
        simulation.put(host, &table(), b"last", b"417").unwrap();
        let has_left = |event: &Event| matches!(event, Event::Evicted { .. });
        simulation.run_until(SECOND, |simulation| simulation.events(host).iter().any(has_left)).unwrap();
        lost.heal();
        await_start(&mut simulation, next);
        has_last_row(&simulation, next).unwrap();
    }
}

#[test]
fn the_wait_ends_after_three_seconds_with_an_event() {
    let (mut simulation, nodes @ [host, next, _]) = start(1, Handover::BreakBeforeMake);
    let _rule = block_repair(&simulation, nodes);
    write_large_row(&mut simulation, host);
    simulation.leave(host, LONG);
    let took = await_start(&mut simulation, next);
    assert!((3 * SECOND..4 * SECOND).contains(&took) && reported_incomplete_handover(&simulation, next), "{took:?}");
}

#[test]
fn after_a_crash_the_successor_fetches_what_another_member_holds() {
    for seed in crate::workloads::sample(0..20) {
        crate::workloads::successors::host_dies_after_a_lost_row(seed).unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_successor_fetches_again_if_a_second_crash_leaves_the_same_view() {
    let mut simulation = Simulation::new(1);
    let gates = |name| NodeOptions::named(name).role(RoleSpec::new("gate-a")).role(RoleSpec::new("gate-b"));
    let next = simulation.add(gates("next"));
    simulation.add(NodeOptions::named("third"));
    let host = simulation.add(gates("host"));
    let runs_both =
        |simulation: &Simulation| ["gate-a", "gate-b"].iter().all(|gate| simulation.running(gate) == [next]);
    for round in [b"1", b"2"] {
        simulation.run_for(LONG);
        assert!(!runs_both(&simulation));
        let lost = simulation.network().add(NetworkRule::no_datagrams().from(&[host]).to(&[next]));
        simulation.put(host, &table(), round, b"417").unwrap();
        simulation.run_for(Duration::from_millis(2));
        lost.heal();
        simulation.kill(host);
        simulation.run_until(LONG, runs_both).unwrap();
        assert!(simulation.store(next).get(&table(), round).is_some());
        simulation.restart(host);
    }
}

#[test]
fn after_a_crash_the_successor_starts_anyway_if_it_cannot_fetch() {
    let (mut simulation, [host, next, third]) = start(1, Handover::BreakBeforeMake);
    let _no_repair = simulation.network().add(NetworkRule::no_streams().between(&[next], &[third]));
    write_without_push(&mut simulation, host, next);
    simulation.kill(host);
    simulation.run_until(LONG, |simulation| simulation.view(next).len() == 2).unwrap();
    let waited = await_start(&mut simulation, next);
    assert!(
        (2 * SECOND..4 * SECOND).contains(&waited) && reported_incomplete_handover(&simulation, next),
        "{waited:?}"
    );
}

#[cfg(feature = "slow-tests")]
#[test]
fn after_a_crash_the_successor_does_not_wait_for_a_row_that_no_member_has() {
    let takeover = |seed: u64, with_gap: bool| {
        let (mut simulation, [host, next, _]) = start(seed, Handover::BreakBeforeMake);
        if with_gap {
            let lost = simulation.network().add(NetworkRule::no_datagrams().from(&[host]));
            simulation.put(host, &table(), b"last", b"417").unwrap();
            simulation.run_for(Duration::from_millis(2));
            lost.heal();
        }
        simulation.put(host, &table(), b"later", b"418").unwrap();
        simulation.run_for(Duration::from_millis(2));
        simulation.kill(host);
        await_start(&mut simulation, next)
    };
    // With or without a gap, about one takeover in five is 10 ms slower.
    let [with_gap, without] = [true, false].map(|gap| (0..3).map(|seed| takeover(seed, gap)).min().unwrap());
    assert!(with_gap < without + Duration::from_millis(5), "{with_gap:?}, {without:?}");
}

#[test]
fn after_a_crash_during_the_handover_another_member_ends_the_wait() {
    let (mut simulation, nodes @ [host, next, _]) = start(1, Handover::BreakBeforeMake);
    let rule = block_repair(&simulation, nodes);
    write_large_row(&mut simulation, host);
    simulation.leave(host, LONG);
    simulation.run_for(SECOND / 5);
    assert_eq!(simulation.running("gate"), []);
    simulation.kill(host);
    rule.heal();
    simulation.run_until(LONG, |simulation| simulation.view(next).len() == 2).unwrap();
    assert!(await_start(&mut simulation, next) < SECOND / 5 && !reported_incomplete_handover(&simulation, next));
}
