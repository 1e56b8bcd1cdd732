//! Attaches a sink to a table that has rows, without blocking writes for long.
//!
//! ```text
//!   locked:    take a snapshot, and begin to buffer changes
//!   unlocked:  send the snapshot, and then the buffer
//!   locked:    send the rest of both, and attach the sink
//! ```
//!
//! Writers may be faster than the sink. So the last step begins early once they have changed a quarter as many rows
//! as the snapshot has. That bounds the buffer, and the sink's work.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

use crate::store::Store;
use crate::store::rows::batch_lock::StoreLockHeldMarker;
use crate::store::rows::changes::{ChangeSink, Origin, RowChange};
use crate::store::rows::table::{RowsSnapshot, StoredTable};
use crate::store::state::write_lock::ROWS_PER_HOLD;
use crate::util::sync::IgnorePoison as _;

#[derive(Default)]
struct ChangeBuffer {
    batches: Mutex<VecDeque<Vec<RowChange>>>,
    /// Including those that have been sent.
    received_rows: AtomicUsize,
}

/// Buffers changes for as long as the buffer exists.
struct BufferingSink(Weak<ChangeBuffer>);

impl ChangeSink for BufferingSink {
    fn on_change(&self, change: &RowChange) -> bool {
        self.on_change_batch(std::slice::from_ref(change))
    }

    fn on_change_batch(&self, changes: &[RowChange]) -> bool {
        let Some(buffer) = self.0.upgrade() else { return false };
        buffer.received_rows.fetch_add(changes.len(), Ordering::Relaxed);
        buffer.batches.lock().ignore_poison().push_back(changes.to_vec());
        true
    }

    fn is_alive(&self) -> bool {
        self.0.strong_count() > 0
    }
}

impl Store {
    /// Sends `sink` every existing row as if it were put now, and then every change.
    pub fn watch_with_existing_rows(&self, table: &StoredTable, sink: Arc<dyn ChangeSink>) {
        let core = self.lock();
        let snapshot = table.snapshot();
        let row_count = snapshot.len();
        if row_count <= ROWS_PER_HOLD {
            if as_changes(snapshot).all(|row| sink.on_change(&row)) {
                table.watch(sink);
            }
            return;
        }
        let buffer = Arc::new(ChangeBuffer::default());
        table.watch(Arc::new(BufferingSink(Arc::downgrade(&buffer))));
        drop(core);

        let mut rows = as_changes(snapshot);
        // Returns whether the sink wants more, or `None` if nothing waits.
        let mut send_next = || match rows.next() {
            Some(row) => Some(sink.on_change(&row)),
            None => {
                let batch = buffer.batches.lock().ignore_poison().pop_front()?;
                Some(sink.on_change_batch(&batch))
            }
        };
        let keeps_up = || buffer.received_rows.load(Ordering::Relaxed) <= row_count / 4;
        // A write within an index function fails, whatever the size of the table.
        let marker = StoreLockHeldMarker::begin();
        let is_alive = std::iter::from_fn(|| if keeps_up() { send_next() } else { None }).all(|is_alive| is_alive);
        drop(marker);

        let _core = self.lock();
        if is_alive && std::iter::from_fn(send_next).all(|is_alive| is_alive) {
            table.watch(sink);
        }
        drop(buffer);
        table.drop_dead_sinks();
    }
}

/// Sorts the rows, and then releases the snapshot, since a write copies a shard that a snapshot holds.
fn as_changes(snapshot: RowsSnapshot) -> impl Iterator<Item = RowChange> {
    snapshot.iter().fuse().map(|(key, value)| RowChange { key, old: None, new: Some(value), origin: Origin::Local })
}
