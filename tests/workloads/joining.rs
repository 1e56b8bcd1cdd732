//! A joining node that joins a converged cluster.

use std::time::Duration;

use unisono::internal::engine::Phase;
use unisono::testkit::{NetworkRule, NodeIndex, NodeOptions, Simulation};

use super::SECOND;

pub fn options(name: &str) -> NodeOptions {
    NodeOptions::named(name)
}

/// A converged cluster.
pub fn cluster(seed: u64, size: usize) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let nodes = (0..size).map(|number| simulation.add(options(&format!("n{number}")))).collect();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    (simulation, nodes)
}

pub fn phase(simulation: &Simulation, node: NodeIndex) -> Option<Phase> {
    simulation.status(node).map(|status| status.phase)
}

/// Waits until a joining node is in a view of `members` nodes. Returns an error if it forms a cluster of its own
/// before.
pub fn wait_for_join(simulation: &mut Simulation, joiner: NodeIndex, members: usize) -> Result<Duration, String> {
    let mut alone = false;
    let joined = simulation.run_until(40 * SECOND, |simulation| {
        alone |= phase(simulation, joiner) == Some(Phase::Standalone);
        alone || simulation.view(joiner).len() == members
    });
    match joined {
        Ok(_) if alone => Err(format!("{joiner:?} made a cluster of its own beside a healthy one")),
        joined => joined.map_err(|timeout| timeout.to_string()),
    }
}

/// The first member that a joining node asks accepts its stream and never answers.
pub fn silent_contact_node(seed: u64) -> Result<(), String> {
    let (mut simulation, nodes) = cluster(seed, 3);
    let first = nodes.iter().copied().min_by_key(|node| simulation.store(*node).replica()).unwrap();
    let _unanswered = simulation.network().add(NetworkRule::streams_unanswered().to(&[first]));
    let joiner = simulation.add(options("n9"));
    let took = wait_for_join(&mut simulation, joiner, 4)?;
    if took < SECOND { Ok(()) } else { Err(format!("it took {took:?}")) }
}
