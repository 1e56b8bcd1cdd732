//! Application messages: opaque bytes that the application sends to other members.
//!
//! ```text
//!   Input::Messaging ─▶ queue of the peer ─▶ stream ─▶ ... ─▶ Output::Messaging(Arrived)
//!                          └ Down, unreachable, queue full ─▶ Output::Messaging(Returned): it was certainly not sent
//!                                             └ the stream broke ─▶ Output::Messaging(Interrupted): may have arrived
//! ```
//!
//! The engine opens a stream when there is a message for a peer, and closes it after a minute without one. So messages
//! cost nothing in a cluster that sends none. If a link is broken while both ends live, messages go over a member that
//! reaches both (see `links` and `relay`). A message is sent once, or not at all. No message changes the state of the
//! subsystems, so messages do not start a turn of the engine.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::engine::api::cast_drops::CastDropReason;
use crate::id::ReplicaId;
use crate::time::Instant;
use crate::wire::MAX_FRAME_BYTES;

/// Maximum overhead of a message in a frame, in bytes: the headers of frame and message, the time left, and the length.
pub(in crate::engine) const MAX_MESSAGE_OVERHEAD_BYTES: usize = 64;

/// Maximum size of an application message, in bytes.
pub const MAX_APP_MESSAGE: usize = MAX_FRAME_BYTES - MAX_MESSAGE_OVERHEAD_BYTES;

/// How long a reply, a cancellation or a broadcast stays queued for a peer that does not accept it.
pub(crate) const REPLY_SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// An application message to another member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AppMessage {
    /// Identifies the message in [`MessageEvent::Returned`]. That of an answer is 0, and that of a cast
    /// is at least [`AppMessage::CAST`].
    pub number: u64,
    /// The receiver.
    pub to: ReplicaId,
    /// When the message expires, by this node's clock. It is not sent after that.
    pub until: Option<Instant>,
    /// At most [`MAX_APP_MESSAGE`] bytes.
    pub bytes: Bytes,
}

/// A received application message.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Arrived {
    /// How long it was still valid when it was sent.
    pub left: Option<Duration>,
    /// The content.
    pub bytes: Bytes,
}

/// What happened to application messages.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub enum MessageEvent {
    /// They arrived, in the order in which they were sent.
    Arrived {
        /// The sender, a member of the roster.
        from: ReplicaId,
        /// The messages.
        messages: Vec<Arrived>,
    },
    /// They were not sent and will not be.
    Returned {
        /// The receiver.
        to: ReplicaId,
        /// Their numbers.
        numbers: Vec<u64>,
        /// The reason.
        why: Unsent,
    },
    /// A stream with this member broke, or a stream behind a relay. Messages that were sent before
    /// may or may not have arrived, in both directions.
    Interrupted {
        /// The member at the other end.
        peer: ReplicaId,
    },
    /// Casts expired in a queue, or were under way on a stream that broke. No caller waits for them and could notice.
    CastsLost {
        /// The number of the last of them.
        number: u64,
        /// How many they are.
        count: u64,
        /// The reason.
        why: CastDropReason,
    },
    /// This node has confirmed the save on which a reply depends. It came in a datagram, so it may come twice.
    GuardedReply {
        /// The member that was called.
        from: ReplicaId,
        /// The application message.
        bytes: Bytes,
    },
}

/// Why an application message was not sent.
#[doc(alias = "send_error")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub enum Unsent {
    /// No live member has this replica id.
    NoMember,
    /// The member cannot be reached, neither directly nor over another member, or it refuses messages.
    NotReachable,
    /// The queue for this member is full, or all queues together are.
    Full,
    /// The message is too large.
    TooLarge,
}

impl AppMessage {
    /// The lowest number of a cast.
    pub const CAST: u64 = 1 << 63;

    pub(in crate::engine) fn is_expired(&self, now: Instant) -> bool {
        self.until.is_some_and(|until| until <= now)
    }
}

/// Counts the casts among some messages.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::engine) struct CastMessageCounter {
    last: u64,
    count: u64,
}

impl CastMessageCounter {
    pub(in crate::engine) fn add(&mut self, message: &AppMessage) {
        if message.number >= AppMessage::CAST {
            *self = Self { last: message.number, count: self.count + 1 };
        }
    }

    /// The event that reports these casts as lost, if there are any.
    pub(in crate::engine) fn to_lost_event(self, why: CastDropReason) -> Option<MessageEvent> {
        (self.count > 0).then_some(MessageEvent::CastsLost { number: self.last, count: self.count, why })
    }
}
