//! [`KeyedInbox`]: the messages to one shard, in a queue for each key.
//!
//! ```text
//!   first call ─▶ Due ─ next_due ─▶ Taken ─ begin ─▶ Running ─ idle, suspend, stop ─▶ Ending
//!                  ▲                                    │                                │
//!                  └────────── calls wait ─────────── finish ◀───────────────────────────┘
//! ```
//!
//! The sender puts a call into the queue of its key and wakes the receiver, so the task of the shard is not involved.
//! A queue outlives its receiver: calls that arrive while one ends wait for the next. An empty queue has no buffer, and
//! no key has a timer. [`draining`] says how a shard ends.

mod activity;
mod draining;
mod queue;
mod receiver;
mod recent_calls;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, MutexGuard};

use serde::de::DeserializeOwned;
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::time::Instant;

pub(crate) use self::activity::{KeyActivity, ReceiverState};
pub(super) use self::draining::AwaitedCall;
use self::draining::DrainStage;
pub(crate) use self::draining::OwnWork;
use self::queue::{AbandonedCalls, KeyQueue, KeyQueuePhase, run_catching_drop_panic};
pub(crate) use self::receiver::{KeyReceiver, ReceiverEnd, ReceiverSignals};
use super::body::MessageBody;
use super::inbox::{
    CallDispatcher, CallOutcome, CallReplyGuard, Inbox, InboxItem, MAX_INBOX_BYTES, remove_cancelled_call,
};
use super::message_key::MessageKey;
use super::packet::UndeliveredReason;
use super::router::MessageRouter;
use super::timed_call::CallTag;
use crate::engine::CastDropReason;
use crate::util::sync::IgnorePoison as _;

/// The queues of a shard.
pub(crate) struct KeyedInbox {
    router: Arc<MessageRouter>,
    role: String,
    state: Mutex<KeyedInboxState>,
    /// A key is due.
    due: Notify,
    /// The inbox was resumed, or has stopped to drain.
    reopened: Notify,
    /// The messages for which the tasks of this shard wait.
    awaited_calls: AtomicUsize,
    /// One permit for each key. All shards of a type on this node share them.
    room: Arc<Semaphore>,
    calls_per_key: usize,
    /// Whether calls wait after a pause of the process. Saved entities have their witnesses instead.
    is_held_after_pause: bool,
    attached: Instant,
}

#[derive(Default)]
struct KeyedInboxState {
    queues: BTreeMap<MessageKey, KeyQueue>,
    /// The keys that have calls and no receiver, oldest first.
    due: VecDeque<MessageKey>,
    /// The size of all encoded calls that wait.
    bytes: usize,
    /// The number of receivers so far.
    generations: u64,
    /// When an urgent task last said that it waits for a key. An entry ends with its receiver.
    hurried: BTreeMap<MessageKey, Instant>,
    /// When each [`OwnWork`] began.
    own_work: Vec<Instant>,
    is_resumed: bool,
    drain_stage: DrainStage,
}

/// Why a call of a shard to its own entity has no answer.
pub(crate) enum OwnCallError {
    /// It may succeed later.
    NotBegun,
    Refused,
}

impl CallDispatcher for KeyedInbox {
    fn cancel_call(&self, key: &MessageKey, tag: CallTag) {
        let now = Instant::now();
        let state = &mut *self.lock();
        if let Some(queue) = state.queues.get_mut(key) {
            queue.shedder.on_cancel(tag, now);
            state.bytes -= remove_cancelled_call(&mut queue.calls, tag);
        }
    }

    fn hurry(&self, key: &MessageKey) {
        self.note_hurry(key);
    }

    fn is_draining(&self) -> bool {
        self.lock().drain_stage != DrainStage::Open
    }

