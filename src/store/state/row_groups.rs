//! Groups of rows that are sent together if they fit one datagram. Only the sender knows them: no row names its group.

use std::collections::BTreeMap;

use crate::crdt::Dot;
use crate::store::rows::row::Row;

/// Marks runs of adjacent rows in a list of rows. Holds the number of rows of each run, by the dot of its first row.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RowGroups(BTreeMap<Dot, usize>);

impl RowGroups {
    /// No datagram holds more rows than this, because a row takes at least four bytes.
    pub(in crate::store) const MAX_ROWS: usize = 350;

    /// Marks rows as a group. A single row needs no mark. Rows of system tables get none,
    /// because the engine replaces and diverts them one by one.
    pub(crate) fn insert(&mut self, rows: &[Row]) {
        if rows.len() > 1 && !rows.iter().any(|row| row.table.is_reserved()) {
            self.0.insert(rows[0].entry.dot, rows.len());
        }
    }

    /// The number of rows in the group that begins with this row, or 1 if none does.
    pub(in crate::store) fn len_from(&self, first: &Row) -> usize {
        self.0.get(&first.entry.dot).copied().unwrap_or(1)
    }

    /// Takes out the groups that begin with one of these rows.
    pub(in crate::store) fn extract(&mut self, rows: &[Row]) -> Self {
        let mut groups = BTreeMap::new();
        groups.extend(rows.iter().filter_map(|row| self.0.remove_entry(&row.entry.dot)));
        Self(groups)
    }

    /// Divides a list into its groups and its single rows, in order.
    pub(crate) fn split<'a>(&self, mut rows: &'a [Row]) -> impl Iterator<Item = &'a [Row]> {
        std::iter::from_fn(move || rows.split_off(..self.len_from(rows.first()?).min(rows.len())))
    }
}
