//! The write lock. It records which thread holds it: application code runs under the lock, and would deadlock if it
//! used a store from there.

use std::ops::{Deref, DerefMut};
use std::sync::MutexGuard;

use super::core::StoreState;
use crate::store::Store;
use crate::store::rows::batch_lock::{StoreLockHeldMarker, thread_holds_store_lock};
use crate::util::sync::IgnorePoison as _;

/// The locked state of a store; dropping this releases the lock.
pub(in crate::store) struct StoreLockGuard<'a>(MutexGuard<'a, StoreState>, StoreLockHeldMarker);

impl Store {
    /// Takes the write lock. A poisoned lock is used as usual: a panic under it can only come from a closure or a
    /// watcher of the application. These run before or after a change, not within one, so the state is consistent.
    ///
    /// # Panics
    /// If this thread already holds the lock of any store. Writes check [`thread_holds_store_lock`]
    /// first and return an error instead.
    #[inline]
    pub(in crate::store) fn lock(&self) -> StoreLockGuard<'_> {
        assert!(
            !thread_holds_store_lock(),
            "this method cannot be called while a table is locked: in an `update` closure, an index function or a \
             key's `Ord` implementation; call it before the write"
        );
        let core = self.core.lock().ignore_poison();
        StoreLockGuard(core, StoreLockHeldMarker::begin())
    }
}

impl Drop for StoreLockGuard<'_> {
    fn drop(&mut self) {
        // Before the lock is released, so that a watcher that is added later receives later changes only.
        self.0.pending_changes.notify_sinks();
    }
}

impl Deref for StoreLockGuard<'_> {
    type Target = StoreState;

    fn deref(&self) -> &StoreState {
        &self.0
    }
}

impl DerefMut for StoreLockGuard<'_> {
    fn deref_mut(&mut self) -> &mut StoreState {
        &mut self.0
    }
}
