//! Specs of a role that differ between nodes, or change at run time.

use unisono::RoleSpec;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use super::SECOND;

pub fn gate(count: u32, revision: u64) -> RoleSpec {
    RoleSpec::new("gate").count(count).revision(revision)
}

/// A change on one node must hold when another node restarts.
fn change_survives_restart(
    seed: u64,
    change: impl FnOnce(&mut Simulation, NodeIndex),
    holds: impl Fn(&Simulation, NodeIndex) -> Result<(), String>,
) -> Result<(), String> {
    let mut simulation = Simulation::new(seed);
    let nodes = ["n0", "n1", "n2"].map(|name| {
        let options = NodeOptions::named(name).role(gate(1, 1));
        simulation.add(options)
    });
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    change(&mut simulation, nodes[0]);
    simulation.run_for(5 * SECOND);
    simulation.kill(nodes[1]);
    simulation.run_for(5 * SECOND);
    simulation.restart(nodes[1]);
    simulation.run_for(5 * SECOND);
    nodes.iter().try_for_each(|node| holds(&simulation, *node))
}

pub fn count_changed(seed: u64) -> Result<(), String> {
    let change = |simulation: &mut Simulation, node| simulation.add_role(node, gate(3, 1));
    change_survives_restart(seed, change, |simulation, node| {
        match simulation.status(node).unwrap().roles[0].spec.count {
            3 => Ok(()),
            count => Err(format!("the configuration took over: {count} are wanted at {node:?}")),
        }
    })
}

pub fn role_removed(seed: u64) -> Result<(), String> {
    let change = |simulation: &mut Simulation, node| simulation.remove_role(node, "gate");
    change_survives_restart(seed, change, |simulation, node| match simulation.status(node).unwrap().roles.first() {
        None => Ok(()),
        Some(role) => Err(format!("the removed role is back at {node:?}: {:?}", role.spec)),
    })
}

pub fn lower_revision_came_later(seed: u64) -> Result<(), String> {
    let mut simulation = Simulation::new(seed);
    let options = |name: &str, revision| NodeOptions::named(name).role(gate(1, revision));
    let new = [simulation.add(options("n0", 2)), simulation.add(options("n1", 2))];
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let old = [("n2", 1), ("n3", 1)].map(|(name, revision)| {
        let blank = NodeOptions::named(name);
        (simulation.add(blank), options(name, revision))
    });
    simulation.run_until(10 * SECOND, Simulation::all_converged).unwrap();
    let nodes: Vec<NodeIndex> = new.into_iter().chain(old.iter().map(|(node, _)| *node)).collect();
    let cut = simulation.network().cut(&nodes[..2], &nodes[2..]);
    simulation.run_for(10 * SECOND);
    // The old nodes start with empty tables, as an island of their own.
    for (node, options) in &old {
        simulation.reconfigure(*node, |_| options.clone());
        simulation.restart(*node);
    }
    simulation.run_for(10 * SECOND);
    cut.heal();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    simulation.run_for(5 * SECOND);
    for node in nodes {
        let roles = &simulation.status(node).unwrap().roles;
        if roles[0].spec.revision != 2 {
            return Err(format!("seed {seed}: revision {} stands at {node:?}", roles[0].spec.revision));
        }
    }
    Ok(())
}
