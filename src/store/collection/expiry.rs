//! Rows that expire: when its time is over, a row becomes its own tombstone.
//!
//! ```text
//!   put, expires at e ──▶ live, in `expiring` ── estimated time reaches e ──▶ tombstone, same dot, rank and expiry
//!                           arrives from another replica after e ───────────▶─┘         └── collected like any other
//! ```
//!
//! No replica writes anything for this, so nothing is sent. Every replica expires the row by its own clock, and these
//! clocks differ little, as each follows the time of the cluster. The tombstone is kept until every member has promised
//! to be past the expiry time. From then on, no member holds the row as live, and none can bring it back.
//!
//! A replica whose time is ahead, such as one of another island, expires rows too early. Its tombstone does not replace
//! the row on other replicas, and the row replaces the tombstone once its time is corrected.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::crdt::{EntryMeta, Record};
use crate::store::Store;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::Row;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::time::{Instant, Now, Stamp};

/// How many rows expire at a time; the lock is released in between.
const ROW_EXPIRY_BATCH: usize = 4_096;

#[doc(hidden)]
impl Store {
    /// Expires the rows whose time is over, those with the earliest expiry first; returns how many. More may be due:
    /// see [`next_expiry`](Self::next_expiry).
    pub fn expire(&self, now: Now) -> usize {
        let of_unsent = self.local_store.get().map_or(0, |unsent| unsent.expire(now));
        if self.earliest_expiry.load(Ordering::Relaxed) == u64::MAX {
            return of_unsent;
        }
        let mut core = self.lock();
        self.reindex_expiries(&mut core);
        let until = core.clock.estimated_cluster_time(now);
        let due: Vec<_> =
            core.expiring.iter().take_while(|(end, ..)| *end <= until).take(ROW_EXPIRY_BATCH).cloned().collect();
        for (_, table, key) in &due {
            let table = self.table(table);
            let slot = HashedTableKey::new(&table, key);
            let ended = slot
                .meta()
                .filter(|_| core.is_replicated)
                .map(|meta| Record::new(key, tombstone_meta_for_expired_row(meta), &[]));
            core.set_record(slot, ended, Origin::Expired);
        }
        self.update_earliest_expiry(&core);
        of_unsent + due.len()
    }

    /// Orders the index by the present timeline. A new gap only extends rows, so this can wait until one seems due.
    fn reindex_expiries(&self, core: &mut StoreState) {
        if Arc::ptr_eq(&core.gaps.indexed, &core.gaps.timeline) {
            return;
        }
        core.gaps.indexed = Arc::clone(&core.gaps.timeline);
        for (_, table, key) in std::mem::take(&mut core.expiring) {
            if let Some(end) = self.table(&table).expiry_of(&key, &core.gaps.indexed) {
                core.expiring.insert((end, table, key));
            }
        }
    }

    /// Writes some of the rows that gaps have extended again, with that expiry. Returns how many. For the engine.
    pub(crate) fn store_extended_expiries(&self, now: Now) -> usize {
        let mut core = self.lock();
        // A gap that lies ahead would extend the new row too.
        if !core.gaps.timeline.gaps_after(core.clock.estimated_cluster_time(now).as_millis()).is_empty() {
            return 0;
        }
        let mut extended = Vec::new();
        for (_, table, key) in &core.expiring {
            let table = self.table(table);
            let Some(record) = table.record(key) else { continue };
            if record.meta().expiry(&core.gaps.timeline) != record.meta().expires {
                extended.push((table, record));
            }
            if extended.len() == ROW_EXPIRY_BATCH {
                break;
            }
        }
        for (table, record) in &extended {
            // Just above the tombstone that the row has become on a member that knows no gaps.
            let mut meta = record.meta();
            if meta.creation_time().is_some() {
                meta.rank_author.0 = meta.rank_author.0.saturating_add(1);
            } else {
                meta.rank_time = meta.rank_time.next().min(Row::MAX_RANK);
            }
            let raised = Record::new(record.key(), meta, record.value().unwrap_or_default());
            core.rewrite_with_own_dot(now, HashedTableKey::new(table, record.key()), &raised);
        }
        extended.len()
    }

