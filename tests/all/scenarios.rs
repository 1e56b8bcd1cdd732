//! Errors that random schedules found, each as a scenario.

use std::time::Duration;

use unisono::internal::engine::{Event, EvictionReason, Phase, Reply, RequestId, Timing};
use unisono::internal::roles::RoleSpec;
use unisono::internal::store::TableName;
use unisono::testkit::Skew;
use unisono::testkit::{Delay, NetworkRule, NodeIndex, NodeOptions, Simulation};

use crate::workloads::scenarios::{claim_given_up, put};
use crate::workloads::{SECOND, sample};

fn cluster(seed: u64, size: usize) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let nodes = (0..size).map(|number| simulation.add(NodeOptions::named(&format!("n{number}")))).collect();
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    (simulation, nodes)
}

/// Some writes of a dead author reached no other node. The others must stop asking for them; before the fix they asked
/// every 50 ms without end.
#[test]
fn writes_lost_with_their_author_are_not_requested_permanently() {
    for seed in sample(0..10) {
        let (mut simulation, nodes) = cluster(seed, 3);
        let lossy = simulation.network().add(NetworkRule::loss(0.6));
        for number in 0..10 {
            put(&mut simulation, nodes[0], &format!("k{number}"));
            simulation.run_for(Duration::from_micros(10));
        }
        simulation.run_for(Duration::from_millis(1));
        simulation.kill(nodes[0]);
        lossy.heal();
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        simulation.run_for(2 * SECOND);
        let pulls = |simulation: &Simulation| simulation.engine(nodes[1]).unwrap().stats().pulls;
        let before = pulls(&simulation);
        simulation.run_for(10 * SECOND);
        assert!(pulls(&simulation) - before <= 2, "seed {seed}: {} pulls at rest", pulls(&simulation) - before);
    }
}

/// Two nodes leave at once. Neither may rely on the other to keep its writes.
#[test]
fn two_nodes_that_leave_at_once_do_not_rely_on_each_other() {
    for seed in sample(0..10) {
        let (mut simulation, nodes) = cluster(seed, 2);
        put(&mut simulation, nodes[0], "a");
        put(&mut simulation, nodes[1], "b");
        simulation.run_for(SECOND);
        simulation.leave(nodes[0], 5 * SECOND);
        simulation.leave(nodes[1], 5 * SECOND);
        simulation.run_until(2 * SECOND, |simulation| simulation.alive().is_empty()).unwrap();
        for (node, unsaved) in [(nodes[0], "lot/a"), (nodes[1], "lot/b")] {
            // The last node that leaves names the rows of the other one too.
            let [(RequestId(0), Reply::LeftLast(lost))] = simulation.replies(node) else { panic!("seed {seed}") };
            assert!(lost.names.iter().any(|row| row == unsaved), "seed {seed}: {lost}");
        }
    }
}

/// A node that leaves must not rely on a member that is already dead.
#[test]
fn a_node_that_leaves_does_not_rely_on_dead_members() {
    for seed in sample(0..10) {
        let (mut simulation, nodes) = cluster(seed, 3);
        simulation.network().cut(&nodes[..2], &nodes[2..]).keep();
        put(&mut simulation, nodes[0], "a");
        simulation.run_for(SECOND);
        simulation.kill(nodes[1]);
        simulation.run_for(SECOND);
        simulation.leave(nodes[0], SECOND);
        simulation.run_until(3 * SECOND, |simulation| !simulation.replies(nodes[0]).is_empty()).unwrap();
        let [(RequestId(0), reply)] = simulation.replies(nodes[0]) else { panic!("seed {seed}") };
        assert_eq!(reply.unsaved().unwrap().names, ["lot/a"], "seed {seed}");
    }
}

/// A node gives up a role and its claim is collected. A member that missed this must not bring the claim back:
/// otherwise all nodes wait permanently for an instance that does not run. Found with seed 5179.
#[cfg(feature = "slow-tests")]
#[test]
fn a_claim_that_its_owner_gave_up_does_not_come_back() {
    for seed in sample(0..10) {
        claim_given_up(seed).unwrap();
    }
}

