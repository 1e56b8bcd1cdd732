//! Sizes around every threshold in the code: one below, exactly, and one above.
//!
//! Elsewhere, a merge failed only above fifty entries, so tests with a few entries did not find it (phoenix_pubsub 74).

use unisono::internal::engine::{Event, Reply, RequestId};
use unisono::internal::replication::{MAX_PEERS_FOR_DIRECT_BROADCAST, MAX_ROW_FRAMES_IN_FLIGHT};
use unisono::internal::store::{Row, TableName};
use unisono::internal::wire::{MAX_DATAGRAM_BYTES, MAX_PLAINTEXT_BYTES};
use unisono::testkit::{NodeOptions, Simulation};

use super::{MILLISECOND, SECOND, cluster, live_row_count, lot};

fn sizes_around(size: usize) -> [usize; 3] {
    [size - 1, size, size + 1]
}

/// A node sends rows directly to up to 256 others. In larger clusters it sends them to a few, which pass them on.
#[test]
fn writes_reach_all_nodes_around_the_relay_threshold() {
    for size in sizes_around(MAX_PEERS_FOR_DIRECT_BROADCAST).map(|others| others + 1) {
        let (mut simulation, nodes) = cluster(size as u64, size, |options| options);
        for (number, node) in nodes.iter().enumerate() {
            simulation.put(*node, &lot(), &number.to_be_bytes(), b"value").unwrap();
        }
        let all = |simulation: &Simulation| nodes.iter().all(|node| live_row_count(simulation, *node) == size);
        simulation.run_until(2 * SECOND, all).unwrap();
    }
}

/// A node takes 512 rows from the outbox at a time.
#[test]
fn bursts_around_the_batch_size_of_the_outbox_arrive() {
    for size in sizes_around(512).into_iter().chain(sizes_around(1_024)) {
        let (mut simulation, nodes) = cluster(1, 3, |options| options);
        for number in 0..size {
            simulation.put(nodes[0], &lot(), &number.to_be_bytes(), b"value").unwrap();
        }
        let all = |simulation: &Simulation| nodes.iter().all(|node| live_row_count(simulation, *node) == size);
        simulation.run_until(100 * MILLISECOND, all).unwrap();
    }
}

/// A row that fits into a datagram is sent in one. A row that is one byte larger goes over a stream.
#[test]
fn rows_around_the_size_of_a_datagram_arrive() {
    let (mut simulation, nodes) = cluster(1, 2, |options| options);
    simulation.run_for(15 * SECOND);
    let mut pushed = Vec::new();
    for length in MAX_PLAINTEXT_BYTES - 150..MAX_PLAINTEXT_BYTES + 10 {
        let before = simulation.engine(nodes[0]).unwrap().stats();
        simulation.put(nodes[0], &lot(), &length.to_be_bytes(), &vec![1; length]).unwrap();
        let there = |simulation: &Simulation| simulation.store(nodes[1]).get(&lot(), &length.to_be_bytes()).is_some();
        simulation.run_until(20 * MILLISECOND, there).unwrap();
        let after = simulation.engine(nodes[0]).unwrap().stats();
        let in_datagram = after.row_bytes > before.row_bytes;
        pushed.push(after.stream_bytes > before.stream_bytes);
        assert_ne!(pushed.last(), Some(&in_datagram), "one way or the other");
        simulation.run_for(3 * SECOND);
    }
    let fitting = pushed.iter().take_while(|pushed| !**pushed).count();
    assert!(fitting > 0 && fitting < pushed.len() && pushed[fitting..].iter().all(|pushed| *pushed), "{pushed:?}");
}

/// A session has at most four frames in flight, and its end is one more.
#[test]
fn sessions_of_few_frames_end() {
    for rows in 0..=2 * MAX_ROW_FRAMES_IN_FLIGHT + 2 {
        let mut simulation = Simulation::new(rows as u64);
        let pieces = |name| NodeOptions::named(name).packing(MAX_DATAGRAM_BYTES, 1);
        let first = simulation.add(pieces("first"));
        simulation.run_for(SECOND);
        for number in 0..rows {
            simulation.put(first, &lot(), &number.to_be_bytes(), b"value").unwrap();
        }
        let second = simulation.add(pieces("second"));
        simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(live_row_count(&simulation, second), rows);
    }
}

