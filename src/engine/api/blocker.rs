//! What a caller still waits for, as types. `blocker_text` has the sentences.
//!
//! ```text
//!   Blocker ─┬─ NotReady ──▶ why this node belongs to no cluster yet
//!            ├─ MemberLag ─▶ how a member differs from this node
//!            └─ RoleLag ───▶ why a role is not settled
//! ```

use std::net::SocketAddr;

use serde::Serialize;

use crate::id::NodeId;
use crate::roles::{ClaimState, FencingToken};
use crate::wire::Versions;

/// What was missing when a wait ended with [`WaitError::Timeout`](crate::error::WaitError::Timeout).
///
/// Printed, it is a sentence for the log. A program can match on it:
///
/// ```no_run
/// # async fn f(cluster: unisono::Cluster) {
/// use unisono::error::{Blocker, MemberLag, WaitError};
///
/// if let Err(WaitError::Timeout { blocker, .. }) = cluster.converged().await {
///     match blocker {
///         Blocker::Member { node, lag: MemberLag::Table { table, .. } } => println!("{node} lags in {table}"),
///         Blocker::Role { role, .. } => println!("{role} does not run where it should yet"),
///         other => println!("{other}"),
///     }
/// }
/// # }
/// ```
#[doc(alias = "wait_reason")]
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Blocker {
    /// The condition of the caller did not come true.
    Condition,
    /// This node is not ready: it belongs to no cluster yet, and cannot write.
    NotReady {
        /// The reason.
        why: NotReady,
    },
    /// This node had to give its name to another live process, and takes no part in the cluster any more; see
    /// [`WaitError::NameTaken`](crate::error::WaitError::NameTaken).
    NameTaken {
        /// The name.
        node: NodeId,
        /// The address of the other process.
        address: SocketAddr,
    },
    /// A member of the view does not agree with the others, or does not hold the same tables as this node.
    Member {
        /// The member. With [`MemberLag::NoFingerprint`] and [`MemberLag::OtherFingerprint`], it may be this node.
        node: NodeId,
        /// What it lacks, or how it differs.
        lag: MemberLag,
    },
    /// All members of the view agree, but have not agreed for the
    /// [settle time](crate::config::TimingConfig::settle) yet.
    Settling,
    /// A role does not run where and as often as it should.
    Role {
        /// The role.
        role: String,
        /// How it differs from that.
        lag: RoleLag,
    },
    /// These members have not confirmed the writes yet. For [`ReplicateTo::All`](crate::member::ReplicateTo::All).
    Unconfirmed {
        /// The members.
        nodes: Vec<NodeId>,
    },
    /// Too few members have confirmed the writes. For [`ReplicateTo::Count`](crate::member::ReplicateTo::Count).
    TooFewHolders {
        /// How many members confirmed them.
        holders: usize,
        /// How many members the caller asked for.
        wanted: usize,
        /// How many other members are not Down.
        alive: usize,
    },
    /// This node itself did not answer the call. Its host may be overloaded.
    NoAnswer {
        /// This node.
        node: NodeId,
    },
    /// Too many calls of this kind are open on this node already.
    TooManyCalls {
        /// This node.
        node: NodeId,
    },
    /// The disk of this node has not confirmed the writes yet.
    Disk,
}

