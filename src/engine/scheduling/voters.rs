//! Which members vote, and what keeps them from having a majority.
//!
//! A member counts as a voter until its row of features says otherwise. All members vote while the roster has a node
//! that knows no non-voters. If only the view decided that, such a host and two web nodes would be three of five, and
//! the other two hosts two of three.

use std::collections::BTreeSet;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::scheduling::RoleManager;
use crate::engine::{Event, Features};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{PartitionPolicy, first_shard_role_name};

impl RoleManager {
    pub(in crate::engine) fn is_voter(&self, member: ReplicaId) -> bool {
        !self.input.non_voters.contains(&member)
    }

    /// Also those that are Down.
    pub(super) fn voters(&self, members: &Members) -> impl Iterator<Item = ReplicaId> {
        members.roster.members().filter(|member| self.is_voter(*member))
    }

    pub(super) fn update_non_voters(&mut self) {
        let mut non_voters: BTreeSet<_> = self.system.members_with(Features::IS_NON_VOTER).collect();
        if !non_voters.is_empty() && !self.nodes_that_count_all().is_empty() {
            non_voters.clear();
        }
        self.input.non_voters = non_voters;
    }

    /// The nodes of earlier releases, also those that a minority has evicted.
    pub(super) fn nodes_that_count_all(&self) -> BTreeSet<&NodeId> {
        let mut nodes = BTreeSet::from_iter(self.system.absent_nodes_that_count_all());
        for (member, info) in self.system.members() {
            if !self.system.protocol_features_of(*member).contains(Features::NON_VOTERS) {
                nodes.insert(&info.node);
            }
        }
        nodes
    }

    /// The voters that are Down or absent, if the others are no majority. Missing disks have their own reports.
    pub(super) fn voters_missing_for_majority(&self, members: &Members) -> Vec<NodeId> {
        let mut missing = BTreeSet::from_iter(self.absent.nodes());
        for member in members.down_or_unknown_roster_peers().iter().filter(|member| self.is_voter(**member)) {
            missing.extend(members.roster.get(*member).map(|admission| &admission.node));
        }
        if 2 * missing.len() < self.input.roster_size || self.lacks_disk_quorum() {
            return Vec::new();
        }
        missing.into_iter().cloned().collect()
    }

    /// Once evicted nodes count, [`Event::EvictedStillCount`] says the same.
    pub(super) fn lost_majority_problem(&self) -> Option<Event> {
        let nodes = &self.input.missing_voters;
        let is_problem = !nodes.is_empty()
            && self.evicted_nodes_in_quorum().is_empty()
            && self.input.roles.iter().any(|spec| spec.partition == PartitionPolicy::Majority);
        is_problem.then(|| Event::MajorityLost { nodes: nodes.clone() })
    }

    /// Members that vote, and should not.
    pub(super) fn unwanted_voter_problem(&self, cx: &Context) -> Option<Event> {
        let released = self.nodes_that_count_all();
        if !released.is_empty() {
            let has_non_voter = self.system.members_with(Features::IS_NON_VOTER).next().is_some();
            return has_non_voter.then(|| Event::NonVotersVote { released: released.into_iter().cloned().collect() });
        }
        let entity = cx.config.disk_types.iter().find(|entity| self.needs_majority(&first_shard_role_name(entity)))?;
        let mut nodes = Vec::new();
        for candidate in &self.input.candidates {
            if candidate.is_voter && !self.system.directories().contains_key(&candidate.replica) {
                nodes.push(candidate.node.clone());
            }
        }
        (!nodes.is_empty()).then(|| Event::VotersWithoutDisk { nodes, entity: entity.clone() })
    }
}