#[test]
fn a_restarted_node_takes_the_place_of_its_former_self_at_once() {
    for seed in sample(0..10) {
        let (mut simulation, nodes) = cluster(seed, 4);
        simulation.restart(nodes[1]);
        simulation.run_until(2 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(simulation.view(nodes[0]).len(), 4);
    }
}

/// Two processes have one name. The second one reports that and stays out. The others continue, without
/// endless repair sessions.
#[test]
fn two_processes_of_one_name_cause_an_event_and_no_endless_loop() {
    for seed in sample(0..10) {
        let mut simulation = Simulation::new(seed);
        let options = |name| NodeOptions::named(name).role(RoleSpec::new("all").count(3));
        let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(options(name)));
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        let second = simulation.add(options("n1"));
        let refused = |simulation: &Simulation| {
            simulation.events(second).iter().any(|event| matches!(event, Event::NameTaken { keeps: false, .. }))
        };
        simulation.run_until(10 * SECOND, refused).unwrap();
        simulation.run_for(5 * SECOND);
        let pulls = |simulation: &Simulation, node| simulation.engine(node).unwrap().stats().pulls;
        let before: Vec<u64> = simulation.alive().iter().map(|node| pulls(&simulation, *node)).collect();
        simulation.run_for(10 * SECOND);
        let after: Vec<u64> = simulation.alive().iter().map(|node| pulls(&simulation, *node)).collect();
        assert!(before.iter().zip(&after).all(|(before, after)| after - before <= 5), "{seed}: {before:?} {after:?}");
        assert!(simulation.converged(&nodes), "seed {seed}");
        assert_eq!(simulation.running("all"), nodes, "seed {seed}");
    }
}

/// A node that leaves must still serve repair sessions. Otherwise one lost datagram is enough, and the node waits in
/// vain until another member has its writes.
#[test]
fn writes_of_a_node_that_leaves_can_still_be_fetched() {
    for seed in sample(0..20) {
        let (mut simulation, nodes) = cluster(seed, 3);
        let cut = simulation.network().cut(&nodes[..1], &nodes[1..]);
        put(&mut simulation, nodes[0], "missed");
        simulation.leave(nodes[0], 10 * SECOND);
        simulation.run_for(Duration::from_millis(50));
        cut.heal();
        simulation.run_until(SECOND, |simulation| simulation.engine(nodes[0]).is_none()).unwrap();
        assert_eq!(simulation.replies(nodes[0]), [(RequestId(0), Reply::Left)], "seed {seed}");
        simulation.run_until(SECOND, Simulation::all_converged).unwrap();
        for node in &nodes[1..] {
            let value = simulation.store(*node).get(&TableName::new("lot").unwrap(), b"missed");
            assert!(value.is_some(), "seed {seed}: {node:?} does not have it");
        }
    }
}

/// A node that leaves must still admit a joining node if no other member lives. The joining node can save its rows.
#[test]
fn a_node_that_leaves_alone_hands_over_to_a_joiner() {
    for seed in sample(0..20) {
        let (mut simulation, nodes) = cluster(seed, 2);
        simulation.kill(nodes[1]);
        put(&mut simulation, nodes[0], "car");
        simulation.leave(nodes[0], 10 * SECOND);
        simulation.run_for(SECOND);
        assert!(simulation.replies(nodes[0]).is_empty(), "seed {seed}: it waits for the other");
        simulation.restart(nodes[1]);
        simulation.run_until(2 * SECOND, |simulation| simulation.engine(nodes[0]).is_none()).unwrap();
        assert_eq!(simulation.replies(nodes[0]), [(RequestId(0), Reply::Left)], "seed {seed}");
        simulation.run_until(2 * SECOND, Simulation::all_converged).unwrap();
        assert!(simulation.store(nodes[1]).get(&TableName::new("lot").unwrap(), b"car").is_some(), "seed {seed}");
    }
}

/// A joining node is cut off in the middle of its join and evicted from the roster. It must be able to join again.
/// Before the fix it asked for buckets like an island, and no member answered.
#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_that_was_evicted_during_its_join_can_still_join() {
    for seed in sample(0..20) {
        let mut simulation = Simulation::new(seed);
        let mut timing = Timing::lan();
        timing.evict_after = 3 * SECOND;
        let options = |name: &str| NodeOptions::named(name).timing(timing.clone());
        let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(options(name)));
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        put(&mut simulation, nodes[0], "key");
        let joiner = simulation.add(options("n3"));
        let admitted = |simulation: &Simulation| {
            simulation.status(nodes[0]).unwrap().members.iter().any(|member| member.node.as_str() == "n3")
        };
        simulation.run_until(5 * SECOND, admitted).unwrap();
        let cut = simulation.network().cut(&nodes, &[joiner]);
        let evicted = |simulation: &Simulation| {
            let evicted = |event: &Event| matches!(event, Event::Evicted { why: EvictionReason::DownTooLong, .. });
            simulation.events(nodes[0]).iter().any(evicted)
        };
        // With some seeds the joining node was ready before the cut. Then it is an island, which other tests cover.
        let in_time = simulation.run_until(60 * SECOND, evicted).is_ok();
        cut.heal();
        simulation.run_until(40 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(simulation.view(nodes[0]).len(), 4, "seed {seed}, evicted: {in_time}");
        assert!(simulation.store(joiner).get(&TableName::new("lot").unwrap(), b"key").is_some(), "seed {seed}");
    }
}

