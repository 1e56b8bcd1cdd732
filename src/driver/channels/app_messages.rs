//! Application messages on their way between the application and the engine.
//!
//! ```text
//!   AppMessages::send ─▶ queue (bounded) ─▶ poll_take_outgoing, all at once ─▶ engine
//!   IncomingMessageHandler::pull_outgoing ─────────┘ after `request_pull`
//!   IncomingMessageHandler ◀─────────────── deliver ◀───────────────────────── engine
//! ```
//!
//! Arriving messages are handed over in the event loop, so a recipient must not block or take long.

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use super::dropped_casts::DroppedCasts;
use crate::engine::{AppMessage, CastDropReason, MessageEvent};
use crate::util::sync::{IgnorePoison as _, Mutex, MutexGuard};

/// Limits of the queue to the engine, in messages and in bytes.
const MAX_QUEUED_APP_MESSAGES: usize = 16_384;
const MAX_QUEUED_APP_MESSAGE_BYTES: usize = 8 << 20;
/// For how many messages the empty queue keeps memory.
const IDLE_QUEUE_CAPACITY: usize = 64;

/// Takes arriving messages.
pub trait IncomingMessageHandler: Send + Sync {
    /// Messages arrived, or were not sent.
    fn on_message(self: Arc<Self>, event: MessageEvent);
    /// Adds messages that have no place in the queue, because their sender bounds them itself.
    fn pull_outgoing(&self, messages: &mut Vec<AppMessage>);
    /// The node is gone: no more messages arrive or leave.
    fn on_closed(self: Arc<Self>);
}

/// Why a message was not accepted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EnqueueError {
    /// The queue is full.
    Full,
    /// The node does not run any more.
    Gone,
}

/// The application messages of one node.
pub struct AppMessages {
    outgoing: Mutex<OutgoingMessages>,
    recipient: OnceLock<Weak<dyn IncomingMessageHandler>>,
    pub(in crate::driver) dropped: DroppedCasts,
}

#[derive(Debug)]
struct OutgoingMessages {
    messages: Vec<AppMessage>,
    bytes: usize,
    waker: Option<Waker>,
    open: bool,
    is_pull_requested: bool,
}

impl AppMessages {
    pub(in crate::driver) fn new() -> Self {
        let bag =
            OutgoingMessages { messages: Vec::new(), bytes: 0, waker: None, open: true, is_pull_requested: false };
        Self { outgoing: Mutex::new(bag), recipient: OnceLock::new(), dropped: DroppedCasts::default() }
    }

    /// Sets the recipient of arriving messages. Only the first call has an effect.
    pub fn set_recipient(&self, recipient: Weak<dyn IncomingMessageHandler>) {
        let _ = self.recipient.set(recipient);
    }

    /// Queues a message. The engine sends it in its next turn.
    ///
    /// # Errors
    /// [`EnqueueError`] if it will not be sent.
    pub fn send(&self, message: AppMessage) -> Result<(), EnqueueError> {
        let waker = {
            let mut bag = self.lock();
            if !bag.open {
                return Err(EnqueueError::Gone);
            }
            if bag.messages.len() >= MAX_QUEUED_APP_MESSAGES
                || bag.bytes + message.bytes.len() > MAX_QUEUED_APP_MESSAGE_BYTES
            {
                return Err(EnqueueError::Full);
            }
            bag.bytes += message.bytes.len();
            bag.messages.push(message);
            bag.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// Has the event loop call [`IncomingMessageHandler::pull_outgoing`] in its next turn.
    pub fn request_pull(&self) {
        let waker = {
            let mut bag = self.lock();
            bag.is_pull_requested = true;
            bag.waker.take()
        };
        waker.into_iter().for_each(Waker::wake);
    }

    /// Counts casts for this receiver that had been accepted and were dropped, and has them reported.
    pub fn count_dropped_casts(&self, to: &str, why: CastDropReason, count: u64) {
        if count > 0 && self.dropped.add(to, why, count) {
            let waker = self.lock().waker.take();
            waker.into_iter().for_each(Waker::wake);
        }
    }

    /// Takes all queued messages; pending while there are none. Only one task may poll this, and the next message
    /// wakes it in either case.
    pub(crate) fn poll_take_outgoing(&self, context: &mut Context<'_>) -> Poll<Vec<AppMessage>> {
        let (mut messages, pulls) = {
            let mut bag = self.lock();
            if !bag.waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                bag.waker = Some(context.waker().clone());
            }
            bag.bytes = 0;
            // The queue keeps its memory, so that senders seldom allocate under the lock.
            let messages: Vec<_> = bag.messages.drain(..).collect();
            bag.messages.shrink_to(IDLE_QUEUE_CAPACITY);
            (messages, std::mem::take(&mut bag.is_pull_requested))
        };
        if pulls && let Some(recipient) = self.recipient.get().and_then(Weak::upgrade) {
            recipient.pull_outgoing(&mut messages);
        }
        if messages.is_empty() { Poll::Pending } else { Poll::Ready(messages) }
    }

    pub(in crate::driver) fn deliver(&self, event: MessageEvent) {
        if let Some(recipient) = self.recipient.get().and_then(Weak::upgrade) {
            recipient.on_message(event);
        }
    }

    /// Rejects further messages and informs the recipient.
    pub(in crate::driver) fn close(&self) {
        let left = {
            let mut bag = self.lock();
            bag.open = false;
            (std::mem::take(&mut bag.messages), bag.waker.take())
        };
        drop(left);
        if let Some(recipient) = self.recipient.get().and_then(Weak::upgrade) {
            recipient.on_closed();
        }
    }

    fn lock(&self) -> MutexGuard<'_, OutgoingMessages> {
        self.outgoing.lock().ignore_poison()
    }
}

impl fmt::Debug for AppMessages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppMessages").field("waiting", &self.lock().messages.len()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;
    use crate::id::ReplicaId;

    fn message(length: usize) -> AppMessage {
        AppMessage { number: 0, to: ReplicaId(1), until: None, bytes: vec![0; length].into() }
    }

    #[tokio::test]
    async fn the_queue_is_bounded_and_taken_at_once() {
        let messaging = AppMessages::new();
        let taken = std::iter::repeat_with(|| messaging.send(message(1))).take_while(Result::is_ok).count();
        assert_eq!(taken, MAX_QUEUED_APP_MESSAGES);
        assert_eq!(poll_fn(|context| messaging.poll_take_outgoing(context)).await.len(), MAX_QUEUED_APP_MESSAGES);
        let taken = std::iter::repeat_with(|| messaging.send(message(1 << 20))).take_while(Result::is_ok).count();
        assert_eq!(taken, MAX_QUEUED_APP_MESSAGE_BYTES >> 20);
        messaging.close();
        assert_eq!(messaging.send(message(1)), Err(EnqueueError::Gone));
    }
}
