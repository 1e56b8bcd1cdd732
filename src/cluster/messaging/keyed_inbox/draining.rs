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
//! messages, which only *urgent* tasks send it. The tasks of a draining shard are urgent, and an urgent task passes
//! that on to the entity that it waits for. Without a cycle, each such call leads further down, so they dry up.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::KeyedInbox;
use super::queue::run_catching_drop_panic;
use crate::cluster::messaging::message_key::MessageKey;
use crate::cluster::messaging::packet::UndeliveredReason;
use crate::driver::MoveCheck;

/// A shard does not move for balance while a start, a call or its own work has lasted this long.
const LONG_CALL: Duration = Duration::from_secs(1);
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long an entity stays urgent after it was hurried.
const URGENT_FOR: Duration = Duration::from_millis(200);

tokio::task_local! {
    static OWN_TASK: ShardTask;
}

/// An entity with its key, or a worker of the shard.
#[derive(Clone)]
struct ShardTask {
    shard: Arc<KeyedInbox>,
    key: Option<MessageKey>,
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
pub(in crate::cluster::messaging) struct AwaitedCall(ShardTask);

impl AwaitedCall {
    fn new(task: ShardTask) -> Self {
        task.shard.awaited_calls.fetch_add(1, Ordering::Relaxed);
        Self(task)
    }

    pub(super) fn of_worker(shard: Arc<KeyedInbox>) -> Self {
        Self::new(ShardTask { shard, key: None })
    }

    /// `None` if the present task belongs to no shard.
    pub(in crate::cluster::messaging) fn of_this_task() -> Option<Self> {
        OWN_TASK.try_with(ShardTask::clone).ok().map(Self::new)
    }

    /// Whether a draining shard may be waiting for the caller.
    pub(in crate::cluster::messaging) fn is_urgent(&self) -> bool {
        let state = self.0.shard.lock();
        let hurried = self.0.key.as_ref().and_then(|key| state.hurried.get(key));
        state.drain_stage != DrainStage::Open || hurried.is_some_and(|hurried| hurried.elapsed() < URGENT_FOR)
    }
}

impl Drop for AwaitedCall {
    fn drop(&mut self) {
        self.0.shard.awaited_calls.fetch_sub(1, Ordering::Relaxed);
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
    /// Makes a future a task of this shard. An entity has a key.
    pub(crate) fn scope<F: Future>(
        self: &Arc<Self>,
        key: Option<MessageKey>,
        task: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        OWN_TASK.scope(ShardTask { shard: Arc::clone(self), key }, task)
    }

    /// Makes an entity urgent, if it runs.
    pub(super) fn note_hurry(&self, key: &MessageKey) {
        let mut state = self.lock();
        if state.queues.contains_key(key) {
            state.hurried.insert(key.detached(), Instant::now());
        }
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
