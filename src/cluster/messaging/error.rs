//! Why a message has no answer, and what to do about it.

use std::time::Duration;

use super::packet::{MAX_BODY_BYTES, UndeliveredReason};
use crate::configuration::MAX_HANDLER_NAME;
use crate::driver::Ended;
use crate::engine::{AWAITED_DISKS_REMEDY, AwaitedDisks, format_node_name_list};
use crate::id::NodeId;
use crate::roles::queue_of_shard;
use crate::util::text::Escaped;

/// The error returned by [`Mailbox::try_next`](crate::role::Mailbox::try_next) and
/// [`EntityMailbox::try_next`](crate::entity::EntityMailbox::try_next) when no message is available.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TryNextError {
    /// No message is queued.
    #[error("the mailbox is empty; try again later, or await `next`")]
    Empty,
    /// The role or entity was asked to stop, so no further message follows.
    #[error("the mailbox is closed, because its task was asked to stop; return from the task")]
    Closed,
}

/// The error returned when a message could not be sent, or a call received no reply.
///
/// A message has *started* once the receiver's mailbox has returned it, or the handler has been invoked. A message that
/// never started is safe to retry; see [`MessageError::is_safe_to_retry`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MessageError {
    /// The cluster has no role with this name. Safe to retry.
    #[error("{}", describe_missing_role(.role))]
    NoSuchRole {
        /// The requested role name.
        role: String,
    },
    /// No instance of the role accepted the message in time. Safe to retry.
    #[error("{}", describe_missing_instance(.role, *.after))]
    NoInstance {
        /// The name of the role.
        role: String,
        /// How long the caller waited; zero for a cast.
        after: Duration,
    },
    /// No live member has this name. Safe to retry.
    #[error(
        "no active member is named \"{node}\"; `Cluster::members` lists the members",
        node = Escaped(.node)
    )]
    NoSuchNode {
        /// The requested node name.
        node: NodeId,
    },
    /// The target node has no handler with this name. Safe to retry.
    #[error(
        "node {node} has no handler {handler:?}; register it there with `Builder::handler` or `Cluster::add_handler`",
        node = Escaped(.node)
    )]
    NoSuchHandler {
        /// The node that was called.
        node: NodeId,
        /// The requested handler name.
        handler: String,
    },
    /// The target node is unreachable, both directly and through another member. Safe to retry.
    #[error(
        "{node} cannot be reached, either directly or through another member; try again, or check that its TCP port is \
         open",
        node = Escaped(.node)
    )]
    NotReachable {
        /// The name or replica id of the unreachable node.
        node: String,
    },
    /// Too many messages are queued, either in the mailbox of the role or handler, or for sending to its node. Safe to
    /// retry.
    ///
    /// An [overloaded](crate::error#overload) mailbox also rejects calls that it could not answer in time.
    #[error("too many messages are queued for {to}; send fewer at once, or try again later", to = Escaped(.to))]
    Full {
        /// A description of the receiver, such as a role and its node.
        to: String,
    },
    /// The message exceeds the maximum frame size, or an entity key is too long. The message was not processed.
    #[error("{}", describe_too_large(*.bytes, *.limit))]
    TooLarge {
        /// The encoded size of the message or key, in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The message failed to serialize or deserialize: the receiver expects a different type, or the value exceeds the
    /// [limits of the encoding](super::RoleProtocol#limits). The message was not processed.
    #[error(
        "failed to serialize or deserialize the message: {why}; use types on both ends that differ only as \
         `unisono::versions` allows",
        why = Escaped(.why)
    )]
    NotUnderstood {
        /// A description of the serialization failure.
        why: String,
    },
    /// The receiver refused the call or dropped it without replying, or the reply failed to deserialize. The receiver
    /// had started processing the call. From a [server](crate::server), only a [`Refusal`](crate::server::Refusal)
    /// gives this error.
    #[error("refused: {why}", why = Escaped(.why))]
    Refused {
        /// The reason for the refusal.
        why: String,
    },
    /// The connection, the node or the relaying member failed after the message was sent. The message may have been
    /// processed.
    #[error(
        "the connection to {node} was lost before the reply arrived; the call may have been executed",
        node = Escaped(.node)
    )]
    Interrupted {
        /// The name or replica id of the target node.
        node: String,
    },
    /// No reply arrived before the timeout. The call may still execute, but the receiver skips a queued call if it
    /// learns in time that the caller has stopped waiting.
    #[error("the call timed out after {after:?} and may still execute; raise the timeout")]
    Timeout {
        /// The timeout that elapsed.
        after: Duration,
    },
    /// This node has stopped or is shutting down. Messages that were in flight may have been processed.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
    /// The stored state of a [saved entity](crate::entity) failed to deserialize. The state is unchanged, and the
    /// message was not processed.
    #[error(
        "failed to deserialize the entity's saved state: {why}; add `#[serde(default)]` to new fields, or fix the \
         state with `unisono set`",
        why = Escaped(.why)
    )]
    StateNotUnderstood {
        /// A description of the deserialization failure.
        why: String,
    },
    /// The call would have made the state of a [saved entity](crate::entity) too large. The previous state is retained.
    #[error(
        "the entity's state would have {bytes} bytes, which exceeds the limit of {limit}; split it across several \
         entities"
    )]
    StateTooLarge {
        /// The size that the state would have had, in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The call timed out because, after a full-cluster restart, the cluster is [waiting for nodes to rejoin with their
    /// disks](crate::storage#restart-a-whole-cluster).
    #[error(
        "the call timed out after {after:?}, because after a full-cluster restart the cluster is waiting for the disks \
         of {}; {AWAITED_DISKS_REMEDY}",
        Escaped(format_node_name_list(.nodes))
    )]
    #[non_exhaustive]
    AwaitsDisks {
        /// The nodes whose disks are missing.
        nodes: Vec<NodeId>,
        /// The timeout that elapsed.
        after: Duration,
        /// Whether the call was sent to a receiver. If so, it may still execute, as after a [`Timeout`](Self::Timeout).
        is_sent: bool,
    },
    /// The saved entity or job queue has no quorum: it needs a majority of the voting members, and too many are
    /// missing. Safe to retry.
    #[error(
        "the call was not started within {after:?}, because there is no majority without {}; {AWAITED_DISKS_REMEDY}",
        Escaped(format_node_name_list(.nodes))
    )]
    #[non_exhaustive]
    NoMajority {
        /// The voters that are missing.
        nodes: Vec<NodeId>,
        /// How long the caller waited.
        after: Duration,
    },
    /// A [server](crate::server) started the call, and could not reply. The call may have changed the server's table.
    #[error(
        "the server failed while handling this call: {why}; check what it wrote before you retry",
        why = Escaped(.why)
    )]
    #[non_exhaustive]
    Failed {
        /// A description of the failure.
        why: String,
    },
}

