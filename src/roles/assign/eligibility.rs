//! The constraints that a spec sets: which candidates can host a role, and which must not.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Candidate, PartitionPolicy, PlacementInput, RoleSpec};
use crate::id::ReplicaId;
use crate::roles::majority::Electorate;
use crate::time::WallTime;

/// The index of a candidate in the sorted list.
pub(super) type CandidateIndex = usize;

/// Why a node is not eligible to host a role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[doc(alias = "Ineligibility")]
pub enum Obstacle {
    /// The node has not registered the role's task function.
    Kind,
    /// The node is leaving the cluster.
    Leaves,
    /// The node is flapping (it was declared Down too often) and temporarily accepts only roles that no other node can
    /// run. Other nodes have registered this role's task function.
    #[doc(alias = "flapping")]
    Unready,
    /// The node lacks a label that the role requires, or has a different value for the label.
    Label {
        /// The name of the required label.
        label: String,
        /// The value that the role requires.
        wanted: String,
        /// The node's value for the label, or `None` if the node lacks the label.
        has: Option<String>,
    },
    /// The role failed on this node too often.
    Failed {
        /// The error message of the failure.
        why: String,
        /// When the node becomes eligible again, in cluster time.
        #[serde(rename = "until_ms")]
        until: WallTime,
    },
    /// Anti-affinity: the node hosts, or will soon host, a role that must not share a node with this role.
    #[doc(alias = "AntiAffinity")]
    Beside {
        /// The name of the conflicting role.
        role: String,
    },
    /// Another process with the same node name hosts the role.
    SameNode,
    /// The role needs a working disk, and the node's disk is failing or hanging.
    Disk,
    /// The role needs a majority, and the node is a [non-voting member](crate::guide#non-voting-members).
    NonVoting,
}

/// Why a candidate cannot host a role, without regard to claims.
pub(crate) fn unmet_requirement(spec: &RoleSpec, candidate: &Candidate) -> Option<Obstacle> {
    if spec.partition == PartitionPolicy::Majority && !candidate.is_voter {
        return Some(Obstacle::NonVoting);
    }
    if !candidate.kinds.contains(&spec.kind) {
        return Some(Obstacle::Kind);
    }
    spec.requires.iter().find_map(|(label, wanted)| {
        let has = candidate.labels.get(label);
        (has != Some(wanted)).then(|| Obstacle::Label {
            label: label.clone(),
            wanted: wanted.clone(),
            has: has.cloned(),
        })
    })
}

/// The kind and the labels that a role asks for, and whether it needs a voter.
pub(crate) type RoleHostRequirements<'a> = (&'a str, &'a BTreeMap<String, String>, bool);

/// Roles with equal requirements have the same eligible candidates, as the shards of one entity type do.
pub(crate) fn host_requirements(spec: &RoleSpec) -> RoleHostRequirements<'_> {
    (&spec.kind, &spec.requires, spec.partition == PartitionPolicy::Majority)
}

/// The candidates that can host the roles with the same requirements, without regard to claims.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct HostPool {
    pub(super) candidates: Arc<[CandidateIndex]>,
    /// The number of distinct nodes among them.
    pub(super) nodes: usize,
}

impl HostPool {
    pub(super) fn new(candidates: impl Iterator<Item = CandidateIndex>, node_of: &[usize]) -> Self {
        let candidates: Arc<[CandidateIndex]> = candidates.collect();
        let nodes = candidates.chunk_by(|one, next| node_of[*one] == node_of[*next]).count();
        Self { candidates, nodes }
    }

    pub(super) fn lowest_load(&self, candidates: &[&Candidate]) -> u8 {
        self.candidates.iter().map(|index| candidates[*index].load).min().unwrap_or_default()
    }
}

