//! [`SpawnedPanics`]: the panics of tasks that the application has started with `tokio::spawn`.
//!
//! Stable tokio reports such a panic only to the task's `JoinHandle`, so a panic hook records it. All tasks of a test
//! cluster run on one thread, which separates them from those of other tests.

use std::cell::RefCell;
use std::panic::PanicHookInfo;
use std::sync::{Arc, Once, OnceLock, Weak};

use crate::driver::panic_guard::panic_message;
use crate::util::caught_panic::is_catching_panics;

thread_local! {
    /// One for each test cluster on this thread.
    static FIRST_PANICS: RefCell<Vec<Weak<OnceLock<Option<String>>>>> = const { RefCell::new(Vec::new()) };
}

/// The default value records nothing.
#[derive(Clone, Debug, Default)]
pub(super) struct SpawnedPanics {
    /// It holds `None` if the recording has ended without a panic.
    first: Arc<OnceLock<Option<String>>>,
}

impl SpawnedPanics {
    pub(super) fn record_on_this_thread() -> Self {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let previous = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |panic| {
                on_panic(panic);
                previous(panic);
            }));
        });
        let panics = Self::default();
        FIRST_PANICS.with_borrow_mut(|all| {
            all.retain(|first| first.strong_count() > 0);
            all.push(Arc::downgrade(&panics.first));
        });
        panics
    }

    /// The place and the message of the first panic.
    pub(super) fn first(&self) -> Option<&str> {
        self.first.get()?.as_deref()
    }

    /// The tasks that a crashed process has spawned keep running here, and may panic because their node is gone.
    /// Nothing tells them from the tasks of other nodes.
    pub(super) fn stop_recording(&self) {
        self.first.get_or_init(|| None);
    }
}

fn on_panic(panic: &PanicHookInfo<'_>) {
    // The body of a test is no task.
    if is_catching_panics() || tokio::task::try_id().is_none() {
        return;
    }
    let place = panic.location().map_or_else(|| "an unknown place".to_owned(), ToString::to_string);
    // It fails while the thread exits.
    let _ = FIRST_PANICS.try_with(|all| {
        for first in all.borrow().iter().filter_map(Weak::upgrade) {
            first.get_or_init(|| Some(format!("{place}: {}", panic_message(panic.payload()))));
        }
    });
}