/// A hello of a dead process arrives late, because TCP retransmits with growing pauses. It must not count as a newer
/// process, and must not evict the live one.
#[test]
fn a_late_hello_of_a_dead_process_does_not_replace_the_living_one() {
    for seed in sample(0..100) {
        let mut simulation = Simulation::new(seed);
        let nodes = ["n0", "n1"].map(|name| simulation.add(NodeOptions::named(name)));
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        let third = simulation.add(NodeOptions::named("n2"));
        simulation.run_until(SECOND, |simulation| simulation.open_streams(third) > 0).unwrap();
        // Streams are about to open, one of them to ask for admission. Everything sent from now on takes a second.
        simulation.run_for(Duration::from_micros(50 * (seed % 20)));
        let slow = simulation.network().add(NetworkRule::delay(Delay::Fixed(SECOND)).from(&[third]));
        simulation.run_for(Duration::from_millis(2));
        slow.heal();
        simulation.restart(third);
        simulation.run_until(2 * SECOND, Simulation::all_converged).unwrap();
        let evicted = |simulation: &Simulation| nodes.iter().any(|node| simulation.view(*node).len() < 3);
        assert!(simulation.run_until(5 * SECOND, evicted).is_err(), "seed {seed}: the living process was evicted");
    }
}

/// Two islands compare rows, and some rows are in flight for a long time. Meanwhile the same rows are removed, and
/// their tombstones collected. The late rows must not count as new.
#[cfg(feature = "slow-tests")]
#[test]
fn rows_removed_while_islands_compare_stay_removed() {
    // Which node compares first decides when rows are in flight to only one node. So the test tries several seeds and
    // delays.
    let mut runs = (2..20).flat_map(|wait| (1..=6).map(move |seed| (seed, wait * Duration::from_millis(10))));
    assert!(runs.any(|(seed, wait)| removed_while_comparing(seed, wait)), "rows were never under way to the one alone");
}

/// Returns whether rows were in flight to only one of three nodes, this long after it began to compare.
fn removed_while_comparing(seed: u64, wait: Duration) -> bool {
    let mut timing = Timing::lan();
    timing.evict_after = 3 * SECOND;
    let mut simulation = Simulation::new(seed);
    let options = |name: &str| NodeOptions::named(name).timing(timing.clone()).packing(1_400, 1);
    let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(options(name)));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    (0..2_000).for_each(|number| put(&mut simulation, nodes[0], &format!("both {number:04}")));
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let cut = simulation.network().cut(&nodes[1..2], &[nodes[0], nodes[2]]);
    let evicted = |simulation: &Simulation, node: NodeIndex| {
        simulation.events(node).iter().any(|event| matches!(event, Event::Evicted { .. }))
    };
    simulation.run_until(60 * SECOND, |simulation| evicted(simulation, nodes[0])).unwrap();
    simulation.run_until(60 * SECOND, |simulation| evicted(simulation, nodes[1])).unwrap();
    // Enough rows that every bucket differs.
    (0..2_000).for_each(|number| put(&mut simulation, nodes[0], &format!("one {number:04}")));
    cut.heal();
    let compares = |simulation: &Simulation| simulation.engine(nodes[1]).unwrap().stats().bucket_pulls > 0;
    simulation.run_until(40 * SECOND, compares).unwrap();
    // If the others have compared with it before that moment, it serves no session.
    simulation.run_for(wait);
    let slow = simulation.network().add(NetworkRule::delay(Delay::Fixed(5 * SECOND)).from(&nodes[..1]));
    simulation.run_for(Duration::from_millis(2));
    slow.heal();
    let lot = TableName::new("lot").unwrap();
    for number in 0..2_000 {
        simulation.remove(nodes[1], &lot, format!("both {number:04}").as_bytes()).unwrap();
    }
    simulation.run_for(3 * SECOND);
    let kept = |simulation: &Simulation, node: usize| {
        let stats = simulation.store(nodes[node]).stats();
        (stats.holds, stats.tombstones)
    };
    // Rows are in flight to node 1, and none to node 2. Node 1 may also keep the removals of its absent nodes.
    let met = matches!(kept(&simulation, 1), (1, 2_000..)) && kept(&simulation, 2) == (0, 0);
    simulation.run_for(8 * SECOND);
    assert!(simulation.all_converged(), "{wait:?}");
    for (number, node) in nodes.iter().enumerate() {
        let rows = simulation.store(*node).table(&lot).snapshot();
        let back: Vec<_> = rows.iter().filter(|(key, _)| key.starts_with(b"both")).collect();
        assert!(back.is_empty(), "{wait:?}, {node:?}: {} are back, the first {:?}", back.len(), back[0]);
        assert_eq!(kept(&simulation, number), (0, 0), "{wait:?}, {node:?}");
    }
    met
}

