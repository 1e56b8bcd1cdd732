//! A converged component runs every role as often as requested: never more, and after a while never less.
//!
//! This is the main promise of the library. From convergence plus the stop grace on, a converged component runs at most
//! `count` instances, and at least `count` if it has enough nodes. One more is allowed during an overlapping handover,
//! as long as a claim says so. Nothing is promised across a partition.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Invariant, InvariantResult, ObservedCluster};
use crate::id::ReplicaId;
use crate::roles::ClaimState;
use crate::testkit::oracle::PlacementOracle;
use crate::testkit::trial::settled::ConvergedNodeGroup;

/// How long after convergence surplus instances may still run, in addition to the time that their tasks take to end.
pub(super) const SURPLUS_INSTANCE_STOP_GRACE: Duration = Duration::from_secs(1);

/// Time after convergence from which every instance must run.
pub(super) const MISSING_INSTANCE_START_GRACE: Duration = Duration::from_secs(5);

/// Too many instances of one role, in one view.
struct SurplusInstances {
    /// The number of instances that should run.
    wanted: usize,
    since: Duration,
}

/// See the module.
#[derive(Default)]
pub(crate) struct RoleCountInvariant {
    /// The current excesses, by view and role. They do not depend on the fingerprint. A view may converge on a new
    /// state all the time, for example because tasks fail, and must still end its surplus instances.
    excesses: BTreeMap<(Vec<ReplicaId>, String), SurplusInstances>,
}

impl Invariant for RoleCountInvariant {
    fn name(&self) -> &'static str {
        "a converged component runs every role as often as asked for"
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        let mut before = std::mem::take(&mut self.excesses);
        for component in &cluster.facts.components {
            let Some(oracle) = PlacementOracle::new(cluster.simulation, &component.nodes) else { continue };
            for role in cluster.facts.requested_role_names() {
                let key = (component.view.clone(), role.to_owned());
                let earlier = before.remove(&key);
                if let Some(excess) = check_role_count(cluster, component, &oracle, role, earlier)? {
                    self.excesses.insert(key, excess);
                }
            }
        }
        let doubled = |node| Some((node, cluster.simulation.role_started_twice(node)?));
        match cluster.simulation.alive().into_iter().find_map(doubled) {
            Some((node, role)) => Err(format!("{node:?} started {role:?} while a task of it ran there")),
            None => Ok(()),
        }
    }

    /// At rest every role runs exactly as often as requested, unless other roles block it, and no other role runs.
    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        let Some(oracle) = PlacementOracle::new(cluster.simulation, &cluster.simulation.alive()) else { return Ok(()) };
        let hosts = oracle.hosts_by_role(cluster.simulation);
        for spec in oracle.input.roles {
            if !cluster.facts.was_role_spec_requested(spec) {
                return Err(format!("no node asked for {spec:?}"));
            }
            oracle.describe_wrong_instance_count(&hosts, spec).map_or(Ok(()), Err)?;
        }
        Ok(())
    }
}

fn check_role_count(
    cluster: ObservedCluster<'_>,
    component: &ConvergedNodeGroup,
    oracle: &PlacementOracle<'_>,
    role: &str,
    earlier: Option<SurplusInstances>,
) -> Result<Option<SurplusInstances>, String> {
    let nodes = &component.nodes;
    let running = cluster.simulation.running(role).iter().filter(|node| nodes.contains(node)).count();
    let spec = oracle.spec(role);
    let wanted = spec.map_or(0, |spec| oracle.expected_instances(spec));
    let lasts = cluster.now() - component.since > MISSING_INSTANCE_START_GRACE
        && !cluster.facts.has_paused_or_leaving_node(component, component.since);
    if running < wanted && lasts {
        let hosts = oracle.hosts_by_role(cluster.simulation);
        if let Some(why) = spec.and_then(|spec| oracle.describe_wrong_instance_count(&hosts, spec)) {
            return Err(format!("{why} in the converged component {nodes:?}"));
        }
    }
    let overlaps = |claim: &ClaimState| matches!(claim, ClaimState::Yielding { .. });
    let claims = oracle.input.holdings.iter().filter(|holding| holding.role == role);
    let yielding = claims.filter(|holding| overlaps(&holding.claim.state)).count();
    if running <= spec.map_or(0, |spec| oracle.permitted_instances(spec)) + yielding {
        return Ok(None);
    }
    let excess =
        earlier.filter(|excess| excess.wanted == wanted).unwrap_or(SurplusInstances { wanted, since: cluster.now() });
    let lasted = cluster.now() - excess.since;
    if lasted > SURPLUS_INSTANCE_STOP_GRACE + cluster.facts.stop_grace
        && !cluster.facts.has_paused_or_leaving_node(component, excess.since)
    {
        return Err(format!(
            "{running} instances of {role:?} in the converged component {nodes:?}, which should run {wanted}"
        ));
    }
    Ok(Some(excess))
}
