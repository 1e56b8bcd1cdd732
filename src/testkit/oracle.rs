//! A reference model for role assignment. It derives from the assignment input which roles should run, without the
//! production code. It is slow and simple, and covers only what the library promises.
//!
//! The number of instances of a role follows from its spec, the labels and the policies alone. The placement does not,
//! because many placements are good. So the model only looks for defects in a given placement: an instance that could
//! run and does not, or an instance in the wrong place that could move.

use std::collections::{BTreeMap, BTreeSet};

use super::exhaustive_placement::{Demand, find_placement};
use super::{NodeIndex, Simulation};
use crate::id::ReplicaId;
use crate::roles::{
    Balance, Candidate, ClaimState, ClaimWithHolder, Handover, PartitionPolicy, PlacementInput, RoleSpec,
};

/// Which nodes run each role.
pub(crate) type HostsByRole = BTreeMap<String, BTreeSet<NodeIndex>>;

/// Checks placements against the assignment input of one component.
pub(crate) struct PlacementOracle<'a> {
    pub(crate) input: PlacementInput<'a>,
    /// The members, by host. For a restarted host, this is the process that runs now.
    members: BTreeMap<NodeIndex, &'a Candidate>,
    /// The most joining nodes that one of the members waits for.
    joiners: usize,
}

impl<'a> PlacementOracle<'a> {
    /// Creates the model for nodes with the same assignment input. Returns `None` if one of them does not run.
    pub(crate) fn new(simulation: &'a Simulation, nodes: &[NodeIndex]) -> Option<Self> {
        let placement_input = simulation.engine(*nodes.first()?)?.placement_input();
        let find = |node: &NodeIndex| {
            let replica = simulation.store(*node).replica();
            let found = placement_input.candidates.iter().find(|candidate| candidate.replica == replica)?;
            Some((*node, found))
        };
        let members = nodes.iter().map(find).collect::<Option<_>>()?;
        let joiners = nodes.iter().filter_map(|node| Some(simulation.engine(*node)?.joiners())).max()?;
        Some(Self { input: placement_input, members, joiners })
    }

    /// Which of these nodes run each role.
    pub(crate) fn hosts_by_role(&self, simulation: &Simulation) -> HostsByRole {
        let among = |role: &RoleSpec| {
            simulation.running(&role.name).into_iter().filter(|node| self.members.contains_key(node)).collect()
        };
        self.input.roles.iter().map(|role| (role.name.clone(), among(role))).collect()
    }

