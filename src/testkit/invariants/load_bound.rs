//! With [`Balance::Sticky`], at rest no node hosts more than ⌈1.25 · mean⌉ + 1
//! instances, unless no other node could take them.
//!
//! Rendezvous hashing alone gives some node more than twice the mean. The bound must also hold after any number of
//! losses and returns. These instances are exempt:
//!
//! - Instances that cannot move. Every other eligible node hosts their role, is full, or
//!   hosts a role that they are kept apart from.
//! - Instances that are spread over zones, because the spread has priority.
//! - Pinned instances, which moved less than a minute ago and stay for now.

use super::{Invariant, InvariantResult, NodeIndex, ObservedCluster, TrialGroundTruth};
use crate::roles::{Balance, RoleSpec};
use crate::testkit::oracle::PlacementOracle;

/// See the module.
pub(crate) struct RolesPerNodeBoundInvariant;

impl Invariant for RolesPerNodeBoundInvariant {
    fn name(&self) -> &'static str {
        "no node hosts more than its share, unless no other node can"
    }

    fn was_on(&self, facts: &TrialGroundTruth) -> bool {
        facts.balance == Balance::Sticky
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        let calm = cluster
            .facts
            .components
            .iter()
            .filter(|component| cluster.facts.is_placement_settled(component, cluster.now()));
        calm.into_iter().try_for_each(|component| check_roles_per_node_bound(cluster, &component.nodes))
    }

    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        check_roles_per_node_bound(cluster, &cluster.simulation.alive())
    }
}

fn check_roles_per_node_bound(cluster: ObservedCluster<'_>, nodes: &[NodeIndex]) -> InvariantResult {
    let Some(oracle) = PlacementOracle::new(cluster.simulation, nodes) else { return Ok(()) };
    if oracle.input.balance != Balance::Sticky {
        return Ok(());
    }
    let hosts = oracle.hosts_by_role(cluster.simulation);
    let (loads, cap) = (oracle.instances_per_node(&hosts), oracle.max_instances_per_node());
    for (node, load) in loads.iter().filter(|(_, load)| **load > cap + 1) {
        let to = |spec: &RoleSpec, other: &NodeIndex| loads[other] < cap && oracle.can_move_to(&hosts, spec, *other);
        for spec in oracle.input.roles.iter().filter(|spec| hosts[&spec.name].contains(node)) {
            let pinned = oracle.claim_of_node(&spec.name, *node).is_none_or(|holding| holding.claim.pinned);
            if pinned || spec.spread_over.is_some() {
                continue;
            }
            if let Some(other) = loads.keys().find(|other| to(spec, other)) {
                return Err(format!(
                    "{node:?} hosts {load} instances where {cap} are its share, and {:?} could go to {other:?}: {loads:?}",
                    spec.name
                ));
            }
        }
    }
    Ok(())
}
