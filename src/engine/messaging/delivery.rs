//! Delivery of application messages: sending, receiving, and what happens to messages when a stream ends.

use std::time::Duration;

use bytes::Bytes;

use crate::engine::api::app_message::{AppMessage, Arrived, MAX_APP_MESSAGE, MessageEvent, Unsent};
use crate::engine::context::Context;
use crate::engine::messaging::Messaging;
use crate::engine::messaging::queues::{
    ClosedMessageStream, MessageHeader, PeerMessageLink, QueuedMessage, ReceivedMessage, split_off_next_message,
};
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::kind;
use crate::engine::transport::stream_table::{StreamPhase, StreamTable};
use crate::engine::{CastDropReason, Output, StreamId};
use crate::id::ReplicaId;
use crate::wire::{self, Malformed};

/// A stream is closed after this time without traffic.
const IDLE_MESSAGE_STREAM_TIMEOUT: Duration = Duration::from_secs(60);

/// The list for the messages of a frame begins with room for as many short ones as fit the frame, up to this number.
const MAX_RESERVED_MESSAGES: usize = 64;
const SHORT_MESSAGE_BYTES: usize = 8;

impl Messaging {
    pub(in crate::engine) fn send_messages(&mut self, net: &mut NetContext<'_>, messages: Vec<AppMessage>) {
        let mut touched = Vec::new();
        for message in messages {
            let (to, number) = (message.to, message.number);
            if let Err(why) = self.route_outgoing(net, message) {
                let numbers = vec![number];
                net.cx.outputs.push_back(Output::Messaging(MessageEvent::Returned { to, numbers, why }));
            } else if touched.last() != Some(&to) {
                touched.push(to);
            }
        }
        touched.sort_unstable();
        touched.dedup();
        touched.into_iter().for_each(|peer| self.flush_queue(net.cx, peer));
    }

    fn route_outgoing(&mut self, net: &mut NetContext<'_>, message: AppMessage) -> Result<(), Unsent> {
        let to = message.to;
        if message.bytes.len() > MAX_APP_MESSAGE {
            return Err(Unsent::TooLarge);
        }
        // A member that leaves still gets answers: it passes its casts on after its goodbye, too.
        let answers_leaver =
            || message.number == 0 && net.members.accepts_messages_from(to) && self.queues.links.contains_key(&to);
        if net.cx.has_left_or_been_replaced() || !(net.members.live_roster_peers().contains(&to) || answers_leaver()) {
            return Err(Unsent::NoMember);
        }
        if self.should_use_relay(net.cx, to) {
            return self.send_or_await_relay(net, message);
        }
        self.enqueue(net, to, QueuedMessage { header: MessageHeader::Direct, message })
    }

    pub(in crate::engine) fn flush_queue(&mut self, cx: &mut Context, peer: ReplicaId) {
        while let Some((stream, bytes)) = self.queues.poll_frame(cx.now.instant, peer) {
            cx.transmit_frames(stream, [bytes]);
        }
    }

    /// A frame of messages was handed to the operating system, so the next one may be sent.
    pub(in crate::engine) fn on_frame_flushed(&mut self, cx: &mut Context, peer: ReplicaId, stream: StreamId) {
        self.queues.on_flushed(peer, stream);
        self.flush_queue(cx, peer);
    }

    /// The peer accepts messages on a stream that this node opened.
    pub(in crate::engine) fn on_stream_welcome(&mut self, net: &mut NetContext<'_>, peer: ReplicaId, stream: StreamId) {
        self.queues.on_stream_opened(net.cx.now.instant, peer, stream);
        self.on_direct_link_alive(net, peer);
        self.flush_queue(net.cx, peer);
    }

    /// A member of the roster opened a stream for messages.
    pub(in crate::engine) fn on_stream_accepted(
        &mut self,
        net: &mut NetContext<'_>,
        peer: ReplicaId,
        stream: StreamId,
    ) {
        self.queues.on_stream_accepted(net.cx.now.instant, peer, stream);
        self.on_direct_link_alive(net, peer);
        self.flush_queue(net.cx, peer);
    }

