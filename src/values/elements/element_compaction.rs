//! Removes the redundant rows of an element that several replicas added to a `Set` or a `Bag`.
//!
//! ```text
//!   a round begins:  floor = stable time, end = now + 1 s
//!   end is stable:   keeper = the highest-ranked row that is live since the beginning
//!                    the rows that rank below the keeper and are stamped up to floor are removed
//! ```
//!
//! An addition wins over a removal that did not see it. A member may have removed the keeper without having seen an
//! older row, and then the older row must stay. Every member had the rows up to `floor` when it made the report that
//! `floor` rests on, and `end` is above the clocks of these reports. So such a removal is stamped below `end`, and has
//! arrived when `end` is stable. Any later removal of the keeper removes the older rows as well.
//!
//! A row is removed only in favour of a higher one. So members that compact at the same time never remove all rows.

use std::collections::BTreeMap;

use super::element_log::ElementRow;
use super::elements_of_key::LiveElementRow;
use crate::store::{RowKey, StoreTransaction, StoredTable};
use crate::time::span::saturating_millis;
use crate::time::{MAX_CLOCK_DRIFT, Stamp};
use crate::values::shares::share::row_key_without_replica;

/// How many elements are compacted at a time.
const MAX_ELEMENTS_PER_COMPACTION: usize = 10_000;

/// For how many rounds other members leave redundant rows to the author of the keeper, so that one tombstone is written
/// for each row. After that any member removes them: the author may run a release that does not compact.
const MAX_ROUNDS_LEFT_TO_AUTHOR: u8 = 3;

/// An element with several rows.
struct QueuedElement {
    /// Any row that it has or had.
    row: ElementRow,
    /// In how many rounds since its last change this replica left redundant rows to the author of the keeper.
    rounds_left_to_author: u8,
}

/// Elements by the common prefix of the keys of their rows.
type QueuedElements = BTreeMap<Box<[u8]>, QueuedElement>;

/// The elements of a table that have several rows.
#[derive(Default)]
pub(super) struct ElementCompaction {
    /// How many rounds have begun.
    round: u64,
    /// Stable time at the beginning of this round.
    floor: Stamp,
    /// Above every clock that members had reported at the beginning of this round.
    end: Stamp,
    this_round: QueuedElements,
    next_round: QueuedElements,
}

impl ElementCompaction {
    /// How many rounds have begun.
    pub(super) fn round(&self) -> u64 {
        self.round
    }

    /// Whether any element has several rows.
    pub(super) fn has_work(&self) -> bool {
        !self.this_round.is_empty() || !self.next_round.is_empty()
    }

    /// Notes that `row` was put or removed, and that its element now has `rows` rows.
    pub(super) fn on_row_change(&mut self, row: &ElementRow, rows: usize) {
        let prefix = row_key_without_replica(&row.key);
        if rows > 1 {
            self.next_round.insert(prefix.into(), QueuedElement { row: row.clone(), rounds_left_to_author: 0 });
        } else {
            self.this_round.remove(prefix);
            self.next_round.remove(prefix);
        }
    }

    /// The rows that this replica has to remove now. Begins a new round when one is complete.
    pub(super) fn take_redundant_rows<'a>(
        &mut self,
        (table, writer): (&StoredTable, &mut StoreTransaction<'_>),
        rows_of: impl Fn(&ElementRow) -> &'a [LiveElementRow],
    ) -> Vec<RowKey> {
        let mut redundant = Vec::new();
        let Some(stable) = writer.confirmed_time() else { return redundant };
        let due = if self.end <= stable { MAX_ELEMENTS_PER_COMPACTION } else { 0 };
        for _ in 0..due {
            let Some((prefix, mut queued)) = self.this_round.pop_first() else { break };
            let rows = rows_of(&queued.row);
            redundant.extend(self.redundant_rows_of_element(&mut queued, rows, (table, writer)));
            // The element leaves the queue when the removals are reported.
            if rows.len() > 1 {
                self.next_round.entry(prefix).or_insert(queued);
            }
        }
        if self.this_round.is_empty() && !self.next_round.is_empty() {
            self.this_round = std::mem::take(&mut self.next_round);
            self.round += 1;
            self.floor = stable;
            self.end = Stamp::from_millis(writer.next_stamp().as_millis() + 2 * saturating_millis(MAX_CLOCK_DRIFT));
        }
        redundant
    }

    fn redundant_rows_of_element(
        &self,
        queued: &mut QueuedElement,
        rows: &[LiveElementRow],
        (table, writer): (&StoredTable, &StoreTransaction<'_>),
    ) -> Vec<RowKey> {
        // Every member has these rows by now, so no member sees the element disappear.
        let known = rows.iter().filter(|live| live.since_round < self.round).map(|live| &live.row.key);
        let mut ranked: Vec<_> = known.filter_map(|key| Some((writer.entry_meta(table, key)?, key))).collect();
        ranked.sort_unstable_by_key(|(meta, key)| (meta.rank(), *key));
        let Some((keeper, _)) = ranked.pop() else { return Vec::new() };
        ranked.retain(|(meta, _)| meta.stamp <= self.floor);
        let author = keeper.rank_author;
        let is_ours = author == writer.replica() || !writer.is_present(author);
        if !is_ours && queued.rounds_left_to_author < MAX_ROUNDS_LEFT_TO_AUTHOR {
            queued.rounds_left_to_author += u8::from(!ranked.is_empty());
            return Vec::new();
        }
        ranked.into_iter().map(|(_, key)| key.clone()).collect()
    }
}
