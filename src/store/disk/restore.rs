//! A restart is a join with a past: merges the rows of a disk into a store that holds those of its contact node, if
//! any.
//!
//! | A row is | Its dot is known to the other side | Its dot is unknown there |
//! |---|---|---|
//! | only on the disk | it was removed: dropped | merged by rank |
//! | only at the contact node | it was removed here: removed again | kept |
//!
//! Rows keep their dots and ranks, so that the next disk that joins can be judged in the same way. The context of the
//! disk also covers tables in memory, whose rows are lost here. It joins the store's context only when no member can
//! hold such a row. Until then it only judges the durable rows that arrive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::crdt::{CausalContext, Record, RowKey};
use crate::sabotage::{Rule, is_broken};
use crate::store::Store;
use crate::store::disk::loaded_rows::LoadedRows;
use crate::store::repair::merge::MergeOutcome;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::{Row, TableName};
use crate::store::rows::shard::{Shard, shard_of};
use crate::store::state::clock_jump_table::TIME_GAPS;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::disk_log::Checkpoint;
use crate::store::state::durable::{DISK_LIST_TABLE, FORGOTTEN_AUTHORS, RestoredAuthors, optional_table};
use crate::time::Now;

/// How many rows are merged or compared at a time; in between, the engine answers probes.
const RESTORE_BATCH_ROWS: usize = 32_768;

/// How many rows are loaded into the CPU cache, merged and dropped together.
const RESTORE_PREFETCH_ROWS: usize = 256;

/// With more intervals than this, the context of the disk is joined at once: the context must stay small enough to send.
const MAX_INTERVALS_BEFORE_JOIN: usize = 8_192;

/// A row of `_restored` lists at most this many authors, with about 12 bytes each.
const MAX_RESTORED_AUTHORS: usize = 1_024;

/// The content of a disk, while it is merged into a store.
#[derive(Debug, Default)]
pub struct Restore {
    /// `None` if the disk is empty.
    pub checkpoint: Option<Checkpoint>,
    /// The rows that say when the others expire.
    clock_jump_table: Vec<Row>,
    /// The rows that say how the others are judged.
    first_rows: Vec<Row>,
    rows: LoadedRows,
    /// The rows that other rows of the disk have made obsolete.
    obsolete: Vec<Row>,
    /// The names of the durable tables on the disk.
    tables: BTreeSet<RowKey>,
    has_begun: bool,
    /// The shards of the contact node that are not compared yet, without the rows that the disk has shown to hold too.
    pulled: BTreeMap<TableName, Vec<Arc<Shard>>>,
    /// The context of the disk, if it has writes that the store did not know.
    news: CausalContext,
}

impl Restore {
    /// Adds rows of the disk.
    pub fn add_rows(&mut self, rows: Vec<Row>) {
        for row in rows {
            self.tables.extend(row.shows_stored_table().map(RowKey::from));
            if row.table.as_str() == TIME_GAPS {
                self.clock_jump_table.push(row);
            } else if row.is_about_durability() {
                self.first_rows.push(row);
            } else {
                self.rows.push(&row.table, row.to_record());
            }
        }
    }

    /// Call this after the last row. `select_obsolete` gets all rows in the order of the disk, and returns those that
    /// are to be removed after the merge.
    pub fn finish_loading(&mut self, select_obsolete: impl FnOnce(&LoadedRows) -> Vec<Row>) {
        if !is_broken(Rule::DiskKeepsReplacedShares) {
            self.obsolete = select_obsolete(&self.rows);
        }
        self.rows.sort_by_key_hash();
    }

    /// Lets the rows of a contact node share their memory with equal rows of the disk. Their content stays.
    pub fn deduplicate(&self, pulled: &mut [Row]) {
        self.rows.deduplicate(pulled);
    }

    fn pop_pulled_shard(&mut self) -> Option<(TableName, Arc<Shard>)> {
        loop {
            let mut last = self.pulled.last_entry()?;
            if let Some(shard) = last.get_mut().pop() {
                return Some((last.key().clone(), shard));
            }
            last.remove();
        }
    }

    /// The writes that the context of the disk knows.
    fn known_authors(&self, context: &CausalContext) -> RestoredAuthors {
        let listed = context.replicas().take(MAX_RESTORED_AUTHORS);
        let mut last_seqs = BTreeMap::new();
        last_seqs.extend(listed.map(|author| (author, context.last_seq(author))));
        let has_forgotten = self.first_rows.iter().any(|row| row.table.as_str() == FORGOTTEN_AUTHORS);
        RestoredAuthors { last_seqs, is_complete: !has_forgotten && context.replicas().count() <= MAX_RESTORED_AUTHORS }
    }

    /// Whether the disk has stored this row or its removal.
    ///
    /// A contact node may know all writes of the disk and still hold a row that the disk has removed: an island learns
    /// the context of another before a bucket repair removes such rows.
    fn has_stored(&self, row: &Row) -> bool {
        self.checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.context.contains(row.entry.dot))
            && optional_table(&row.table, &row.key).is_none_or(|name| self.tables.contains(name))
            && !is_broken(Rule::KnownDiskIgnored)
    }
}

