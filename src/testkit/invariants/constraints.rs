//! At rest every role runs only where its spec allows it: on nodes with the required labels, on no node with a role
//! that it is kept apart from, and spread over the zones.
//!
//! Constraints describe what a cluster cannot see: a disk that only some nodes have, or two roles that would harm each
//! other. The number of instances has priority over the spread, so zones may differ if no move could correct that.

use super::{Invariant, InvariantResult, NodeIndex, ObservedCluster};
use crate::testkit::oracle::PlacementOracle;

/// See the module.
pub(crate) struct PlacementConstraintsInvariant;

impl Invariant for PlacementConstraintsInvariant {
    fn name(&self) -> &'static str {
        "roles run only where their constraints let them"
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        let calm = cluster
            .facts
            .components
            .iter()
            .filter(|component| cluster.facts.is_placement_settled(component, cluster.now()));
        calm.into_iter().try_for_each(|component| check_placement_constraints(cluster, &component.nodes, true))
    }

    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        check_placement_constraints(cluster, &cluster.simulation.alive(), false)
    }
}

/// The spread is corrected by moves, so it is checked only when these have had their time.
fn check_placement_constraints(cluster: ObservedCluster<'_>, nodes: &[NodeIndex], is_settled: bool) -> InvariantResult {
    let Some(oracle) = PlacementOracle::new(cluster.simulation, nodes) else { return Ok(()) };
    let hosts = oracle.hosts_by_role(cluster.simulation);
    let (loads, cap) = (oracle.instances_per_node(&hosts), oracle.max_instances_per_node());
    for spec in oracle.input.roles {
        let running = &hosts[&spec.name];
        for node in running {
            let labels = &cluster.simulation.node_options(*node).engine.labels;
            if let Some((label, value)) = spec.requires.iter().find(|(label, value)| labels.get(*label) != Some(value))
            {
                return Err(format!(
                    "{:?} runs on {node:?} against its constraints: {labels:?}, not {label} = {value}",
                    spec.name
                ));
            }
            if let Some(other) = oracle.conflicting_role(&hosts, &spec.name, *node) {
                return Err(format!("{:?} runs on {node:?} beside {other:?}, against its constraints", spec.name));
            }
        }
        if !oracle.has_zone_imbalance(spec, running) || !is_settled {
            continue;
        }
        // Look for an instance in a full zone that could move to a node with capacity in an emptier one.
        let zones = oracle.instances_per_zone(spec, running);
        let count_at = |node: &NodeIndex| {
            let label = spec
                .spread_over
                .as_ref()
                .and_then(|label| cluster.simulation.node_options(*node).engine.labels.get(label));
            label.and_then(|zone| zones.get(zone)).copied()
        };
        let pinned =
            |node: &NodeIndex| oracle.claim_of_node(&spec.name, *node).is_none_or(|holding| holding.claim.pinned);
        let fullest = running.iter().filter(|node| !pinned(node)).filter_map(count_at).max();
        let is_free = |node: &NodeIndex| {
            loads[node] < cap && !running.contains(node) && oracle.conflicting_role(&hosts, &spec.name, *node).is_none()
        };
        let emptiest = oracle.eligible_nodes(spec).filter(is_free).filter_map(|node| count_at(&node)).min();
        if fullest.zip(emptiest).is_some_and(|(full, empty)| full >= empty + 2) {
            return Err(format!("{:?} runs on {running:?} against its constraints: {zones:?}", spec.name));
        }
    }
    Ok(())
}
