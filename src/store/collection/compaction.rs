//! Compaction: removes obsolete rows once every member knows that they are obsolete, and drops unused tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::id::ReplicaId;
use crate::store::rows::table::StoredTable;
use crate::store::writes::transaction::StoreTransaction;
use crate::store::{Store, StoreWriteError, TableName};
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

/// Up to this many tables with reserved names stay while they are empty: the system has about ten, and reads them again
/// and again. If there are more, a peer has invented names.
const MAX_EMPTY_RESERVED_TABLES: usize = 32;

/// Knows which rows of a table are no longer needed.
pub trait Compactor: Send + Sync {
    /// Whether any obsolete rows wait for their removal.
    fn has_work(&self) -> bool;

    /// Removes the rows that every member knows to be obsolete. Runs under the store's lock.
    ///
    /// # Errors
    /// [`StoreWriteError`]: the remaining rows are left for the next call.
    fn compact(&self, table: &StoredTable, writer: &mut StoreTransaction<'_>) -> Result<(), StoreWriteError>;

    /// Folds the rows of the `ended` replicas for the next batch of keys, and returns whether keys are left. Runs under
    /// the store's lock.
    ///
    /// # Errors
    /// [`StoreWriteError`]: the remaining keys are left for the next pass.
    fn fold(
        &self,
        _table: &StoredTable,
        _writer: &mut StoreTransaction<'_>,
        _ended: &BTreeSet<ReplicaId>,
        _is_new_pass: bool,
    ) -> Result<bool, StoreWriteError> {
        Ok(false)
    }
}

/// A table and its compactor.
pub(in crate::store) type TableWithCompactor = (Arc<StoredTable>, Arc<dyn Compactor>);

pub(in crate::store) type CompactorsByTable = BTreeMap<TableName, Vec<TableWithCompactor>>;

impl Store {
    /// Registers a compactor of a table.
    pub fn register_compactor(&self, table: Arc<StoredTable>, compactor: Arc<dyn Compactor>) {
        self.compactors.lock().ignore_poison().entry(table.name().clone()).or_default().push((table, compactor));
    }

    /// Removes rows that are no longer needed, and tables that are not in use.
    pub fn compact(&self, now: Now) {
        let needing_compaction = self.tables_needing_compaction();
        if self.journaled_read(|| !needing_compaction.is_empty()) {
            self.run_with_journaled_writes(now, || {
                // One transaction, because a replay sends the rows as one group.
                let _ = self.transact(now, |writer| {
                    for (table, compactor) in needing_compaction {
                        // What fails now is done later, by another node if this one is about to leave.
                        let _ = compactor.compact(&table, writer);
                    }
                    Ok::<_, StoreWriteError>(())
                });
            });
        }
        self.drop_unused_tables();
        self.local_store.get().into_iter().for_each(|unsent| unsent.drop_unused_tables());
    }

    /// Drops the compactors, the change sinks and the declared schema of a table that the application no longer uses.
    pub fn release_table(&self, table: &Arc<StoredTable>, declared: &str) {
        let _core = self.lock();
        self.compactors.lock().ignore_poison().remove(table.name());
        table.clear_sinks();
        self.remove_schema(declared);
        self.remove_declared_types(declared);
    }

    /// Drops the tables that have neither rows nor tombstones and are not in use.
    fn drop_unused_tables(&self) {
        let _core = self.lock();
        let mut tables = self.tables.write().ignore_poison();
        let is_used = |table: &Arc<StoredTable>| Arc::strong_count(table) > 1 || !table.is_empty_and_unwatched();
        let are_few = tables.keys().filter(|name| name.is_system()).count() <= MAX_EMPTY_RESERVED_TABLES;
        tables.retain(|name, table| (are_few && name.is_system()) || is_used(table));
    }

    /// Whether obsolete rows wait for stable time to be removed.
    pub(in crate::store) fn needs_compaction(&self) -> bool {
        self.journaled_read(|| {
            self.compactors.lock().ignore_poison().values().flatten().any(|(_, compactor)| compactor.has_work())
        })
    }

    pub(in crate::store) fn all_compactors(&self) -> Vec<TableWithCompactor> {
        self.compactors.lock().ignore_poison().values().flatten().cloned().collect()
    }

    fn tables_needing_compaction(&self) -> Vec<TableWithCompactor> {
        let compactors = self.compactors.lock().ignore_poison();
        compactors.values().flatten().filter(|(_, compactor)| compactor.has_work()).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::id::ReplicaId;
    use crate::store::{Store, StoreConfig, TableName};
    use crate::time::Now;

    #[test]
    fn unused_tables_without_rows_and_tombstones_are_dropped() {
        let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
        store.open();
        let [rows, held, removed, bare] = ["rows", "held", "removed", "bare"].map(|name| TableName::new(name).unwrap());
        let in_use = store.table(&held);
        store.table(&bare);
        for table in [&rows, &removed] {
            store.put(Now::default(), table, b"key", b"value").unwrap();
        }
        store.remove(Now::default(), &removed, b"key").unwrap();
        store.compact(Now::default());
        assert_eq!(store.tables(), [held, removed, rows.clone()], "a mark of a removed row is needed");
        drop(in_use);
        store.compact(Now::default());
        assert_eq!(store.tables().len(), 2);
        assert!(store.get(&rows, b"key").is_some());
    }

    #[test]
    fn empty_tables_with_reserved_names_are_dropped_if_they_are_many() {
        let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
        store.open();
        let name = |name: &str| TableName::new(name).unwrap();
        store.put(Now::default(), &name("_roles"), b"key", b"value").unwrap();
        store.table(&name("@claims"));
        store.compact(Now::default());
        assert_eq!(store.tables(), [name("@claims"), name("_roles")]);
        for number in 0..768 {
            store.table(&name(&format!("_x{number}")));
            store.table(&name(&format!("@x{number}")));
        }
        store.compact(Now::default());
        assert_eq!(store.tables().len(), 1);
        assert!(store.get(&name("_roles"), b"key").is_some());
    }
}
