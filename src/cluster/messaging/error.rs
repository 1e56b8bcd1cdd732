//! Why a message has no answer, and what to do about it.

use std::time::Duration;

use super::packet::{MAX_BODY_BYTES, UndeliveredReason};
use crate::configuration::MAX_HANDLER_NAME;
use crate::driver::Ended;
use crate::engine::{AWAITED_DISKS_REMEDY, AwaitedDisks, format_node_name_list};
use crate::id::NodeId;
use crate::roles::queue_of_shard;
use crate::util::text::Escaped;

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
        "no node \"{node}\" takes part in the cluster now; `Cluster::members` has the names",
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
        "{node} cannot be reached, nor does another member reach it; try again, or check that its TCP port is open",
        node = Escaped(.node)
    )]
    NotReachable {
        /// The node, by name or by replica.
        node: String,
    },
    /// Too many messages wait already: in the mailbox of the role or handler, or on the way to its node. Not begun.
    ///
    /// An [overloaded](crate::error#overload) mailbox also refuses the calls that it would answer too late.
    #[error("too many messages wait for {to} already; send fewer at once, or try again later", to = Escaped(.to))]
    Full {
        /// The receiver.
        to: String,
    },
    /// The message is larger than a frame holds. Not begun.
    #[error("the message has {bytes} bytes, and no more than {limit} fit; send it in parts, or put it into a table")]
    TooLarge {
        /// Its size in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// The message has another type than the receiver expects, or it exceeds the
    /// [limits of the encoding](super::RoleProtocol#limits). Not begun.
    #[error(
        "not understood: {why}; use the same types on both ends, or give them names, \
         within the limits that `RoleProtocol` states",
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
        "the connection to {node} broke before the answer came, and the call may have been carried out",
        node = Escaped(.node)
    )]
    Interrupted {
        /// The node, by name or by replica.
        node: String,
    },
    /// No answer came in time. A call that was not begun by then will not be begun, if the receiver learns in time that
    /// the caller no longer waits.
    #[error("no answer within {after:?}, and the call may be carried out all the same; wait longer")]
    Timeout {
        /// The timeout.
        after: Duration,
    },
    /// This node does not run any more. Messages that were under way may have been processed.
    #[error("this node does not run any more, or is leaving: {0}; use another node")]
    Gone(Ended),
    /// The stored state of a [saved entity](crate::entity) does not decode as its type. The state is left as it is. Not
    /// begun.
    #[error(
        "the saved state is not understood: {why}; give new fields `#[serde(default)]`, or use `unisono set`",
        why = Escaped(.why)
    )]
    StateNotUnderstood {
        /// What is wrong, in words.
        why: String,
    },
    /// The call would have made the state of a [saved entity](crate::entity) too large. The former state stays.
    #[error("the state would have {bytes} bytes, and no more than {limit} fit; spread it over several entities")]
    StateTooLarge {
        /// Its size in bytes.
        bytes: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// No answer came in time, because the cluster [waits for disks](crate::guide#one-history) after a stop of all.
    #[error(
        "no answer within {after:?}, because the cluster waits for the disks of {}; {AWAITED_DISKS_REMEDY}",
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
        "not begun within {after:?}, because there is no majority without {}; {AWAITED_DISKS_REMEDY}",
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
    #[error("the name {handler:?} has {} bytes; give it 1 to {MAX_HANDLER_NAME}", handler.len())]
    Name {
        /// The name.
        handler: String,
    },
    /// The node has a handler with this name already.
    #[error("{handler:?} is registered twice; give each handler a name of its own, or remove the other one before")]
    Twice {
        /// The name.
        handler: String,
    },
    /// There is no tokio runtime.
    #[error("no tokio runtime is running here; register it from within the one that the node runs on")]
    NoRuntime,
    /// The node does not run any more.
    #[error("this node does not run any more, or is leaving: {0}; use another node")]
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
const HOW_TO_KEEP_JOBS: &str = "start a worker, or register the queue here with `job_queue_without_handler`";

fn describe_missing_role(role: &str) -> String {
    match queue_of_shard(role) {
        Some(queue) => format!("no node has registered the queue {queue:?}; {HOW_TO_KEEP_JOBS}"),
        None => format!("the cluster has no role {role:?}; `Cluster::roles` has the names"),
    }
}

fn describe_missing_instance(role: &str, after: Duration) -> String {
    let text = format!(
        "no instance of the role {role:?} took this within {after:?}; `Cluster::roles` tells what it waits for, and \
         the doctor names the nodes that a majority lacks"
    );
    match queue_of_shard(role) {
        Some(queue) => {
            format!("no node keeps the queue {queue:?} now; if none has registered it, {HOW_TO_KEEP_JOBS} ({text})")
        }
        None => text,
    }
}

pub(super) fn answer_not_understood(why: &str) -> MessageError {
    MessageError::Refused { why: format!("the answer is not understood: {why}") }
}
