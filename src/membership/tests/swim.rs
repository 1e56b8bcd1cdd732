//! Joining, crashing, leaving, restarting.

use std::time::Duration;

use super::network::{Network, identity};
use crate::id::ReplicaId;
use crate::membership::{
    DownProcess, Identity, MemberChange, MemberRecord, Swim, SwimOutput, SwimState, SwimTiming, raw_datagrams,
};
use crate::time::Instant;
use crate::wire;

const fn secs(secs: u64) -> Duration {
    Duration::from_secs(secs)
}

#[test]
fn nodes_find_each_other_by_announcing_to_one() {
    for size in [2, 20] {
        let mut network = Network::new(size, &SwimTiming::lan(), 1);
        for node in 1..size {
            network.with_node(node, |swim, now| swim.announce(now, identity(0).address));
        }
        let took = network.run_until(secs(3), |network| network.all_have_member_count(size - 1));
        println!("{size} nodes: {took:?}");
        assert_eq!(network.total_renewals(), 0);
        network.run_until(secs(10), |network| {
            let fingerprints: Vec<u64> = network.nodes.iter().flatten().map(Swim::member_list_fingerprint).collect();
            fingerprints.windows(2).all(|pair| pair[0] == pair[1])
        });
    }
}

#[test]
fn a_node_without_news_wakes_only_for_its_probes() {
    let mut network = Network::with_joined_nodes(3, &SwimTiming::lan(), 1);
    network.run_for(secs(20));
    let before = network.deadlines_handled;
    network.run_for(secs(10));
    // Five probes a second, whose acks cancel their timeouts. Gossip would come twelve times a second.
    let woken = network.deadlines_handled - before;
    assert!((3 * 50..=3 * 51).contains(&woken), "{woken} deadlines of three nodes in ten seconds");
    let alive = network.swim(0).member(ReplicaId(2)).map(|(identity, _)| identity.replica);
    network.with_node(0, |swim, now| alive.map(|alive| swim.suspect(now, alive)));
    let (before, usual) = (network.deadlines_handled, woken / 10);
    network.run_for(secs(1));
    let woken = network.deadlines_handled - before;
    assert!(woken > usual + 3, "{woken} deadlines, {usual} without news: it is gossiped again");
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_crash_is_known_everywhere_within_the_stated_time() {
    let timing = SwimTiming::lan();
    let stated = 2 * timing.probe_period + timing.suspicion + 5 * timing.gossip_interval;
    let is_down =
        |change: &MemberChange| matches!(change, MemberChange::Down { identity: down, .. } if *down == identity(7));
    for seed in 0..10 {
        let mut network = Network::with_joined_nodes(20, &timing, seed);
        network.run_for(secs(2));
        network.crash(7);
        // Probe targets are random: one of twenty members is not probed in a period with a probability of 1/e.
        let took = network.run_until(stated + 2 * timing.probe_period, |network| network.all_have_member_count(18));
        println!("seed {seed}: {took:?} of {stated:?}");
        assert!((0..20).filter(|node| *node != 7).all(|node| network.has_reported_change(node, is_down)));
        assert_eq!(network.total_renewals(), 0);
    }
}

#[test]
fn a_node_cut_off_from_a_large_cluster_soon_knows_it() {
    let timing = SwimTiming::lan();
    let mut network = Network::with_joined_nodes(50, &timing, 4);
    network.run_for(secs(2));
    (1..50).for_each(|node| network.crash(node));
    // One probe after the other would take ten seconds.
    network.run_for(2 * timing.suspicion + timing.probe_period);
    assert!(network.swim(0).members().all(|(_, liveness)| liveness == SwimState::Down));
}

#[cfg(feature = "slow-tests")]
#[test]
fn failed_probes_do_not_slow_a_node_that_hears_others() {
    let timing = SwimTiming::lan();
    // Every second probe fails for now. A node that lowered its own health for that would need twice as long.
    let took: Duration = (0..10)
        .map(|seed| {
            let mut network = Network::with_joined_nodes(10, &timing, seed);
            network.run_for(secs(2));
            (5..10).for_each(|node| network.crash(node));
            network.run_until(secs(10), |network| {
                let down = |node| network.swim(node).members().filter(|(_, state)| *state == SwimState::Down).count();
                (0..5).all(|node| down(node) == 5)
            })
        })
        .sum();
    println!("{:?} on the average", took / 10);
    assert!(took / 10 < timing.suspicion + 6 * timing.probe_period);
}

#[test]
fn a_member_that_leaves_is_down_at_once_and_stays_away() {
    let mut network = Network::with_joined_nodes(8, &SwimTiming::lan(), 3);
    network.with_node(2, |swim, now| swim.leave(now));
    let took = network.run_until(secs(2), |network| {
        network.nodes.iter().enumerate().filter(|(node, _)| *node != 2).all(|(_, swim)| {
            swim.as_ref().unwrap().member(ReplicaId(3)).is_some_and(|(_, state)| state == SwimState::Down)
        })
    });
    println!("leave known after {took:?}");
    network.run_for(secs(10));
    assert_eq!(network.swim(2).identity(), &identity(2));
    assert!(network.swim(2).poll_timeout().is_none());
    let peer = MemberRecord { identity: identity(0), incarnation: 0, state: SwimState::Alive };
    let down = MemberRecord { identity: identity(2), incarnation: 0, state: SwimState::Down };
    let notice = raw_datagrams::encode_gossip(&peer, &identity(2), down).unwrap();
    network.with_node(2, |swim, now| swim.on_datagram(now, &notice).unwrap());
    assert_eq!(network.swim(2).identity(), &identity(2), "who left does not come back");
    assert!(network.swim(0).member(ReplicaId(3)).is_some_and(|(_, state)| state == SwimState::Down));
    let own = network.swim(2).member_records().into_iter().find(|record| record.identity == identity(2)).unwrap();
    assert_eq!(own.state, SwimState::Down);
}

#[test]
fn a_restart_replaces_its_predecessor() {
    let timing = SwimTiming::lan();
    let mut network = Network::with_joined_nodes(5, &timing, 4);
    network.crash(1);
    let new = Identity { replica: ReplicaId(99), boot: 2_000, ..identity(1) };
    network.restart(1, new.clone(), &timing);
    network.with_node(1, |swim, now| swim.announce(now, identity(0).address));
    network.run_until(secs(3), Network::is_converged);
    let replaced = MemberChange::Replaced { old: identity(1), new };
    assert!([0, 2, 3, 4].into_iter().all(|node| network.has_reported_change(node, |change| *change == replaced)));
    assert!(network.swim(0).member(ReplicaId(2)).is_none());
}

#[test]
fn a_restart_whose_clock_is_behind_moves_past_its_predecessor() {
    let timing = SwimTiming::lan();
    for push_pull in [false, true] {
        let mut network = Network::with_joined_nodes(5, &timing, 5);
        network.crash(1);
        let new = Identity { replica: ReplicaId(99), boot: 10, ..identity(1) };
        network.restart(1, new, &timing);
        if push_pull {
            network.push_pull(1, 0);
        } else {
            network.with_node(1, |swim, now| swim.announce(now, identity(0).address));
        }
        let took = network.run_until(secs(3), Network::is_converged);
        println!("moved past after {took:?}");
        assert_eq!((network.swim(1).identity().boot, network.swim(1).stats().renewals), (1_001, 1));
        assert!(
            network
                .has_reported_change(1, |change| *change == MemberChange::Renewed(network.swim(1).identity().clone()))
        );
    }
}

#[test]
fn a_suspect_refutes_within_one_round_trip() {
    let mut network = Network::with_joined_nodes(20, &SwimTiming::lan(), 6);
    network.run_for(secs(3));
    network.with_node(4, |swim, now| swim.suspect(now, ReplicaId(10)));
    assert_eq!(network.swim(4).member(ReplicaId(10)).unwrap().1, SwimState::Suspect);
    assert_eq!(network.swim(4).stats().suspects_told, 1);
    network.run_for(Duration::from_millis(4));
    assert_eq!(network.swim(4).member(ReplicaId(10)).unwrap().1, SwimState::Alive);
    assert!(network.has_reported_change(4, |change| *change == MemberChange::Refuted(identity(9))));
    network.run_for(secs(5));
    assert!(network.is_converged());
    assert_eq!(network.total_renewals(), 0);
}

#[test]
fn a_ping_to_a_suspect_carries_the_suspicion() {
    let timing = SwimTiming::lan();
    let mut swim = Swim::new(identity(0), &timing, 1);
    swim.apply_records(
        Instant::ZERO,
        vec![MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Suspect }],
    );
    assert_eq!(swim.stats().suspects_told, 0, "others accused it");
    while let Some(at) = swim.poll_timeout().filter(|at| at.since(Instant::ZERO) <= timing.probe_period) {
        swim.on_deadline(at, |_| DownProcess::Unreachable);
    }
    assert_eq!(swim.stats().suspects_told, 1);
}

