//! What a recording needs from a store: the writes of the application, ordered with the inputs of the engine.
//!
//! ```text
//!   application ── one write or transaction ──┐
//!                                             ├─ one at a time ─▶ Journal
//!   engine ─────── one input, as a whole ─────┘
//! ```
//!
//! Writes are recorded by their effects, so a replay needs no closure, type or quota of the application. Other state of
//! the application (schemas, gauges, compactors) is recorded when the engine reads it, see [`Store::journaled_read`].

use std::cell::RefCell;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::{Buf, Bytes};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::store::Store;
use crate::store::rows::batch_lock::thread_holds_store_lock;
use crate::store::rows::row::Row;
use crate::store::state::buckets::Digest;
use crate::store::state::core::{HashedTableKey, StoreState};
use crate::store::state::journal_edit::JournalEdit;
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

/// One write or transaction of the application on a store.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct JournalWrite {
    /// Whether it was the store of local tables.
    pub(crate) is_local: bool,
    /// Whether the rows went to the outbox. They do not after a panic.
    is_queued: bool,
    pub(crate) edits: Vec<JournalEdit>,
}

/// Receives the writes of the application.
pub(crate) trait Journal: Send + Sync {
    /// Whether the recording still runs.
    fn is_recording(&self) -> bool;
    /// Takes a write, and the digest of the store after it. Must not block.
    fn on_write(&self, now: Now, written: JournalWrite, after: Digest);
}

/// The journal of a store and of its local tables. A store in a replay has none.
pub(in crate::store) struct JournalHandle {
    journal: Option<Arc<dyn Journal>>,
    /// Taken before the lock of a store.
    order_lock: Mutex<()>,
}

/// What the engine reads of the application during one input.
enum RecordedEngineReads {
    Recording(Vec<u8>),
    Replaying(Bytes),
}

thread_local! {
    /// Set while this thread is within [`Store::begin_engine_input`].
    static JOURNAL_READS: RefCell<Option<RecordedEngineReads>> = const { RefCell::new(None) };
}

/// Exists while the engine handles one input. The application cannot write until this is dropped.
pub(crate) struct EngineInputExclusiveGuard<'a> {
    _order: Option<MutexGuard<'a, ()>>,
}

impl EngineInputExclusiveGuard<'_> {
    /// Takes the recorded results of the engine's [`Store::journaled_read`] calls.
    pub(crate) fn take_recorded_reads(&self) -> Bytes {
        if let Some(RecordedEngineReads::Recording(bytes)) = JOURNAL_READS.take() { bytes.into() } else { Bytes::new() }
    }
}

impl Drop for EngineInputExclusiveGuard<'_> {
    fn drop(&mut self) {
        JOURNAL_READS.set(None);
    }
}

/// A write or transaction of the application. It goes to the journal when this is dropped, also by a panic.
pub(in crate::store) struct JournalWriteGuard<'a> {
    store: &'a Store,
    journal: &'a dyn Journal,
    now: Now,
    pub(in crate::store) is_queued: bool,
    _order: MutexGuard<'a, ()>,
}

impl Drop for JournalWriteGuard<'_> {
    fn drop(&mut self) {
        let mut core = self.store.lock();
        let edits = core.edits.take().unwrap_or_default();
        if self.is_queued || !edits.is_empty() {
            let written = JournalWrite { is_local: !core.is_replicated, is_queued: self.is_queued, edits };
            self.journal.on_write(self.now, written, core.digest());
        }
    }
}

impl Store {
    /// Begins a recording, or without a journal a replay. Only the first call counts.
    pub(crate) fn set_journal(&self, journal: Option<Arc<dyn Journal>>) {
        let journaled = self.journal.get_or_init(|| Arc::new(JournalHandle { journal, order_lock: Mutex::new(()) }));
        self.unsent().journal.get_or_init(|| Arc::clone(journaled));
    }

    /// The seed of the hash maps.
    pub(crate) fn hash_seed(&self) -> u64 {
        self.config.hash_seed
    }

