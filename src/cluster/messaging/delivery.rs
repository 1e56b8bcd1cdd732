//! [`Delivery`]: sends one message along a [`Route`], again and again while it was certainly not begun.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::backoff::{DeliveryBackoff, yield_on_error};
use super::body::{CallValue, MessageBody};
use super::cast_offer::CastHandoverBatch;
use super::error::MessageError;
use super::inbox::{CallOutcome, CallReplyGuard, Inbox, InboxItem};
use super::keyed_inbox::AwaitedCall;
use super::packet::{MAX_TRACED_BODY_BYTES, MessageTarget, UndeliveredReason};
use super::protocol::{RoleProtocol, encode_cast};
use super::route::{Destination, Route};
use super::router::{MAX_CALL_TIMEOUT, PendingCall};
use super::span::MessageSpan;
use super::timed_call::TimedCall;
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::values::EncodedBytes;
use crate::values::codec::message_encoder::MessageEncoder;

/// How often an urgent task tells the entity that it waits for.
const HURRY_INTERVAL: Duration = Duration::from_millis(50);

/// A call, or a cast that waits for a mailbox, and what its sender keeps between two attempts.
pub(super) struct Delivery<'a> {
    kind: DeliveryKind<'a>,
    span: &'a MessageSpan,
    timeout: Duration,
    until: Instant,
    /// Whether a receiver has the message and may begin it.
    is_sent: bool,
    /// Why the last receiver did not begin it, and its node.
    last_refusal: Option<(UndeliveredReason, String)>,
}

enum DeliveryKind<'a> {
    Call { value: &'a mut dyn CallValue, encoder: MessageEncoder },
    Cast { body: Option<MessageBody>, encoded: Bytes },
}

/// The answer to a call, and the member that gave it.
pub(super) struct Delivered {
    pub(super) answer: MessageBody,
    pub(super) by: ReplicaId,
}

impl<'a> Delivery<'a> {
    pub(super) fn call(
        value: &'a mut dyn CallValue,
        encoder: MessageEncoder,
        began: Instant,
        timeout: Duration,
        span: &'a MessageSpan,
    ) -> Self {
        Self::new(DeliveryKind::Call { value, encoder }, began, timeout, span)
    }

    pub(super) fn cast<P: RoleProtocol>(
        cast: P::Cast,
        route: &Route,
        timeout: Duration,
        span: &'a MessageSpan,
    ) -> Result<Self, MessageError> {
        let encoded = encode_cast::<P>(&cast, route.encoder(P::NAMED), span)
            .map_err(|why| MessageError::NotUnderstood { why })?;
        let body = Some(MessageBody::Value(Box::new(cast)));
        let kind = DeliveryKind::Cast { body, encoded: route.with_key(encoded) };
        Ok(Self::new(kind, Instant::now(), timeout, span))
    }

    fn new(kind: DeliveryKind<'a>, began: Instant, timeout: Duration, span: &'a MessageSpan) -> Self {
        let until = began + timeout.min(MAX_CALL_TIMEOUT);
        Self { kind, span, timeout, until, is_sent: false, last_refusal: None }
    }

    /// The answer to a cast is empty.
    pub(super) async fn run(&mut self, route: &Route) -> Result<Delivered, MessageError> {
        let awaited = AwaitedCall::of_this_task();
        let is_urgent = || awaited.as_ref().is_some_and(AwaitedCall::is_urgent);
        let hurries = awaited.is_some() && route.key().is_some();
        let mut wake =
            pin!(sleep_until(if hurries { self.until.min(Instant::now() + HURRY_INTERVAL) } else { self.until }));
        {
            let until = self.until;
            let mut sent = pin!(self.send_until_begun(route, &is_urgent));
            loop {
                tokio::select! {
                    biased;
                    outcome = &mut sent => return yield_on_error(outcome).await,
                    () = &mut wake => {}
                }
                if wake.deadline() >= until {
                    break;
                }
                if is_urgent() {
                    route.relocated().as_ref().unwrap_or(route).hurry();
                }
                wake.as_mut().reset(until.min(Instant::now() + HURRY_INTERVAL));
            }
        }
        if self.is_sent {
            return Err(MessageError::Timeout { after: self.timeout });
        }
        let (why, node) = self.last_refusal.take().unwrap_or((UndeliveredReason::NoReceiver, String::new()));
        Err(route.undelivered_error(&why, &node, self.timeout))
    }

    /// A shard returns the keys of other shards, so the shard is looked up again before each retry.
    async fn send_until_begun(
        &mut self,
        given: &Route,
        is_urgent: &(dyn Fn() -> bool + Sync),
    ) -> Result<Delivered, MessageError> {
        let here = &given.router.local_node;
        let mut relocated = if given.is_located() { None } else { given.relocated() };
        let mut retries = DeliveryBackoff::default();
        loop {
            let route = relocated.as_ref().unwrap_or(given);
            let status = route.status_if_role_known()?;
            if let Some(answer) = self.send_once(route, route.choose(&status, is_urgent), &status).await? {
                return Ok(answer);
            }
            // The box keeps this rare wait out of the future of each call.
            Box::pin(retries.wait_before_retry(here, &status, &route.role))
                .await
                .ok_or_else(|| here.node_stopped_error())?;
            relocated = given.relocated();
        }
    }