/// A frame holds about 128 KiB of rows, and a value up to 64 KiB.
#[test]
fn frames_around_the_maximum_size_arrive() {
    for length in [65_535, 65_536].into_iter().chain((41_500..44_000).step_by(250)) {
        let mut simulation = Simulation::new(1);
        let first = simulation.add(NodeOptions::named("first"));
        simulation.run_for(SECOND);
        for number in 0..7_u8 {
            simulation.put(first, &lot(), &[number], &vec![1; length]).unwrap();
        }
        let second = simulation.add(NodeOptions::named("second"));
        simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(live_row_count(&simulation, second), 7, "values of {length} bytes");
    }
}

/// Ordinary rows are in 1,024 buckets and 16 shards, owner rows in 64 buckets. Two islands compare them.
#[test]
fn islands_around_the_number_of_buckets_and_shards_merge() {
    for size in sizes_around(16).into_iter().chain(sizes_around(64)).chain(sizes_around(1_024)) {
        let mut simulation = Simulation::new(size as u64);
        let nodes = ["n0", "n1"].map(|name| simulation.add(NodeOptions::named(name)));
        let cut = simulation.network().cut(&nodes[..1], &nodes[1..]);
        simulation.run_for(2 * SECOND);
        let own = TableName::new("@load").unwrap();
        for number in 0..size {
            for (side, node) in nodes.into_iter().enumerate() {
                simulation.put(node, &lot(), &[side, number].map(usize::to_be_bytes).concat(), b"value").unwrap();
                let now = simulation.now_at(node);
                simulation.store(node).put_own(now, &own, &number.to_be_bytes(), b"value").unwrap();
            }
        }
        cut.heal();
        simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
        for node in nodes {
            assert_eq!(
                (live_row_count(&simulation, node), simulation.store(node).owner_rows(&own).len()),
                (2 * size, 2 * size)
            );
        }
    }
}

/// An owner row lists up to 64 predecessors that were never sent.
#[test]
fn owner_rows_around_the_limit_of_predecessors_leave_no_gap() {
    let own = TableName::new("@load").unwrap();
    for writes in sizes_around(Row::MAX_REPLACED_SEQS).into_iter().chain(sizes_around(2 * Row::MAX_REPLACED_SEQS + 1)) {
        let (mut simulation, nodes) = cluster(1, 2, |options| options);
        let now = simulation.now_at(nodes[0]);
        for number in 0..=writes {
            simulation.store(nodes[0]).put_own(now, &own, b"cpu", &number.to_be_bytes()).unwrap();
        }
        simulation.wrote(nodes[0]);
        simulation.run_for(5 * MILLISECOND);
        let [from, to] = [simulation.store(nodes[0]), simulation.store(nodes[1])];
        assert!(
            to.gaps().is_empty() && to.contiguous_seq(from.replica()) == from.contiguous_seq(from.replica()),
            "{writes} swallowed"
        );
        assert_eq!(from.owner_rows(&own), to.owner_rows(&own));
    }
}

