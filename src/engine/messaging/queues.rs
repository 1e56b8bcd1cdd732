//! Queues of application messages, and the streams that carry them.
//!
//! ```text
//!   message ─▶ queue of the peer (bounded) ─▶ frames of many messages, at most two in transit ─▶ stream with the peer
//!                  └ queue full: Full              └ expired messages are left out
//! ```
//!
//! A stream carries messages in both directions, so an answer takes the stream of its question. If
//! both ends opened a stream at the same time, each sends on its own. A queue also holds messages
//! that this node relays, and notices about messages.

mod frame;
mod link;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use crate::engine::StreamId;
use crate::engine::api::app_message::{AppMessage, CastMessageCounter};
use crate::id::ReplicaId;
use crate::time::Instant;
pub(in crate::engine) use frame::{MessageHeader, QueueSize, QueuedMessage, ReceivedMessage, split_off_next_message};
pub(in crate::engine) use link::{MessagingStream, PeerMessageLink};

/// Maximum number of messages, and of their bytes, that wait for one peer.
pub(in crate::engine) const MAX_QUEUED_MESSAGES_PER_PEER: usize = 16_384;
pub(in crate::engine) const MAX_QUEUED_BYTES_PER_PEER: usize = 8 << 20;
/// Maximum number of bytes that wait for all peers together.
pub(in crate::engine) const MAX_QUEUED_BYTES_TOTAL: usize = 64 << 20;

/// Extends the silence timeout for each byte sent: a stream that carries 250 KB per second is slow, not silent.
const SILENCE_TIMEOUT_PER_BYTE: Duration = Duration::from_micros(4);

/// What remains of a stream that is gone.
#[derive(Debug)]
pub(in crate::engine) struct ClosedMessageStream {
    pub(in crate::engine) was_open: bool,
    /// When something was last sent or received.
    pub(in crate::engine) last_used_at: Instant,
    /// The messages that have no stream any more.
    pub(in crate::engine) unsent: Vec<QueuedMessage>,
    /// The casts that it carried since the last frame from the peer.
    pub(in crate::engine) unconfirmed: CastMessageCounter,
    /// The receivers of messages that the peer relayed.
    pub(in crate::engine) relay_destinations: BTreeSet<ReplicaId>,
    /// The members whose messages this node relayed to the peer.
    pub(in crate::engine) relay_origins: BTreeSet<ReplicaId>,
}

/// The message queues and message streams of this node.
#[derive(Debug, Default)]
pub(in crate::engine) struct MessageQueues {
    pub(in crate::engine) links: BTreeMap<ReplicaId, PeerMessageLink>,
    /// Number of bytes that wait in all queues.
    bytes: usize,
    /// The waiting messages that this node relays for others.
    queued_for_relay: QueueSize,
    /// The casts that expired and were not reported yet.
    pub(in crate::engine) expired: CastMessageCounter,
}

impl MessageQueues {
    /// Queues a message, or returns it if there is no room.
    #[cfg(test)]
    pub(in crate::engine) fn enqueue_for_recipient(
        &mut self,
        now: Instant,
        message: AppMessage,
    ) -> Result<&mut PeerMessageLink, QueuedMessage> {
        self.enqueue_for_next_hop(now, message.to, QueuedMessage { header: MessageHeader::Direct, message })
    }

    /// Queues a message for this peer, which need not be the receiver. Returns the message if there is no room.
    pub(in crate::engine) fn enqueue_for_next_hop(
        &mut self,
        now: Instant,
        peer: ReplicaId,
        queued: QueuedMessage,
    ) -> Result<&mut PeerMessageLink, QueuedMessage> {
        let link = self.links.entry(peer).or_insert_with(|| PeerMessageLink::new(now));
        let bytes = queued.message.bytes.len();
        let has_room = link.queue.len() < MAX_QUEUED_MESSAGES_PER_PEER
            && link.bytes.saturating_add(bytes) <= MAX_QUEUED_BYTES_PER_PEER
            && self.bytes.saturating_add(bytes) <= MAX_QUEUED_BYTES_TOTAL;
        if !has_room {
            return Err(queued);
        }
        if let MessageHeader::RelayedFrom(_) = queued.header {
            self.queued_for_relay += queued.queue_size();
        }
        link.bytes += bytes;
        self.bytes += bytes;
        link.queue.push_back(queued);
        Ok(link)
    }

