//! A clock that is wrong by an hour, from the start or while the node runs, does no lasting harm.

use std::time::Duration;

use unisono::testkit::Skew;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use crate::workloads::clocks::{HOUR_MS, an_hour_off, lot, overwrite_in_turn};
use crate::workloads::{SECOND, sample};

/// A host without a battery begins in 1970, and a damaged clock may show any year.
#[test]
fn a_node_joins_whatever_year_its_clock_shows() {
    const CENTURY_MS: i64 = 876_600 * HOUR_MS;
    for seed in sample(0..6) {
        let mut simulation = Simulation::new(seed);
        let mut nodes: Vec<_> =
            (0..3).map(|number| simulation.add(NodeOptions::named(&format!("n{number}")))).collect();
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        let since_1970 = i64::try_from(simulation.now_at(nodes[0]).wall_ms).unwrap();
        let off_ms = if seed % 2 == 0 { -since_1970 } else { 3 * CENTURY_MS };
        nodes.push(simulation.add(NodeOptions::named("n3").skew(Skew::from_millis(off_ms))));
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        overwrite_in_turn(&mut simulation, &nodes, "joined");
        simulation.restart(nodes[3]);
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        overwrite_in_turn(&mut simulation, &nodes, "restarted");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_clock_an_hour_behind_does_no_lasting_harm() {
    for seed in sample(5..10) {
        an_hour_off(seed, -HOUR_MS);
    }
}

const TTL: Duration = Duration::from_secs(1_800);
const ROWS: usize = 100;

/// Starts nodes whose clocks are off by this much, and waits until all nodes have converged.
fn start(simulation: &mut Simulation, offs_ms: &[i64]) -> Vec<NodeIndex> {
    let nodes = offs_ms.iter().map(|off_ms| add(simulation, *off_ms)).collect();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    nodes
}

fn add(simulation: &mut Simulation, off_ms: i64) -> NodeIndex {
    let name = format!("n{}", simulation.nodes().len());
    simulation.add(NodeOptions::named(&name).skew(Skew::from_millis(off_ms)))
}

fn put_with_ttl(simulation: &mut Simulation, node: NodeIndex, key: &[u8], ttl: Duration) {
    let store = simulation.store(node);
    store.put_in_table(simulation.now_at(node), &store.table(&lot()), key, b"in", Some(ttl)).unwrap();
    simulation.wrote(node);
}

/// A cluster with right clocks and rows that expire.
fn cluster_with_expiring_rows(seed: u64, size: usize) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let nodes = start(&mut simulation, &vec![0; size]);
    (0..ROWS).for_each(|row| put_with_ttl(&mut simulation, nodes[0], &row.to_be_bytes(), TTL));
    simulation.run_for(SECOND);
    (simulation, nodes)
}

/// Runs for ten seconds. Then each node must have this number of rows.
#[track_caller]
fn assert_row_count(simulation: &mut Simulation, rows: usize, case: &str) {
    simulation.run_for(10 * SECOND);
    let held: Vec<_> = simulation.alive().iter().map(|node| simulation.store(*node).table(&lot()).len()).collect();
    assert!(held.iter().all(|held| *held == rows), "{held:?} rows, {case}, seed {}", simulation.seed());
}

/// By how many milliseconds the next stamp of a node differs from the clock of a host.
fn stamp_error_ms(simulation: &Simulation, node: NodeIndex, right: NodeIndex) -> u64 {
    simulation.store(node).tick(simulation.now_at(node)).as_millis().abs_diff(simulation.now_at(right).wall_ms)
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_whose_clock_is_ahead_expires_no_row() {
    for (seed, size) in (0..).zip([3, 3, 2, 2, 1, 1]) {
        let (mut simulation, nodes) = cluster_with_expiring_rows(seed, size);
        let joiner = add(&mut simulation, HOUR_MS);
        assert_row_count(&mut simulation, ROWS, &format!("{size} members"));
        // Fencing tokens are stamps, too.
        assert!(stamp_error_ms(&simulation, joiner, nodes[0]) < 500, "{size} members");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_first_write_of_a_joiner_lasts_as_long_as_it_should() {
    for (seed, (size, off_ms)) in (0..).zip([(3, -HOUR_MS), (2, -HOUR_MS), (1, -HOUR_MS), (3, HOUR_MS), (1, HOUR_MS)]) {
        let (mut simulation, _) = cluster_with_expiring_rows(seed, size);
        let joiner = add(&mut simulation, off_ms);
        simulation.run_until(20 * SECOND, |simulation| simulation.store(joiner).is_open()).unwrap();
        put_with_ttl(&mut simulation, joiner, b"first", 15 * SECOND);
        assert_row_count(&mut simulation, ROWS + 1, &format!("{size} members, {off_ms} ms"));
        assert_row_count(&mut simulation, ROWS, &format!("{size} members, {off_ms} ms"));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_time_of_a_cluster_outlasts_the_nodes_with_right_clocks() {
    for (seed, off_ms) in (0..).zip([HOUR_MS, -HOUR_MS]) {
        let (mut simulation, nodes) = cluster_with_expiring_rows(seed, 1);
        let wrong = start(&mut simulation, &[off_ms; 2]);
        assert_row_count(&mut simulation, ROWS, "most clocks are wrong");
        simulation.leave(nodes[0], 5 * SECOND);
        assert_row_count(&mut simulation, ROWS, "all clocks are wrong");
        put_with_ttl(&mut simulation, wrong[0], b"later", TTL);
        start(&mut simulation, &[0; 3]);
        assert_row_count(&mut simulation, ROWS + 1, "the contact nodes have wrong clocks");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_is_cut_off_keeps_the_time_of_the_cluster() {
    for (seed, off_ms) in (0..).zip([HOUR_MS, -HOUR_MS]) {
        let (mut simulation, nodes) = cluster_with_expiring_rows(seed, 2);
        let wrong = start(&mut simulation, &[off_ms]);
        let cut = simulation.network().cut(&nodes, &wrong);
        assert_row_count(&mut simulation, ROWS, "cut off");
        put_with_ttl(&mut simulation, wrong[0], b"behind the cut", TTL);
        cut.heal();
        simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
        assert_row_count(&mut simulation, ROWS + 1, "healed");
    }
}

/// The larger island keeps its time. Of two equal ones, that with the slower clocks does.
#[cfg(feature = "slow-tests")]
#[test]
fn an_island_with_another_time_expires_no_row_of_the_cluster() {
    let cases =
        [(3, 1, HOUR_MS), (3, 2, HOUR_MS), (1, 1, HOUR_MS), (2, 2, HOUR_MS), (3, 2, -HOUR_MS), (1, 1, -HOUR_MS)];
    for (seed, (size, others, off_ms)) in sample((0..).zip(cases.repeat(3))) {
        let (mut simulation, nodes) = cluster_with_expiring_rows(seed, size);
        let island: Vec<_> = (0..others).map(|_| add(&mut simulation, off_ms)).collect();
        let cut = simulation.network().cut(&nodes, &island);
        simulation.run_until(20 * SECOND, |simulation| simulation.converged(&island)).unwrap();
        cut.heal();
        simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
        assert_row_count(&mut simulation, ROWS, &format!("{size} meet {others}, {off_ms} ms"));
        let time = |node: &NodeIndex| simulation.store(*node).estimated(simulation.now_at(*node)).as_millis();
        assert!(island.iter().all(|node| time(node).abs_diff(time(&nodes[0])) < 500), "seed {seed}");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_time_of_a_cluster_moves_slowly_to_that_of_most_clocks() {
    let mut simulation = Simulation::new(1);
    let founder = start(&mut simulation, &[-3_000])[0];
    let right = start(&mut simulation, &[0; 2])[0];
    simulation.run_for(100 * SECOND);
    let error_ms = stamp_error_ms(&simulation, founder, right);
    assert!((1_700..2_500).contains(&error_ms), "{error_ms} ms");
    simulation.run_for(300 * SECOND);
    assert!(stamp_error_ms(&simulation, founder, right) < 20);
}