/// A node pulls from four peers at a time.
#[test]
fn a_node_that_missed_writes_of_many_peers_gets_all_of_them() {
    for others in sizes_around(4).into_iter().chain([6]) {
        let (mut simulation, nodes) = cluster(1, others + 1, |options| options);
        let cut = simulation.network().cut(&nodes[..1], &nodes[1..]);
        simulation.run_for(SECOND);
        for (number, node) in nodes.iter().enumerate() {
            simulation.put(*node, &lot(), &number.to_be_bytes(), b"value").unwrap();
        }
        simulation.run_for(MILLISECOND);
        cut.heal();
        simulation.run_until(5 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(live_row_count(&simulation, nodes[0]), others + 1);
    }
}

/// A node serves sixteen joining nodes at a time; the others ask again.
#[test]
fn joiners_around_the_limit_of_sessions_all_join() {
    for joiners in sizes_around(16) {
        let mut simulation = Simulation::new(joiners as u64);
        let first = simulation.add(NodeOptions::named("first"));
        simulation.run_for(SECOND);
        for number in 0..50_u8 {
            simulation.put(first, &lot(), &[number], &[1; 10_000]).unwrap();
        }
        for number in 0..joiners {
            simulation.add(NodeOptions::named(&format!("n{number}")));
        }
        simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(simulation.view(first).len(), joiners + 1);
    }
}

/// A digest carries six reports of other members, and a node asks two members at a time. In larger clusters promises
/// take several rounds to spread. Tombstones must be collected anyway.
#[test]
fn tombstones_are_collected_around_the_report_limit_of_digests() {
    for size in sizes_around(7) {
        let (mut simulation, nodes) = cluster(1, size, |options| options);
        for number in 0..20_u8 {
            simulation.put(nodes[0], &lot(), &[number], b"value").unwrap();
            simulation.run_for(MILLISECOND);
            simulation.remove(nodes[1], &lot(), &[number]).unwrap();
        }
        let gone = |simulation: &Simulation| nodes.iter().all(|node| simulation.store(*node).stats().tombstones == 0);
        assert!(!gone(&simulation));
        simulation.run_until(30 * SECOND, gone).unwrap();
    }
}

/// The maximum number of tombstones kept for a Down member.
#[test]
fn the_quota_holds_exactly() {
    for (removed, evicted) in sizes_around(20).into_iter().zip([false, false, true]) {
        let (mut simulation, nodes) = cluster(1, 3, |options| options.tombstone_quota(20));
        simulation.kill(nodes[2]);
        simulation.run_until(10 * SECOND, |simulation| simulation.converged(&nodes[..2])).unwrap();
        for number in 0..removed {
            simulation.put(nodes[0], &lot(), &number.to_be_bytes(), b"value").unwrap();
            simulation.remove(nodes[0], &lot(), &number.to_be_bytes()).unwrap();
        }
        simulation.run_for(10 * SECOND);
        let left = simulation.store(nodes[0]).stats().tombstones;
        assert_eq!(left, if evicted { 0 } else { removed as u64 }, "{removed} removed");
    }
}

/// Tombstones that a session holds do not count for Down members, and no member is evicted because of them.
#[test]
fn tombstones_held_by_a_session_evict_no_member() {
    let (mut simulation, nodes) = cluster(1, 3, |options| options.tombstone_quota(20));
    simulation.kill(nodes[2]);
    simulation.run_until(10 * SECOND, |simulation| simulation.converged(&nodes[..2])).unwrap();
    let holds: Vec<_> = nodes[..2].iter().map(|node| simulation.store(*node).hold_tombstones()).collect();
    for number in 0..30_usize {
        simulation.put(nodes[0], &lot(), &number.to_be_bytes(), b"value").unwrap();
        simulation.remove(nodes[0], &lot(), &number.to_be_bytes()).unwrap();
    }
    let evicts = |event: &Event| matches!(event, Event::Evicted { .. });
    let evicted = |simulation: &Simulation| nodes[..2].iter().any(|node| simulation.events(*node).iter().any(evicts));
    assert!(simulation.run_until(10 * SECOND, evicted).is_err());
    drop(holds);
    simulation.run_until(10 * SECOND, evicted).unwrap();
}

/// The reply to the last node that leaves names up to a thousand lost rows.
#[test]
fn the_last_node_that_leaves_names_up_to_a_thousand_lost_rows() {
    for rows in sizes_around(1_000) {
        let (mut simulation, nodes) = cluster(1, 1, |options| options);
        for number in 0..rows {
            simulation.put(nodes[0], &lot(), &number.to_be_bytes(), b"value").unwrap();
        }
        simulation.leave(nodes[0], SECOND);
        simulation.run_for(3 * SECOND);
        let [(RequestId(0), Reply::LeftLast(lost))] = simulation.replies(nodes[0]) else { panic!("{rows} rows") };
        assert_eq!((lost.rows, lost.names.len()), (rows as u64, rows.min(1_000)));
    }
}

/// The number of writes of 65,000 bytes that take 16 MiB with their overhead.
const WRITES_TO_FILL_OUTBOX: usize = 257;

/// Up to 16 MiB of writes wait for the engine. Writes beyond that are left to repair sessions.
#[test]
fn bursts_around_the_capacity_of_the_outbox_arrive() {
    for rows in sizes_around(WRITES_TO_FILL_OUTBOX) {
        let (mut simulation, nodes) = cluster(1, 2, |options| options);
        let now = simulation.now_at(nodes[0]);
        for number in 0..rows {
            let value = vec![1; 65_000];
            simulation.store(nodes[0]).put(now, &lot(), &number.to_be_bytes(), &value).unwrap();
        }
        simulation.wrote(nodes[0]);
        simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
        assert_eq!(live_row_count(&simulation, nodes[1]), rows);
        assert_eq!(simulation.store(nodes[0]).stats().outbox_dropped > 0, rows > WRITES_TO_FILL_OUTBOX, "{rows} rows");
    }
}