    /// Begins one input of the engine on this thread. A replay passes the reads that were recorded for this input.
    pub(crate) fn begin_engine_input(&self, repeated: Option<Bytes>) -> EngineInputExclusiveGuard<'_> {
        JOURNAL_READS
            .set(Some(repeated.map_or(RecordedEngineReads::Recording(Vec::new()), RecordedEngineReads::Replaying)));
        EngineInputExclusiveGuard { _order: self.journal.get().map(|it| it.order_lock.lock().ignore_poison()) }
    }

    /// Reads state that the application changes without a write. The engine must read all such state through this: a
    /// recording stores the result, and a replay returns the stored one instead of calling `read`.
    pub(crate) fn journaled_read<T: Serialize + DeserializeOwned>(&self, read: impl FnOnce() -> T) -> T {
        if self.journal.get().is_none() {
            return read();
        }
        let mut repeated = None;
        with_recorded_reads(&mut |observed| {
            if let RecordedEngineReads::Replaying(bytes) = observed
                && let Ok((value, rest)) = postcard::take_from_bytes(bytes)
            {
                bytes.advance(bytes.len() - rest.len());
                repeated = Some(value);
            }
        });
        let value = repeated.unwrap_or_else(read);
        with_recorded_reads(&mut |observed| {
            if let RecordedEngineReads::Recording(bytes) = observed {
                *bytes = postcard::to_extend(&value, std::mem::take(bytes)).unwrap_or_default();
            }
        });
        value
    }

    /// Runs code of the application that writes while the engine handles an input. A replay repeats its edits instead.
    pub(in crate::store) fn run_with_journaled_writes(&self, now: Now, write: impl FnOnce()) {
        if self.journal.get().is_none() {
            return write();
        }
        let mut has_run = false;
        let edits = self.journaled_read(|| {
            has_run = true;
            self.lock().edits = Some(Vec::new());
            write();
            self.lock().edits.take().unwrap_or_default()
        });
        if !has_run {
            self.replay_write(now, &JournalWrite { is_local: false, is_queued: true, edits });
        }
    }

    /// Begins to record a write, if the node records and the caller is not the engine.
    #[inline]
    pub(in crate::store) fn begin_journal_write(&self, now: Now) -> Option<JournalWriteGuard<'_>> {
        self.begin_journal_write_slow(self.journal.get()?, now)
    }

    #[cold]
    fn begin_journal_write_slow<'a>(&'a self, journaled: &'a JournalHandle, now: Now) -> Option<JournalWriteGuard<'a>> {
        let journal = journaled.journal.as_deref().filter(|journal| journal.is_recording())?;
        // The application may write while its thread ends, when the variable is gone.
        if thread_holds_store_lock() || JOURNAL_READS.try_with(|observed| observed.borrow().is_some()).unwrap_or(false)
        {
            return None;
        }
        let _order = journaled.order_lock.lock().ignore_poison();
        self.lock().edits = Some(Vec::new());
        Some(JournalWriteGuard { store: self, journal, now, is_queued: false, _order })
    }

    /// Repeats a recorded write. Returns the digest of the store after it.
    pub(crate) fn replay_write(&self, now: Now, written: &JournalWrite) -> Digest {
        let store = if written.is_local { self.unsent() } else { self };
        let apply = |core: &mut StoreState| -> Vec<Row> {
            written.edits.iter().filter_map(|edit| store.replay_edit(core, now, edit)).collect()
        };
        if written.is_queued {
            // A refusal shows in the digest.
            let _ = store.run_local_write(now, |core| ((), apply(core)));
        } else {
            apply(&mut store.lock());
        }
        store.digest()
    }

    fn replay_edit(&self, core: &mut StoreState, now: Now, edit: &JournalEdit) -> Option<Row> {
        match edit {
            JournalEdit::Put { table, key, value, expires } => {
                core.put_with_expiry(now, HashedTableKey::new(&self.table(table), key), value, *expires).1
            }
            JournalEdit::InitialPut { table, key, value, expires, time } => {
                core.put_initial(now, HashedTableKey::new(&self.table(table), key), value, *expires, *time)
            }
            JournalEdit::Remove { table, key } => core.remove(now, HashedTableKey::new(&self.table(table), key)).1,
            JournalEdit::Stamp => {
                core.next_stamp(now);
                None
            }
        }
    }
}

/// Calls `access` if this thread records or replays reads.
fn with_recorded_reads(access: &mut dyn FnMut(&mut RecordedEngineReads)) {
    JOURNAL_READS.with_borrow_mut(|observed| observed.as_mut().map(access));
}
