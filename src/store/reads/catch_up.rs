//! Attaches a sink to a table that has rows, without blocking writes for long.
//!
//! ```text
//!   locked:    take a snapshot, and begin to buffer changes
//!   unlocked:  send the snapshot; send the buffer, and again while it is large
//!   locked:    send the rest of the buffer, and attach the sink
//! ```

use std::sync::{Arc, Mutex, Weak};

use crate::store::Store;
use crate::store::rows::batch_lock::StoreLockHeldMarker;
use crate::store::rows::changes::{ChangeSink, Origin, RowChange};
use crate::store::rows::table::{RowsSnapshot, StoredTable};
use crate::store::state::write_lock::ROWS_PER_HOLD;
use crate::util::sync::IgnorePoison as _;

/// Writers may be faster than the sink. After this many rounds they wait for it.
const MAX_UNLOCKED_ROUNDS: usize = 8;

type Batches = Vec<Vec<RowChange>>;

/// Buffers changes for as long as the buffer exists.
struct BufferingSink(Weak<Mutex<Batches>>);

impl ChangeSink for BufferingSink {
    fn on_change(&self, change: &RowChange) -> bool {
        self.on_change_batch(std::slice::from_ref(change))
    }

    fn on_change_batch(&self, changes: &[RowChange]) -> bool {
        self.0.upgrade().map(|buffer| buffer.lock().ignore_poison().push(changes.to_vec())).is_some()
    }

    fn is_alive(&self) -> bool {
        self.0.strong_count() > 0
    }
}

#[doc(hidden)]
impl Store {
    /// Sends `sink` every existing row as if it were put now, and then every change.
    pub fn watch_with_existing_rows(&self, table: &StoredTable, sink: Arc<dyn ChangeSink>) {
        let core = self.lock();
        let rows = table.snapshot();
        if rows.len() <= ROWS_PER_HOLD {
            if send_rows(rows, &*sink) {
                table.watch(sink);
            }
            return;
        }
        let buffer = Arc::new(Mutex::new(Batches::new()));
        table.watch(Arc::new(BufferingSink(Arc::downgrade(&buffer))));
        drop(core);

        let buffered_rows = || buffer.lock().ignore_poison().iter().map(Vec::len).sum::<usize>();
        let send_buffer = || {
            let batches = std::mem::take(&mut *buffer.lock().ignore_poison());
            batches.iter().all(|batch| sink.on_change_batch(batch))
        };
        // A write within an index function fails, whatever the size of the table.
        let marker = StoreLockHeldMarker::begin();
        let mut rounds = (0..MAX_UNLOCKED_ROUNDS).take_while(|_| buffered_rows() > ROWS_PER_HOLD);
        let is_alive = send_rows(rows, &*sink) && rounds.all(|_| send_buffer());
        drop(marker);

        let _core = self.lock();
        if is_alive && send_buffer() {
            table.watch(sink);
        }
        drop(buffer);
        table.drop_dead_sinks();
    }
}

/// Returns whether the sink wants more.
fn send_rows(snapshot: RowsSnapshot, sink: &dyn ChangeSink) -> bool {
    let mut rows = snapshot.iter();
    // A write copies its shard while a snapshot holds it.
    drop(snapshot);
    rows.all(|(key, value)| sink.on_change(&RowChange { key, old: None, new: Some(value), origin: Origin::Local }))
}