#[test]
fn a_node_told_that_it_is_down_answers_with_a_new_identity() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    let outsider = MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Alive };
    let down = MemberRecord { state: SwimState::Down, ..outsider.clone() };
    swim.apply_records(Instant::ZERO, vec![outsider.clone()]);
    swim.apply_records(Instant::ZERO, vec![down]);
    while swim.poll_output().is_some() {}
    let notice = raw_datagrams::encode_turn_undead(&outsider, &identity(0)).unwrap();
    swim.on_datagram(Instant::ZERO, &notice).unwrap();
    let sent =
        std::iter::from_fn(|| swim.poll_output()).filter(|output| matches!(output, SwimOutput::Send { .. })).count();
    assert_eq!(sent, 2, "a notice in return, since it is Down here, and an announcement");
}

#[test]
fn a_suspect_that_is_gone_is_down_after_the_suspicion() {
    let timing = SwimTiming::lan();
    let mut network = Network::with_joined_nodes(3, &timing, 6);
    network.crash(2);
    network.with_node(0, |swim, now| swim.suspect(now, ReplicaId(3)));
    network.run_for(timing.suspicion - Duration::from_millis(1));
    assert_eq!(network.swim(0).member(ReplicaId(3)).unwrap().1, SwimState::Suspect);
    network.run_for(Duration::from_millis(2));
    assert_eq!(network.swim(0).member(ReplicaId(3)).unwrap().1, SwimState::Down);
}

