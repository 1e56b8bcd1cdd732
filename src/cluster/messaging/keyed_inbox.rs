//! [`KeyedInbox`]: the calls to one shard, in a queue for each key.
//!
//! ```text
//!   first call ─▶ Due ─ next_due ─▶ Taken ─ begin ─▶ Running ─ idle, suspend, close ─▶ Ending
//!                  ▲                                    │                                 │
//!                  └────────── calls wait ─────────── finish ◀────────────────────────────┘
//! ```
//!
//! The sender puts a call into the queue of its key and wakes the receiver, so the task of the shard is not involved.
//! A queue outlives its receiver: calls that arrive while one ends wait for the next. An empty queue has no buffer, and
//! no key has a timer.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker, ready};

use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use super::inbox::{CallDispatcher, Inbox, InboxItem, MAX_INBOX_BYTES};
use super::mailbox::Message;
use super::message_key::MessageKey;
use super::packet::UndeliveredReason;
use super::protocol::RoleProtocol;
use crate::driver::panic_guard::catch_panic;
use crate::sync::IgnorePoison as _;

/// The queues of a shard.
pub(crate) struct KeyedInbox {
    state: Mutex<KeyedInboxState>,
    /// A key is due.
    due: Notify,
    /// One permit for each key. All shards of a type on this node share them.
    room: Arc<Semaphore>,
    calls_per_key: usize,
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
    is_resumed: bool,
    is_closed: bool,
}

struct KeyQueue {
    calls: VecDeque<InboxItem>,
    phase: KeyQueuePhase,
    /// Identifies the present receiver.
    generation: u64,
    /// Whether the present receiver has taken a call.
    has_served: bool,
    /// Set while the receiver waits for a call.
    waker: Option<Waker>,
    idle_sweeps: u32,
    /// Held until the receiver asks for its first call.
    start_permit: Option<OwnedSemaphorePermit>,
    _room: OwnedSemaphorePermit,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyQueuePhase {
    Due,
    Taken,
    Running,
    Ending,
}

/// How the receiver of a key has ended.
pub(crate) enum ReceiverEnd {
    Returned,
    Failed(String),
    /// The key has another type.
    KeyNotUnderstood(String),
    /// The key belongs to another shard.
    Misrouted,
}

/// Takes the calls for one key.
#[derive(Clone)]
pub(crate) struct KeyReceiver {
    inbox: Arc<KeyedInbox>,
    key: MessageKey,
    generation: u64,
}

impl KeyQueue {
    fn new(room: OwnedSemaphorePermit) -> Self {
        Self {
            calls: VecDeque::new(),
            phase: KeyQueuePhase::Due,
            generation: 0,
            has_served: false,
            waker: None,
            idle_sweeps: 0,
            start_permit: None,
            _room: room,
        }
    }

