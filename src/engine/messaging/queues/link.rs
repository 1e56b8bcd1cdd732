//! The link to one peer: the streams that carry messages, and the queue of messages that wait for them.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;

use super::frame::{MessageHeader, QueueSize, QueuedMessage, encode_message};
use crate::engine::StreamId;
use crate::engine::api::app_message::{CastMessageCounter, MAX_MESSAGE_OVERHEAD_BYTES};
use crate::engine::protocol::message::kind;
use crate::id::ReplicaId;
use crate::time::Instant;
use crate::wire::{self, MAX_FRAME_BYTES};

/// A frame that has this many bytes gets no further messages. Its first message is delivered only with its last, so on
/// a thin link larger frames turn a steady flow of calls into bursts, which then time out.
pub(super) const TARGET_FRAME_BYTES: usize = 16 << 10;
/// Any frame may be sent while fewer are in transit. Further messages wait, and so share a frame.
const MIN_WINDOW_FRAMES: usize = 2;
/// About how many bytes of full frames are in transit at once.
const WINDOW_BYTES: usize = 128 << 10;

/// A stream that carries application messages.
#[derive(Debug)]
pub(in crate::engine) struct MessagingStream {
    pub(in crate::engine) stream: StreamId,
    pub(in crate::engine) open: bool,
    pub(super) frames_in_flight: usize,
    /// Since when something was sent and nothing arrived from the peer.
    pub(super) silent_since: Option<Instant>,
    /// Number of bytes sent since then.
    pub(super) silent_bytes: usize,
    pub(super) pinged: bool,
}

impl MessagingStream {
    pub(super) fn new(stream: StreamId, open: bool) -> Self {
        Self { stream, open, frames_in_flight: 0, silent_since: None, silent_bytes: 0, pinged: false }
    }
}

/// The streams to one peer, and the queue for it.
#[derive(Debug)]
pub(in crate::engine) struct PeerMessageLink {
    /// The stream that this node opened.
    pub(in crate::engine) outgoing: Option<MessagingStream>,
    /// The stream that the peer opened.
    pub(in crate::engine) incoming: Option<MessagingStream>,
    pub(super) queue: VecDeque<QueuedMessage>,
    pub(super) bytes: usize,
    /// The receivers of messages that the peer relays for this node.
    pub(super) relay_destinations: BTreeSet<ReplicaId>,
    /// The members whose messages this node relayed to the peer.
    pub(super) relay_origins: BTreeSet<ReplicaId>,
    /// The casts that were sent since the last frame from the peer.
    pub(super) unconfirmed: CastMessageCounter,
    /// When a frame was last sent or received.
    pub(in crate::engine) last_used_at: Instant,
}

impl PeerMessageLink {
    pub(super) fn new(now: Instant) -> Self {
        let (onward, senders) = (BTreeSet::new(), BTreeSet::new());
        Self {
            outgoing: None,
            incoming: None,
            queue: VecDeque::new(),
            bytes: 0,
            relay_destinations: onward,
            relay_origins: senders,
            unconfirmed: CastMessageCounter::default(),
            last_used_at: now,
        }
    }

    /// The stream on which messages are sent now.
    pub(super) fn sending_stream(&mut self) -> Option<&mut MessagingStream> {
        let Self { outgoing: out, incoming: back, .. } = self;
        out.as_mut().filter(|way| way.open).or(back.as_mut())
    }

    pub(super) fn streams_mut(&mut self) -> impl Iterator<Item = &mut MessagingStream> {
        self.outgoing.iter_mut().chain(&mut self.incoming)
    }

    pub(in crate::engine) fn has_stream(&self) -> bool {
        self.outgoing.is_some() || self.incoming.is_some()
    }

    /// Whether no message waits and no frame is in transit.
    pub(in crate::engine) fn is_drained(&mut self) -> bool {
        self.queue.is_empty() && self.streams_mut().all(|way| way.frames_in_flight == 0)
    }

    /// The relayed messages that wait for the peer.
    pub(super) fn relay_backlog(&self) -> QueueSize {
        let mut passing = QueueSize::default();
        for queued in self.queue.iter().filter(|queued| matches!(queued.header, MessageHeader::RelayedFrom(_))) {
            passing += queued.queue_size();
        }
        passing
    }

    pub(super) fn max_frames_in_flight(&self) -> usize {
        match self.queue.front() {
            Some(first) if self.bytes >= TARGET_FRAME_BYTES => {
                WINDOW_BYTES.div_ceil(first.message.bytes.len().max(TARGET_FRAME_BYTES)).max(MIN_WINDOW_FRAMES)
            }
            _ => MIN_WINDOW_FRAMES,
        }
    }

    /// The next frame, if a message waits that has not expired. Drops expired messages, and counts the casts among
    /// them in `expired`.
    pub(super) fn build_frame(&mut self, now: Instant, expired: &mut CastMessageCounter) -> Option<Bytes> {
        let mut frame = None;
        let capacity = (self.bytes + self.queue.len() * MAX_MESSAGE_OVERHEAD_BYTES).min(TARGET_FRAME_BYTES);
        let begin_frame = || wire::begin_frame_with_capacity(kind::APP_MESSAGES, capacity);
        while let Some(QueuedMessage { message, .. }) = self.queue.front() {
            let length = frame.as_ref().map_or(0, Vec::len);
            if length >= TARGET_FRAME_BYTES
                || length + message.bytes.len() + MAX_MESSAGE_OVERHEAD_BYTES > MAX_FRAME_BYTES
            {
                break;
            }
            let QueuedMessage { header: front, message } = self.queue.pop_front().expect("it was looked at");
            self.bytes -= message.bytes.len();
            if message.is_expired(now) {
                expired.add(&message);
                continue;
            }
            self.unconfirmed.add(&message);
            match front {
                MessageHeader::RelayRequest { to, .. } => drop(self.relay_destinations.insert(to)),
                MessageHeader::RelayedFrom(sender) => drop(self.relay_origins.insert(sender)),
                _ => {}
            }
            frame = Some(encode_message(frame.unwrap_or_else(begin_frame), now, front, &message));
        }
        frame.map(wire::finish_frame)
    }
}
