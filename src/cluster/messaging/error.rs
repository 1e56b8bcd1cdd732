//! Why a message has no answer, and what to do about it.

use std::time::Duration;

use super::packet::{MAX_BODY_BYTES, UndeliveredReason};
use crate::configuration::MAX_HANDLER_NAME;
use crate::driver::Ended;
use crate::engine::{AWAITED_DISKS_REMEDY, AwaitedDisks, format_node_name_list};
use crate::id::NodeId;
use crate::roles::queue_of_shard;
use crate::util::text::Escaped;

/// Why [`Mailbox::try_next`](crate::role::Mailbox::try_next) or
/// [`EntityMailbox::try_next`](crate::entity::EntityMailbox::try_next) returned no message.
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

/// Why a message was not answered, or not sent.
///
/// A message is *begun* once the role's mailbox has returned it, or once the handler was called. A message that was not
/// begun may be sent again without harm, see [`MessageError::is_safe_to_retry`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MessageError {
    /// The cluster has no role with this name. Not begun.
    #[error("{}", describe_missing_role(.role))]
    NoSuchRole {
        /// The name.
        role: String,
    },
    /// No instance of the role could take it in time. Not begun.
    #[error("{}", describe_missing_instance(.role, *.after))]
    NoInstance {
        /// The role.
        role: String,
        /// How long the caller waited; zero for a cast.
        after: Duration,
    },
    /// No living member has this name. Not begun.
    #[error(
        "no active member is named \"{node}\"; `Cluster::members` lists the members",
        node = Escaped(.node)
    )]
    NoSuchNode {
        /// The name.
        node: NodeId,
    },
    /// The node has no handler with this name. Not begun.
    #[error(
        "node {node} has no handler {handler:?}; register it there with `Builder::handler` or `Cluster::add_handler`",
        node = Escaped(.node)
    )]
    NoSuchHandler {
        /// The node.
        node: NodeId,
        /// The name.
        handler: String,
    },
    /// The node cannot be reached, neither directly nor over another member. Not begun.
    #[error(
        "{node} cannot be reached, either directly or through another member; try again, or check that its TCP port is \
         open",
        node = Escaped(.node)
    )]
    NotReachable {
        /// The node, by name or by replica.
        node: String,
    },
    /// Too many messages wait already: in the mailbox of the role or handler, or on the way to its node. Not begun.
    ///
    /// An [overloaded](crate::error#overload) mailbox also refuses the calls that it would answer too late.
    #[error("too many messages are queued for {to}; send fewer at once, or try again later", to = Escaped(.to))]
    Full {
        /// The receiver.
        to: String,
    },
    /// The message is larger than a frame holds, or an entity key is too long. Not begun.
    #[error("{}", describe_too_large(*.bytes, *.limit))]
    TooLarge {
        /// Its size in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The message has another type than the receiver expects, or it exceeds the
    /// [limits of the encoding](super::RoleProtocol#limits). Not begun.
    #[error(
        "failed to serialize or deserialize the message: {why}; use the same types on both ends, or the \
         self-describing encoding (`.named()`), within the limits documented on `RoleProtocol`",
        why = Escaped(.why)
    )]
    NotUnderstood {
        /// What is wrong, in words.
        why: String,
    },
    /// The receiver refused to answer, or dropped the call without an answer. The call was begun.
    #[error("refused: {why}", why = Escaped(.why))]
    Refused {
        /// The reason that it gave.
        why: String,
    },
    /// The connection, the node or the relaying member failed after the message was sent. The message may have been
    /// processed.
    #[error(
        "the connection to {node} was lost before the reply arrived; the call may have been executed",
        node = Escaped(.node)
    )]
    Interrupted {
        /// The node, by name or by replica.
        node: String,
    },
    /// No answer came in time. A call that was not begun by then will not be begun, if the receiver learns in time that
    /// the caller no longer waits.
    #[error("the call timed out after {after:?} and may still execute; raise the timeout")]
    Timeout {
        /// The timeout.
        after: Duration,
    },
    /// This node does not run any more. Messages that were under way may have been processed.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
    /// The stored state of a [saved entity](crate::entity) does not decode as its type. The state is left as it is. Not
    /// begun.
    #[error(
        "failed to deserialize the entity's saved state: {why}; add `#[serde(default)]` to new fields, or fix the \
         state with `unisono set`",
        why = Escaped(.why)
    )]
    StateNotUnderstood {
        /// What is wrong, in words.
        why: String,
    },
    /// The call would have made the state of a [saved entity](crate::entity) too large. The former state stays.
    #[error(
        "the entity's state would have {bytes} bytes, which exceeds the limit of {limit}; split it across several \
         entities"
    )]
    StateTooLarge {
        /// Its size in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// No answer came in time, because the cluster [waits for disks](crate::guide#avoiding-divergent-histories) after a
    /// full-cluster restart.
    #[error(
        "the call timed out after {after:?}, because after a full-cluster restart the cluster is waiting for the disks \
         of {}; {AWAITED_DISKS_REMEDY}",
        Escaped(format_node_name_list(.nodes))
    )]
    #[non_exhaustive]
    AwaitsDisks {
        /// The nodes that are missing.
        nodes: Vec<NodeId>,
        /// The timeout.
        after: Duration,
        /// Whether a host has the call. As after a [`Timeout`](Self::Timeout), it may then be carried out.
        is_sent: bool,
    },
    /// The saved entity or queue needs a majority, and too many voters are missing. Not begun.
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

    /// Whether the message may be sent again without harm: it is certain that no receiver has begun it, or ever will.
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
            | Self::Interrupted { .. }
            | Self::Timeout { .. }
            | Self::Gone(_)
            | Self::StateTooLarge { .. } => false,
            Self::AwaitsDisks { is_sent, .. } => !is_sent,
        }
    }
}

/// Why a handler was not registered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HandlerError {
    /// The name is empty or too long.
    #[error("the handler name {handler:?} has {} bytes; use 1 to {MAX_HANDLER_NAME} bytes", handler.len())]
    Name {
        /// The name.
        handler: String,
    },
    /// The node has a handler with this name already.
    #[error(
        "the handler {handler:?} is registered twice; give each handler a unique name, or remove the existing handler \
         first"
    )]
    Twice {
        /// The name.
        handler: String,
    },
    /// There is no tokio runtime.
    #[error("no tokio runtime is running on this thread; register the handler from within the node's runtime")]
    NoRuntime,
    /// The node does not run any more.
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
