//! The state of the cluster as this node sees it, published when it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::encryption::{KeyId, Protection};
use crate::engine::MemberSets;
use crate::id::{NodeId, ReplicaId};
use crate::roles::{ClaimState, FencingToken, InstanceId, RoleOrigin, RoleSpec, first_shard_role_name, shard_count_of};
use crate::time::{Instant, WallTime};

/// A node's lifecycle phase in its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Phase {
    /// The node is searching for a cluster, and cannot write yet.
    Joining,
    /// The node is ready, and is the only member in its view.
    Standalone,
    /// The node is ready, and has other members in its view.
    Clustered,
    /// The node is leaving the cluster, or has left.
    Left,
}

/// A member's state according to this node's failure detector.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Liveness {
    /// The member is responding.
    Alive,
    /// The member failed to respond, but may still refute the suspicion.
    Suspect,
    /// The member has been declared dead. It can still rejoin.
    Down,
}

/// A cluster member, as this node sees it. The member may be this node itself.
///
/// [`Cluster::members`](crate::Cluster::members) lists all known members.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::member::Liveness;
///
/// let members = cluster.members();
/// assert_eq!(members[0].node.as_str(), "larry");
/// assert_eq!(members[0].liveness, Liveness::Alive);
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// The member's node name, which can stay the same across restarts.
    pub node: NodeId,
    /// The member's replica id, which changes with each restart.
    pub replica: ReplicaId,
    /// The address on which the member listens.
    pub address: SocketAddr,
    /// Whether this node considers the member alive, suspect or Down.
    pub liveness: Liveness,
    /// Whether the member is in the view (the set of active members): it became ready after its initial sync, and is
    /// not Down.
    pub in_view: bool,
    /// Whether the member reports that its application's async runtime has not responded for several seconds.
    ///
    /// A stalled member counts as the busiest, so it gets a role only if constraints or zones rule out all other nodes.
    /// If the stall persists, other members take over its roles; see
    /// [`Config::stall_timeout`](crate::Config::stall_timeout).
    #[serde(default)]
    pub stalled: bool,
    /// Whether the member has started a graceful shutdown. It stays in the view until its roles have stopped.
    #[serde(default)]
    pub leaving: bool,
    /// Whether the member is effectively a [non-voting member](crate::guide#non-voting-members). A Down member also
    /// loses its vote if [its data directory has moved](crate::storage#move-or-copy-a-directory).
    #[serde(default)]
    pub non_voting: bool,
    /// Whether its stall has lasted so long that other members take over its work.
    #[serde(skip)]
    pub(crate) hung: bool,
    #[serde(skip)]
    pub(crate) cordoned: bool,
    /// `None` until its declaration has arrived.
    #[serde(skip)]
    pub(crate) labels: Uncompared<Option<Arc<BTreeMap<String, String>>>>,
    /// When the member's `address`, `liveness`, `in_view` or `stalled` last changed, by this host's wall clock.
    #[serde(default, rename = "since_ms")]
    pub since: WallTime,
}

/// The cluster keys that another member holds, as far as this node knows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MemberKeys {
    /// The member's name.
    pub node: NodeId,
    /// The address on which the member listens.
    pub address: SocketAddr,
    /// The ids of the member's keys, most preferred first. Empty if the member has sent nothing that this node could
    /// decrypt.
    pub keys: Vec<KeyId>,
    /// How the traffic between this node and the member is protected.
    pub protection: Protection,
}

impl MemberKeys {
    pub(in crate::engine) fn without_keys(member: &Member) -> Self {
        Self { node: member.node.clone(), address: member.address, keys: Vec::new(), protection: Protection::Plain }
    }
}

impl Member {
    /// Returns the member's [labels](crate::Builder::label), such as its zone.
    ///
    /// The labels may be empty until the member is [in the view](Self::in_view). They are not serialized, and `==`
    /// ignores them.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.label("zone", "east").start().await?;
    /// cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert_eq!(cluster.members()[0].labels()["zone"], "east");
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("tags", "metadata", "zone"))]
    pub fn labels(&self) -> &BTreeMap<String, String> {
        static NONE: BTreeMap<String, String> = BTreeMap::new();
        self.labels.0.as_deref().unwrap_or(&NONE)
    }

    /// Returns `true` if the member is [cordoned](crate::Cluster::cordon), so that new work avoids it. This flag is not
    /// serialized.
    pub fn is_cordoned(&self) -> bool {
        self.cordoned
    }

    /// Copies `since` from the previous list of members, if this member is unchanged.
    fn keep_timestamp_if_unchanged(&mut self, before: &[Self]) {
        let order = |member: &Self| (&member.node, member.replica).cmp(&(&self.node, self.replica));
        let Ok(at) = before.binary_search_by(order) else { return };
        let Self { address, liveness, in_view, stalled, since, .. } = &before[at];
        if (address, liveness, in_view, stalled) == (&self.address, &self.liveness, &self.in_view, &self.stalled) {
            self.since = *since;
        }
    }
}

