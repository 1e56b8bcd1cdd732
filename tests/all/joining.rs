//! Joining nodes whose streams to members fail while datagrams arrive, and the reverse.
//!
//! A member without free file descriptors still answers datagrams: its host accepts streams, but the process never
//! answers. A joining node that waits for it must not form a cluster of its own, with empty tables and all roles,
//! beside a healthy one.

use std::collections::BTreeSet;
use std::time::Duration;

use unisono::Cluster;
use unisono::internal::engine::{Event, Phase, Reply, Timing};
use unisono::internal::store::TableName;
use unisono::testkit::{Delay, NetworkRule, NodeIndex, NodeOptions, Simulation};

use crate::workloads::joining::{cluster, options, phase, wait_for_join};
use crate::workloads::{SECOND, sample};

/// Three nodes with 200 rows in a table, which a joining node needs a while to pull.
fn cluster_with_rows(seed: u64) -> (Simulation, Vec<NodeIndex>, TableName) {
    let (mut simulation, nodes) = cluster(seed, 3);
    let table = TableName::new("lot").unwrap();
    for key in 0..200_u8 {
        simulation.put(nodes[0], &table, &[key], &[7; 5_000]).unwrap();
    }
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    (simulation, nodes, table)
}

/// The first rows of a joining node can overtake its admission. A member that refused them would see the joining node
/// only after the next digests, up to 200 ms later.
#[cfg(feature = "slow-tests")]
#[test]
fn all_members_see_a_joiner_within_a_few_round_trips() {
    for seed in sample(0..20) {
        let (mut simulation, _) = cluster(seed, 11);
        simulation.add(options("n99"));
        let sees_all =
            |simulation: &Simulation| simulation.alive().iter().all(|node| simulation.view(*node).len() == 12);
        let took = simulation.run_until(SECOND, sees_all).unwrap();
        assert!(took < Duration::from_millis(20), "seed {seed}: {took:?}");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_joins_beside_members_whose_streams_fail() {
    let faults: [fn() -> NetworkRule; 5] = [
        NetworkRule::streams_unanswered,
        NetworkRule::streams_refused,
        NetworkRule::no_streams,
        || NetworkRule::resets(1.0),
        NetworkRule::no_datagrams,
    ];
    for seed in sample(0..10) {
        for (number, fault) in faults.iter().enumerate() {
            let (mut simulation, nodes) = cluster(seed, 4);
            let first = usize::try_from(seed % 4).unwrap();
            let broken = [nodes[first], nodes[(first + 1) % 4]];
            let joiner_hurt = simulation.network().add(fault().to(&broken));
            let joiner = simulation.add(NodeOptions::named("n9"));
            let mut alone = false;
            let took = simulation
                .run_until(20 * SECOND, |simulation| {
                    alone |= phase(simulation, joiner) == Some(Phase::Standalone);
                    phase(simulation, joiner) == Some(Phase::Clustered)
                })
                .unwrap_or_else(|timeout| panic!("fault {number}: {timeout}"));
            assert!(!alone && took < SECOND, "seed {seed}, fault {number}: alone: {alone}, {took:?}");
            joiner_hurt.heal();
            let took = simulation.run_until(20 * SECOND, Simulation::all_converged);
            took.unwrap_or_else(|timeout| panic!("fault {number}: {timeout}"));
        }
    }
}

/// Whatever the fault, a joining node does not wait permanently. When the fault ends, the two nodes form one cluster.
#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_is_alone_while_the_only_member_never_answers() {
    for seed in sample(0..10) {
        for fault in [NetworkRule::streams_unanswered(), NetworkRule::streams_refused(), NetworkRule::no_streams()] {
            let (mut simulation, nodes) = cluster(seed, 1);
            let table = TableName::new("lot").unwrap();
            simulation.put(nodes[0], &table, b"before", b"car").unwrap();
            let fault = simulation.network().add(fault);
            let joiner = simulation.add(NodeOptions::named("n9"));
            let alone = |simulation: &Simulation| simulation.store(joiner).is_open();
            let took = simulation.run_until(10 * SECOND, alone).unwrap();
            assert!((3 * SECOND..4 * SECOND).contains(&took), "seed {seed}: alone after {took:?}");
            simulation.put(joiner, &table, b"meanwhile", b"car").unwrap();
            simulation.run_for(20 * SECOND);
            fault.heal();
            let took = simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
            assert!(took < 10 * SECOND, "seed {seed}: one after {took:?}");
            assert_eq!(simulation.store(nodes[0]).table(&table).len(), 2, "seed {seed}");
            let down = simulation.events(nodes[0]).iter().find(|event| matches!(event, Event::Down { .. }));
            assert_eq!(down, None, "seed {seed}");
        }
    }
}

/// Several joining nodes cannot join the only member. One of them forms a cluster, and the others join it.
#[test]
fn joiners_that_cannot_join_form_one_cluster() {
    for seed in sample(0..10) {
        let (mut simulation, nodes) = cluster(seed, 1);
        let unanswered = simulation.network().add(NetworkRule::streams_unanswered().to(&nodes));
        let joiners = ["n7", "n8", "n9"].map(|name| {
            simulation.run_for(SECOND / 3);
            simulation.add(NodeOptions::named(name))
        });
        let mut founders = BTreeSet::new();
        let have_converged = |simulation: &Simulation| {
            founders.extend(joiners.into_iter().filter(|node| phase(simulation, *node) == Some(Phase::Standalone)));
            simulation.converged(&joiners)
        };
        simulation.run_until(20 * SECOND, have_converged).unwrap();
        assert_eq!(founders.len(), 1, "seed {seed}");
        unanswered.heal();
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    }
}

/// A member without a free place closes the streams of a joining node without an answer. Its digests show that it has a
/// cluster, so the joining node founds none beside it.
#[test]
fn a_joiner_waits_while_no_member_has_a_stream_slot() {
    for seed in sample(0..10) {
        let size = if seed % 2 == 0 { 1 } else { 4 };
        let (mut simulation, nodes) = cluster(seed, size);
        let joiner = simulation.add(options("n9"));
        let full = simulation.network().add(NetworkRule::resets(1.0).from(&[joiner]).to(&nodes));
        simulation.run_for(60 * SECOND);
        assert_eq!(phase(&simulation, joiner), Some(Phase::Joining), "seed {seed}");
        full.heal();
        let took = wait_for_join(&mut simulation, joiner, size + 1).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        assert!(took < 5 * SECOND, "seed {seed}: {took:?}");
    }
}

/// Answers take longer than the interval between two questions, and must count anyway. Otherwise no node
/// ever becomes the first.
#[cfg(feature = "slow-tests")]
#[test]
fn nodes_that_start_at_once_on_slow_links_are_one_cluster() {
    for size in [2, 3, 9, 25] {
        let mut simulation = Simulation::new(size);
        simulation.network().set_base_delay(Delay::Fixed(SECOND / 10));
        for number in 0..size {
            simulation.add(options(&format!("n{number}")).timing(Timing::wan()));
        }
        let took = simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
        assert!(took < 20 * SECOND, "{size} nodes: {took:?}");
    }
}

/// The path to the contact node fails in the middle of the rows, without an error.
#[test]
fn a_joiner_whose_contact_node_stops_answering_joins_by_another() {
    for seed in sample(0..10) {
        let (mut simulation, nodes, table) = cluster_with_rows(seed);
        let _slow = simulation.network().add(NetworkRule::slow(2_000_000, 1 << 20));
        let joiner = simulation.add(NodeOptions::named("n9"));
        let pulls = |simulation: &Simulation| !simulation.store(joiner).table(&table).is_empty();
        simulation.run_until(20 * SECOND, pulls).unwrap();
        assert_eq!(phase(&simulation, joiner), Some(Phase::Joining), "seed {seed}: it has all rows already");
        let first = nodes.iter().copied().min_by_key(|node| simulation.store(*node).replica()).unwrap();
        let _silent = simulation.network().add(NetworkRule::no_streams().between(&[first], &[joiner]));
        let took = wait_for_join(&mut simulation, joiner, 4).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        assert!(took < 3 * SECOND, "seed {seed}: {took:?}");
    }
}

/// The streams of a contact node break again and again while a joining node pulls. The pull restarts each time. About
/// one session in twenty succeeds, of some three hundred.
#[test]
fn a_joiner_joins_though_streams_break() {
    for seed in sample(0..20) {
        let (mut simulation, _, table) = cluster_with_rows(seed);
        let _resets = simulation.network().add(NetworkRule::resets(0.2));
        let joiner = simulation.add(NodeOptions::named("n9"));
        wait_for_join(&mut simulation, joiner, 4).unwrap_or_else(|why| panic!("seed {seed}: {why}"));
        let rows = |simulation: &Simulation| simulation.store(joiner).table(&table).len() == 200;
        simulation.run_until(20 * SECOND, rows).unwrap();
    }
}

/// The path drops datagrams above a size smaller than that of Ethernet, without an error, as a tunnel does.
#[cfg(feature = "slow-tests")]
#[test]
fn nodes_form_a_cluster_on_a_path_with_small_datagrams() {
    for (seed, most) in (0..).zip([1_200, 1_300, 1_399]) {
        let mut simulation = Simulation::new(seed);
        simulation.network().add(NetworkRule::largest_datagram(most)).keep();
        let nodes = ["n0", "n1", "n2"].map(|name| simulation.add(NodeOptions::named(name)));
        simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap_or_else(|why| panic!("{most}: {why}"));
        let table = TableName::new("lot").unwrap();
        for key in 0..100_u8 {
            let length = usize::from(key) * 15;
            simulation.put(nodes[usize::from(key) % 3], &table, &[key], &vec![7; length]).unwrap();
        }
        simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap_or_else(|why| panic!("{most}: {why}"));
        simulation.run_for(60 * SECOND);
        let lost = nodes
            .iter()
            .flat_map(|node| simulation.events(*node))
            .find(|event| matches!(event, Event::Down { .. } | Event::IslandsMerged { .. }));
        assert_eq!(lost, None, "{most}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fixed_port_is_free_right_after_its_node_was_dropped() {
    let builder = || Cluster::builder().name("test-port-again").port(0);
    let mut node = builder().start().await.unwrap();
    let port = node.address().port();
    for _ in 0..5 {
        drop(node);
        node = builder().own_port(port).start().await.unwrap();
        assert_eq!(node.address().port(), port);
    }
}

/// The seed leaves, and its successor founds a cluster at the same address. Then the last holder of the rows leaves.
/// With `misses_end`, the last holder gets the goodbye of the seed, but not the news of SWIM that follows it.
fn hand_rows_to_restarted_seed(seed: u64, pause: Duration, misses_end: bool) -> Result<(), String> {
    let table = TableName::new("cars").unwrap();
    let mut simulation = Simulation::new(seed);
    let first = simulation.add(options("n0"));
    simulation.run_until(5 * SECOND, |all| all.events(first).contains(&Event::Ready)).unwrap();
    (0..20_u8).for_each(|car| simulation.put(first, &table, &[car], &[]).unwrap());
    let last = simulation.add(options("n1"));
    simulation.run_until(5 * SECOND, |all| all.events(last).contains(&Event::Ready)).unwrap();
    let _no_broadcast = simulation.network().add(NetworkRule::no_broadcast());
    simulation.run_for(pause);

    simulation.leave(first, 5 * SECOND);
    let has_goodbye = |all: &Simulation| all.events(last).iter().any(|event| matches!(event, Event::Left { .. }));
    simulation.run_until(10 * SECOND, has_goodbye).unwrap();
    let loss = misses_end.then(|| simulation.network().add(NetworkRule::no_datagrams().to(&[last])));
    simulation.run_until(10 * SECOND, |all| !all.replies(first).is_empty()).unwrap();
    simulation.restart(first);
    simulation.run_for(Duration::from_millis(5));
    drop(loss);
    let is_ready = |all: &Simulation| phase(all, first).is_some_and(|phase| phase != Phase::Joining);
    simulation.run_until(5 * SECOND, is_ready).unwrap();
    simulation.run_for(pause);

    simulation.leave(last, 5 * SECOND);
    simulation.run_until(10 * SECOND, |all| !all.replies(last).is_empty()).unwrap();
    match (&simulation.replies(last)[0].1, simulation.store(first).table(&table).len()) {
        (Reply::Left, 20) => Ok(()),
        (_, rows) => Err(format!("seed {seed}, pause {pause:?}, misses end {misses_end}: {rows} rows arrived")),
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_last_holder_finds_the_successor_of_a_member_that_has_just_left() {
    let mut failures = Vec::new();
    for seed in sample(0..10) {
        for pause in [0, 1, 30, 400].map(Duration::from_millis) {
            failures.extend([false, true].map(|lost| hand_rows_to_restarted_seed(seed, pause, lost).err()));
        }
    }
    let failures: Vec<_> = failures.into_iter().flatten().collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
