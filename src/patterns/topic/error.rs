//! What a topic reports: refusals to publishers, and losses to subscribers.

use std::time::Duration;

use crate::cluster::table::WriteError;
use crate::driver::Ended;
use crate::util::text::Escaped;

/// Why a topic refused an operation. A publish that returns an error has sent its message to no subscriber.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TopicError {
    /// The name is empty, or too long.
    #[error("the topic name has {bytes} bytes; use 1 to {limit} bytes")]
    #[non_exhaustive]
    Name {
        /// Its length in bytes.
        bytes: usize,
        /// The maximum length in bytes.
        limit: usize,
    },
    /// The encoded message is too large.
    #[error(
        "the message has {bytes} bytes, which exceeds the limit of {limit}; store it in a table, and publish its key"
    )]
    #[non_exhaustive]
    TooLarge {
        /// Its size in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The message cannot be encoded; see the [limits of the encoding](crate::role::RoleProtocol#limits).
    #[error("{why}", why = Escaped(.why))]
    #[non_exhaustive]
    Encode {
        /// The type, and what is wrong with it.
        why: String,
    },
    /// [`Topic::publish_within`](crate::topic::Topic::publish_within) found no room in time.
    #[error(
        "publishing timed out after {after:?} under backpressure: a subscriber on {} is not reading, or its node is \
         unreachable; raise the timeout, or use `publish`",
        nodes.join(", ")
    )]
    #[non_exhaustive]
    Full {
        /// The nodes that had no room, by name or by replica.
        nodes: Vec<String>,
        /// The timeout.
        after: Duration,
    },
    /// The node cannot declare its interest, which is a row: it has not joined yet, or it has too many topics.
    #[error("cannot subscribe: {0}")]
    Interest(WriteError),
    /// The first topic of a node was asked for within a write to a table, such as a closure of `update`.
    #[error("a topic cannot be opened during a write to a table; call `Cluster::topic` before the write")]
    Nested,
    /// The node has ended.
    #[error("this node has stopped: {0}; start a new node")]
    Gone(Ended),
}

/// A subscriber has missed messages. It continues with the next message.
///
/// State that was built from the messages is now incomplete: read it again, for example from a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[doc(alias = "Lagged")]
pub enum Missed {
    /// Exactly this number of messages was dropped: the subscriber was too slow, or a publisher refused them.
    #[error("{0} messages were dropped; re-read the current state and continue")]
    Count(u64),
    /// Any number of messages may be lost, or none: a member went Down, or was cut off from this node.
    ///
    /// When that member returns, another report follows on each topic on which it has published meanwhile. If it has
    /// published on tens of thousands of topics, other topics may get one too. If it never returns, the first report is
    /// the only one, and later subscribers get none.
    ///
    /// A member that leaves cleanly causes this report only on nodes that had no subscriber when it began to leave.
    #[error("messages may have been lost because a member was unreachable; re-read the current state and continue")]
    Unknown,
    /// One message arrived that cannot be decoded as the type of this subscriber.
    #[error("failed to deserialize a message; run the doctor to see its publisher and the remedy")]
    Undecodable,
}
