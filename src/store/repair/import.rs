//! The store's part in a backup: a snapshot of tables, and the merge of imported rows.
//!
//! An imported row keeps its expiry, and gets a new dot and a new stamp of this replica. With its former dot, members
//! would drop it as known, and a [durable](crate::store::state::durable) table would judge it as removed.
//!
//! It ranks just above the time up to which tombstones were collected here, because a member or a disk may still hold
//! one of them. Every member's newer rows of that time are known here, so the higher rank replaces none of them.

use std::collections::BTreeSet;
use std::ops::AddAssign;

use serde::{Deserialize, Serialize};

use crate::crdt::EntryMeta;
use crate::store::rows::changes::Origin;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::durable::{CREATION_RECORDS, DURABLE_TABLES, application_table};
use crate::store::{Record, Row, RowsSnapshot, Store, StoreWriteError, StoredTable, TableName};
use crate::time::{Now, Stamp};

/// The numbers of rows that an [import](crate::Cluster::import) of a backup applied or skipped.
///
/// The numbers count stored rows: each element of a set is one row, and so is each process's contribution to a counter.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ImportCounts {
    /// The number of rows that were imported.
    pub imported: u64,
    /// The number of rows skipped because the node already holds the same write or a newer one.
    pub not_newer: u64,
    /// The number of rows skipped because they were removed, and the node still holds their tombstones.
    pub removed: u64,
    /// The number of rows skipped because their TTL has expired.
    pub expired: u64,
    /// The number of counters skipped entirely, because their current value may already include the backed-up counts.
    pub skipped_counters: u64,
    /// The number of saved entity states that were not newer than the current state, and were retained as [conflicting
    /// versions](crate::Cluster::kept_versions).
    #[serde(default)]
    pub kept_states: u64,
}

impl AddAssign for ImportCounts {
    fn add_assign(&mut self, other: Self) {
        self.imported += other.imported;
        self.not_newer += other.not_newer;
        self.removed += other.removed;
        self.expired += other.expired;
        self.skipped_counters += other.skipped_counters;
        self.kept_states += other.kept_states;
    }
}

impl std::fmt::Display for ImportCounts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { imported, not_newer, removed, expired, skipped_counters, kept_states } = self;
        write!(f, "rows imported: {imported}, not newer: {not_newer}, removed: {removed}, expired: {expired}; ")?;
        write!(f, "counters skipped: {skipped_counters}")?;
        if *kept_states > 0 {
            write!(f, "; skipped entity states, retained as conflicting versions in entity:NAME/kept: {kept_states}")?;
        }
        Ok(())
    }
}

impl Row {
    /// The name of the application's table that this row belongs to or describes; `None` if no backup holds the row.
    pub(crate) fn backed_up_table(&self) -> Option<&[u8]> {
        let is_declaration = self.table.as_str() == DURABLE_TABLES;
        let name = if is_declaration { Some(&*self.key) } else { application_table(&self.table, &self.key) };
        name.filter(|_| self.is_valid() && !self.entry.is_tombstone())
    }

    /// This row with another expiry. A backup holds times of day, and a store holds stamp times.
    pub(crate) fn with_expiry(self, expires: Option<Stamp>) -> Self {
        if expires == self.entry.expires {
            return self;
        }
        let meta = EntryMeta { expires, ..self.entry.meta() };
        Self::from_owned_record(
            self.table,
            Record::new(&self.key, meta, self.entry.value.as_deref().unwrap_or_default()),
        )
    }

    /// Whether this row says that a server has created its table.
    pub(crate) fn is_creation_record(&self) -> bool {
        self.table.as_str() == CREATION_RECORDS
    }
}

impl Store {
    /// The tables of a backup at one instant, in the order of their import: the declarations of durable tables, the
    /// shapes and the rows of the application's tables, and the creation records.
    pub(crate) fn snapshot_for_backup(&self) -> Vec<(TableName, RowsSnapshot)> {
        let _core = self.lock();
        let tables = self.all_tables();
        let named = |name| tables.iter().filter(move |table| table.name().as_str() == name);
        let of_application = tables.iter().filter(|table| table.name().has_application_rows());
        let with_rows = of_application.clone().filter(|table| !table.is_empty());
        let shape_names = with_rows.filter_map(|table| TableName::of_shapes(table.name().application_name()));
        let shape_names: BTreeSet<String> = shape_names.map(|name| name.as_str().to_owned()).collect();
        let shapes = tables.iter().filter(|table| shape_names.contains(table.name().as_str()));
        let ordered = named(DURABLE_TABLES).chain(shapes).chain(of_application).chain(named(CREATION_RECORDS));
        ordered.map(|table| (table.name().clone(), table.snapshot())).collect()
    }

    /// Merges rows of one table from a backup, as one write. The rows must be valid.
    pub(crate) fn import(&self, now: Now, rows: &[Row], counts: &mut ImportCounts) -> Result<(), StoreWriteError> {
        let Some(table) = rows.first().map(|row| self.table(&row.table)) else { return Ok(()) };
        // Rows of the system are not counted.
        let counts = if table.name().has_application_rows() { counts } else { &mut ImportCounts::default() };
        self.run_local_write(now, |core| {
            ((), rows.iter().filter_map(|row| core.import_row(now, &table, row, counts)).collect::<Vec<_>>())
        })
    }
}

impl StoreState {
    /// Returns the row to send, if it is taken.
    fn import_row(&mut self, now: Now, table: &StoredTable, row: &Row, counts: &mut ImportCounts) -> Option<Row> {
        let slot = HashedTableKey::new(table, &row.key);
        let former = row.entry.meta();
        let held = slot.meta();
        let mut ranked = former.imported_above(self.gc_floor.max(held.map(|held| held.rank_time).unwrap_or_default()));
        if ranked.rank_time > Row::MAX_RANK {
            ranked = former;
        }
        // A row of the system only has to exist.
        let stays = |held: &EntryMeta| {
            if table.name().is_shape_table() {
                return !held.is_tombstone || held.rank() >= ranked.rank();
            }
            held.written_at() >= former.written_at() || held.rank() >= ranked.rank() || table.name().is_reserved()
        };
        if former.expires.is_some_and(|end| end <= self.clock.estimated_cluster_time(now)) {
            counts.expired += 1;
            return None;
        }
        if let Some(held) = held.filter(stays) {
            *(if held.is_tombstone { &mut counts.removed } else { &mut counts.not_newer }) += 1;
            return None;
        }
        // A rank from the future does not move the clock. A later put outranks it anyway.
        let _ = self.clock.observe(now, ranked.rank_time);
        let meta = EntryMeta { stamp: self.next_stamp(now), dot: self.next_dot(), ..ranked };
        let record = Record::new(&row.key, meta, row.entry.value.as_deref().unwrap_or_default());
        let taken = Row::from_record(row.table.clone(), &record);
        self.set_record(slot, Some(record), Origin::Local);
        counts.imported += 1;
        Some(taken)
    }
}
