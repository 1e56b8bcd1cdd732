//! A role that needs a majority, in a split that lasts until the sides evict each other.

use std::time::Duration;

use unisono::RoleSpec;
use unisono::internal::engine::Timing;
use unisono::role::PartitionPolicy;
use unisono::testkit::{NodeIndex, NodeOptions, RuleGuard, Simulation};

use super::SECOND;

pub const EVICT_AFTER: Duration = Duration::from_secs(10);

pub fn gate() -> RoleSpec {
    RoleSpec::new("gate").partition(PartitionPolicy::Majority)
}

pub fn options(name: &str) -> NodeOptions {
    let mut timing = Timing::lan();
    timing.evict_after = EVICT_AFTER;
    NodeOptions::named(name).role(gate()).timing(timing)
}

/// Five nodes. The first two are cut off until both sides have evicted each other.
pub fn long_split(seed: u64) -> (Simulation, Vec<NodeIndex>, RuleGuard) {
    let mut simulation = Simulation::new(seed);
    let nodes: Vec<_> = (0..5).map(|number| simulation.add(options(&format!("n{number}")))).collect();
    simulation.run_for(5 * SECOND);
    let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
    simulation.run_for(4 * EVICT_AFTER);
    for node in &nodes {
        assert_eq!(simulation.status(*node).unwrap().members.len(), simulation.view(*node).len(), "not evicted");
    }
    (simulation, nodes, cut)
}

pub fn absent_rows(simulation: &Simulation, node: NodeIndex) -> usize {
    simulation.store(node).table(&unisono::internal::store::TableName::new("_absent").unwrap()).len()
}

pub fn minority_waits(seed: u64) -> Result<(), String> {
    let (mut simulation, nodes, cut) = long_split(seed);
    let running = simulation.running("gate");
    if running.len() != 1 || !nodes[2..].contains(&running[0]) {
        return Err(format!("the minority runs the role, too: {running:?}"));
    }
    // The new processes learn from each other which nodes count.
    for node in &nodes[..2] {
        simulation.restart(*node);
        simulation.run_for(5 * SECOND);
    }
    assert_eq!(simulation.running("gate"), running, "after restarts");
    cut.heal();
    simulation.run_for(15 * SECOND);
    assert!(simulation.all_converged());
    assert_eq!((simulation.running("gate").len(), absent_rows(&simulation, nodes[0])), (1, 0));
    Ok(())
}
