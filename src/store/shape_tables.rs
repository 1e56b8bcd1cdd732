//! The store's part in the tables `NAME|shape`: they arrive before the rows of `NAME`, and end with that table.
//!
//! The store does not read their rows. `src/values/shape/DESIGN.md` has the rules.

use std::collections::BTreeSet;

use super::Store;
use super::rows::row::{Row, TableName};
use super::state::core::StoreState;
use super::state::shape_wait::{follows_gap, is_within_repair_time};
use crate::crdt::Record;
use crate::id::ReplicaId;
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

impl Store {
    /// Whether this is the store of the local tables.
    pub(crate) fn is_local(&self) -> bool {
        !self.config.sends
    }

    /// Whether a missing earlier write of a delta's author may be the record without which the row is misread. That
    /// holds for the first row of an open table, and for an author's first row if a record is new or the author was
    /// just Down: it may have recorded another shape before it saw that record.
    pub(in crate::store) fn may_overtake_shape(&self, now: Now, core: &StoreState, row: &Row) -> bool {
        if !row.table.has_application_rows() || !self.is_open() || !follows_gap(row, &core.context) {
            return false;
        }
        let tables = self.tables.read().ignore_poison();
        let shapes = TableName::of_shapes(row.table.application_name()).and_then(|name| tables.get(&name));
        let Some(records) = shapes.filter(|shapes| !shapes.is_empty()) else {
            return tables.get(&row.table).is_none_or(|table| table.is_empty())
                && self.journaled_read(|| shapes.is_some());
        };
        if core.shape_wait.knows_author_of(row) {
            return false;
        }
        let time = core.clock.estimated_cluster_time(now);
        core.shape_wait.was_just_down(row.entry.dot.replica, time)
            || records
                .snapshot()
                .into_filter_map(|record| Some(record.meta().written_at()))
                .any(|at| is_within_repair_time(at, time))
    }

    /// Call this periodically.
    pub(crate) fn note_down_members(&self, now: Now, down: impl Iterator<Item = ReplicaId>) {
        let mut core = self.lock();
        let time = core.clock.estimated_cluster_time(now);
        core.shape_wait.note_down_members(time, down);
    }

    /// Whether another replica has written this record so recently that a member may lack it. Takes no lock.
    pub(crate) fn is_new_record_of_peer(&self, record: &Record, now: Now) -> bool {
        record.author() != self.replica()
            && is_within_repair_time(record.meta().written_at(), self.published_time.at(now))
    }

    /// Removes the records of the tables that are empty, and that no member has open. A durable table keeps them: a
    /// disk may still bring rows.
    pub(crate) fn remove_unused_shapes(&self, now: Now) {
        let mut tables = self.all_tables();
        tables.retain(|table| !table.name().is_reserved() && !table.is_empty());
        let (shapes, others): (Vec<_>, Vec<_>) = tables.iter().partition(|table| table.name().is_shape_table());
        let with_rows: BTreeSet<_> = others.iter().map(|table| table.name().application_name()).collect();
        self.lock().sweep_shape_wait(&with_rows);
        let mut open = None;
        for table in shapes {
            let name = table.name().application_name();
            if with_rows.contains(name)
                || self.is_durable(name)
                || open
                    .get_or_insert_with(|| BTreeSet::from_iter(self.declared_tables().map(|(_, table)| table)))
                    .contains(name)
            {
                continue;
            }
            for (key, _) in table.snapshot().iter() {
                // It fails if this node is leaving. Each other member removes the row too.
                let _ = self.remove_from_table(now, table, &key);
            }
        }
    }
}

impl StoreState {
    /// See [`ShapeWait::take_unblocked_by`](super::state::shape_wait::ShapeWait::take_unblocked_by).
    pub(in crate::store) fn take_early_rows_unblocked_by(&mut self, deltas: &[Row]) -> Vec<Row> {
        self.shape_wait.take_unblocked_by(deltas, &self.context)
    }

    /// Keeps only the notes of members, for these tables.
    fn sweep_shape_wait(&mut self, tables: &BTreeSet<&str>) {
        self.shape_wait
            .sweep(|table, author| self.roster.contains(&author) && tables.contains(table.application_name()));
    }
}