/// The status of a role: its spec, the nodes that it is assigned to, and its instances.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// # use unisono::{RoleContext, RoleSpec};
/// # let gate = |context: RoleContext| async move { context.stopped().await; Ok(()) };
/// let cluster = builder.role_kind("gate", gate).role(RoleSpec::new("gate")).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// cluster.converged().await?;
///
/// let roles = cluster.roles();
/// assert!(roles[0].is_settled());
/// assert_eq!(roles[0].assigned, [cluster.node().clone()]);
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoleStatus {
    /// The role's effective spec, which takes precedence over any other declared spec.
    pub spec: RoleSpec,
    /// Whether the effective spec came from a configuration or from a change at run time.
    #[serde(default)]
    pub origin: RoleOrigin,
    /// The number of members in the view that could host the role: they registered its task function and have
    /// its required labels. If `candidates` is below `wanted`, the role lacks instances until more eligible nodes join.
    #[serde(default)]
    pub candidates: usize,
    /// The number of instances that should run: the spec's count, or 0 if the role's partition policy blocks it on this
    /// side of a network partition. For a role [on every node](crate::role#a-role-on-every-node), this is the number of
    /// nodes that should run the role, including those on which it has failed.
    #[serde(default)]
    pub wanted: u32,
    /// The nodes that should host the role, sorted. There are fewer than `wanted` if too few nodes are eligible. The
    /// list is provisional during a series of role changes; see [`Cluster::add_role`](crate::Cluster::add_role).
    #[serde(default)]
    pub assigned: Vec<NodeId>,
    /// Why the role cannot be placed on any node, if that is the case.
    #[serde(default)]
    pub unplaced: Option<Unplaced>,
    /// A suggestion for a misspelled [role kind](crate::Builder::role_kind) (the name of the role's task function): the
    /// most similar registered kind, if there is one and no member has registered the role's own kind.
    #[doc(alias = "suggested_kind")]
    #[serde(default)]
    pub meant: Option<String>,
    /// The role's instances, including those that are about to run, sorted by node.
    pub hosts: Vec<RoleHost>,
    /// While a singleton has duplicates: the host that this node has seen running for longest.
    #[serde(skip)]
    pub(crate) familiar_host: Uncompared<Option<ReplicaId>>,
}

impl RoleStatus {
    /// Returns the running instances, sorted by node, including any that are about to hand over to a successor.
    pub fn running(&self) -> impl Iterator<Item = &RoleHost> {
        self.hosts.iter().filter(|host| host.is_running())
    }

    /// Returns the number of instances that are unassigned because too few nodes can host the role.
    pub fn missing(&self) -> u32 {
        self.wanted.saturating_sub(u32::try_from(self.assigned.len()).unwrap_or(u32::MAX))
    }

    /// Returns `true` if the role is running on all its assigned nodes, and on no other node.
    pub fn is_settled(&self) -> bool {
        self.running().map(|host| &host.node).eq(&self.assigned)
    }
}

/// Why a role cannot be placed on any node.
#[doc(alias = "unschedulable")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Unplaced {
    /// No member of the view has registered the role's task function, as with
    /// [`Builder::role_kind`](crate::Builder::role_kind).
    NoKind,
    /// Some members have registered the role's task function, but none of them has the labels that the role requires.
    NoLabels,
    /// Every eligible member has given up on the role after too many failures. The members retry after their exclusion
    /// period.
    AllFailed,
    /// Some members could host the role, but too few nodes are reachable to satisfy its
    /// [partition policy](field@RoleSpec::partition).
    Partition,
    /// Every eligible member already hosts a role that [`apart_from`](field@RoleSpec::apart_from) (anti-affinity)
    /// excludes.
    #[doc(alias = "anti_affinity")]
    Apart,
}

impl Unplaced {
    /// The doctor adds details that the reason alone does not give.
    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::NoKind => "start a node that registers this role kind",
            Self::NoLabels => "add the required labels to a node that registers this role kind",
            Self::AllFailed => "fix the cause of the failures, and the role will be retried automatically",
            Self::Partition => "start the missing nodes, or fix the network",
            Self::Apart => "add a node, or list fewer roles in `apart_from`",
        }
    }
}

impl fmt::Display for Unplaced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoKind => "no member has registered this role kind",
            Self::NoLabels => "no member that registered this role kind has the required labels",
            Self::AllFailed => "it failed on every node that tried to run it",
            Self::Partition => "too few nodes are reachable to satisfy its partition policy",
            Self::Apart => "every eligible node already runs a role that `apart_from` (anti-affinity) excludes",
        })
    }
}

