//! Departed authors: how the store forgets replicas that left the cluster.
//!
//! ```text
//!   member ──evicted──▶ departed, has rows ──replaced, collected or adopted──▶ no rows ──▶ marked ──▶ forgotten
//!                                                                      │                │                │
//!   done by the lowest member:                                 adopts the rows   adds a row        removes the row
//! ```
//!
//! Every process has a fresh replica id, so the context would grow with every restart if no author were ever forgotten.
//! The part of the context for a departed author is kept as long as any entry carries a dot of that author. After that,
//! this part covers only writes that were replaced or collected. The write that replaced one covers it as well, and a
//! collected write is known to every member of the roster.
//!
//! All members must forget the same authors. Otherwise their contexts would differ, nothing would be collected, and
//! they would learn the forgotten authors from each other again. So the member with the lowest replica id writes a
//! *marker* row for each author to forget, in [`DEPARTED_AUTHORS_TABLE`]. A marked author is left out of all
//! comparisons. Every member drops that author from its context as soon as no entry and no session needs it. The marker
//! is removed a minute after all members have it.
//!
//! A datagram that was delayed for long may still bring back a row of a forgotten author. So deltas of unknown
//! authors are dropped ([`Store::merge_deltas`]).
//!
//! Rows that are never written again would keep their authors permanently. If too many authors have such rows, the
//! lowest member *adopts* the rows. An adopted row has the same rank and value, a new dot of the lowest member, and a
//! current stamp, by which it wins over the former.
//!
//! Adoption is a write that ranks below what was promised, and this is dangerous. Another member may remove the row and
//! collect the removal, since all promises cover it. Then the adopted row arrives, which no promise covered. So the
//! lowest member makes no new promise until everything that it promised is stable. By then, no member can have
//! collected a removal that the lowest member has not seen. Nor can a member do so before the next promise is covered,
//! and that promise includes the adopted rows. The same holds for the [confirmed time](crate::store::state::confirmations).

use std::collections::BTreeSet;

use crate::crdt::{EntryMeta, Record};
use crate::id::ReplicaId;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::{DEPARTED_AUTHORS_TABLE, Row};
use crate::store::rows::table::StoredTable;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::durable::MAX_AUTHORS_OF_DURABLE_ROWS;
use crate::store::{Store, TableName};
use crate::time::Now;
use crate::util::trial_assert::trial_assert;

/// How many markers of departed authors are written, or removed, at a time.
const FORGET_DEPARTED_AUTHORS_BATCH: usize = 512;

/// How long stable time must have passed the marker of an author before the marker is removed. By then, sessions that
/// were open and datagrams that were in flight are done.
const DEPARTED_MARKER_RETENTION_MS: u64 = 60_000;

/// How many rows are adopted at a time. The rows of one author are adopted together, even if there are more.
const ADOPT_ORPHANED_ROWS_BATCH: u64 = 4_096;

impl Store {
    /// Reduces the number of departed authors, if this is the lowest member and more than `keep` of them are known.
    /// Adopts rows until at most `keep` authors have any, beginning with the authors that have the fewest, and marks
    /// the surplus to forget. Call this periodically: each step waits until the previous one is stable.
    #[doc(alias = "compact_departed_authors")]
    pub fn tend_departed(&self, now: Now, keep: usize) {
        if !self.is_open() || self.is_closed() {
            return;
        }
        let wakes = {
            let mut core = self.lock();
            let (mut keep, mut keep_with_rows) = (keep, keep);
            if core.durability.has_tables() {
                keep_with_rows = keep.max(MAX_AUTHORS_OF_DURABLE_ROWS);
                let with_rows = core.departed_authors().filter(|id| core.entries_per_author.contains_key(id));
                keep = keep.saturating_add(with_rows.take(keep_with_rows).count());
            }
            let has_too_many = core.departed_authors().nth(keep).is_some();
            core.has_too_many_authors = has_too_many;
            self.adopt_orphaned_rows(&mut core, now, keep_with_rows)
                | self.update_departed_markers(&mut core, now, keep)
                | self.record_forgotten_authors(&mut core, now)
        };
        if wakes {
            self.wake_engine();
        }
    }

