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

/// Application tests do not need this type: it is a low-level action that a node's [`Engine`](crate::engine::Engine)
/// requests from its I/O driver, such as sending a datagram.
///
/// The driver executes the outputs in the order of their emission, and must not block on any of them.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub enum Output {
    /// Send a UDP datagram from the node's socket. The datagram may be lost.
    #[non_exhaustive]
    Datagram {
        /// The destination address.
        to: SocketAddr,
        /// The datagram's contents, including the protocol header; at most
        /// [`wire::MAX_DATAGRAM_BYTES`](crate::wire::MAX_DATAGRAM_BYTES).
        bytes: Bytes,
    },
    /// Open a TCP connection. The driver answers with the input `Connected` or `ConnectFailed`.
    #[non_exhaustive]
    Connect {
        /// The id of the new connection, which is even.
        stream: StreamId,
        /// The destination address.
        to: SocketAddr,
    },
    /// Send a frame on a TCP connection. The driver answers with the input `Flushed` once the operating system has
    /// accepted the frame.
    #[non_exhaustive]
    Frame {
        /// The TCP connection.
        stream: StreamId,
        /// The frame, without a length prefix; at most [`wire::MAX_FRAME_BYTES`](crate::wire::MAX_FRAME_BYTES).
        bytes: Bytes,
    },
    /// Close a TCP connection after its last frame has been sent. The driver does not answer with a `Closed` input.
    #[non_exhaustive]
    Close {
        /// The TCP connection.
        stream: StreamId,
    },
    /// Start the task of a role on this node.
    StartRole(RoleStart),
    /// Ask a role's task to stop, and abort the task when its shutdown grace period expires.
    #[non_exhaustive]
    StopRole {
        /// The role name.
        role: String,
        /// The role instance.
        started: InstanceId,
        /// Whether a busy task may decline. A driver is free to ignore this.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        may_decline: bool,
    },
    /// Give a role's task a higher fencing token.
    #[non_exhaustive]
    RaiseToken {
        /// The role name.
        role: String,
        /// The role instance.
        started: InstanceId,
        /// The new fencing token.
        token: FencingToken,
    },
    /// Abort a role's task immediately, before its shutdown grace period expires. The task has already been asked to
    /// stop.
    #[non_exhaustive]
    AbortRole {
        /// The role name.
        role: String,
        /// The role instance.
        started: InstanceId,
    },
    /// The status of the cluster, as this node sees it, has changed.
    Status(Arc<Status>),
    /// An event for the application.
    Event(Event),
    /// Application messages arrived, were returned, or may be lost.
    Messaging(MessageEvent),
    /// The reply to an application request.
    #[non_exhaustive]
    Reply {
        /// The id of the request.
        request: RequestId,
        /// The result of the request.
        reply: Reply,
    },
    /// Tells the I/O driver which member a TCP connection's peer claims to be, and whether to accept long frames from
    /// it. The output is repeated when the node learns more.
    ///
    /// Until this output, the driver accepts only short frames on the connection, and may close an incoming connection
    /// to make room for others.
    #[non_exhaustive]
    Peer {
        /// The TCP connection.
        stream: StreamId,
        /// The roster member that the remote peer claims to be.
        member: Option<ReplicaId>,
        /// Whether frames of up to [`wire::MAX_FRAME_BYTES`](crate::wire::MAX_FRAME_BYTES) may arrive. If false, the
        /// limit is [`wire::MAX_CONTROL_FRAME_BYTES`](crate::wire::MAX_CONTROL_FRAME_BYTES).
        long_frames: bool,
    },
    /// Get a random number from the operating system. The driver answers with the input `RandomNumber`; otherwise the
    /// node asks again.
    RequestRandomNumber,
}

/// The rows that may be lost because a node left the cluster before any other member was known to hold them.
#[doc(alias = "unreplicated_rows")]
#[derive(Clone, PartialEq, Eq, Default, Serialize)]
#[non_exhaustive]
pub struct Unsaved {
    /// The number of unreplicated rows.
    pub rows: u64,
    /// The names of the first 1,000 unreplicated rows, as `table/key`. A key is shown as its encoded bytes.
    pub names: Vec<String>,
}