impl Store {
    /// Takes the next step of merging a disk, and returns whether it was the last. The store must not be open yet.
    pub fn restore(&self, now: Now, disk: &mut Restore) -> bool {
        let mut core = self.lock();
        if !std::mem::replace(&mut disk.has_begun, true) {
            self.begin_restore(&mut core, now, disk);
        }
        let mut budget = RESTORE_BATCH_ROWS;
        while budget > 0 && !disk.rows.is_empty() {
            let rows = disk.rows.split_off_last(budget.min(RESTORE_PREFETCH_ROWS));
            budget -= rows.len();
            self.merge_disk_rows(&mut core, now, rows, disk);
        }
        self.update_earliest_expiry(&core);
        if !disk.rows.is_empty() {
            return false;
        }
        core.add_deferred_dots();
        core.gc_floor = core.gc_floor.max(disk.checkpoint.as_ref().map(|it| it.floor).unwrap_or_default());
        core.durability.past_context.join(&std::mem::take(&mut disk.news));
        while budget > 0 {
            let Some((table, shard)) = disk.pop_pulled_shard() else {
                self.remove_obsolete_rows(&mut core, now, &disk.obsolete);
                self.finish_restore(&mut core);
                return true;
            };
            budget = budget.saturating_sub(shard.len());
            self.compare_pulled_rows(&mut core, now, (&table, &shard), disk);
        }
        false
    }

    /// Loads the rows of local tables into this store, which must be empty. It goes on as the replica that wrote
    /// them, so that a value that is made of shares keeps one.
    pub fn restore_local(&self, now: Now, disk: Restore) {
        disk.checkpoint.iter().for_each(|checkpoint| self.take_new_id(now, checkpoint.replica, 0));
        let mut core = self.lock();
        let log = core.disk_log.take();
        for row in disk.clock_jump_table.iter().chain(&disk.first_rows) {
            let table = self.table(&row.table);
            core.set_record(HashedTableKey::new(&table, &row.key), Some(row.to_record()), Origin::Local);
        }
        for (name, records) in disk.rows.runs() {
            let table = self.table(name);
            for record in records {
                core.set_record(HashedTableKey::new(&table, record.key()), Some(record.clone()), Origin::Local);
            }
        }
        self.update_earliest_expiry(&core);
        core.disk_log.insert(log.unwrap_or_default()).mark_restored();
        if let Some(checkpoint) = &disk.checkpoint {
            core.clock.advance_to(checkpoint.stamp.min(Self::MAX_GC_FLOOR));
            self.resume_time_alone(&mut core, now, checkpoint.stamp);
            let resumed = core.clock.estimated_cluster_time(now);
            self.resume_unset_ttls(&mut core, now, &disk.rows, resumed);
        }
    }

    /// Joins the parts of the disk's context of which no member holds a row that is missing here. Call this
    /// periodically.
    pub fn join_past_context(&self) {
        let mut core = self.lock();
        for author in core.durability.past_context.replicas().collect::<Vec<_>>() {
            let writes = core.durability.past_context.of_replica(author);
            if core.context.of_replica(author).includes(&writes) || core.durability.has_forgotten(author, &writes) {
                core.durability.past_context.remove_replica(author);
            } else if core.has_departed(author) {
                core.durability.past_context.remove_replica(author);
                core.join_context(writes);
            }
        }
    }

    /// Whether only the disk knows some writes of an author outside the roster.
    pub(crate) fn has_past_of_former_member(&self) -> bool {
        let core = self.lock();
        core.durability.past_context.replicas().any(|author| !core.roster.contains(&author))
    }

    /// As [`contiguous_seq`](Self::contiguous_seq), with the writes that the disk knew. Of those, only durable rows are
    /// held.
    pub fn base_with_past_of(&self, author: crate::id::ReplicaId) -> u64 {
        let core = self.lock();
        let mut known = core.context.of_replica(author);
        known.join(&core.durability.past_context.of_replica(author));
        known.contiguous_seq(author)
    }

    fn begin_restore(&self, core: &mut StoreState, now: Now, disk: &mut Restore) {
        for table in self.all_tables() {
            if !table.name().is_owner() {
                disk.pulled.insert(table.name().clone(), table.snapshot_shards().into());
            }
        }
        let addresses = disk.checkpoint.as_ref().map(|checkpoint| checkpoint.addresses.clone());
        core.disk_log.get_or_insert_default().begin_merging(addresses.unwrap_or_default());
        for (table, records) in disk.rows.runs() {
            self.table(table).reserve(records.len());
        }
        self.merge_disk_time(core, now, disk);
        let Some(checkpoint) = &disk.checkpoint else { return };
        let is_known = |author| {
            let writes = checkpoint.context.of_replica(author);
            core.context.of_replica(author).includes(&writes) || core.durability.has_forgotten(author, &writes)
        };
        if !checkpoint.context.replicas().all(is_known) {
            disk.news = checkpoint.context.clone();
            let authors = disk.known_authors(&checkpoint.context);
            self.record_restored_context(core, now, checkpoint.stamp, &disk.tables, authors);
        }
        self.merge_disk_rows(core, now, std::mem::take(&mut disk.first_rows), disk);
    }

