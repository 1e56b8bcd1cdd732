//! How much memory the rows of a backup need beside those that the store holds. The estimate is rather too high.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::store::{Row, Store, StoredTable, TableName};
use crate::values::shares::backup_shares::{has_elements, has_lineage};

/// What a new row takes beside its key and its value: its header, and its place in a map that grows.
const ROW_OVERHEAD_BYTES: u64 = 128;

/// What the index of an open table takes for a key that has one share.
const SHARE_INDEX_BYTES: u64 = 768;

/// An entry in the index of the rows that expire, or in that of the tombstones.
const TIME_INDEX_BYTES: u64 = 96;

/// What a held row takes while it is compared and replaced.
const HELD_ROW_BYTES: u64 = 32;

/// The memory that the rows so far need.
pub(crate) struct MemoryEstimate {
    /// The tables of the store, each with the number of its rows that the backup has not shown.
    held: BTreeMap<TableName, (Arc<StoredTable>, u64)>,
    bytes: u64,
}

impl MemoryEstimate {
    pub(super) fn new(store: &Store) -> Self {
        let mut held = BTreeMap::new();
        for table in store.all_tables() {
            let rows = table.len() as u64;
            held.insert(table.name().clone(), (table, rows));
        }
        Self { held, bytes: 0 }
    }

    pub(super) fn add(&mut self, row: &Row) {
        let value_bytes = row.entry.value.as_deref().map_or(0, <[u8]>::len);
        if let Some((table, other_rows)) = self.held.get_mut(&row.table)
            && let Some(held) = table.get(&row.key)
        {
            *other_rows = other_rows.saturating_sub(1);
            self.bytes += HELD_ROW_BYTES + value_bytes.saturating_sub(held.len()) as u64;
            return;
        }
        self.bytes += ROW_OVERHEAD_BYTES + (row.key.len() + value_bytes) as u64;
        if has_lineage(&row.table) || has_elements(&row.table) {
            self.bytes += SHARE_INDEX_BYTES;
        }
        if row.entry.expires.is_some() {
            self.bytes += TIME_INDEX_BYTES;
        }
    }

    /// Adds tombstones for those rows of these tables that the backup lacks.
    pub(super) fn add_removals(&mut self, tables: &BTreeSet<Vec<u8>>) {
        for (name, (_, other_rows)) in &self.held {
            if tables.contains(name.application_name().as_bytes()) {
                self.bytes += other_rows * (HELD_ROW_BYTES + TIME_INDEX_BYTES);
            }
        }
    }

    /// The estimate, with a quarter more for the queues to the members and to the disk.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes + self.bytes / 4
    }
}

/// The memory of the rows that a store holds, by the same measure.
pub(crate) fn memory_of_rows(store: &Store) -> u64 {
    let mut bytes = 0;
    for table in store.all_tables() {
        let has_index = has_lineage(table.name()) || has_elements(table.name());
        let overhead = ROW_OVERHEAD_BYTES + if has_index { SHARE_INDEX_BYTES } else { 0 };
        bytes += table.bytes() + table.len() as u64 * overhead;
    }
    bytes
}
