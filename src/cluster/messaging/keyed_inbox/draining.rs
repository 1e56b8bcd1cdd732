//! How a shard ends, although its entities may wait for each other or be in long calls.
//!
//! ```text
//!   Open ─ can_move? ─▶ Held ─ none is busy ─▶ Stopping ─ all have ended ─▶ Closed
//!    ▲ └──────────────────┼──── stop ─────────────▲
//!    └── one stays busy ──┘
//! ```
//!
//! A shard that is held or stopping *drains*: its calls wait for the successor. But the successor waits for the
//! entities, and these may wait for such a call. So while a task of the shard awaits any call, the shard still takes
//! messages. Only tasks of shards send it any: see [`AwaitedCall::may_enter_draining_shard`].

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::KeyedInbox;
use super::queue::run_catching_drop_panic;
use crate::cluster::messaging::packet::UndeliveredReason;
use crate::driver::MoveCheck;

/// A shard does not move for balance while a start, a call or its own work has lasted this long.
const LONG_CALL: Duration = Duration::from_secs(1);
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// After this time, a call from a shard that does not drain may be what the drain waits for.
const SUSPECTED_DEADLOCK: Duration = Duration::from_millis(250);

tokio::task_local! {
    static OWN_SHARD: Arc<KeyedInbox>;
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum DrainStage {
    #[default]
    Open,
    /// The receivers stay, in case the shard does.
    Held,
    /// Each receiver ends when its queue is empty.
    Stopping,
    Closed,
}

impl DrainStage {
    pub(super) fn is_stopping(self) -> bool {
        self >= Self::Stopping
    }
}

/// A task of a shard waits for an answer while this exists.
pub(in crate::cluster::messaging) struct AwaitedCall(Arc<KeyedInbox>);

impl AwaitedCall {
    pub(super) fn new(shard: Arc<KeyedInbox>) -> Self {
        shard.awaited_calls.fetch_add(1, Ordering::Relaxed);
        Self(shard)
    }

    /// `None` if the present task belongs to no shard.
    pub(in crate::cluster::messaging) fn of_this_task() -> Option<Self> {
        OWN_SHARD.try_with(Arc::clone).ok().map(Self::new)
    }

    /// A steady stream of such calls would keep a shard from ending. That from draining shards dries up.
    pub(in crate::cluster::messaging) fn may_enter_draining_shard(&self, waited: Duration) -> bool {
        waited >= SUSPECTED_DEADLOCK || self.0.lock().drain_stage != DrainStage::Open
    }
}

impl Drop for AwaitedCall {
    fn drop(&mut self) {
        self.0.awaited_calls.fetch_sub(1, Ordering::Relaxed);
    }
}

/// While this exists, the shard is as busy as with a call.
pub(crate) struct OwnWork {
    shard: Arc<KeyedInbox>,
    began: Instant,
}

impl Drop for OwnWork {
    fn drop(&mut self) {
        let mut state = self.shard.lock();
        if let Some(place) = state.own_work.iter().position(|began| *began == self.began) {
            state.own_work.swap_remove(place);
        }
    }
}

impl KeyedInbox {
    /// Makes a future a task of this shard.
    pub(crate) fn scope<F: Future>(self: &Arc<Self>, task: F) -> impl Future<Output = F::Output> + use<F> {
        OWN_SHARD.scope(Arc::clone(self), task)
    }

    /// Waits until the shard is resumed and does not drain. Cancel safe.
    pub(crate) async fn wait_until_open(&self) {
        loop {
            let reopened = pin!(self.reopened.notified());
            if self.is_open() {
                return;
            }
            reopened.await;
        }
    }

    fn is_open(&self) -> bool {
        let state = self.lock();
        state.is_resumed && state.drain_stage == DrainStage::Open
    }

    /// `None` if the shard is suspended or drains.
    pub(crate) fn begin_own_work(self: &Arc<Self>) -> Option<OwnWork> {
        let mut state = self.lock();
        if !state.is_resumed || state.drain_stage != DrainStage::Open {
            return None;
        }
        let began = Instant::now();
        state.own_work.push(began);
        Some(OwnWork { shard: Arc::clone(self), began })
    }

    pub(super) fn admits(&self, drain_stage: DrainStage) -> bool {
        match drain_stage {
            DrainStage::Open => true,
            DrainStage::Held | DrainStage::Stopping => self.awaited_calls.load(Ordering::Relaxed) > 0,
            DrainStage::Closed => false,
        }
    }

    /// Asks all receivers to end.
    pub(crate) fn stop(&self) {
        self.drain(DrainStage::Stopping);
    }

    /// Takes no message any more.
    pub(crate) fn close(&self) {
        self.drain(DrainStage::Closed);
    }

    /// The calls that wait go back to their callers, which send them again. The casts are passed on.
    fn drain(&self, drain_stage: DrainStage) {
        let mut state = self.lock();
        if state.drain_stage >= drain_stage {
            return;
        }
        state.drain_stage = drain_stage;
        state.bytes = 0;
        let mut waiting = Vec::new();
        for queue in state.queues.values_mut() {
            waiting.extend(queue.calls.drain(..));
            if drain_stage.is_stopping() {
                queue.ask_to_end();
            }
        }
        if drain_stage == DrainStage::Closed {
            state.queues.clear();
        }
        drop(state);
        for item in waiting {
            if item.caller.is_none() {
                self.router.queue_cast_for_successor(&self.role, item.forwardable.clone());
            }
            run_catching_drop_panic(|| item.reject_as_undelivered(UndeliveredReason::Ended));
        }
    }

    fn longest_busy_time(&self) -> Option<Duration> {
        let state = self.lock();
        let receivers = state.queues.values().filter_map(|queue| queue.busy_since);
        receivers.chain(state.own_work.iter().copied()).min().map(|since| since.elapsed())
    }

    fn reopen(&self) {
        let mut state = self.lock();
        if state.drain_stage == DrainStage::Held {
            state.drain_stage = DrainStage::Open;
        }
        drop(state);
        self.reopened.notify_waiters();
    }

    async fn hold_until_idle(&self) -> bool {
        if self.longest_busy_time() >= Some(LONG_CALL) {
            return false;
        }
        let held = Instant::now();
        self.drain(DrainStage::Held);
        while let Some(busy) = self.longest_busy_time() {
            if busy.max(held.elapsed()) >= LONG_CALL {
                self.reopen();
                return false;
            }
            tokio::time::sleep(BUSY_POLL_INTERVAL).await;
        }
        true
    }
}

impl MoveCheck for KeyedInbox {
    fn can_move(&self) -> Pin<Box<dyn Future<Output = bool> + Send + '_>> {
        Box::pin(self.hold_until_idle())
    }
}
