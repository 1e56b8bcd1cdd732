//! Applies what a store knows of [durability](crate::store::state::durable) to rows, and writes the system tables that hold it.

use std::collections::BTreeSet;

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use crate::crdt::{CausalContext, RowKey};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::rows::row::{Row, TableName};
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::durable::{
    DURABLE_TABLES, FORGOTTEN_AUTHORS, RESTORED_CONTEXTS, RestoredAuthors, RestoredContext,
};
use crate::store::{Store, StoreWriteError};
use crate::time::{Now, Stamp};

/// This many rows of `_forgotten` outlast the grace. A stale disk that has founded a cluster cannot be set aside when
/// it meets this one, so its rows are judged by them.
const MAX_FORGOTTEN_BEYOND_GRACE: usize = 1_024;

impl StoreState {
    /// Whether a row that is known here, but not held, was removed and its tombstone collected.
    pub(in crate::store) fn was_collected(&self, now: Now, row: &Row) -> bool {
        // A replica whose time was ahead may have expired a row that is still live.
        let may_have_expired = row.entry.expires.is_some_and(|end| end <= self.gc_floor);
        // The row of `_restored` that tells of a lost memory lasts only for the grace.
        let may_be_lost = || {
            self.durability.is_saved_in_memory(row)
                && row.entry.stamp <= self.start_of_grace(self.clock.estimated_cluster_time(now))
        };
        row.entry.rank_time <= self.gc_floor
            && !row.entry.is_tombstone()
            && !may_have_expired
            && self.durability.is_never_lost(row)
            && !may_be_lost()
            && !self.authors_with_reused_dots.contains(&row.entry.dot.replica)
    }

    /// The known writes of an author, if `_forgotten` has to get them before the context drops them.
    pub(in crate::store) fn unrecorded_writes(&self, author: ReplicaId) -> Option<CausalContext> {
        let has_disks = self.durability.has_tables() || self.disk_log.is_some();
        let writes = has_disks.then(|| self.context.of_replica(author))?;
        (!writes.is_empty() && !self.durability.has_forgotten(author, &writes)).then_some(writes)
    }

    /// Removes a row again that has come back, on all replicas that hold it.
    pub(in crate::store) fn remove_again(&mut self, now: Now, slot: HashedTableKey<'_>, row: &Row) {
        let tombstone = self.write_tombstone(now, slot, row.entry.meta());
        self.outbox.push(tombstone);
    }

    /// Writes a system row. Returns whether the outbox was empty before.
    fn put_system_row(
        &mut self,
        now: Now,
        slot: HashedTableKey<'_>,
        value: &impl Serialize,
        end: Option<Stamp>,
    ) -> bool {
        let value = postcard::to_stdvec(value).ok().filter(|value| value.len() <= crate::store::MAX_VALUE);
        let row = value.and_then(|value| self.put_with_expiry(now, slot, &value, end).1);
        row.is_some_and(|row| self.outbox.push(row))
    }
}

impl Store {
    /// Makes the tables with this name durable on all members, now or as soon as the store is open.
    pub fn declare_durable(&self, now: Now, name: &str) {
        if !self.is_durable(name) {
            self.lock().durability.undeclared.insert(name.to_owned());
            self.write_durable_declarations(now);
        }
    }

    /// Whether the tables with this name are durable, as far as this replica knows.
    pub fn is_durable(&self, name: &str) -> bool {
        self.get(&TableName::system(DURABLE_TABLES), name.as_bytes()).is_some()
    }

    /// Writes the declarations that have waited for the store to open.
    pub fn write_durable_declarations(&self, now: Now) {
        let names = self.lock().durability.undeclared.clone();
        for name in names {
            let put = || self.put(now, &TableName::system(DURABLE_TABLES), name.as_bytes(), &[]);
            if self.is_durable(&name) || put() != Err(StoreWriteError::NotReady) {
                self.lock().durability.undeclared.remove(&name);
            }
        }
    }

    /// As [`write_durable_declarations`](Self::write_durable_declarations), for the engine.
    pub fn on_opened(&self, now: Now) {
        self.run_with_journaled_writes(now, || self.write_durable_declarations(now));
    }

    /// Notes that a context comes from a disk with these tables and authors, and this highest stamp.
    pub(in crate::store) fn record_restored_context(
        &self,
        core: &mut StoreState,
        now: Now,
        stamp: Stamp,
        tables: &BTreeSet<RowKey>,
        authors: RestoredAuthors,
    ) {
        let restored = RestoredContext { stamp, tables: tables.iter().map(|name| xxh3_64(name)).collect() };
        let (table, key) = (self.table(&TableName::system(RESTORED_CONTEXTS)), core.replica.0.to_be_bytes());
        core.put_system_row(now, HashedTableKey::new(&table, &key), &(restored, authors), Some(core.end_of_grace(now)));
    }

    /// Notes the writes of the authors that the context is about to drop. Returns whether the outbox was empty before.
    pub(in crate::store) fn record_forgotten_authors(&self, core: &mut StoreState, now: Now) -> bool {
        let mut wakes = false;
        let mut has_written = false;
        for author in core.authors_being_forgotten.clone() {
            // A disk may have brought rows of the author since it was marked. A member that gets this record before
            // such a row would take the row for removed.
            let has_no_rows = !core.entries_per_author.contains_key(&author) || is_broken(Rule::ForgottenWithRows);
            if let Some(writes) = core.unrecorded_writes(author).filter(|_| has_no_rows) {
                let key = [author.0, writes.replica_hash(author)].map(u64::to_be_bytes).concat();
                let table = self.table(&TableName::system(FORGOTTEN_AUTHORS));
                let end = is_broken(Rule::ForgottenExpires).then(|| core.end_of_grace(now));
                wakes |= core.put_system_row(now, HashedTableKey::new(&table, &key), &writes, end);
                has_written = true;
            }
        }
        if has_written {
            self.remove_oldest_forgotten_authors(core, now);
        }
        wakes
    }

    fn remove_oldest_forgotten_authors(&self, core: &mut StoreState, now: Now) {
        let table = self.table(&TableName::system(FORGOTTEN_AUTHORS));
        let start = core.start_of_grace(core.clock.estimated_cluster_time(now));
        let live =
            table.snapshot().into_filter_map(|row| row.value().map(|_| (row.meta().rank_time, row.key_handle())));
        let mut old: Vec<_> = live.filter(|(written, _)| *written < start).collect();
        old.sort_unstable();
        for (_, key) in old.iter().rev().skip(MAX_FORGOTTEN_BEYOND_GRACE) {
            if let (_, Some(tombstone)) = core.remove(now, HashedTableKey::new(&table, key)) {
                core.outbox.push(tombstone);
            }
        }
    }
}