impl Unsaved {
    /// Returns `true` if there are no unreplicated rows.
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    pub(crate) fn add(&mut self, row: &crate::store::Row) {
        const MAX_NAMED_ROWS: usize = 1_000;
        self.rows += 1;
        if self.names.len() < MAX_NAMED_ROWS {
            self.names.push(format!("{}/{}", row.table.as_str(), row.key.escape_ascii()));
        }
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

/// The reply of a node's protocol state machine to an application request ([`Command`](crate::engine::Command)).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub enum Reply {
    /// The wait for convergence is over: the members agree on the view, the tables and role placement.
    Converged,
    /// The request is still waiting, for the given reason. The node sends this reply again whenever the reason changes.
    Waiting(Blocker),
    /// The members that a request for replication named have acknowledged this node's earlier writes, except for those
    /// that went Down or left.
    #[non_exhaustive]
    ReplicateTo {
        /// The members that went Down or left during the wait.
        gone: Vec<NodeId>,
    },
    /// The node's protocol counters.
    Stats(Box<crate::engine::EngineStats>),
    /// The command was executed.
    Done,
    /// A role was added or removed, with the given effect.
    Role(Box<RoleChange>),
    /// The command was rejected, for the given reason.
    Denied(Denial),
    /// This node left the cluster, and staying members or its disk hold all its rows.
    Left,
    /// This node left as the last member, or all other members are leaving too. No remaining member holds the given
    /// rows.
    LeftLast(Unsaved),
    /// This node left while other members remain, but none of them is known to hold the given rows.
    LeftWithUnsaved(Unsaved),
    /// This node left the cluster, and had to abort role tasks that did not stop in time.
    #[non_exhaustive]
    LeftWithAborted {
        /// The name of each aborted role, and how long its task was given to stop.
        aborted: Vec<(String, Duration)>,
        /// The rows that no other member is known to hold.
        unsaved: Unsaved,
    },
    /// The explanation of a role's placement, or `None` if no role with that name is declared.
    Explained(Option<Box<crate::roles::Explanation>>),
    /// A copy of the assignment input.
    PlacementInput(Box<crate::roles::OwnedPlacementInput>),
    /// The cluster key ids of each other member that is not Down. The encryption layer fills in the ids.
    Keys(Vec<crate::engine::MemberKeys>),
    /// The measurements.
    EngineMetrics(Box<crate::engine::EngineMetrics>),
    /// What the probes have shown. The encryption layer adds what it has seen.
    Examined(Box<crate::engine::ProbeReport>),
    /// The shortest measured round-trip time between two members, or `None` if no measurement arrived in time.
    RoundTrip(Option<Duration>),
    /// The row counts that resulted from importing a backup.
    Imported(crate::store::ImportCounts),
    /// The problems that last, each as the event that reports it.
    Problems(Vec<Event>),
    /// What the witnesses say.
    Verdict(crate::engine::Verdict),
    /// The instance is pinned. Like `Waiting`, this leaves the request open.
    Pinned,
}

impl Reply {
    /// Whether the node has left.
    pub(crate) fn is_leave_result(&self) -> bool {
        matches!(self, Self::Left | Self::LeftLast(_) | Self::LeftWithUnsaved(_) | Self::LeftWithAborted { .. })
    }

    /// Returns the unreplicated rows of a node that has left. Returns `None` for [`Reply::Left`], and for replies to
    /// other requests.
    pub fn unsaved(&self) -> Option<&Unsaved> {
        match self {
            Self::LeftLast(unsaved) | Self::LeftWithUnsaved(unsaved) | Self::LeftWithAborted { unsaved, .. } => {
                Some(unsaved)
            }
            _ => None,
        }
    }
}

/// Why a node rejected a command. A rejected command changes nothing.
#[doc(alias = "rejection")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[non_exhaustive]
pub enum Denial {
    /// The timing settings are inconsistent.
    #[error(transparent)]
    Timing(#[from] TimingError),
    /// This node does not belong to a cluster yet.
    #[error("this node is not ready yet; await `Cluster::wait_ready` first")]
    NotReady,
    /// No node with this name belongs to the cluster.
    #[error("no node named {} belongs to the cluster; `Cluster::members` lists the names", Escaped(.0))]
    Unknown(NodeId),
    /// The command requires a Down node, but the named node is not Down.
    #[error("node {} is not Down; shut it down gracefully, or stop its process first", Escaped(.0))]
    Lives(NodeId),
    /// The role spec is invalid, or the cluster has too many roles.
    #[error(transparent)]
    Role(RoleSpecError),
    /// The role was already set or removed with a higher revision.
    #[error(
        "the role {role:?} was last set or removed with revision {standing}; use at least that revision instead of \
         {revision}"
    )]
    OlderRole {
        /// The role name.
        role: String,
        /// The rejected revision.
        revision: u64,
        /// The role's effective revision.
        standing: u64,
    },
    /// This node is leaving the cluster.
    #[error("this node is leaving the cluster; send the request to another node")]
    Leaving,
    /// The entity type cannot be removed, because the named member still has it registered.
    #[error("node {} still has this entity type registered; remove the type from all programs first", Escaped(.0))]
    StillHosted(NodeId),
}
