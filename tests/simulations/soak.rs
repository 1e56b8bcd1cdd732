//! What a cluster holds follows its live data, not its history. With `--nocapture`, the tests print their measurements.

use std::collections::VecDeque;

use unisono::internal::engine::Timing;
use unisono::internal::store::TableName;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use crate::workloads::{LONG, SECOND, soak};

/// An hour takes 20 s. The heap is left to the program `soak` in `benches`, which has an allocator that counts.
#[test]
fn nothing_grows_in_thirty_days() {
    assert_eq!(soak::run(30, 24 * 20 * SECOND, || 0), [""; 0]);
}

/// `evict_after` in seconds. One row is removed in each second.
const EVICT_AFTER: u64 = 120;

/// Three nodes end in turn, one in three quarters of `evict_after`, and are replaced under new names on new hosts.
/// Returns the most tombstones that any node held.
fn peak_of_tombstones(end: fn(&mut Simulation, NodeIndex)) -> u64 {
    let mut simulation = Simulation::new(1);
    let mut timing = Timing::lan();
    timing.evict_after = std::time::Duration::from_secs(EVICT_AFTER);
    let options = |name: String| NodeOptions::named(&name).timing(timing.clone());
    let mut nodes: VecDeque<_> = (0..3).map(|number| simulation.add(options(format!("first-{number}")))).collect();
    simulation.run_until(LONG, Simulation::all_converged).unwrap();
    let (table, mut peak) = (TableName::new("jobs").unwrap(), 0);
    for second in 1..=5 * EVICT_AFTER {
        if second % (EVICT_AFTER * 3 / 4) == 0 {
            end(&mut simulation, nodes.pop_front().unwrap());
            nodes.push_back(simulation.add(options(format!("pod-{second}"))));
        }
        simulation.put(nodes[1], &table, &(second + 10).to_be_bytes(), b"").unwrap();
        simulation.remove(nodes[1], &table, &second.to_be_bytes()).unwrap();
        simulation.run_for(SECOND);
        peak = nodes.iter().map(|node| simulation.store(*node).table(&table).tombstones()).fold(peak, u64::max);
    }
    simulation.run_until(LONG, Simulation::all_converged).unwrap();
    for node in simulation.alive() {
        let store = simulation.store(node);
        assert_eq!((store.table(&table).len(), store.stats().resurrected), (10, 0));
    }
    println!("at most {peak} tombstones");
    peak
}

#[test]
fn tombstones_are_collected_while_some_member_is_always_down() {
    for end in [Simulation::kill, Simulation::unplug] {
        // It takes some seconds to find a member Down, and to exchange reports.
        assert!(peak_of_tombstones(end) <= EVICT_AFTER + 10);
    }
}
