//! Relayed messages: this node passes on messages between two members whose link is broken, and
//! other members do so for it.
//!
//! ```text
//!   larry ── RelayRequest(harry, 7) ──▶ gary ── RelayedFrom(larry) ──▶ harry     the relay does not read the message
//!         ◀── RelayRefused(harry, 7) ──      it was certainly not sent: larry may send it again
//!         ◀── RelayInterrupted(harry) ─      messages relayed before may have arrived: they are not sent again
//! ```
//!
//! There is only one hop: a relay sends a message directly to its receiver, or returns it. A message
//! leaves a relay once, so it is handled once, or not at all. A relay limits the number of waiting
//! messages, their bytes, and the bytes per second.

use bytes::Bytes;

use crate::engine::api::app_message::{AppMessage, MessageEvent, Unsent};
use crate::engine::context::Context;
use crate::engine::messaging::Messaging;
use crate::engine::messaging::queues::{MessageHeader, QueuedMessage};
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::StreamPurpose;
use crate::engine::{Arrived, Output};
use crate::id::ReplicaId;
use crate::time::Instant;

/// Maximum number of relayed messages that wait here, and maximum number of their bytes. Further ones return to their
/// sender.
const MAX_RELAY_QUEUE_MESSAGES: usize = 1_024;
const MAX_RELAY_QUEUE_BYTES: usize = 4 << 20;

/// Maximum number of bytes relayed per second, and at once. The overhead of each message counts too.
const MAX_RELAY_BYTES_PER_SECOND: u64 = 8 << 20;
const RELAY_OVERHEAD_BYTES_PER_MESSAGE: u64 = 256;

/// The rate limiter of relayed messages. It is no [`TokenBucket`](crate::time::TokenBucket), which counts whole
/// nanoseconds per token: a byte takes 119.2 of them, so that bucket would let 0.2 % more through.
#[derive(Debug)]
pub(in crate::engine) struct RelayTokenBucket {
    left: u64,
    filled: Instant,
}

impl Default for RelayTokenBucket {
    fn default() -> Self {
        Self { left: MAX_RELAY_BYTES_PER_SECOND, filled: Instant::ZERO }
    }
}

impl RelayTokenBucket {
    fn take(&mut self, now: Instant, bytes: usize) -> bool {
        let gained = now.since(self.filled).as_micros() * u128::from(MAX_RELAY_BYTES_PER_SECOND) / 1_000_000;
        self.left = self.left.saturating_add(u64::try_from(gained).unwrap_or(u64::MAX)).min(MAX_RELAY_BYTES_PER_SECOND);
        self.filled = now;
        let rest = self.left.checked_sub(bytes as u64 + RELAY_OVERHEAD_BYTES_PER_MESSAGE);
        self.left = rest.unwrap_or(self.left);
        rest.is_some()
    }
}

impl Messaging {
    /// Hands a message to a relay that reaches the receiver.
    pub(in crate::engine) fn send_via_relay(
        &mut self,
        net: &mut NetContext<'_>,
        relay: ReplicaId,
        message: AppMessage,
    ) -> Result<(), Unsent> {
        let front = MessageHeader::RelayRequest { to: message.to, number: message.number };
        self.enqueue(net, relay, QueuedMessage { header: front, message })?;
        net.cx.stats.sent_over_relays += 1;
        self.flush_queue(net.cx, relay);
        Ok(())
    }

    /// Queues a message for a peer, and opens a stream to the peer if there is none.
    pub(in crate::engine) fn enqueue(
        &mut self,
        net: &mut NetContext<'_>,
        peer: ReplicaId,
        queued: QueuedMessage,
    ) -> Result<(), Unsent> {
        let now = net.cx.now.instant;
        let has_way = self.queues.enqueue_for_next_hop(now, peer, queued).map_err(|_| Unsent::Full)?.has_stream();
        if !has_way && let Some(address) = net.members.address_of(peer) {
            let stream = net.open_stream(peer, address, StreamPurpose::Messaging);
            self.queues.on_stream_opening(now, peer, stream);
        }
        self.schedule_link_check(net.cx);
        Ok(())
    }

