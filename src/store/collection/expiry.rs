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
use crate::store::rows::table::StoredTable;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::write_lock::ROWS_PER_HOLD;
use crate::time::{Instant, Now, Stamp, Timeline};

/// Tells which rows of a table are past their end, while the engine has not removed all of them.
#[derive(Clone)]
pub(crate) struct ExpiredRows {
    table: Arc<StoredTable>,
    timeline: Arc<Timeline>,
    now: Stamp,
}

impl ExpiredRows {
    /// Also if the engine has expired the row since.
    pub(crate) fn contains_key(&self, key: &[u8]) -> bool {
        self.table.meta(self.table.key_hash(key), key).is_some_and(|meta| self.has_ended(meta))
    }

    pub(crate) fn has_ended(&self, meta: EntryMeta) -> bool {
        meta.expiry(&self.timeline).is_some_and(|end| end <= self.now)
    }
}

impl Store {
    /// Expires the rows whose time is over, those with the earliest expiry first; returns how many. More may be due:
    /// see [`next_expiry`](Self::next_expiry).
    pub fn expire(&self, now: Now) -> usize {
        let of_unsent = self.local_store.get().map_or(0, |unsent| unsent.expire(now));
        if self.earliest_expiry.load(Ordering::Relaxed) == u64::MAX {
            return of_unsent;
        }
        while self.reindex_expiries() == ROWS_PER_HOLD {
            self.let_waiters_in();
        }
        let mut core = self.lock();
        let until = core.clock.estimated_cluster_time(now);
        let due: Vec<_> =
            core.expiring.iter().take_while(|(end, ..)| *end <= until).take(ROWS_PER_HOLD).cloned().collect();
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
        let expiring_rows = core.expiring.len();
        core.arena_handles.shrink_to(expiring_rows);
        drop(core);
        if due.len() == ROWS_PER_HOLD {
            self.let_waiters_in();
        }
        of_unsent + due.len()
    }

    /// `None` if no row is overdue, as usual. This does not take the store's lock.
    pub(crate) fn expired_rows(&self, now: Now, table: &Arc<StoredTable>) -> Option<ExpiredRows> {
        let now = self.published_time.at(now);
        let is_any_due = self.earliest_expiry.load(Ordering::Relaxed) <= now.0;
        is_any_due.then(|| ExpiredRows { table: Arc::clone(table), timeline: self.timeline(), now })
    }

    /// Orders a batch of the index by the present timeline, and returns its size. A new gap only extends rows, so this
    /// can wait until one seems due.
    fn reindex_expiries(&self) -> usize {
        let core = &mut *self.lock();
        if core.unmigrated.is_none() && core.gaps.indexed != core.gaps.timeline {
            let former = std::mem::replace(&mut core.gaps.indexed, Arc::clone(&core.gaps.timeline));
            core.unmigrated = Some((former, std::mem::take(&mut core.expiring)));
        }
        let Some((_, unmigrated)) = &mut core.unmigrated else { return 0 };
        let mut moved = 0;
        for (_, table, key) in std::iter::from_fn(|| unmigrated.pop_first()).take(ROWS_PER_HOLD) {
            if let Some(end) = self.table(&table).expiry_of(&key, &core.gaps.indexed) {
                core.expiring.insert((end, table, key));
            }
            moved += 1;
        }
        if moved < ROWS_PER_HOLD {
            core.unmigrated = None;
        }
        moved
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
            slot.table.has_had_expiring_rows.store(true, Ordering::Relaxed);
            self.expiring.insert(place);
        } else if !self.expiring.remove(&place)
            && let Some((former, unmigrated)) = &mut self.unmigrated
            && let Some(end) = record.meta().expiry(former)
        {
            unmigrated.remove(&(end, place.1, place.2));
        }
    }
}

#[cfg(test)]
#[path = "../tests/expiry.rs"]
mod tests;
