//! A member that leaves stays away, a member that was lost is found again, and no member is counted twice.

use unisono::internal::engine::{Engine, Event};
use unisono::internal::store::TableName;
use unisono::testkit::Skew;
use unisono::testkit::{Delay, NetworkRule, NodeIndex, NodeOptions, Simulation};

use super::{MILLISECOND, SECOND, cluster};

use crate::seeds::Seeds;

/// A node that has left is not connected to again, however late its last datagrams arrive. Elsewhere, discovery
/// reconnected nodes that were draining (libcluster 86 and 202).
#[test]
fn late_datagrams_do_not_bring_a_departed_node_back() {
    for seed in 0..30 {
        let (mut simulation, nodes) = cluster(seed, 4, |options| options);
        simulation.network().set_base_delay(Delay::Exponential { mean: 40 * MILLISECOND });
        let copies = simulation.network().add(NetworkRule::duplication(0.3));
        let gone = simulation.store(nodes[1]).replica();
        simulation.leave(nodes[1], 5 * SECOND);
        simulation.run_until(20 * SECOND, |simulation| simulation.engine(nodes[1]).is_none()).unwrap();
        simulation.run_for(60 * SECOND);
        copies.heal();
        let stay = [nodes[0], nodes[2], nodes[3]];
        // The delays go on, so the members may disagree at any one moment.
        simulation.run_until(2 * SECOND, |simulation| simulation.converged(&stay)).unwrap();
        for node in stay {
            let after = simulation.events(node).iter().skip_while(|event| !matches!(event, Event::Left { .. }));
            let back = after.clone().find(|event| match event {
                Event::Joined { replica, .. } | Event::Rejoined { replica, .. } => *replica == gone,
                _ => false,
            });
            assert!(after.count() > 0 && back.is_none(), "seed {seed}: {back:?} at {node:?}");
        }
        // The next process of that node may join.
        simulation.restart(nodes[1]);
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    }
}

/// A node that starts gets beacons, admissions, declarations and reports from all others at once.
#[test]
fn many_simultaneous_starts_form_one_cluster_with_little_repair() {
    let (mut simulation, nodes) = (Simulation::new(5), 60_u64);
    for number in 0..nodes {
        simulation.add(NodeOptions::named(&format!("n{number}")));
    }
    simulation.run_until(3 * SECOND, Simulation::all_converged).unwrap();
    let stats = || simulation.nodes().into_iter().filter_map(|node| simulation.engine(node)).map(Engine::stats);
    assert_eq!(stats().map(|stats| stats.rows_refused).sum::<u64>(), 0);
    let sessions = stats().map(|stats| stats.pulls).sum::<u64>() / nodes;
    assert!(sessions < 8, "{sessions} sessions per node");
}

/// A node that was alone for a long time finds the others again. Elsewhere, such a node stayed alone (foca 15), or had
/// given up looking (libcluster 148).
#[test]
fn a_node_that_was_alone_for_long_is_found_again() {
    for (seed, minutes) in (0..).zip([1_u32, 10, 50, 70]) {
        let (mut simulation, nodes) = cluster(seed, 4, |options| options);
        let cut = simulation.network().cut(&nodes[..1], &nodes[1..]);
        simulation.run_for(60 * SECOND * minutes);
        cut.heal();
        simulation
            .run_until(40 * SECOND, Simulation::all_converged)
            .unwrap_or_else(|timeout| panic!("after {minutes} minutes: {timeout}"));
    }
}

/// A node restarts again and again at its address, and its clock is set back each time. That must not cause endless
/// traffic. Elsewhere, an identity that lost against its predecessor renewed itself without end (foca 16).
#[test]
fn an_address_that_is_used_again_does_not_loop() {
    for seed in 0..20 {
        let (mut simulation, nodes) = cluster(seed, 3, |options| options);
        for step in 1..6 {
            simulation.set_skew(nodes[1], Skew::from_millis(-60_000 * step));
            simulation.restart(nodes[1]);
            simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        }
        simulation.run_for(10 * SECOND);
        let sent = |simulation: &Simulation| -> u64 {
            nodes.iter().map(|node| simulation.engine(*node).unwrap().stats().datagrams_sent).sum()
        };
        let before = sent(&simulation);
        simulation.run_for(10 * SECOND);
        let per_second = (sent(&simulation) - before) / 10;
        assert!(per_second < 100, "seed {seed}: {per_second} datagrams a second while nothing happens");
    }
}

/// A node that restarts stays one member. Elsewhere, 400 nodes that restarted counted as 6,000 (foca 31).
#[test]
fn nodes_that_restart_are_not_counted_twice() {
    const NODES: usize = 20;
    let (mut simulation, nodes) = cluster(1, NODES, |options| options);
    for round in 0..10 {
        for node in &nodes[round..round + 5] {
            simulation.restart(*node);
            simulation.run_for(200 * MILLISECOND);
        }
    }
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(10 * SECOND);
    for node in nodes {
        assert_eq!(simulation.status(node).unwrap().members.len(), NODES, "{node:?}");
    }
}

