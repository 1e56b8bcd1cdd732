//! The changes of a [`JsonTable`], or of one of its keys. The writer only queues them; the reader decodes them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::mpsc;

use super::pages::{MAX_MEMBERS_IN_LIST, entry_of_elements};
use super::row::ReadableRow;
use super::view::{JsonTable, UndecodedEntry};
use crate::crdt::{RowKey, Value};
use crate::store::{ChangeSink, Origin, RowChange};
use crate::values::{ElementsVersion, EncodedValue, ReplicaShareRows, WatchedElements};

/// Maximum number of changes that wait for a reader.
const MAX_QUEUED_ROW_CHANGES: usize = 1_024;

/// A change that is not decoded yet.
pub(crate) struct QueuedChange {
    pub(crate) key: RowKey,
    pub(crate) origin: Origin,
    /// How many changes were dropped right before this one, because the reader is slow.
    pub(crate) missed: u64,
    new: Option<QueuedValue>,
}

enum QueuedValue {
    Encoded(EncodedValue),
    Elements(ElementsVersion),
}

impl QueuedChange {
    /// The new bytes, if the value is one row.
    pub(crate) fn row(&self) -> Option<&[u8]> {
        if let Some(QueuedValue::Encoded(EncodedValue::Row(row))) = &self.new { Some(row) } else { None }
    }
}

struct ChangeQueue {
    sender: mpsc::Sender<QueuedChange>,
    only_key: Option<Vec<u8>>,
    missed: AtomicU64,
}

impl ChangeQueue {
    fn push<V>(&self, change: &RowChange<V>, new: impl FnOnce(&V) -> Option<QueuedValue>) -> bool {
        if self.only_key.as_ref().is_none_or(|key| **key == *change.key) {
            match self.sender.try_reserve() {
                Ok(place) => place.send(QueuedChange {
                    key: change.key.clone(),
                    origin: change.origin,
                    missed: self.missed.swap(0, Ordering::Relaxed),
                    new: change.new.as_ref().and_then(new),
                }),
                Err(_) => _ = self.missed.fetch_add(1, Ordering::Relaxed),
            }
        }
        !self.sender.is_closed()
    }
}

impl ChangeSink for ChangeQueue {
    fn on_change(&self, change: &RowChange<Value>) -> bool {
        self.push(change, |row| Some(QueuedValue::Encoded(EncodedValue::Row(row.clone()))))
    }

    fn is_alive(&self) -> bool {
        !self.sender.is_closed()
    }
}

impl ChangeSink<ReplicaShareRows> for ChangeQueue {
    fn on_change(&self, change: &RowChange<ReplicaShareRows>) -> bool {
        self.push(change, |rows| Some(QueuedValue::Encoded(EncodedValue::Shares(rows.clone()))))
    }

    fn is_alive(&self) -> bool {
        !self.sender.is_closed()
    }
}

impl ChangeSink<WatchedElements> for ChangeQueue {
    fn on_change(&self, change: &RowChange<WatchedElements>) -> bool {
        let all = |elements: &WatchedElements| match elements {
            WatchedElements::All(version) => Some(QueuedValue::Elements(version.clone())),
            WatchedElements::One(_) => None,
        };
        // The change of the whole key follows those of its elements.
        change.old.iter().chain(&change.new).any(|it| matches!(it, WatchedElements::One(_))) || self.push(change, all)
    }

    fn is_alive(&self) -> bool {
        !self.sender.is_closed()
    }
}

/// The changes that wait for one reader.
pub(crate) struct ChangeFeed {
    changes: mpsc::Receiver<QueuedChange>,
    queue: Arc<ChangeQueue>,
}

impl ChangeFeed {
    /// Waits for a change, and returns all that wait. If later ones were dropped, the last one counts them.
    pub(crate) async fn next_batch(&mut self) -> Vec<QueuedChange> {
        let mut batch = Vec::new();
        self.changes.recv_many(&mut batch, MAX_QUEUED_ROW_CHANGES).await;
        if let Some(last) = batch.last_mut() {
            last.missed += self.queue.missed.swap(0, Ordering::Relaxed);
        }
        batch
    }
}

impl JsonTable {
    /// The same table with the bytes of its single rows.
    pub(crate) fn without_types(mut self) -> Self {
        (self.keys, self.values) = (None, None);
        self
    }

    /// The changes from now on: all, or those of one encoded key.
    pub(crate) fn watch(&self, only_key: Option<Vec<u8>>) -> ChangeFeed {
        let (sender, changes) = mpsc::channel(MAX_QUEUED_ROW_CHANGES);
        let queue = Arc::new(ChangeQueue { sender, only_key, missed: AtomicU64::new(0) });
        match self.indexed() {
            Some(open) => open.watch(Arc::clone(&queue)),
            None => self.stored.watch(Arc::clone(&queue) as _),
        }
        ChangeFeed { changes, queue }
    }

    /// The key and the new value of a change, and whether there is a new value. The rest of the row means nothing.
    pub(crate) fn decode_change(&self, change: &QueuedChange) -> (ReadableRow, bool) {
        let entry = match &change.new {
            Some(QueuedValue::Encoded(value)) => UndecodedEntry::new(&change.key, value.clone()),
            Some(QueuedValue::Elements(elements)) => entry_of_elements(&change.key, elements, MAX_MEMBERS_IN_LIST),
            None => UndecodedEntry::new(&change.key, EncodedValue::Shares(ReplicaShareRows::new())),
        };
        (self.decode(&entry), change.new.is_some())
    }
}
