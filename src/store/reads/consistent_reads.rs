//! Snapshots that never show half of a transaction.

use crate::store::Store;
use crate::store::rows::batch_lock::thread_holds_store_lock;
use crate::store::rows::table::{RowsSnapshot, StoredTable};

impl Store {
    /// A snapshot of the rows between two batches, so it never contains half of one. Within a batch of the same thread,
    /// it contains what that batch has written so far.
    pub fn consistent_snapshot(&self, table: &StoredTable) -> RowsSnapshot {
        if thread_holds_store_lock() {
            table.snapshot().with_exact_len()
        } else {
            self.with_locked_snapshot(table, |rows| rows)
        }
    }

    /// Runs `read` on the rows as they are between two batches, under the store's lock. A watcher that `read` adds
    /// receives every later write and no earlier one.
    pub fn with_locked_snapshot<R>(&self, table: &StoredTable, read: impl FnOnce(RowsSnapshot) -> R) -> R {
        let _core = self.lock();
        read(table.snapshot())
    }
}
