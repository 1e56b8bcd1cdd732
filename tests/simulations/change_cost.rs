//! The cost of one change in a cluster at rest: a few rows in datagrams, and no repair session.

use std::time::Duration;

use unisono::internal::engine::EngineStats;
use unisono::internal::roles::RoleSpec;
use unisono::testkit::{NodeIndex, NodeOptions, Simulation};

use crate::workloads::{MS, SECOND};

/// How long the cost of a change is counted: longer than nodes send digests at the fast pace.
const COST_WINDOW: Duration = Duration::from_millis(1_500);

fn idle_cluster(seed: u64, size: usize) -> (Simulation, Vec<NodeIndex>) {
    idle_cluster_with(seed, size, |options| options)
}

pub(crate) fn idle_cluster_with(
    seed: u64,
    size: usize,
    change: fn(NodeOptions) -> NodeOptions,
) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let options = |number: usize| change(NodeOptions::named(&format!("n{number}")));
    let nodes = (0..size).map(|number| simulation.add(options(number))).collect();
    simulation.run_until(60 * SECOND, Simulation::all_converged).unwrap();
    // The first exchanges of member lists are sessions too.
    simulation.run_for(25 * SECOND);
    (simulation, nodes)
}

fn stats(simulation: &Simulation, nodes: &[NodeIndex]) -> Vec<EngineStats> {
    nodes.iter().map(|node| simulation.engine(*node).unwrap().stats()).collect()
}

/// What each node did since `before`: the number of sessions that it opened, and the bytes of rows that it sent.
fn traffic_since(simulation: &Simulation, nodes: &[NodeIndex], before: &[EngineStats]) -> Vec<(u64, u64)> {
    let after = stats(simulation, nodes);
    let each = before.iter().zip(&after);
    each.map(|(before, after)| (after.pulls - before.pulls, after.row_bytes - before.row_bytes)).collect()
}

/// Changes one row of the assignment input: adds a role that no node can run.
fn add_unplaceable_role(simulation: &mut Simulation, nodes: &[NodeIndex]) -> Vec<EngineStats> {
    let before = stats(simulation, nodes);
    simulation.add_role(nodes[0], RoleSpec::new("lamp").kind("lamp"));
    before
}

/// Every member answers a change with a report of its own: in a cluster of 50, all members need fifty rows.
#[test]
fn a_row_that_changes_opens_no_session() {
    for (size, seeds) in [(3, 0..3), (17, 0..2), (18, 0..6), (25, 0..6), (50, 0..3)] {
        for seed in seeds {
            let (mut simulation, nodes) = idle_cluster(seed, size);
            let before = add_unplaceable_role(&mut simulation, &nodes);
            simulation.run_for(COST_WINDOW);
            let cost = traffic_since(&simulation, &nodes, &before);
            let (sessions, bytes) =
                (cost.iter().map(|cost| cost.0).max(), cost.iter().map(|cost| cost.1).sum::<u64>() / size as u64);
            assert_eq!(sessions, Some(0), "{size} nodes, seed {seed}: {cost:?}");
            // Each node gets each report at most twice, from the two members that pass it on. The row
            // of the role is extra.
            let budget = (size as u64 + 6) * 2 * 120;
            assert!(bytes < budget, "{size} nodes, seed {seed}: {bytes} bytes of rows each, {budget} allowed");
            assert!(simulation.all_converged());
        }
    }
}

/// A node that misses a row differs from all others. Only that node needs a session.
#[test]
fn a_lost_row_costs_one_session_of_the_node_that_misses_it() {
    for size in [3, 5, 10, 17] {
        for seed in 0..5 {
            let (mut simulation, nodes) = idle_cluster(seed, size);
            let before = stats(&simulation, &nodes);
            let cut = simulation.network().cut_one_way(&nodes[..1], &nodes[1..2]);
            simulation.add_role(nodes[0], RoleSpec::new("lamp").kind("lamp"));
            simulation.run_for(10 * MS);
            cut.heal();
            simulation.run_for(COST_WINDOW);
            let sessions: Vec<_> = traffic_since(&simulation, &nodes, &before).iter().map(|cost| cost.0).collect();
            assert!(sessions.iter().sum::<u64>() <= 2 && sessions[1] >= 1, "{size} nodes, seed {seed}: {sessions:?}");
            assert!(simulation.all_converged());
        }
    }
}

#[test]
fn forwarded_reports_reach_every_member_without_a_session() {
    for seed in 0..12 {
        let (mut simulation, nodes) = idle_cluster_with(seed, 25, |options| options.eager_to_all(16));
        let before = add_unplaceable_role(&mut simulation, &nodes);
        simulation.run_for(COST_WINDOW);
        let sessions: u64 = traffic_since(&simulation, &nodes, &before).iter().map(|cost| cost.0).sum();
        assert_eq!(sessions, 0, "seed {seed}");
    }
}