    pub(crate) fn spec(&self, role: &str) -> Option<&'a RoleSpec> {
        self.input.roles.iter().find(|spec| spec.name == role)
    }

    pub(crate) fn claim_of_replica(&self, role: &str, holder: ReplicaId) -> Option<&'a ClaimWithHolder> {
        self.input.holdings.iter().find(|holding| holding.role == role && holding.holder == holder)
    }

    /// The claim of a node for a role.
    pub(crate) fn claim_of_node(&self, role: &str, node: NodeIndex) -> Option<&'a ClaimWithHolder> {
        self.claim_of_replica(role, self.members.get(&node)?.replica)
    }

    /// Whether the partition policy allows the role in this view.
    pub(crate) fn is_allowed_by_partition_policy(&self, spec: &RoleSpec) -> bool {
        match spec.partition {
            PartitionPolicy::Overlap => true,
            PartitionPolicy::Majority => 2 * self.members.len() > self.input.roster,
            PartitionPolicy::Quorum(least) => self.members.len() >= least as usize,
        }
    }

    /// Whether a node builds the role's kind, has the required labels, and has not given the role up.
    pub(crate) fn is_eligible(&self, spec: &RoleSpec, node: NodeIndex) -> bool {
        let Some(member) = self.members.get(&node) else { return false };
        let excluded = self.claim_of_replica(&spec.name, member.replica);
        member.kinds.contains(&spec.kind)
            && spec.requires.iter().all(|(label, value)| member.labels.get(label) == Some(value))
            && !excluded.is_some_and(|holding| matches!(holding.claim.state, ClaimState::Failed { .. }))
    }

    pub(crate) fn eligible_nodes(&self, spec: &RoleSpec) -> impl Iterator<Item = NodeIndex> {
        self.members.keys().copied().filter(|node| self.is_eligible(spec, *node))
    }

    /// Number of instances that should run, without regard to conflicts with other roles.
    pub(crate) fn expected_instances(&self, spec: &RoleSpec) -> usize {
        if self.is_allowed_by_partition_policy(spec) {
            self.eligible_nodes(spec).count().min(spec.count as usize)
        } else {
            0
        }
    }

    /// Number of instances that may keep running. Joining nodes start none, but they count for a majority.
    pub(crate) fn permitted_instances(&self, spec: &RoleSpec) -> usize {
        let has_majority = 2 * (self.members.len() + self.joiners) > self.input.roster;
        if spec.partition == PartitionPolicy::Majority && has_majority {
            self.eligible_nodes(spec).count().min(spec.count as usize)
        } else {
            self.expected_instances(spec)
        }
    }

    /// Whether two roles must not share a node.
    pub(crate) fn are_anti_affine(&self, one: &str, other: &str) -> bool {
        let names = |one: &str, other: &str| self.spec(one).is_some_and(|spec| spec.apart_from.contains(other));
        names(one, other) || names(other, one)
    }

    /// Whether this role must be kept apart from any other role.
    pub(crate) fn has_anti_affinity(&self, role: &str) -> bool {
        self.input.roles.iter().any(|other| self.are_anti_affine(role, &other.name))
    }

    /// A role on this node with which `role` must not share a node.
    pub(crate) fn conflicting_role<'h>(&self, hosts: &'h HostsByRole, role: &str, node: NodeIndex) -> Option<&'h str> {
        let here = hosts.iter().filter(|(_, nodes)| nodes.contains(&node));
        here.map(|(other, _)| other.as_str()).find(|other| self.are_anti_affine(role, other))
    }

    /// Whether a node could take an instance of a role that it does not host.
    pub(crate) fn can_move_to(&self, hosts: &HostsByRole, spec: &RoleSpec, to: NodeIndex) -> bool {
        self.is_eligible(spec, to)
            && !hosts[&spec.name].contains(&to)
            && self.conflicting_role(hosts, &spec.name, to).is_none()
    }

    /// The load that a node reported.
    pub(crate) fn reported_load(&self, node: NodeIndex) -> u8 {
        self.members.get(&node).map_or(0, |member| member.load)
    }

    /// A node on which one more instance of a role could run.
    pub(crate) fn find_free_node(&self, hosts: &HostsByRole, spec: &RoleSpec) -> Option<NodeIndex> {
        let is_free = |node: &NodeIndex| {
            !hosts.get(&spec.name).is_some_and(|nodes| nodes.contains(node))
                && self.conflicting_role(hosts, &spec.name, *node).is_none()
        };
        self.eligible_nodes(spec).find(is_free)
    }

    /// Describes a wrong number of instances: too many, or too few although another one could run.
    pub(crate) fn describe_wrong_instance_count(&self, hosts: &HostsByRole, spec: &'a RoleSpec) -> Option<String> {
        let (running, wanted) = (hosts.get(&spec.name).map_or(0, BTreeSet::len), self.expected_instances(spec));
        if running > wanted {
            return Some(format!("{running} instances of {:?} run, not {wanted}", spec.name));
        }
        let room = if running < wanted { self.find_free_node(hosts, spec) } else { None };
        room.map(|node| format!("{running} instances of {:?} run, not {wanted}, and {node:?} could", spec.name))
            .or_else(|| self.describe_better_placement(hosts, spec))
    }

    /// Describes a placement with one more instance of a role, and as many of each other role as now. Only free nodes
    /// count under [`Balance::Off`], for a role on every node, and beside a role that has failed.
    pub(crate) fn describe_better_placement(&self, hosts: &HostsByRole, spec: &'a RoleSpec) -> Option<String> {
        let running = hosts[&spec.name].len();
        if running >= self.expected_instances(spec) || self.input.balance == Balance::Off || spec.is_on_every_node() {
            return None;
        }
        let related = self.roles_linked_by_anti_affinity(spec);
        let has_failed = |holding: &&ClaimWithHolder| matches!(holding.claim.state, ClaimState::Failed { .. });
        if self.input.holdings.iter().filter(has_failed).any(|it| related.iter().any(|role| role.name == it.role)) {
            return None;
        }
        let demand = |role: &&RoleSpec| Demand {
            instances: hosts[&role.name].len() + usize::from(role.name == spec.name),
            eligible: self.eligible_nodes(role).collect(),
            apart_from: (0..related.len()).filter(|it| self.are_anti_affine(&role.name, &related[*it].name)).collect(),
            gapless_on: match role.handover {
                Handover::MakeBeforeBreak if !role.is_on_every_node() => hosts[&role.name].clone(),
                _ => BTreeSet::new(),
            },
        };
        let nodes = find_placement(&related.iter().map(demand).collect::<Vec<_>>())?;
        let better: Vec<_> = related.iter().map(|role| &role.name).zip(nodes).collect();
        Some(format!("{running} instances of {:?} run in {hosts:?}, but the roles fit as {better:?}", spec.name))
    }

    /// This role, the roles that exclude it, those that exclude them, and so on.
    fn roles_linked_by_anti_affinity(&self, spec: &'a RoleSpec) -> Vec<&'a RoleSpec> {
        let (mut linked, mut visited) = (vec![spec], 0);
        while let Some(&role) = linked.get(visited) {
            for other in self.input.roles {
                if self.are_anti_affine(&role.name, &other.name) && !linked.contains(&other) {
                    linked.push(other);
                }
            }
            visited += 1;
        }
        linked
    }

    /// How many instances run on each node.
    pub(crate) fn instances_per_node(&self, hosts: &HostsByRole) -> BTreeMap<NodeIndex, usize> {
        let load = |node: &NodeIndex| hosts.values().filter(|nodes| nodes.contains(node)).count();
        self.members.keys().map(|node| (*node, load(node))).collect()
    }

    /// Maximum share of a node: ⌈1.25 · mean⌉ instances, over the nodes that can host any role.
    pub(crate) fn max_instances_per_node(&self) -> usize {
        let wanted: usize = self.input.roles.iter().map(|spec| self.expected_instances(spec)).sum();
        let useful: BTreeSet<NodeIndex> = self.input.roles.iter().flat_map(|spec| self.eligible_nodes(spec)).collect();
        (5 * wanted).div_ceil(4 * useful.len().max(1))
    }

    /// Number of instances in each zone of a role that is spread, including empty zones. A
    /// node without the label is a zone of its own.
    pub(crate) fn instances_per_zone(&self, spec: &RoleSpec, running: &BTreeSet<NodeIndex>) -> BTreeMap<String, usize> {
        let mut zones = BTreeMap::new();
        for node in self.eligible_nodes(spec) {
            let label = spec.spread_over.as_ref().and_then(|label| self.members[&node].labels.get(label));
            let zone = label.cloned().unwrap_or_else(|| format!("{node:?}"));
            *zones.entry(zone).or_insert(0) += usize::from(running.contains(&node));
        }
        zones
    }

    /// Whether one zone has at least two instances more than another, and roles may move to correct that.
    pub(crate) fn has_zone_imbalance(&self, spec: &RoleSpec, running: &BTreeSet<NodeIndex>) -> bool {
        let zones = self.instances_per_zone(spec, running);
        let (least, most) = (zones.values().min(), zones.values().max());
        let matters = spec.spread_over.is_some() && self.input.balance != Balance::Off;
        matters && most.zip(least).is_some_and(|(most, least)| *most >= least + 2)
    }
}