/// An address moves from one cluster to another, and the two clusters stay separate. Elsewhere they merged (consul 843,
/// mimir 6187).
#[test]
fn clusters_stay_apart_when_an_address_changes_sides() {
    for seed in 0..10 {
        let mut simulation = Simulation::new(seed);
        let [a0, a1, a2] = ["a0", "a1", "a2"].map(|name| simulation.add(NodeOptions::named(name)));
        let [b0, b1] = ["b0", "b1"].map(|name| simulation.add(NodeOptions::named(name).cluster("other")));
        let apart = |simulation: &Simulation| simulation.converged(&[a0, a1, a2]) && simulation.converged(&[b0, b1]);
        simulation.run_until(20 * SECOND, apart).unwrap();
        simulation.kill(a2);
        simulation.reconfigure(a2, |options| options.cluster("other"));
        simulation.restart(a2);
        let moved = |simulation: &Simulation| simulation.converged(&[a0, a1]) && simulation.converged(&[a2, b0, b1]);
        simulation.run_until(20 * SECOND, moved).unwrap();
        simulation.run_for(60 * SECOND);
        assert!(moved(&simulation), "seed {seed}");
        let heard = simulation.events(a0).iter().any(|event| matches!(event, Event::OtherCluster { .. }));
        assert!(heard, "seed {seed}: they never heard of each other, which proves nothing");
        for node in [a0, a1] {
            let names = simulation.status(node).unwrap().members.iter().filter(|member| member.node.as_str() < "b");
            assert_eq!(names.count(), simulation.status(node).unwrap().members.len(), "seed {seed}");
        }
    }
}

/// Two clusters on one subnet, one of them with a single node. No node joins the other cluster, and each node reports
/// the other cluster once.
#[test]
fn two_clusters_on_one_subnet_stay_apart_and_report_it_once() {
    for seed in (Seeds { quick: 2, long: 10 }).range() {
        let mut simulation = Simulation::new(seed);
        let ours = ["a0", "a1"].map(|name| simulation.add(NodeOptions::named(name)));
        let other = simulation.add(NodeOptions::named("a2").cluster("other"));
        simulation.run_for(600 * SECOND);
        assert!(simulation.converged(&ours) && simulation.converged(&[other]), "seed {seed}");
        for (node, known) in [(ours[0], 2), (ours[1], 2), (other, 1)] {
            assert_eq!(simulation.status(node).unwrap().members.len(), known, "seed {seed}: {node:?}");
            let said = |event: &&Event| matches!(event, Event::OtherCluster { .. });
            let events: Vec<_> = simulation.events(node).iter().filter(said).collect();
            assert_eq!(events.len(), 1, "seed {seed}: {node:?} says {events:?}");
        }
        simulation.run_for(3_600 * SECOND);
        let said = simulation.events(other).iter().filter(|event| matches!(event, Event::OtherCluster { .. })).count();
        assert_eq!(said, 2, "seed {seed}: it is said again after an hour");
    }
}

/// The traffic of an idle node does not depend on the size of the cluster: bytes per second, including digests,
/// agreement and streams.
#[test]
fn idle_traffic_does_not_grow_with_the_cluster() {
    let sent = |size: usize| {
        let (mut simulation, nodes) = cluster(1, size, |options| options);
        simulation.run_for(20 * SECOND);
        let bytes = |simulation: &Simulation| -> u64 {
            let stats = nodes.iter().map(|node| simulation.engine(*node).unwrap().stats());
            stats.map(|stats| stats.datagram_bytes + stats.stream_bytes).sum()
        };
        let before = bytes(&simulation);
        simulation.run_for(30 * SECOND);
        (bytes(&simulation) - before) / 30 / size as u64
    };
    let (few, many) = (sent(10), sent(60));
    assert!(few > 500 && many < 3_000 && many * 10 < few * 13, "{few} and {many} bytes a second");
}

/// What nodes remember of departed processes must not grow with their number. Each process here has a new name, as in a
/// cluster manager that numbers them.
#[test]
fn processes_that_come_and_go_leave_nothing_behind() {
    let (mut simulation, nodes) = cluster(1, 3, |options| options.departed_authors(8));
    let lot = TableName::new("lot").unwrap();
    let mut most = [0; 3];
    for number in 0..120 {
        let node = nodes[number % 3];
        simulation.restart_as(node, &format!("run-{number}"));
        simulation.run_until(10 * SECOND, |simulation| simulation.store(node).is_open()).unwrap();
        simulation.put(node, &lot, format!("own {number}").as_bytes(), b"car").unwrap();
        simulation.put(node, &lot, b"shared", b"car").unwrap();
        simulation.run_for(2 * SECOND);
        simulation.remove(node, &lot, b"shared").unwrap();
        for node in &nodes {
            let stats = simulation.store(*node).stats();
            let members = simulation.status(*node).unwrap().members.len() as u64;
            for (most, now) in most.iter_mut().zip([stats.departed, stats.tombstones, members]) {
                *most = now.max(*most);
            }
        }
    }
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let [departed, tombstones, members] = most;
    assert!(departed < 20 && tombstones < 60 && members <= 4, "{departed}, {tombstones}, {members}");
    for number in 0..120 {
        let key = format!("own {number}");
        let held = |node: &&NodeIndex| simulation.store(**node).get(&lot, key.as_bytes()).is_some();
        // The rows that only the ended process held are lost.
        assert_eq!(nodes.iter().filter(held).count(), 3, "{key}");
    }
}
