//! Named owner rows in the table of members, read from the store. They are at hand before a node has a view.

use crate::crdt::{Dot, Value};
use crate::engine::Features;
use crate::engine::context::Context;
use crate::engine::protocol::features::PROTOCOL_FEATURES_ROW_KEY;
use crate::engine::protocol::message::MEMBERS_TABLE;
use crate::id::ReplicaId;
use crate::store::{TableName, encode_owner_row_key};
use crate::wire;

fn members_table() -> TableName {
    TableName::new(MEMBERS_TABLE).expect("the names of system tables are well formed")
}

impl Context {
    /// The rows with this name, in the order of their owners.
    pub(in crate::engine) fn member_rows(&self, name: &[u8]) -> Vec<(ReplicaId, Value)> {
        self.store.owner_rows_named(&members_table(), name)
    }

    /// Writes or removes a row of this node.
    pub(in crate::engine) fn set_member_row(&self, name: &[u8], value: Option<&[u8]>) {
        // Only the store of a node that leaves refuses this, and its rows go with it.
        match value {
            Some(value) => _ = self.store.put_own(self.now, &members_table(), name, value),
            None => _ = self.store.remove_own(self.now, &members_table(), name),
        }
    }

    /// The members that have declared themselves ready, also those that are Down.
    pub(in crate::engine) fn declared_members(&self) -> Vec<ReplicaId> {
        self.member_rows(b"").into_iter().map(|(member, _)| member).collect()
    }

    /// The write by which a member has last declared itself.
    pub(in crate::engine) fn dot_of_declaration(&self, member: ReplicaId) -> Option<Dot> {
        Some(self.store.table(&members_table()).record(&encode_owner_row_key(member, b""))?.dot())
    }

    /// Whether a member's declaration may have overtaken its row of features, which it writes first.
    pub(in crate::engine) fn may_features_be_late(&self, member: ReplicaId) -> bool {
        self.features_of(member) == Features::NONE
            && self.dot_of_declaration(member).is_some_and(|dot| self.store.contiguous_seq(member) < dot.seq)
    }

    /// Whether a member is known to lack [`Features::BASELINE`]. The first release writes no row of features.
    pub(in crate::engine) fn is_too_old(&self, member: ReplicaId) -> bool {
        match self.features_of(member) {
            Features::NONE => self.dot_of_declaration(member).is_some() && !self.may_features_be_late(member),
            features => !features.contains(Features::BASELINE),
        }
    }

    pub(in crate::engine) fn features_of(&self, member: ReplicaId) -> Features {
        let row = self.store.get(&members_table(), &encode_owner_row_key(member, PROTOCOL_FEATURES_ROW_KEY));
        row.and_then(|row| wire::decode(&row).ok()).unwrap_or_default()
    }

    /// Takes [`Features::HAS_MET_NON_VOTER`] from any member. Returns whether it is new, and must be announced.
    pub(in crate::engine) fn inherit_non_voter_flag(&mut self) -> bool {
        let flag = Features::HAS_MET_NON_VOTER;
        let is_new = !self.config.features.contains(flag)
            && self.declared_members().into_iter().any(|member| self.features_of(member).contains(flag));
        if is_new {
            self.config.features = self.config.features.union(flag);
        }
        is_new
    }
}
