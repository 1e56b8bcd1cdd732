//! The rows that a table held at one instant, ordered by key.
//!
//! The store cannot list the shares of a key unless the application has opened the table.

use std::ops::Range;

use super::export::sorted_live_records;
use crate::store::{Record, Row, Store, StoredTable, TableName};
use crate::values::shares::backup_shares::entry_key;

/// The live rows of a table.
pub(super) struct HeldRows {
    pub(super) table: TableName,
    /// The rows of one [entry](entry_key) are adjacent.
    pub(super) records: Vec<Record>,
}

impl HeldRows {
    pub(super) fn new(store: &Store, table: &StoredTable) -> Self {
        Self { table: table.name().clone(), records: sorted_live_records(store.consistent_snapshot(table)) }
    }

    /// Where the rows are that belong to the same entry as this row key.
    pub(super) fn positions_of_entry(&self, row_key: &[u8]) -> Range<usize> {
        let entry = entry_key(&self.table, row_key);
        let is_same = |record: &&Record| entry_key(&self.table, record.key()) == entry;
        let position = self.records.partition_point(|record| record.key() < row_key);
        let before = self.records[..position].iter().rev().take_while(is_same).count();
        let after = self.records[position..].iter().take_while(is_same).count();
        position - before..position + after
    }

    pub(super) fn rows(&self, positions: Range<usize>) -> Vec<Row> {
        self.records[positions].iter().map(|record| Row::from_record(self.table.clone(), record)).collect()
    }

    /// Takes the present records of these rows, which releases the memory of the replaced ones.
    pub(super) fn refresh(&mut self, table: &StoredTable, positions: Range<usize>) {
        for record in &mut self.records[positions] {
            if let Some(present) = table.record(record.key()) {
                *record = present;
            }
        }
    }
}
