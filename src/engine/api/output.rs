//! Outputs of an engine: everything that it asks of its driver.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;

use crate::engine::{Blocker, Event, MessageEvent, RequestId, Status, StreamId};
use crate::id::{NodeId, ReplicaId};
use crate::membership::TimingError;
use crate::roles::{FencingToken, InstanceId, RoleChange, RoleSpecError, RoleStart};
use crate::util::text::Escaped;

/// An output of the engine, for the driver to carry out.
///
/// The driver carries out the outputs in order. None of them may block.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub enum Output {
    /// Send a datagram from the node's own socket. May be lost.
    #[non_exhaustive]
    Datagram {
        /// The destination.
        to: SocketAddr,
        /// The bytes, the envelope included; at most [`wire::MAX_DATAGRAM_BYTES`](crate::wire::MAX_DATAGRAM_BYTES).
        bytes: Bytes,
    },
    /// Open a stream; answered by `Connected` or `ConnectFailed`.
    #[non_exhaustive]
    Connect {
        /// Its number, even.
        stream: StreamId,
        /// The destination.
        to: SocketAddr,
    },
    /// Send a frame; answered by `Flushed` once the operating system has accepted it.
    #[non_exhaustive]
    Frame {
        /// The stream.
        stream: StreamId,
        /// The frame, without a length prefix; at most [`wire::MAX_FRAME_BYTES`](crate::wire::MAX_FRAME_BYTES).
        bytes: Bytes,
    },
    /// Close a stream after its last frame was sent. No `Closed` follows.
    #[non_exhaustive]
    Close {
        /// The stream.
        stream: StreamId,
    },
    /// Start the task of a role on this node.
    #[doc(hidden)]
    StartRole(RoleStart),
    /// Ask the task of a role to end, and abort it when its stop grace is over.
    #[non_exhaustive]
    StopRole {
        /// The role.
        role: String,
        /// The instance.
        started: InstanceId,
        /// Whether a busy task may decline. A driver is free to ignore this.
        #[doc(hidden)]
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        may_decline: bool,
    },
    /// Give the task of a role its new fencing token.
    #[non_exhaustive]
    RaiseToken {
        /// The role.
        role: String,
        /// The instance.
        started: InstanceId,
        /// The token.
        token: FencingToken,
    },
    /// Abort the task of a role now, before its stop grace is over. The task was asked to end before.
    #[non_exhaustive]
    AbortRole {
        /// The role.
        role: String,
        /// The instance.
        started: InstanceId,
    },
    /// The status of the cluster, as this node sees it, has changed.
    Status(Arc<Status>),
    /// An event for the application.
    Event(Event),
    /// Application messages arrived, were returned, or may be lost.
    #[doc(hidden)]
    Messaging(MessageEvent),
    /// The answer to a command.
    #[non_exhaustive]
    Reply {
        /// The number of the request.
        request: RequestId,
        /// The result.
        reply: Reply,
    },
    /// The engine knows what a stream is for. Before, the driver takes only short frames from the other end, and may
    /// close a stream that it accepted to make room for others. Repeated if more is known.
    #[non_exhaustive]
    Peer {
        /// The stream.
        stream: StreamId,
        /// The member of the roster that the other end says it is.
        member: Option<ReplicaId>,
        /// Whether frames of up to [`wire::MAX_FRAME_BYTES`](crate::wire::MAX_FRAME_BYTES) may arrive. Otherwise none
        /// is longer than [`wire::MAX_CONTROL_FRAME_BYTES`](crate::wire::MAX_CONTROL_FRAME_BYTES).
        long_frames: bool,
    },
    /// Draw a random number from the operating system; answered by `RandomNumber`. Without an answer, the engine asks
    /// again.
    RequestRandomNumber,
}

/// Rows that left the cluster together with a node: no other member is known to hold them.
#[doc(alias = "unreplicated_rows")]
#[derive(Clone, PartialEq, Eq, Default, Serialize)]
#[non_exhaustive]
pub struct Unsaved {
    /// Number of rows.
    pub rows: u64,
    /// Names of the first 1,000 rows, as `table/key`. A key is shown as its encoded bytes.
    pub names: Vec<String>,
}

impl Unsaved {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }
}

/// Same as [`Display`](std::fmt::Display): Rust prints `Debug` when `main` returns an error.
impl std::fmt::Debug for Unsaved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Unsaved({self})")
    }
}

/// The number of rows, and the names of the first few.
impl std::fmt::Display for Unsaved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const MAX_SHOWN_ROWS: usize = 5;
        let rows = if self.rows == 1 { "row" } else { "rows" };
        write!(f, "{} {rows}", self.rows)?;
        if !self.names.is_empty() {
            let more = if self.names.len() > MAX_SHOWN_ROWS { ", …" } else { "" };
            write!(f, " ({}{more})", Escaped(self.names[..self.names.len().min(MAX_SHOWN_ROWS)].join(", ")))?;
        }
        Ok(())
    }
}

