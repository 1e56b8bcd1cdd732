//! The bounds on surplus instances hold under churn: a side stops its surplus instances, whatever other roles do.
//!
//! A side is a set of nodes that see exactly each other, with no fault between them. Unlike a component, it need not
//! have converged, and it never does while roles change all the time. An instance is surplus if the side runs more than
//! the count, if the spec was removed, or if the policy forbids the role on that side.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Invariant, InvariantResult, NodeIndex, ObservedCluster};
use crate::engine::Phase;
use crate::id::ReplicaId;
use crate::roles::ClaimState;
use crate::testkit::oracle::PlacementOracle;

/// How long a surplus instance may run, in addition to the time that its task takes to end. Rows that were lost in a
/// fault are repaired within this time.
const SURPLUS_INSTANCE_GRACE: Duration = Duration::from_secs(3);

/// See the module.
#[derive(Default)]
pub(crate) struct SurplusInstancesInvariant {
    /// For each view and role with a surplus: the number of instances that may run, and since when.
    surplus: BTreeMap<(Vec<ReplicaId>, String), (usize, Duration)>,
}

impl Invariant for SurplusInstancesInvariant {
    fn name(&self) -> &'static str {
        "the bounds on doubled roles hold under churn"
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        let (before, now) = (std::mem::take(&mut self.surplus), cluster.now());
        let mut sides: BTreeMap<Vec<ReplicaId>, Vec<NodeIndex>> = BTreeMap::new();
        for node in cluster.simulation.alive() {
            let view = cluster.simulation.engine(node).into_iter().flat_map(|engine| engine.view());
            sides.entry(view.collect()).or_default().push(node);
        }
        for (view, nodes) in sides.into_iter().filter(|(view, nodes)| view.len() == nodes.len()) {
            for role in cluster.facts.requested_role_names() {
                let Some((running, allowed)) = count_surplus_instances(cluster, &nodes, role) else { continue };
                let key = (view.clone(), role.to_owned());
                let lasts = |(earlier, since): &&(usize, Duration)| {
                    *earlier == allowed && is_fault_free_since(cluster, &nodes, *since)
                };
                let since = before.get(&key).filter(lasts).map_or(now, |(_, since)| *since);
                if now - since > SURPLUS_INSTANCE_GRACE + cluster.facts.stop_grace {
                    return Err(format!("{running} instances of {role:?} go on running in {nodes:?}, not {allowed}"));
                }
                self.surplus.insert(key, (allowed, since));
            }
        }
        Ok(())
    }
}

/// How many instances of a role run on a side and how many may, if too many run by what each of its nodes knows.
fn count_surplus_instances(cluster: ObservedCluster<'_>, nodes: &[NodeIndex], role: &str) -> Option<(usize, usize)> {
    let running = cluster.simulation.running(role).iter().filter(|node| nodes.contains(node)).count();
    let (mut order, mut allowed) = (nodes.to_vec(), 0);
    for _ in nodes {
        if running <= allowed {
            return None;
        }
        // The oracle reads the assignment input of the first node.
        order.rotate_left(1);
        let oracle = PlacementOracle::new(cluster.simulation, &order)?;
        let claims = oracle.input.claims_on_role(role).iter();
        let yielding = claims.filter(|holding| matches!(holding.claim.state, ClaimState::Yielding { .. })).count();
        let instances = match oracle.spec(role) {
            Some(spec) if has_joiner(cluster, order[0]) => oracle.permitted_instances(spec),
            Some(spec) => oracle.expected_instances(spec),
            None => 0,
        };
        allowed = allowed.max(yielding + instances);
    }
    (running > allowed).then_some((running, allowed))
}

/// Whether a process in the roster of this node still joins. Unlike a node of another island, it keeps a majority.
fn has_joiner(cluster: ObservedCluster<'_>, node: NodeIndex) -> bool {
    let simulation = cluster.simulation;
    let Some(engine) = simulation.engine(node) else { return false };
    simulation.alive().into_iter().any(|other| {
        simulation.status(other).is_some_and(|status| status.phase == Phase::Joining)
            && engine.roster().is_admitted(simulation.store(other).replica())
    })
}

/// Whether no fault has affected these nodes since then.
fn is_fault_free_since(cluster: ObservedCluster<'_>, nodes: &[NodeIndex], since: Duration) -> bool {
    let facts = cluster.facts;
    nodes.iter().all(|one| {
        !facts.was_paused_since(*one, since)
            && nodes.iter().all(|other| !facts.had_fault_between_nodes_since(*one, *other, since))
    })
}