    fn ask_to_end(&mut self) {
        if self.phase != KeyQueuePhase::Due {
            self.phase = KeyQueuePhase::Ending;
            self.waker.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Moves the first calls to `abandoned`, as long as their callers no longer wait. Returns their size.
    fn take_abandoned_calls(&mut self, abandoned: &mut AbandonedCalls) -> usize {
        let mut bytes = 0;
        while self.calls.front().is_some_and(|call| !call.should_process(Instant::now())) {
            let Some(call) = self.calls.pop_front() else { break };
            bytes += call.body.encoded_len();
            abandoned.0.push(call);
        }
        bytes
    }
}

/// Calls whose callers no longer wait. Declare this before the lock is taken, so that it is dropped after the lock is
/// released: the `Drop` of a value may call an entity.
#[derive(Default)]
struct AbandonedCalls(Vec<InboxItem>);

impl Drop for AbandonedCalls {
    fn drop(&mut self) {
        for call in self.0.drain(..) {
            run_catching_drop_panic(|| call.drop_without_reply());
        }
    }
}

impl CallDispatcher for KeyedInbox {
    fn dispatch(&self, key: &MessageKey, call: InboxItem) -> Result<(), (UndeliveredReason, InboxItem)> {
        let mut abandoned = AbandonedCalls::default();
        let mut guard = self.lock();
        let (state, bytes) = (&mut *guard, call.body.encoded_len());
        if state.is_closed {
            return Err((UndeliveredReason::Ended, call));
        }
        // An entity that hangs must not fill the shard with calls for which no caller waits.
        if let Some(queue) = state.queues.get_mut(key) {
            state.bytes -= queue.take_abandoned_calls(&mut abandoned);
        }
        if state.bytes + bytes > MAX_INBOX_BYTES {
            return Err((UndeliveredReason::Full, call));
        }
        let queue = match state.queues.get_mut(key) {
            Some(queue) if queue.calls.len() >= self.calls_per_key => return Err((UndeliveredReason::Full, call)),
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
        waker.into_iter().for_each(Waker::wake);
        Ok(())
    }
}

impl KeyedInbox {
    /// Takes the calls to a role from now on. It begins [suspended](Self::suspend).
    pub(crate) fn attach(inbox: &Inbox, room: Arc<Semaphore>, calls_per_key: usize) -> Arc<Self> {
        let keyed = Arc::new(Self { state: Mutex::default(), due: Notify::new(), room, calls_per_key });
        inbox.set_dispatcher(Arc::<Self>::clone(&keyed));
        keyed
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
    pub(crate) fn begin(self: &Arc<Self>, key: &MessageKey, permit: OwnedSemaphorePermit) -> Option<KeyReceiver> {
        let mut abandoned = AbandonedCalls::default();
        let state = &mut *self.lock();
        let queue = state.queues.get_mut(key)?;
        state.bytes -= queue.take_abandoned_calls(&mut abandoned);
        if queue.calls.is_empty() || queue.phase != KeyQueuePhase::Taken {
            queue.ask_to_end();
            return None;
        }
        state.generations += 1;
        (queue.phase, queue.generation, queue.start_permit) = (KeyQueuePhase::Running, state.generations, Some(permit));
        Some(KeyReceiver { inbox: Arc::clone(self), key: key.clone(), generation: state.generations })
    }

    /// The receiver of a key is gone. Calls that wait make the key due again, unless this receiver ended by itself
    /// without taking any: the next one would do the same, so the callers get the reason.
    pub(crate) fn finish(&self, key: MessageKey, end: &ReceiverEnd) {
        let mut state = self.lock();
        let Some(KeyQueue { calls, phase, has_served, _room: room, .. }) = state.queues.remove(&key) else { return };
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
            run_catching_drop_panic(|| match end {
                ReceiverEnd::Returned => call.refuse("the entity ended before it took a call"),
                ReceiverEnd::Failed(why) => call.refuse(&format!("the entity failed to start: {why}")),
                ReceiverEnd::KeyNotUnderstood(why) => {
                    call.reject_as_undelivered(UndeliveredReason::NotUnderstood(why.clone()));
                }
                ReceiverEnd::Misrouted => call.reject_as_undelivered(UndeliveredReason::Ended),
            });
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
        state.queues.values_mut().for_each(KeyQueue::ask_to_end);
    }

    pub(crate) fn resume(&self) {
        self.lock().is_resumed = true;
        self.due.notify_one();
    }

    /// Asks all receivers to end, and returns the calls that wait to their callers, which send them again.
    pub(crate) fn close(&self) {
        let closed = KeyedInboxState { is_closed: true, ..KeyedInboxState::default() };
        let queues = std::mem::replace(&mut *self.lock(), closed).queues;
        for mut queue in queues.into_values() {
            queue.ask_to_end();
            for call in queue.calls {
                run_catching_drop_panic(|| call.reject_as_undelivered(UndeliveredReason::Ended));
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, KeyedInboxState> {
        self.state.lock().ignore_poison()
    }
}

impl KeyReceiver {
    pub(crate) fn key(&self) -> &MessageKey {
        &self.key
    }

    /// The next call with the types of `P`; `None` once this receiver is asked to end.
    pub(crate) fn poll_next<P: RoleProtocol>(&self, context: &Context<'_>) -> Poll<Option<Message<P>>> {
        while let Some(InboxItem { body, caller, from, .. }) = ready!(self.poll_item(context)) {
            if let Some(call) = caller.and_then(|caller| Message::decode_call(body, caller, from)) {
                return Poll::Ready(Some(call));
            }
        }
        Poll::Ready(None)
    }

    fn poll_item(&self, context: &Context<'_>) -> Poll<Option<InboxItem>> {
        let mut abandoned = AbandonedCalls::default();
        let state = &mut *self.inbox.lock();
        let queue = state.queues.get_mut(&self.key).filter(|queue| queue.generation == self.generation);
        let Some(queue) = queue else { return Poll::Ready(None) };
        queue.start_permit = None;
        if queue.phase != KeyQueuePhase::Running {
            return Poll::Ready(None);
        }
        state.bytes -= queue.take_abandoned_calls(&mut abandoned);
        let Some(call) = queue.calls.pop_front() else {
            (queue.calls, queue.waker) = (VecDeque::new(), Some(context.waker().clone()));
            return Poll::Pending;
        };
        state.bytes -= call.body.encoded_len();
        queue.has_served = true;
        Poll::Ready(Some(call))
    }
}

/// Runs a function that may drop a value of the application.
fn run_catching_drop_panic(function: impl FnOnce()) {
    if let Err(why) = catch_panic(function) {
        tracing::error!(why, "a message panicked while it was dropped");
    }
}
