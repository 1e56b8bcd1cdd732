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
use crate::engine::CastDropReason;
use crate::id::ReplicaId;
use crate::values::codec::message::{DecodeError, MessageEncoding};

/// A handle that sends messages to a role from any node; from [`Cluster::role`](crate::Cluster::role). Cloning is
/// cheap. It does not keep the node alive.
///
/// A message goes to the instance on this node, if one runs here. Otherwise it goes to the running instances on other
/// nodes, in turn; to a [stalled](crate::Event::Stalled) one only if all are. If no instance runs, it goes to one that
/// is starting on this node.
///
/// If the link to its node is broken although both nodes run ([`Event::LinkBroken`](crate::Event::LinkBroken)), the
/// message goes over one member that reaches both. Such messages are limited in number and rate, and are processed at
/// most once, as on the direct path. The relay passes the bytes on without reading them. A cast that no relay delivers
/// is lost.
pub struct RoleRef<P: RoleProtocol> {
    route: Route,
    protocol: PhantomData<fn() -> P>,
}

impl<P: RoleProtocol> RoleRef<P> {
    pub(crate) fn new(router: Arc<MessageRouter>, role: String) -> Self {
        Self { route: Route::to_role(router, role), protocol: PhantomData }
    }

    /// The shard of a key. Each message has this key.
    pub(crate) fn for_key(router: Arc<MessageRouter>, entity: &str, key: MessageKey) -> Self {
        Self { route: Route::to_key(router, entity, Arc::new(key)), protocol: PhantomData }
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
        let encoding = MessageEncoding::names_if(P::NAMED);
        let began = Instant::now();
        let mut call = Some(call);
        let delivered = Delivery::call(&mut call, encoding, began, timeout, span).run(&self.route).await;
        let result = delivered.and_then(|Delivered { answer, by }| {
            answer.check_encodable::<P::Reply>(encoding).map_err(|why| answer_not_understood(&why))?;
            let reply = answer.into_value().map_err(|error| self.report_undecoded_reply(by, error))?;
            Ok((reply, by))
        });
        count_call(&self.route.router.call_metrics, || self.endpoint(), began, result.as_ref().err());
        result
    }

    pub(crate) fn report_undecoded_reply(&self, from: ReplicaId, error: DecodeError) -> MessageError {
        answer_not_understood(&self.route.router.report_undecoded("replies of", self.endpoint(), from, error))
    }

    fn encode_cast(&self, cast: &P::Cast, span: &MessageSpan) -> Result<Bytes, MessageError> {
        let status = self.route.router.local_node.statuses.get();
        encode_cast::<P>(cast, &status, span).map_err(|why| MessageError::NotUnderstood { why })
    }
}

impl<P: RoleProtocol> RoleRef<P> {
    /// How long [`RoleRef::call`] waits.
    pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

    /// Sends a call to one instance and waits for the answer, for at most [`RoleRef::CALL_TIMEOUT`].
    ///
    /// While no instance runs, because the role moves, restarts or waits for the network, the call waits for one. A
    /// call that was certainly not begun (its instance ended first, its node could not be reached, its mailbox was
    /// full) is sent again until the timeout. A call that may have been begun is never sent again.
    ///
    /// # Errors
    ///
    /// [`MessageError`]; [`MessageError::is_safe_to_retry`] says whether it may be sent again without harm.
    ///
    /// Cancel safe: dropping the future does no harm. The instance does not begin a call whose caller no longer waits,
    /// once it learns of that, and finishes a call that it has begun.
    pub async fn call(&self, call: P::Call) -> Result<P::Reply, MessageError> {
        self.call_within(call, Self::CALL_TIMEOUT).await
    }

    /// [`RoleRef::call`] with this timeout.
    pub async fn call_within(&self, call: P::Call, timeout: Duration) -> Result<P::Reply, MessageError> {
        let span = MessageSpan::call(|| self.endpoint());
        let (reply, _) = span.finish(self.call_in_span(call, timeout, &span).await)?;
        Ok(reply)
    }

    /// Sends a message without an answer to one instance. It does not wait for an instance or for room in the
    /// mailbox; [`RoleRef::cast_within`] does.
    ///
    /// `Ok` means that the message is in the mailbox on this node, or on its way. It is dropped if a mailbox on another
    /// node is full, if the instance fails before it takes the message, or if the connection breaks. The node that
    /// drops it counts it in [`EngineStats::casts_dropped`](crate::member::EngineStats::casts_dropped), and reports it
    /// with [`Event::CastsDropped`](crate::Event::CastsDropped).
    ///
    /// If the instance is asked to end, as when the role moves, its node passes the casts that wait on to another
    /// instance. They may arrive there after casts that were sent later.
    ///
    /// # Errors
    ///
    /// [`MessageError`] if the message certainly does not arrive.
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

    /// Sends a message without an answer to one instance, and waits until its mailbox has it, for at most `timeout`.
    ///
    /// It waits for an instance and for room, as a call does, so a sender cannot get further ahead than the mailbox
    /// holds. To another node, each cast takes a round trip. Once in the mailbox, it is like one of [`RoleRef::cast`].
    /// A node of a version without this method confirms nothing: it gets an ordinary cast.
    ///
    /// # Errors
    ///
    /// [`MessageError::Full`] if there was no room in time, and the other errors of a call.
    /// [`MessageError::is_safe_to_retry`] says whether it may be sent again without harm.
    ///
    /// Cancel safe: if the future is dropped, the message arrives once or not at all.
    pub async fn cast_within(&self, cast: P::Cast, timeout: Duration) -> Result<(), MessageError> {
        let span = MessageSpan::send(|| self.endpoint());
        let mut delivery = span.finish(Delivery::cast::<P>(cast, &self.route, timeout, &span))?;
        span.finish(delivery.run(&self.route).await).map(drop)
    }

    /// Sends a message without an answer to all running instances, as [`RoleRef::cast`] does to one. Returns the
    /// number of instances that it was sent to, which does not say that it arrived.
    ///
    /// Each copy that is dropped is counted, also one that is not sent because a queue on this node is full. A copy is
    /// not passed on when its instance ends, because the other instances have their own.
    ///
    /// # Errors
    ///
    /// [`MessageError`] if it cannot be sent to any instance: there is no such role, the message is too large, or this
    /// node is gone. It is not an error if no instance runs: then the result is 0.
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

    /// The name of the role.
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
