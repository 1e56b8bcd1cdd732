//! [`RoleRef`]: calls and casts to a role, on whatever node it runs.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::body::MessageBody;
use super::call_metrics::count_call;
use super::delivery::{Delivered, Delivery};
use super::endpoint::Endpoint;
use super::error::answer_not_understood;
use super::inbox::InboxItem;
use super::message_key::MessageKey;
use super::packet::UndeliveredReason;
use super::protocol::encode_cast;
use super::route::{Destination, Route};
use super::router::{MessageRouter, check_body_size};
use super::span::MessageSpan;
use super::{MessageError, RoleProtocol};
use crate::cluster::table::ShapeGuard;
use crate::engine::CastDropReason;
use crate::id::ReplicaId;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::message::DecodeError;

/// A handle for sending messages to a role, wherever it runs. Created by [`Cluster::role`](crate::Cluster::role).
///
/// Cloning the handle is cheap, and it does not keep the node alive.
///
/// A message goes to the instance on this node, if one is running here. Otherwise messages go round-robin to the
/// running instances on other nodes; a node whose async runtime is [unresponsive](crate::Event::Stalled) is chosen only
/// if all of them are. If no instance is running, a message goes to an instance that is starting on this node.
///
/// If the direct link to the instance's node is broken while both nodes are running
/// ([`Event::LinkBroken`](crate::Event::LinkBroken)), the message is relayed through one member that reaches both.
/// Relayed messages are limited in number and rate, and are processed at most once, like direct messages. The relay
/// forwards the bytes without reading them. A cast that no relay delivers is lost.
pub struct RoleRef<P: RoleProtocol> {
    route: Route,
    protocol: PhantomData<fn() -> P>,
}

impl<P: RoleProtocol> RoleRef<P> {
    pub(crate) fn new(router: Arc<MessageRouter>, role: String) -> Self {
        Self { route: Route::to_role(router, role), protocol: PhantomData }
    }

    /// The shard of a key. Each message has this key.
    pub(crate) fn for_key(
        router: Arc<MessageRouter>,
        entity: &str,
        key: MessageKey,
        guard: Option<Arc<ShapeGuard>>,
    ) -> Self {
        Self { route: Route::to_key(router, entity, Arc::new(key), guard), protocol: PhantomData }
    }

    /// `false` if the entity type was not known when the shard was chosen.
    pub(crate) fn is_located(&self) -> bool {
        self.route.is_located()
    }

    pub(crate) fn endpoint(&self) -> Endpoint<'_> {
        Endpoint::of_role(&self.route.role)
    }

    /// Makes a call within this span. Returns the answer, and the member that gave it.
    pub(crate) async fn call_in_span(
        &self,
        call: P::Call,
        timeout: Duration,
        span: &MessageSpan,
    ) -> Result<(P::Reply, ReplicaId), MessageError> {
        let encoder = self.route.encoder(P::NAMED);
        let began = Instant::now();
        let mut call = Some(call);
        let delivered = Delivery::call(&mut call, encoder, began, timeout, span).run(&self.route).await;
        let result = delivered.and_then(|Delivered { answer, by }| {
            let checked = answer.check_encodable::<P::Reply>(encoder).map_err(|why| answer_not_understood(&why));
            match checked.and_then(|()| self.receive_reply(by, |dropped| answer.decode(dropped))) {
                Err(MessageError::Refused { why }) if P::IS_SERVER => Err(MessageError::Failed { why }),
                reply => Ok((reply?, by)),
            }
        });
        count_call(&self.route.router.call_metrics, || self.endpoint(), began, result.as_ref().err());
        result
    }

    /// Decodes a reply, and tells the doctor if it does not fit.
    pub(crate) fn receive_reply<R>(
        &self,
        from: ReplicaId,
        decode: impl FnOnce(&mut DroppedFields) -> Result<R, DecodeError>,
    ) -> Result<R, MessageError> {
        let reply = self.route.router.receive("replies of", || (self.endpoint(), from), decode);
        reply.map_err(|why| answer_not_understood(&why))
    }

    fn encode_cast(&self, cast: &P::Cast, span: &MessageSpan) -> Result<Bytes, MessageError> {
        encode_cast::<P>(cast, self.route.encoder(P::NAMED), span).map_err(|why| MessageError::NotUnderstood { why })
    }
}

impl<P: RoleProtocol> RoleRef<P> {
    /// How long [`RoleRef::call`] waits for a reply: 5 seconds.
    pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

