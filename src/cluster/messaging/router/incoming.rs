//! What the event loop brings to the router: messages of other nodes, and reports of those that were not sent.

use std::collections::btree_map::Entry;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use tokio::time::Instant;

use super::{MessageRouter, REPLY_SEND_TIMEOUT, cast_id_for_role};
use crate::cluster::messaging::body::MessageBody;
use crate::cluster::messaging::cast_offer::{CAST_HANDOVER_CALL_TARGET, CastHandoverBatch};
use crate::cluster::messaging::inbox::{CallOutcome, CallReplyGuard, InboxItem};
use crate::cluster::messaging::message_key::MessageKey;
use crate::cluster::messaging::packet::{self, AppMessageHeader, MessageTarget, UndeliveredReason};
use crate::cluster::messaging::timed_call::{CallTag, TimedCall};
use crate::driver::IncomingMessageHandler;
use crate::engine::{AppMessage, Arrived, CastDropReason, MessageEvent, Unsent};
use crate::id::ReplicaId;
use crate::util::log::log;
use crate::util::sync::IgnorePoison as _;
use crate::values::ValueUsage;
use crate::values::codec::message_encoder::MessageEncoder;

impl IncomingMessageHandler for MessageRouter {
    fn on_message(self: Arc<Self>, event: MessageEvent) {
        match event {
            MessageEvent::Arrived { from, messages } => {
                let now = Instant::now();
                for message in &messages {
                    self.on_app_message(from, message, now);
                }
            }
            MessageEvent::Returned { to, numbers, why } => {
                let why = match why {
                    Unsent::Full => UndeliveredReason::Full,
                    Unsent::NoMember | Unsent::NotReachable | Unsent::TooLarge => UndeliveredReason::NotReachable,
                };
                let (casts, calls): (Vec<_>, Vec<_>) =
                    numbers.into_iter().partition(|number| *number >= AppMessage::CAST);
                if let Some(last) = casts.last() {
                    self.count_casts_lost_by_engine(*last, why.to_cast_drop_reason(), casts.len() as u64);
                }
                for number in calls.into_iter().filter(|number| *number > 0) {
                    self.complete_call(to, number, CallOutcome::NotBegun(why.clone(), None));
                }
            }
            MessageEvent::CastsLost { number, count, why } => self.count_casts_lost_by_engine(number, why, count),
            MessageEvent::GuardedReply { from, bytes } => {
                if let Ok((head, body)) = packet::decode_app_message(&bytes) {
                    self.on_answer(from, head, body);
                }
            }
            MessageEvent::Interrupted { peer } => self.fail_calls_to_peer(peer),
        }
    }

    fn pull_outgoing(&self, messages: &mut Vec<AppMessage>) {
        let Some(topics) = self.topics.get() else { return };
        let until = Some(self.clock.now().instant + REPLY_SEND_TIMEOUT);
        topics.send_packets(&mut |to, bytes| messages.push(AppMessage { number: 0, to, until, bytes }));
    }

    fn on_closed(self: Arc<Self>) {
        if let Some(topics) = self.topics.get() {
            topics.close();
        }
        let waiting = {
            let mut calls = self.calls.lock().ignore_poison();
            calls.closed = true;
            std::mem::take(&mut calls.waiting)
        };
        drop(waiting);
        let roles = std::mem::take(&mut *self.roles.write().ignore_poison());
        let handlers = self.handlers.lock().ignore_poison().take().unwrap_or_default();
        let leftovers = std::mem::take(&mut *self.pending_casts.lock().ignore_poison());
        for (to, inbox) in roles.into_iter().chain(handlers) {
            let casts = inbox.close(&UndeliveredReason::Ended).len() as u64;
            self.count_dropped_casts(&to, CastDropReason::Ended, casts);
        }
        for (to, casts) in leftovers.into_counts_by_role() {
            self.count_dropped_casts(&to, CastDropReason::Ended, casts);
        }
    }
}

impl MessageRouter {
    /// Counts casts that the engine dropped. `number` belongs to the last of them, and identifies the role.
    fn count_casts_lost_by_engine(&self, number: u64, why: CastDropReason, count: u64) {
        let status = self.local_node.statuses.get();
        let mut roles = status.roles.iter().map(|role| role.spec.name.as_str());
        self.count_dropped_casts(roles.find(|role| cast_id_for_role(role) == number).unwrap_or_default(), why, count);
    }

