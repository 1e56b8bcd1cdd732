//! [`Inbox`]: the bounded queue of a role or a handler on this node. No call in it is left without an answer.
//!
//! ```text
//!   push ─▶ queue, limited in number and bytes ─▶ next: returned, and from then on begun
//!     └ full: given back        └ closed: the calls that wait go back to their callers
//! ```

mod dispatch;

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::Poll;

use bytes::Bytes;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

use super::body::MessageBody;
use super::message_key::MessageKey;
use super::overdraft::BudgetOverdraft;
use super::overload_log::OverloadLog;
use super::packet::UndeliveredReason;
use super::shedding::Shedder;
use super::span::{MessageSpan, WaitingTrace};
use super::timed_call::{CallTag, CancelGuard, TimedCall};
use crate::driver::panic_guard::catch_panic;
use crate::id::ReplicaId;
use crate::util::log::log;
use crate::util::sync::IgnorePoison as _;
use crate::values::EncodedBytes;

/// Maximum number of messages in an inbox, unless its role sets another one.
pub(super) const DEFAULT_INBOX_CAPACITY: usize = 1_024;
/// Maximum size of the encoded messages in an inbox, in bytes. With the casts of a predecessor, an inbox may hold twice
/// its limits.
pub(super) const MAX_INBOX_BYTES: usize = 16 << 20;

/// The outcome of a call.
pub(super) enum CallOutcome {
    Reply(MessageBody),
    Refused(String),
    /// A server has begun the call, and has no answer.
    Failed(String),
    /// The reason, and the body of the call if it can be given back for a retry.
    NotBegun(UndeliveredReason, Option<MessageBody>),
    /// The connection broke. The call may have been begun.
    Interrupted,
}

/// Sends answers to callers on other nodes.
pub(super) trait RemoteReplySender: Send + Sync {
    fn reply(&self, to: ReplicaId, call: u64, body: &[u8]);
    fn refuse(&self, to: ReplicaId, call: u64, why: &str);
    fn fail(&self, to: ReplicaId, call: u64, why: &str);
    fn reply_not_begun(&self, to: ReplicaId, call: u64, why: UndeliveredReason);
}

/// The caller that waits for an answer. If this is dropped without one, the call is refused.
pub(super) struct CallReplyGuard(Option<CallerLocation>);

enum CallerLocation {
    Local(oneshot::Sender<CallOutcome>),
    Remote { router: Weak<dyn RemoteReplySender>, to: ReplicaId, call: u64 },
}

/// A message in an inbox.
pub(super) struct InboxItem {
    pub(super) body: MessageBody,
    /// `None` for a cast.
    pub(super) caller: Option<CallReplyGuard>,
    pub(super) from: ReplicaId,
    /// `None` if it waits for ever.
    pub(super) time: Option<TimedCall>,
    /// The encoded value of a cast that any instance may take. A broadcast has none: the other instances have their own
    /// copies.
    pub(super) forwardable: Option<Bytes>,
    pub(super) trace: Option<Box<WaitingTrace>>,
}

/// Takes the calls to a role that have a key, in place of the queue of its inbox.
pub(super) trait CallDispatcher: Send + Sync {
    /// Takes the call, or returns it with the reason. This may run on the event loop.
    #[expect(clippy::result_large_err, reason = "a box would cost an allocation for each refused message")]
    fn dispatch(&self, key: &MessageKey, call: InboxItem) -> Result<(), (UndeliveredReason, InboxItem)>;

    /// As [`Inbox::cancel_call`].
    fn cancel_call(&self, key: &MessageKey, tag: CallTag);

    /// A shard that ends waits for the receiver of this key.
    fn hurry(&self, key: &MessageKey);

    /// Whether its casts have been passed on.
    fn is_draining(&self) -> bool;
}

/// The queue in front of a role or a handler.
pub(crate) struct Inbox {
    state: Mutex<InboxState>,
    filled: Notify,
    pub(super) overdraft: BudgetOverdraft,
    name: String,
    overloads: OverloadLog,
}

struct InboxState {
    items: VecDeque<InboxItem>,
    bytes: usize,
    capacity: usize,
    open: bool,
    shedder: Shedder,
    dispatcher: Option<Arc<dyn CallDispatcher>>,
}

impl CallReplyGuard {
    pub(super) fn for_local_caller() -> (Self, oneshot::Receiver<CallOutcome>) {
        let (sender, receiver) = oneshot::channel();
        (Self(Some(CallerLocation::Local(sender))), receiver)
    }

