//! One process: its store, its roster, and the rows that it has yet to send.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use unisono::internal::crdt::{CausalContext, Roster};
use unisono::internal::id::ReplicaId;
use unisono::internal::sabotage::{Rule, is_broken};
use unisono::internal::store::{Row, Store, StoreConfig, TableName};
use unisono::internal::time::{Instant, Now};

use super::oracle::LiveRows;

/// A replica, with the state that its engine would hold beside the store.
pub(crate) struct Replica {
    pub(crate) id: ReplicaId,
    pub(crate) store: Arc<Store>,
    roster: Roster,
    members: BTreeSet<ReplicaId>,
    /// The clock error of this host.
    pub(crate) skew_ms: i64,
    /// The contact node, until the initial sync is complete. Until then the replica neither writes nor accepts eager
    /// rows.
    pub(crate) contact_node: Option<ReplicaId>,
    /// Rows to send as deltas: its own, and new ones to forward.
    pub(crate) queue: Vec<Row>,
    /// The group in which it started. Only tests of islands have more than one.
    pub(crate) island: usize,
    /// The contexts of other replicas, for the variant that collects by dot.
    contexts: Option<BTreeMap<ReplicaId, CausalContext>>,
}

impl Replica {
    pub(crate) fn new(id: ReplicaId, roster: Roster, skew_ms: i64) -> Self {
        let store = Arc::new(Store::new(StoreConfig::new(id, 7)));
        let mut replica = Self {
            id,
            store,
            members: BTreeSet::new(),
            roster: Roster::default(),
            skew_ms,
            contact_node: None,
            queue: Vec::new(),
            island: 0,
            contexts: (is_broken(Rule::DotGc)).then(BTreeMap::new),
        };
        replica.set_roster(roster);
        replica
    }

    /// The clocks of this host.
    pub(crate) fn now(&self, wall_ms: u64) -> Now {
        Now::new(Instant::from_nanos(wall_ms * 1_000_000), wall_ms.saturating_add_signed(self.skew_ms))
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.contact_node.is_none()
    }

    /// The initial sync is complete: from now on the replica may write.
    pub(crate) fn become_ready(&mut self) {
        self.contact_node = None;
        self.store.open();
    }

    pub(crate) fn roster(&self) -> &Roster {
        &self.roster
    }

    pub(crate) fn members(&self) -> &BTreeSet<ReplicaId> {
        &self.members
    }

    /// Whether the replica accepts messages of this sender.
    pub(crate) fn accepts_sender(&self, sender: ReplicaId) -> bool {
        self.members.contains(&sender)
    }

    pub(crate) fn set_roster(&mut self, roster: Roster) {
        self.members = roster.member_set();
        self.store.set_roster(&self.members, roster.fingerprint());
        self.roster = roster;
    }

    pub(crate) fn change_roster(&mut self, change: impl FnOnce(&mut Roster)) {
        let mut roster = self.roster.clone();
        change(&mut roster);
        self.set_roster(roster);
    }

    /// The contexts to send with reports, for the variant that collects by dot: its own and those of others.
    pub(crate) fn contexts_to_send(&self) -> Vec<(ReplicaId, CausalContext)> {
        let Some(contexts) = &self.contexts else { return Vec::new() };
        let heard = contexts.iter().map(|(id, context)| (*id, context.clone()));
        heard.chain([(self.id, self.store.context())]).collect()
    }

    pub(crate) fn on_contexts(&mut self, told: Vec<(ReplicaId, CausalContext)>) {
        let Some(contexts) = &mut self.contexts else { return };
        for (member, context) in told {
            // Contexts only grow, so joining two gives the newer one.
            let known = contexts.entry(member).or_default();
            known.join(&context);
            self.store.inject_member_context(member, known.clone());
        }
    }

    /// The ordinary rows of the replica.
    pub(crate) fn live_rows(&self) -> LiveRows {
        let mut live = LiveRows::new();
        for name in self.store.tables().into_iter().filter(|name| !name.as_str().starts_with('@')) {
            for (key, value) in self.store.table(&name).snapshot().iter() {
                live.insert((name.as_str().to_owned(), key.to_vec()), value.to_vec());
            }
        }
        live
    }

    pub(crate) fn owner_rows(&self, table: &TableName) -> Vec<(ReplicaId, Vec<u8>, Vec<u8>)> {
        let rows = self.store.owner_rows(table).into_iter();
        rows.map(|(owner, name, value)| (owner, name, value.to_vec())).collect()
    }
}
