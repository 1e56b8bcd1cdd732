//! Rows from other replicas: checks them, adds their dots to the context, and merges them by rank.

use std::sync::Arc;
use std::time::Duration;

use crate::crdt::{CausalContext, Dot, Entry, EntryMeta, Record};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::Store;
use crate::store::rows::changes::Origin;
use crate::store::rows::row::{Row, TableName};
use crate::store::rows::table::{RowConflict, StoredTable};
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

/// For fewer rows, preparing a table costs more than it saves.
const MIN_ROWS_TO_PREPARE: usize = 16;

/// The result of a merge.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MergeOutcome {
    /// The rows whose dots were unknown, in order of arrival. They are worth passing on.
    pub new_rows: Vec<Row>,
    /// How many rows were refused: out of bounds, contradictory, or owned by a replica outside the roster.
    pub refused: usize,
    /// The author of the row that was furthest ahead of estimated time, and by how much.
    pub furthest_ahead: Option<(ReplicaId, Duration)>,
    /// How many values came back whose dot was known: they had been collected as removed here, or lost.
    pub resurrected: u64,
    /// How many of those are rows that the application had removed.
    pub removals_undone: u64,
    /// How many rows with known dots differed from what was held. No comparison of contexts finds these.
    pub repaired: u64,
    /// Whether another process has used dots of this replica.
    pub has_duplicate_id: bool,
}

impl Store {
    /// Merges the rows of a session. A row whose dot is known is dropped. Of any other row, its dot and the dots it
    /// replaced become known, and nothing else: a part of a session never claims more than it carries.
    ///
    /// Owner rows are refused while their owner is not in the roster, so set the roster first.
    pub fn merge(&self, now: Now, rows: Vec<Row>) -> MergeOutcome {
        self.merge_unseen_rows(now, rows, |core, row, _| core.add_row_dots(row))
    }

    /// As [`merge`](Self::merge), for the initial sync of a joining node. No dot becomes known before
    /// [`finish_initial_sync`](Self::finish_initial_sync), and none at all after [`start_over`](Self::start_over).
    pub fn merge_initial_sync(&self, now: Now, rows: Vec<Row>) -> MergeOutcome {
        let is_new = |core: &mut StoreState, row: &Row, _| {
            let is_new = !core.context.contains(row.entry.dot);
            core.defer_dots(row.replaced_dots().chain([row.entry.dot]));
            is_new
        };
        // By rank alone: to remove a row again takes a dot of this replica, which `start_over` would forget.
        self.merge_valid_rows(rows, StoredTable::reserve_like_previous_shard, is_new, |core, slot, row, merged| {
            core.merge_by_rank(now, slot, row, merged);
            true
        })
    }

    /// Merges deltas. Drops the rows of an author that does not belong to the cluster and of which
    /// nothing is known. That author may have been forgotten: then the row was delayed and replaced long ago, and the
    /// tombstones that would show this are collected. If the author is new, a session brings its rows. Also drops the
    /// rows that are beyond the limits in `delta_limits.rs`. A row that may overtake its shape waits for more deltas.
    pub fn merge_deltas(&self, now: Now, mut rows: Vec<Row>) -> MergeOutcome {
        let mut unblocked = self.lock().take_early_rows_unblocked_by(&rows);
        rows.append(&mut unblocked);
        self.merge_unseen_rows(now, rows, |core, row, continues_run| {
            if !core.is_known_author(row.entry.dot.replica) {
                core.stats.forgotten += 1;
                return false;
            }
            if !continues_run && self.may_overtake_shape(now, core, row) {
                core.shape_wait.hold_back(row);
                return false;
            }
            if let Some(limit) = self.exceeded_delta_limit(now, core, row, continues_run) {
                core.stats.count_exceeded_limit(limit);
                return false;
            }
            core.add_row_dots(row)
        })
    }

    fn merge_unseen_rows(
        &self,
        now: Now,
        rows: Vec<Row>,
        is_new: impl Fn(&mut StoreState, &Row, bool) -> bool,
    ) -> MergeOutcome {
        self.merge_valid_rows(rows, StoredTable::prefetch_held_records, is_new, |core, slot, row, merged| {
            core.merge_row(now, slot, row, false, merged);
            true
        })
    }