    /// Drops the authors that are being forgotten from the context, unless an entry needs them; returns how many. Do
    /// not call this while a session from before their markers is open here: it may bring rows of these authors.
    pub fn forget_departed(&self) -> usize {
        let mut core = self.lock();
        if core.authors_being_forgotten.is_empty() {
            return 0;
        }
        let is_done =
            |id: &ReplicaId| core.authors_being_forgotten.contains(id) && !core.entries_per_author.contains_key(id);
        let gone: Vec<_> =
            core.departed_authors().filter(|id| is_done(id) && core.unrecorded_writes(*id).is_none()).collect();
        for author in &gone {
            core.context.remove_replica(*author);
        }
        gone.len()
    }

    /// Counts the missing writes of a departed author as known, once no member can hold any of them. For an author
    /// whose replica id was also used by another process: its dots may have jumped.
    #[doc(alias = "fill_gaps")]
    pub fn close_holes(&self, author: ReplicaId) {
        let mut core = self.lock();
        if core.has_departed(author) && core.context.fill_gaps(author) {
            core.rehash_context();
        }
    }

    /// Whether an author belongs to the cluster, or any of its writes is known.
    #[cfg(feature = "internals")]
    pub(crate) fn is_known_author(&self, author: ReplicaId) -> bool {
        self.lock().is_known_author(author)
    }

    /// Writes and removes the markers of the authors to forget. Returns whether the outbox was empty before.
    fn update_departed_markers(&self, core: &mut StoreState, now: Now, keep: usize) -> bool {
        let Some(stable) = core.confirmed_time().filter(|_| core.has_lowest_replica_id()) else { return false };
        let has_left = |id: &ReplicaId| core.entries_per_author.contains_key(id);
        let unmarked = || core.departed_authors().filter(|id| !core.authors_being_forgotten.contains(id));
        // Only the surplus is marked, so that the size of the context is steady.
        let surplus = unmarked().count().saturating_sub(keep).min(FORGET_DEPARTED_AUTHORS_BATCH);
        let fresh: Vec<_> = unmarked().filter(|id| !has_left(id) && core.has_departed(*id)).take(surplus).collect();
        let gone = core.authors_being_forgotten.iter().filter(|id| !core.context.has_dots_of(**id) && !has_left(id));
        let gone: Vec<_> = gone.take(FORGET_DEPARTED_AUTHORS_BATCH).copied().collect();
        let table = self.table(&TableName::system(DEPARTED_AUTHORS_TABLE));
        let mut rows = Vec::new();
        for author in fresh {
            rows.extend(core.put(now, HashedTableKey::new(&table, &author.0.to_be_bytes()), &[]).1);
        }
        for author in gone {
            let key = author.0.to_be_bytes();
            let slot = HashedTableKey::new(&table, &key);
            let is_old = |meta: EntryMeta| stable.as_millis() > meta.stamp.as_millis() + DEPARTED_MARKER_RETENTION_MS;
            if slot.meta().is_some_and(is_old) {
                rows.extend(core.remove(now, slot).1);
            }
        }
        rows.into_iter().fold(false, |wakes, row| wakes | core.outbox.push(row))
    }

    /// Gives the rows of some departed authors new dots of this replica. Returns whether the outbox was empty before.
    fn adopt_orphaned_rows(&self, core: &mut StoreState, now: Now, keep: usize) -> bool {
        // With absent members, a frozen promise takes until their eviction to become stable, and tombstones wait that
        // much longer. So such an adoption begins only at twice the number of authors.
        let can_begin = core.are_promises_frozen || core.stability.absent().is_empty();
        if !can_begin && core.authors_to_adopt_from(keep.saturating_mul(2)).is_empty() {
            return false;
        }
        let authors = core.authors_to_adopt_from(keep);
        core.are_promises_frozen = !authors.is_empty();
        let promised = core.stability.last_promised_stamp();
        let stable = promised.is_some() && core.confirmed_time() >= promised;
        if authors.is_empty() || !stable {
            return false;
        }
        core.are_promises_frozen = false;
        let mut wakes = false;
        for table in self.all_tables().into_iter().filter(|table| !table.name().is_owner()) {
            for orphan in orphaned_rows(&table, &authors) {
                wakes |= core.rewrite_with_own_dot(now, HashedTableKey::new(&table, orphan.key()), &orphan);
            }
        }
        wakes
    }
}

