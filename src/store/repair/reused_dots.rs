//! Finds dots that were used twice, as by a machine that was reset to a snapshot.
//!
//! In a durable table, a row whose dot is known, but which is not held, counts as removed. But if another entry has
//! that dot, the context knows the other write. Then it says nothing about any row of that author.

use crate::crdt::{Dot, Record};
use crate::sabotage::{Rule, is_broken};
use crate::store::Store;
use crate::store::rows::row::Row;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::time::Now;

impl Store {
    /// Notes the authors of the rows that look removed, and share their dots with entries here. Returns whether this
    /// replica is such an author.
    pub(super) fn detect_reused_dots(&self, now: Now, rows: &[Row]) -> bool {
        let mut core = self.lock();
        for row in rows {
            self.detect_reused_dot(&mut core, now, row);
        }
        core.authors_with_reused_dots.contains(&core.replica)
    }

    pub(in crate::store) fn detect_reused_dot(&self, core: &mut StoreState, now: Now, row: &Row) {
        let dot = row.entry.dot;
        let looks_removed = core.context.contains(dot)
            && core.was_collected(now, row)
            && core.is_acceptable_row(row)
            && HashedTableKey::new(&self.table(&row.table), &row.key).is_outranked_by(&row.entry)
            && !is_broken(Rule::ReusedDotsJudge);
        if looks_removed && core.held_dots.get_or_insert_with(|| self.sorted_dots()).binary_search(&dot).is_ok() {
            core.authors_with_reused_dots.insert(dot.replica);
        }
    }

    fn sorted_dots(&self) -> Vec<Dot> {
        let mut dots = Vec::new();
        for table in self.all_tables() {
            for shard in table.snapshot_shards() {
                dots.extend(shard.iter().map(Record::dot));
            }
        }
        dots.sort_unstable();
        dots
    }
}
