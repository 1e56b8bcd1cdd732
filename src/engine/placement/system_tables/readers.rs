//! What the system tables held at the last [`SystemTables::refresh`].

use std::collections::{BTreeMap, BTreeSet};

use crate::agreement::{Fingerprint, RoleStepsProposal, VotesByProposer};
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::system_tables::decoded_rows::ChangedRoles;
use crate::engine::placement::system_tables::names::SystemTableNames;
use crate::engine::placement::system_tables::role_rows::RoleSpecRows;
use crate::engine::protocol::features::Features;
use crate::engine::protocol::listed_disk::ListedDisk;
use crate::engine::protocol::message::MemberInfo;
use crate::id::{NodeId, ReplicaId};
use crate::roles::{Claim, FencingToken, IssuedFencingTokens, role_kind_of_disk_waiter};

impl SystemTables {
    pub(in crate::engine) fn names(&self) -> &SystemTableNames {
        &self.tables
    }

    /// What a member declares about itself.
    pub(in crate::engine) fn member_info(&self, member: ReplicaId) -> Option<&MemberInfo> {
        self.members().get(&member)
    }

    /// Whether a member says that its disk holds up the roles of this kind.
    pub(in crate::engine) fn lacks_disk_for(&self, member: ReplicaId, kind: &str) -> bool {
        self.failing_disks().get(&member).into_iter().flatten().any(|waiter| role_kind_of_disk_waiter(waiter) == kind)
    }

    pub(in crate::engine) fn is_member_cordoned(&self, member: ReplicaId) -> bool {
        self.protocol_features_of(member).contains(Features::IS_CORDONED)
    }

    /// Whether a member has a data directory, or the list names one.
    pub(in crate::engine) fn has_disk(&self) -> bool {
        !self.directories().is_empty() || !self.listed_disks().is_empty()
    }

    /// Whether the cluster has a disk, or a member knows that it has had one.
    pub(in crate::engine) fn has_met_disk(&self) -> bool {
        self.has_disk() || self.members_with(Features::HAS_MET_DISK).next().is_some()
    }

    pub(in crate::engine) fn has_met_non_voter(&self) -> bool {
        self.members_with(Features::HAS_MET_NON_VOTER).next().is_some()
    }

    /// What each member declares about itself.
    pub(in crate::engine) fn members(&self) -> &BTreeMap<ReplicaId, MemberInfo> {
        &self.decoded.members
    }

    /// The protocol features that a member announces.
    pub(in crate::engine) fn protocol_features_of(&self, member: ReplicaId) -> Features {
        self.decoded.features.get(&member).copied().unwrap_or_default()
    }

    /// Whether a member has announced its features. It does so when its initial sync is over.
    pub(in crate::engine) fn has_features_row(&self, member: ReplicaId) -> bool {
        self.decoded.features.contains_key(&member)
    }

    /// `None` without the member's row of features.
    pub(in crate::engine) fn is_non_voting(&self, member: ReplicaId) -> Option<bool> {
        Some(self.decoded.features.get(&member)?.contains(Features::IS_NON_VOTER))
    }

    /// The members of the roster that announce a feature.
    pub(in crate::engine) fn members_with(&self, feature: Features) -> impl Iterator<Item = ReplicaId> {
        self.decoded.features.iter().filter(move |(_, features)| features.contains(feature)).map(|(member, _)| *member)
    }

    /// The fingerprint that each node reports.
    pub(in crate::engine) fn reported_fingerprints(&self) -> &BTreeMap<ReplicaId, Fingerprint> {
        &self.decoded.reports
    }

    /// The last proposal of each node.
    pub(in crate::engine) fn proposals(&self) -> &BTreeMap<ReplicaId, RoleStepsProposal> {
        &self.decoded.proposals
    }

    /// The votes of each node.
    pub(in crate::engine) fn votes(&self) -> &BTreeMap<ReplicaId, VotesByProposer> {
        &self.decoded.votes
    }