    pub(super) fn for_remote_caller(router: Weak<dyn RemoteReplySender>, to: ReplicaId, call: u64) -> Self {
        Self(Some(CallerLocation::Remote { router, to, call }))
    }

    /// Whether the caller no longer waits, as far as is known.
    pub(super) fn is_caller_gone(&self) -> bool {
        match &self.0 {
            Some(CallerLocation::Local(sender)) => sender.is_closed(),
            Some(CallerLocation::Remote { router, .. }) => router.strong_count() == 0,
            None => true,
        }
    }

    /// The caller's node and the number of the call, unless the caller is on this node.
    pub(super) fn remote_call(&self) -> Option<(ReplicaId, u64)> {
        match self.0 {
            Some(CallerLocation::Remote { to, call, .. }) => Some((to, call)),
            _ => None,
        }
    }

    /// Only a reply to another node is encoded.
    pub(super) fn reply<R: Send + 'static>(
        mut self,
        reply: R,
        encode: impl FnOnce(&R) -> Result<EncodedBytes, String>,
    ) {
        match self.0.take() {
            // An error means that the caller no longer waits.
            Some(CallerLocation::Local(sender)) => {
                drop(sender.send(CallOutcome::Reply(MessageBody::Value(Box::new(reply)))));
            }
            Some(CallerLocation::Remote { router, to, call }) => {
                if let Some(router) = router.upgrade() {
                    match encode(&reply) {
                        Ok(body) => router.reply(to, call, &body),
                        Err(why) => router.refuse(to, call, &why),
                    }
                }
            }
            None => {}
        }
    }

    /// Answers with an encoded value.
    pub(super) fn reply_encoded(mut self, reply: Bytes) {
        match self.0.take() {
            Some(CallerLocation::Local(sender)) => drop(sender.send(CallOutcome::Reply(MessageBody::Bytes(reply)))),
            Some(CallerLocation::Remote { router, to, call }) => {
                if let Some(router) = router.upgrade() {
                    router.reply(to, call, &reply);
                }
            }
            None => {}
        }
    }

    pub(super) fn refuse(mut self, why: &str) {
        self.send_refusal(why);
    }

    pub(super) fn fail(mut self, why: &str) {
        match self.0.take() {
            Some(CallerLocation::Local(sender)) => drop(sender.send(CallOutcome::Failed(why.to_owned()))),
            Some(CallerLocation::Remote { router, to, call }) => {
                _ = router.upgrade().inspect(|it| it.fail(to, call, why));
            }
            None => {}
        }
    }

    fn send_refusal(&mut self, why: &str) {
        match self.0.take() {
            Some(CallerLocation::Local(sender)) => drop(sender.send(CallOutcome::Refused(why.to_owned()))),
            Some(CallerLocation::Remote { router, to, call }) => {
                if let Some(router) = router.upgrade() {
                    router.refuse(to, call, why);
                }
            }
            None => {}
        }
    }

    /// Reports that the call was not begun, and returns its value.
    pub(super) fn reply_undelivered(mut self, why: UndeliveredReason, body: Option<MessageBody>) {
        match self.0.take() {
            Some(CallerLocation::Local(sender)) => drop(sender.send(CallOutcome::NotBegun(why, body))),
            Some(CallerLocation::Remote { router, to, call }) => {
                if let Some(router) = router.upgrade() {
                    router.reply_not_begun(to, call, why);
                }
            }
            None => {}
        }
    }

    /// Drops the guard without sending a refusal to the caller.
    pub(super) fn drop_without_reply(mut self) {
        self.0 = None;
    }
}

impl Drop for CallReplyGuard {
    fn drop(&mut self) {
        self.send_refusal("the call was dropped without a reply");
    }
}

impl InboxItem {
    pub(super) fn call(body: MessageBody, caller: CallReplyGuard, from: ReplicaId, time: Option<TimedCall>) -> Self {
        Self { body, caller: Some(caller), from, time, forwardable: None, trace: None }
    }

    pub(super) fn cast(body: MessageBody, from: ReplicaId, portable: Option<Bytes>) -> Self {
        Self { body, caller: None, from, time: None, forwardable: portable, trace: None }
    }

    /// For a value that stays on this node. An encoded one has its trace context in its bytes.
    pub(super) fn sent_in(self, span: &MessageSpan) -> Self {
        Self { trace: WaitingTrace::of_sender(span), ..self }
    }

