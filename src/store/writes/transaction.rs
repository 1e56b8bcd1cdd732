//! Several writes in one batch.

use std::sync::Arc;
use std::time::Duration;

use super::write::{EngineWake, RowUpdate, check_table_and_key, check_value_len};
use crate::crdt::{EntryMeta, Value};
use crate::id::ReplicaId;
use crate::store::rows::row::Row;
use crate::store::rows::table::StoredTable;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::creations::LoneCreation;
use crate::store::state::journal_edit::JournalEdit;
use crate::store::{Store, StoreWriteError};
use crate::time::{Now, Stamp};

/// Reads and writes without another write of this node in between; see [`Store::transact`].
pub struct StoreTransaction<'a> {
    store: &'a Store,
    core: &'a mut StoreState,
    now: Now,
    rows: Vec<Row>,
    has_written: bool,
    /// While this is set, puts write the initial rows of a server's table.
    pub(crate) creation: Option<Arc<LoneCreation>>,
}

impl Store {
    /// Runs `write` without another write on this node in between, and sends everything it wrote together. `write` runs
    /// under the store's lock: it must not use the store in any other way, and should be quick. If it returns an error,
    /// its earlier writes remain.
    pub fn transact<R, E: From<StoreWriteError>>(
        &self,
        now: Now,
        write: impl FnOnce(&mut StoreTransaction<'_>) -> Result<R, E>,
    ) -> Result<R, E> {
        self.transact_with(now, EngineWake::Immediate, write)
    }

    #[inline]
    pub(crate) fn transact_with<R, E: From<StoreWriteError>>(
        &self,
        now: Now,
        engine_wake: EngineWake,
        write: impl FnOnce(&mut StoreTransaction<'_>) -> Result<R, E>,
    ) -> Result<R, E> {
        let (mut write, mut result) = (Some(write), None);
        self.run_transaction(now, engine_wake, &mut |writer| {
            if let Some(write) = write.take() {
                result = Some(write(writer));
            }
        })?;
        result.expect("a transaction that is not refused has run")
    }

    /// Calls `write` once, unless it fails. It is not generic, so that no application compiles it.
    pub(crate) fn run_transaction(
        &self,
        now: Now,
        engine_wake: EngineWake,
        write: &mut dyn FnMut(&mut StoreTransaction<'_>),
    ) -> Result<(), StoreWriteError> {
        if !self.is_ready() {
            return Err(StoreWriteError::NotReady);
        }
        self.run_local_write_with(now, engine_wake, |core| {
            let mut writer =
                StoreTransaction { store: self, core, now, rows: Vec::new(), has_written: false, creation: None };
            write(&mut writer);
            ((), writer.rows)
        })
    }
}

impl RowUpdate {
    /// Whether it would leave a row that never expires, if it is applied without a TTL.
    pub(crate) fn is_permanent_put(&self, writer: &StoreTransaction<'_>, table: &StoredTable, key: &[u8]) -> bool {
        matches!(self, Self::Put(_)) && writer.future_expiry_of(table, key).is_none()
    }
}

impl StoreState {
    pub(in crate::store) fn is_present(&self, replica: ReplicaId) -> bool {
        self.roster.contains(&replica) && !self.stability.absent().contains(&replica)
    }
}

impl StoreTransaction<'_> {
    /// The value of a key.
    pub fn get(&self, table: &StoredTable, key: &[u8]) -> Option<Value> {
        table.get(key)
    }

    /// Writes a value, which expires after `ttl`. A put of an equal value is a write as well.
    ///
    /// # Errors
    /// Those of [`Store::put_in_table`].
    pub fn put(
        &mut self,
        table: &StoredTable,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<(), StoreWriteError> {
        self.put_until(table, key, value, ttl.map(|ttl| self.expiry_for_ttl(ttl)))
    }

    /// As [`put`](Self::put), for a row that expires at a time of the cluster.
    ///
    /// # Errors
    /// Those of [`Store::put_in_table`].
    pub fn put_until(
        &mut self,
        table: &StoredTable,
        key: &[u8],
        value: &[u8],
        expires: Option<Stamp>,
    ) -> Result<(), StoreWriteError> {
        self.put_checked(table, key, value, expires, false)
    }

    /// When a row expires that is put now with this `ttl`.
    pub fn expiry_for_ttl(&self, ttl: Duration) -> Stamp {
        self.core.expiry_for_ttl(self.now, ttl)
    }

    /// Writes a value that replaces other rows. The quota does not apply, because such a value frees space.
    ///
    /// # Errors
    /// Those of [`Store::put_in_table`].
    pub fn put_removal_marker(&mut self, table: &StoredTable, key: &[u8], value: &[u8]) -> Result<(), StoreWriteError> {
        self.put_checked(table, key, value, None, true)
    }

    /// As [`put_until`](Self::put_until), but the quota does not apply.
    pub(crate) fn put_beyond_quota(
        &mut self,
        table: &StoredTable,
        key: &[u8],
        value: &[u8],
        expires: Option<Stamp>,
    ) -> Result<(), StoreWriteError> {
        self.put_checked(table, key, value, expires, true)
    }

    /// The expiry of a row that is put now, and lasts for the grace.
    pub(crate) fn end_of_grace(&self) -> Stamp {
        self.core.end_of_grace(self.now)
    }

    /// The expiry of a removal record that is put now, and that an absent author has not seen.
    pub(crate) fn end_of_absent_author_grace(&self) -> Stamp {
        self.core.end_of_absent_author_grace(self.now)
    }

    /// The stamp since which the cluster has run for the grace at `time`.
    pub(crate) fn start_of_grace(&self, time: Stamp) -> Stamp {
        self.core.start_of_grace(time)
    }

    /// When a live row expires, in stamp time.
    pub(crate) fn expiry_of(&self, table: &StoredTable, key: &[u8]) -> Option<Stamp> {
        table.expiry_of(key, &self.core.gaps.timeline)
    }

    /// Whether the disks of other replicas may hold rows of this table.
    pub(crate) fn is_durable_and_replicated(&self, table: &StoredTable) -> bool {
        self.core.is_replicated && self.core.durability.is_durable(table.name(), &[])
    }

    fn put_checked(
        &mut self,
        table: &StoredTable,
        key: &[u8],
        value: &[u8],
        expires: Option<Stamp>,
        makes_room: bool,
    ) -> Result<(), StoreWriteError> {
        check_table_and_key(table.name(), false, key.len())?;
        check_value_len(value)?;
        let slot = HashedTableKey::new(table, key);
        if !makes_room {
            slot.check_quota(value)?;
        }
        let row = match &self.creation {
            Some(creation) if self.core.is_overtaken(creation, slot) => None,
            Some(creation) => self.core.put_initial(self.now, slot, value, expires, creation.time),
            None => self.core.put_with_expiry(self.now, slot, value, expires).1,
        };
        self.rows.extend(row);
        self.has_written = true;
        Ok(())
    }

    /// Removes a key; returns what was there.
    ///
    /// # Errors
    /// Those of [`Store::remove`].
    pub fn remove(&mut self, table: &StoredTable, key: &[u8]) -> Result<Option<Value>, StoreWriteError> {
        check_table_and_key(table.name(), false, key.len())?;
        let slot = HashedTableKey::new(table, key);
        if self.creation.as_ref().is_some_and(|creation| self.core.is_overtaken(creation, slot)) {
            return Ok(None);
        }
        let (removed, row) = self.core.remove(self.now, slot);
        self.rows.extend(row);
        self.has_written |= removed.is_some();
        Ok(removed)
    }

    /// Applies a [`RowUpdate`] to a key. With a `ttl`, a written row expires after that time; without one, it keeps
    /// the expiry of the former row, unless that has passed.
    ///
    /// # Errors
    /// Those of [`Store::put_in_table`].
    pub fn apply_update(
        &mut self,
        table: &StoredTable,
        key: &[u8],
        update: RowUpdate,
        ttl: Option<Duration>,
    ) -> Result<(), StoreWriteError> {
        match update {
            RowUpdate::Keep => Ok(()),
            RowUpdate::Put(value) if ttl.is_some() => self.put(table, key, &value, ttl),
            RowUpdate::Put(value) => self.put_checked(table, key, &value, self.future_expiry_of(table, key), false),
            RowUpdate::Remove => self.remove(table, key).map(drop),
        }
    }

    /// When a live row expires, unless it has.
    pub(crate) fn future_expiry_of(&self, table: &StoredTable, key: &[u8]) -> Option<Stamp> {
        self.expiry_of(table, key).filter(|end| *end > self.core.clock.estimated_cluster_time(self.now))
    }

    /// Whether a row has expired but is still present.
    pub fn is_expired(&self, table: &StoredTable, key: &[u8]) -> bool {
        table.may_have_expiring_rows()
            && self.expiry_of(table, key).is_some_and(|end| end <= self.core.clock.estimated_cluster_time(self.now))
    }

    /// The rows that go to other members; `None` if nothing was written.
    pub(crate) fn written_rows(&self) -> Option<&[Row]> {
        self.has_written.then_some(&self.rows)
    }

    /// The replica that writes.
    pub fn replica(&self) -> ReplicaId {
        self.core.replica
    }

    /// Draws a stamp above every stamp seen.
    pub fn next_stamp(&mut self) -> Stamp {
        self.core.append_edit_to_journal(|| JournalEdit::Stamp);
        self.core.next_stamp(self.now)
    }

    /// Whether every member has everything that was written up to `stamp`.
    pub fn is_stable(&self, stamp: Stamp) -> bool {
        self.core.confirmed_time().is_some_and(|stable| stamp <= stable)
    }

    /// Whether tombstones were collected beyond this stamp. A joining node knows that from its contact node or its
    /// disk, before it has a stable time of its own.
    pub(crate) fn is_collected_past(&self, stamp: Stamp) -> bool {
        stamp < self.core.gc_floor
    }

    /// Whether a replica is in the roster, and not absent.
    pub(crate) fn is_present(&self, replica: ReplicaId) -> bool {
        self.core.is_present(replica)
    }

    /// Whether this writes to the store of the local tables.
    pub(crate) fn is_local(&self) -> bool {
        self.store.is_local()
    }

    /// Whether a process is known to have ended.
    pub(crate) fn has_ended(&self, replica: ReplicaId) -> bool {
        self.store.has_ended(replica)
    }

    pub(crate) fn is_member(&self, replica: ReplicaId) -> bool {
        self.core.roster.contains(&replica)
    }

    /// Whether a replica has been Down for some seconds, or was evicted and is not known to have ended. An author in
    /// the backup of another cluster is neither.
    pub(crate) fn is_absent(&self, replica: ReplicaId) -> bool {
        if self.is_member(replica) {
            self.core.stability.absent().contains(&replica)
        } else {
            self.core.context.has_dots_of(replica) && !self.has_ended(replica)
        }
    }

    /// Whether an entry is held for a key: a value or a tombstone.
    pub fn has_value_or_tombstone(&self, table: &StoredTable, key: &[u8]) -> bool {
        HashedTableKey::new(table, key).meta().is_some()
    }

    /// Whether a replica has departed and all members know the same of its writes. Then no
    /// member sends anything new from it.
    pub fn has_departed(&self, replica: ReplicaId) -> bool {
        self.core.has_departed(replica)
    }

    /// The time up to which every member has everything that was written, if it is known.
    pub fn confirmed_time(&self) -> Option<Stamp> {
        self.core.confirmed_time()
    }

    /// The stamp and the rank of the entry that is held for a key: a value or a tombstone.
    pub fn entry_meta(&self, table: &StoredTable, key: &[u8]) -> Option<EntryMeta> {
        HashedTableKey::new(table, key).meta()
    }
}