/// A node that leaves is no contact node while another member can be one. The others may not know of its last admission
/// when it is gone, and would collect tombstones that the joining node still needs.
#[test]
fn a_node_that_leaves_admits_no_joiner_while_others_can() {
    for seed in sample(0..20) {
        let (mut simulation, nodes) = cluster(seed, 2);
        // The node cannot leave before the other one has this row.
        let cut = simulation.network().cut(&nodes[..1], &nodes[1..]);
        put(&mut simulation, nodes[0], "car");
        simulation.leave(nodes[0], 10 * SECOND);
        let joiner = simulation.add(NodeOptions::named("newcomer"));
        let ready = |simulation: &Simulation| simulation.events(joiner).contains(&Event::Ready);
        simulation.run_until(SECOND, ready).unwrap();
        // The joining node pulled from the other node, which does not have the row.
        let car = simulation.store(joiner).get(&TableName::new("lot").unwrap(), b"car");
        assert_eq!(car, None, "seed {seed}: it was admitted by the one that leaves");
        assert!(simulation.view(joiner).len() >= 2, "seed {seed}: it is alone");
        cut.heal();
        simulation.run_until(3 * SECOND, Simulation::all_converged).unwrap();
    }
}

/// Two groups detected each other before a cut, but admitted no node of the other group. They must meet at the next
/// beacon after the heal. Before the fix, each group only told the other that it was Down, and they stayed separate
/// until chance helped.
#[test]
fn islands_that_only_detected_each_other_meet_at_the_next_beacon() {
    for seed in sample(0..40) {
        let mut simulation = Simulation::new(seed);
        let nodes = ["n0", "n1", "n2", "n3"].map(|name| simulation.add(NodeOptions::named(name)));
        simulation.run_for(Duration::from_millis(128));
        let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        simulation.run_for(4 * SECOND);
        cut.heal();
        let took = simulation.run_until(33 * SECOND, Simulation::all_converged);
        assert!(took.is_ok(), "seed {seed}: {took:?}");
    }
}

/// Two processes have one name, and the clock of the second is a minute behind. The first one must keep the name,
/// whether the second asks the first one for admission or another member. Before the fix, a contact node did not count
/// its own name as taken.
#[cfg(feature = "slow-tests")]
#[test]
fn a_second_process_with_an_earlier_clock_does_not_take_the_name() {
    for (seed, cut) in sample(0..12).flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut simulation = Simulation::new(seed);
        let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(NodeOptions::named(name)));
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        let second = simulation.add(NodeOptions::named("n1").skew(Skew::from_millis(-60_000)));
        if cut {
            simulation.network().cut(&nodes[1..2], &[second]).keep();
        }
        simulation.run_for(20 * SECOND);
        let phase = simulation.status(nodes[1]).unwrap().phase;
        assert_eq!(phase, Phase::Clustered, "seed {seed}, cut: {cut}");
    }
}