impl MessageError {
    /// Names the missing disks in the error of a call that has waited in vain.
    pub(crate) fn blaming_disks(self, awaited: &AwaitedDisks) -> Self {
        let nodes = awaited.nodes.clone();
        match self {
            _ if nodes.is_empty() => self,
            Self::Timeout { after } => Self::AwaitsDisks { nodes, after, is_sent: true },
            Self::NoInstance { after, .. } => Self::AwaitsDisks { nodes, after, is_sent: false },
            other => other,
        }
    }

    /// Returns `true` if the message can be sent again without being processed twice: no receiver has started it, or
    /// ever will.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let result = cluster.on_node(cluster.node()).call::<_, u32>("no such handler", &7_u32).await;
    /// assert!(result.unwrap_err().is_safe_to_retry());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn is_safe_to_retry(&self) -> bool {
        match self {
            Self::NoSuchRole { .. }
            | Self::NoInstance { .. }
            | Self::NoMajority { .. }
            | Self::NoSuchNode { .. }
            | Self::NoSuchHandler { .. }
            | Self::NotReachable { .. }
            | Self::Full { .. }
            | Self::TooLarge { .. }
            | Self::NotUnderstood { .. }
            | Self::StateNotUnderstood { .. } => true,
            Self::Refused { .. }
            | Self::Failed { .. }
            | Self::Interrupted { .. }
            | Self::Timeout { .. }
            | Self::Gone(_)
            | Self::StateTooLarge { .. } => false,
            Self::AwaitsDisks { is_sent, .. } => !is_sent,
        }
    }
}