    /// The next frame for a peer, and the stream to send it on, if there is room for a frame.
    pub(in crate::engine) fn poll_frame(&mut self, now: Instant, peer: ReplicaId) -> Option<(StreamId, Bytes)> {
        let link = self.links.get_mut(&peer)?;
        let window = link.max_frames_in_flight();
        link.sending_stream().filter(|way| way.frames_in_flight < window)?;
        let before = link.bytes;
        // Scans the queue only if relayed messages wait.
        let passes_on = self.queued_for_relay.messages > 0;
        if passes_on {
            self.queued_for_relay -= link.relay_backlog();
        }
        let frame = link.build_frame(now, &mut self.expired);
        self.bytes -= before - link.bytes;
        if passes_on {
            self.queued_for_relay += link.relay_backlog();
        }
        let frame = frame?;
        let link = self.links.get_mut(&peer)?;
        link.last_used_at = now;
        let way = link.sending_stream()?;
        way.frames_in_flight += 1;
        way.silent_since.get_or_insert(now);
        way.silent_bytes += frame.len();
        Some((way.stream, frame))
    }

    /// The relayed messages that wait here.
    pub(in crate::engine) fn relay_backlog(&self) -> QueueSize {
        self.queued_for_relay
    }

    /// The operating system accepted a frame. That does not show that the peer lives: buffers accept frames too.
    pub(in crate::engine) fn on_flushed(&mut self, peer: ReplicaId, stream: StreamId) {
        let ways = self.links.get_mut(&peer).into_iter().flat_map(PeerMessageLink::streams_mut);
        for way in ways.filter(|way| way.stream == stream) {
            way.frames_in_flight = way.frames_in_flight.saturating_sub(1);
        }
    }

    /// Whether a message waits, or was sent to a peer from which no frame has arrived since.
    pub(in crate::engine) fn is_awaiting_any_peer(&mut self) -> bool {
        let mut links = self.links.values_mut();
        links
            .any(|link| !link.queue.is_empty() || link.streams_mut().any(|way| !way.open || way.silent_since.is_some()))
    }

    /// Returns the silent streams whose peer must be pinged now, and those to close. Large messages take longer, so
    /// each byte sent adds [`SILENCE_TIMEOUT_PER_BYTE`] to the timeout `silence`.
    pub(in crate::engine) fn poll_silent_streams(
        &mut self,
        now: Instant,
        silence: Duration,
    ) -> [Vec<(ReplicaId, StreamId)>; 2] {
        let [mut ask, mut give_up] = [Vec::new(), Vec::new()];
        for (peer, link) in &mut self.links {
            for way in link.streams_mut().filter(|way| way.open) {
                let Some(since) = way.silent_since else { continue };
                let (silent, bytes) = (now.since(since), u32::try_from(way.silent_bytes).unwrap_or(u32::MAX));
                if way.pinged && silent >= silence + SILENCE_TIMEOUT_PER_BYTE.saturating_mul(bytes) {
                    give_up.push((*peer, way.stream));
                } else if silent >= silence / 4 && !std::mem::replace(&mut way.pinged, true) {
                    // A notice such as a pong has no answer and schedules no check, so its silence may be old. The
                    // peer still gets half of the timeout to answer the ping.
                    way.silent_since = Some(since + silent.saturating_sub(silence / 2));
                    ask.push((*peer, way.stream));
                }
            }
        }
        [ask, give_up]
    }

    /// Whether messages wait for a peer.
    pub(in crate::engine) fn has_queued(&self, peer: ReplicaId) -> bool {
        self.links.get(&peer).is_some_and(|link| !link.queue.is_empty())
    }

    /// Takes the messages of this node out of the queue of a peer.
    pub(in crate::engine) fn take_direct_messages(&mut self, peer: ReplicaId) -> Vec<AppMessage> {
        let Some(link) = self.links.get_mut(&peer) else { return Vec::new() };
        let (own, others): (VecDeque<_>, VecDeque<_>) =
            std::mem::take(&mut link.queue).into_iter().partition(|queued| queued.header == MessageHeader::Direct);
        link.queue = others;
        let bytes: usize = own.iter().map(|queued| queued.message.bytes.len()).sum();
        link.bytes -= bytes;
        self.bytes -= bytes;
        own.into_iter().map(|queued| queued.message).collect()
    }

