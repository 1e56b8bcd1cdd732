//! A restore in steps: writes the rows of a backup anew, and then removes the other rows of its tables.
//!
//! These are ordinary writes, so members of every release take them, and a recording holds them like those of the
//! application. A preview takes the same steps without the writes.

use std::collections::BTreeMap;
use std::io::{Read, Seek};
use std::sync::Arc;

use super::error::BackupError;
use super::held_rows::HeldRows;
use super::restore_report::{RestoreCounts, RestoreReport};
use super::restore_table::{RestoreTarget, TableRestore};
use super::source::BackupSource;
use crate::store::{Row, Store, TableName};
use crate::time::Now;
use crate::values::shares::backup_shares::are_shares_of_one_key;
use crate::values::shares::restored_shares::RestoreWriteError;

/// A restore or a preview that is under way.
pub(crate) struct BackupRestore<R> {
    pub(crate) source: BackupSource<R>,
    store: Arc<Store>,
    pub(crate) is_preview: bool,
    /// The tables of the store that are not complete yet. One name of the application may have several.
    tables: BTreeMap<TableName, TableRestore>,
    counts: BTreeMap<String, RestoreCounts>,
    /// They come last, so that a server that waits for its record sees the whole table.
    creation_records: Vec<Row>,
}

impl<R: Read + Seek> BackupRestore<R> {
    /// Notes which rows the chosen tables hold now. Only those can be removed.
    pub(crate) fn new(mut source: BackupSource<R>, store: Arc<Store>, is_preview: bool) -> Self {
        source.memory.add_removals(&source.tables);
        let mut tables = BTreeMap::new();
        for table in store.all_tables() {
            // A backup of release 0.1.6 has no records. Those of the table may still explain its rows.
            let is_replaced = table.name().has_application_rows() || source.shapes.contains_key(table.name());
            if is_replaced && source.has_table(table.name().application_name()) {
                tables.insert(table.name().clone(), TableRestore::new(HeldRows::new(&store, &table)));
            }
        }
        let mut counts = BTreeMap::new();
        for name in &source.tables {
            counts.insert(String::from_utf8_lossy(name).into_owned(), RestoreCounts::default());
        }
        Self { source, store, is_preview, tables, counts, creation_records: Vec::new() }
    }

    /// Takes the next step. Returns rows of the system that the engine has to import; `None` after the last step.
    pub(crate) fn step<E: From<BackupError>>(
        &mut self,
        now: Now,
        write_error: fn(RestoreWriteError) -> E,
    ) -> Result<Option<Vec<Row>>, E> {
        if let Some(rows) = self.source.next_rows(&self.store, now)? {
            return Ok(Some(self.write_rows(now, &rows).map_err(write_error)?));
        }
        if let Some(mut first) = self.tables.first_entry() {
            let target = RestoreTarget { store: &self.store, now, is_preview: self.is_preview };
            if first.get_mut().remove_some_others(target).map_err(write_error)? {
                let (name, table) = first.remove_entry();
                if name.has_application_rows() {
                    self.counts.entry(name.application_name().to_owned()).or_default().add_counts(table.counts);
                }
            }
            return Ok(Some(Vec::new()));
        }
        if self.creation_records.is_empty() {
            return Ok(None);
        }
        Ok(Some(std::mem::take(&mut self.creation_records)))
    }

    pub(crate) fn into_report(self) -> RestoreReport {
        RestoreReport { backup: self.source.summary, tables: self.counts }
    }

    /// Returns the declarations of durable tables among the rows.
    fn write_rows(&mut self, now: Now, rows: &[Row]) -> Result<Vec<Row>, RestoreWriteError> {
        let target = RestoreTarget { store: &self.store, now, is_preview: self.is_preview };
        let time = self.store.estimated(now);
        let mut declarations = Vec::new();
        for rows in rows.chunk_by(are_shares_of_one_key) {
            let name = &rows[0].table;
            if rows[0].is_creation_record() {
                self.creation_records.extend_from_slice(rows);
            } else if name.is_reserved() {
                declarations.extend_from_slice(rows);
            } else {
                let empty = || TableRestore::new(HeldRows { table: name.clone(), records: Vec::new() });
                self.tables.entry(name.clone()).or_insert_with(empty).write(target, rows, time)?;
            }
        }
        Ok(declarations)
    }
}
