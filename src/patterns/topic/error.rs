//! What a topic reports: refusals to publishers, and losses to subscribers.

use std::time::Duration;

use crate::cluster::table::WriteError;
use crate::driver::Ended;
use crate::util::text::Escaped;

/// An error from opening, publishing to or subscribing to a topic. A failed publish sends its message to no subscriber.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TopicError {
    /// The topic's name is empty or too long.
    #[error("the topic name has {bytes} bytes; use 1 to {limit} bytes")]
    #[non_exhaustive]
    Name {
        /// The name's length in bytes.
        bytes: usize,
        /// The maximum length in bytes.
        limit: usize,
    },
    /// The serialized message is too large.
    #[error(
        "the message has {bytes} bytes, which exceeds the limit of {limit}; store it in a table, and publish its key"
    )]
    #[non_exhaustive]
    TooLarge {
        /// The message's serialized size in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The message failed to serialize; see the [limits of the encoding](crate::role::RoleProtocol#limits).
    #[error("{why}", why = Escaped(.why))]
    #[non_exhaustive]
    Encode {
        /// The message type, and why it failed to serialize.
        why: String,
    },
    /// [`Topic::publish_within`](crate::topic::Topic::publish_within) timed out while waiting for room in the
    /// subscribers' buffers.
    #[error(
        "publishing timed out after {after:?} under backpressure: a subscriber on {} is not reading, or its node is \
         unreachable; raise the timeout, or use `publish`",
        nodes.join(", ")
    )]
    #[non_exhaustive]
    Full {
        /// The names or replica ids of the nodes whose buffers were full.
        nodes: Vec<String>,
        /// The timeout that expired.
        after: Duration,
    },
    /// The table write that announces the subscription to other nodes failed: this node has not joined yet, or
    /// subscribes to too many topics.
    #[error("cannot subscribe: {0}")]
    Interest(WriteError),
    /// The node's first topic was opened during a table write, for example in an `update` closure.
    #[error("a topic cannot be opened during a write to a table; call `Cluster::topic` before the write")]
    Nested,
    /// The node has stopped.
    #[error("this node has stopped: {0}; start a new node")]
    Gone(Ended),
}

/// A notification that a subscriber has missed messages. The subscription continues with the next message.
///
/// Any state that was built from the messages is now incomplete: re-read it, for example from a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[doc(alias = "Lagged")]
pub enum Missed {
    /// Exactly this many messages were dropped, because the subscriber was too slow or a publisher could not queue them
    /// for this node.
    #[error("{0} messages were dropped; re-read the current state and continue")]
    Count(u64),
    /// An unknown number of messages, possibly zero, was lost: a member went Down, or was partitioned from this node.
    ///
    /// When that member rejoins, another notification follows on each topic to which it published in the meantime. If
    /// it published to tens of thousands of topics, other topics may get a notification too. If it never rejoins, the
    /// first notification is the only one, and later subscribers get none.
    ///
    /// A member that shuts down gracefully causes this notification only on nodes that had no subscriber when the
    /// member began to leave.
    #[error("messages may have been lost because a member was unreachable; re-read the current state and continue")]
    Unknown,
    /// One message arrived that failed to deserialize as the subscriber's message type.
    #[error("failed to deserialize a message; run the doctor to see its publisher and the remedy")]
    Undecodable,
}