    fn on_app_message(self: &Arc<Self>, from: ReplicaId, message: &Arrived, now: Instant) {
        let Ok((head, mut body)) = packet::decode_app_message(&message.bytes) else {
            log!(trace, %from, "an invalid application message was dropped");
            return;
        };
        match head {
            AppMessageHeader::Call { call, to } => {
                let tag = CallTag::Remote(from, call);
                let time = message.left.map(|timeout| TimedCall { tag, arrived: now, timeout });
                let answers: Weak<Self> = Arc::downgrade(self);
                let caller = CallReplyGuard::for_remote_caller(answers, from, call);
                if to == CAST_HANDOVER_CALL_TARGET {
                    self.on_cast_handover_batch(from, &body, caller);
                } else if let Err((why, InboxItem { caller: Some(caller), .. })) =
                    self.push_to_inbox(to, InboxItem::call(MessageBody::Bytes(body), caller, from, time))
                {
                    caller.reply_undelivered(why, None);
                }
            }
            AppMessageHeader::Cast { to: to @ MessageTarget::Role(role) } => {
                let portable = message.left.is_none().then(|| body.clone());
                match self.push_to_inbox(to, InboxItem::cast(MessageBody::Bytes(body), from, portable)) {
                    Ok(()) => {}
                    Err((why @ (UndeliveredReason::Full | UndeliveredReason::NotUnderstood(_)), _)) => {
                        self.count_dropped_casts(role, why.to_cast_drop_reason(), 1);
                    }
                    Err((_, item)) => self.queue_cast_for_successor(role, item.forwardable),
                }
            }
            AppMessageHeader::Cast { to: MessageTarget::Handler(handler) } => {
                self.count_dropped_casts(handler, CastDropReason::NotUnderstood, 1);
            }
            AppMessageHeader::Cancel { call, to } => {
                if let Some(inbox) = self.inbox(to) {
                    inbox.cancel_call(MessageKey::split_from(&mut body).as_ref(), CallTag::Remote(from, call));
                }
            }
            AppMessageHeader::Reply { .. }
            | AppMessageHeader::Refused { .. }
            | AppMessageHeader::Failed { .. }
            | AppMessageHeader::NotBegun { .. } => self.on_answer(from, head, body),
            AppMessageHeader::Hurry { to } => {
                if let Some(inbox) = self.inbox(to)
                    && let Some(key) = MessageKey::split_from(&mut body)
                {
                    inbox.hurry(&key);
                }
            }
            AppMessageHeader::Topic => {
                if let Some(topics) = self.topics.get() {
                    topics.on_packet(from, &body);
                }
            }
        }
    }

    /// Ignores a message that answers no call.
    fn on_answer(&self, from: ReplicaId, head: AppMessageHeader<'_>, body: Bytes) {
        let reason = || String::from_utf8_lossy(&body).into_owned();
        let (call, outcome) = match head {
            AppMessageHeader::Refused { call } => (call, CallOutcome::Refused(reason())),
            AppMessageHeader::Failed { call } => (call, CallOutcome::Failed(reason())),
            AppMessageHeader::NotBegun { call, why } => (call, CallOutcome::NotBegun(why, None)),
            AppMessageHeader::Reply { call } => (call, CallOutcome::Reply(MessageBody::Bytes(body))),
            _ => return,
        };
        self.complete_call(from, call, outcome);
    }

    #[expect(clippy::result_large_err, reason = "a box would cost an allocation for each refused message")]
    fn push_to_inbox(&self, to: MessageTarget<'_>, item: InboxItem) -> Result<(), (UndeliveredReason, InboxItem)> {
        match self.inbox(to) {
            Some(inbox) => inbox.push(item),
            None => Err((UndeliveredReason::NoReceiver, item)),
        }
    }

    fn on_cast_handover_batch(&self, from: ReplicaId, body: &Bytes, caller: CallReplyGuard) {
        let offer = CastHandoverBatch::decode(body);
        match offer
            .and_then(|offer| offer.push_into_inbox(self.inbox(MessageTarget::Role(&offer.role)).as_deref(), from))
        {
            Ok(taken) => caller.reply(taken, |taken| MessageEncoder::POSITIONS.encode(taken, ValueUsage::Message)),
            Err(why) => caller.reply_undelivered(why, None),
        }
    }

    fn complete_call(&self, from: ReplicaId, call: u64, outcome: CallOutcome) {
        let waiting = match self.calls.lock().ignore_poison().waiting.entry(call) {
            // Only the node that was called may answer.
            Entry::Occupied(waiting) if waiting.get().0 == from => Some(waiting.remove()),
            _ => None,
        };
        if let Some((_, waiting)) = waiting {
            // An error means that the caller no longer waits.
            let _ = waiting.send(outcome);
        }
    }

    fn fail_calls_to_peer(&self, peer: ReplicaId) {
        let waiting: Vec<_> = {
            let mut calls = self.calls.lock().ignore_poison();
            let numbers = calls.waiting.iter().filter(|(_, (to, _))| *to == peer).map(|(number, _)| *number);
            let numbers: Vec<u64> = numbers.collect();
            numbers.iter().filter_map(|number| calls.waiting.remove(number)).collect()
        };
        for (_, waiting) in waiting {
            let _ = waiting.send(CallOutcome::Interrupted);
        }
    }
}
