//! A role that needs a majority does not start on a side without one. During a partition, all sides
//! together run no more instances than requested.
//!
//! Each start is checked against the voters that the simulator has counted. The number of instances is right only from
//! convergence plus the stop grace on. Before that, a side may not know yet that it is cut off. Two sides with
//! different rosters may both have the majority: each side admitted its own joining nodes, or evicted the other side.

use std::collections::BTreeMap;

use super::role_count::SURPLUS_INSTANCE_STOP_GRACE;
use super::{Invariant, InvariantResult, NodeIndex, ObservedCluster};
use crate::engine::Event;
use crate::roles::{ClaimState, PartitionPolicy};
use crate::testkit::oracle::PlacementOracle;

/// See the module.
#[derive(Default)]
pub(crate) struct PartitionPolicyInvariant {
    /// Number of events already checked, by node.
    events: BTreeMap<NodeIndex, usize>,
    /// The roster of each node at the last tick. A start is checked against the roster at that time. If the roster has
    /// changed since, for example because the node met an island, only the simulator's count applies.
    rosters: BTreeMap<NodeIndex, u64>,
}

impl Invariant for PartitionPolicyInvariant {
    fn name(&self) -> &'static str {
        "a role that needs a majority runs on one side at most"
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        cluster.simulation.start_without_majority().map_or(Ok(()), |start| Err(start.to_owned()))?;
        self.check_no_forbidden_start(cluster)?;
        check_count_across_partitions(cluster)
    }
}

impl PartitionPolicyInvariant {
    /// Checks that no node starts a role that the policy has long forbidden on its side.
    fn check_no_forbidden_start(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        for node in cluster.simulation.alive() {
            let events = cluster.simulation.events(node);
            let from = self.events.insert(node, events.len()).unwrap_or(0);
            let roster = cluster.simulation.engine(node).map(|engine| engine.roster().fingerprint());
            let before = roster.and_then(|roster| self.rosters.insert(node, roster));
            if before != roster {
                continue;
            }
            let started = |event: &Event| matches!(event, Event::RoleStarted { .. });
            if !events[from..].iter().any(started) {
                continue;
            }
            let lasts = |since| cluster.now() - since > 2 * SURPLUS_INSTANCE_STOP_GRACE;
            let mut components = cluster.facts.components.iter().filter(|component| lasts(component.view_since));
            let Some(component) = components.find(|component| component.nodes.contains(&node)) else { continue };
            let Some(oracle) = PlacementOracle::new(cluster.simulation, &component.nodes) else { continue };
            if cluster.facts.has_paused_or_leaving_node(component, component.view_since) {
                continue;
            }
            for event in &events[from..] {
                let Event::RoleStarted { role, .. } = event else { continue };
                if oracle.spec(role).is_some_and(|spec| {
                    cluster.facts.has_spec_propagated(spec, cluster.now())
                        && !oracle.is_allowed_by_partition_policy(spec)
                }) {
                    return Err(format!("{node:?} started {role:?} in {:?}, against its policy", component.nodes));
                }
            }
        }
        Ok(())
    }
}

/// Checks that all sides together run no more instances of a role than requested.
fn check_count_across_partitions(cluster: ObservedCluster<'_>) -> InvariantResult {
    let components = &cluster.facts.components;
    let alive = cluster.simulation.alive();
    let lasted = components.iter().all(|component| {
        let lasted = cluster.now() - component.since > SURPLUS_INSTANCE_STOP_GRACE + cluster.facts.stop_grace;
        lasted && !cluster.facts.has_paused_or_leaving_node(component, component.since)
    });
    let covered = components.iter().map(|component| component.nodes.len()).sum::<usize>() == alive.len();
    if !lasted || !covered || components.len() < 2 {
        return Ok(());
    }
    let mut rosters = alive.iter().filter_map(|node| Some(cluster.simulation.engine(*node)?.roster().member_set()));
    let first = rosters.next();
    if rosters.any(|roster| Some(&roster) != first.as_ref()) {
        return Ok(());
    }
    let oracles = components.iter().map(|component| PlacementOracle::new(cluster.simulation, &component.nodes));
    let Some(oracles) = oracles.collect::<Option<Vec<_>>>() else { return Ok(()) };
    for spec in oracles[0].input.roles.iter().filter(|spec| spec.partition == PartitionPolicy::Majority) {
        let alike = oracles.iter().all(|oracle| oracle.spec(&spec.name) == Some(spec));
        let claims = oracles.iter().flat_map(|oracle| oracle.input.holdings);
        let yields = |state: &ClaimState| matches!(state, ClaimState::Yielding { .. });
        let yielding = claims.filter(|holding| holding.role == spec.name && yields(&holding.claim.state)).count();
        let running = cluster.simulation.running(&spec.name);
        if alike && running.len() > (spec.count as usize).saturating_add(yielding) {
            let sides: Vec<_> = components.iter().map(|component| &component.nodes).collect();
            return Err(format!("{:?}, which needs a majority, runs on {running:?} of {sides:?}", spec.name));
        }
    }
    Ok(())
}
