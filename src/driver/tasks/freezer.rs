//! [`Freezer`]: stops all tasks of a simulated node, as a signal stops all threads of a process, or only those of
//! its application.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};

use futures_util::future::BoxFuture;

use crate::util::sync::IgnorePoison as _;

/// Only a test cluster freezes, and it runs on one thread.
#[derive(Debug, Default)]
pub(crate) struct Freezer {
    is_frozen: AtomicBool,
    is_application_frozen: AtomicBool,
    /// The tasks that were due meanwhile.
    due: Mutex<Vec<Waker>>,
}

impl Freezer {
    pub(crate) fn freeze(&self) {
        self.is_frozen.store(true, Ordering::Relaxed);
    }

    pub(crate) fn freeze_application(&self) {
        self.is_application_frozen.store(true, Ordering::Relaxed);
    }

    pub(crate) fn holds_application(&self) -> bool {
        self.is_frozen.load(Ordering::Relaxed) || self.is_application_frozen.load(Ordering::Relaxed)
    }

    pub(crate) fn thaw(&self) {
        self.is_application_frozen.store(false, Ordering::Relaxed);
        self.is_frozen.store(false, Ordering::Relaxed);
        let due = std::mem::take(&mut *self.due.lock().ignore_poison());
        for task in due {
            task.wake();
        }
    }

    pub(crate) fn hold_while_frozen<T>(
        self: Arc<Self>,
        mut task: BoxFuture<'static, T>,
        is_of_application: bool,
    ) -> impl Future<Output = T> {
        poll_fn(move |context| {
            if self.is_frozen.load(Ordering::Relaxed)
                || (is_of_application && self.is_application_frozen.load(Ordering::Relaxed))
            {
                self.due.lock().ignore_poison().push(context.waker().clone());
                return Poll::Pending;
            }
            task.as_mut().poll(context)
        })
    }
}
