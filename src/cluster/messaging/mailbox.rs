//! The receiving side of a role: [`Mailbox`], [`Message`], [`Responder`].

use std::fmt;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;

use serde::Serialize;

use super::endpoint::Endpoint;
use super::error::TryNextError;
use super::inbox::{CallReplyGuard, Inbox, InboxItem};
use super::packet::{AppMessageHeader, UndeliveredReason, encode_app_message};
use super::protocol::{RoleProtocol, encode_cast};
use super::router::{MessageRouter, check_body_size};
use super::span::MessageSpan;
use crate::driver::RoleTaskControl;
use crate::driver::panic_guard::catch_panic;
use crate::engine::{CastDropReason, PendingReply};
use crate::id::ReplicaId;
use crate::values::codec::message::MessageEncoding;
use crate::values::{EncodedBytes, ValueUsage};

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
    /// Of the last message.
    span: MessageSpan,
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
    receipt: Receipt,
    encoding: MessageEncoding,
    /// The bounds of [`Responder::reply`] do not let it decode a reply.
    encode: fn(MessageEncoding, &R, ValueUsage) -> Result<EncodedBytes, String>,
}

/// What is known of a message besides its value.
#[derive(Clone)]
pub(crate) struct Receipt {
    pub(crate) from: ReplicaId,
    pub(crate) span: MessageSpan,
}

impl<P: RoleProtocol> Mailbox<P> {
    pub(crate) fn new(router: Arc<MessageRouter>, role: String, inbox: Arc<Inbox>, line: RoleTaskControl) -> Self {
        Self {
            router: AssertUnwindSafe(router),
            role,
            inbox,
            control: line,
            span: MessageSpan::default(),
            protocol: PhantomData,
        }
    }

    /// Passes on a cast that waited for this instance outside the mailbox, if the instance was asked to end.
    pub(crate) fn forward_to_successor(&self, cast: &P::Cast) {
        let mut encoded = None;
        if self.control.is_stop_requested() {
            let status = self.router.local_node.statuses.get();
            encoded = catch_panic(|| encode_cast::<P>(cast, &status, &MessageSpan::default()).ok()).ok().flatten();
        }
        self.router.queue_cast_for_successor(&self.role, encoded);
    }

    pub(crate) fn take_span(&mut self) -> MessageSpan {
        std::mem::take(&mut self.span)
    }

    /// The span of the last message, if that belongs to a [trace](crate::traces), and otherwise a disabled one. Handle
    /// the message within it, so that the trace goes on to what you call. It ends when you ask for the next message,
    /// and have answered.
    pub fn span(&self) -> tracing::Span {
        self.span.to_span()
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
    ///
    /// This spends the task's cooperative budget, so a busy role lets other tasks run. When the budget runs out, it
    /// first returns the messages that are already queued, and then yields.
    pub async fn next(&mut self) -> Option<Message<P>> {
        self.span = MessageSpan::default();
        loop {
            // Before a message is taken, so that a cancellation here loses none.
            if !self.inbox.overdraft.covers_next(|| self.inbox.queued()) {
                tokio::task::coop::consume_budget().await;
            }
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
            if let Some(message) = self.decode(item) {
                return Some(message);
            }
        }
    }

    /// The next message if one is queued, otherwise as [`next`](Self::next). It never waits or yields.
    ///
    /// # Errors
    ///
    /// [`TryNextError::Empty`] if no message is queued, and [`TryNextError::Closed`] once the role is asked to stop.
    ///
    /// ```
    /// # use unisono::role::{Mailbox, Message, RoleProtocol};
    /// /// Waits for a message, and returns it together with those behind it.
    /// async fn next_batch<P: RoleProtocol>(mailbox: &mut Mailbox<P>) -> Option<Vec<Message<P>>> {
    ///     let mut batch = vec![mailbox.next().await?];
    ///     batch.extend(std::iter::from_fn(|| mailbox.try_next().ok()).take(999));
    ///     Some(batch)
    /// }
    /// ```
    #[doc(alias = "try_recv")]
    pub fn try_next(&mut self) -> Result<Message<P>, TryNextError> {
        self.span = MessageSpan::default();
        loop {
            if self.control.is_stop_requested() {
                self.router.close_inbox(&self.role, &self.inbox, true);
                return Err(TryNextError::Closed);
            }
            let Poll::Ready(item) = self.inbox.try_next() else { return Err(TryNextError::Empty) };
            if let Some(message) = self.decode(item.ok_or(TryNextError::Closed)?) {
                return Ok(message);
            }
        }
    }

    fn decode(&mut self, item: InboxItem) -> Option<Message<P>> {
        let (message, receipt) = Message::decode(item, &self.router, &self.role)?;
        self.span = receipt.span;
        Some(message)
    }
}

impl<P: RoleProtocol> Message<P> {
    /// The message in an item. If it has another type, a caller is told so, and a cast is counted.
    pub(super) fn decode(item: InboxItem, router: &MessageRouter, role: &str) -> Option<(Self, Receipt)> {
        let InboxItem { body, caller, from, trace, .. } = item;
        let span = trace.map(|trace| MessageSpan::receive(&trace, caller.is_some(), Endpoint::of_role(role)));
        let receipt = Receipt { from, span: span.unwrap_or_default() };
        let encoding = body.reply_encoding();
        match caller {
            Some(caller) => match body.into_value() {
                Ok(call) => {
                    let responder =
                        Responder { caller, receipt: receipt.clone(), encoding, encode: MessageEncoding::encode };
                    return Some((Self::Call(call, responder), receipt));
                }
                Err(error) => {
                    let why = router.report_undecoded("calls to", Endpoint::of_role(role), from, error);
                    caller.reply_undelivered(UndeliveredReason::NotUnderstood(why), None);
                }
            },
            None => match body.into_value() {
                Ok(cast) => return Some((Self::Cast(cast), receipt)),
                Err(error) => {
                    router.report_undecoded("casts to", Endpoint::of_role(role), from, error);
                    router.count_dropped_casts(role, CastDropReason::NotUnderstood, 1);
                }
            },
        }
        receipt.span.fail("NotUnderstood");
        None
    }
}

impl<R: Serialize + Send + 'static> Responder<R> {
    /// Sends the answer.
    pub fn reply(self, reply: R) {
        self.caller.reply(reply, |reply| (self.encode)(self.encoding, reply, ValueUsage::Message));
    }