    /// The body must not begin with a key any more.
    fn read_trace_context(&mut self) {
        if cfg!(feature = "opentelemetry")
            && self.trace.is_none()
            && let MessageBody::Bytes(body) = &self.body
        {
            self.trace = WaitingTrace::of_message(body);
        }
    }

    /// Whether the message should still be processed: its timeout has not passed, and its caller is not gone.
    pub(super) fn should_process(&self, now: Instant) -> bool {
        self.time.is_none_or(|time| !time.left(now).is_zero())
            && !self.caller.as_ref().is_some_and(CallReplyGuard::is_caller_gone)
    }

    pub(super) fn drop_without_reply(self) {
        self.caller.into_iter().for_each(CallReplyGuard::drop_without_reply);
    }

    pub(super) fn refuse(self, why: &str) {
        self.caller.into_iter().for_each(|caller| caller.refuse(why));
    }

    pub(super) fn reject_as_undelivered(self, why: UndeliveredReason) {
        if let Some(caller) = self.caller {
            caller.reply_undelivered(why, Some(self.body));
        }
    }
}

#[expect(clippy::result_large_err, reason = "a box would cost an allocation for each refused message")]
impl Inbox {
    pub(super) fn new(name: &str, overloads: &OverloadLog) -> Arc<Self> {
        let state = InboxState {
            items: VecDeque::new(),
            bytes: 0,
            capacity: DEFAULT_INBOX_CAPACITY,
            open: true,
            shedder: Shedder::default(),
            dispatcher: None,
        };
        Arc::new(Self {
            state: Mutex::new(state),
            filled: Notify::new(),
            overdraft: BudgetOverdraft::default(),
            name: name.to_owned(),
            overloads: overloads.clone(),
        })
    }

    pub(super) fn set_capacity(&self, messages: usize) {
        self.lock().capacity = messages.max(1);
    }

    pub(super) fn ignore_outer_timeouts(&self) {
        self.lock().shedder.ignores_outer_timeouts = true;
    }

    pub(super) fn is_open(&self) -> bool {
        self.lock().open
    }

    pub(super) fn queued(&self) -> usize {
        self.lock().items.len()
    }

    /// Adds a message to the queue, or returns it with the reason.
    pub(super) fn push(&self, item: InboxItem) -> Result<(), (UndeliveredReason, InboxItem)> {
        self.push_with_scaled_capacity(item, 1)
    }

    /// As [`push`](Self::push), for a cast that waited in the inbox of another instance. Such casts may double the
    /// queue, because that node may be about to leave and cannot wait for free capacity.
    pub(super) fn push_handed_over_cast(&self, item: InboxItem) -> Result<(), (UndeliveredReason, InboxItem)> {
        let dispatcher = self.lock().dispatcher.clone();
        if dispatcher.is_some_and(|shard| shard.is_draining()) {
            return Err((UndeliveredReason::Ended, item));
        }
        self.push_with_scaled_capacity(item, 2)
    }

    fn push_with_scaled_capacity(
        &self,
        mut item: InboxItem,
        times: usize,
    ) -> Result<(), (UndeliveredReason, InboxItem)> {
        let mut state = self.lock();
        if !state.open {
            return Err((UndeliveredReason::Ended, item));
        }
        if let Some(dispatcher) = state.dispatcher.clone() {
            drop(state);
            let key = if let MessageBody::Bytes(body) = &mut item.body { MessageKey::split_from(body) } else { None };
            item.read_trace_context();
            return match key {
                Some(key) => dispatcher.dispatch(&key, item),
                None => Err((
                    UndeliveredReason::NotUnderstood(
                        "an entity shard only accepts messages that have an entity key".to_owned(),
                    ),
                    item,
                )),
            };
        }
        let bytes = item.body.encoded_len();
        if state.items.len() >= state.capacity.saturating_mul(times) || state.bytes + bytes > MAX_INBOX_BYTES * times {
            if item.caller.is_some() {
                self.overloads.note(&self.name);
            }
            return Err((UndeliveredReason::Full, item));
        }
        item.read_trace_context();
        state.bytes += bytes;
        state.items.push_back(item);
        // Whoever takes a message wakes a reader for the next one.
        let is_first = state.items.len() == 1;
        drop(state);
        if is_first {
            self.filled.notify_one();
        }
        Ok(())
    }