    /// Merges the rows of a bucket repair. Known dots do not matter: the higher rank wins, and a
    /// present row wins over an absent one. A row that has not expired here wins over its own expiry elsewhere. In a
    /// durable table, a known row that is absent here is removed again.
    ///
    /// This replica's own owner rows are the exception. No other replica writes them, so a row that is missing here was
    /// removed. If such a row comes back, this replica removes it again, for all replicas that hold it. A row that
    /// would replace one of its own is forged, and this replica writes over it.
    pub fn merge_buckets(&self, now: Now, rows: Vec<Row>) -> MergeOutcome {
        let has_duplicate_id = self.detect_reused_dots(now, &rows);
        let mut wakes = false;
        let all = |_: &mut StoreState, _: &Row, _| true;
        let merged = self.merge_valid_rows(rows, StoredTable::prefetch_held_records, all, |core, slot, row, merged| {
            let own = row.owner() == Some(core.replica);
            let before = slot.meta();
            let was_absent = before.is_none();
            if own && was_absent {
                // A closed store draws no new dot, because no other replica would receive
                // it; the row goes with its owner.
                wakes |= !self.is_closed() && core.remove_resurrected_own_row(now, slot, &row.entry);
                return false;
            }
            let held = own.then(|| slot.entry()).flatten();
            let news = core.add_row_dots(row);
            core.merge_row(now, slot, row, !news, merged);
            if let Some(held) = held.filter(|_| !self.is_closed()) {
                wakes |= core.rewrite_overwritten_own_row(now, slot, held);
            }
            let has_value = !row.entry.is_tombstone() || before.is_some_and(|held| !held.is_tombstone);
            merged.repaired += u64::from(!news && has_value && slot.meta() != before);
            if !news && was_absent && slot.meta().is_some_and(|meta| !meta.is_tombstone) {
                merged.resurrected += 1;
                merged.removals_undone += u64::from(core.durability.is_removed_by_application(row));
                core.stats.resurrected += 1;
            }
            news
        });
        if wakes {
            self.wake_engine();
        }
        MergeOutcome { has_duplicate_id, ..merged }
    }

    /// Joins a whole context. Call this only after the last row of the session that it belongs to.
    pub fn join_context(&self, context: &CausalContext) {
        self.lock().join_context(context.clone());
    }

    /// Merges the rows that are valid and that `wants` selects. The table of any other row is not created: its name may
    /// be invented. The flag of `wants` is set if table and author are those of the row merged before.
    /// `merge` returns whether a row is new. `prepare` gets each long run of rows of an existing table beforehand.
    fn merge_valid_rows(
        &self,
        mut rows: Vec<Row>,
        prepare: fn(&StoredTable, &[Row]),
        mut wants: impl FnMut(&mut StoreState, &Row, bool) -> bool,
        mut merge: impl FnMut(&mut StoreState, HashedTableKey<'_>, &Row, &mut MergeOutcome) -> bool,
    ) -> MergeOutcome {
        let mut merged = MergeOutcome::default();
        let mut core = self.lock();
        // Rows mostly arrive grouped by table.
        for run in rows.chunk_by(|row, next| row.table.is_same(&next.table)) {
            let find = || self.tables.read().ignore_poison().get(&run[0].table).cloned();
            if let Some(table) = (run.len() >= MIN_ROWS_TO_PREPARE).then(find).flatten() {
                prepare(&table, run);
            }
        }
        let mut last: Option<(TableName, ReplicaId, Arc<StoredTable>)> = None;
        rows.retain(|row| {
            if !core.is_acceptable_row(row) {
                merged.refused += 1;
                core.stats.refused += 1;
                return false;
            }
            // Left to repair until it is known which creation stays. A node that is not ready shows no rows, and would
            // wait for this one forever.
            let creations = &core.creations;
            if creations.is_late_row(&row.table, row.entry.meta())
                && !creations.is_shared(&row.table)
                && self.is_ready()
            {
                merged.refused += 1;
                return false;
            }
            let author = row.entry.dot.replica;
            last.take_if(|(name, last_author, _)| !name.is_same(&row.table) || *last_author != author);
            if !wants(&mut core, row, last.is_some()) {
                return false;
            }
            let (.., table) = last.get_or_insert_with(|| {
                core.shape_wait.note_author_of(row);
                (row.table.clone(), author, self.table(&row.table))
            });
            merge(&mut core, HashedTableKey::new(table, &row.key), row, &mut merged)
        });
        self.update_earliest_expiry(&core);
        MergeOutcome { new_rows: rows, ..merged }
    }
}

impl StoreState {
    pub(super) fn is_acceptable_row(&self, row: &Row) -> bool {
        let Dot { replica, seq } = row.entry.dot;
        // A write of this replica that it did not make: corrupt data, or another process uses the same replica id.
        let forged = replica == self.replica && seq > self.seq;
        let owner_is_known = row.owner().is_none_or(|owner| owner == self.replica || self.roster.contains(&owner));
        row.is_valid() && !forged && owner_is_known
    }

    /// Adds the dots of a row to the context; returns whether its own dot was unknown. The replaced dots may be added
    /// too, because this row replaced their entries.
    fn add_row_dots(&mut self, row: &Row) -> bool {
        for dot in row.replaced_dots() {
            self.add_dot(dot);
        }
        self.add_dot(row.entry.dot)
    }

    /// Removes an own row that another replica still held after its tombstone was collected here. Returns whether the
    /// outbox was empty before.
    fn remove_resurrected_own_row(&mut self, now: Now, slot: HashedTableKey<'_>, entry: &Entry) -> bool {
        if entry.is_tombstone() {
            return false;
        }
        let row = self.write_tombstone(now, slot, entry.meta());
        self.outbox.push(row)
    }

