//! The store's part in the tables `NAME|shape`: they arrive before the rows of `NAME`, and end with that table.
//!
//! The store does not read their rows. `src/values/shape/DESIGN.md` has the rules.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::Store;
use super::rows::row::{Row, TableName};
use super::state::core::StoreState;
use crate::crdt::Record;
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

/// For how long a record may still be missing on a member that has lost its datagram, in milliseconds.
const RECORD_REPAIR_TIME_MS: u64 = 10_000;

/// If more deltas wait for an earlier one, that was lost rather than overtaken. They are left to repair.
const MAX_EARLY_ROWS: usize = 128;

impl Store {
    /// Whether every member, also each that is Down, runs release 0.2 or a later one. False until this node has joined.
    pub(crate) fn are_members_upgraded(&self) -> bool {
        self.are_members_upgraded.load(Ordering::Acquire)
    }

    /// The same, for a holder that must not keep the rows in memory.
    pub(crate) fn members_upgraded_flag(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.are_members_upgraded)
    }

    /// Whether this is the store of the local tables.
    pub(crate) fn is_local(&self) -> bool {
        !self.config.sends
    }

    pub(crate) fn set_members_upgraded(&self, are_upgraded: bool) {
        self.are_members_upgraded.store(are_upgraded, Ordering::Release);
    }

    /// Whether a delta would be the first row of an open table, or the first there of its author, while an earlier
    /// write of that author is missing. That write may be the record without which the row is misread.
    pub(in crate::store) fn may_overtake_shape(&self, core: &StoreState, row: &Row) -> bool {
        if !row.table.has_application_rows() || !self.are_members_upgraded() {
            return false;
        }
        let first_seq = row.replaced_seqs.iter().copied().fold(row.entry.dot.seq, u64::min);
        if first_seq <= core.context.contiguous_seq(row.entry.dot.replica) + 1 {
            return false;
        }
        let tables = self.tables.read().ignore_poison();
        let shapes = TableName::of_shapes(row.table.application_name()).and_then(|name| tables.get(&name));
        let is_first_row = tables.get(&row.table).is_none_or(|table| table.is_empty())
            && shapes.is_none_or(|shapes| shapes.is_empty());
        let is_first_of_author = !core.authors_of_tables.contains(&(row.table.clone(), row.entry.dot.replica));
        (is_first_row || is_first_of_author) && self.journaled_read(|| shapes.is_some())
    }

    /// The deltas that have waited for an earlier write, in the order of their writes.
    pub(in crate::store) fn take_early_rows(&self) -> Vec<Row> {
        let mut rows = std::mem::take(&mut self.lock().early_rows);
        if rows.len() > MAX_EARLY_ROWS {
            return Vec::new();
        }
        rows.sort_unstable_by_key(|row| row.entry.dot);
        rows
    }

    /// Whether another replica has written this record so recently that a member may lack it. Takes no lock.
    pub(crate) fn is_new_record_of_peer(&self, record: &Record, now: Now) -> bool {
        let repaired_at = record.meta().written_at().as_millis() + RECORD_REPAIR_TIME_MS;
        record.author() != self.replica() && self.published_time.at(now).as_millis() < repaired_at
    }

    /// Removes the records of the tables that are empty, and that no member has open. A durable table keeps them: a
    /// disk may still bring rows.
    pub(crate) fn remove_unused_shapes(&self, now: Now) {
        let mut tables = self.all_tables();
        tables.retain(|table| !table.name().is_reserved() && !table.is_empty());
        let (shapes, others): (Vec<_>, Vec<_>) = tables.iter().partition(|table| table.name().is_shape_table());
        let with_rows: BTreeSet<_> = others.iter().map(|table| table.name().application_name()).collect();
        self.lock().forget_authors_except(&with_rows);
        drop(self.take_early_rows());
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
    /// Notes that a row is merged, and so all records that its author wrote before.
    pub(in crate::store) fn note_author_of(&mut self, row: &Row) {
        if row.table.has_application_rows() {
            self.authors_of_tables.insert((row.table.clone(), row.entry.dot.replica));
        }
    }

    /// Keeps only the notes of members, for these tables.
    fn forget_authors_except(&mut self, tables: &BTreeSet<&str>) {
        let Self { authors_of_tables, roster, .. } = self;
        authors_of_tables
            .retain(|(table, author)| roster.contains(author) && tables.contains(table.application_name()));
    }
}
