//! [`PauseGate`]: holds mailboxes after a pause of the process, and [`WriteFence`] the writes of a server.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Poll, Waker};

use crate::driver::Clock;
use crate::store::PauseFence;

/// The [`PauseFence`] of a node, with its clock. Its methods take the role that asks, if there is one.
#[derive(Clone, Debug)]
pub(crate) struct PauseGate {
    fence: Arc<PauseFence>,
    clock: Clock,
}

impl PauseGate {
    pub(crate) fn new(fence: Arc<PauseFence>, clock: Clock) -> Self {
        Self { fence, clock }
    }

    #[inline]
    pub(crate) fn is_open(&self, role: Option<&str>) -> bool {
        self.is_open_at(role, tokio::time::Instant::now())
    }

    #[inline]
    fn is_open_at(&self, role: Option<&str>, now: tokio::time::Instant) -> bool {
        // A test may have advanced the clock of this runtime, and not that of the node's thread.
        self.fence.is_open(self.clock.to_engine_instant(now), role)
            || self.clock.real_instant().is_some_and(|now| self.fence.is_open(now, role))
    }

    /// Returns whether the gate is open. If it is not, `waker` is woken when it opens.
    #[inline]
    pub(crate) fn poll_open(&self, role: Option<&str>, now: tokio::time::Instant, waker: &Waker) -> bool {
        self.is_open_at(role, now) || {
            self.fence.register(waker);
            self.is_open_at(role, now)
        }
    }

    /// Polls a future only while the gate is open.
    pub(crate) async fn hold<T>(&self, role: Option<&str>, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        poll_fn(|context| {
            let is_open = self.poll_open(role, tokio::time::Instant::now(), context.waker());
            if is_open { future.as_mut().poll(context) } else { Poll::Pending }
        })
        .await
    }
}

/// Refuses the table writes of a server whose role may have moved during a pause, or has a duplicate that wrote.
#[derive(Debug)]
pub(crate) struct WriteFence {
    gate: PauseGate,
    role: String,
    /// [`PauseFence::takeovers`] when the running handler began, or `u64::MAX` between handlers. A handler that has
    /// read a row before a takeover must not write it afterwards, however long it takes.
    takeovers_before_handler: AtomicU64,
    is_replaced: AtomicBool,
    has_refused: AtomicBool,
}

impl WriteFence {
    pub(crate) fn new(gate: PauseGate, role: &str) -> Self {
        Self {
            gate,
            role: role.to_owned(),
            takeovers_before_handler: u64::MAX.into(),
            is_replaced: false.into(),
            has_refused: false.into(),
        }
    }

    /// While this is set, all writes are refused.
    pub(crate) fn set_replaced(&self, is_replaced: bool) {
        self.is_replaced.store(is_replaced, Ordering::Relaxed);
    }

    pub(crate) fn begin_handler(&self) {
        self.takeovers_before_handler.store(self.gate.fence.takeovers(), Ordering::Relaxed);
        self.has_refused.store(false, Ordering::Relaxed);
    }

    /// Returns whether a write was refused since [`Self::begin_handler`].
    pub(crate) fn end_handler(&self) -> bool {
        self.takeovers_before_handler.store(u64::MAX, Ordering::Relaxed);
        self.has_refused.load(Ordering::Relaxed)
    }

    pub(crate) fn refuses_write(&self) -> bool {
        let is_refused = self.is_replaced.load(Ordering::Relaxed)
            || !self.gate.is_open(Some(&self.role))
            || self.takeovers_before_handler.load(Ordering::Relaxed) < self.gate.fence.takeovers();
        if is_refused {
            self.has_refused.store(true, Ordering::Relaxed);
        }
        is_refused
    }
}
