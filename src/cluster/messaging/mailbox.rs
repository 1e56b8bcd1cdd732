//! The receiving side of a role: [`Mailbox`], [`Message`], [`Responder`].

use std::fmt;
use std::marker::PhantomData;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;

use serde::Serialize;

use super::endpoint::Endpoint;
use super::error::TryNextError;
use super::held_reply::HeldReply;
use super::inbox::{CallReplyGuard, Inbox, InboxItem};
use super::packet::{AppMessageHeader, UndeliveredReason, encode_app_message};
use super::protocol::{RoleProtocol, encode_cast};
use super::router::{MessageRouter, check_body_size, describe_oversized_reply, encode_reason};
use super::span::MessageSpan;
use crate::driver::RoleTaskControl;
use crate::driver::panic_guard::catch_panic;
use crate::engine::{CastDropReason, PendingReply};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::values::codec::message_encoder::MessageEncoder;
use crate::values::{EncodedBytes, ValueUsage};

/// The queue of calls and casts sent to a role instance. Created by
/// [`RoleContext::mailbox`](crate::RoleContext::mailbox), which has an example.
///
/// By default, a mailbox holds up to 1,024 messages, and up to 16 MiB of messages from other nodes. Further messages
/// are rejected with [`MessageError::Full`](super::MessageError::Full), except that casts from other nodes are dropped,
/// and counted in [`EngineStats::casts_dropped`](crate::member::EngineStats::casts_dropped). Casts forwarded by the
/// role's previous instance may fill the mailbox to twice these limits. Messages that arrive before the task requests
/// its mailbox are queued too.
///
/// After a [pause of the process](crate::guide#paused-processes), the mailbox returns no message until the node has
/// caught up with the other members.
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

/// A call or a cast that a role receives from its [`Mailbox`].
#[derive(Debug)]
pub enum Message<P: RoleProtocol> {
    /// A request, and the [`Responder`] that sends its reply.
    Call(P::Call, Responder<P::Reply>),
    /// A fire-and-forget message, which has no reply.
    Cast(P::Cast),
}

/// A handle for replying to one call, immediately or later, from any task.
///
/// If the responder is dropped without a reply, the caller receives
/// [`MessageError::Refused`](super::MessageError::Refused).
pub struct Responder<R> {
    caller: CallReplyGuard,
    receipt: Receipt,
    encoder: MessageEncoder,
    /// The bounds of [`Responder::reply`] do not let it decode a reply.
    encode: fn(MessageEncoder, &R, ValueUsage) -> Result<EncodedBytes, String>,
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
            let encoder = MessageRouter::encoder(P::NAMED, None);
            encoded = catch_panic(|| encode_cast::<P>(cast, encoder, &MessageSpan::default()).ok()).ok().flatten();
        }
        self.router.queue_cast_for_successor(&self.role, encoded);
    }

    pub(crate) fn take_span(&mut self) -> MessageSpan {
        std::mem::take(&mut self.span)
    }

    /// Returns the tracing span of the most recently received message, or a disabled span if that message is not part
    /// of a [trace](crate::traces).
    ///
    /// Handle the message inside this span, so that the trace propagates to the calls that you make. The span closes
    /// once you have replied and requested the next message.
    pub fn span(&self) -> tracing::Span {
        self.span.to_span()
    }

    /// Sets the maximum number of queued messages, at least 1. Default: 1,024.
    #[must_use]
    pub fn with_capacity(self, messages: usize) -> Self {
        self.inbox.set_capacity(messages);
        self
    }

    /// Waits for the next message. Returns `None` once the role instance is asked to stop.
    ///
    /// Once this method has returned a message, its sender does not retry it. Calls whose callers have stopped waiting
    /// are skipped. When the instance is asked to stop, queued calls go back to their callers, which resend them to the
    /// next instance, and this node forwards the queued casts.
    ///
    /// A message that does not match the types of `P` is rejected, and never returned.
    ///
    /// This method consumes the task's cooperative budget, so a busy role does not starve other tasks. When the budget
    /// runs out, the method first returns the messages that are already queued, and then yields.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no message.
    pub async fn next(&mut self) -> Option<Message<P>> {
        self.span = MessageSpan::default();
        loop {
            // Before a message is taken, so that a cancellation here loses none.
            if !self.inbox.overdraft.covers_next(|| self.inbox.queued()) {
                tokio::task::coop::consume_budget().await;
            }
            let gate = self.router.pause_gate();
            let may_take = !self.control.is_stop_requested() && gate.is_open(Some(&self.role));
            let waiting = if may_take { self.inbox.try_next() } else { Poll::Pending };
            let item = match waiting {
                Poll::Ready(item) => item?,
                Poll::Pending => tokio::select! {
                    biased;
                    () = self.control.wait_for_stop_request() => {
                        self.router.close_inbox(&self.role, &self.inbox, true);
                        return None;
                    }
                    item = gate.hold(Some(&self.role), self.inbox.next()) => item?,
                },
            };
            if let Some(message) = self.decode(item) {
                return Some(message);
            }
        }
    }

    /// Returns the next message if one is queued, without waiting or yielding. Otherwise behaves like
    /// [`next`](Self::next).
    ///
    /// # Errors
    ///
    /// Returns [`TryNextError::Empty`] if no message is queued, and [`TryNextError::Closed`] once the role is asked to
    /// stop.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::role::{Mailbox, Message, RoleProtocol};
    /// /// Waits for a message, and returns it together with the other queued messages.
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
            if !self.router.pause_gate().is_open(Some(&self.role)) {
                return Err(TryNextError::Empty);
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
        let encoder = MessageRouter::encoder(body.has_names(), None);
        let source = || (Endpoint::of_role(role), from);
        match caller {
            // Such a call may have waited through a partition, and would replace what a successor has acknowledged.
            // A caller that still waits sends it again.
            Some(caller)
                if P::IS_SERVER
                    && caller.remote_call().is_some()
                    && router.local_node.is_silent(from)
                    && !is_broken(Rule::LateCallsRun) =>
            {
                caller.reply_undelivered(UndeliveredReason::Ended, None);
                return None;
            }
            Some(caller) => match router.receive("calls to", source, |dropped| body.decode(dropped)) {
                Ok(call) => {
                    let responder =
                        Responder { caller, receipt: receipt.clone(), encoder, encode: MessageEncoder::encode };
                    return Some((Self::Call(call, responder), receipt));
                }
                Err(why) => caller.reply_undelivered(UndeliveredReason::NotUnderstood(why), None),
            },
            None => match router.receive("casts to", source, |dropped| body.decode(dropped)) {
                Ok(cast) => return Some((Self::Cast(cast), receipt)),
                Err(_) => router.count_dropped_casts(role, CastDropReason::NotUnderstood, 1),
            },
        }
        receipt.span.fail("NotUnderstood");
        None
    }
}