    /// A frame arrived on a stream that carries messages.
    pub(in crate::engine) fn on_frame(
        &mut self,
        net: &mut NetContext<'_>,
        from: ReplicaId,
        stream: StreamId,
        bytes: &Bytes,
    ) {
        if !net.members.accepts_messages_from(from) {
            net.cx.stats.outside_roster += 1;
            return self.close_stream(net, stream);
        }
        match decode_messages(bytes) {
            Ok(came) => {
                self.queues.on_frame_received(net.cx.now.instant, from);
                self.on_direct_link_alive(net, from);
                self.dispatch_incoming(net, from, came);
            }
            Err(Malformed) => {
                net.cx.stats.malformed += 1;
                self.close_stream(net, stream);
            }
        }
    }

    /// Handles what arrived on a stream, in order: messages for this node, relayed messages, and
    /// notices about messages.
    fn dispatch_incoming(&mut self, net: &mut NetContext<'_>, from: ReplicaId, came: Vec<(MessageHeader, Arrived)>) {
        let mut messages = Vec::with_capacity(came.len());
        for (front, message) in came {
            if front == MessageHeader::Direct {
                messages.push(message);
                continue;
            }
            self.deliver_to_application(net.cx, from, &mut messages);
            match front {
                MessageHeader::Direct | MessageHeader::Pong => {}
                MessageHeader::RelayRequest { to, number } => self.on_relay_request(net, from, to, number, message),
                MessageHeader::RelayedFrom(origin) if net.members.accepts_messages_from(origin) => {
                    self.on_message_received_via_relay(net, origin, from);
                    self.deliver_to_application(net.cx, origin, &mut vec![message]);
                }
                MessageHeader::RelayedFrom(_) => net.cx.stats.outside_roster += 1,
                MessageHeader::RelayRefused { to, number } => self.on_relay_refused(net, from, to, number),
                MessageHeader::RelayInterrupted(to) => self.on_relay_interrupted(net, from, to),
                MessageHeader::Ping => self.send_relay_notice(net.cx, from, MessageHeader::Pong),
            }
        }
        self.deliver_to_application(net.cx, from, &mut messages);
    }

    fn deliver_to_application(&mut self, cx: &mut Context, from: ReplicaId, messages: &mut Vec<Arrived>) {
        if !messages.is_empty() {
            let messages = std::mem::take(messages);
            cx.outputs.push_back(Output::Messaging(MessageEvent::Arrived { from, messages }));
        }
    }

    /// Closes a stream that carries messages, or was to carry them.
    pub(in crate::engine) fn close_stream(&mut self, net: &mut NetContext<'_>, stream: StreamId) {
        if let Some(state) = net.streams.close(net.cx, stream)
            && let Some(peer) = state.peer
        {
            self.on_stream_ended(net, peer, stream, matches!(state.phase, StreamPhase::Connecting));
        }
    }

