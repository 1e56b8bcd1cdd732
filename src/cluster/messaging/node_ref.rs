//! [`NodeRef`]: calling the handlers of a node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::MessageError;
use super::backoff::yield_on_error;
use super::body::MessageBody;
use super::call_metrics::count_call;
use super::endpoint::EndpointKind;
use super::error::{answer_not_understood, undelivered_message_error};
use super::inbox::{CallOutcome, CallReplyGuard, InboxItem};
use super::packet::{MAX_TRACED_BODY_BYTES, MessageTarget, UndeliveredReason};
use super::router::{MAX_CALL_TIMEOUT, MessageRouter};
use super::shedding::delay_before_full;
use super::span::MessageSpan;
use super::timed_call::TimedCall;
use crate::configuration::MAX_HANDLER_NAME;
use crate::engine::{Liveness, Member, Status};
use crate::id::{NodeId, ReplicaId};

/// A handle for calling the handlers of one node. Created by [`Cluster::on_node`](crate::Cluster::on_node).
///
/// Cloning the handle is cheap, and it does not keep the local node alive.
///
/// If the direct link to the target node is broken while both nodes are running, calls are relayed through a member
/// that reaches both, like messages sent with a [`RoleRef`](crate::role::RoleRef).
#[derive(Clone)]
pub struct NodeRef {
    router: Arc<MessageRouter>,
    node: NodeId,
    is_named: bool,
}

/// A call that is ready to be sent.
pub(super) struct HandlerCall {
    /// The receiver and the encoded request.
    request: Result<(ReplicaId, Bytes), MessageError>,
    span: MessageSpan,
}

impl NodeRef {
    pub(crate) fn new(router: Arc<MessageRouter>, node: NodeId) -> Self {
        Self { router, node, is_named: true }
    }

    /// Sends requests and replies by position, without the names of fields and variants. That is smaller and faster,
    /// but **a node with another version of the types may misread them**. The handler needs no change.
    #[must_use]
    pub fn positional(self) -> Self {
        Self { is_named: false, ..self }
    }

    /// Sends requests and replies with names, which is the default. Their types can then [change in a rolling
    /// upgrade](crate::versions).
    #[must_use]
    pub fn named(self) -> Self {
        Self { is_named: true, ..self }
    }

    /// How long [`NodeRef::call`] waits for a reply: 5 seconds.
    pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

    /// Calls a handler on the node, and waits up to [`NodeRef::CALL_TIMEOUT`] for its reply.
    ///
    /// The call is sent once, without retries. The request and reply must have the field and variant names that the
    /// handler's types have.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the call cannot be delivered, is refused or times out.
    /// [`MessageError::is_safe_to_retry`] tells whether a retry is safe.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call, provided that the target node learns of it before starting the handler. A
    /// handler that has started runs to completion.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.add_handler("double", |number: u32, _| async move { number * 2 })?;
    ///
    /// let node = cluster.on_node(cluster.node());
    /// let doubled: u32 = node.call("double", &21_u32).await?;
    /// assert_eq!(doubled, 42);
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn call<Q, R>(&self, handler: &str, request: &Q) -> Result<R, MessageError>
    where
        Q: Serialize + ?Sized,
        R: DeserializeOwned + Send + 'static,
    {
        self.call_within(handler, request, Self::CALL_TIMEOUT).await
    }

    /// Calls a handler on the node, like [`NodeRef::call`], but waits up to `timeout` for its reply.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the call cannot be delivered, is refused or times out.
    /// [`MessageError::is_safe_to_retry`] tells whether a retry is safe.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call, provided that the target node learns of it before starting the handler. A
    /// handler that has started runs to completion.
    pub async fn call_within<Q, R>(&self, handler: &str, request: &Q, timeout: Duration) -> Result<R, MessageError>
    where
        Q: Serialize + ?Sized,
        R: DeserializeOwned + Send + 'static,
    {
        let request = MessageRouter::encoder(self.is_named, None).encode_unchecked(request);
        let call = self.prepare(handler, request.map(Bytes::from));
        self.send(handler, call, timeout).await
    }

    /// Finds the receiver of an encoded request, and adds the trace context.
    pub(super) fn prepare(&self, handler: &str, request: Result<Bytes, String>) -> HandlerCall {
        let span = MessageSpan::call(|| EndpointKind::Handler.named(handler));
        let address = || {
            let status = self.router.local_node.status().ok_or_else(|| self.router.local_node.node_stopped_error())?;
            let peer = self.live_member(&status)?;
            span.set_server(&status, peer.replica);
            let mut bytes = request.map_err(|why| MessageError::NotUnderstood { why })?;
            if span.context().is_some() {
                bytes = span.inject(bytes.into(), MAX_TRACED_BODY_BYTES).into();
            }
            Ok((peer.replica, bytes))
        };
        HandlerCall { request: address(), span }
    }