    /// Writes the value of an own row again if a merge has changed it. Returns whether the outbox was empty before.
    fn rewrite_overwritten_own_row(&mut self, now: Now, slot: HashedTableKey<'_>, held: Entry) -> bool {
        let Some(present) = slot.entry().filter(|present| present.value != held.value) else { return false };
        match held.value {
            Some(value) => self.put(now, slot, &value).1.is_some_and(|row| self.outbox.push(row)),
            None => self.remove_resurrected_own_row(now, slot, &present),
        }
    }

    /// Merges a row, unless it was removed here. `was_known`: whether the context had its dot.
    fn merge_row(&mut self, now: Now, slot: HashedTableKey<'_>, row: &Row, was_known: bool, merged: &mut MergeOutcome) {
        let is_inferred = is_broken(Rule::RemovalsInferred)
            && !row.entry.is_tombstone()
            && self.durability.is_removed_by_application(row);
        let is_collected = (was_known || self.durability.remembers(row.entry.dot))
            && (self.was_collected(now, row) || is_inferred)
            && !is_broken(Rule::DurableRowsReturn);
        let is_noted = self.retained_tombstones.covers(&row.table, &row.key, row.entry.rank())
            && !is_broken(Rule::RemovalsNotNoted);
        let is_late = self.creations.is_late_row(&row.table, row.entry.meta()) && self.creations.is_shared(&row.table);
        if (is_collected || is_noted || is_late) && slot.is_outranked_by(&row.entry) {
            self.remove_again(now, slot, row);
        } else if !self.merge_by_rank(now, slot, row, merged) && !was_known {
            self.report_conflict(slot, row);
        }
    }

    /// Keeps a row if it wins against the held one. Returns whether it is held now as it came.
    pub(in crate::store) fn merge_by_rank(
        &mut self,
        now: Now,
        slot: HashedTableKey<'_>,
        row: &Row,
        merged: &mut MergeOutcome,
    ) -> bool {
        let meta = row.entry.meta();
        self.observe_remote_stamps(now, meta, merged);
        let record = self.tombstone_if_expired(now, row.to_record());
        let wins = |core: &Self, held: &Record| {
            let (theirs, ours) = (record.meta(), held.meta());
            // Only a forgery or a copied process gives one write two values. The greater one wins.
            let outranks = || theirs.beats(&ours) || (!ours.beats(&theirs) && record.value() > held.value());
            is_broken(Rule::ArrivalWins) || core.resolve_expiry_conflict(now, theirs, ours).unwrap_or_else(outranks)
        };
        let has_won = self.set_record_if(slot, &record, Origin::Remote(meta.dot.replica), wins).is_ok();
        let is_of_other_creation = if has_won {
            self.creations.is_late_row(&row.table, meta)
        } else {
            row.is_creation_record() && slot.entry().is_some_and(|held| held.value != row.entry.value)
        };
        if is_of_other_creation {
            self.creations.note_duplicate(&row.table, &row.key);
        }
        has_won && record.is_tombstone() == meta.is_tombstone
    }

    /// Reports a conflict: a write that this replica had not seen lost against one of its own.
    ///
    /// Neither author had seen the other's write. An author that knew this replica's write would have ranked its own
    /// above it, and its write was unknown here until now. A row whose dot and rank have different authors is skipped:
    /// it is an old write that got a new dot.
    fn report_conflict(&mut self, slot: HashedTableKey<'_>, row: &Row) {
        let (Some(ours), theirs) = (slot.entry(), &row.entry) else { return };
        let is_new = |entry: &Entry| entry.is_tombstone() || entry.rank_author == entry.dot.replica;
        let both_removed = ours.is_tombstone() && theirs.is_tombstone();
        if ours.dot.replica == self.replica && is_new(&ours) && is_new(theirs) && !both_removed {
            self.stats.conflicts += u64::from(slot.table.name().has_application_rows());
            if !slot.table.has_conflict_sinks() {
                return;
            }
            let winner = ours.value;
            let loser = theirs.value.clone();
            let loser_by = theirs.dot.replica;
            slot.table.notify_conflict(&RowConflict { key: row.key.clone(), winner, loser, loser_by });
        }
    }

    /// Checks rank time and stamp separately. A replica that overwrites an entry from the future sends a correct stamp
    /// and a rank time far ahead, but its clock is not the wrong one.
    fn observe_remote_stamps(&mut self, now: Now, entry: EntryMeta, merged: &mut MergeOutcome) {
        if entry.rank_time != entry.stamp {
            let _ = self.clock.observe(now, entry.rank_time);
        }
        if let Err(ahead) = self.clock.observe(now, entry.stamp) {
            self.stats.ahead += 1;
            if merged.furthest_ahead.is_none_or(|(_, most)| most < ahead) {
                merged.furthest_ahead = Some((entry.dot.replica, ahead));
            }
        }
    }
}