    fn dispatch(&self, key: &MessageKey, call: InboxItem) -> Result<(), (UndeliveredReason, InboxItem)> {
        let mut abandoned = AbandonedCalls::default();
        let mut guard = self.lock();
        let (state, bytes) = (&mut *guard, call.body.encoded_len());
        if !self.admits(state.drain_stage) {
            return Err((UndeliveredReason::Ended, call));
        }
        // An entity that hangs must not fill the shard with calls for which no caller waits.
        if let Some(queue) = state.queues.get_mut(key) {
            let now = Instant::now();
            state.bytes -= queue.take_abandoned_calls(now, &mut abandoned);
            if call.time.is_some() && queue.calls.front().is_some_and(|first| first.time.is_none()) {
                state.bytes -= queue.take_all_abandoned_calls(now, &mut abandoned);
            }
        }
        if state.bytes + bytes > MAX_INBOX_BYTES {
            return Err((UndeliveredReason::Full, call));
        }
        let queue = match state.queues.get_mut(key) {
            Some(queue) if queue.calls.len() >= self.calls_per_key => {
                if call.caller.is_some() {
                    self.router.overloads.note(&self.role);
                }
                return Err((UndeliveredReason::Full, call));
            }
            Some(queue) => queue,
            None => {
                let Ok(room) = Arc::clone(&self.room).try_acquire_owned() else {
                    return Err((UndeliveredReason::Full, call));
                };
                let key = key.detached();
                state.due.push_back(key.clone());
                self.due.notify_one();
                state.queues.entry(key).or_insert(KeyQueue::new(room))
            }
        };
        state.bytes += bytes;
        queue.calls.push_back(call);
        queue.idle_sweeps = 0;
        let waker = queue.waker.take();
        drop(guard);
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }
}

impl KeyedInbox {
    /// Takes the messages to a role from now on. It begins [suspended](Self::suspend).
    pub(crate) fn attach(
        router: Arc<MessageRouter>,
        role: &str,
        inbox: &Inbox,
        room: Arc<Semaphore>,
        calls_per_key: usize,
        is_held_after_pause: bool,
    ) -> Arc<Self> {
        let keyed = Arc::new(Self {
            router,
            role: role.to_owned(),
            state: Mutex::default(),
            due: Notify::new(),
            reopened: Notify::new(),
            awaited_calls: AtomicUsize::new(0),
            room,
            calls_per_key,
            is_held_after_pause,
            attached: Instant::now(),
        });
        for early in inbox.set_dispatcher(Arc::<Self>::clone(&keyed)) {
            if let Err((why, item)) = inbox.push(early) {
                keyed.reject(item, why);
            }
        }
        keyed
    }

