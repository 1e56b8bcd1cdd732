//! [`TimedCall`]: what a mailbox knows of a call besides its value.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::id::ReplicaId;

/// Identifies a call when its caller cancels it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CallTag {
    Local(u64),
    Remote(ReplicaId, u64),
}

/// When a call has reached its mailbox, and how long its caller waits from then on.
#[derive(Clone, Copy)]
pub(crate) struct TimedCall {
    pub(crate) tag: CallTag,
    pub(super) arrived: Instant,
    pub(super) timeout: Duration,
}

impl TimedCall {
    /// A call from this node that arrives now.
    pub(crate) fn local(timeout: Duration) -> Self {
        static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);
        Self { tag: CallTag::Local(NEXT_NUMBER.fetch_add(1, Ordering::Relaxed)), arrived: Instant::now(), timeout }
    }

    pub(super) fn local_until(deadline: Instant) -> Self {
        let call = Self::local(Duration::ZERO);
        Self { timeout: deadline.saturating_duration_since(call.arrived), ..call }
    }

    pub(super) fn waited(self, now: Instant) -> Duration {
        now.saturating_duration_since(self.arrived)
    }

    pub(super) fn left(self, now: Instant) -> Duration {
        self.timeout.saturating_sub(self.waited(now))
    }
}

/// Runs a function if its future is dropped early. For a local caller, that takes the place of the message `Cancel`.
pub(crate) struct CancelGuard<F: FnOnce()>(Option<F>);

impl<F: FnOnce()> CancelGuard<F> {
    pub(crate) fn new(on_cancel: F) -> Self {
        Self(Some(on_cancel))
    }

    pub(crate) fn disarm(mut self) {
        self.0 = None;
    }
}

impl<F: FnOnce()> Drop for CancelGuard<F> {
    fn drop(&mut self) {
        if let Some(on_cancel) = self.0.take() {
            on_cancel();
        }
    }
}