    /// Refuses to answer. The caller gets the reason in [`MessageError::Refused`](super::MessageError::Refused).
    pub fn refuse(self, why: impl Into<String>) {
        self.receipt.span.fail("Refused");
        self.caller.refuse(&why.into());
    }
}

impl<R> Responder<R> {
    /// The answer as a message that the engine sends later. `None` if the caller is on this node, or if
    /// [`reply`](Self::reply) would fail.
    pub(crate) fn prepare_reply(&self, reply: &R) -> Option<PendingReply> {
        let (to, call) = self.caller.remote_call()?;
        let body = (self.encode)(self.encoding, reply, ValueUsage::Message).ok()?;
        check_body_size(&body).ok()?;
        Some(PendingReply { to, bytes: encode_app_message(&AppMessageHeader::Reply { call }, &body) })
    }

    /// The engine has sent the prepared reply.
    pub(crate) fn finish_as_replied(self) {
        self.caller.drop_without_reply();
    }

    /// Whether the caller no longer waits, as far as this node knows. This is known only of callers on this node.
    pub fn is_gone(&self) -> bool {
        self.caller.is_caller_gone()
    }

    /// The replica id of the caller's node.
    pub fn from(&self) -> ReplicaId {
        self.receipt.from
    }
}

impl<P: RoleProtocol> fmt::Debug for Mailbox<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mailbox").field("open", &self.inbox.is_open()).finish_non_exhaustive()
    }
}

impl<R> fmt::Debug for Responder<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Responder").field("from", &self.receipt.from).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::messaging::body::MessageBody;
    use crate::values::codec::message::MessageParts;

    #[test]
    fn a_call_with_a_malformed_trace_context_keeps_its_value() {
        for trace_context in [&[1][..], &[0; 25], &[0xff; 60_000]] {
            let bytes = MessageParts { encoding: MessageEncoding::Positions, trace_context, value: &[7] }.join();
            let (caller, _outcome) = CallReplyGuard::for_local_caller();
            let inbox = Inbox::new("gate", &Default::default());
            assert!(inbox.push(InboxItem::call(MessageBody::Bytes(bytes.into()), caller, ReplicaId(1), None)).is_ok());
            let Poll::Ready(Some(item)) = inbox.try_next() else { panic!("no call") };
            let _span = item.trace.map(|trace| MessageSpan::receive(&trace, true, Endpoint::of_role("gate")));
            assert_eq!(item.body.into_value::<u8>(), Ok(7));
        }
    }
}
