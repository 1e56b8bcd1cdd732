//! Makes one table of the store equal to its rows in a backup, and counts the differences.

use std::collections::BTreeSet;
use std::ops::Range;

use xxhash_rust::xxh3::xxh3_64;

use super::held_rows::HeldRows;
use super::restore_report::RestoreCounts;
use crate::store::{Record, Row, Store, StoreTransaction, StoredTable};
use crate::time::{Now, Stamp};
use crate::values::decode_value;
use crate::values::entity_state::pending_effects::PAUSED_QUEUES_TABLE;
use crate::values::shares::backup_shares::{entry_key, has_elements, has_lineage};
use crate::values::shares::restored_shares::{RestoreWriteError, comparable_value, restore_shares};

/// How many held rows one step of the removals looks at.
const REMOVAL_STEP_ROWS: usize = 2_048;

/// Where one step of a restore writes.
#[derive(Clone, Copy)]
pub(super) struct RestoreTarget<'a> {
    pub(super) store: &'a Store,
    pub(super) now: Now,
    pub(super) is_preview: bool,
}

/// One table during a restore.
pub(super) struct TableRestore {
    pub(super) counts: RestoreCounts,
    held: HeldRows,
    /// For each held row, whether the restore has replaced it.
    is_replaced: Vec<bool>,
    /// The hashes of the counted elements. An element has a row for each replica that added it, anywhere in the backup.
    counted_elements: BTreeSet<u64>,
    /// The position of the next held row that may have to be removed.
    next_removal: usize,
}

impl TableRestore {
    pub(super) fn new(held: HeldRows) -> Self {
        // A restore never resumes a queue.
        let is_replaced = vec![held.table.as_str() == PAUSED_QUEUES_TABLE; held.records.len()];
        Self { counts: RestoreCounts::default(), held, is_replaced, counted_elements: BTreeSet::new(), next_removal: 0 }
    }

    /// Writes one row of the backup, or all shares of a key, unless they have expired by `time`.
    pub(super) fn write(
        &mut self,
        target: RestoreTarget<'_>,
        rows: &[Row],
        time: Stamp,
    ) -> Result<(), RestoreWriteError> {
        let mut rows = rows.to_vec();
        rows.retain(|row| row.entry.expires.is_none_or(|end| end > time));
        let Some(row) = rows.first() else {
            self.counts.expired += 1;
            return Ok(());
        };
        let positions = self.held.positions_of_entry(&row.key);
        if has_lineage(&row.table) {
            self.replace_shares(target, positions, &rows)
        } else {
            self.put_row(target, positions, row)
        }
    }

    /// Removes some of the rows that the backup lacks. Returns whether none is left.
    pub(super) fn remove_some_others(&mut self, target: RestoreTarget<'_>) -> Result<bool, RestoreWriteError> {
        let end = self.held.records.len().min(self.next_removal + REMOVAL_STEP_ROWS);
        while self.next_removal < end {
            if self.is_replaced[self.next_removal] {
                self.next_removal += 1;
                continue;
            }
            let positions = self.held.positions_of_entry(self.held.records[self.next_removal].key());
            self.next_removal = positions.end;
            if has_lineage(&self.held.table) {
                self.replace_shares(target, positions, &[])?;
            } else {
                self.remove_rows(target, positions)?;
            }
        }
        Ok(self.next_removal == self.held.records.len())
    }

    /// An equal row is written too: a node that is away may have removed it.
    fn put_row(
        &mut self,
        target: RestoreTarget<'_>,
        positions: Range<usize>,
        row: &Row,
    ) -> Result<(), RestoreWriteError> {
        let value = row.entry.value.as_deref().unwrap_or_default();
        if row.table.as_str() == PAUSED_QUEUES_TABLE && decode_value(value) == Ok(false) {
            return Ok(());
        }
        let held_value = self.held.records[positions.clone()].iter().find_map(Record::value);
        if !has_elements(&row.table) {
            self.counts.count(held_value, Some(value));
        } else if self.counted_elements.insert(xxh3_64(entry_key(&row.table, &row.key))) {
            self.counts.count(held_value.and(Some(())), Some(()));
        }
        for position in positions.clone() {
            self.is_replaced[position] |= self.held.records[position].key() == &*row.key;
        }
        self.transact(target, positions, |table, writer, _| {
            writer.put_beyond_quota(table, &row.key, value, row.entry.expires)?;
            Ok(())
        })
    }

    fn remove_rows(&mut self, target: RestoreTarget<'_>, positions: Range<usize>) -> Result<(), RestoreWriteError> {
        let entry = entry_key(&self.held.table, self.held.records[positions.start].key());
        if !self.counted_elements.contains(&xxh3_64(entry)) {
            self.counts.removed += 1;
        }
        let others: Vec<_> = positions.clone().filter(|position| !self.is_replaced[*position]).collect();
        self.transact(target, positions, |table, writer, held| {
            for position in others {
                writer.remove(table, held.records[position].key())?;
            }
            Ok(())
        })
    }

    fn replace_shares(
        &mut self,
        target: RestoreTarget<'_>,
        positions: Range<usize>,
        wanted: &[Row],
    ) -> Result<(), RestoreWriteError> {
        let held = self.held.rows(positions.clone());
        self.counts.count(comparable_value(&held), comparable_value(wanted));
        self.is_replaced[positions.clone()].fill(true);
        self.transact(target, positions, |table, writer, _| restore_shares(table, writer, held, wanted))
    }

    /// Runs a write that changes the held rows at these positions, unless this is a preview.
    fn transact(
        &mut self,
        target: RestoreTarget<'_>,
        positions: Range<usize>,
        write: impl FnOnce(&StoredTable, &mut StoreTransaction<'_>, &HeldRows) -> Result<(), RestoreWriteError>,
    ) -> Result<(), RestoreWriteError> {
        if target.is_preview {
            return Ok(());
        }
        let table = target.store.table(&self.held.table);
        target.store.transact(target.now, |writer| write(&table, writer, &self.held))?;
        self.held.refresh(&table, positions);
        Ok(())
    }
}
