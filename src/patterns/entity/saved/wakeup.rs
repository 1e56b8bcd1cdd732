//! [`Wakeup`]: lets a task wait for the pending effects, which knows only wakers.

use std::sync::Arc;
use std::task::{Wake, Waker};

use tokio::sync::Notify;

/// For one task. A wake-up that comes before the wait is kept.
#[derive(Default)]
pub(crate) struct Wakeup(Notify);

impl Wakeup {
    pub(crate) fn waker(self: &Arc<Self>) -> Waker {
        Waker::from(Arc::clone(self))
    }

    pub(crate) fn notify(&self) {
        self.0.notify_one();
    }

    /// Cancel safe.
    pub(crate) async fn wait(&self) {
        self.0.notified().await;
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.notify();
    }
}