    /// The nodes that a side without a majority has evicted.
    pub(in crate::engine) fn evicted_voters(&self) -> &BTreeSet<NodeId> {
        &self.decoded.absent
    }

    pub(in crate::engine) fn withdrawn_votes(&self) -> &BTreeSet<ReplicaId> {
        &self.decoded.withdrawn
    }

    /// The list of disks, by the id of the directory.
    pub(in crate::engine) fn listed_disks(&self) -> &BTreeMap<u64, ListedDisk> {
        &self.decoded.disks
    }

    /// The id of the data directory of each member that has one.
    pub(in crate::engine) fn directories(&self) -> &BTreeMap<ReplicaId, u64> {
        &self.decoded.directories
    }

    /// The entity types that the disk of each member holds up.
    pub(in crate::engine) fn failing_disks(&self) -> &BTreeMap<ReplicaId, BTreeSet<String>> {
        &self.decoded.failing_disks
    }

    /// All claims, by role and holder.
    pub(in crate::engine) fn claims(&self) -> &BTreeMap<(String, ReplicaId), Claim> {
        &self.decoded.claims
    }

    /// The roles of which rows were read and not processed yet. The caller takes out what it processes.
    pub(in crate::engine) fn changed_roles_mut(&mut self) -> &mut ChangedRoles {
        &mut self.changed_roles
    }

    /// The claims on a role, by holder.
    pub(in crate::engine) fn claims_on_role(&self, role: &str) -> impl Iterator<Item = (&(String, ReplicaId), &Claim)> {
        let first = (role.to_owned(), ReplicaId(0));
        self.claims().range(first..).take_while(move |((of, _), _)| of == role)
    }

    /// Whether a member claims a role, in the view or not.
    pub(in crate::engine) fn has_claim(&self, role: &str, holder: ReplicaId) -> bool {
        self.claims().contains_key(&(role.to_owned(), holder))
    }

    /// The fencing tokens that have a row.
    pub(in crate::engine) fn stored_fencing_tokens(&self) -> &IssuedFencingTokens {
        &self.decoded.tokens
    }

    /// All issued fencing tokens that this node has ever read.
    pub(in crate::engine) fn seen_fencing_tokens(&self) -> &IssuedFencingTokens {
        &self.seen_tokens
    }

    /// Forgets the seen tokens below `ended`, the token of an ended instance, which represents them from now on.
    pub(in crate::engine) fn drop_tokens_below(&mut self, role: &str, ended: FencingToken) {
        self.seen_tokens.prune_below(role, ended);
    }

    /// Forgets a token that no longer matters.
    pub(in crate::engine) fn forget_fencing_token(&mut self, role: &str, token: FencingToken) {
        self.seen_tokens.set_or_remove_token(role, token, None);
    }

    /// The bucket of the load that a member published last; 0 if
    /// it published none. A stalled member has the highest load.
    pub(in crate::engine) fn member_load_bucket(&self, member: ReplicaId) -> u8 {
        if self.is_member_app_stalled(member) {
            u8::MAX
        } else {
            self.decoded.loads.get(&member).copied().unwrap_or_default()
        }
    }

    /// Whether a member declares that its application is stalled.
    pub(in crate::engine) fn is_member_app_stalled(&self, member: ReplicaId) -> bool {
        self.decoded.members.get(&member).is_some_and(|info| info.stalled)
    }

    pub(in crate::engine) fn is_member_app_hung(&self, member: ReplicaId) -> bool {
        self.decoded.members.get(&member).is_some_and(|info| info.stalled && info.late)
    }

    pub(in crate::engine) fn is_member_leaving(&self, member: ReplicaId) -> bool {
        self.decoded.members.get(&member).is_some_and(|info| info.is_leaving)
    }

    /// The rows of the table of roles.
    pub(in crate::engine) fn role_rows(&self) -> &RoleSpecRows {
        &self.decoded.roles
    }
}