    /// Whether a message for this member was handed to the relay, on a stream that still exists.
    pub(in crate::engine) fn was_relayed_via(&self, relay: ReplicaId, to: ReplicaId) -> bool {
        self.links.get(&relay).is_some_and(|link| link.relay_destinations.contains(&to))
    }

    /// Whether the operating system has not accepted all frames of a stream yet.
    pub(in crate::engine) fn has_unflushed_frames(&self, peer: ReplicaId, stream: StreamId) -> bool {
        let link = self.links.get(&peer);
        let mut ways = link.into_iter().flat_map(|link| link.outgoing.iter().chain(&link.incoming));
        ways.any(|way| way.stream == stream && way.frames_in_flight > 0)
    }

    pub(in crate::engine) fn on_stream_opening(&mut self, now: Instant, peer: ReplicaId, stream: StreamId) {
        self.links.entry(peer).or_insert_with(|| PeerMessageLink::new(now)).outgoing =
            Some(MessagingStream::new(stream, false));
    }

    pub(in crate::engine) fn on_stream_opened(&mut self, now: Instant, peer: ReplicaId, stream: StreamId) {
        if let Some(link) = self.links.get_mut(&peer)
            && let Some(way) = link.outgoing.as_mut().filter(|way| way.stream == stream)
        {
            way.open = true;
            link.last_used_at = now;
        }
    }

    pub(in crate::engine) fn on_stream_accepted(&mut self, now: Instant, peer: ReplicaId, stream: StreamId) {
        let link = self.links.entry(peer).or_insert_with(|| PeerMessageLink::new(now));
        link.incoming = Some(MessagingStream::new(stream, true));
        link.last_used_at = now;
    }

    pub(in crate::engine) fn on_frame_received(&mut self, now: Instant, peer: ReplicaId) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.last_used_at = now;
            link.unconfirmed = CastMessageCounter::default();
            for way in link.streams_mut() {
                (way.silent_since, way.silent_bytes, way.pinged) = (None, 0, false);
            }
        }
    }

    /// Removes a stream that is gone, and returns what remains of it.
    pub(in crate::engine) fn on_stream_ended(
        &mut self,
        peer: ReplicaId,
        stream: StreamId,
    ) -> Option<ClosedMessageStream> {
        let link = self.links.get_mut(&peer)?;
        let was_open = link.streams_mut().any(|way| way.stream == stream && way.open);
        let carried = link.sending_stream().is_some_and(|way| way.stream == stream);
        let unconfirmed = if carried { std::mem::take(&mut link.unconfirmed) } else { CastMessageCounter::default() };
        for way in [&mut link.outgoing, &mut link.incoming] {
            way.take_if(|way| way.stream == stream);
        }
        let used = link.last_used_at;
        if link.has_stream() {
            let (onward, senders) = (link.relay_destinations.clone(), link.relay_origins.clone());
            return Some(ClosedMessageStream {
                was_open,
                last_used_at: used,
                unsent: Vec::new(),
                unconfirmed,
                relay_destinations: onward,
                relay_origins: senders,
            });
        }
        self.queued_for_relay -= link.relay_backlog();
        let PeerMessageLink { bytes, queue, relay_destinations: onward, relay_origins: senders, .. } =
            self.links.remove(&peer)?;
        self.bytes -= bytes;
        Some(ClosedMessageStream {
            was_open,
            last_used_at: used,
            unsent: queue.into(),
            unconfirmed,
            relay_destinations: onward,
            relay_origins: senders,
        })
    }

    /// Drops expired messages.
    pub(in crate::engine) fn drop_expired(&mut self, now: Instant) {
        let mut passing = QueueSize::default();
        for link in self.links.values_mut() {
            let before = link.bytes;
            link.queue.retain(|QueuedMessage { message, .. }| {
                let is_late = message.is_expired(now);
                if is_late {
                    self.expired.add(message);
                }
                !is_late
            });
            link.bytes = link.queue.iter().map(|queued| queued.message.bytes.len()).sum();
            self.bytes -= before - link.bytes;
            passing += link.relay_backlog();
        }
        self.queued_for_relay = passing;
    }
}

#[cfg(test)]
mod tests;
