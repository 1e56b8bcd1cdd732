//! An export: a snapshot of tables, and its rows in the order of the file.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::Arc;

use super::format::{BackupSummary, BackupWriter};
use crate::store::{Record, Row, RowsSnapshot, Store, TableName};
use crate::time::{Now, Stamp, Timeline, WallTime};
use crate::values::shares::backup_shares::{are_shares_of_one_key, has_lineage, without_obsolete_shares};

/// Tables at one instant, which are not written yet.
pub(crate) struct Export {
    cluster: String,
    at: WallTime,
    timeline: Arc<Timeline>,
    lead: Stamp,
    tables: Vec<(TableName, RowsSnapshot)>,
    /// The names that the application gave to the wanted tables; empty for all.
    names: BTreeSet<Vec<u8>>,
}

impl Export {
    /// Takes a snapshot of the tables with these names, or of all. Fails with a name that the store does not know.
    pub(crate) fn new<'a>(store: &Store, now: Now, cluster: String, names: &[&'a str]) -> Result<Self, &'a str> {
        let at = store.time_of_day(now);
        let mut tables = store.snapshot_for_backup();
        let is_named = |table: &TableName, name: &str| table.application_name() == name;
        let knows = |name: &str| {
            tables.iter().any(|(table, rows)| match table.is_reserved() {
                true => rows.get(name.as_bytes()).is_some(),
                false => is_named(table, name),
            })
        };
        if let Some(unknown) = names.iter().find(|name| !knows(name)) {
            return Err(unknown);
        }
        if !names.is_empty() {
            tables.retain(|(table, _)| table.is_reserved() || names.iter().any(|name| is_named(table, name)));
        }
        Ok(Self {
            cluster,
            at,
            timeline: store.timeline(),
            lead: store.lead(now),
            tables,
            names: names.iter().map(|name| name.as_bytes().to_vec()).collect(),
        })
    }

    /// Writes the backup. Each table is released when it is written.
    pub(crate) fn write(self, to: impl Write) -> io::Result<BackupSummary> {
        let Self { cluster, at, timeline, lead, tables, names } = self;
        let is_wanted = |row: &Row| names.is_empty() || row.backed_up_table().is_some_and(|name| names.contains(name));
        let mut writer = BackupWriter::begin(to, cluster, at)?;
        for (table, snapshot) in tables {
            let row = |record: &Record| {
                let expires = record.meta().expiry(&timeline).map(|end| Stamp(end.0.saturating_sub(lead.0)));
                Row::from_record(table.clone(), record).with_expiry(expires)
            };
            if has_lineage(&table) {
                let mut rows = sorted_live_records(snapshot).into_iter().map(|record| row(&record)).peekable();
                while let Some(first) = rows.next() {
                    let mut shares = vec![first.clone()];
                    shares.extend(std::iter::from_fn(|| rows.next_if(|next| are_shares_of_one_key(&first, next))));
                    writer.write_together(without_obsolete_shares(&[], &shares))?;
                }
            } else {
                let mut rows = snapshot.into_filter_map(|record| Some(row(record)).filter(is_wanted));
                rows.try_for_each(|row| writer.write_together([row]))?;
            }
        }
        writer.finish()
    }
}

/// The records that have a value, ordered by key. This takes one pointer for each.
pub(super) fn sorted_live_records(rows: RowsSnapshot) -> Vec<Record> {
    let mut records: Vec<_> = rows.into_filter_map(|record| record.value().map(|_| record.clone())).collect();
    records.sort_unstable_by(|one, other| one.key().cmp(other.key()));
    records
}