    /// Sends a request to one instance of the role, and waits up to [`RoleRef::CALL_TIMEOUT`] for the reply.
    ///
    /// If no instance is running, because the role is moving, restarting or waiting for the network, the call waits for
    /// one. A call that has certainly not started is retried until the timeout: for example, if the instance stopped
    /// first, its node was unreachable, or its mailbox was full. A call that may have started is never retried.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the call cannot be delivered, is refused or times out.
    /// [`MessageError::is_safe_to_retry`] tells whether a retry is safe.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call, provided that the instance learns of it while the call is still queued. A
    /// call that has started runs to completion.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::role::{Message, RoleProtocol};
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// struct Doubler;
    ///
    /// impl RoleProtocol for Doubler {
    ///     type Call = u32;
    ///     type Reply = u32;
    ///     type Cast = ();
    /// }
    ///
    /// let doubler = |context: RoleContext| async move {
    ///     let mut mailbox = context.mailbox::<Doubler>();
    ///     while let Some(message) = mailbox.next().await {
    ///         if let Message::Call(number, responder) = message {
    ///             responder.reply(number * 2);
    ///         }
    ///     }
    ///     Ok(())
    /// };
    /// let cluster = builder.role_kind("doubler", doubler).role(RoleSpec::new("doubler")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert_eq!(cluster.role::<Doubler>("doubler").call(21).await?, 42);
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn call(&self, call: P::Call) -> Result<P::Reply, MessageError> {
        self.call_within(call, Self::CALL_TIMEOUT).await
    }

    /// Sends a request to one instance of the role, like [`RoleRef::call`], but waits up to `timeout` for the reply.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the call cannot be delivered, is refused or times out.
    /// [`MessageError::is_safe_to_retry`] tells whether a retry is safe.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the call, provided that the instance learns of it while the call is still queued. A
    /// call that has started runs to completion.
    pub async fn call_within(&self, call: P::Call, timeout: Duration) -> Result<P::Reply, MessageError> {
        let span = MessageSpan::call(|| self.endpoint());
        let (reply, _) = span.finish(self.call_in_span(call, timeout, &span).await)?;
        Ok(reply)
    }