    /// A stream that carried messages, or was to carry them, is gone. Messages that were
    /// certainly not sent take another way, or are returned.
    pub(in crate::engine) fn on_stream_ended(
        &mut self,
        net: &mut NetContext<'_>,
        peer: ReplicaId,
        stream: StreamId,
        never_opened: bool,
    ) {
        let Some(ended) = self.queues.on_stream_ended(peer, stream) else { return };
        let ClosedMessageStream {
            was_open,
            last_used_at: used,
            unsent,
            unconfirmed,
            relay_destinations: onward,
            relay_origins: senders,
        } = ended;
        // The peer may have opened a stream meanwhile. If that one is dead too, its silence shows it.
        let is_unreachable = never_opened && !self.queues.links.get(&peer).is_some_and(PeerMessageLink::has_stream);
        if is_unreachable {
            self.mark_link_broken(net, peer);
        }
        // The other end closes an idle stream, and nothing is lost with it. Its clock may be a little faster.
        let rested = unsent.is_empty() && net.cx.now.instant.since(used) >= IDLE_MESSAGE_STREAM_TIMEOUT / 2;
        let broke = was_open && !(rested && net.members.live_roster_peers().contains(&peer));
        if broke || is_unreachable {
            self.replace_relay_for_all_peers(net, peer);
        }
        let mut own = Vec::new();
        for QueuedMessage { header: front, message } in unsent {
            match front {
                MessageHeader::Direct => own.push(message),
                MessageHeader::RelayRequest { to, .. } => {
                    self.reroute_via_relay(net, to, [message]);
                }
                MessageHeader::RelayedFrom(sender) => {
                    self.send_relay_notice(
                        net.cx,
                        sender,
                        MessageHeader::RelayRefused { to: peer, number: message.number },
                    );
                }
                MessageHeader::RelayRefused { .. }
                | MessageHeader::RelayInterrupted(_)
                | MessageHeader::Ping
                | MessageHeader::Pong => {}
            }
        }
        if self.links.is_broken(peer) {
            self.reroute_via_relay(net, peer, own);
        } else {
            let why =
                if net.members.live_roster_peers().contains(&peer) { Unsent::NotReachable } else { Unsent::NoMember };
            self.report_messages_unsent(net.cx, peer, own, why);
        }
        // A member that leaves takes messages to the end, and counts those that it drops.
        if broke && !net.members.leavers.contains_key(&peer) {
            net.cx.outputs.extend(unconfirmed.to_lost_event(CastDropReason::Interrupted).map(Output::Messaging));
        }
        if broke {
            for peer in onward.into_iter().chain([peer]) {
                net.cx.outputs.push_back(Output::Messaging(MessageEvent::Interrupted { peer }));
            }
            senders
                .into_iter()
                .for_each(|sender| self.send_relay_notice(net.cx, sender, MessageHeader::RelayInterrupted(peer)));
        }
        self.flush_queue(net.cx, peer);
    }

    /// Whether no message was sent or received recently.
    pub(in crate::engine) fn is_idle(&self) -> bool {
        self.queues.links.is_empty()
    }

    /// Drops expired messages, and closes idle streams. The node that opened a stream closes it.
    pub(in crate::engine) fn close_idle_streams(&mut self, cx: &mut Context, streams: &mut StreamTable) {
        let now = cx.now.instant;
        self.queues.drop_expired(now);
        let expired = std::mem::take(&mut self.queues.expired);
        cx.outputs.extend(expired.to_lost_event(CastDropReason::NotReachable).map(Output::Messaging));
        let rests = |link: &mut PeerMessageLink| {
            link.is_drained() && now.since(link.last_used_at) >= IDLE_MESSAGE_STREAM_TIMEOUT
        };
        let resting = self.queues.links.iter_mut().filter_map(|(peer, link)| {
            let stream = link.outgoing.as_ref().filter(|way| way.open)?.stream;
            rests(link).then_some((*peer, stream))
        });
        let resting: Vec<_> = resting.collect();
        for (peer, stream) in resting {
            self.queues.on_stream_ended(peer, stream);
            streams.open.remove(&stream);
            cx.outputs.push_back(Output::Close { stream });
        }
    }
}

fn decode_messages(frame: &Bytes) -> Result<Vec<(MessageHeader, Arrived)>, Malformed> {
    let (kind, mut body) = wire::parse_frame(frame)?;
    if kind != kind::APP_MESSAGES {
        return Err(Malformed);
    }
    let mut messages = Vec::with_capacity((body.len() / SHORT_MESSAGE_BYTES).min(MAX_RESERVED_MESSAGES));
    while !body.is_empty() {
        let ReceivedMessage { header: front, time_left: left, message, rest } = split_off_next_message(body)?;
        messages.push((front, Arrived { left, bytes: frame.slice_ref(message) }));
        body = rest;
    }
    Ok(messages)
}

/// The application messages in the body of a frame, for tests of the decoder.
#[cfg(feature = "internals")]
pub fn split_app_messages(body: &[u8]) -> Result<Vec<Bytes>, Malformed> {
    let frame = wire::finish_frame([&wire::begin_frame(kind::APP_MESSAGES), body].concat());
    Ok(decode_messages(&frame)?.into_iter().map(|(_, arrived)| arrived.bytes).collect())
}
