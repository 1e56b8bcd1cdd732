//! Warnings of code that must not log, because it may run within the application's logger or in the destructor of a
//! thread-local. The event loop of a node writes them. They concern types and not nodes, so the process has one queue.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::util::log_scope::LogScope;
use crate::util::sync::IgnorePoison as _;

/// A process logs no more of them.
const MAX_WARNINGS: usize = 256;

type WriteLine = Box<dyn FnOnce() + Send>;

static SUBJECTS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
static QUEUE: Mutex<Vec<(LogScope, WriteLine)>> = Mutex::new(Vec::new());
/// The lines that are queued, or being written.
static UNWRITTEN: AtomicUsize = AtomicUsize::new(0);
/// Held while lines are written, so that no [`flush`] returns before that. Writers of tables never take it.
static FLUSHING: Mutex<()> = Mutex::new(());

/// Queues a line for the subscriber of this thread, unless this subject has had one.
pub(crate) fn log_once(subject: String, write: impl FnOnce() + Send + 'static) {
    let mut subjects = SUBJECTS.lock().ignore_poison();
    if subjects.len() < MAX_WARNINGS && subjects.insert(subject) {
        UNWRITTEN.fetch_add(1, Ordering::AcqRel);
        QUEUE.lock().ignore_poison().push((LogScope::new(tracing::Span::none), Box::new(write)));
    }
}

/// Writes the queued lines. The caller must hold no lock of a node.
pub(crate) fn flush() {
    if UNWRITTEN.load(Ordering::Acquire) == 0 {
        return;
    }
    let _flushing = FLUSHING.lock().ignore_poison();
    let lines = std::mem::take(&mut *QUEUE.lock().ignore_poison());
    for (scope, write) in lines {
        scope.in_scope(write);
        UNWRITTEN.fetch_sub(1, Ordering::AcqRel);
    }
}