/// Why a node is not ready.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NotReady {
    /// No member has admitted it yet, and it has not founded a cluster.
    NotAdmitted {
        /// How many other nodes it knows that are not Down. It must reach them by UDP and TCP.
        known: usize,
    },
    /// A live node has its name and keeps it, so the cluster does not admit this one.
    NameTaken {
        /// The name.
        node: NodeId,
        /// The address of the other node.
        address: SocketAddr,
    },
    /// It has no protocol version in common with a member; see
    /// [`Event::NoCommonProtocol`](crate::Event::NoCommonProtocol).
    NoCommonProtocol {
        /// The address of that member.
        address: SocketAddr,
        /// The versions that the member speaks.
        theirs: Versions,
        /// The versions that this node speaks.
        ours: Versions,
    },
    /// The cluster has its maximum number of members.
    Full,
    /// It knows no other node, and one that its discovery named shares no key with it. It waits for the first 30 s
    /// after its start, and then founds a cluster of its own.
    NoCommonKey {
        /// The address of that node.
        address: SocketAddr,
        /// The keys of this node. Empty if it has none.
        keys: Vec<crate::encryption::KeyId>,
    },
    /// A lookup has not answered, so there may be a cluster that this node has not found. After
    /// [`wait`](crate::config::FoundingConfig::wait), the node founds one and is
    /// [unconfirmed](crate::Status::unconfirmed). This is then why its `Majority` roles do not start.
    Lookup {
        /// The name of the strategy.
        strategy: String,
        /// Why its last lookup failed. `None` while the first one is pending.
        error: Option<String>,
    },
    /// It has found no other node, and waits for some seconds so that the members of a running cluster can find it.
    AwaitsMembers {
        /// A strategy whose answer was empty, if there is one.
        empty_strategy: Option<String>,
    },
    /// It has found no cluster, and [founds none](crate::config::FoundingConfig::join_only).
    JoinOnly,
    /// It has found no cluster, and knows [too few nodes](crate::config::FoundingConfig::min_nodes) to found one.
    TooFewNodes {
        /// How many nodes it knows, itself included.
        known: usize,
        /// How many it needs.
        needed: usize,
    },
    /// Its cluster was founded with [`min_nodes`](crate::config::FoundingConfig::min_nodes), and the rows of that many
    /// live members are not merged yet.
    MergesDisks {
        /// How many have joined, this node included.
        members: usize,
    },
}

/// How a member of the view differs from the others.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MemberLag {
    /// It has not reported yet which members and roles it sees.
    NoFingerprint,
    /// It sees other members or roles than most members do.
    OtherFingerprint {
        /// What it reports, in hexadecimal, as in [`Status::fingerprint`](crate::Status::fingerprint).
        fingerprint: String,
    },
    /// It has not reported the state of its tables since the wait began.
    Silent,
    /// As [`MemberLag::Silent`], because it and this node do not reach each other; see
    /// [`Event::LinkBroken`](crate::Event::LinkBroken).
    LinkBroken {
        /// This node.
        from: NodeId,
        /// The member.
        to: NodeId,
        /// A member that reaches both, if one was found.
        over: Option<NodeId>,
    },
    /// It counts other nodes among the members of the cluster.
    OtherRoster {
        /// The checksum of its list.
        theirs: u64,
        /// The checksum of the list of this node.
        ours: u64,
    },
    /// It holds the same rows, but does not know the same writes yet.
    OtherWrites,
    /// It holds other rows of a table.
    Table {
        /// The table. A name that begins with `@` belongs to the cluster itself.
        table: String,
        /// The checksum of its copy, to compare with [`Table::digest`](crate::Table::digest).
        digest: u64,
    },
    /// It holds tables that this node does not have, or lacks some.
    OtherTables {
        /// The checksum of all its tables.
        digest: u64,
    },
}

/// How a role differs from what it should be.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RoleLag {
    /// An instance is starting, ending, or waiting for its next start.
    #[doc(alias = "transitioning")]
    Unsteady {
        /// The node of the instance.
        node: NodeId,
        /// The state of the instance.
        state: ClaimState,
    },
    /// It does not run on exactly the nodes that should host it.
    Hosts {
        /// How many of these nodes run it.
        running: usize,
        /// How many nodes should host it.
        assigned: usize,
        /// How many other nodes run it.
        elsewhere: usize,
    },
    /// An instance is about to get a higher fencing token.
    TokenRise {
        /// The node of the instance.
        node: NodeId,
    },
    /// A fencing token of an ended instance is about to be forgotten.
    ObsoleteToken {
        /// The token.
        token: FencingToken,
    },
}
