//! The store's part in the tables `NAME|shape`: they arrive before the rows of `NAME`, and end with that table.
//!
//! The store does not read their rows. `src/values/shape/DESIGN.md` has the rules.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::Store;
use super::rows::row::{Row, TableName};
use super::state::core::StoreState;
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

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

    /// Whether a delta would be the first row of an open table, while an earlier write of its author is missing. That
    /// write may be the record without which the row is misread.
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
        tables.get(&row.table).is_none_or(|table| table.is_empty())
            && shapes.is_none_or(|shapes| shapes.is_empty())
            && self.journaled_read(|| shapes.is_some())
    }

    /// Removes the records of the tables that are empty, and that no member has open. A durable table keeps them: a
    /// disk may still bring rows.
    pub(crate) fn remove_unused_shapes(&self, now: Now) {
        let mut tables = self.all_tables();
        tables.retain(|table| !table.name().is_reserved() && !table.is_empty());
        let (shapes, others): (Vec<_>, Vec<_>) = tables.iter().partition(|table| table.name().is_shape_table());
        let with_rows: BTreeSet<_> = others.iter().map(|table| table.name().application_name()).collect();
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
