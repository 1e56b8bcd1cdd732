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

/// The unmet condition that made a wait fail with [`WaitError::Timeout`](crate::error::WaitError::Timeout).
///
/// `Display` prints a sentence for the log. A program can match on the variants.
///
/// # Examples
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
    /// The condition that the caller was waiting for did not become true.
    Condition,
    /// This node is not ready: it does not belong to a cluster yet, and cannot write.
    NotReady {
        /// Why the node is not ready.
        why: NotReady,
    },
    /// This node lost its name to another live process, and no longer participates in the cluster; see
    /// [`WaitError::NameTaken`](crate::error::WaitError::NameTaken).
    NameTaken {
        /// The contested node name.
        node: NodeId,
        /// The address of the other process.
        address: SocketAddr,
    },
    /// A member of the view disagrees with the other members, or its tables differ from this node's.
    Member {
        /// The member's name. With [`MemberLag::NoFingerprint`] and [`MemberLag::OtherFingerprint`], the member may be
        /// this node.
        node: NodeId,
        /// What the member lacks, or how it differs.
        lag: MemberLag,
    },
    /// All members of the view agree, but the agreement has not lasted for the
    /// [settle time](crate::config::TimingConfig::settle) yet.
    Settling,
    /// A role has not reached a steady state on exactly its assigned nodes.
    Role {
        /// The role name.
        role: String,
        /// How the role differs from its target state.
        lag: RoleLag,
    },
    /// Some members have not acknowledged the writes that [`ReplicateTo::All`](crate::member::ReplicateTo::All) waits
    /// for.
    Unconfirmed {
        /// The members that have not acknowledged the writes.
        nodes: Vec<NodeId>,
    },
    /// Fewer members have acknowledged the writes than [`ReplicateTo::Count`](crate::member::ReplicateTo::Count)
    /// requires.
    TooFewHolders {
        /// The number of members that have acknowledged the writes.
        holders: usize,
        /// The number of acknowledgements that the caller requested.
        wanted: usize,
        /// The number of other members that are not Down.
        alive: usize,
    },
    /// The local node did not respond to the request. Its host may be overloaded.
    NoAnswer {
        /// This node's name.
        node: NodeId,
    },
    /// The local node did not accept the request in time, because too many requests are already pending.
    TooManyCalls {
        /// This node's name.
        node: NodeId,
    },
    /// The writes have not been committed to this node's disk yet.
    Disk,
}

/// Why a node is not ready, that is, has neither joined nor bootstrapped a usable cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NotReady {
    /// No member has accepted this node into its cluster yet, and the node has not bootstrapped a cluster.
    NotAdmitted {
        /// The number of other known nodes that are not Down. This node must be able to reach them by UDP and TCP.
        known: usize,
    },
    /// A live node already uses this node's name, so this node cannot join.
    NameTaken {
        /// The contested node name.
        node: NodeId,
        /// The address of the other node.
        address: SocketAddr,
    },
    /// This node has no protocol version in common with a member; see
    /// [`Event::NoCommonProtocol`](crate::Event::NoCommonProtocol).
    NoCommonProtocol {
        /// The address of the incompatible member.
        address: SocketAddr,
        /// The protocol versions that the member supports.
        theirs: Versions,
        /// The protocol versions that this node supports.
        ours: Versions,
    },
    /// The cluster has reached its maximum number of members.
    Full,
    /// This node knows no other node, and a discovered node has no cluster key in common with it. This node bootstraps
    /// no cluster until the refusals have ceased for 30 s. On loopback, it waits only until 30 s after startup.
    NoCommonKey {
        /// The address of the discovered node.
        address: SocketAddr,
        /// The ids of this node's cluster keys. Empty if this node has no key.
        keys: Vec<crate::encryption::KeyId>,
    },
    /// A discovery lookup is pending or failing, so this node may have missed a running cluster.
    ///
    /// After [`wait`](crate::config::FoundingConfig::wait), the node bootstraps a cluster and is
    /// [unconfirmed](crate::Status::unconfirmed). This variant then explains why the node's `Majority` roles do not
    /// start.
    Lookup {
        /// The name of the discovery strategy.
        strategy: String,
        /// Why the strategy's last lookup failed. `None` while the first lookup is pending.
        error: Option<String>,
    },
    /// This node has found no other node, and is waiting a few seconds for the members of a running cluster to contact
    /// it.
    AwaitsMembers {
        /// The name of a discovery strategy that found no nodes, if any.
        empty_strategy: Option<String>,
    },
    /// This node has found no cluster, and [`join_only`](crate::config::FoundingConfig::join_only) forbids it to
    /// bootstrap one.
    JoinOnly,
    /// This node has quarantined a corrupt data file, and has found no cluster to resync from. It does not bootstrap
    /// one, which would serve empty tables.
    DamagedFile {
        /// The quarantined file. To start without its rows, remove it and restart the node.
        path: std::path::PathBuf,
    },
    /// This node has found no running cluster, and another node's disk may hold newer data than the disks that are
    /// here. See [Restart a whole cluster](crate::storage#restart-a-whole-cluster).
    AwaitsDisks {
        /// The nodes whose disks are missing. Some of them may be enough.
        nodes: Vec<NodeId>,
    },
    /// This node has found no cluster, and knows fewer nodes than
    /// [`min_nodes`](crate::config::FoundingConfig::min_nodes) requires to bootstrap one.
    TooFewNodes {
        /// The number of known nodes, including this node.
        known: usize,
        /// The number of nodes required to bootstrap a cluster.
        needed: usize,
    },
    /// The cluster was just bootstrapped, and the stored data of its members has not been merged yet. That takes at
    /// least [`min_nodes`](crate::config::FoundingConfig::min_nodes) live members.
    MergesDisks {
        /// The number of voting members that have joined, including this node.
        members: usize,
    },
}

