//! The rows of a backup as an import and a restore get them: the whole file is checked, and then read again.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Seek, SeekFrom};

use super::error::BackupError;
use super::format::{BackupReader, BackupSummary};
use super::memory::MemoryEstimate;
use crate::store::{Row, Store, TableName};
use crate::time::{Now, Stamp, is_clock_set};
use crate::values::shape::ShapeRecord;
use crate::values::shares::backup_shares::are_shares_of_one_key;

/// The chosen tables of a backup that has passed the check.
pub(crate) struct BackupSource<R> {
    /// Of the whole backup.
    pub(crate) summary: BackupSummary,
    pub(crate) memory: MemoryEstimate,
    /// The names that the application gave to those chosen tables that the backup holds.
    pub(super) tables: BTreeSet<Vec<u8>>,
    /// The records of the chosen tables, by their table of shapes.
    pub(crate) shapes: BTreeMap<TableName, Vec<ShapeRecord>>,
    /// `None` after the last block.
    reader: Option<BackupReader<R>>,
    /// Rows that wait for the next call. The next block may have more shares of the last key.
    unfinished: Vec<Row>,
}

impl<R: Read + Seek> BackupSource<R> {
    /// Checks the backup from the reader's position to its end. Chooses the tables with these names, or all.
    pub(crate) fn open(mut reader: R, names: &[String], store: &Store) -> Result<Self, BackupError> {
        let start = reader.stream_position()?;
        let mut check = BackupReader::open(&mut reader)?;
        let mut memory = MemoryEstimate::new(store);
        let mut tables = BTreeSet::new();
        let mut shapes = BTreeMap::<_, Vec<_>>::new();
        while let Some(rows) = check.next_rows()? {
            for row in &rows {
                let Some(table) = row.backed_up_table() else { continue };
                if !tables.contains(table) {
                    if !names.is_empty() && !names.iter().any(|name| name.as_bytes() == table) {
                        continue;
                    }
                    tables.insert(table.to_vec());
                }
                memory.add(row);
                if row.table.is_shape_table() {
                    let record = row.entry.value.as_deref().and_then(ShapeRecord::decode);
                    shapes.entry(row.table.clone()).or_default().extend(record);
                }
            }
        }
        let summary = check.into_summary();
        reader.seek(SeekFrom::Start(start))?;
        Ok(Self { summary, memory, tables, shapes, reader: Some(BackupReader::open(reader)?), unfinished: Vec::new() })
    }

    pub(crate) fn has_table(&self, name: &str) -> bool {
        self.tables.contains(name.as_bytes())
    }

    /// About one block of rows, with all shares of each key; `None` after the last. The declarations of durable tables
    /// come alone, so that they apply before the first write. Expiries are in the stamp time of the store.
    pub(super) fn next_rows(&mut self, store: &Store, now: Now) -> Result<Option<Vec<Row>>, BackupError> {
        let (from, to) = self.expiry_origins(store, now);
        let Some(reader) = &mut self.reader else { return Ok(None) };
        let mut rows = std::mem::take(&mut self.unfinished);
        let Some(block) = reader.next_rows()? else {
            self.reader = None;
            return Ok(Some(rows));
        };
        for row in block {
            if row.backed_up_table().is_some_and(|table| self.tables.contains(table)) {
                let expires = row.entry.expires.map(|end| end.0.saturating_add(to.0).saturating_sub(from.0));
                let expires = expires.map(|end| Stamp(end).min(Row::MAX_STAMP));
                rows.push(row.with_expiry(expires));
            }
        }
        let declarations = rows.iter().take_while(|row| row.table.is_reserved() && !row.is_creation_record()).count();
        let of_last_key = rows.chunk_by(are_shares_of_one_key).next_back().map_or(0, <[Row]>::len);
        let complete = if declarations > 0 { declarations } else { rows.len() - of_last_key };
        self.unfinished = rows.split_off(complete);
        Ok(Some(rows))
    }

    /// One instant, by the clock of the backup and by the stamp time of the store.
    fn expiry_origins(&self, store: &Store, now: Now) -> (Stamp, Stamp) {
        let exported_ms = self.summary.at.as_millis();
        let is_comparable = is_clock_set(exported_ms) == is_clock_set(store.time_of_day(now).as_millis());
        if is_comparable {
            return (Stamp::default(), store.lead(now));
        }
        // A clock that was not set says nothing about the age of the backup, so each ttl keeps its rest.
        (Stamp::from_millis(exported_ms), Stamp::from_millis(store.estimated(now).as_millis()))
    }
}