/// The live rows of these authors, ordered by key.
fn orphaned_rows(table: &StoredTable, authors: &BTreeSet<ReplicaId>) -> Vec<Record> {
    let shards = table.snapshot_shards();
    let fits = |meta: EntryMeta| !meta.is_tombstone && meta.stamp < Row::MAX_STAMP;
    let is_orphan = |meta: EntryMeta| fits(meta) && authors.contains(&meta.dot.replica);
    let rows = shards.iter().flat_map(|shard| shard.iter()).filter(|record| is_orphan(record.meta()));
    let mut rows: Vec<_> = rows.cloned().collect();
    rows.sort_unstable_by(|one, other| one.key().cmp(other.key()));
    rows
}

impl StoreState {
    /// The authors in the context that do not belong to the cluster.
    pub(in crate::store) fn departed_authors(&self) -> impl Iterator<Item = ReplicaId> {
        let all = || self.context.replicas().filter(|id| *id != self.replica && !self.roster.contains(id));
        // The hash covers all but those that are being forgotten. If there are none, no scan is needed.
        let are_any = self.departed_authors_context_hash() != 0 || !self.authors_being_forgotten.is_empty();
        trial_assert!(are_any || all().next().is_none(), "the hash of departed authors is out of date");
        are_any.then(all).into_iter().flatten()
    }

    /// Whether an author belongs to the cluster, or any of its writes is known. False for an author that is being
    /// forgotten: a session may bring back a removal of that author that other members hold a little longer, but this
    /// says nothing about its other writes.
    pub(in crate::store) fn is_known_author(&self, author: ReplicaId) -> bool {
        let is_known = self.context.has_dots_of(author) && !self.authors_being_forgotten.contains(&author);
        self.roster.contains(&author) || is_known
    }

    fn has_lowest_replica_id(&self) -> bool {
        self.roster.first() == Some(&self.replica)
    }

    /// The authors whose rows this member adopts now. On the lowest member these are all departed authors except the
    /// `keep` with the most rows; on any other member there are none.
    fn authors_to_adopt_from(&self, keep: usize) -> BTreeSet<ReplicaId> {
        if !self.has_lowest_replica_id() {
            return BTreeSet::new();
        }
        let departed =
            self.entries_per_author.iter().filter(|(id, _)| **id != self.replica && !self.roster.contains(id));
        let mut left: Vec<(u64, ReplicaId)> = departed.map(|(id, entries)| (*entries, *id)).collect();
        left.sort_unstable();
        left.truncate(left.len().saturating_sub(keep));
        let mut rows = 0;
        let fits = |(entries, _): &(u64, ReplicaId)| {
            let is_first = rows == 0;
            rows += entries;
            is_first || rows <= ADOPT_ORPHANED_ROWS_BATCH
        };
        left.into_iter().take_while(fits).map(|(_, id)| id).collect()
    }

    /// Gives a row a new dot of this replica. Returns whether the outbox was empty before.
    pub(in crate::store) fn rewrite_with_own_dot(
        &mut self,
        now: Now,
        slot: HashedTableKey<'_>,
        orphan: &Record,
    ) -> bool {
        // The stamp of the former row may come from a clock that was far ahead.
        let former = orphan.meta();
        let stamp = self.next_stamp(now).max(former.stamp.next());
        let meta = EntryMeta { stamp, dot: self.next_dot(), expires: former.expiry(&self.gaps.timeline), ..former };
        let adopted = Record::new(orphan.key(), meta, orphan.value().unwrap_or_default());
        let row = Row::from_record(slot.table.name().clone(), &adopted);
        self.set_record(slot, Some(adopted), Origin::Local);
        self.stats.adopted += 1;
        self.outbox.push(row)
    }
}
