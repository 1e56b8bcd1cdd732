//! In a converged component, every running instance has a fencing token above those of
//! all ended instances that any member knows.
//!
//! A resource that has seen the token of an ended instance refuses all lower ones. After a partition
//! the longest-running instance stays. Its token may be lower, so the resource would refuse it
//! permanently if the token were not raised.
//!
//! The check covers only components whose members hold the same tokens. Rows need streams, which may
//! fail while all members agree. An instance on a live node outside the view does not count as ended,
//! because the other nodes cannot know that. The tokens of a role on every node are not raised.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Invariant, InvariantResult, ObservedCluster};
use crate::engine::{Liveness, Member};
use crate::id::ReplicaId;
use crate::roles::{ClaimState, FencingToken, InstanceId};
use crate::testkit::oracle::PlacementOracle;
use crate::testkit::trial::settled::ConvergedNodeGroup;

/// How long a component must have been converged, and an instance must have
/// ended, before the other tokens must be higher.
const FENCING_TOKEN_RAISE_GRACE: Duration = Duration::from_secs(1);

/// One instance of a role.
type ObservedRoleInstance = (String, InstanceId);

/// See the module.
#[derive(Default)]
pub(crate) struct SurvivorHasHighestToken {
    /// The highest token of each instance that each process has seen.
    seen: BTreeMap<ReplicaId, BTreeMap<ObservedRoleInstance, FencingToken>>,
    /// When each instance was found to have ended.
    ended: BTreeMap<ObservedRoleInstance, Duration>,
}

impl Invariant for SurvivorHasHighestToken {
    fn name(&self) -> &'static str {
        "a running instance has a higher token than all ended ones"
    }

    fn on_tick(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        self.record_tokens(cluster);
        cluster.facts.components.iter().try_for_each(|component| self.check_converged_group(cluster, component))
    }

    fn on_quiescence(&mut self, cluster: ObservedCluster<'_>) -> InvariantResult {
        self.on_tick(cluster)
    }
}

impl SurvivorHasHighestToken {
    /// Records the tokens that each process sees, and which instances really run.
    fn record_tokens(&mut self, cluster: ObservedCluster<'_>) {
        let mut before = std::mem::take(&mut self.seen);
        let mut running = BTreeSet::new();
        for node in cluster.simulation.alive() {
            let Some(status) = cluster.simulation.status(node) else { continue };
            let mut seen = before.remove(&status.replica).unwrap_or_default();
            let mut note = |known: ObservedRoleInstance, token: FencingToken| {
                let highest = seen.entry(known).or_insert(token);
                *highest = token.max(*highest);
            };
            for role in cluster.facts.requested_role_names() {
                if let Some((started, token)) = cluster.simulation.task_instance_and_token(node, role) {
                    running.insert((role.to_owned(), started));
                    note((role.to_owned(), started), token);
                }
            }
            for role in &status.roles {
                role.hosts.iter().for_each(|host| note((role.spec.name.clone(), host.started), host.token));
            }
            self.seen.insert(status.replica, seen);
        }
        for known in self.seen.values().flat_map(BTreeMap::keys) {
            if !running.contains(known) && !self.ended.contains_key(known) {
                self.ended.insert(known.clone(), cluster.now());
            }
        }
        // A claim shows an instance before its task starts.
        self.ended.retain(|known, _| !running.contains(known));
    }

    fn check_converged_group(&self, cluster: ObservedCluster<'_>, component: &ConvergedNodeGroup) -> InvariantResult {
        let Some(oracle) = PlacementOracle::new(cluster.simulation, &component.nodes) else { return Ok(()) };
        let lasts = |since: Duration| cluster.now() - since > FENCING_TOKEN_RAISE_GRACE;
        if !lasts(component.since) || cluster.facts.has_paused_or_leaving_node(component, component.since) {
            return Ok(());
        }
        let held: BTreeSet<_> =
            component.nodes.iter().filter_map(|node| cluster.simulation.fencing_tokens_digest(*node)).collect();
        if held.len() > 1 {
            return Ok(());
        }
        let lives_outside = |member: &&Member| member.liveness != Liveness::Down && !member.in_view;
        let statuses: Vec<_> = component.nodes.iter().filter_map(|node| cluster.simulation.status(*node)).collect();
        let members = statuses.iter().flat_map(|status| &status.members);
        let outside: BTreeSet<_> = members.filter(lives_outside).map(|member| member.replica).collect();
        for spec in oracle.input.roles.iter().filter(|spec| !spec.is_on_every_node()) {
            for node in &component.nodes {
                let Some((started, token)) = cluster.simulation.task_instance_and_token(*node, &spec.name) else {
                    continue;
                };
                let claim = oracle.claim_of_node(&spec.name, *node).map(|holding| &holding.claim);
                if claim.is_none_or(|claim| claim.started != started || claim.state != ClaimState::Running) {
                    continue;
                }
                for ((role, instance), highest) in
                    component.view.iter().flat_map(|member| self.seen.get(member)).flatten()
                {
                    let ended = !outside.contains(&instance.replica)
                        && self.ended.get(&(role.clone(), *instance)).is_some_and(|at| lasts(*at));
                    if *role == spec.name && ended && *highest >= token {
                        return Err(format!(
                            "{role:?} runs at {node:?} with {token}, and a member knows that one with {highest} has ended"
                        ));
                    }
                }
            }
        }
        Ok(())
    }
}