    /// `None` means that the message may be sent again.
    async fn send_once(
        &mut self,
        route: &Route,
        destination: Option<Destination<'_>>,
        status: &Status,
    ) -> Result<Option<Delivered>, MessageError> {
        let here = &route.router.local_node;
        let (outcome, node, by) = match destination {
            Some(Destination::Local(inbox)) => {
                self.span.set_server(status, status.replica);
                (self.send_here(route, &inbox, status.replica).await?, &here.node, status.replica)
            }
            Some(Destination::Remote(host)) => {
                self.span.set_server(status, host.replica);
                (self.send_to_peer(route, host.replica).await?, &host.node, host.replica)
            }
            None => return Ok(None),
        };
        let (why, body) = match outcome.ok_or_else(|| here.node_stopped_error())? {
            CallOutcome::Reply(answer) => return Ok(Some(Delivered { answer, by })),
            CallOutcome::Refused(why) => return Err(MessageError::Refused { why }),
            CallOutcome::Failed(why) => return Err(MessageError::Failed { why }),
            CallOutcome::Interrupted => return Err(MessageError::Interrupted { node: node.to_string() }),
            CallOutcome::NotBegun(why, body) => (why, body),
        };
        self.is_sent = false;
        let has_value = match &mut self.kind {
            DeliveryKind::Call { value, .. } => value.put_back(body),
            DeliveryKind::Cast { body: kept, .. } => {
                *kept = body.or(kept.take());
                kept.is_some()
            }
        };
        let is_final = matches!(
            why,
            UndeliveredReason::TooLarge(_)
                | UndeliveredReason::NotUnderstood(_)
                | UndeliveredReason::Gone
                | UndeliveredReason::Overloaded
        );
        if is_final || !has_value {
            return Err(route.undelivered_error(&why, node.as_str(), Duration::ZERO));
        }
        self.last_refusal = Some((why, node.to_string()));
        Ok(None)
    }

    /// `None` if this node is gone.
    async fn send_here(
        &mut self,
        route: &Route,
        inbox: &Inbox,
        from: ReplicaId,
    ) -> Result<Option<CallOutcome>, MessageError> {
        let (item, answer) = match &mut self.kind {
            DeliveryKind::Call { value, encoder } => {
                let body = value.take_checked(*encoder).map_err(|why| MessageError::NotUnderstood { why })?;
                let (caller, answer) = CallReplyGuard::for_local_caller();
                let call = TimedCall::local_until(self.until);
                (InboxItem::call(body, caller, from, Some(call)), Some((call, answer)))
            }
            DeliveryKind::Cast { body, encoded } => {
                let Some(body) = body.take() else { return Ok(None) };
                (InboxItem::cast(body, from, Some(encoded.clone())), None)
            }
        };
        if let Err((why, item)) = inbox.push_local(route.key(), item.sent_in(self.span)) {
            return Ok(Some(CallOutcome::NotBegun(why, Some(item.body))));
        }
        self.is_sent = true;
        match answer {
            Some((call, answer)) => Ok(inbox.local_outcome(route.key(), call, answer).await),
            None => Ok(Some(cast_is_taken())),
        }
    }

    /// `None` if this node is gone.
    async fn send_to_peer(&mut self, route: &Route, peer: ReplicaId) -> Result<Option<CallOutcome>, MessageError> {
        let router = &route.router;
        self.is_sent = true;
        let sent = match &self.kind {
            DeliveryKind::Call { value, encoder } => {
                match send_call(route, peer, value.encode(*encoder), self.span, self.until)? {
                    Ok(mut pending) => Ok(pending.outcome().await),
                    Err(why) => Err(why),
                }
            }
            DeliveryKind::Cast { encoded, .. } => {
                let casts = vec![encoded.clone()];
                let offer = CastHandoverBatch { role: route.role.to_string(), is_handed_over: false, casts };
                Box::pin(router.send_casts_to_successor(peer, &offer, self.until)).await.map(|taken| match taken {
                    Some(_) => Some(cast_is_taken()),
                    None => router.local_node.status().map(|_| CallOutcome::Interrupted),
                })
            }
        };
        Ok(sent.unwrap_or_else(|why| Some(CallOutcome::NotBegun(why, None))))
    }
}

/// Sends an encoded value with the trace context of the span and the key of the route, if they have any.
fn send_call<'a>(
    route: &'a Route,
    peer: ReplicaId,
    encoded: Result<EncodedBytes, String>,
    span: &MessageSpan,
    until: Instant,
) -> Result<Result<PendingCall<'a>, UndeliveredReason>, MessageError> {
    let mut value = encoded.map_err(|why| MessageError::NotUnderstood { why })?;
    if span.context().is_some() {
        value.set_heap(span.inject(value.to_vec(), MAX_TRACED_BODY_BYTES));
    }
    let with_key = route.key().map(|key| key.prepend_to(&value));
    let body = with_key.as_deref().unwrap_or(&value);
    Ok(route
        .router
        .send_call(peer, MessageTarget::Role(&route.role), body, until)
        .map(|call| call.with_key(route.key())))
}

fn cast_is_taken() -> CallOutcome {
    CallOutcome::Reply(MessageBody::Bytes(Bytes::new()))
}