    fn merge_disk_time(&self, core: &mut StoreState, now: Now, disk: &mut Restore) {
        let Some(stopped) = disk.checkpoint.as_ref().map(|checkpoint| checkpoint.stamp) else { return };
        let founded = self.oldest_system_stamp();
        let lead_ms = core.gaps.timeline.lead_ms(core.stamp_time_ms(now));
        self.merge_disk_rows(core, now, std::mem::take(&mut disk.clock_jump_table), disk);
        core.clock.advance_to(stopped.min(Self::MAX_GC_FLOOR));
        if let Some(founded) = founded {
            self.record_stop(core, now, stopped, founded.as_millis(), None);
            self.keep_lead(core, now, lead_ms);
            self.skip_past_stamps(core, now, None);
        } else {
            self.resume_time_alone(core, now, stopped);
        }
        let resumed = founded.unwrap_or_else(|| core.clock.estimated_cluster_time(now));
        self.resume_unset_ttls(core, now, &disk.rows, resumed);
    }

    fn merge_disk_rows(&self, core: &mut StoreState, now: Now, rows: Vec<Row>, disk: &mut Restore) {
        // The disk has these rows, so only those that do not stay as they are go into the log.
        let log = core.disk_log.take();
        let mut outdated = Vec::new();
        for rows in rows.chunk_by(|one, next| one.table.is_same(&next.table)) {
            let table = self.table(&rows[0].table);
            let mut pulled = disk.pulled.get_mut(table.name());
            table.prefetch_held_records(rows);
            for row in rows {
                let slot = HashedTableKey::new(&table, &row.key);
                let is_known = core.context.contains(row.entry.dot) || core.durability.remembers(row.entry.dot);
                if is_known && slot.meta() == Some(row.entry.meta()) {
                    if let Some(shards) = &mut pulled {
                        Arc::make_mut(&mut shards[shard_of(slot.key_hash)]).remove(&row.key);
                    }
                    continue;
                }
                self.detect_reused_dot(core, now, row);
                let is_removed = is_known && core.was_collected(now, row) && !is_broken(Rule::DiskRowsReturn);
                if !is_removed {
                    core.deferred_dots.push(row.entry.dot);
                }
                let is_held = !is_removed && core.merge_by_rank(now, slot, row, &mut MergeOutcome::default());
                if !is_held && slot.meta() != Some(row.entry.meta()) {
                    outdated.push((Arc::clone(&table), row));
                }
            }
        }
        core.disk_log = log;
        for (table, row) in outdated {
            let held = HashedTableKey::new(&table, &row.key).entry();
            let record = held.map(|entry| Record::from_key_and_entry(&row.key, &entry));
            core.log_for_disk(table.name(), &row.key, record.as_ref());
        }
    }

    /// Removes the rows of the contact node that this replica had removed, and logs the others that the disk lacks.
    fn compare_pulled_rows(
        &self,
        core: &mut StoreState,
        now: Now,
        (name, shard): (&TableName, &Shard),
        disk: &Restore,
    ) {
        let table = self.table(name);
        let is_list = name.as_str() == DISK_LIST_TABLE;
        let mut records: Vec<_> =
            shard.iter().filter(|record| is_list || core.durability.is_durable(name, record.key())).collect();
        records.sort_unstable_by_key(|record| record.meta().dot);
        for record in records {
            let (slot, row) = (HashedTableKey::new(&table, record.key()), Row::from_record(name.clone(), record));
            if slot.meta() != Some(record.meta()) {
                continue;
            }
            let is_known = disk.has_stored(&row) || core.durability.remembers(row.entry.dot);
            let is_removed = is_known && core.was_collected(now, &row);
            if is_removed && !is_broken(Rule::DiskRemovalsLost) {
                // Repair brings this tombstone together with the newer rows of the disk. Alone, it could remove a share
                // that hides an older one.
                let tombstone = core.write_tombstone(now, slot, row.entry.meta());
                if is_broken(Rule::DiskRemovalsFirst) {
                    core.outbox.push(tombstone);
                }
            } else {
                core.log_for_disk(name, record.key(), Some(record));
            }
        }
    }

    /// These tombstones also travel by repair, with the rows that made them necessary.
    fn remove_obsolete_rows(&self, core: &mut StoreState, now: Now, rows: &[Row]) {
        for row in rows {
            let table = self.table(&row.table);
            let slot = HashedTableKey::new(&table, &row.key);
            if slot.meta() == Some(row.entry.meta()) {
                core.write_tombstone(now, slot, row.entry.meta());
            }
        }
    }

    fn finish_restore(&self, core: &mut StoreState) {
        let is_alone = core.roster.iter().all(|member| *member == core.replica);
        if is_alone || core.context.interval_count() > MAX_INTERVALS_BEFORE_JOIN {
            let past = std::mem::take(&mut core.durability.past_context);
            core.join_context(past);
        }
        core.disk_log.iter_mut().for_each(|log| log.mark_restored());
    }
}
