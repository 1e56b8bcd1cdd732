//! Rows that are too many or too large for datagrams go over streams, and none is lost.

use std::time::Duration;

use unisono::internal::engine::EngineStats;
use unisono::internal::replication::MAX_PUSH_BACKLOG_BYTES;
use unisono::internal::store::TableName;
use unisono::testkit::{Delay, NodeIndex, NodeOptions, Simulation};

use crate::workloads::SECOND;

const MILLISECOND: Duration = Duration::from_millis(1);

fn lot() -> TableName {
    TableName::new("lot").unwrap()
}

fn cluster(seed: u64, size: usize) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let nodes = (0..size).map(|number| simulation.add(NodeOptions::named(&format!("n{number}")))).collect();
    simulation.run_until(30 * SECOND, Simulation::all_converged).unwrap();
    // The first exchanges of member lists are sessions too.
    simulation.run_for(15 * SECOND);
    (simulation, nodes)
}

/// Writes all these rows at once.
fn write_burst(simulation: &mut Simulation, node: NodeIndex, keys: std::ops::Range<u32>, value: &[u8]) {
    let now = simulation.now_at(node);
    for key in keys {
        simulation.store(node).put(now, &lot(), &key.to_be_bytes(), value).unwrap();
    }
    simulation.wrote(node);
}

fn stats(simulation: &Simulation, node: NodeIndex) -> EngineStats {
    simulation.engine(node).unwrap().stats()
}

fn all_have_rows(simulation: &Simulation, nodes: &[NodeIndex], rows: usize) -> bool {
    nodes.iter().all(|node| simulation.store(*node).table(&lot()).len() == rows)
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_burst_goes_over_streams_without_repair_sessions() {
    let (mut simulation, nodes) = cluster(1, 3);
    let before: Vec<_> = nodes.iter().map(|node| stats(&simulation, *node)).collect();
    write_burst(&mut simulation, nodes[0], 0..20_000, &[7; 64]);
    simulation.run_until(SECOND, |simulation| all_have_rows(simulation, &nodes, 20_000)).unwrap();
    simulation.run_for(5 * SECOND);
    let after: Vec<_> = nodes.iter().map(|node| stats(&simulation, *node)).collect();
    let sessions = |stats: &[EngineStats]| stats.iter().map(|stats| stats.pulls).collect::<Vec<_>>();
    assert_eq!(sessions(&before), sessions(&after));
    let in_datagrams = after[0].row_bytes - before[0].row_bytes;
    assert!(in_datagrams <= 2 * 64 * 1_400, "{in_datagrams} bytes in datagrams");
    // Encoded, a row takes 4 + 64 bytes and a small overhead.
    let pushed = after[0].stream_bytes - before[0].stream_bytes;
    assert!((2 * 18_500 * 68..2 * 20_000 * 80).contains(&pushed), "{pushed} bytes pushed");
}

#[test]
fn after_a_burst_streams_close_and_rows_go_in_datagrams() {
    let (mut simulation, nodes) = cluster(2, 3);
    let open = |simulation: &Simulation| nodes.iter().map(|node| simulation.open_streams(*node)).sum::<usize>();
    let at_rest = open(&simulation);
    write_burst(&mut simulation, nodes[0], 0..5_000, &[7; 64]);
    simulation.run_for(100 * MILLISECOND);
    assert!(open(&simulation) > at_rest);
    // A few rows do not keep the streams open.
    for key in 0..40 {
        write_burst(&mut simulation, nodes[0], key..key + 1, &[8; 64]);
        simulation.run_for(100 * MILLISECOND);
    }
    assert_eq!(open(&simulation), at_rest);
    let before = stats(&simulation, nodes[0]);
    write_burst(&mut simulation, nodes[0], 9_999..10_000, &[7; 64]);
    simulation.run_for(100 * MILLISECOND);
    let after = stats(&simulation, nodes[0]);
    assert!(after.row_bytes > before.row_bytes && all_have_rows(&simulation, &nodes, 5_001));
    assert_eq!(after.stream_bytes, before.stream_bytes);
}

/// The node stops pushing to a peer that does not keep up, and limits the rows that wait for it. The other peers are
/// not delayed.
#[test]
fn a_peer_that_is_cut_off_delays_no_other_and_is_repaired() {
    let (mut simulation, nodes) = cluster(3, 3);
    let rows = u32::try_from(2 * MAX_PUSH_BACKLOG_BYTES / 60_000).unwrap();
    let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
    for key in 0..rows {
        write_burst(&mut simulation, nodes[0], key..key + 1, &[7; 60_000]);
        simulation.run_for(2 * MILLISECOND);
    }
    simulation.run_until(SECOND, |simulation| all_have_rows(simulation, &nodes[..2], rows as usize)).unwrap();
    assert!(stats(&simulation, nodes[0]).pushes_given_up > 0);
    assert!(!all_have_rows(&simulation, &nodes[2..], rows as usize));
    cut.heal();
    simulation.run_until(30 * SECOND, Simulation::all_converged).unwrap();
    assert!(all_have_rows(&simulation, &nodes, rows as usize));
}

/// The only peer is paused. The node keeps rows up to its limit and drops the rest.
#[test]
fn rows_above_the_push_limit_are_left_to_repair() {
    let (mut simulation, nodes) = cluster(4, 2);
    let rows = u32::try_from((MAX_PUSH_BACKLOG_BYTES + (20 << 20)) / 60_000).unwrap();
    simulation.pause(nodes[1]);
    for key in 0..rows {
        write_burst(&mut simulation, nodes[0], key..key + 1, &[7; 60_000]);
    }
    simulation.run_for(500 * MILLISECOND);
    simulation.resume(nodes[1]);
    simulation.run_until(30 * SECOND, Simulation::all_converged).unwrap();
    assert!(all_have_rows(&simulation, &nodes, rows as usize));
}

/// All nodes write without a pause. The only differences are rows in flight, so repair sessions find nothing else.
#[cfg(feature = "slow-tests")]
#[test]
fn while_rows_are_pushed_sessions_find_nothing_else() {
    let (mut simulation, nodes) = cluster(5, 3);
    simulation.network().set_base_delay(Delay::Fixed(5 * MILLISECOND));
    let before: Vec<_> = nodes.iter().map(|node| stats(&simulation, *node)).collect();
    let (mut written, rounds) = (0, 2_500);
    for round in 0..rounds {
        for (number, node) in (0_u32..).zip(&nodes) {
            let first = number * 100_000 + round % 100 * 20;
            write_burst(&mut simulation, *node, first..first + 20, &[7; 600]);
            written += 20;
        }
        simulation.run_for(MILLISECOND);
    }
    simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap();
    let after: Vec<_> = nodes.iter().map(|node| stats(&simulation, *node)).collect();
    let sum = |of: fn(&EngineStats) -> u64| after.iter().map(of).sum::<u64>() - before.iter().map(of).sum::<u64>();
    assert!(sum(|stats| stats.pulls) > 0, "differences that last are looked into");
    // Each row goes once to each of two peers. The first few rows of a round go in datagrams.
    let each = sum(|stats| stats.stream_bytes) / (2 * written);
    assert!((590..640).contains(&each), "{each} bytes for each row and peer");
}