/// The distinct pools of these roles, and for each role the index of its pool.
pub(super) fn host_pools(
    roles: &[&RoleSpec],
    candidates: &[&Candidate],
    node_of: &[usize],
) -> (Vec<HostPool>, Vec<usize>) {
    let mut pools = Vec::new();
    let mut known: BTreeMap<RoleHostRequirements<'_>, usize> = BTreeMap::new();
    let mut pool_of_role = Vec::with_capacity(roles.len());
    for spec in roles {
        pool_of_role.push(*known.entry(host_requirements(spec)).or_insert_with(|| {
            let suited = (0..candidates.len()).filter(|index| candidates[*index].can_host(spec));
            pools.push(HostPool::new(suited, node_of));
            pools.len() - 1
        }));
    }
    (pools, pool_of_role)
}

/// Whether a side with this number of voters, out of the roster, may run a role with this policy.
pub(super) fn is_allowed_by_partition_policy(policy: PartitionPolicy, nodes: usize, roster: usize) -> bool {
    match policy {
        PartitionPolicy::Overlap => true,
        PartitionPolicy::Majority => Electorate::Voters(roster).is_majority(nodes),
        PartitionPolicy::Quorum(least) => nodes >= least as usize,
    }
}

/// Which roles exclude each other, and on which nodes a task of such a role may still run.
#[derive(Default)]
pub(super) struct AntiAffinity {
    /// For each role, the roles that exclude it, as numbers. Roles with a spec come first, then roles that are only
    /// named by others.
    conflicts: Vec<BTreeSet<usize>>,
    /// For each node, the roles whose claims say that a task may run there.
    occupied: Vec<BTreeSet<usize>>,
    /// The names of the roles without a spec, in the order of their numbers.
    names_without_spec: Vec<String>,
}

impl AntiAffinity {
    /// `node_of` returns the node of a holder. This costs almost nothing if no role names another.
    pub(super) fn new(
        roles: &[&RoleSpec],
        input: &PlacementInput<'_>,
        nodes: usize,
        node_of: impl Fn(ReplicaId) -> Option<usize>,
    ) -> Self {
        let mut apart = Self { conflicts: vec![BTreeSet::new(); roles.len()], ..Self::default() };
        if roles.iter().all(|spec| spec.apart_from.is_empty()) {
            return apart;
        }
        let mut numbers: BTreeMap<&str, usize> =
            roles.iter().enumerate().map(|(index, spec)| (spec.name.as_str(), index)).collect();
        for (index, spec) in roles.iter().enumerate() {
            for name in spec.apart_from.iter().filter(|name| **name != spec.name) {
                let next = apart.conflicts.len();
                let other = *numbers.entry(name).or_insert(next);
                if other == next {
                    apart.conflicts.push(BTreeSet::new());
                    apart.names_without_spec.push(name.clone());
                }
                apart.conflicts[index].insert(other);
                apart.conflicts[other].insert(index);
            }
        }
        apart.occupied = vec![BTreeSet::new(); nodes];
        for (name, number) in numbers.into_iter().filter(|(_, number)| !apart.conflicts[*number].is_empty()) {
            let running = input.claims_on_role(name).iter().filter(|holding| holding.claim.is_occupying_node());
            for node in running.filter_map(|holding| node_of(holding.holder)) {
                apart.occupied[node].insert(number);
            }
        }
        apart
    }

    /// The roles that exclude this one.
    pub(super) fn conflicting_roles(&self, row: usize) -> &BTreeSet<usize> {
        &self.conflicts[row]
    }

    /// The roles that exclude this one and may be running on the node now.
    pub(super) fn conflicting_roles_running_on(&self, row: usize, node: usize) -> impl Iterator<Item = usize> + '_ {
        let there = self.occupied.get(node).into_iter().flatten().copied();
        there.filter(move |other| self.conflicts[row].contains(other))
    }

    /// The name of a role without a spec.
    pub(super) fn name_of_role_without_spec(&self, number: usize, roles: usize) -> Option<&str> {
        self.names_without_spec.get(number.checked_sub(roles)?).map(String::as_str)
    }
}