    /// A member asks this node to relay a message.
    pub(in crate::engine) fn on_relay_request(
        &mut self,
        net: &mut NetContext<'_>,
        from: ReplicaId,
        to: ReplicaId,
        number: u64,
        message: Arrived,
    ) {
        let now = net.cx.now.instant;
        let Arrived { left, bytes } = message;
        let length = bytes.len();
        let waiting = self.queues.relay_backlog();
        let has_room = waiting.messages < MAX_RELAY_QUEUE_MESSAGES && waiting.bytes + length <= MAX_RELAY_QUEUE_BYTES;
        let may = !net.cx.has_left_or_been_replaced()
            && net.members.live_roster_peers().contains(&to)
            && !self.links.is_broken(to)
            && has_room;
        let message = AppMessage { number, to, until: left.map(|left| now + left), bytes };
        let front = MessageHeader::RelayedFrom(from);
        if !may
            || !self.links.passing.take(now, length)
            || self.enqueue(net, to, QueuedMessage { header: front, message }).is_err()
        {
            net.cx.stats.relays_refused += 1;
            return self.send_relay_notice(net.cx, from, MessageHeader::RelayRefused { to, number });
        }
        net.cx.stats.relayed += 1;
        net.cx.stats.relayed_bytes += length as u64;
        self.flush_queue(net.cx, to);
    }

    /// Sends a notice about messages to a peer, if there is a stream to it. If the stream is gone, the peer needs
    /// no notice: the end of the stream says the same.
    pub(in crate::engine) fn send_relay_notice(&mut self, cx: &mut Context, peer: ReplicaId, front: MessageHeader) {
        if self.queues.links.get(&peer).is_some_and(crate::engine::messaging::queues::PeerMessageLink::has_stream) {
            let message = AppMessage { number: 0, to: peer, until: None, bytes: Bytes::new() };
            let _ = self.queues.enqueue_for_next_hop(cx.now.instant, peer, QueuedMessage { header: front, message });
            self.flush_queue(cx, peer);
        }
    }

    /// A relay did not send a message, and will not send it.
    pub(in crate::engine) fn on_relay_refused(
        &mut self,
        net: &mut NetContext<'_>,
        relay: ReplicaId,
        to: ReplicaId,
        number: u64,
    ) {
        if self.queues.was_relayed_via(relay, to) {
            self.replace_relay_for_peer(net, to, relay);
            let why = Unsent::NotReachable;
            net.cx.outputs.push_back(Output::Messaging(MessageEvent::Returned { to, numbers: vec![number], why }));
        }
    }

    /// The stream between a relay and a member broke.
    pub(in crate::engine) fn on_relay_interrupted(
        &mut self,
        net: &mut NetContext<'_>,
        relay: ReplicaId,
        to: ReplicaId,
    ) {
        if self.queues.was_relayed_via(relay, to) {
            self.replace_relay_for_peer(net, to, relay);
            net.cx.outputs.push_back(Output::Messaging(MessageEvent::Interrupted { peer: to }));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn relaying_is_limited_in_bytes_and_messages_per_second() {
        let second = Instant::ZERO + Duration::from_secs(1);
        let mut passing = RelayTokenBucket::default();
        let taken = (0..100).take_while(|_| passing.take(Instant::ZERO, 1 << 20)).count();
        assert_eq!(taken, 7, "seven and what stands around them");
        assert!(passing.take(second, 1 << 20));
        let mut passing = RelayTokenBucket::default();
        let taken = (0..1_000_000).take_while(|_| passing.take(Instant::ZERO, 0)).count();
        assert_eq!(taken as u64, MAX_RELAY_BYTES_PER_SECOND / RELAY_OVERHEAD_BYTES_PER_MESSAGE);
    }
}
