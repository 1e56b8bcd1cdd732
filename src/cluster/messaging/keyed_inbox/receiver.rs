//! [`KeyReceiver`]: takes the messages for one key.

use std::cell::LazyCell;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::KeyedInbox;
use super::queue::{AbandonedCalls, KeyQueuePhase};
use crate::cluster::messaging::inbox::InboxItem;
use crate::cluster::messaging::mailbox::{Message, Receipt};
use crate::cluster::messaging::message_key::MessageKey;
use crate::cluster::messaging::overdraft::BudgetOverdraft;
use crate::cluster::messaging::protocol::RoleProtocol;

#[derive(Clone)]
pub(crate) struct KeyReceiver {
    pub(super) inbox: Arc<KeyedInbox>,
    pub(super) key: MessageKey,
    pub(super) generation: u64,
}

/// Each channel closes when its event has happened.
pub(crate) struct ReceiverSignals {
    /// The receiver has asked for its first message.
    pub(crate) started: oneshot::Receiver<Infallible>,
    /// It was told that none follows. A value means that an operator ends it, and says whether it is stuck.
    pub(crate) ended: oneshot::Receiver<bool>,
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

impl KeyReceiver {
    pub(crate) fn key(&self) -> &MessageKey {
        &self.key
    }

    /// Ready once an operator has ended this receiver. It registers no waker: [`ReceiverSignals::ended`] wakes the
    /// task.
    pub(crate) fn poll_aborted(&self) -> Poll<()> {
        let is_aborted = self.inbox.lock().queues.get(&self.key).is_some_and(|queue| queue.is_aborted);
        if is_aborted { Poll::Ready(()) } else { Poll::Pending }
    }

    /// The next message with the types of `P`; `None` once this receiver is asked to end.
    pub(crate) fn poll_next<P: RoleProtocol>(&self, context: &mut Context<'_>) -> Poll<Option<(Message<P>, Receipt)>> {
        let budget = ready!(tokio::task::coop::poll_proceed(context));
        let next = ready!(self.poll_message(context.waker()));
        budget.made_progress();
        Poll::Ready(next)
    }

    /// As [`Self::poll_next`], for the application, which may drain its mailbox without awaiting.
    pub(crate) fn poll_next_with_overdraft<P: RoleProtocol>(
        &self,
        overdraft: &BudgetOverdraft,
        context: &mut Context<'_>,
    ) -> Poll<Option<(Message<P>, Receipt)>> {
        let queued = || self.inbox.lock().queues.get(&self.key).map_or(0, |queue| queue.calls.len());
        if overdraft.covers_next(queued) { self.poll_message(context.waker()) } else { self.poll_next(context) }
    }

    /// As [`Self::poll_next`], without tokio's cooperative budget.
    pub(crate) fn poll_message<P: RoleProtocol>(&self, waker: &Waker) -> Poll<Option<(Message<P>, Receipt)>> {
        while let Some(item) = ready!(self.poll_item(waker)) {
            if let Some(message) = Message::decode(item, &self.inbox.router, &self.inbox.role) {
                return Poll::Ready(Some(message));
            }
        }
        Poll::Ready(None)
    }

    fn poll_item(&self, waker: &Waker) -> Poll<Option<InboxItem>> {
        let mut abandoned = AbandonedCalls::default();
        let now = LazyCell::new(Instant::now);
        let state = &mut *self.inbox.lock();
        let queue = state.queues.get_mut(&self.key).filter(|queue| queue.generation == self.generation);
        let Some(queue) = queue else { return Poll::Ready(None) };
        queue.until_started = None;
        queue.busy_since = None;
        if !queue.calls.is_empty() {
            state.bytes -= queue.take_hopeless_calls(*now, &mut abandoned);
        }
        if !abandoned.shed.is_empty() {
            self.inbox.router.overloads.note(&self.inbox.role);
        }
        if queue.calls.is_empty() && state.drain_stage.is_stopping() {
            queue.phase = KeyQueuePhase::Ending;
        }
        if queue.phase != KeyQueuePhase::Running {
            queue.until_ended = None;
            return Poll::Ready(None);
        }
        let may_be_held = self.inbox.is_held_after_pause && !queue.calls.is_empty();
        if may_be_held && !self.inbox.router.pause_gate().poll_open(Some(&self.inbox.role), *now, waker) {
            queue.waker = Some(waker.clone());
            return Poll::Pending;
        }
        let Some(call) = queue.calls.pop_front() else {
            queue.shedder.on_empty();
            queue.calls.shrink_to_fit();
            queue.waker = Some(waker.clone());
            return Poll::Pending;
        };
        state.bytes -= call.body.encoded_len();
        queue.has_served = true;
        queue.recent_calls.add(now.saturating_duration_since(self.inbox.attached));
        queue.busy_since = Some(*now);
        Poll::Ready(Some(call))
    }
}
