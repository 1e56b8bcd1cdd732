//! Settled states of components, and the comparison of two successive ones: which roles
//! moved, and whether they were allowed to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::agreement::Fingerprint;
use crate::id::ReplicaId;
use crate::roles::{Balance, Candidate, ClaimState, RoleSpec};
use crate::testkit::oracle::{HostsByRole, PlacementOracle};
use crate::testkit::{NodeIndex, Simulation};

/// Nodes that have converged with exactly each other.
#[derive(Clone, Debug)]
pub(crate) struct ConvergedNodeGroup {
    pub(crate) nodes: Vec<NodeIndex>,
    /// The replica ids of these nodes.
    pub(crate) view: Vec<ReplicaId>,
    pub(crate) fingerprint: Fingerprint,
    /// Since when they have been converged on this fingerprint.
    pub(crate) since: Duration,
    /// Since when they have been converged at every tick, on any fingerprint, and no
    /// event reported that a member came or went.
    pub(crate) view_since: Duration,
}

/// The state of a component while every role ran as it should.
#[derive(Debug)]
pub(crate) struct SettledPlacement {
    nodes: Vec<NodeIndex>,
    pub(super) view: Vec<ReplicaId>,
    pub(super) fingerprint: Fingerprint,
    /// The members, with loads of 0, because nothing may depend on their loads.
    pub(crate) members: Vec<Candidate>,
    specs: Vec<RoleSpec>,
    hosts: HostsByRole,
    loads: BTreeMap<NodeIndex, usize>,
    pub(crate) max_instances_per_node: usize,
    pub(crate) balance: Balance,
    /// One node had two instances more than another, so roles may move for balance.
    pub(super) uneven: bool,
    /// The roles that their partition policies allow.
    allowed: BTreeSet<String>,
    /// The roles that may have to move: they are kept apart from others, or one zone has too many of their instances.
    movable_roles: BTreeSet<String>,
    /// The roles that were given up, and the replicas that gave them up.
    excluded: BTreeSet<(String, ReplicaId)>,
    /// Number of failed tasks, and number of changes of role specs.
    failures: u64,
    changes: u64,
}

/// Two successive settled states. The only possible cause of a move between them is the loss of one member.
#[derive(Clone, Debug)]
pub(crate) struct SettledPlacementChange {
    pub(crate) before: Arc<SettledPlacement>,
    pub(crate) after: Arc<SettledPlacement>,
    pub(crate) lost: Option<ReplicaId>,
    /// Roles may have moved for balance. Either the rebalance delay had passed before the loss, so that moves were
    /// already under way, or it has passed again since.
    pub(crate) may_rebalance: bool,
}

impl SettledPlacement {
    pub(super) fn new(simulation: &Simulation, component: &ConvergedNodeGroup, changes: u64) -> Option<Self> {
        let oracle = PlacementOracle::new(simulation, &component.nodes)?;
        let hosts = oracle.hosts_by_role(simulation);
        let placement_input = oracle.input;
        let mut excluded = BTreeSet::new();
        for holding in placement_input.holdings {
            match &holding.claim.state {
                ClaimState::Running => {}
                ClaimState::Failed { .. } => drop(excluded.insert((holding.role.clone(), holding.holder))),
                _ => return None,
            }
        }
        if placement_input.roles.iter().any(|spec| oracle.describe_wrong_instance_count(&hosts, spec).is_some()) {
            return None;
        }
        let members = placement_input.candidates.iter().cloned().map(|member| Candidate { load: 0, ..member });
        let restless = |spec: &&RoleSpec| {
            oracle.has_anti_affinity(&spec.name) || oracle.has_zone_imbalance(spec, &hosts[&spec.name])
        };
        let names = |specs: Vec<&RoleSpec>| specs.into_iter().map(|spec| spec.name.clone()).collect();
        let loads = oracle.instances_per_node(&hosts);
        let uneven = loads.values().min().zip(loads.values().max()).is_some_and(|(least, most)| *most >= least + 2);
        Some(Self {
            nodes: component.nodes.clone(),
            view: component.view.clone(),
            fingerprint: component.fingerprint,
            members: members.collect(),
            specs: placement_input.roles.to_vec(),
            loads,
            max_instances_per_node: oracle.max_instances_per_node(),
            balance: placement_input.balance,
            uneven,
            allowed: names(
                placement_input.roles.iter().filter(|spec| oracle.is_allowed_by_partition_policy(spec)).collect(),
            ),
            movable_roles: names(placement_input.roles.iter().filter(restless).collect()),
            hosts,
            excluded,
            failures: simulation.task_counts().1,
            changes,
        })
    }