/// One instance of a role, and the node that hosts it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RoleHost {
    /// The name of the node that hosts the instance.
    pub node: NodeId,
    /// The replica id of the node that hosts the instance. The id changes with each restart of the node.
    pub replica: ReplicaId,
    /// The instance's id. A lower id means an older instance.
    pub started: InstanceId,
    /// The instance's current fencing token.
    pub token: FencingToken,
    /// The instance's lifecycle state, such as starting, running, stopping, or waiting to restart.
    pub state: ClaimState,
    #[serde(skip)]
    pub(crate) is_pinned_by_task: Uncompared<bool>,
    /// Whether it stops because it was replaced during a pause. A server then writes no more rows.
    #[serde(skip)]
    pub(crate) has_resigned: Uncompared<bool>,
}

impl RoleHost {
    /// Returns `true` if the instance's task is running and has not been asked to stop.
    pub fn is_running(&self) -> bool {
        matches!(self.state, ClaimState::Running | ClaimState::Yielding { .. })
    }
}

/// A snapshot of the cluster's members and roles, as this node sees them.
///
/// The node publishes a new snapshot whenever its status changes. [`Cluster::status`](crate::Cluster::status) returns
/// the latest one.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::member::Phase;
///
/// let status = cluster.status();
/// assert_eq!(status.phase, Phase::Standalone); // ready, and the only member
/// assert_eq!(status.members[0].node, status.node);
/// assert!(status.role("gate").is_none());
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// The name of this node.
    pub node: NodeId,
    /// This node's replica id, which changes with each restart.
    pub replica: ReplicaId,
    /// This node's lifecycle phase.
    pub phase: Phase,
    /// All known members, including this node, sorted by node name and replica id.
    pub members: Vec<Member>,
    /// A hash of the inputs to role placement, such as the members and roles that this node sees, in hexadecimal.
    pub fingerprint: String,
    /// Whether all members of the view have reported the same [`fingerprint`](Self::fingerprint) as this node for at
    /// least the [settle time](crate::config::TimingConfig::settle).
    pub agreed: bool,
    /// The status of each role, sorted by role name.
    pub roles: Vec<Arc<RoleStatus>>,
    /// The address of another live node with this node's name, if the name conflict keeps this node from joining or has
    /// forced it out of the cluster; see [`Event::NameTaken`](crate::Event::NameTaken).
    #[serde(default)]
    pub name_taken_by: Option<SocketAddr>,
    /// Whether this node may have missed a running cluster: it bootstrapped its own cluster while a discovery lookup
    /// was pending or failing, or joined a node that did.
    ///
    /// An unconfirmed node's tables work. But [`Cluster::is_ready`](crate::Cluster::is_ready) is false, and the node
    /// starts no role with [`PartitionPolicy::Majority`](crate::role::PartitionPolicy::Majority).
    ///
    /// The node becomes confirmed when it has synced from a confirmed node, or when all its lookups have answered and
    /// it has tried the discovered addresses. A group of unconfirmed nodes confirms itself after 60 s; a lone node does
    /// so only with [`confirm_alone`](crate::config::FoundingConfig::confirm_alone).
    #[serde(default)]
    pub unconfirmed: bool,
    /// The addresses that a strategy named, and that lead to a live member which advertises another one.
    #[serde(skip)]
    pub(crate) aliases: Vec<SocketAddr>,
    #[serde(skip)]
    pub(crate) member_sets: Uncompared<MemberSets>,
    /// How often this replica has returned to the roster. Each time, other members had deleted its owner rows.
    #[serde(skip)]
    pub(crate) readmissions: Uncompared<u32>,
    /// When this process last resumed from a freeze.
    #[serde(skip)]
    pub(crate) resumed_at: Uncompared<Option<Instant>>,
    #[serde(skip)]
    pub(crate) awaited_disks: Uncompared<AwaitedDisks>,
    /// The voters whose absence costs this side the majority.
    #[serde(skip)]
    pub(crate) missing_voters: Uncompared<Vec<NodeId>>,
    /// Whether a lack of the majority ends work that has begun.
    #[serde(skip)]
    pub(crate) may_stop_for_minority: Uncompared<bool>,
    /// In the order of `members`.
    #[serde(skip)]
    pub(crate) queue_hosts: Uncompared<Arc<[QueueHost]>>,
    /// Whether all members of the view know the protocol of this release.
    #[serde(skip)]
    pub(crate) are_all_upgraded: Uncompared<bool>,
}

/// A member of the view that has registered a job queue.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct QueueHost {
    pub(crate) replica: ReplicaId,
    /// Those of the shards of its queues, and those that mark it as a worker.
    pub(crate) kinds: BTreeSet<String>,
    pub(crate) labels: BTreeMap<String, String>,
}