    /// Calls an entity of this very instance, without a timeout.
    pub(crate) async fn call_own<R: DeserializeOwned + Send + 'static>(
        self: &Arc<Self>,
        key: &MessageKey,
        call: impl Send + 'static,
    ) -> Result<R, OwnCallError> {
        let _awaited = AwaitedCall::of_worker(Arc::clone(self));
        let (caller, outcome) = CallReplyGuard::for_local_caller();
        let call = InboxItem::call(MessageBody::Value(Box::new(call)), caller, self.router.local_node.replica(), None);
        self.dispatch(key, call).map_err(|_| OwnCallError::NotBegun)?;
        match outcome.await {
            Ok(CallOutcome::Reply(answer)) => answer.into_value().map_err(|_| OwnCallError::Refused),
            Ok(CallOutcome::NotBegun(UndeliveredReason::Ended, _)) => Err(OwnCallError::NotBegun),
            _ => Err(OwnCallError::Refused),
        }
    }

    /// The next key that needs a receiver. The caller must [`finish`](Self::finish) it. Cancel safe.
    pub(crate) async fn next_due(&self) -> MessageKey {
        loop {
            if let Some(key) = self.take_due() {
                return key;
            }
            self.due.notified().await;
        }
    }

    fn take_due(&self) -> Option<MessageKey> {
        let mut state = self.lock();
        let key = if state.is_resumed { state.due.pop_front()? } else { return None };
        state.queues.get_mut(&key)?.phase = KeyQueuePhase::Taken;
        Some(key)
    }

    /// The receiver for a key that was due; `None` if no caller waits any more, or if it would have to end at once.
    pub(crate) fn begin(self: &Arc<Self>, key: &MessageKey) -> Option<(KeyReceiver, ReceiverSignals)> {
        let mut abandoned = AbandonedCalls::default();
        let now = Instant::now();
        let state = &mut *self.lock();
        let queue = state.queues.get_mut(key)?;
        state.bytes -= queue.take_abandoned_calls(now, &mut abandoned);
        if queue.calls.is_empty() || queue.phase != KeyQueuePhase::Taken {
            queue.ask_to_end();
            return None;
        }
        state.generations += 1;
        let (until_started, started) = oneshot::channel();
        let (until_ended, ended) = oneshot::channel();
        queue.phase = KeyQueuePhase::Running;
        queue.generation = state.generations;
        queue.busy_since = Some(now);
        queue.until_started = Some(until_started);
        queue.until_ended = Some(until_ended);
        let receiver = KeyReceiver { inbox: Arc::clone(self), key: key.clone(), generation: state.generations };
        Some((receiver, ReceiverSignals { started, ended }))
    }

    /// Whether the present receiver of a key was told that no message follows.
    pub(crate) fn has_told_to_end(&self, key: &MessageKey) -> bool {
        self.lock().queues.get(key).is_some_and(|queue| queue.until_ended.is_none())
    }

    /// The receiver of a key is gone. Calls that wait make the key due again, unless this receiver ended by itself
    /// without taking any: the next one would do the same, so the callers get the reason.
    pub(crate) fn finish(&self, key: MessageKey, end: &ReceiverEnd) {
        let mut state = self.lock();
        state.hurried.remove(&key);
        let Some(KeyQueue { calls, phase, has_served, room, .. }) = state.queues.remove(&key) else { return };
        let is_due = match end {
            ReceiverEnd::Returned => has_served || phase == KeyQueuePhase::Ending,
            ReceiverEnd::Failed(_) => has_served,
            ReceiverEnd::KeyNotUnderstood(_) | ReceiverEnd::Misrouted => false,
        };
        if is_due && !calls.is_empty() {
            state.queues.insert(key.clone(), KeyQueue { calls, ..KeyQueue::new(room) });
            state.due.push_back(key);
            return self.due.notify_one();
        }
        state.bytes -= calls.iter().map(|call| call.body.encoded_len()).sum::<usize>();
        drop(state);
        for call in calls {
            match end {
                ReceiverEnd::Returned => self.refuse(call, "the entity exited before it received a call"),
                ReceiverEnd::Failed(why) => self.refuse(call, &format!("the entity failed to start: {why}")),
                ReceiverEnd::KeyNotUnderstood(why) => self.reject(call, UndeliveredReason::NotUnderstood(why.clone())),
                ReceiverEnd::Misrouted => self.reject(call, UndeliveredReason::Ended),
            }
        }
    }

    /// Asks the receivers to end that have waited for a call through more than this number of sweeps.
    pub(crate) fn sweep(&self, max_idle_sweeps: u32) {
        for queue in self.lock().queues.values_mut().filter(|queue| queue.waker.is_some()) {
            queue.idle_sweeps += 1;
            if queue.idle_sweeps > max_idle_sweeps {
                queue.ask_to_end();
            }
        }
    }

    /// Asks all receivers to end. Calls wait, and no key is due until [`resume`](Self::resume).
    pub(crate) fn suspend(&self) {
        let mut state = self.lock();
        state.is_resumed = false;
        for queue in state.queues.values_mut() {
            queue.ask_to_end();
        }
    }

    pub(crate) fn resume(&self) {
        self.lock().is_resumed = true;
        self.due.notify_one();
        self.reopened.notify_waiters();
    }

    /// Up to `most` keys that have a receiver, in order.
    pub(crate) fn live_keys(&self, after: Option<&MessageKey>, most: usize) -> Vec<MessageKey> {
        use std::ops::Bound::{Excluded, Unbounded};
        let state = self.lock();
        let queues = state.queues.range((after.map_or(Unbounded, Excluded), Unbounded));
        queues.filter(|(_, queue)| queue.generation > 0).map(|(key, _)| key.clone()).take(most).collect()
    }

    /// A caller gets the reason, and a cast is counted.
    fn refuse(&self, item: InboxItem, why: &str) {
        if item.caller.is_none() {
            self.router.count_dropped_casts(&self.role, CastDropReason::Ended, 1);
        }
        run_catching_drop_panic(|| item.refuse(why));
    }

    /// A caller learns that its call was not begun, and a cast is counted.
    fn reject(&self, item: InboxItem, why: UndeliveredReason) {
        if item.caller.is_none() {
            self.router.count_dropped_casts(&self.role, why.to_cast_drop_reason(), 1);
        }
        run_catching_drop_panic(|| item.reject_as_undelivered(why));
    }

    fn lock(&self) -> MutexGuard<'_, KeyedInboxState> {
        self.state.lock().ignore_poison()
    }
}

impl std::fmt::Debug for KeyedInbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KeyedInbox").field("role", &self.role).finish_non_exhaustive()
    }
}