    /// Sends a fire-and-forget message to one instance of the role.
    ///
    /// This method does not wait for an instance to start, or for mailbox capacity; [`RoleRef::cast_within`] does.
    ///
    /// `Ok` means that the message is in a mailbox on this node, or in flight. It can still be dropped if a remote
    /// mailbox is full, if the instance fails before receiving it, or if the connection breaks. The node that drops a
    /// cast counts it in [`EngineStats::casts_dropped`](crate::member::EngineStats::casts_dropped), and emits
    /// [`Event::CastsDropped`](crate::Event::CastsDropped).
    ///
    /// If the instance is asked to stop, for example because the role moves, its node forwards the queued casts to
    /// another instance. They may arrive there after casts that were sent later.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the message certainly will not arrive, for example because no instance is running.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::role::{Message, RoleProtocol};
    /// use unisono::{RoleContext, RoleSpec};
    ///
    /// struct Till;
    ///
    /// impl RoleProtocol for Till {
    ///     type Call = (); // asks for the total
    ///     type Reply = u32;
    ///     type Cast = u32; // a payment
    /// }
    ///
    /// let task = |context: RoleContext| async move {
    ///     let (mut mailbox, mut total) = (context.mailbox::<Till>(), 0_u32);
    ///     while let Some(message) = mailbox.next().await {
    ///         match message {
    ///             Message::Cast(cents) => total += cents,
    ///             Message::Call((), responder) => responder.reply(total),
    ///         }
    ///     }
    ///     Ok(())
    /// };
    /// let cluster = builder.role_kind("till", task).role(RoleSpec::new("till")).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?; // the role is now running
    ///
    /// let till = cluster.role::<Till>("till");
    /// till.cast(150)?;
    /// assert_eq!(till.call(()).await?, 150);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn cast(&self, cast: P::Cast) -> Result<(), MessageError> {
        let span = MessageSpan::send(|| self.endpoint());
        span.finish(self.cast_in_span(cast, &span))
    }

    fn cast_in_span(&self, cast: P::Cast, span: &MessageSpan) -> Result<(), MessageError> {
        let bytes = self.encode_cast(&cast, span)?;
        let relocated = self.route.relocated();
        let route = relocated.as_ref().unwrap_or(&self.route);
        let bytes = route.with_key(bytes);
        let status = route.status_if_role_known()?;
        let refused = |why, node: &str| route.undelivered_error(&why, node, Duration::ZERO);
        let host = match route.choose(&status, || false) {
            Some(Destination::Local(inbox)) => {
                let item = InboxItem::cast(MessageBody::Value(Box::new(cast)), status.replica, Some(bytes.clone()));
                match inbox.push_local(route.key(), item.sent_in(span)) {
                    Ok(()) => return Ok(()),
                    Err((UndeliveredReason::Ended, _)) => route.next_remote_instance(&status),
                    Err((why, _)) => return Err(refused(why, status.node.as_str())),
                }
            }
            Some(Destination::Remote(host)) => Some(host),
            None => None,
        };
        if let Some(host) = host {
            let sent = route.router.send_cast(host.replica, &route.role, &bytes, true);
            return sent.map_err(|why| refused(why, host.node.as_str()));
        }
        if route.key().is_none() || !route.is_located() || tokio::runtime::Handle::try_current().is_err() {
            return Err(refused(UndeliveredReason::NoReceiver, ""));
        }
        // The sender does not know of shards, so it should not notice that one moves.
        check_body_size(&bytes).map_err(|why| refused(why, ""))?;
        route.router.queue_cast_for_successor(&route.role, Some(bytes));
        Ok(())
    }

    /// Sends a fire-and-forget message to one instance of the role, and waits up to `timeout` until the message is in
    /// the instance's mailbox.
    ///
    /// Like a call, this method waits for an instance and for mailbox capacity, which gives the sender backpressure.
    /// Each cast to another node takes a network round trip. Once queued, the message is treated like one sent with
    /// [`RoleRef::cast`].
    ///
    /// # Errors
    ///
    /// Returns [`MessageError::Full`] if the mailbox stayed full until the timeout, and otherwise fails like
    /// [`RoleRef::call`]. [`MessageError::is_safe_to_retry`] tells whether a retry is safe.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message is delivered either once or not at all.
    pub async fn cast_within(&self, cast: P::Cast, timeout: Duration) -> Result<(), MessageError> {
        let span = MessageSpan::send(|| self.endpoint());
        let mut delivery = span.finish(Delivery::cast::<P>(cast, &self.route, timeout, &span))?;
        span.finish(delivery.run(&self.route).await).map(drop)
    }

    /// Sends a fire-and-forget message to every running instance of the role, and returns the number of instances it
    /// was sent to.
    ///
    /// As with [`RoleRef::cast`], delivery is not guaranteed. Every dropped copy is counted in
    /// [`EngineStats::casts_dropped`](crate::member::EngineStats::casts_dropped), including one that is not sent
    /// because a queue on this node is full. When an instance stops, its copy is not forwarded, because the other
    /// instances have their own.
    ///
    /// # Errors
    ///
    /// Returns a [`MessageError`] if the role does not exist, the message is too large or cannot be serialized, or this
    /// node has stopped. If no instance is running, the result is `Ok(0)`.
    pub fn broadcast(&self, cast: &P::Cast) -> Result<usize, MessageError> {
        let span = MessageSpan::send(|| self.endpoint());
        span.finish(self.encode_cast(cast, &span).and_then(|bytes| self.broadcast_encoded(&bytes)))
    }

    fn broadcast_encoded(&self, bytes: &Bytes) -> Result<usize, MessageError> {
        let route = &self.route;
        let mut told = 0;
        let status = route.status_if_role_known()?;
        if let Some(inbox) = route.local_inbox() {
            match inbox.push(InboxItem::cast(MessageBody::Bytes(bytes.clone()), status.replica, None)) {
                Ok(()) => told += 1,
                Err((why, _)) => route.router.count_dropped_casts(&route.role, why.to_cast_drop_reason(), 1),
            }
        }
        for host in route.remote_instances(&status) {
            match route.router.send_cast(host.replica, &route.role, bytes, false) {
                Ok(()) => told += 1,
                Err(why @ (UndeliveredReason::TooLarge(_) | UndeliveredReason::Gone)) => {
                    return Err(route.undelivered_error(&why, host.node.as_str(), Duration::ZERO));
                }
                Err(_) => route.router.count_dropped_casts(&route.role, CastDropReason::Full, 1),
            }
        }
        Ok(told)
    }

    /// Returns the name of the role.
    pub fn name(&self) -> &str {
        &self.route.role
    }
}

impl<P: RoleProtocol> Clone for RoleRef<P> {
    fn clone(&self) -> Self {
        Self { route: self.route.clone(), protocol: PhantomData }
    }
}

impl<P: RoleProtocol> fmt::Debug for RoleRef<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleRef").field("role", &self.route.role).finish_non_exhaustive()
    }
}