    /// Describes an instance that left a node without a reason, although the node is still there. The last argument
    /// says whether the rebalance delay passed in between, so that roles may have moved for balance.
    pub(crate) fn find_unjustified_move(&self, after: &Self, calm: bool) -> Option<String> {
        if self.balance == Balance::Rendezvous && calm {
            return None;
        }
        let may_balance = self.balance == Balance::Even && calm;
        let squares = |of: &Self| of.loads.values().map(|load| load * load).sum::<usize>();
        let alike = self.nodes == after.nodes && self.movable_roles.is_empty() && after.movable_roles.is_empty();
        if may_balance && alike && self.hosts != after.hosts && squares(after) >= squares(self) {
            return Some(format!("roles moved from {:?} to {:?}, which is not more even", self.hosts, after.hosts));
        }
        let stays = |node: &&NodeIndex| after.nodes.contains(node);
        let restless = |role: &String| self.movable_roles.contains(role) || after.movable_roles.contains(role);
        let had_to_move = |role: &String| restless(role) || !self.hosts[role].iter().all(|host| stays(&host));
        for (role, before) in self.hosts.iter().filter(|(role, _)| !restless(role)) {
            let now = &after.hosts[role];
            for node in before.iter().filter(stays).filter(|node| !now.contains(node)) {
                if may_balance && self.may_have_moved_for_balance(after, role, *node) {
                    continue;
                }
                let given = after.hosts.iter().filter(|(other, hosts)| {
                    hosts.contains(node) && !self.hosts[*other].contains(node) && had_to_move(other)
                });
                let (share, load) =
                    (self.max_instances_per_node.min(after.max_instances_per_node), self.loads[node] + given.count());
                if self.balance != Balance::Sticky || load <= share {
                    let why = format!("balance {}, {load} there where {share} are its share", self.balance);
                    return Some(format!("{role:?} moved from {before:?} to {now:?} ({why})"));
                }
            }
        }
        None
    }

    /// Whether a node can have had two instances more than one that has got this role, at some time in between.
    fn may_have_moved_for_balance(&self, after: &Self, role: &str, from: NodeIndex) -> bool {
        let roles_of = |node: NodeIndex, count: fn(bool, bool) -> bool| {
            self.hosts
                .iter()
                .filter(|(role, hosts)| count(hosts.contains(&node), after.hosts[*role].contains(&node)))
                .count()
        };
        let most = roles_of(from, |before, now| before || now);
        after.hosts[role].difference(&self.hosts[role]).any(|to| most >= roles_of(*to, |before, now| before && now) + 2)
    }

    /// Whether this state differs from the one before in the lost member only.
    pub(super) fn differs_only_by_lost_member(&self, before: &Self, lost: Option<ReplicaId>) -> bool {
        let stays = |replica: &ReplicaId| Some(*replica) != lost;
        let members = before.members.iter().filter(|member| stays(&member.replica));
        let excluded = before.excluded.iter().filter(|(_, holder)| stays(holder));
        self.members.iter().eq(members)
            && self.excluded.iter().eq(excluded)
            && self.specs == before.specs
            && self.balance == before.balance
            && self.allowed == before.allowed
            && (self.failures, self.changes) == (before.failures, before.changes)
    }
}