    /// When the next row expires, by the clock of this replica.
    pub fn next_expiry(&self, now: Now) -> Option<Instant> {
        let of_unsent = self.local_store.get().and_then(|unsent| unsent.next_expiry(now));
        let earliest = Stamp(self.earliest_expiry.load(Ordering::Relaxed));
        let own = (earliest.0 < u64::MAX).then(|| {
            let time = self.lock().clock.estimated_cluster_time(now);
            // The end of a grace lies between two milliseconds.
            let due_ms = earliest.as_millis() + u64::from(earliest > Stamp::from_millis(earliest.as_millis()));
            now.instant + Duration::from_millis(due_ms.saturating_sub(time.as_millis()))
        });
        own.into_iter().chain(of_unsent).min()
    }

    /// Updates [`Store::earliest_expiry`]. Call this under the lock after every change.
    #[inline]
    pub(in crate::store) fn update_earliest_expiry(&self, core: &StoreState) {
        let earliest = core.expiring.first().map_or(u64::MAX, |(end, ..)| end.0);
        self.earliest_expiry.store(earliest, Ordering::Relaxed);
    }
}

/// The entry of an expired row. It keeps its expiry time, which distinguishes it from an explicit removal.
fn tombstone_meta_for_expired_row(meta: EntryMeta) -> EntryMeta {
    EntryMeta { is_tombstone: true, ..meta }
}

impl StoreState {
    /// When a row expires that is put now with this `ttl`.
    pub(in crate::store) fn expiry_for_ttl(&self, now: Now, ttl: Duration) -> Stamp {
        let ttl_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        // Rounded up to whole milliseconds, so that the row does not expire early.
        let end_ms = self.clock.estimated_cluster_time(now).as_millis().saturating_add(ttl_ms).saturating_add(1);
        Stamp::from_millis(end_ms.min(Row::MAX_STAMP.as_millis()))
    }

    /// The record to hold for a row from another replica: the row itself, or its tombstone if it has expired.
    #[inline]
    pub(in crate::store) fn tombstone_if_expired(&self, now: Now, record: Record) -> Record {
        let meta = record.meta();
        if !meta.is_tombstone && self.is_expired(now, meta) {
            Record::new(record.key(), tombstone_meta_for_expired_row(meta), &[])
        } else {
            record
        }
    }

    /// If one entry is a put and the other the same put after its expiry: whether `theirs` replaces `held`. The time of
    /// this replica decides, and not the rank.
    pub(in crate::store) fn resolve_expiry_conflict(
        &self,
        now: Now,
        theirs: EntryMeta,
        held: EntryMeta,
    ) -> Option<bool> {
        let is_pair = theirs.is_tombstone != held.is_tombstone
            && theirs.expires.is_some()
            && tombstone_meta_for_expired_row(theirs) == tombstone_meta_for_expired_row(held);
        is_pair.then(|| theirs.is_tombstone == self.is_expired(now, theirs))
    }

    fn is_expired(&self, now: Now, meta: EntryMeta) -> bool {
        meta.expiry(&self.gaps.timeline).is_some_and(|end| end <= self.clock.estimated_cluster_time(now))
    }

    /// Adds a live row that expires at `end` to `expiring`, or removes it from there.
    pub(in crate::store) fn update_expiry_index(
        &mut self,
        slot: HashedTableKey<'_>,
        record: &Record,
        end: Stamp,
        present: bool,
    ) {
        let place = (end, slot.table.name().clone(), record.key_handle());
        if present {
            self.expiring.insert(place)
        } else {
            self.expiring.remove(&place)
        };
    }
}

#[cfg(test)]
#[path = "../tests/expiry.rs"]
mod tests;
