//! [`RoleRef`]: calls and casts to a role, on whatever node it runs.

mod keyed;
mod retry_state;

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use self::retry_state::DeliveryRetryState;
use super::backoff::{DeliveryBackoff, role_hosts};
use super::cast_offer::CastHandoverBatch;
use super::error::undelivered_message_error;
use super::inbox::{CallOutcome, CallReplyGuard, Inbox, InboxItem, MessageBody};
use super::message_key::MessageKey;
use super::packet::{self, MessageTarget, UndeliveredReason};
use super::router::{MAX_CALL_TIMEOUT, MessageRouter};
use super::{MessageError, RoleProtocol};
use crate::engine::{CastDropReason, Phase, RoleHost, Status};
use crate::id::ReplicaId;
use crate::roles::ClaimState;

/// A handle that sends messages to a role from any node; from [`Cluster::role`](crate::Cluster::role). Cloning is
/// cheap. It does not keep the node alive.
///
/// A message goes to the instance on this node, if one runs here. Otherwise it goes to the running instances on other
/// nodes, in turn. If no instance runs, it goes to one that is starting on this node.
///
/// If the link to its node is broken although both nodes run ([`Event::LinkBroken`](crate::Event::LinkBroken)), the
/// message goes over one member that reaches both. Such messages are limited in number and rate, and are processed at
/// most once, as on the direct path. The relay passes the bytes on without reading them. A cast that no relay delivers
/// is lost.
pub struct RoleRef<P: RoleProtocol> {
    router: Arc<MessageRouter>,
    role: Arc<str>,
    round_robin: Arc<AtomicUsize>,
    protocol: PhantomData<fn() -> P>,
}

impl<P: RoleProtocol> RoleRef<P> {
    pub(crate) fn new(router: Arc<MessageRouter>, role: String) -> Self {
        // Nodes begin with different instances, so that not all of them send to the same one first.
        #[expect(clippy::cast_possible_truncation, reason = "any number will do")]
        let turn = Arc::new(AtomicUsize::new(router.local_node.replica().0 as usize));
        Self { router, role: role.into(), round_robin: turn, protocol: PhantomData }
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
        let mut attempt = DeliveryRetryState::new(call);
        let until = Instant::now() + timeout.min(MAX_CALL_TIMEOUT);
        let call = async {
            let outcome = tokio::time::timeout_at(until, self.call_with_retries(&mut attempt, until)).await;
            outcome.unwrap_or_else(|_| Err(self.timeout_error(&attempt, timeout)))
        };
        super::call_metrics::measure_call(&self.router.call_metrics, call).await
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
        let bytes = packet::encode_and_verify_body(&cast).map_err(|why| MessageError::NotUnderstood { why })?;
        let status = self.status_if_role_known()?;
        if let Some(inbox) = self.local_inbox(&status) {
            match inbox.push(InboxItem::cast(MessageBody::Value(Box::new(cast)), status.replica, Some(bytes.clone()))) {
                Ok(()) => return Ok(()),
                Err((UndeliveredReason::Ended, _)) => {}
                Err((why, _)) => {
                    return Err(self.undelivered_error(&why, self.router.local_node.node.as_str(), Duration::ZERO));
                }
            }
        }
        let Some(host) = self.next_remote_instance(&status) else {
            return Err(self.undelivered_error(&UndeliveredReason::NoReceiver, "", Duration::ZERO));
        };
        let sent = self.router.send_cast(host.replica, &self.role, &bytes, true);
        sent.map_err(|why| self.undelivered_error(&why, host.node.as_str(), Duration::ZERO))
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
        let bytes = packet::encode_and_verify_body(&cast).map_err(|why| MessageError::NotUnderstood { why })?;
        let mut attempt = DeliveryRetryState::new(cast);
        let until = Instant::now() + timeout.min(MAX_CALL_TIMEOUT);
        let outcome = tokio::time::timeout_at(until, self.cast_with_retries(&mut attempt, bytes, until)).await;
        outcome.unwrap_or_else(|_| Err(self.timeout_error(&attempt, timeout)))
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
        let bytes = packet::encode_and_verify_body(cast).map_err(|why| MessageError::NotUnderstood { why })?;
        let mut told = 0;
        let status = self.status_if_role_known()?;
        if let Some(inbox) = self.router.inbox(MessageTarget::Role(&self.role)) {
            match inbox.push(InboxItem::cast(MessageBody::Bytes(bytes.clone()), status.replica, None)) {
                Ok(()) => told += 1,
                Err((why, _)) => self.router.count_dropped_casts(&self.role, why.to_cast_drop_reason(), 1),
            }
        }
        for host in self.remote_instances(&status) {
            match self.router.send_cast(host.replica, &self.role, &bytes, false) {
                Ok(()) => told += 1,
                Err(why @ (UndeliveredReason::TooLarge(_) | UndeliveredReason::Gone)) => {
                    return Err(self.undelivered_error(&why, host.node.as_str(), Duration::ZERO));
                }
                Err(_) => self.router.count_dropped_casts(&self.role, CastDropReason::Full, 1),
            }
        }
        Ok(told)
    }

