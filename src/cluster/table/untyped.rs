//! [`UntypedTable`]: what code that knows no types of the application needs of a table.

use std::sync::Arc;

use super::Scope;
use super::open_tables::OpenTable;
use crate::store::ChangeSink;
use crate::time::Stamp;

pub(crate) struct UntypedTable(pub(super) Arc<OpenTable>);

impl UntypedTable {
    pub(crate) fn scope(&self) -> Scope {
        self.0.config.scope.unwrap_or_default()
    }

    /// By this node, or by another one.
    pub(crate) fn is_declared_durable(&self) -> bool {
        self.0.config.is_durable || self.0.store.is_durable(&self.0.name)
    }

    /// The sink gets each stored row, such as one share of a value.
    pub(crate) fn watch_rows(&self, sink: Arc<dyn ChangeSink>) {
        self.0.stored.watch(sink);
    }

    /// When a stored row was written or removed.
    pub(crate) fn stamp_of(&self, row_key: &[u8]) -> Option<Stamp> {
        self.0.stored.stamp_of(row_key)
    }
}
