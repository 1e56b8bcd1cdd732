//! Inputs of an engine: everything that the driver reports and the application asks for.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::encryption::KeyId;
use crate::engine::{AppMessage, DiskInput, ImportBatch, LookupProgress};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{RoleReport, RoleSpec};

/// Identifies one of a node's TCP connections.
///
/// Outgoing connections have even ids, which the protocol state machine assigns. Incoming connections have odd ids,
/// which the I/O driver assigns. Ids are never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct StreamId(pub u64);

/// How long a frame takes before the driver first reports [`Input::FrameProgress`], and the pause between two reports.
pub(crate) const FRAME_PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// Application tests do not need this type: it is a low-level input to a node's [`Engine`](crate::engine::Engine), such
/// as a received datagram or an expired timer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Input {
    /// A UDP datagram arrived on the node's socket.
    Datagram {
        /// The source address of the packet.
        from: SocketAddr,
        /// The datagram's contents, including the protocol header.
        bytes: Bytes,
    },
    /// The node now listens on a new address, because its host lost the old one. All the node's TCP connections are
    /// closed.
    #[non_exhaustive]
    Moved {
        /// The new address.
        address: SocketAddr,
    },
    /// A strategy found an address at which a member may listen. The driver reports it each time it is found.
    Discovered {
        /// The advertised address of the node.
        address: SocketAddr,
    },
    /// A beacon of a node of this cluster arrived. The driver reports each one.
    Beacon {
        /// The advertised address of the node.
        address: SocketAddr,
        /// The replica that sent it.
        replica: ReplicaId,
    },
    /// A discovery strategy found a node of another cluster. The node emits at most one event per hour for each such
    /// cluster.
    #[non_exhaustive]
    ForeignBeacon {
        /// The advertised address of the discovered node.
        address: SocketAddr,
        /// The hash of the other cluster's name.
        cluster: u64,
    },
    /// A peer opened a stream to this node.
    Accepted {
        /// Its number, odd.
        stream: StreamId,
        /// The source address. Its port does not identify the peer.
        from: SocketAddr,
    },
    /// A stream that [`Output::Connect`](crate::engine::Output::Connect) asked for is open.
    Connected {
        /// Its number.
        stream: StreamId,
    },
    /// A stream that [`Output::Connect`](crate::engine::Output::Connect) asked for could not be opened.
    ConnectFailed {
        /// Its number.
        stream: StreamId,
        /// Whether the host refused the connection, because no process listens at that port.
        /// `false` after silence or without a route.
        refused: bool,
    },
    /// A complete frame arrived on a TCP connection.
    Frame {
        /// The TCP connection.
        stream: StreamId,
        /// The frame's contents, without the length prefix.
        bytes: Bytes,
    },
    /// The operating system accepted a TCP frame that the node sent, so the node may send another frame.
    Flushed {
        /// The TCP connection.
        stream: StreamId,
    },
    /// A stream ended, cleanly or not. No further input concerns it.
    Closed {
        /// The stream.
        stream: StreamId,
    },
    /// The operating system reports that datagrams to this address do not arrive.
    Unreachable {
        /// The address.
        to: SocketAddr,
    },
    /// The application has written to the node's store since the last input.
    StoreChanged,
    /// The node's next timer is due: the deadline that `poll_timeout` returned has been reached.
    Deadline,
    /// A report about the task of a role.
    Role(RoleReport),
    /// A request of the application.
    Command(Command),
    /// Application messages to other members, in order.
    Messaging(Vec<AppMessage>),
    /// The runtime of the application stopped responding, or responds again. Roles run on it.
    Application(AppHealth),
    /// The random number that [`Output::RequestRandomNumber`](crate::engine::Output::RequestRandomNumber) asked for.
    RandomNumber(u64),
    /// The encryption layer reports that another process claims to have no cluster key in common with this node.
    #[non_exhaustive]
    KeyRefused {
        /// The address of the other process.
        address: SocketAddr,
        /// The ids of this node's cluster keys.
        keys: Vec<KeyId>,
    },
    /// The lookups have made progress. The driver has reported the addresses that they found before.
    Lookups(LookupProgress),
    /// A part of the content of the data directory.
    Disk(DiskInput),
    /// More bytes of a slow frame were read or written.
    FrameProgress {
        /// The stream.
        stream: StreamId,
    },
}

/// Whether the runtime of the application responds, if the node does not run on that runtime itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub enum AppHealth {
    /// It responds.
    #[default]
    #[serde(rename = "Turns")]
    Responsive,
    /// It has not responded for some seconds: the node gets no more roles.
    Stalled,
    /// It has not responded for the stall timeout: other members take over its roles.
    Hung,
}

/// Identifies an application request to a node's protocol state machine. The reply carries the same id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RequestId(pub u64);

