//! [`SavedTable`]: the versions of saved entities, by encoded key. A write replaces only what its caller has read.

use std::marker::PhantomData;
use std::sync::{Arc, Weak};
use std::task::Waker;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::pending_effects_index::{PendingEffectsIndex, WorkKind};
use super::watch::{Watch, WatchDetail, WatchSink, decode_saved_state_change};
use super::{Rows, Table, WriteError};
use crate::sabotage::{Rule, is_broken};
use crate::store::{EngineWake, StoreTransaction};
use crate::values::entity_state::saved::{Saved, SavedVersion, winning_version};
use crate::values::{ReplicaShareRows, ReplicaSharesOfKey, RowError, replica_share_row_key, replica_share_row_value};

/// A table of saved states, without its types.
#[derive(Clone)]
pub(crate) struct SavedTable(Table<(), Saved<()>>);

impl<K, V> From<Table<K, Saved<V>>> for SavedTable {
    fn from(table: Table<K, Saved<V>>) -> Self {
        Self(retyped(table))
    }
}

fn retyped<K, V, FormerK, FormerV>(table: Table<FormerK, Saved<FormerV>>) -> Table<K, Saved<V>> {
    let Table { context, shared, reader, .. } = table;
    Table {
        context,
        shared,
        reader,
        checks_keys: false,
        checks_values: false,
        creation: Weak::new(),
        tracker: None,
        types: PhantomData,
    }
}

/// The key is watched until this is dropped.
struct KeyWatch<'a>(&'a SavedTable, Arc<[u8]>);

impl Drop for KeyWatch<'_> {
    fn drop(&mut self) {
        self.0.with_pending_effects(|pending_effects| pending_effects.unwatch_key(&self.1));
    }
}

impl SavedTable {
    /// The rows of the versions that no other one replaces.
    pub(crate) fn read(&self, key: &[u8]) -> ReplicaShareRows {
        self.0.shared.groups.as_ref().map(|groups| groups.live_crdt_shares_of_key(key)).unwrap_or_default()
    }

    /// The same among the other rows of the key, without a copy.
    pub(crate) fn shares(&self, key: &[u8]) -> Arc<ReplicaSharesOfKey> {
        self.0.replica_shares_of_key(key)
    }

    /// Whether the key still has the rows that were read.
    pub(crate) fn is_unchanged(&self, key: &[u8], read: &ReplicaShareRows) -> bool {
        self.shares(key).live == *read
    }

    /// Logs the first state that does not decode. The doctor then looks at all states, and not only at some.
    pub(crate) fn note_undecodable(&self, why: &str) {
        self.0.reader.ok_or_count_decode_error::<()>(Err(RowError::Decode { what: "value", why: why.to_owned() }));
    }

    /// Records the shape of the keys, so that callers can compare theirs. Fails if it would misread the saved ones.
    pub(crate) fn admit_host(&self) -> Result<(), RowError> {
        // Any other error is that of a node which is leaving.
        let _ = self.0.writer().check_shapes(self.0.context.now());
        self.0.reader.check_types()
    }

    /// The winning version of a key.
    pub(crate) fn version(&self, key: &[u8]) -> Option<SavedVersion> {
        winning_version(&self.shares(key).live)
    }

    /// All states, and a watch of their changes.
    pub(crate) fn watch_states<K, E>(&self) -> (Rows<K, E>, Watch<K, E>)
    where
        K: Serialize + DeserializeOwned + 'static,
        E: Serialize + DeserializeOwned + 'static,
    {
        let (watch, sink) = self.new_state_watch();
        let (snapshot, watch) = retyped::<K, E, _, _>(self.0.clone()).attach_watch(watch, sink);
        let states = snapshot.into_rows().filter_map(|(key, state)| Some(Ok((key, state?))));
        (Rows::new(states, self.0.reader.clone()), watch)
    }

    /// The winning version of a key, and a watch of the changes of its state.
    pub(crate) fn watch_state<K, E>(&self, key: &[u8]) -> (Option<SavedVersion>, Watch<K, E>)
    where
        K: Serialize + DeserializeOwned,
        E: Serialize + DeserializeOwned + 'static,
    {
        let (watch, sink) = self.new_state_watch();
        retyped::<K, E, _, _>(self.0.clone()).attach_key_watch(key.to_vec(), watch, sink, |_| self.version(key))
    }

