//! A *batch* is everything that changes while the store's write lock is held. Watchers receive its changes
//! together. This module knows whether the current thread is within a batch, and keeps readers from seeing half of one.
//!
//! Application code runs within batches. If it called a store from there, it would deadlock.

use std::cell::Cell;
use std::sync::{Arc, RwLock};

use crate::util::sync::IgnorePoison as _;

thread_local! {
    /// Whether this thread holds the lock of a store.
    static HOLDS_STORE_LOCK: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread runs within a write to any store. Writes must not nest, even to different stores: two threads
/// that nest them in opposite order would deadlock.
pub fn thread_holds_store_lock() -> bool {
    HOLDS_STORE_LOCK.get()
}

/// Marks this thread as within a batch until it is dropped.
pub(in crate::store) struct StoreLockHeldMarker(());

impl StoreLockHeldMarker {
    pub(in crate::store) fn begin() -> Self {
        HOLDS_STORE_LOCK.set(true);
        Self(())
    }
}

impl Drop for StoreLockHeldMarker {
    fn drop(&mut self) {
        HOLDS_STORE_LOCK.set(false);
    }
}

/// Keeps readers of several rows of a view from seeing half of a batch.
#[derive(Clone, Default, Debug)]
pub struct ChangeBatchLock(Arc<RwLock<()>>);

impl ChangeBatchLock {
    /// Runs `read` between two batches; runs it at once if this thread is itself within a batch.
    pub fn read_between_batches<R>(&self, read: impl FnOnce() -> R) -> R {
        let _between = (!thread_holds_store_lock()).then(|| self.0.read().ignore_poison());
        read()
    }

    /// Runs changes that belong together, without a reader in between.
    pub(in crate::store) fn apply_batch<R>(&self, step: impl FnOnce() -> R) -> R {
        let _within = self.0.write().ignore_poison();
        step()
    }
}
