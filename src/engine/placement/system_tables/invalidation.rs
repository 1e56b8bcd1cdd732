//! Notes what has changed, and how much of the placement must be computed again for it.

use std::collections::BTreeSet;

use crate::engine::context::Context;
use crate::engine::placement::system_tables::{EarlyRelease, StaleRows, SystemTables};
use crate::id::ReplicaId;
use crate::store::{Row, RowKey, TableName};

/// What has to be updated. A new load usually affects nothing else. A report affects only
/// the agreement, a claim affects some roles, and a change of the view may affect everything.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::engine) enum PlacementDirtyLevel {
    Nothing,
    Loads,
    Agreement,
    Roles,
    Members,
}

impl SystemTables {
    /// This row may have changed.
    pub(super) fn invalidate_row(&mut self, table: &TableName, key: &RowKey) {
        if let StaleRows::Rows(rows) = &mut self.stale_rows {
            rows.insert((table.clone(), key.clone()));
        }
    }

    /// Members came or went, or changed what they declare.
    pub(in crate::engine) fn invalidate_members(&mut self) {
        self.dirty = PlacementDirtyLevel::Members;
    }

    /// Specs or claims changed, or the fingerprint has to be reported.
    pub(in crate::engine) fn invalidate_roles(&mut self) {
        self.dirty = self.dirty.max(PlacementDirtyLevel::Roles);
    }

    /// A permit may have changed.
    pub(in crate::engine) fn invalidate_agreement(&mut self) {
        self.dirty = self.dirty.max(PlacementDirtyLevel::Agreement);
    }

    /// This node published a new load.
    pub(in crate::engine) fn invalidate_loads(&mut self) {
        self.are_loads_stale = true;
        self.dirty = self.dirty.max(PlacementDirtyLevel::Loads);
    }

    /// Rows of the system tables may have changed without a call of [`Self::on_rows_changed`].
    pub(in crate::engine) fn invalidate_all(&mut self) {
        self.stale_rows = StaleRows::All;
        self.invalidate_members();
    }

    /// The store has deleted these rows of evicted members.
    pub(in crate::engine) fn on_owner_rows_deleted(&mut self, rows: &[(TableName, RowKey)]) {
        for (table, key) in rows {
            if self.tables.contains(table) {
                self.invalidate_row(table, key);
            }
        }
        self.invalidate_members();
    }

    /// Invalidates what depends on these changed rows. Only reports, loads, tokens and the first rows of joining nodes
    /// may wait for the end of a join burst.
    pub(in crate::engine) fn on_rows_changed(&mut self, cx: &mut Context, rows: &[Row], view: &BTreeSet<ReplicaId>) {
        for row in rows.iter().filter(|row| row.table.is_reserved()) {
            if !self.tables.contains(&row.table) {
                continue;
            }
            self.invalidate_row(&row.table, &row.key);
            let tables = &self.tables;
            if row.table == tables.claims {
                self.early_releases.extend(EarlyRelease::of_claim_row(cx, row));
            }
            if !cx.coalescer.can_process_now() && (row.table == tables.claims || row.table == tables.roles) {
                self.unprocessed_authors.insert(row.entry.dot.replica);
            }
            let level = if row.table == tables.agreement || row.table == tables.tokens {
                PlacementDirtyLevel::Agreement
            } else if row.table == tables.signals {
                self.are_loads_stale = true;
                PlacementDirtyLevel::Loads
            } else if [&tables.members, &tables.absent, &tables.withdrawn, &tables.disks].contains(&&row.table) {
                PlacementDirtyLevel::Members
            } else {
                PlacementDirtyLevel::Roles
            };
            self.dirty = self.dirty.max(level);
            let is_joiner = |owner: ReplicaId| !view.contains(&owner);
            let joins = row.table == tables.disks
                || (level == PlacementDirtyLevel::Members && row.owner().is_some_and(is_joiner));
            if level >= PlacementDirtyLevel::Roles && !joins && cx.is_ready() {
                cx.coalescer.on_urgent_change(cx.now.instant);
            }
        }
    }

    /// Whether a change of the members is not processed yet.
    pub(in crate::engine) fn is_view_stale(&self) -> bool {
        self.dirty >= PlacementDirtyLevel::Members
    }

    /// Whether a change that the status would show is not processed yet.
    pub(in crate::engine) fn are_statuses_stale(&self) -> bool {
        self.dirty >= PlacementDirtyLevel::Roles
    }

    pub(in crate::engine) fn has_unprocessed_writes_of(&self, author: ReplicaId) -> bool {
        self.unprocessed_authors.contains(&author)
    }

    /// Whether a change is not processed yet.
    pub(in crate::engine) fn has_unprocessed_changes(&self) -> bool {
        self.dirty > PlacementDirtyLevel::Nothing
    }

    #[cfg(feature = "internals")]
    pub(in crate::engine) fn dirty_level(&self) -> PlacementDirtyLevel {
        self.dirty
    }

    /// The caller must process all that the returned level stands for.
    pub(in crate::engine) fn take_dirty_level(&mut self) -> PlacementDirtyLevel {
        std::mem::replace(&mut self.dirty, PlacementDirtyLevel::Nothing)
    }

    /// Whether any published load may have changed since the last call.
    pub(in crate::engine) fn take_stale_loads(&mut self) -> bool {
        std::mem::take(&mut self.are_loads_stale)
    }

    /// The statuses now show all specs and claims that have arrived.
    pub(in crate::engine) fn on_statuses_updated(&mut self) {
        self.unprocessed_authors.clear();
    }

    pub(in crate::engine) fn take_early_releases(&mut self) -> Vec<EarlyRelease> {
        std::mem::take(&mut self.early_releases)
    }
}
