//! The only place where a row changes. It keeps the row, the sums over rows, the indexes by time, the counters, the log
//! for the disk and the watchers consistent.

use std::sync::atomic::Ordering;

use super::clock_jump_table::TIME_GAPS;
use super::core::{HashedTableKey, StoreState, TimeIndexEntry};
use super::durable::{CREATION_RECORDS, DISK_LIST_TABLE};
use crate::crdt::{EntryMeta, Record, RowKey};
use crate::id::ReplicaId;
use crate::store::rows::changes::{Origin, RowChange};
use crate::store::rows::hash;
use crate::store::rows::row::parse_departed_author_key;
use crate::store::rows::shard::shard_of;

impl StoreState {
    /// Replaces or removes the record of a key, and updates everything that depends on it.
    pub(in crate::store) fn set_record(&mut self, slot: HashedTableKey<'_>, record: Option<Record>, origin: Origin) {
        let former = slot.table.modify_shard(shard_of(slot.key_hash), |shard| match &record {
            Some(record) => shard.replace(record.clone()),
            None => shard.remove(slot.key),
        });
        self.on_record_changed(slot, former.as_ref(), record.as_ref(), origin);
    }

    /// As [`set_record`](Self::set_record), if the key has no record or `replaces` accepts the held one; returns the
    /// former record. Otherwise changes nothing, and returns the metadata of the held one. Looks the key up once.
    #[inline]
    pub(in crate::store) fn set_record_if(
        &mut self,
        slot: HashedTableKey<'_>,
        record: &Record,
        origin: Origin,
        replaces: impl FnOnce(&Self, &Record) -> bool,
    ) -> Result<Option<Record>, EntryMeta> {
        let new = record.clone();
        let former = slot
            .table
            .modify_shard(shard_of(slot.key_hash), |shard| shard.replace_if(new, |held| replaces(self, held)))?;
        self.on_record_changed(slot, former.as_ref(), Some(record), origin);
        Ok(former)
    }

    fn on_record_changed(
        &mut self,
        slot: HashedTableKey<'_>,
        former: Option<&Record>,
        record: Option<&Record>,
        origin: Origin,
    ) {
        if let Some(record) = record.filter(|_| !matches!(origin, Origin::Expired)) {
            self.confirmations.lower_below(record.meta().stamp);
        }
        // The former first: two removals of one put can have the same entry in the index of tombstones.
        let hash_before = former.map_or(0, |former| self.update_indexes_and_stats::<false>(slot, former));
        let hash_after = record.map_or(0, |record| self.update_indexes_and_stats::<true>(slot, record));
        let live = |record: &Record| (!record.is_tombstone()).then(|| record.key_value_len() as u64);
        slot.table.update_size_counters(former.and_then(live), record.and_then(live));
        let delta = hash_after.wrapping_sub(hash_before);
        self.sums.add_delta(slot.table.is_owner_table(), slot.key_hash, delta);
        slot.table.add_hash_delta(delta);
        self.update_rows_per_author(former.map(Record::author), record.map(Record::author));
        debug_assert!(
            self.tombstones.len() as u64 == self.stats.tombstones,
            "{}: tombstones are miscounted",
            slot.table.name()
        );
        let name = slot.table.name();
        let is_reserved = name.is_reserved();
        if let Some(own) = record.filter(|record| !is_reserved && record.author() == self.replica) {
            self.last_application_seq = self.last_application_seq.max(own.dot().seq);
        }
        if is_reserved {
            let is_added = former.and_then(live).is_none() && record.and_then(live).is_some();
            let is_added_by_peer = is_added && matches!(origin, Origin::Remote(_));
            self.on_system_row_changed(slot, record.and_then(Record::value), is_added_by_peer);
            if name.as_str() == CREATION_RECORDS {
                self.creations.on_record_changed(slot.key, former.and_then(Record::value), record);
            }
        } else if self.retained_tombstones.deadline().is_some()
            && let Some(former) = former
            && let Some(rank) = self.retained_tombstones.rank_to_note(former.meta(), record.map(Record::meta))
            && !self.durability.is_durable(name, slot.key)
        {
            self.retained_tombstones.insert(name, slot.key, rank);
        }
        self.log_for_disk(name, slot.key, record);
        if let Some(table) = slot.table.arc_if_watched()
            && let Some(change) = visible_change(slot.key, former, record, origin)
        {
            self.pending_changes.push(table, change);
        }
    }

