//! Counts the voters for [`Electorate`], and reports what keeps them from having a majority.

use std::collections::BTreeSet;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::scheduling::RoleManager;
use crate::engine::{Event, Features};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{Electorate, PartitionPolicy, VotingRule, first_shard_role_name};

impl RoleManager {
    pub(in crate::engine) fn is_voter(&self, member: ReplicaId) -> bool {
        !self.input.non_voters.contains(&member)
    }

    /// Also those that are Down.
    pub(super) fn voters(&self, members: &Members) -> impl Iterator<Item = ReplicaId> {
        members.roster.members().filter(|member| self.is_voter(*member))
    }

    pub(super) fn update_non_voters(&mut self, members: &Members) {
        let rule = if !self.nodes_that_count_all().is_empty() {
            VotingRule::AllVote
        } else if self.input.roster_features.contains(Features::NON_VOTER_IDS) {
            VotingRule::ByFeaturesOrId
        } else {
            VotingRule::ByFeatures
        };
        let known = members.roster.members().chain(self.system.members_with(Features::IS_NON_VOTER));
        self.input.non_voters =
            known.filter(|member| !rule.is_voter(*member, self.system.is_non_voting(*member))).collect();
        self.input.non_voters.extend(&members.withdrawn);
        self.input.voting_rule = rule;
    }

    /// `absent`: the number of nodes that count beside the roster.
    pub(super) fn electorate(&self, members: &Members, absent: usize, in_view: usize) -> Electorate {
        let voters = self.voters(members).count() + absent;
        let has_disks = self.disks.census.has_quorum();
        if has_disks { Electorate::Voters(voters) } else { Electorate::WithoutDiskQuorum { voters, in_view } }
    }

    pub(super) fn has_met_non_voter(&self) -> bool {
        self.system.members_with(Features::HAS_MET_NON_VOTER).next().is_some()
    }

    pub(super) fn has_majority_roles(&self) -> bool {
        self.input.roles.iter().any(|role| role.partition == PartitionPolicy::Majority)
    }

    /// The nodes of earlier releases, also those that a minority has evicted.
    fn nodes_that_count_all(&self) -> BTreeSet<&NodeId> {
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
        let mut missing = BTreeSet::from_iter(&self.absent.counted);
        for member in members.down_or_unknown_roster_peers().iter().filter(|member| self.is_voter(**member)) {
            missing.extend(members.roster.get(*member).map(|admission| &admission.node));
        }
        if !self.input.electorate.is_blocked_by(missing.len()) || !self.disks.census.has_quorum() {
            return Vec::new();
        }
        missing.into_iter().cloned().collect()
    }

    /// Once evicted nodes count, [`Event::EvictedStillCount`] says the same.
    pub(super) fn lost_majority_problem(&self) -> Option<Event> {
        let nodes = &self.input.missing_voters;
        let is_problem = !nodes.is_empty() && self.evicted_nodes_in_quorum().is_empty() && self.has_majority_roles();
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