    /// Sends a request and waits for its answer.
    pub(super) async fn send<R>(&self, handler: &str, call: HandlerCall, timeout: Duration) -> Result<R, MessageError>
    where
        R: DeserializeOwned + Send + 'static,
    {
        let HandlerCall { request, span } = call;
        let began = Instant::now();
        let result = match request {
            Ok((peer, bytes)) => self.exchange(peer, handler, bytes, timeout).await.and_then(|body| {
                let source = || (EndpointKind::Handler.named(handler), peer);
                let reply = self.router.receive("replies of", source, |dropped| body.decode(dropped));
                reply.map_err(|why| answer_not_understood(&why))
            }),
            Err(why) => Err(why),
        };
        count_call(&self.router.call_metrics, || EndpointKind::Handler.named(handler), began, result.as_ref().err());
        yield_on_error(span.finish(result)).await
    }

    async fn exchange(
        &self,
        peer: ReplicaId,
        handler: &str,
        bytes: Bytes,
        timeout: Duration,
    ) -> Result<MessageBody, MessageError> {
        if handler.len() > MAX_HANDLER_NAME {
            return Err(self.undelivered_error(&UndeliveredReason::NoReceiver, handler));
        }
        let until = Instant::now() + timeout.min(MAX_CALL_TIMEOUT);
        let target = MessageTarget::Handler(handler);
        let outcome = async {
            if peer == self.router.local_node.replica() {
                let (caller, outcome) = CallReplyGuard::for_local_caller();
                let call = TimedCall::local_until(until);
                let item = InboxItem::call(MessageBody::Bytes(bytes), caller, peer, Some(call));
                let Some(inbox) = self.router.inbox(target) else {
                    return Some(CallOutcome::NotBegun(UndeliveredReason::NoReceiver, None));
                };
                match inbox.push(item) {
                    Ok(()) => inbox.local_outcome(None, call, outcome).await,
                    Err((why, _)) => Some(CallOutcome::NotBegun(why, None)),
                }
            } else {
                match self.router.send_call(peer, target, &bytes, until) {
                    Ok(mut pending) => pending.outcome().await,
                    Err(why) => Some(CallOutcome::NotBegun(why, None)),
                }
            }
        };
        let outcome = tokio::time::timeout_at(until, outcome).await;
        match outcome
            .map_err(|_| MessageError::Timeout { after: timeout })?
            .ok_or_else(|| self.router.local_node.node_stopped_error())?
        {
            CallOutcome::Reply(body) => Ok(body),
            CallOutcome::Refused(why) => Err(MessageError::Refused { why }),
            CallOutcome::Failed(why) => Err(MessageError::Failed { why }),
            CallOutcome::Interrupted => Err(MessageError::Interrupted { node: self.node.to_string() }),
            CallOutcome::NotBegun(why, _) => {
                if why == UndeliveredReason::Full {
                    delay_before_full(until.saturating_duration_since(Instant::now())).await;
                }
                Err(self.undelivered_error(&why, handler))
            }
        }
    }

    /// The live process with this node name. A process in the view is preferred.
    fn live_member<'a>(&self, status: &'a Status) -> Result<&'a Member, MessageError> {
        let lives = |member: &&Member| member.node == self.node && member.liveness != Liveness::Down;
        let found = status.members.iter().filter(lives).max_by_key(|member| member.in_view);
        found.ok_or_else(|| MessageError::NoSuchNode { node: self.node.clone() })
    }

    fn undelivered_error(&self, why: &UndeliveredReason, handler: &str) -> MessageError {
        match why {
            UndeliveredReason::NoReceiver => {
                MessageError::NoSuchHandler { node: self.node.clone(), handler: handler.to_owned() }
            }
            UndeliveredReason::Ended => MessageError::NotReachable { node: self.node.to_string() },
            UndeliveredReason::Full | UndeliveredReason::Overloaded => {
                MessageError::Full { to: format!("the handler {handler:?} on {}", self.node) }
            }
            why => undelivered_message_error(
                why,
                "",
                self.node.as_str(),
                Duration::ZERO,
                self.router.local_node.end_reason(),
            ),
        }
    }
}

impl std::fmt::Debug for NodeRef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeRef").field("node", &self.node).finish_non_exhaustive()
    }
}