    fn on_system_row_changed(&mut self, slot: HashedTableKey<'_>, value: Option<&[u8]>, is_added_by_peer: bool) {
        if let Some(log) = self.disk_log.as_mut().filter(|_| slot.table.name().as_str() == DISK_LIST_TABLE) {
            log.on_list_changed(is_added_by_peer);
        }
        if slot.table.is_departed_authors_table() {
            self.update_authors_being_forgotten(slot.key, value.is_some());
        }
        if slot.table.name().as_str() == TIME_GAPS {
            self.gaps.on_row(slot.key, value);
        }
        if self.durability.on_system_row(slot.table.name(), slot.key, value) {
            self.disk_log.iter_mut().for_each(|log| log.add_table(slot.key));
        }
    }

    /// Adds a record to index and counters, or removes it from them; returns its share in the sums.
    #[inline]
    fn update_indexes_and_stats<const PRESENT: bool>(&mut self, slot: HashedTableKey<'_>, record: &Record) -> u64 {
        let by = |counter: &mut u64, amount| *counter = if PRESENT { *counter + amount } else { *counter - amount };
        by(&mut self.stats.bytes, record.key_value_len() as u64);
        let Some(value) = record.value() else {
            by(&mut self.stats.tombstones, 1);
            self.update_tombstone_index(slot, record, PRESENT);
            return 0;
        };
        by(&mut self.stats.live, 1);
        let meta = record.meta();
        if let Some(end) = meta.expiry(&self.gaps.indexed) {
            self.update_expiry_index(slot, record, end, PRESENT);
            if PRESENT {
                self.arena_handles.grow_to(self.expiring.len());
            }
        }
        hash::row_hash(slot.key_hash, &meta, value)
    }

    fn update_tombstone_index(&mut self, slot: HashedTableKey<'_>, record: &Record, present: bool) {
        // Adding the highest number subtracts one.
        slot.table.tombstones.fetch_add(if present { 1 } else { u64::MAX }, Ordering::Relaxed);
        let tombstone = tombstone_index_entry(slot, record);
        if present {
            self.tombstones.insert(tombstone)
        } else {
            self.tombstones.remove(&tombstone)
        };
    }

    /// Updates the counts when the author of a key's entry changes.
    fn update_rows_per_author(&mut self, before: Option<ReplicaId>, after: Option<ReplicaId>) {
        if before != after {
            before.into_iter().for_each(|author| self.adjust_author_row_count(author, false));
            after.into_iter().for_each(|author| self.adjust_author_row_count(author, true));
        }
    }

    /// Counts one entry more or less with a dot of this author.
    fn adjust_author_row_count(&mut self, author: ReplicaId, present: bool) {
        let entries = self.entries_per_author.entry(author).or_default();
        *entries = if present { *entries + 1 } else { entries.saturating_sub(1) };
        if *entries == 0 {
            self.entries_per_author.remove(&author);
        }
    }

    /// Updates `authors_being_forgotten` after a row of the table of departed authors was added or removed.
    fn update_authors_being_forgotten(&mut self, key: &[u8], fades: bool) {
        let Some(author) = parse_departed_author_key(key) else { return };
        let changed = if fades {
            self.authors_being_forgotten.insert(author)
        } else {
            self.authors_being_forgotten.remove(&author)
        };
        if changed && !self.roster.contains(&author) {
            let hash = self.context.replica_hash(author);
            self.departed_hash = self.departed_hash.wrapping_add(if fades { hash.wrapping_neg() } else { hash });
        }
    }
}

/// What watchers are told when a record is replaced, if anything.
fn visible_change(key: &[u8], former: Option<&Record>, record: Option<&Record>, origin: Origin) -> Option<RowChange> {
    let rank = |record: &Record| record.meta().rank();
    let (old, new) = (former.and_then(Record::value), record.and_then(Record::value));
    let is_visible = (old.is_some() || new.is_some()) && (former.map(rank) != record.map(rank) || old != new);
    is_visible.then(|| RowChange {
        key: record.map_or_else(|| RowKey::from(key), Record::key_handle),
        old: former.and_then(Record::value_handle),
        new: record.and_then(Record::value_handle),
        origin,
    })
}

/// When a tombstone may be collected: the latest of its stamp, its rank time and, if the row expired, its expiry time.
/// Stamp and rank time differ only if it removed a put whose author's clock was far ahead. Then a write stamped after
/// the tombstone may still rank below it, and would win on a replica that no longer has the tombstone.
fn tombstone_index_entry(slot: HashedTableKey<'_>, tombstone: &Record) -> TimeIndexEntry {
    let meta = tombstone.meta();
    let end = meta.expires.unwrap_or_default();
    (meta.stamp.max(meta.rank_time).max(end), slot.table.name().clone(), tombstone.key_handle())
}