/// How a member of the view differs from the other members, which prevents convergence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MemberLag {
    /// The member has not reported yet which members and roles it sees.
    NoFingerprint,
    /// The member sees different members or roles than most members do.
    OtherFingerprint {
        /// The member's hash of its members and roles, in hexadecimal, as in
        /// [`Status::fingerprint`](crate::Status::fingerprint).
        fingerprint: String,
    },
    /// The member has not reported which writes it holds since this node began to wait for convergence.
    Silent,
    /// The member has not reported the state of its tables, because the network link between it and this node is
    /// broken; see [`Event::LinkBroken`](crate::Event::LinkBroken).
    LinkBroken {
        /// This node's name.
        from: NodeId,
        /// The member's name.
        to: NodeId,
        /// A member that can reach both nodes, if one was found.
        over: Option<NodeId>,
    },
    /// The member has a different roster (list of all members) than this node.
    OtherRoster {
        /// The checksum of the member's roster.
        theirs: u64,
        /// The checksum of this node's roster.
        ours: u64,
    },
    /// The member has the same rows as this node, but has not seen the same set of writes yet.
    OtherWrites,
    /// The member's copy of a table has different rows than this node's copy.
    Table {
        /// The table name. A name that starts with `@` denotes a system table.
        table: String,
        /// The checksum of the member's copy, for comparison with [`Table::digest`](crate::Table::digest).
        digest: u64,
    },
    /// The member has a different set of tables than this node.
    OtherTables {
        /// The checksum of all the member's tables.
        digest: u64,
    },
}

/// How a role differs from its target state, which prevents convergence.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RoleLag {
    /// An instance of the role is starting, stopping or waiting to restart.
    #[doc(alias = "transitioning")]
    Unsteady {
        /// The node that hosts the instance.
        node: NodeId,
        /// The state of the instance.
        state: ClaimState,
    },
    /// The role is not running on exactly its assigned nodes.
    Hosts {
        /// The number of assigned nodes that run the role.
        running: usize,
        /// The number of nodes that should run the role.
        assigned: usize,
        /// The number of nodes that run the role although it is not assigned to them.
        elsewhere: usize,
    },
    /// An instance is about to get a higher fencing token.
    TokenRise {
        /// The node that hosts the instance.
        node: NodeId,
    },
    /// The cluster still stores the obsolete fencing token of a stopped instance, and is about to delete it.
    ObsoleteToken {
        /// The obsolete fencing token.
        token: FencingToken,
    },
}
