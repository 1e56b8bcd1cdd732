//! The receiving side of a role: [`Mailbox`], [`Message`], [`Responder`].

use std::fmt;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;

use serde::Serialize;

use super::inbox::{CallReplyGuard, Inbox, InboxItem};
use super::packet::{self, UndeliveredReason};
use super::protocol::RoleProtocol;
use super::router::MessageRouter;
use crate::driver::RoleTaskControl;
use crate::driver::panic_guard::catch_panic;
use crate::engine::CastDropReason;
use crate::id::ReplicaId;

/// The messages to a role, one after the other; from [`RoleContext::mailbox`](crate::RoleContext::mailbox).
///
/// It holds 1,024 messages, and 16 MiB of messages from other nodes. Further ones are refused with
/// [`MessageError::Full`](super::MessageError::Full), and further casts from other nodes are dropped and counted. Casts
/// that a predecessor passes on may fill it to twice that. Messages that arrive before the task asks for its mailbox
/// wait too.
pub struct Mailbox<P: RoleProtocol> {
    /// A panic leaves nothing half done in the router, and programs may rely on a mailbox being unwind safe.
    router: AssertUnwindSafe<Arc<MessageRouter>>,
    role: String,
    inbox: Arc<Inbox>,
    control: RoleTaskControl,
    protocol: PhantomData<fn() -> P>,
}

/// A message to a role.
#[derive(Debug)]
pub enum Message<P: RoleProtocol> {
    /// A call, and the responder that answers it.
    Call(P::Call, Responder<P::Reply>),
    /// A message without an answer.
    Cast(P::Cast),
}

/// Answers a call, at once or later, from any task. If it is dropped without an answer, the call is refused.
pub struct Responder<R> {
    caller: CallReplyGuard,
    from: ReplicaId,
    reply: PhantomData<fn(R)>,
}

impl<P: RoleProtocol> Mailbox<P> {
    pub(crate) fn new(router: Arc<MessageRouter>, role: String, inbox: Arc<Inbox>, line: RoleTaskControl) -> Self {
        Self { router: AssertUnwindSafe(router), role, inbox, control: line, protocol: PhantomData }
    }

    /// Passes on a cast that waited for this instance outside the mailbox, if the instance was asked to end.
    pub(crate) fn forward_to_successor(&self, cast: &P::Cast) {
        let encoded = self.control.is_stop_requested().then(|| catch_panic(|| packet::encode_message_body(cast).ok()));
        self.router.queue_cast_for_successor(&self.role, encoded.and_then(Result::ok).flatten());
    }

    /// Sets how many messages can wait, at least one.
    #[must_use]
    pub fn with_capacity(self, messages: usize) -> Self {
        self.inbox.set_capacity(messages);
        self
    }

    /// The next message; `None` once the role is asked to end. Cancel safe.
    ///
    /// A message that is returned here counts as begun: its sender does not send it again. Calls whose callers no
    /// longer wait are skipped. Calls that still wait when the role is asked to end go back to their callers, which
    /// send them to the successor. This node passes on the casts that still wait.
    ///
    /// A message with other types than those of `P` is refused, and not returned here.
    pub async fn next(&mut self) -> Option<Message<P>> {
        loop {
            let waiting = if self.control.is_stop_requested() { Poll::Pending } else { self.inbox.try_next() };
            let item = match waiting {
                Poll::Ready(item) => item?,
                Poll::Pending => tokio::select! {
                    biased;
                    () = self.control.wait_for_stop_request() => {
                        self.router.close_inbox(&self.role, &self.inbox, true);
                        return None;
                    }
                    item = self.inbox.next() => item?,
                },
            };
            if let Some(message) = Message::decode(item, &self.router, &self.role) {
                return Some(message);
            }
        }
    }
}

impl<P: RoleProtocol> Message<P> {
    /// The message in an item. If it has another type, a caller is told so, and a cast is counted.
    pub(super) fn decode(item: InboxItem, router: &MessageRouter, role: &str) -> Option<Self> {
        let InboxItem { body, caller, from, .. } = item;
        match caller {
            Some(caller) => match body.into_value() {
                Ok(call) => return Some(Self::Call(call, Responder { caller, from, reply: PhantomData })),
                Err(why) => caller.reply_undelivered(UndeliveredReason::NotUnderstood(why), None),
            },
            None => match body.into_value() {
                Ok(cast) => return Some(Self::Cast(cast)),
                Err(why) => {
                    tracing::debug!(%from, why, "a cast was dropped, because it cannot be decoded");
                    router.count_dropped_casts(role, CastDropReason::NotUnderstood, 1);
                }
            },
        }
        None
    }
}

impl<R: Serialize + Send + 'static> Responder<R> {
    /// Sends the answer.
    pub fn reply(self, reply: R) {
        self.caller.reply(reply);
    }

    /// Refuses to answer. The caller gets the reason in [`MessageError::Refused`](super::MessageError::Refused).
    pub fn refuse(self, why: impl Into<String>) {
        self.caller.refuse(&why.into());
    }
}

impl<R> Responder<R> {
    /// Whether the caller no longer waits, as far as this node knows. This is known only of callers on this node.
    pub fn is_gone(&self) -> bool {
        self.caller.is_caller_gone()
    }

    /// The replica id of the caller's node.
    pub fn from(&self) -> ReplicaId {
        self.from
    }
}

impl<P: RoleProtocol> fmt::Debug for Mailbox<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailbox").field("open", &self.inbox.is_open()).finish_non_exhaustive()
    }
}

impl<R> fmt::Debug for Responder<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder").field("from", &self.from).finish_non_exhaustive()
    }
}