/// The error returned when a handler cannot be registered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HandlerError {
    /// The handler name is empty or too long.
    #[error("the handler name {handler:?} has {} bytes; use 1 to {MAX_HANDLER_NAME} bytes", handler.len())]
    Name {
        /// The rejected handler name.
        handler: String,
    },
    /// The node already has a handler with this name.
    #[error(
        "the handler {handler:?} is registered twice; give each handler a unique name, or remove the existing handler \
         first"
    )]
    Twice {
        /// The duplicate handler name.
        handler: String,
    },
    /// The handler was registered outside a tokio runtime.
    #[error("no tokio runtime is running on this thread; register the handler from within the node's runtime")]
    NoRuntime,
    /// This node has stopped or is shutting down.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// The error for a message that was not begun and is not sent again, from the reason of the last attempt.
/// `ended` is used only if this node is gone.
pub(super) fn undelivered_message_error(
    why: &UndeliveredReason,
    role: &str,
    node: &str,
    after: Duration,
    ended: Ended,
) -> MessageError {
    match why {
        UndeliveredReason::NoReceiver | UndeliveredReason::Ended => {
            MessageError::NoInstance { role: role.to_owned(), after }
        }
        UndeliveredReason::Full | UndeliveredReason::Overloaded => {
            MessageError::Full { to: format!("the role {role:?} on {node}") }
        }
        UndeliveredReason::NotReachable => MessageError::NotReachable { node: node.to_owned() },
        UndeliveredReason::TooLarge(bytes) => {
            MessageError::TooLarge { bytes: usize::try_from(*bytes).unwrap_or(usize::MAX), limit: MAX_BODY_BYTES }
        }
        UndeliveredReason::NotUnderstood(why) => MessageError::NotUnderstood { why: why.clone() },
        UndeliveredReason::Gone => MessageError::Gone(ended),
    }
}

/// The error of a call whose answer has another type.
const HOW_TO_KEEP_JOBS: &str = "start a worker, or register the queue on this node with `job_queue_without_handler`";

fn describe_missing_role(role: &str) -> String {
    match queue_of_shard(role) {
        Some(queue) => format!("no node has registered the queue {queue:?}; {HOW_TO_KEEP_JOBS}"),
        None => format!("the cluster has no role {role:?}; `Cluster::roles` lists the roles"),
    }
}

fn describe_missing_instance(role: &str, after: Duration) -> String {
    let text = format!(
        "no instance of the role {role:?} accepted the message within {after:?}; `Cluster::roles` shows what the role \
         is waiting for, and the doctor lists the nodes that are missing for a majority"
    );
    match queue_of_shard(role) {
        Some(queue) => {
            format!(
                "no shard owner is available for the queue {queue:?}; if no node has registered the queue, \
                 {HOW_TO_KEEP_JOBS} ({text})"
            )
        }
        None => text,
    }
}

pub(super) fn answer_not_understood(why: &str) -> MessageError {
    MessageError::Refused { why: format!("failed to deserialize the reply: {why}") }
}

/// Programs match on one variant for both, so only the limit tells a key from a message.
fn describe_too_large(bytes: usize, limit: usize) -> String {
    let (what, remedy) = if limit <= crate::store::MAX_KEY {
        ("entity key", "use a shorter key, such as a hash")
    } else {
        ("message", "send it in parts, or store it in a table")
    };
    format!("the {what} has {bytes} bytes, which exceeds the limit of {limit}; {remedy}")
}
