//! The write lock. It records which thread holds it: application code runs under the lock, and would deadlock if it
//! used a store from there.

use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{MutexGuard, TryLockError};

use super::core::StoreState;
use crate::store::Store;
use crate::store::rows::batch_lock::{StoreLockHeldMarker, thread_holds_store_lock};
use crate::util::sync::IgnorePoison as _;

/// How many rows long work handles in one hold of the lock. The share of a counter takes about 5 µs to expire.
pub(in crate::store) const ROWS_PER_HOLD: usize = 1_024;

/// A waiter with a low priority may not run for long, and must not hold up the node.
const MAX_YIELDS_TO_WAITERS: usize = 2_000;

/// How many threads have had to wait for the lock, and how many of them have got it.
#[derive(Default)]
pub(in crate::store) struct LockQueue {
    arrived: AtomicU64,
    admitted: AtomicU64,
}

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
        let core = self.core.try_lock().unwrap_or_else(|error| self.wait_for_lock(error));
        StoreLockGuard(core, StoreLockHeldMarker::begin())
    }

    #[cold]
    fn wait_for_lock<'a>(&'a self, error: TryLockError<MutexGuard<'a, StoreState>>) -> MutexGuard<'a, StoreState> {
        if let TryLockError::Poisoned(core) = error {
            return core.into_inner();
        }
        self.lock_queue.arrived.fetch_add(1, Ordering::Relaxed);
        let core = self.core.lock().ignore_poison();
        self.lock_queue.admitted.fetch_add(1, Ordering::Relaxed);
        core
    }

    /// Call this between two batches of long work. The mutex is not fair: a thread that takes it again immediately is
    /// always faster than one that must wake up.
    pub(in crate::store) fn let_waiters_in(&self) {
        debug_assert!(!thread_holds_store_lock(), "no waiter could take the lock");
        let arrived = self.lock_queue.arrived.load(Ordering::Relaxed);
        for _ in 0..MAX_YIELDS_TO_WAITERS {
            if self.lock_queue.admitted.load(Ordering::Relaxed) >= arrived {
                return;
            }
            std::thread::yield_now();
        }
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