/// A node is cut off, and a second process takes its name and dies. Then the first one takes its name back. Meanwhile
/// it was no member, so the others collected tombstones that it needs. It must return as an island, and lose the rows
/// that were removed.
#[test]
fn a_run_that_takes_its_name_back_comes_as_an_island() {
    for seed in sample(0..20) {
        let (mut simulation, nodes) = cluster(seed, 3);
        (0..20).for_each(|number| put(&mut simulation, nodes[0], &format!("both {number}")));
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        simulation.run_for(5 * SECOND);
        let second = simulation.add(NodeOptions::named("n2"));
        simulation.network().cut(&nodes[2..], &[second]).keep();
        let here = [nodes[0], nodes[1], second];
        simulation.run_until(10 * SECOND, |simulation| simulation.converged(&here)).unwrap();
        for number in 0..10 {
            simulation.remove(nodes[0], &TableName::new("lot").unwrap(), format!("both {number}").as_bytes()).unwrap();
        }
        simulation.run_until(10 * SECOND, |simulation| simulation.store(nodes[0]).stats().tombstones == 0).unwrap();
        simulation.kill(second);
        simulation.run_for(5 * SECOND);
        cut.heal();
        // Up to a second until the sides meet. Then they repair rows, and only after that buckets.
        simulation.run_until(3 * SECOND, Simulation::all_converged).unwrap();
        for &node in &nodes {
            let rows = simulation.store(node).table(&TableName::new("lot").unwrap()).len();
            assert_eq!(rows, 10, "seed {seed}: {node:?}");
        }
        // The first of the two that finds the removed rows sends its tombstones to the other one.
        let has_compared = [0, 1, 2].map(|at| simulation.engine(nodes[at]).unwrap().stats().bucket_pulls > 0);
        assert!(matches!(has_compared, [true, _, true] | [_, true, true]), "seed {seed}: {has_compared:?}");
        let has_returned = |event: &Event| matches!(event, Event::IslandsMerged { resurrected: 1.. });
        assert!(!simulation.events(nodes[0]).iter().any(has_returned), "seed {seed}");
    }
}

/// A node restarts behind a cut and forms a cluster of its own. The others still give its name to its dead predecessor.
/// The node must not leave before they have its rows. Found with seed 53004425.
#[cfg(feature = "slow-tests")]
#[test]
fn a_node_whose_dead_predecessor_has_its_name_leaves_without_loss() {
    for (seed, wait) in (0..20).map(|seed| (seed, seed * Duration::from_millis(30))) {
        let (mut simulation, nodes) = cluster(seed.into(), 3);
        simulation.kill(nodes[2]);
        let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
        simulation.restart(nodes[2]);
        let is_alone = |simulation: &Simulation| simulation.status(nodes[2]).unwrap().phase == Phase::Standalone;
        simulation.run_until(10 * SECOND, is_alone).unwrap();
        put(&mut simulation, nodes[2], "alone");
        cut.heal();
        // Wait until the two sides have met.
        let knows = |simulation: &Simulation| simulation.status(nodes[2]).unwrap().members.len() > 1;
        simulation.run_until(10 * SECOND, knows).unwrap();
        simulation.run_for(wait);
        simulation.leave(nodes[2], 5 * SECOND);
        simulation.run_until(10 * SECOND, |simulation| !simulation.replies(nodes[2]).is_empty()).unwrap();
        assert_eq!(simulation.replies(nodes[2]), [(RequestId(0), Reply::Left)], "seed {seed}");
        let has = |simulation: &Simulation, node| {
            simulation.store(node).get(&TableName::new("lot").unwrap(), b"alone").is_some()
        };
        let both = |simulation: &Simulation| nodes[..2].iter().all(|node| has(simulation, *node));
        simulation.run_until(2 * SECOND, both).unwrap();
    }
}

/// A process is paused while several nodes start, and resumes when the others have a cluster. It must ask again before
/// it forms a cluster of its own, because their old answers are out of date. Found with seed 1004497.
#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_that_was_paused_asks_again_before_it_forms_a_cluster() {
    let mut met = 0;
    for seed in 0..60 {
        let mut simulation = Simulation::new(seed);
        let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(NodeOptions::named(name)));
        simulation.run_for(Duration::from_millis(20 + seed * 4));
        let phase = |simulation: &Simulation, node: NodeIndex| simulation.status(node).unwrap().phase;
        let Some(still) = nodes.into_iter().find(|node| phase(&simulation, *node) == Phase::Joining) else { continue };
        simulation.pause(still);
        let others: Vec<_> = nodes.into_iter().filter(|node| *node != still).collect();
        simulation.run_until(10 * SECOND, |simulation| simulation.converged(&others)).unwrap();
        simulation.run_for(4 * SECOND);
        simulation.resume(still);
        let is_in = |simulation: &Simulation| {
            assert_ne!(phase(simulation, still), Phase::Standalone, "seed {seed}");
            simulation.all_converged()
        };
        simulation.run_until(5 * SECOND, is_in).unwrap();
        met += 1;
    }
    assert!(met > 10, "{met}");
}