#[test]
fn a_member_wrongly_declared_down_comes_back() {
    let mut network = Network::with_joined_nodes(5, &SwimTiming::lan(), 7);
    let record = network.with_node(0, |swim, now| swim.declare_down(now, ReplicaId(3))).flatten().unwrap();
    assert_eq!(record, MemberRecord { identity: identity(2), incarnation: 0, state: SwimState::Down });
    assert!(network.with_node(0, |swim, now| swim.declare_down(now, ReplicaId(3))).flatten().is_none());
    network.run_for(Duration::from_millis(3));
    assert_eq!(network.swim(2).stats().renewals, 1, "told in one trip");
    let took = network.run_until(secs(2), Network::is_converged);
    println!("back after {took:?}");
    assert_eq!(network.swim(2).identity().renewal, 1);
    let back = network.swim(2).identity().clone();
    assert!(network.has_reported_change(0, |change| *change == MemberChange::Up(back.clone())));
}

#[test]
fn a_node_that_was_stopped_for_a_while_accuses_no_member() {
    // Gossip is rare here, so that the result of the probe is the first overdue timer.
    let timing = SwimTiming { gossip_interval: Duration::from_millis(700), ..SwimTiming::lan() };
    let mut swim = Swim::new(identity(0), &timing, 1);
    let mut now = Instant::from_nanos(0);
    swim.apply_records(now, vec![MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Alive }]);
    // Runs on time until a probe is under way and its result is due next, then stops for a minute.
    while now.since(Instant::ZERO) < timing.probe_period + timing.probe_timeout {
        now = swim.poll_timeout().unwrap();
        swim.on_deadline(now, |_| DownProcess::Unreachable);
    }
    swim.on_deadline(now + secs(60), |_| DownProcess::Unreachable);
    assert_eq!(swim.member(ReplicaId(2)).unwrap().1, SwimState::Alive);
    assert_eq!(swim.stats().stalls, 1);
    // The probe still fails if no answer comes in the remaining time.
    let end = now + secs(70);
    while let Some(at) = swim.poll_timeout().filter(|at| *at < end) {
        swim.on_deadline(at.max(now + secs(60)), |_| DownProcess::Unreachable);
    }
    assert_eq!(swim.member(ReplicaId(2)).unwrap().1, SwimState::Down);
}