    fn new_state_watch<K: DeserializeOwned, E: Serialize + DeserializeOwned>(&self) -> (Watch<K, E>, WatchSink) {
        let ended = self.0.context.membership_end_signal();
        let (watch, mut sink) = Watch::new(ended, self.0.reader.clone(), None, decode_saved_state_change);
        sink.detail = WatchDetail::SavedStates;
        (watch, sink)
    }

    /// Uses the keys that have work. No row of this table can change meanwhile.
    pub(crate) fn with_pending_effects<R>(&self, use_pending_effects: impl FnOnce(&mut PendingEffectsIndex) -> R) -> R {
        match &self.0.shared.groups {
            Some(groups) => groups.with_secondary_index(|pending_effects, _| use_pending_effects(pending_effects)),
            None => use_pending_effects(&mut PendingEffectsIndex::default()),
        }
    }

    /// Wakes at each change of a key, until the result is dropped. A key has one watcher at most.
    pub(crate) fn watch_key(&self, key: Arc<[u8]>, waker: Waker) -> impl Send {
        self.with_pending_effects(|pending_effects| pending_effects.watch_key(Arc::clone(&key), waker));
        KeyWatch(self, key)
    }

    /// Lets the pending effects follow the number of shards, and the corrections of the time.
    pub(crate) fn configure_pending_effects(&self, shards: u32) {
        if let Some(groups) = &self.0.shared.groups {
            let timeline = self.0.context.store.timeline();
            groups.with_secondary_index(|pending_effects: &mut PendingEffectsIndex, rows| {
                pending_effects.configure(shards, timeline, rows);
            });
        }
    }

    pub(crate) fn count_keys_with(&self, kind: WorkKind) -> usize {
        self.with_pending_effects(|pending_effects| pending_effects.len(kind))
    }

    /// Whether no key has a state, or was just deleted.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of keys, with those of entities that were just deleted.
    #[cfg(feature = "metrics-data")]
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Replaces the rows that were read by a version. Returns the new rows; `None` if the key has changed since.
    /// The batch of the save wakes the engine.
    pub(crate) fn replace(
        &self,
        key: &[u8],
        read: &ReplicaShareRows,
        version: &SavedVersion,
    ) -> Result<Option<ReplicaShareRows>, WriteError> {
        let payload = version.encode()?;
        self.write_if_unchanged(key, read, EngineWake::LeftToCaller, |writer, shares| {
            let stored = self.0.stored_table();
            let lineage = shares.lineage_for_new_share(key, (stored, &mut *writer), &|_| true);
            let author = self.0.context.replica_share_author(writer);
            let row_key = replica_share_row_key(key, &[], author.replica)?;
            let row_value = replica_share_row_value(author, &lineage.encode_with_payload(&payload)?);
            writer.put(stored, &row_key, &row_value, None)?;
            let mut rows = ReplicaShareRows::new();
            rows.insert(row_key[..].into(), row_value[..].into());
            Ok(rows)
        })
    }

    /// Removes the rows that were read, unless the key has changed since.
    pub(crate) fn remove(&self, key: &[u8], read: &ReplicaShareRows) -> Result<(), WriteError> {
        self.write_if_unchanged(key, read, EngineWake::Immediate, |writer, shares| {
            self.0.remove_live_replica_shares(writer, key, shares)
        })?;
        Ok(())
    }

    fn write_if_unchanged<R>(
        &self,
        key: &[u8],
        read: &ReplicaShareRows,
        engine_wake: EngineWake,
        write: impl FnOnce(&mut StoreTransaction<'_>, &ReplicaSharesOfKey) -> Result<R, WriteError>,
    ) -> Result<Option<R>, WriteError> {
        let now = self.0.context.now_if_running()?;
        self.0.writer().check_shapes(now)?;
        self.0.shared.store.transact_with(now, engine_wake, |writer| {
            let shares = self.0.replica_shares_of_key(key);
            if shares.live != *read && !is_broken(Rule::SaveReplacesUnread) {
                return Ok(None);
            }
            write(writer, &shares).map(Some)
        })
    }
}