/// A request of the application. [`Output::Reply`](crate::engine::Output::Reply) carries the same `request`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Wait until this node has converged with its view: membership, tables and assignments.
    AwaitConverged {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Wait until all members of the view agree and hold the same tables. The state of roles does not matter.
    AwaitTables {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Wait until other members hold what this node wrote.
    WaitReplicated {
        /// The number that the reply carries.
        request: RequestId,
        /// The number of writes of this node that they must hold: those made before the wait.
        until: u64,
        /// The members that must hold them.
        who: crate::engine::ReplicateTo,
    },
    /// Return the counters of this node.
    Stats {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Drop a waiting request: the caller no longer waits for the reply.
    Forget {
        /// The number of that request.
        request: RequestId,
    },
    /// Replace all timers. They must be [valid](crate::engine::Timing::validate), or they are refused.
    SetTiming {
        /// The number that the reply carries.
        request: RequestId,
        /// All timers.
        timing: Box<crate::engine::Timing>,
    },
    /// Evict a Down node that will not come back.
    Evict {
        /// The number that the reply carries.
        request: RequestId,
        /// The node.
        node: NodeId,
    },
    /// Leave the cluster cleanly: hand over the roles, then wait until another member holds every write of this node.
    Leave {
        /// The number that the reply carries.
        request: RequestId,
        /// The timeout of the handover, in milliseconds. The time that role tasks take to end does not count.
        timeout_ms: u64,
        /// The stop grace of roles whose spec sets none, in milliseconds.
        stop_grace_ms: u64,
        /// The limit for the whole leave, in milliseconds from now. Tasks that have not ended are
        /// aborted in time for it.
        deadline_ms: Option<u64>,
    },
    /// Ask the cluster to run a role. The spec replaces the former one of the same name.
    AddRole {
        /// The number that the reply carries.
        request: RequestId,
        /// The spec. It must be [valid](RoleSpec::validate), or it is refused.
        spec: Box<RoleSpec>,
    },
    /// Ask the cluster to stop running a role.
    RemoveRole {
        /// The number that the reply carries.
        request: RequestId,
        /// Its name.
        role: String,
    },
    /// Remove all rows of the shards of an entity type, so that any node may declare it again.
    RemoveEntityType {
        /// The number that the reply carries.
        request: RequestId,
        /// Its name.
        entity: String,
    },
    /// Explain the placement of a role.
    Explain {
        /// The number that the reply carries.
        request: RequestId,
        /// The name of the role.
        role: String,
    },
    /// Return a copy of the assignment input. The caller tries changes out on it, which takes too long for the engine.
    WhatIf {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Return which keys the members hold.
    Keys {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Return the measurements of this node.
    #[serde(rename = "Vitals")]
    EngineMetrics {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Probe the paths to the members, and to the addresses that discovery finds.
    Examine {
        /// The number that the reply carries.
        request: RequestId,
        /// Whether the caller broadcasts beacons of a doctor meanwhile.
        beacons: bool,
    },
    /// Measure the round trip between two members.
    RoundTrip {
        /// The number that the reply carries.
        request: RequestId,
        /// The member that measures.
        from: ReplicaId,
        /// The member that answers.
        to: ReplicaId,
    },
    /// Merge rows of a backup.
    Import {
        /// The number that the reply carries.
        request: RequestId,
        /// The rows.
        rows: ImportBatch,
    },
    /// Return the problems that last, and that the status does not show.
    Problems {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Wait for the verdict of the other members on a term of this node.
    AskWitnesses {
        /// The number that the reply carries.
        request: RequestId,
        /// The role and its token.
        term: crate::engine::Term,
        /// What is asked for.
        goal: crate::engine::WitnessGoal,
        /// How many members must confirm.
        quorum: crate::engine::Quorum,
        /// If a copy is granted, the engine has sent these.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        replies: Vec<crate::engine::PendingReply>,
    },
    /// The disk of this node holds up a type of saved entities or a kind of servers, or no longer does.
    SetDiskHealth {
        /// The number that the reply carries.
        request: RequestId,
        /// Its name: see `roles/disk_waiters.rs`.
        entity: String,
        /// Whether the disk works.
        works: bool,
    },
    /// Delete all rows of a role, so that the configurations apply.
    ResetRole {
        /// The number that the reply carries.
        request: RequestId,
        /// Its name.
        role: String,
    },
    /// Return the specs that `declarative_roles` is about to replace or remove, as a problem.
    PendingRollbacks {
        /// The number that the reply carries.
        request: RequestId,
    },
    /// Pin an instance of this node until the request is forgotten.
    Pin {
        /// The number that the reply carries.
        request: RequestId,
        /// Its role.
        role: String,
        /// The id under which its task was started.
        started: crate::roles::InstanceId,
    },
    /// Cordon this node, or uncordon it.
    SetCordoned {
        /// The number that the reply carries.
        request: RequestId,
        /// Whether it is cordoned from now on.
        cordoned: bool,
    },
    /// Answer with `Done` once other members hold some writes of this node.
    ConfirmWrites {
        /// The number that the reply carries.
        request: RequestId,
        /// The writes, and what waits for them.
        confirmation: Box<crate::engine::ConfirmationRequest>,
    },
}

/// Which members must acknowledge this node's writes before a wait for replication completes.
#[doc(alias = "write_concern")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum ReplicateTo {
    /// Every other member that is in the view when the wait starts. The wait skips members that go Down or leave in the
    /// meantime, and its result names them.
    All,
    /// Any other members, as long as at least this many acknowledge the writes.
    Count(usize),
}