    /// The next message whose caller still waits, or the next cast; `None` once the inbox is closed. Cancel safe, and
    /// several tasks may wait.
    pub(super) async fn next(&self) -> Option<InboxItem> {
        loop {
            let filled = pin!(self.filled.notified());
            if let Poll::Ready(item) = self.try_next() {
                return item;
            }
            filled.await;
        }
    }

    /// As [`next`](Self::next), but a later message does not wake the caller.
    pub(super) fn try_next(&self) -> Poll<Option<InboxItem>> {
        let mut state = self.lock();
        while let Some(item) = state.items.pop_front() {
            state.bytes -= item.body.encoded_len();
            let now = Instant::now();
            if !item.should_process(now) {
                // The `Drop` of the value may send to this inbox.
                drop(state);
                item.drop_without_reply();
            } else if state.shedder.refuses(item.time, now) {
                drop(state);
                self.overloads.note(&self.name);
                item.reject_as_undelivered(UndeliveredReason::Overloaded);
            } else {
                let more = !state.items.is_empty();
                drop(state);
                if more {
                    self.filled.notify_one();
                }
                return Poll::Ready(Some(item));
            }
            state = self.lock();
        }
        state.shedder.on_empty();
        if state.open { Poll::Pending } else { Poll::Ready(None) }
    }

    /// The caller no longer waits. A call that was not started yet never will be.
    pub(super) fn cancel_call(&self, key: Option<&MessageKey>, tag: CallTag) {
        let mut state = self.lock();
        if let Some(dispatcher) = state.dispatcher.clone() {
            drop(state);
            if let Some(key) = key {
                dispatcher.cancel_call(key, tag);
            }
            return;
        }
        let queued = || state.items.iter().find_map(|item| item.time.filter(|call| call.tag == tag));
        match state.shedder.ignores_outer_timeouts.then(queued).flatten() {
            Some(call) => state.shedder.on_cancel_in_queue(call, Instant::now()),
            None => state.shedder.on_cancel(tag, Instant::now()),
        }
        state.bytes -= remove_cancelled_call(&mut state.items, tag);
    }

    /// Waits for the outcome of a call that this node has pushed; `None` if this node is gone. The caller must set the
    /// timeout.
    pub(super) async fn local_outcome(
        &self,
        key: Option<&MessageKey>,
        call: TimedCall,
        outcome: oneshot::Receiver<CallOutcome>,
    ) -> Option<CallOutcome> {
        let guard = CancelGuard::new(|| self.cancel_call(key, call.tag));
        let outcome = outcome.await.ok();
        guard.disarm();
        if outcome.is_none() && call.left(Instant::now()).is_zero() {
            // The receiver has dropped the expired call just before the caller's timer fires.
            return std::future::pending().await;
        }
        outcome
    }

    /// Closes the inbox, and returns the calls that wait to their callers, with the reason. The result has an entry for
    /// each cast that waited: its encoded value, if it may be forwarded.
    pub(super) fn close(&self, why: &UndeliveredReason) -> Vec<Option<Bytes>> {
        let items = {
            let mut state = self.lock();
            (state.open, state.bytes) = (false, 0);
            std::mem::take(&mut state.items)
        };
        self.filled.notify_waiters();
        self.filled.notify_one();
        let casts = items.iter().filter(|item| item.caller.is_none()).map(|item| item.forwardable.clone()).collect();
        for item in items {
            // This may run on the event loop, and drops the value if no caller waits for it.
            if let Err(why) = catch_panic(|| item.reject_as_undelivered(why.clone())) {
                log!(error, why, "a message's `Drop` implementation panicked");
            }
        }
        casts
    }

    fn lock(&self) -> MutexGuard<'_, InboxState> {
        self.state.lock().ignore_poison()
    }
}

/// Returns the size that is freed. A local call stays until it is skipped, because dropping its value runs code of the
/// application.
pub(super) fn remove_cancelled_call(items: &mut VecDeque<InboxItem>, tag: CallTag) -> usize {
    let CallTag::Remote(from, number) = tag else { return 0 };
    let is_cancelled =
        |item: &InboxItem| item.caller.as_ref().and_then(CallReplyGuard::remote_call) == Some((from, number));
    let Some(item) = items.iter().position(is_cancelled).and_then(|place| items.remove(place)) else { return 0 };
    let bytes = item.body.encoded_len();
    item.drop_without_reply();
    bytes
}

#[cfg(test)]
mod tests;
