//! [`Delivery`]: sends one message along a [`Route`], again and again while it was certainly not begun.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep_until};

use super::backoff::DeliveryBackoff;
use super::cast_offer::CastHandoverBatch;
use super::error::MessageError;
use super::inbox::{CallOutcome, CallReplyGuard, Inbox, InboxItem, MessageBody};
use super::keyed_inbox::AwaitedCall;
use super::packet::{MessageTarget, UndeliveredReason};
use super::route::{Destination, Route};
use super::router::MAX_CALL_TIMEOUT;
use crate::id::ReplicaId;

/// How often an urgent task tells the entity that it waits for.
const HURRY_INTERVAL: Duration = Duration::from_millis(50);

/// A call, or a cast that waits for a mailbox, and what its sender keeps between two attempts.
pub(super) struct Delivery {
    kind: DeliveryKind,
    body: Option<MessageBody>,
    timeout: Duration,
    until: Instant,
    /// Whether a receiver has the message and may begin it.
    is_sent: bool,
    /// Why the last receiver did not begin it, and its node.
    last_refusal: Option<(UndeliveredReason, String)>,
}

enum DeliveryKind {
    /// With the functions that know the type of the body.
    Call { check: fn(&MessageBody) -> Result<(), String>, encode: fn(&mut MessageBody) -> Result<Bytes, String> },
    /// With its body between nodes.
    Cast(Bytes),
}

impl Delivery {
    pub(super) fn call<T: Serialize + DeserializeOwned + Send + 'static>(call: T, timeout: Duration) -> Self {
        let kind =
            DeliveryKind::Call { check: MessageBody::check_encodable::<T>, encode: MessageBody::encode_in_place::<T> };
        Self::new(kind, MessageBody::Value(Box::new(call)), timeout)
    }

    pub(super) fn cast(body: MessageBody, encoded: Bytes, timeout: Duration) -> Self {
        Self::new(DeliveryKind::Cast(encoded), body, timeout)
    }

    fn new(kind: DeliveryKind, body: MessageBody, timeout: Duration) -> Self {
        let until = Instant::now() + timeout.min(MAX_CALL_TIMEOUT);
        Self { kind, body: Some(body), timeout, until, is_sent: false, last_refusal: None }
    }

    /// Returns the answer. That of a cast is empty.
    pub(super) async fn run(mut self, route: &Route) -> Result<MessageBody, MessageError> {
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
                    outcome = &mut sent => return outcome,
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
        let (why, node) = self.last_refusal.unwrap_or((UndeliveredReason::NoReceiver, String::new()));
        Err(route.undelivered_error(&why, &node, self.timeout))
    }

    /// A shard returns the keys of other shards, so the shard is looked up again before each retry.
    async fn send_until_begun(
        &mut self,
        given: &Route,
        is_urgent: &(dyn Fn() -> bool + Sync),
    ) -> Result<MessageBody, MessageError> {
        let here = &given.router.local_node;
        let mut relocated = if given.is_located() { None } else { given.relocated() };
        let mut retries = DeliveryBackoff::default();
        loop {
            let route = relocated.as_ref().unwrap_or(given);
            let status = route.status_if_role_known()?;
            if let Some(answer) = self.send_once(route, route.choose(&status, is_urgent), status.replica).await? {
                return Ok(answer);
            }
            retries.wait_before_retry(here, &status, &route.role).await.ok_or_else(|| here.node_stopped_error())?;
            relocated = given.relocated();
        }
    }

    /// `None` means that the message may be sent again.
    async fn send_once(
        &mut self,
        route: &Route,
        destination: Option<Destination<'_>>,
        from: ReplicaId,
    ) -> Result<Option<MessageBody>, MessageError> {
        let here = &route.router.local_node;
        let (outcome, node) = match destination {
            Some(Destination::Local(inbox)) => (self.send_here(route, &inbox, from).await?, &here.node),
            Some(Destination::Remote(host)) => (self.send_to_peer(route, host.replica).await?, &host.node),
            None => return Ok(None),
        };
        let (why, body) = match outcome.ok_or_else(|| here.node_stopped_error())? {
            CallOutcome::Reply(answer) => return Ok(Some(answer)),
            CallOutcome::Refused(why) => return Err(MessageError::Refused { why }),
            CallOutcome::Interrupted => return Err(MessageError::Interrupted { node: node.to_string() }),
            CallOutcome::NotBegun(why, body) => (why, body),
        };
        self.is_sent = false;
        self.body = body.or(self.body.take());
        let is_final = matches!(
            why,
            UndeliveredReason::TooLarge(_) | UndeliveredReason::NotUnderstood(_) | UndeliveredReason::Gone
        );
        if is_final || self.body.is_none() {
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
        let Some(body) = self.body.take() else { return Ok(None) };
        let (item, answer) = match &self.kind {
            DeliveryKind::Call { check, .. } => {
                check(&body).map_err(|why| MessageError::NotUnderstood { why })?;
                let (caller, answer) = CallReplyGuard::for_local_caller();
                (InboxItem::call(body, caller, from, Some(self.until)), Some(answer))
            }
            DeliveryKind::Cast(encoded) => (InboxItem::cast(body, from, Some(encoded.clone())), None),
        };
        if let Err((why, item)) = inbox.push_local(route.key(), item) {
            return Ok(Some(CallOutcome::NotBegun(why, Some(item.body))));
        }
        self.is_sent = true;
        match answer {
            Some(answer) => Ok(answer.await.ok()),
            None => Ok(Some(cast_is_taken())),
        }
    }

    /// `None` if this node is gone.
    async fn send_to_peer(&mut self, route: &Route, peer: ReplicaId) -> Result<Option<CallOutcome>, MessageError> {
        let router = &route.router;
        let Some(body) = &mut self.body else { return Ok(None) };
        self.is_sent = true;
        let sent = match &self.kind {
            DeliveryKind::Call { encode, .. } => {
                let bytes = route.with_key(encode(body).map_err(|why| MessageError::NotUnderstood { why })?);
                match router.send_call(peer, MessageTarget::Role(&route.role), &bytes, self.until) {
                    Ok(mut pending) => Ok(pending.outcome().await),
                    Err(why) => Err(why),
                }
            }
            DeliveryKind::Cast(encoded) => {
                let casts = vec![encoded.clone()];
                let offer = CastHandoverBatch { role: route.role.to_string(), is_handed_over: false, casts };
                router.send_casts_to_successor(peer, true, &offer, self.until).await.map(|taken| match taken {
                    Some(_) => Some(cast_is_taken()),
                    None => router.local_node.status().map(|_| CallOutcome::Interrupted),
                })
            }
        };
        Ok(sent.unwrap_or_else(|why| Some(CallOutcome::NotBegun(why, None))))
    }
}

fn cast_is_taken() -> CallOutcome {
    CallOutcome::Reply(MessageBody::Bytes(Bytes::new()))
}