    /// The name of the role.
    pub fn name(&self) -> &str {
        &self.role
    }

    /// The inbox of the instance on this node, if messages should go there.
    fn local_inbox(&self, status: &Status) -> Option<Arc<Inbox>> {
        let inbox = self.router.inbox(MessageTarget::Role(&self.role))?;
        let own = status.replica;
        let runs_here = role_hosts(status, &self.role)
            .unwrap_or_default()
            .iter()
            .any(|host| host.replica == own && is_accepting_messages(host));
        (runs_here || self.remote_instances(status).next().is_none()).then_some(inbox)
    }

    /// The status of this node; an error if the node is gone, or is ready and knows no such role.
    fn status_if_role_known(&self) -> Result<Arc<Status>, MessageError> {
        let status = self.router.local_node.status().ok_or_else(|| self.router.local_node.node_stopped_error())?;
        match status.phase {
            // A joining node may not know the role yet. The roles of a leaving node may still have messages to send.
            Phase::Joining | Phase::Left => Ok(status),
            _ if role_hosts(&status, &self.role).is_none() => {
                Err(MessageError::NoSuchRole { role: self.role.to_string() })
            }
            _ => Ok(status),
        }
    }

    /// The instances on other nodes that take messages. An instance that yields is included only until its successor
    /// runs.
    fn remote_instances<'a>(&self, status: &'a Status) -> impl Iterator<Item = &'a RoleHost> + Clone + use<'a, P> {
        let own = status.replica;
        let hosts = role_hosts(status, &self.role).unwrap_or_default();
        let yielded = move |host: &RoleHost| match host.state {
            ClaimState::Yielding { to } => {
                hosts.iter().any(|next| next.replica == to && next.state == ClaimState::Running)
            }
            _ => false,
        };
        hosts.iter().filter(move |host| host.replica != own && is_accepting_messages(host) && !yielded(host))
    }

    /// The next instance on another node, by round robin.
    fn next_remote_instance<'a>(&self, status: &'a Status) -> Option<&'a RoleHost> {
        let mut running = self.remote_instances(status);
        let count = running.clone().count();
        let turn = self.round_robin.fetch_add(1, Ordering::Relaxed);
        running.nth(turn.checked_rem(count)?)
    }

    async fn call_with_retries(
        &self,
        attempt: &mut DeliveryRetryState,
        until: Instant,
    ) -> Result<P::Reply, MessageError> {
        let mut retries = DeliveryBackoff::default();
        loop {
            let status = self.status_if_role_known()?;
            let reply = if let Some(inbox) = self.local_inbox(&status) {
                self.call_local(&inbox, status.replica, None, attempt, until).await?
            } else if let Some(host) = self.next_remote_instance(&status) {
                self.call_remote(host, None, attempt, until).await?
            } else {
                None
            };
            match reply {
                Some(reply) => return Ok(reply),
                None => self.wait_before_retry(&mut retries, &status).await?,
            }
        }
    }

    async fn wait_before_retry(&self, retries: &mut DeliveryBackoff, seen: &Status) -> Result<(), MessageError> {
        retries
            .wait_before_retry(&self.router.local_node, seen, &self.role)
            .await
            .ok_or_else(|| self.router.local_node.node_stopped_error())
    }

    /// Offers a cast until a mailbox has it.
    async fn cast_with_retries(
        &self,
        attempt: &mut DeliveryRetryState,
        bytes: Bytes,
        until: Instant,
    ) -> Result<(), MessageError> {
        let here = &self.router.local_node;
        let offer =
            CastHandoverBatch { role: self.role.to_string(), is_handed_over: false, casts: vec![bytes.clone()] };
        let mut retries = DeliveryBackoff::default();
        loop {
            let status = self.status_if_role_known()?;
            if let Some(inbox) = self.local_inbox(&status) {
                let body = attempt.body.take().ok_or_else(|| here.node_stopped_error())?;
                let Err((why, item)) = inbox.push(InboxItem::cast(body, status.replica, Some(bytes.clone()))) else {
                    return Ok(());
                };
                self.outcome_to_reply_or_retry(
                    attempt,
                    Some(CallOutcome::NotBegun(why, Some(item.body))),
                    here.node.as_str(),
                )?;
            } else if let Some(host) = self.next_remote_instance(&status) {
                attempt.sent = true;
                let outcome = match self.router.send_casts_to_successor(host.replica, true, &offer, until).await {
                    Ok(Some(_)) => return Ok(()),
                    Ok(None) => here.status().map(|_| CallOutcome::Interrupted),
                    Err(why) => Some(CallOutcome::NotBegun(why, None)),
                };
                self.outcome_to_reply_or_retry(attempt, outcome, host.node.as_str())?;
            }
            self.wait_before_retry(&mut retries, &status).await?;
        }
    }

    /// Sends the call to the instance on this node. `None` means that it may be sent again.
    async fn call_local(
        &self,
        inbox: &Inbox,
        from: ReplicaId,
        key: Option<&MessageKey>,
        attempt: &mut DeliveryRetryState,
        until: Instant,
    ) -> Result<Option<P::Reply>, MessageError> {
        let (caller, outcome) = CallReplyGuard::for_local_caller();
        let body = attempt.body.take().ok_or_else(|| self.router.local_node.node_stopped_error())?;
        body.check_encodable::<P::Call>().map_err(|why| MessageError::NotUnderstood { why })?;
        let item = InboxItem::call(body, caller, from, Some(until));
        let pushed = match key {
            Some(key) => inbox.push_with_key(key, item),
            None => inbox.push(item),
        };
        let outcome = match pushed {
            Ok(()) => {
                attempt.sent = true;
                outcome.await.ok()
            }
            Err((why, item)) => Some(CallOutcome::NotBegun(why, Some(item.body))),
        };
        self.outcome_to_reply_or_retry(attempt, outcome, self.router.local_node.node.as_str())
    }

    /// Sends the call to an instance on another node. `None` means that it may be sent again.
    async fn call_remote(
        &self,
        host: &RoleHost,
        key: Option<&MessageKey>,
        attempt: &mut DeliveryRetryState,
        until: Instant,
    ) -> Result<Option<P::Reply>, MessageError> {
        let body = attempt.body.as_mut().ok_or_else(|| self.router.local_node.node_stopped_error())?;
        let value = body.encode_in_place::<P::Call>().map_err(|why| MessageError::NotUnderstood { why })?;
        let bytes = key.map(|key| key.prepend_to(&value)).unwrap_or(value);
        let outcome = match self.router.send_call(host.replica, MessageTarget::Role(&self.role), &bytes, until) {
            Ok(mut pending) => {
                attempt.sent = true;
                pending.outcome().await
            }
            Err(why) => Some(CallOutcome::NotBegun(why, None)),
        };
        self.outcome_to_reply_or_retry(attempt, outcome, host.node.as_str())
    }

    /// Turns an outcome into an answer or an error. `None` means that the call may be sent again.
    fn outcome_to_reply_or_retry(
        &self,
        attempt: &mut DeliveryRetryState,
        outcome: Option<CallOutcome>,
        node: &str,
    ) -> Result<Option<P::Reply>, MessageError> {
        match outcome.ok_or_else(|| self.router.local_node.node_stopped_error())? {
            CallOutcome::Reply(body) => match body.check_encodable::<P::Reply>().and_then(|()| body.into_value()) {
                Ok(reply) => Ok(Some(reply)),
                Err(why) => Err(MessageError::Refused { why: format!("the answer is not understood: {why}") }),
            },
            CallOutcome::Refused(why) => Err(MessageError::Refused { why }),
            CallOutcome::Interrupted => Err(MessageError::Interrupted { node: node.to_owned() }),
            CallOutcome::NotBegun(why, body) => {
                attempt.sent = false;
                attempt.body = body.or(attempt.body.take());
                let is_final = matches!(
                    why,
                    UndeliveredReason::TooLarge(_) | UndeliveredReason::NotUnderstood(_) | UndeliveredReason::Gone
                );
                if is_final || attempt.body.is_none() {
                    return Err(self.undelivered_error(&why, node, Duration::ZERO));
                }
                attempt.last = Some((why, node.to_owned()));
                Ok(None)
            }
        }
    }

    /// The error of a call whose timeout has passed.
    fn timeout_error(&self, attempt: &DeliveryRetryState, after: Duration) -> MessageError {
        if attempt.sent {
            return MessageError::Timeout { after };
        }
        let (why, node) = attempt.last.clone().unwrap_or((UndeliveredReason::NoReceiver, String::new()));
        self.undelivered_error(&why, &node, after)
    }

    fn undelivered_error(&self, why: &UndeliveredReason, node: &str, after: Duration) -> MessageError {
        undelivered_message_error(why, &self.role, node, after, self.router.local_node.end_reason())
    }
}

fn is_accepting_messages(host: &RoleHost) -> bool {
    matches!(host.state, ClaimState::Running | ClaimState::Yielding { .. })
}

impl<P: RoleProtocol> Clone for RoleRef<P> {
    fn clone(&self) -> Self {
        let Self { router, role, round_robin: turn, protocol } = self;
        Self { router: Arc::clone(router), role: Arc::clone(role), round_robin: Arc::clone(turn), protocol: *protocol }
    }
}

impl<P: RoleProtocol> fmt::Debug for RoleRef<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleRef").field("role", &self.role).finish_non_exhaustive()
    }
}
