//! Local writes. Each gets a new dot and a stamp above everything seen, is applied at
//! once, and is queued for the others.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::write_error::StoreWriteError;
use crate::crdt::{Dot, EntryMeta, Record, Value};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::Store;
use crate::store::rows::batch_lock::thread_holds_store_lock;
use crate::store::rows::changes::Origin;
use crate::store::rows::row;
use crate::store::rows::row::{MAX_KEY, MAX_VALUE, Row, TableName};
use crate::store::rows::table::StoredTable;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::journal_edit::JournalEdit;
use crate::time::{Now, Stamp};

/// What [`Store::update`] does with a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RowUpdate {
    /// Leaves it unchanged.
    Keep,
    /// Writes this value.
    Put(Vec<u8>),
    /// Removes it.
    Remove,
}

impl Store {
    /// Writes a value. A put of an equal value is a write as well.
    pub fn put(&self, now: Now, table: &TableName, key: &[u8], value: &[u8]) -> Result<Dot, StoreWriteError> {
        check_table_and_key(table, false, key.len())?;
        self.put_in_table(now, &self.table(table), key, value, None)
    }

    /// As [`put`](Self::put), for a caller that already holds the table, which must be one of this store. With a `ttl`,
    /// the row expires after that time.
    pub fn put_in_table(
        &self,
        now: Now,
        table: &StoredTable,
        key: &[u8],
        value: &[u8],
        ttl: Option<Duration>,
    ) -> Result<Dot, StoreWriteError> {
        check_table_and_key(table.name(), false, key.len())?;
        check_value_len(value)?;
        self.check_not_held(table.name())?;
        self.run_local_write(now, |core| {
            let slot = HashedTableKey::new(table, key);
            match slot.check_quota(value) {
                Ok(()) => {
                    let (dot, row) = core.put_with_ttl(now, slot, value, ttl);
                    (Ok(dot), row)
                }
                Err(error) => (Err(error), None),
            }
        })?
    }

    /// Removes a key and returns its value. Writes nothing if there is no value.
    pub fn remove(&self, now: Now, table: &TableName, key: &[u8]) -> Result<Option<Value>, StoreWriteError> {
        check_table_and_key(table, false, key.len())?;
        self.remove_from_table(now, &self.table(table), key)
    }

    /// As [`remove`](Self::remove), for a caller that already holds the table, which must be one of this store.
    pub fn remove_from_table(
        &self,
        now: Now,
        table: &StoredTable,
        key: &[u8],
    ) -> Result<Option<Value>, StoreWriteError> {
        check_table_and_key(table.name(), false, key.len())?;
        self.check_not_held(table.name())?;
        self.run_local_write(now, |core| core.remove(now, HashedTableKey::new(table, key)))
    }

    /// Reads and writes a key in one step, without another write in between. `decide` runs under the store's lock: it
    /// must not use the store, and should be quick.
    #[cfg(any(test, feature = "internals"))]
    pub fn update<R>(
        &self,
        now: Now,
        table: &TableName,
        key: &[u8],
        decide: impl FnOnce(Option<&Value>) -> (RowUpdate, R),
    ) -> Result<R, StoreWriteError> {
        check_table_and_key(table, false, key.len())?;
        let table = self.table(table);
        self.transact(now, |writer| {
            let (update, result) = decide(writer.get(&table, key).as_ref());
            writer.apply_update(&table, key, update, None)?;
            Ok(result)
        })
    }

    /// Writes one of this replica's own rows in an owner table. Returns `None`, and writes
    /// nothing, if it has that value already.
    pub fn put_own(
        &self,
        now: Now,
        table: &TableName,
        name: &[u8],
        value: &[u8],
    ) -> Result<Option<Dot>, StoreWriteError> {
        self.put_own_if(now, table, name, value, |former| former != Some(value))
    }

    /// As [`put_own`](Self::put_own), but writes nothing if the row does not exist.
    pub(crate) fn replace_own(
        &self,
        now: Now,
        table: &TableName,
        name: &[u8],
        value: &[u8],
    ) -> Result<(), StoreWriteError> {
        self.put_own_if(now, table, name, value, |former| former.is_some_and(|former| former != value)).map(drop)
    }

    fn put_own_if(
        &self,
        now: Now,
        table: &TableName,
        name: &[u8],
        value: &[u8],
        replaces: impl FnOnce(Option<&[u8]>) -> bool,
    ) -> Result<Option<Dot>, StoreWriteError> {
        check_table_and_key(table, true, size_of::<ReplicaId>() + name.len())?;
        check_value_len(value)?;
        self.check_not_held(table)?;
        let table = self.table(table);
        self.run_local_write(now, |core| {
            let key = row::encode_owner_row_key(core.replica, name);
            let slot = HashedTableKey::new(&table, &key);
            if !replaces(slot.entry().as_ref().and_then(|entry| entry.value.as_deref())) {
                return (None, None);
            }
            let (dot, row) = core.put(now, slot, value);
            (Some(dot), row)
        })
    }