/// The answer to a [`Command`](crate::engine::Command).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub enum Reply {
    /// The node has converged.
    Converged,
    /// The wait is not over, for this reason. Sent again whenever the reason changes.
    Waiting(Blocker),
    /// The requested members hold the writes, except for these, which went Down or left.
    #[non_exhaustive]
    ReplicateTo {
        /// The members that are no longer waited for.
        gone: Vec<NodeId>,
    },
    /// The counters.
    Stats(Box<crate::engine::EngineStats>),
    /// The command was carried out.
    Done,
    /// The role was added or removed, with this effect.
    Role(Box<RoleChange>),
    /// The command was refused, for this reason.
    Denied(Denial),
    /// This node left. Another member holds all its writes.
    Left,
    /// This node left as the last one, or all other members leave too. These rows leave with it.
    LeftLast(Unsaved),
    /// This node left although no other member is known to hold these rows of its own. Other members stay.
    LeftWithUnsaved(Unsaved),
    /// This node left, and had to abort tasks of roles.
    #[non_exhaustive]
    LeftWithAborted {
        /// The roles, and how long each task had to end.
        aborted: Vec<(String, Duration)>,
        /// Rows of this node that no other member is known to hold.
        unsaved: Unsaved,
    },
    /// Explains the placement of the role; `None` if no role of that name was requested.
    Explained(Option<Box<crate::roles::Explanation>>),
    /// A copy of the assignment input.
    #[doc(hidden)]
    PlacementInput(Box<crate::roles::OwnedPlacementInput>),
    /// The other members that are not Down. The encryption layer adds their keys.
    Keys(Vec<crate::engine::MemberKeys>),
    /// The measurements.
    #[doc(hidden)]
    EngineMetrics(Box<crate::engine::EngineMetrics>),
    /// What the probes have shown. The encryption layer adds what it has seen.
    #[doc(hidden)]
    Examined(Box<crate::engine::ProbeReport>),
    /// The shortest round trip; `None` if none was reported in time.
    RoundTrip(Option<Duration>),
    /// What became of the rows of a backup.
    Imported(crate::store::ImportCounts),
    /// The problems that last, each as the event that reports it.
    #[doc(hidden)]
    Problems(Vec<Event>),
    /// What the witnesses say.
    #[doc(hidden)]
    Verdict(crate::engine::Verdict),
    /// The instance is pinned. Like `Waiting`, this leaves the request open.
    #[doc(hidden)]
    Pinned,
}

impl Reply {
    /// Whether the node has left.
    pub(crate) fn is_leave_result(&self) -> bool {
        matches!(self, Self::Left | Self::LeftLast(_) | Self::LeftWithUnsaved(_) | Self::LeftWithAborted { .. })
    }

    /// The rows that left the cluster together with the node, if it has left.
    pub fn unsaved(&self) -> Option<&Unsaved> {
        match self {
            Self::LeftLast(unsaved) | Self::LeftWithUnsaved(unsaved) | Self::LeftWithAborted { unsaved, .. } => {
                Some(unsaved)
            }
            _ => None,
        }
    }
}

/// Why a command was refused. Nothing was changed.
#[doc(alias = "rejection")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[non_exhaustive]
pub enum Denial {
    /// The timers contradict each other.
    #[error(transparent)]
    Timing(#[from] TimingError),
    /// This node belongs to no cluster yet.
    #[error("this node is not ready yet; await `Cluster::wait_ready` first")]
    NotReady,
    /// No node of that name belongs to the cluster.
    #[error("no node named {} belongs to the cluster; `Cluster::members` lists the names", Escaped(.0))]
    Unknown(NodeId),
    /// The node is not Down.
    #[error("node {} is not Down; shut it down gracefully, or stop its process first", Escaped(.0))]
    Lives(NodeId),
    /// The spec of the role is invalid, or there are too many roles.
    #[error(transparent)]
    Role(RoleSpecError),
    /// A spec or a removal of the role with a higher revision is in force.
    #[error(
        "the role {role:?} was last set or removed with revision {standing}; use at least that revision instead of \
         {revision}"
    )]
    OlderRole {
        /// The role.
        role: String,
        /// The revision that was refused.
        revision: u64,
        /// The revision in force.
        standing: u64,
    },
    /// This node is leaving the cluster.
    #[error("this node is leaving the cluster; send the request to another node")]
    Leaving,
    /// This member has registered the entity type.
    #[error("node {} still has this entity type registered; remove the type from all programs first", Escaped(.0))]
    StillHosted(NodeId),
}