/// The disks that are missing since a stop of all, and what waits for them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct AwaitedDisks {
    /// Empty if nothing waits.
    pub(crate) nodes: Vec<NodeId>,
    /// Whether saved entities and jobs wait.
    pub(crate) holds_saved: bool,
    /// Whether roles that need a majority wait.
    pub(crate) holds_majority: bool,
}

/// A field that `==` ignores, so that a status equals what is read back from its JSON.
#[derive(Clone, Debug, Default)]
pub(crate) struct Uncompared<T>(pub(crate) T);

impl<T> PartialEq for Uncompared<T> {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl<T> Eq for Uncompared<T> {}

impl Status {
    /// The other members that are not Down.
    pub(crate) fn other_live_members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.replica != self.replica && member.liveness != Liveness::Down)
    }

    /// The addresses of the members that are not Down, this node included, and their aliases.
    pub(crate) fn live_addresses(&self) -> BTreeSet<SocketAddr> {
        let live = self.members.iter().filter(|member| member.liveness != Liveness::Down);
        live.map(|member| member.address).chain(self.aliases.iter().copied()).collect()
    }

    /// Returns the status of the role with this name, or `None` if there is no such role.
    pub fn role(&self, role: &str) -> Option<&RoleStatus> {
        let place = self.roles.binary_search_by(|entry| entry.spec.name.as_str().cmp(role)).ok()?;
        Some(&self.roles[place])
    }

    /// The number of shards of an entity type that is in force.
    pub(crate) fn shard_count(&self, entity: &str) -> Option<u32> {
        shard_count_of(&self.role(&first_shard_role_name(entity))?.spec)
    }

    /// Whether the application on the host of an instance is stalled.
    pub(crate) fn is_stalled(&self, host: &RoleHost) -> bool {
        let found = self.members.binary_search_by(|it| (&it.node, it.replica).cmp(&(&host.node, host.replica)));
        found.is_ok_and(|position| self.members[position].stalled)
    }

    /// The name of a member, or else its replica id.
    pub(crate) fn name_of(&self, replica: ReplicaId) -> String {
        let member = self.members.iter().find(|member| member.replica == replica);
        member.map_or_else(|| replica.to_string(), |member| member.node.to_string())
    }

    fn is_same_in_all_fields(&self, other: &Self) -> bool {
        self == other
            && self.member_sets.0 == other.member_sets.0
            && self.readmissions.0 == other.readmissions.0
            && self.resumed_at.0 == other.resumed_at.0
            && self.awaited_disks.0 == other.awaited_disks.0
            && self.missing_voters.0 == other.missing_voters.0
            && self.may_stop_for_minority.0 == other.may_stop_for_minority.0
            && self.queue_hosts.0 == other.queue_hosts.0
    }

    /// Whether all other known members are Down.
    pub(crate) fn is_alone(&self) -> bool {
        self.members.iter().all(|member| member.replica == self.replica || member.liveness == Liveness::Down)
    }
}

/// The status that was published last, and whether a newer one is due.
#[derive(Debug, Default)]
pub(in crate::engine) struct StatusPublisher {
    pub(in crate::engine) dirty: bool,
    /// Whether the next status is published without a pause.
    urgent: bool,
    /// Whether a member was suspected since the last status. Under overload, that does not set `dirty` at once.
    pub(in crate::engine) lacks_suspicion: bool,
    /// See [`Status::resumed_at`].
    pub(in crate::engine) resumed_at: Option<Instant>,
    last: Option<Arc<Status>>,
}

impl StatusPublisher {
    /// Notes a change that readers must see at once, even if many changes follow each other.
    pub(in crate::engine) fn mark_urgent(&mut self) {
        (self.dirty, self.urgent) = (true, true);
    }

    /// Whether to publish a change now, or to wait for more changes.
    pub(in crate::engine) fn should_publish(&self, may_catch_up: bool) -> bool {
        self.last.is_none() || (self.dirty && (self.urgent || may_catch_up))
    }

    /// Takes a new status; returns it if it differs from the last one published.
    pub(in crate::engine) fn publish(&mut self, mut status: Status) -> Option<Arc<Status>> {
        (self.dirty, self.urgent, self.lacks_suspicion) = (false, false, false);
        if let Some(last) = &self.last {
            status.members.iter_mut().for_each(|member| member.keep_timestamp_if_unchanged(&last.members));
        }
        if self.last.as_deref().is_some_and(|last| last.is_same_in_all_fields(&status)) {
            return None;
        }
        let status = Arc::new(status);
        self.last = Some(Arc::clone(&status));
        Some(status)
    }
}