impl<R: Serialize + Send + 'static> Responder<R> {
    /// Sends the reply to the caller.
    pub fn reply(self, reply: R) {
        self.caller.reply(reply, |reply| (self.encode)(self.encoder, reply, ValueUsage::Message));
    }

    /// Rejects the call. The caller receives the reason `why` in
    /// [`MessageError::Refused`](super::MessageError::Refused).
    pub fn refuse(self, why: impl Into<String>) {
        self.receipt.span.fail("Refused");
        self.caller.refuse(&why.into());
    }

    /// As [`reply`](Self::reply), but a reply that cannot be sent is no refusal.
    pub(crate) fn reply_or_fail(self, reply: R) {
        if self.caller.remote_call().is_none() {
            return self.reply(reply);
        }
        match self.encode_reply(&reply) {
            Ok(body) => self.caller.reply((), |()| Ok(body)),
            Err(why) => self.fail(&why),
        }
    }

    /// A reply, or the reason of a refusal, that leaves later. `None` if it cannot be sent, and the call has failed.
    pub(crate) fn hold(self, answer: Result<R, String>) -> Option<HeldReply> {
        let Some((to, call)) = self.caller.remote_call() else {
            return Some(HeldReply::new(None, move |outcome| match (outcome, answer) {
                (Err(why), _) => self.fail(why),
                (Ok(()), Ok(reply)) => self.reply(reply),
                (Ok(()), Err(why)) => self.refuse(why),
            }));
        };
        let bytes = match answer.map(|reply| self.encode_reply(&reply)) {
            Ok(Ok(body)) => encode_app_message(&AppMessageHeader::Reply { call }, &body),
            Ok(Err(why)) => {
                self.fail(&why);
                return None;
            }
            Err(why) => {
                self.receipt.span.fail("Refused");
                encode_app_message(&AppMessageHeader::Refused { call }, encode_reason(&why))
            }
        };
        Some(HeldReply::new(Some(PendingReply { to, bytes }), move |outcome| match outcome {
            Ok(()) => self.finish_as_replied(),
            Err(why) => self.fail(why),
        }))
    }
}

impl<R> Responder<R> {
    /// The answer as a message that the engine sends later. `None` if the caller is on this node, or if
    /// [`reply`](Self::reply) would fail.
    pub(crate) fn prepare_reply(&self, reply: &R) -> Option<PendingReply> {
        let (to, call) = self.caller.remote_call()?;
        let body = self.encode_reply(reply).ok()?;
        Some(PendingReply { to, bytes: encode_app_message(&AppMessageHeader::Reply { call }, &body) })
    }

    /// A panic of the application's code must not drop the responder, which would refuse the call.
    fn encode_reply(&self, reply: &R) -> Result<EncodedBytes, String> {
        let body = catch_panic(|| (self.encode)(self.encoder, reply, ValueUsage::Message))??;
        check_body_size(&body).map_err(|_| describe_oversized_reply(&body))?;
        Ok(body)
    }

    /// The call may have run, and has no answer.
    pub(crate) fn fail(self, why: &str) {
        self.receipt.span.fail("Failed");
        self.caller.fail(why);
    }

    /// The engine has sent the prepared reply.
    pub(crate) fn finish_as_replied(self) {
        self.caller.drop_without_reply();
    }

    /// Returns `true` if the caller is known to have stopped waiting for the reply. Only callers on this node are
    /// detected.
    pub fn is_gone(&self) -> bool {
        self.caller.is_caller_gone()
    }

    /// Returns the replica id of the caller's node.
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
    use crate::values::codec::message::{MessageEncoding, MessageParts};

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