    /// Removes one of this replica's own rows from an owner table; returns whether it existed.
    pub fn remove_own(&self, now: Now, table: &TableName, name: &[u8]) -> Result<bool, StoreWriteError> {
        check_table_and_key(table, true, size_of::<ReplicaId>() + name.len())?;
        let table = self.table(table);
        self.run_local_write(now, |core| {
            let key = row::encode_owner_row_key(core.replica, name);
            let (removed, row) = core.remove(now, HashedTableKey::new(&table, &key));
            (removed.is_some(), row)
        })
    }

    /// Draws a stamp above everything seen so far.
    #[doc(alias = "next_stamp")]
    pub fn tick(&self, now: Now) -> Stamp {
        let _noting = self.begin_journal_write(now);
        let mut core = self.lock();
        core.append_edit_to_journal(|| JournalEdit::Stamp);
        core.next_stamp(now)
    }

    fn check_not_held(&self, table: &TableName) -> Result<(), StoreWriteError> {
        if self.is_ready() || table.is_system() { Ok(()) } else { Err(StoreWriteError::NotReady) }
    }

    /// Runs a write under the lock, queues the rows it made, and wakes the engine after the lock is released.
    pub(in crate::store) fn run_local_write<R, I: IntoIterator<Item = Row>>(
        &self,
        now: Now,
        write: impl FnOnce(&mut StoreState) -> (R, I),
    ) -> Result<R, StoreWriteError> {
        self.run_local_write_with(now, EngineWake::Immediate, write)
    }

    #[inline]
    pub(super) fn run_local_write_with<R, I: IntoIterator<Item = Row>>(
        &self,
        now: Now,
        engine_wake: EngineWake,
        write: impl FnOnce(&mut StoreState) -> (R, I),
    ) -> Result<R, StoreWriteError> {
        if thread_holds_store_lock() {
            return Err(StoreWriteError::Nested);
        }
        let (result, wake) = {
            let mut noting = self.begin_journal_write(now);
            let mut core = self.lock();
            let before = self.earliest_expiry.load(Ordering::Relaxed);
            if !self.is_open() {
                return Err(StoreWriteError::NotReady);
            }
            if self.is_closed() {
                return Err(StoreWriteError::Closed);
            }
            let (result, rows) = write(&mut core);
            let mut wake = core.queue_in_outbox(now, rows);
            if wake && engine_wake == EngineWake::LeftToCaller {
                core.outbox.owe_wake();
                wake = false;
            }
            self.update_earliest_expiry(&core);
            if let Some(noting) = &mut noting {
                noting.is_queued = true;
            }
            // Also wakes the engine if nothing is sent, but a row expires earlier than any before.
            (result, wake || self.earliest_expiry.load(Ordering::Relaxed) < before)
        };
        if wake {
            self.wake_engine();
        }
        Ok(result)
    }
}

/// Who wakes the engine, so that it sends the rows of a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EngineWake {
    Immediate,
    /// The caller calls [`Store::wake_engine`] after several writes. The engine may send the rows sooner.
    LeftToCaller,
}

#[inline]
pub(in crate::store) fn check_table_and_key(
    table: &TableName,
    own: bool,
    key_bytes: usize,
) -> Result<(), StoreWriteError> {
    if table.is_owner() != own {
        return Err(StoreWriteError::Reserved { table: table.clone() });
    }
    match key_bytes {
        0 => Err(StoreWriteError::KeyEmpty),
        bytes if bytes > MAX_KEY => Err(StoreWriteError::KeyTooLong { bytes }),
        _ => Ok(()),
    }
}

pub(in crate::store) fn check_value_len(value: &[u8]) -> Result<(), StoreWriteError> {
    if value.len() > MAX_VALUE { Err(StoreWriteError::ValueTooLong { bytes: value.len() }) } else { Ok(()) }
}

/// Whether the written rows of a table are queued. Without other members, the engine reads only those of system tables.
#[inline]
fn is_wanted_by_engine(table: &TableName, is_alone: bool) -> bool {
    !is_alone || table.is_system()
}

impl StoreState {
    /// Queues the rows of one write; returns whether to wake the engine.
    #[expect(clippy::inline_always, reason = "a call would copy the row twice")]
    #[inline(always)]
    fn queue_in_outbox(&mut self, now: Now, rows: impl IntoIterator<Item = Row>) -> bool {
        let is_alone = self.is_alone;
        let mut wanted = rows.into_iter().filter(|row| is_wanted_by_engine(&row.table, is_alone));
        let Some(first) = wanted.next() else { return false };
        self.is_replicated && self.outbox.push_and_should_wake_engine(now.instant, first, wanted)
    }

