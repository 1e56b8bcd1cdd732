//! An import: the rows of a backup in batches for the engine.
//!
//! The engine compares single rows by their times. The shares of a key are compared here.

use std::io::{Read, Seek};
use std::sync::Arc;
use std::time::Duration;

use super::error::BackupError;
use super::held_rows::HeldRows;
use super::source::BackupSource;
use crate::store::{GRACE, ImportCounts, Row, Store};
use crate::time::Now;
use crate::values::shares::backup_shares::{
    SkippedState, are_shares_of_one_key, has_lineage, shares_to_import, skipped_states, take_removal_records,
};

/// A backup counts as old this long before the end of the grace, because an import takes time.
const GRACE_MARGIN: Duration = Duration::from_secs(3_600);

/// An import that is under way.
pub(crate) struct Import<R> {
    /// The rows that the batches have left out.
    pub(crate) skipped: ImportCounts,
    /// The caller takes these after each batch.
    pub(crate) skipped_states: Vec<SkippedState>,
    source: BackupSource<R>,
    store: Arc<Store>,
    is_old: bool,
    /// The last table with lineage, as the store held it before its import.
    held: Option<HeldRows>,
}

impl<R: Read + Seek> Import<R> {
    pub(crate) fn new(source: BackupSource<R>, store: Arc<Store>, now: Now) -> Self {
        let age = store.time_of_day(now).since(source.summary.at);
        Self {
            skipped: ImportCounts::default(),
            skipped_states: Vec::new(),
            source,
            store,
            is_old: age + GRACE_MARGIN > GRACE,
            held: None,
        }
    }

    /// The next rows for the engine; `None` after the last.
    pub(crate) fn next_batch(&mut self, now: Now) -> Result<Option<Vec<Row>>, BackupError> {
        let Some(rows) = self.source.next_rows(&self.store, now)? else { return Ok(None) };
        let mut batch = Vec::with_capacity(rows.len());
        for rows in rows.chunk_by(are_shares_of_one_key) {
            if has_lineage(&rows[0].table) {
                let mut held = self.held_shares_of_same_key(&rows[0]);
                let records = take_removal_records(&mut held);
                let shares = shares_to_import(&held, rows, self.is_old, &mut self.skipped);
                self.skipped_states.extend(skipped_states(&held, rows, &shares));
                if shares.is_empty() {
                    continue;
                }
                for record in records {
                    // A store that refuses this refuses the batch too.
                    let _ = self.store.remove(now, &record.table, &record.key);
                }
                batch.extend(shares);
            } else {
                batch.extend_from_slice(rows);
            }
        }
        Ok(Some(batch))
    }

    fn held_shares_of_same_key(&mut self, share: &Row) -> Vec<Row> {
        self.held.take_if(|held| held.table != share.table);
        let held = self.held.get_or_insert_with(|| HeldRows::new(&self.store, &self.store.table(&share.table)));
        held.rows(held.positions_of_entry(&share.key))
    }
}
