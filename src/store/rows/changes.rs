//! Watchers of changes. They receive one change for each key that a batch changed. A batch is a transaction, or the
//! rows that another replica sent together.
//!
//! ```text
//!   write lock taken ── rows change, changes wait ── lock released: each key once ─▶ ChangeSinks ─▶ watchers, views
//! ```

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use super::sweep::SweepSchedule;
use crate::crdt::{RowKey, Value};
use crate::id::ReplicaId;
use crate::util::sync::IgnorePoison as _;

/// The cause of a change to a table: a local write, a remote write or an expiry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// This node made the write.
    Local,
    /// The node with this replica id made the write.
    Remote(ReplicaId),
    /// The row's TTL expired.
    Expired,
}

/// A change of the value of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RowChange<V = Value> {
    /// The key.
    pub key: RowKey,
    /// The value before.
    pub old: Option<V>,
    /// The value now.
    pub new: Option<V>,
    /// The author of the change.
    pub origin: Origin,
}

/// Receives each change of a table.
pub trait ChangeSink<V = Value>: Send + Sync {
    /// Called under the store's write lock: must not block, and must not write to the store. Returns
    /// false to receive no more changes.
    fn on_change(&self, change: &RowChange<V>) -> bool;

    /// As [`on_change`](Self::on_change), for all changes of one batch.
    fn on_change_batch(&self, changes: &[RowChange<V>]) -> bool {
        changes.iter().all(|change| self.on_change(change))
    }

    /// Whether it still wants changes.
    fn is_alive(&self) -> bool {
        true
    }
}

/// Sinks in the order in which they were added. Adding or closing one costs a constant amount on average.
pub(in crate::store) struct SinkList<S: ?Sized> {
    pub(in crate::store) sinks: Vec<Arc<S>>,
    sweeps: SweepSchedule,
}

impl<S: ?Sized> SinkList<S> {
    /// Counts a sink that is added or closed. Returns the dead sinks if a sweep is due.
    pub(in crate::store) fn count_change(&mut self, is_alive: impl Fn(&S) -> bool) -> Vec<Arc<S>> {
        if !self.sweeps.count_change(self.sinks.len()) {
            return Vec::new();
        }
        let dead = self.sinks.extract_if(.., |sink| !is_alive(sink)).collect();
        self.sinks.shrink_to(4 * self.sinks.len());
        dead
    }
}

impl<S: ?Sized> Default for SinkList<S> {
    fn default() -> Self {
        Self { sinks: Vec::new(), sweeps: SweepSchedule::default() }
    }
}

/// The sinks that receive the changes of one table.
pub struct ChangeSinks<V = Value> {
    has_sinks: AtomicBool,
    list: Mutex<SinkList<dyn ChangeSink<V>>>,
}

impl<V> ChangeSinks<V> {
    /// Sends each change to `sink` from now on.
    pub fn add(&self, sink: Arc<dyn ChangeSink<V>>) {
        let mut list = self.list.lock().ignore_poison();
        list.count_change(|sink| sink.is_alive());
        list.sinks.push(sink);
        self.has_sinks.store(true, Ordering::Release);
    }

    /// Call this when a sink wants no more changes. Such sinks are dropped by the next change, or when they are half of
    /// all sinks. If changes are being sent at this moment, the call does nothing.
    pub fn drop_dead_sinks(&self) {
        let Ok(mut list) = self.list.try_lock() else { return };
        let dead = list.count_change(|sink| sink.is_alive());
        self.has_sinks.store(!list.sinks.is_empty(), Ordering::Release);
        drop(list);
        // Without the lock: the sinks may own values of the application, which may use tables when they are dropped.
        drop(dead);
    }

    /// How many sinks still want changes.
    pub fn len(&self) -> usize {
        let list = self.list.lock().ignore_poison();
        list.sinks.iter().filter(|sink| sink.is_alive()).count()
    }

    /// Drops all sinks.
    pub fn clear(&self) {
        let sinks = std::mem::take(&mut *self.list.lock().ignore_poison());
        self.has_sinks.store(false, Ordering::Release);
        drop(sinks);
    }

    /// Whether there are no sinks.
    pub fn is_empty(&self) -> bool {
        !self.has_sinks.load(Ordering::Acquire)
    }

    /// Sends the changes of one batch to all sinks. Call this only under the store's write lock.
    pub fn notify(&self, changes: &[RowChange<V>]) {
        let sinks = &mut self.list.lock().ignore_poison().sinks;
        sinks.retain(|sink| sink.on_change_batch(changes));
        self.has_sinks.store(!sinks.is_empty(), Ordering::Release);
    }
}

impl<V> Default for ChangeSinks<V> {
    fn default() -> Self {
        Self { has_sinks: AtomicBool::new(false), list: Mutex::default() }
    }
}