    /// Writes a value. Returns its dot, and its row if that is to be queued.
    pub(in crate::store) fn put(&mut self, now: Now, slot: HashedTableKey<'_>, value: &[u8]) -> (Dot, Option<Row>) {
        self.put_with_ttl(now, slot, value, None)
    }

    /// As [`put`](Self::put), for a row that expires after `ttl`.
    #[inline]
    pub(in crate::store) fn put_with_ttl(
        &mut self,
        now: Now,
        slot: HashedTableKey<'_>,
        value: &[u8],
        ttl: Option<Duration>,
    ) -> (Dot, Option<Row>) {
        let expires = ttl.map(|ttl| self.expiry_for_ttl(now, ttl));
        self.put_with_expiry(now, slot, value, expires)
    }

    /// As [`put`](Self::put), for a row that expires at `expires`.
    pub(in crate::store) fn put_with_expiry(
        &mut self,
        now: Now,
        slot: HashedTableKey<'_>,
        value: &[u8],
        expires: Option<Stamp>,
    ) -> (Dot, Option<Row>) {
        self.append_edit_to_journal(|| JournalEdit::Put {
            table: slot.table.name().clone(),
            key: slot.key.to_vec().into(),
            value: value.to_vec().into(),
            expires,
        });
        let stamp = self.next_stamp(now);
        let dot = self.next_dot();
        let meta = EntryMeta { dot, stamp, rank_time: stamp, rank_author: dot.replica, expires, is_tombstone: false };
        let mut record = Record::new(slot.key, meta, value);
        let is_older = |_: &Self, held: &Record| held.meta().rank_time < stamp || is_broken(Rule::OwnStampPut);
        let replaced = match self.set_record_if(slot, &record, Origin::Local, is_older) {
            Ok(former) => former.map(|former| former.dot()),
            // Above the present entry, even if that came from a far future that did not advance the clock.
            Err(observed) => {
                let (rank_time, rank_author) = self.rank_above(observed);
                record = Record::new(slot.key, EntryMeta { rank_time, rank_author, ..meta }, value);
                self.apply_local_write(slot, &record);
                Some(observed.dot)
            }
        };
        if !self.is_replicated || !is_wanted_by_engine(slot.table.name(), self.is_alone) {
            return (dot, None);
        }
        let mut row = Row::from_owned_record(slot.table.name().clone(), record);
        // Also lists a row that was already sent: a replica that missed it then has no gap in its context.
        if let Some(replaced) = replaced.filter(|_| slot.table.is_owner_table()) {
            row.replaced_seqs.push(replaced.seq);
        }
        (dot, Some(row))
    }

    /// The time and the author of a rank above an entry. No correct replica reaches the highest time. A forged entry
    /// may have it. Then a higher author id breaks the tie, because members refuse a higher time, and with it the whole
    /// session.
    fn rank_above(&self, observed: EntryMeta) -> (Stamp, ReplicaId) {
        if observed.rank_time < Row::MAX_RANK {
            (observed.rank_time.next(), self.replica)
        } else {
            (Row::MAX_RANK, ReplicaId(observed.rank_author.0.saturating_add(1)))
        }
    }

    pub(in crate::store) fn remove(&mut self, now: Now, slot: HashedTableKey<'_>) -> (Option<Value>, Option<Row>) {
        let Some(observed) = slot.entry().filter(|entry| !entry.is_tombstone()) else { return (None, None) };
        self.append_edit_to_journal(|| JournalEdit::Remove {
            table: slot.table.name().clone(),
            key: slot.key.to_vec().into(),
        });
        if !self.is_replicated {
            self.set_record(slot, None, Origin::Local);
            return (observed.value, None);
        }
        let meta = observed.meta();
        (observed.value, Some(self.write_tombstone(now, slot, meta)))
    }

    /// Replaces a value that was observed, here or elsewhere, by a tombstone.
    pub(in crate::store) fn write_tombstone(&mut self, now: Now, slot: HashedTableKey<'_>, observed: EntryMeta) -> Row {
        let stamp = self.next_stamp(now);
        let mut meta = EntryMeta { dot: self.next_dot(), stamp, expires: None, is_tombstone: true, ..observed };
        if is_broken(Rule::OwnStampRemoval) {
            (meta.rank_time, meta.rank_author) = (stamp.max(meta.rank_time.next()), self.replica);
        }
        let record = Record::new(slot.key, meta, &[]);
        self.apply_local_write(slot, &record);
        Row::from_owned_record(slot.table.name().clone(), record)
    }

    fn apply_local_write(&mut self, slot: HashedTableKey<'_>, record: &Record) {
        let is_highest = |former: &EntryMeta| former.rank_time >= Row::MAX_RANK;
        debug_assert!(
            slot.meta().is_none_or(|former| record.meta().beats(&former) || is_highest(&former))
                || is_broken(Rule::OwnStampPut),
            "a local write wins where it is made"
        );
        self.set_record(slot, Some(record.clone()), Origin::Local);
    }
}