#[test]
fn a_renewed_node_continues_to_probe_silent_members() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    let peer = MemberRecord { identity: identity(1), incarnation: 0, state: SwimState::Alive };
    swim.apply_records(Instant::ZERO, vec![peer.clone()]);
    let notice = raw_datagrams::encode_turn_undead(&peer, &identity(0)).unwrap();
    assert_eq!(swim.on_datagram(Instant::ZERO, &notice), Ok(()));
    assert_eq!(swim.identity().renewal, 1);
    while let Some(at) = swim.poll_timeout().filter(|at| at.since(Instant::ZERO) < secs(10)) {
        swim.on_deadline(at, |_| DownProcess::Unreachable);
    }
    assert_eq!(swim.member(ReplicaId(2)).unwrap().1, SwimState::Down);
}

#[test]
fn push_pull_shows_a_predecessor_but_no_unknown_down_members() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    let predecessor = Identity { replica: ReplicaId(99), boot: 5_000, ..identity(0) };
    let down = |identity| MemberRecord { identity, incarnation: 0, state: SwimState::Down };
    swim.apply_records(Instant::ZERO, vec![down(predecessor), down(identity(1))]);
    assert_eq!((swim.identity().boot, swim.members().count()), (5_001, 0));
}

#[test]
fn down_members_are_forgotten_permanently() {
    let timing = SwimTiming { forget_down: secs(20), ..SwimTiming::lan() };
    let mut network = Network::with_joined_nodes(4, &timing, 8);
    network.crash(3);
    // The nodes forget at different times, and compare their lists all the time.
    for _ in 0..40 {
        network.run_for(secs(1));
        network.push_pull(0, 1);
        network.push_pull(1, 2);
        let [first, second] = [0, 1].map(|node| network.swim(node).member_list_fingerprint());
        let agreed = network.swim(0).member_records().len() == network.swim(1).member_records().len();
        assert!(first == second || !agreed);
    }
    assert!((0..3).all(|node| network.swim(node).members().count() == 2));
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_list_is_bounded_and_dropped_records_are_counted() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    let record = |number| MemberRecord { identity: identity(number), incarnation: 0, state: SwimState::Alive };
    swim.apply_records(Instant::ZERO, (1..wire::MAX_MEMBERS).map(record).collect());
    assert_eq!((swim.members().count(), swim.stats().records_dropped), (wire::MAX_MEMBERS - 1, 0));
    swim.apply_records(Instant::ZERO, (wire::MAX_MEMBERS..wire::MAX_MEMBERS + 10).map(record).collect());
    assert_eq!((swim.members().count(), swim.stats().records_dropped), (wire::MAX_MEMBERS, 9));
    // A datagram of an unknown sender is dropped as a whole. A member's datagram loses the records that do not fit.
    for (sender, dropped) in [(5_000, 10), (1, 11)] {
        let own = MemberRecord { identity: identity(sender), incarnation: 0, state: SwimState::Alive };
        let bytes = raw_datagrams::encode_suspicion_ping(&own, &identity(0), record(5_001)).unwrap();
        while swim.poll_output().is_some() {}
        assert_eq!(swim.on_datagram(Instant::ZERO, &bytes), Ok(()));
        assert_eq!((swim.members().count(), swim.stats().records_dropped), (wire::MAX_MEMBERS, dropped));
        assert_eq!(swim.poll_output().is_some(), sender == 1, "a member's ping is answered all the same");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn down_members_make_room_for_new_ones() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    let record = |number, state| MemberRecord { identity: identity(number), incarnation: 0, state };
    let all = |state| (1..=wire::MAX_MEMBERS).map(|number| record(number, state)).collect::<Vec<_>>();
    swim.apply_records(Instant::ZERO, all(SwimState::Alive));
    swim.apply_records(Instant::ZERO, all(SwimState::Down).split_off(wire::MAX_MEMBERS - 100));
    let later = Instant::ZERO + secs(1);
    swim.apply_records(later, all(SwimState::Down).drain(1..101).collect());
    swim.apply_records(later + secs(1), (5_001..5_041).map(|number| record(number, SwimState::Alive)).collect());
    let alive = (5_001..5_041).filter(|number| swim.member(identity(*number).replica).is_some()).count();
    assert_eq!((alive, swim.stats().records_dropped), (40, 0));
    // The members that had been Down for the longest time were removed.
    assert!(swim.member(identity(2).replica).is_some_and(|(_, state)| state == SwimState::Down));
    assert!(swim.is_in_sync_with_foca());
}

/// Two processes that are configured with one address learn of each other from a third. They must not raise their
/// `boot` above each other's without end.
#[test]
fn a_conflict_about_an_address_ends_and_both_report_it() {
    let own = |replica| Identity { replica: ReplicaId(replica), ..identity(0) };
    let mut swims = [50, 60].map(|replica| Swim::new(own(replica), &SwimTiming::lan(), replica));
    let mut contested = [Vec::new(), Vec::new()];
    let mut now = Instant::ZERO;
    for _ in 0..200 {
        now = now + Duration::from_millis(100);
        for (this, that) in [(0, 1), (1, 0)] {
            let record =
                MemberRecord { identity: swims[that].identity().clone(), incarnation: 0, state: SwimState::Alive };
            swims[this].apply_records(now, vec![record]);
            swims[this].on_deadline(now, |_| DownProcess::Unreachable);
            let said = std::iter::from_fn(|| swims[this].poll_output()).filter_map(|output| match output {
                SwimOutput::AddressConflict { rival, keeps_address: keeps } => Some((rival.replica, keeps)),
                _ => None,
            });
            contested[this].extend(said);
        }
    }
    assert_eq!(contested, [vec![(ReplicaId(60), false)], vec![(ReplicaId(50), true)]]);
    assert_eq!(swims.map(|swim| swim.stats().renewals), [3, 3]);
}

/// A process whose clock is behind its predecessor's raises its `boot`, and that is no conflict.
#[test]
fn moving_past_a_predecessor_is_no_conflict() {
    let mut swim = Swim::new(identity(0), &SwimTiming::lan(), 1);
    for (second, boot) in [(1, 5_000), (2, 5_000), (3, 7_000)] {
        let predecessor = Identity { replica: ReplicaId(99), boot, ..identity(0) };
        let now = Instant::ZERO + secs(second);
        swim.apply_records(now, vec![MemberRecord { identity: predecessor, incarnation: 0, state: SwimState::Alive }]);
    }
    swim.on_deadline(Instant::ZERO + secs(60), |_| DownProcess::Unreachable);
    assert_eq!((swim.identity().boot, swim.stats().renewals), (7_001, 2));
    assert!(
        !std::iter::from_fn(|| swim.poll_output()).any(|output| matches!(output, SwimOutput::AddressConflict { .. }))
    );
}
