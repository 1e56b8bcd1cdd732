//! Events that the engine reports to the application.

use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::encryption::{KeyId, NotAuthentic, RekeyReason};
use crate::engine::api::cast_drops::CastDropReason;
use crate::engine::api::reasons::{EvictionReason, JoinObstacle, StopReason};
use crate::engine::api::status::Unplaced;
use crate::id::{NodeId, ReplicaId};
use crate::membership::DownCause;
use crate::roles::{Balance, FencingToken, RoleOrigin, RoleSpec};
use crate::time::WallTime;
use crate::wire::Versions;

/// A change or a problem in the cluster, as observed by this node.
///
/// [`Cluster::events`](crate::Cluster::events) subscribes to events. Each event is also logged through `tracing`, at
/// the `warn` level if it needs an operator's attention. The log, the `unisono` command and the inspector escape
/// control and text-direction characters in names and error messages, as `\n` or `\u{202e}`. In JSON, name fields keep
/// their exact values.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::{Event, RoleSpec};
///
/// # let gate = |context: unisono::RoleContext| async move { context.stopped().await; Ok(()) };
/// # let cluster = builder.role_kind("gate", gate).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// let mut events = cluster.events();
/// cluster.add_role(RoleSpec::new("gate")).await?;
/// while let Some(event) = events.next().await {
///     if let Ok(Event::RoleStarted { role, .. }) = event {
///         assert_eq!(role, "gate");
///         break;
///     }
/// }
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Event {
    /// Another node became ready, and entered the view (the set of active members) for the first time.
    Joined {
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
    },
    /// A member is not responding, and is suspected of having failed. The member may still refute the suspicion.
    Suspected {
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
    },
    /// A member was declared dead. If another process takes over the member's name, this event precedes that process's
    /// [`Event::Joined`].
    Down {
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
        /// Why the member was declared dead, and whether this node detected the failure or another member reported it.
        cause: DownCause,
    },
    /// A member shut down gracefully, or was evicted while it was leaving.
    Left {
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
    },
    /// A member that was reported as Down is in the view again, without having restarted (its replica id is the same).
    Rejoined {
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
    },
    /// A member's application is stalled: the async runtime that runs its roles has not responded for several seconds.
    ///
    /// The member may be this node. A stalled member gets a new role instance only if no other member can host the
    /// instance, or if the role is spread over zones and no other member can host it in a zone with the fewest
    /// instances. Such an instance starts when the application resumes. If the stall persists, other members take over
    /// the member's roles.
    ///
    /// Look for code that blocks instead of awaiting; see [`Builder::role_kind`](crate::Builder::role_kind).
    Stalled {
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
    },
    /// The application of a [stalled](Event::Stalled) member is responding again.
    Resumed {
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
    },
    /// This node has joined or bootstrapped a cluster, and can write. After [`Event::Unready`], this event means that
    /// the node accepts roles again.
    Ready,
    /// This node is flapping: it was repeatedly declared Down and rejoined, so roles temporarily avoid it.
    ///
    /// The node's running roles move to other members. It can still write, and accepts roles that no other member can
    /// run. Check what kept the node from responding.
    #[doc(alias = "flapping")]
    Unready {
        /// How long roles avoid the node.
        wait: Duration,
    },
    /// All members of the view have agreed on the members and roles for the
    /// [settle time](crate::config::TimingConfig::settle).
    Converged {
        /// The members of the view.
        view: Vec<NodeId>,
    },
    /// A role started on this node.
    RoleStarted {
        /// The role name.
        role: String,
        /// The new instance's fencing token.
        token: FencingToken,
    },
    /// A role instance on this node received a higher fencing token, without restarting.
    ///
    /// This happens after a network partition, if this instance keeps running while instances with higher tokens have
    /// stopped or are about to stop. See [`FencingToken`].
    RoleTokenRaised {
        /// The role name.
        role: String,
        /// The instance's new fencing token.
        token: FencingToken,
    },
    /// A role stopped on this node.
    RoleStopped {
        /// The role name.
        role: String,
        /// Why the role stopped.
        why: StopReason,
    },
    /// A role's task on this node was aborted, because it did not stop in time.
    ///
    /// The task exceeded its shutdown grace period, or the deadline of
    /// [`Cluster::leave_within`](crate::Cluster::leave_within). Its unfinished work is abandoned.
    RoleAborted {
        /// The role name.
        role: String,
        /// How long the task was given to stop.
        after: Duration,
    },
    /// A role's effective spec differs from the spec that this node declared.
    ///
    /// Either an upgrade is in progress, or an operator changed the role at run time and the configurations have not
    /// been updated yet. Every node with a differing spec reports each change once.
    ///
    /// The higher revision wins. At equal revisions, a change at run time wins over a configuration, and otherwise the
    /// last write wins. Give each new spec a higher [revision](field@RoleSpec::revision), so that it wins regardless of
    /// arrival order.
    RoleSpecDiffers {
        /// The role name.
        role: String,
        /// The effective spec, which the cluster runs.
        standing: Box<RoleSpec>,
        /// Where the effective spec came from.
        origin: RoleOrigin,
        /// The spec that this node declared, in its configuration or by
        /// [`Cluster::add_role`](crate::Cluster::add_role).
        declared: Box<RoleSpec>,
    },
    /// A role that this node declared is not running, because it was removed at run time.
    ///
    /// The removal may predate this node's startup. To restore the role, configure it with a higher revision, or call
    /// [`Cluster::add_role`](crate::Cluster::add_role). The node that removed the role does not report this event.
    RoleRemoved {
        /// The role name.
        role: String,
        /// The revision at which the role was removed.
        revision: u64,
        /// The spec that this node declared, in its configuration or by
        /// [`Cluster::add_role`](crate::Cluster::add_role).
        declared: Box<RoleSpec>,
    },
    /// The cluster's effective rebalancing strategy ([`Balance`]) differs from this node's setting.
    ///
    /// Of all members' settings, the one that moves the fewest roles is effective. Every node with a differing setting
    /// reports each change once. The usual cause is the rollout of a new configuration.
    BalanceDiffers {
        /// The cluster's effective strategy.
        standing: Balance,
        /// The strategy that this node is configured with.
        declared: Balance,
    },
    /// A role cannot be placed on any member of the view, or the reason for that has changed. Every node reports this
    /// event.
    #[doc(alias = "unschedulable")]
    RoleUnplaced {
        /// The role name.
        role: String,
        /// The [role kind](crate::Builder::role_kind).
        kind: String,
        /// Why the role cannot be placed.
        why: Unplaced,
    },
    /// A role that [could not be placed](Event::RoleUnplaced) is assigned to a node again.
    RolePlaced {
        /// The role name.
        role: String,
    },
    /// A member stopped restarting a role, because the role failed there too often.
    ///
    /// The member is temporarily excluded from hosting the role. Every node reports this event.
    #[doc(alias = "crash_loop")]
    RoleGaveUp {
        /// The role name.
        role: String,
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
        /// The error message of the last failure.
        why: String,
        /// When the member's exclusion expires, in cluster time.
        #[serde(rename = "until_ms")]
        until: WallTime,
    },
    /// A member that [gave up on a role](Event::RoleGaveUp) is eligible to run the role again.
    RoleExclusionOver {
        /// The role name.
        role: String,
        /// The node's name.
        node: NodeId,
        /// The node's replica id.
        replica: ReplicaId,
    },
    /// More instances of a role ran simultaneously than its spec allows.
    ///
    /// This happens after a network partition in which both sides ran the role. Every node that sees all the instances
    /// reports the overlap one second after it is over, and once earlier if it lasts 10 s. These overlaps are not
    /// reported:
    ///
    /// - a planned handover;
    /// - surplus instances that are still running after the role's count was lowered;
    /// - an overlap shorter than [`settle`](crate::config::TimingConfig::settle) plus
    ///   [`digest_busy`](crate::config::TimingConfig::digest_busy).
    RoleOverlap {
        /// The role name.
        role: String,
        /// The largest number of instances that ran at once.
        instances: u32,
        /// How long the overlap lasted, from the start of the first surplus instance. If this node did not observe that
        /// start, it uses the start time that the instance's node published. A restart during the overlap makes the
        /// duration appear shorter.
        lasted: Duration,
        /// Whether the overlap is over.
        over: bool,
    },
    /// A role ran fewer instances than before, although members could have hosted more.
    ///
    /// Every node reports the gap when the instance count has recovered, and once earlier if the gap lasts 10 s. A
    /// restart causes a short gap, and so does a handover that stops the old instance first. An instance that never ran
    /// does not count as missing. [`Event::RoleUnplaced`] reports a role that no member can host.
    RoleGap {
        /// The role name.
        role: String,
        /// The largest number of missing instances.
        missing: u32,
        /// How long the gap lasted, as this node saw it. If a host vanished, the gap starts when the host was declared
        /// Down.
        lasted: Duration,
        /// Whether the gap is over.
        over: bool,
    },
    /// This node and a live member cannot reach each other, although other members can reach both.
    ///
    /// The link may be broken in one or both directions, for example by a firewall, a route or a cable. A broken link
    /// makes neither node Down. Messages are relayed by a member that can reach both nodes, if there is one, and tables
    /// replicate through other members. Each of the two nodes reports this event if it needs the link, at most once a
    /// minute.
    LinkBroken {
        /// This node's name.
        from: NodeId,
        /// The name of the unreachable member.
        to: NodeId,
        /// The replica id of the unreachable member.
        replica: ReplicaId,
        /// The member that relays messages, if one was found.
        over: Option<NodeId>,
    },
    /// A network link that [`Event::LinkBroken`] reported is working again.
    LinkRestored {
        /// This node's name.
        from: NodeId,
        /// The name of the member that is reachable again.
        to: NodeId,
        /// The replica id of the member that is reachable again.
        replica: ReplicaId,
        /// How long the link was broken, as far as this node knows.
        lasted: Duration,
    },
    /// A member's clock is wrong: the timestamps of its writes are too far ahead of
    /// [cluster time](crate::Cluster::now).
    ///
    /// Reported once an hour for each replica id (one run of a node).
    #[doc(alias = "clock_skew")]
    ClockAhead {
        /// The replica id of the member whose clock is ahead.
        replica: ReplicaId,
        /// How far the member's timestamps are ahead of cluster time.
        ahead: Duration,
    },
    /// Two parts of the cluster merged after running separately, for example during a network partition.
    #[doc(alias = "partition_healed")]
    IslandsMerged {
        /// The number of rows that the application had removed on one side, and that reappeared from the other side.
        resurrected: u64,
    },
    /// A member was evicted, that is, removed from the cluster's list of members.
    Evicted {
        /// The replica id of the evicted member.
        replica: ReplicaId,
        /// Why the member was evicted.
        why: EvictionReason,
    },
    /// A discovery strategy finished a lookup of other nodes.
    ///
    /// [`Cluster::discovery`](crate::Cluster::discovery) returns the results.
    LookedUp {
        /// The name of the discovery strategy.
        strategy: String,
        /// The number of addresses that the lookup found.
        found: usize,
        /// How long the lookup took.
        took: Duration,
        /// Why the lookup failed, if it did. After a failure, the node retries the previously discovered addresses.
        error: Option<String>,
    },
    /// The cloud provider is about to reclaim this machine, so this node is leaving the cluster; see
    /// `Cluster::leave_when_taken`.
    #[doc(alias = "preemption")]
    MachineTaken {
        /// The source of the preemption notice, and what will happen to the machine.
        why: String,
        /// The time until the machine is reclaimed, if known.
        left: Option<Duration>,
    },
    /// This node can write, but is [unconfirmed](crate::Status::unconfirmed): its cluster was bootstrapped before
    /// discovery finished, so it may have missed a running cluster. Reported once.
    Unconfirmed {
        /// The discovery strategy that has not answered. `None` if all strategies have answered, and this node is still
        /// contacting the discovered nodes.
        strategy: Option<String>,
        /// Why the strategy's last lookup failed. `None` while the first lookup is pending.
        error: Option<String>,
    },
    /// This node is no longer [unconfirmed](Event::Unconfirmed): it has stopped suspecting that discovery missed a
    /// running cluster.
    Confirmed,
    /// This node bootstrapped a cluster alone, after a discovery lookup returned no addresses or reported a nonexistent
    /// name.
    ///
    /// This is expected on the first node of a cluster. On any other node, the strategy's name or selector is wrong.
    FoundedAfterEmptyLookup {
        /// The name of the discovery strategy.
        strategy: String,
    },
    /// This node left the cluster with rows that no other node is known to hold. The result of
    /// [`Cluster::leave`](crate::Cluster::leave) names the rows.
    RowsLost {
        /// The number of unreplicated rows.
        rows: u64,
    },
    /// This node encountered a node of another cluster. The two clusters ignore each other.
    ///
    /// Reported once an hour for each cluster. To avoid any contact, give each cluster its own port.
    OtherCluster {
        /// The address of the first node encountered from the other cluster.
        address: SocketAddr,
        /// The other cluster's name, if known. Discovery beacons and datagrams carry only a hash of the name.
        name: Option<String>,
    },
    /// A node of this cluster sends discovery beacons on the subnet but does not answer this node, or answers only
    /// small datagrams. The two nodes therefore cannot join each other.
    ///
    /// Reported once for each address. The cause may be a firewall, or a path that drops larger datagrams.
    Unanswered {
        /// The other node's address, from its beacons or from a discovery strategy.
        address: SocketAddr,
        /// Whether the other node answers small datagrams, so that only the 1,200-byte handshake goes unanswered.
        answers: bool,
    },
    /// The host lost the address on which this node listens, so other nodes cannot reach this node.
    ///
    /// The node stays unreachable until the host regains the address, or gets another address in the cluster's subnets.
    AddressLost {
        /// The address that the host lost.
        address: SocketAddr,
    },
    /// This node now listens on a different address, because its host lost the old one, or because the node was alone
    /// and the network interface that it started on is available again. The node keeps all its data.
    AddressChanged {
        /// The old address.
        old: SocketAddr,
        /// The new address.
        new: SocketAddr,
    },
    /// Another live node has this node's name, or claims its address. Only the two conflicting nodes report this event.
    ///
    /// A process that replaces a dead one is not reported. Each conflicting process is reported once, with at most one
    /// event a minute, however often the other process restarts.
    ///
    /// The name belongs to the process that joined first. Another process gets the name only with proof that the holder
    /// is gone: the holder left, is Down, was replaced by another process at its address, or answered neither UDP nor
    /// TCP within 500 ms. So a process that freezes for that long loses its name to a process started in its place.
    #[doc(alias = "name_conflict")]
    NameTaken {
        /// The name of the other node.
        node: NodeId,
        /// The replica id of the other node.
        other: ReplicaId,
        /// The address on which the other node listens.
        address: SocketAddr,
        /// Whether this node keeps the name. If false, this node stops its roles and no longer participates in the
        /// cluster, or cannot join while the other node is alive. Give this node a unique name and address.
        keeps: bool,
    },
    /// A member uses different types for a table than this node does. Both nodes report this event.
    ///
    /// No data is damaged, because neither node reads the other's rows. Use a new table for the new types. If the types
    /// are equivalent, see [`TableConfig::schema`](crate::TableConfig::schema). Reported once for each member and
    /// table.
    SchemaDiffers {
        /// The table name.
        table: String,
        /// The name of the other node.
        node: NodeId,
        /// The replica id of the other node.
        replica: ReplicaId,
        /// The types that this node uses.
        ours: String,
        /// The types that the other node uses.
        theirs: String,
    },
    /// Another node has no protocol version in common with this node.
    ///
    /// The two nodes cannot communicate, and both report this event. A node also reports it if it could not join
    /// because it has no version in common with some member. Reported once an hour for each address. Upgrade the older
    /// node.
    NoCommonProtocol {
        /// The address of the other node.
        address: SocketAddr,
        /// The protocol versions that the other node supports.
        theirs: Versions,
        /// The protocol versions that this node supports.
        ours: Versions,
    },
    /// This node switched to a new replica id (the id of one run of a node), because another process used the same id.
    ///
    /// This happens if a virtual machine is cloned or restored while the node is running, or if rows were forged in the
    /// node's name. The node keeps its rows, and its role tasks keep running. Writes that other nodes had dropped are
    /// sent again. The other nodes see the change as a restart. The id changes at most once a minute.
    ///
    /// If two clones run simultaneously, only one keeps the node name. The other clone reports [`Event::NameTaken`],
    /// and leaves once a member holds its rows. Rows that were removed after the machine's snapshot may reappear; see
    /// [`Event::IslandsMerged`].
    ReplicaChanged {
        /// The former replica id.
        old: ReplicaId,
        /// The new replica id.
        new: ReplicaId,
    },
    /// This node is stopping a role, because the role is moving to other nodes.
    RoleMoves {
        /// The role name.
        role: String,
        /// The nodes that take over the role. There are several if several instances move at once.
        to: Vec<NodeId>,
    },
    /// Anti-entropy repair compared this node's tables with a member's by hash bucket, and fetched missing rows.
    ///
    /// This is normal after [`Event::IslandsMerged`].
    BucketsRepaired {
        /// The replica id of the member that supplied the rows.
        replica: ReplicaId,
        /// The number of rows fetched.
        rows: u64,
    },
    /// This node is rejecting another process's datagrams, because they fail authentication; see
    /// [`security`](crate::security). Reported once an hour for each address.
    NotAuthentic {
        /// The source address of the datagrams, which may be spoofed.
        address: SocketAddr,
        /// Why authentication failed.
        why: NotAuthentic,
    },
    /// Another process reports that it has no cluster key in common with this node. Reported once an hour for each
    /// address.
    KeyRefused {
        /// The address of the other process.
        address: SocketAddr,
        /// The ids of this node's cluster keys. Empty if this node has no key.
        keys: Vec<KeyId>,
    },
    /// This node's cluster keys, their order or its encryption mode changed.
    KeysChanged {
        /// The ids of the node's current keys, most preferred first.
        keys: Vec<KeyId>,
        /// The node's current encryption mode.
        mode: crate::encryption::Mode,
    },
    /// This node cannot reload its key file, and keeps its current keys. Reported once for each reason.
    KeyFileIgnored {
        /// A message with the file's name, the problem and its remedy.
        why: String,
    },
    /// This node derived new session keys from its cluster keys. Datagrams that were in flight to this node are lost.
    Rekeyed {
        /// Why the node needed new session keys.
        why: RekeyReason,
    },
    /// This node dropped casts (fire-and-forget messages) after sending them had returned `Ok`. Reported at most once a
    /// second for each reason.
    CastsDropped {
        /// The recipient of the last dropped cast: a role name, or a server's table name. Empty if unknown.
        to: String,
        /// Why the casts were dropped.
        why: CastDropReason,
        /// The number of casts dropped for this reason since the last report.
        count: u64,
    },
    /// This node's side of the cluster has no majority, and evicted members still count as voters for
    /// [`PartitionPolicy::Majority`](crate::role::PartitionPolicy::Majority). Roles with that policy therefore do not
    /// run on this side.
    ///
    /// If the evicted nodes are permanently gone, call [`Cluster::forget`](crate::Cluster::forget) for each. Do not
    /// forget a node that may still be running behind a network partition. Reported when a node is added to `nodes`,
    /// and only if a role has the `Majority` policy.
    EvictedStillCount {
        /// All evicted nodes that still count as voters.
        nodes: Vec<NodeId>,
    },
    /// A role is starting on this node, although some writes from its previous host may not have arrived.
    ///
    /// The node waited for 60 times [`TimingConfig::gap_timeout`](crate::config::TimingConfig::gap_timeout), which is
    /// 3 s with the `lan` preset. The new instance may read stale rows.
    ///
    /// A singleton [server](crate::server#replies) also reports this if it has waited 30 s for a duplicate to stop, and
    /// goes on without its last writes.
    HandoverIncomplete {
        /// The role name.
        role: String,
        /// The replica id of the previous host.
        replica: ReplicaId,
        /// How long the node waited for the writes.
        waited: Duration,
    },
    /// A node of this cluster answers, but this node cannot join it. Until the problem is fixed, both nodes may run all
    /// roles (split brain).
    ///
    /// Reported within about 5 s, and at most once an hour for each address. This node keeps trying.
    CannotJoin {
        /// The address at which the other node answers.
        address: SocketAddr,
        /// What prevents this node from joining.
        why: JoinObstacle,
    },
    /// This node cannot write to its data directory. The node serves from memory, and retries every few seconds.
    ///
    /// [`Cluster::wait_durable`](crate::Cluster::wait_durable) fails until [`Event::StorageResumed`].
    StorageFailed {
        /// The operating system's error message.
        why: String,
    },
    /// The data directory is writable and up to date again, after [`Event::StorageFailed`].
    StorageResumed,
    /// This node quarantined the data file in its data directory: it renamed the file, and fetches the rows from the
    /// other members instead.
    DataSetAside {
        /// The new path of the quarantined file.
        path: std::path::PathBuf,
        /// Why the file was quarantined.
        reason: crate::engine::SetAsideReason,
    },
    /// This node is configured with a different shard count for an [entity type](crate::entity) than the cluster uses.
    ///
    /// With two shard counts, one key would have two entities. So this node does not declare its own shards, and hosts
    /// and calls the cluster's shards instead. Changing the count requires a full-cluster restart.
    EntityShardsDiffer {
        /// The entity type.
        entity: String,
        /// The cluster's effective shard count.
        standing: u32,
        /// The shard count that this node is configured with.
        declared: u32,
    },
    /// A role has been [starting](crate::RoleContext::starting) on this node for 30 s. Reported once for each start.
    ///
    /// Meanwhile, calls to the role wait, and no other node takes over the role unless this node has a
    /// [start deadline](crate::Builder::role_start_deadline).
    RoleStartSlow {
        /// The role name.
        role: String,
        /// How long the role has been starting.
        lasted: Duration,
    },
    /// [Cluster time](crate::Cluster::now), the clock that the members share, jumped on this node.
    TimeCorrected {
        /// The cluster time before the jump.
        from: WallTime,
        /// The cluster time after the jump.
        to: WallTime,
    },
    /// A [timer](crate::timer) was rewound, because cluster time jumped backwards. The timer may repeat ticks.
    TimerRewound {
        /// The name of the role that runs the timer.
        role: String,
        /// The name of the timer.
        name: String,
        /// The time that the timer had reached. Ticks scheduled up to this time may repeat.
        until: WallTime,
    },
    /// This node is shutting down before it is ready, because it and a live member use copies of the same data
    /// directory.
    DirectoryCopied {
        /// The member that uses the other copy.
        node: NodeId,
    },
    /// This node opened a durable table with different type names or a different schema than the rows on its disk were
    /// stored with.
    ///
    /// The meaning of the rows may have changed, even if their shape has not; see [changing types](crate::versions).
    /// Reported once per table after each startup.
    StoredTypesDiffer {
        /// The table name.
        table: String,
        /// The types with which the rows were stored.
        stored: String,
        /// The types that this node uses.
        ours: String,
    },
    /// [Saved entities](crate::entity) on this node had conflicting versions, for example after a network partition.
    /// Reported at most once a second for each entity type.
    EntityConflicts {
        /// The entity type.
        entity: String,
        /// The number of entities whose conflicts were resolved by their entity type.
        resolved: u64,
        /// The number of losing versions that are retained for an operator to review.
        kept: u64,
    },
    /// The planned move of a shard from this node was cancelled, because an entity is handling a long call.
    RoleStays {
        /// The name of the shard's role.
        role: String,
    },
    /// An entity on this node is slow to start: it has not polled its mailbox yet. The entity no longer counts against
    /// [`max_starting`](crate::entity::EntitySpec::max_starting). Reported at most once a second for each entity type.
    EntityStartSlow {
        /// The entity type.
        entity: String,
        /// How long the entity has been starting.
        lasted: Duration,
    },
    /// An entity on this node was aborted, because it did not return in time after its mailbox closed. Reported at most
    /// once a second for each entity type.
    EntityAborted {
        /// The entity type.
        entity: String,
        /// How long the entity was given to return.
        after: Duration,
    },
    /// An entity's [alarm](crate::entity#alarms) failed on this node, or a job from the entity's outbox was not
    /// accepted by its queue. Either operation is retried. Reported at most once a second for each entity type.
    EntityRetries {
        /// The entity type.
        entity: String,
        /// The error message.
        why: String,
    },
    /// A [job](crate::job) failed permanently on this node, and was dead-lettered. Reported at most once a second for
    /// each queue.
    JobFailed {
        /// The queue name.
        queue: String,
        /// The error message.
        why: String,
    },
    /// A [job](crate::job) was still running when its shutdown grace period ended. It will run again.
    JobInterrupted {
        /// The queue name.
        queue: String,
        /// The job's id.
        id: String,
    },
    /// An evicted member rejoined. If the member holds [jobs](crate::job) that were finished in its absence, those jobs
    /// may run again.
    JobsMayRepeat {
        /// The queue name.
        queue: String,
    },
    /// This node has found no running cluster, and is not ready until
    /// [enough nodes have restarted with their disks](crate::storage#restart-a-whole-cluster).
    ///
    /// Reported a few seconds after startup, and whenever the set of missing nodes changes.
    RestartWaits {
        /// The nodes whose disks are missing. Some of them may be enough.
        nodes: Vec<NodeId>,
    },
    /// After a full-cluster restart, the cluster is
    /// [waiting for nodes to rejoin with their disks](crate::storage#restart-a-whole-cluster).
    ///
    /// Start the missing nodes. If a node is permanently gone, call [`Cluster::forget`](crate::Cluster::forget).
    /// Reported when the set of missing nodes changes, and only if a saved entity, a job queue or a role is waiting.
    DisksAwaited {
        /// The nodes whose disks are missing.
        nodes: Vec<NodeId>,
        /// The time limit of the wait, [`wait_for_disks`](crate::config::FoundingConfig::wait_for_disks). `None` if the
        /// wait is unlimited, because a role needs a majority and a majority of the disks has not rejoined yet.
        within: Option<Duration>,
    },
    /// After a full-cluster restart, the cluster stopped waiting for missing disks, and resumed. Data that exists only
    /// on those disks causes conflicts if the disks rejoin.
    DisksGivenUp {
        /// The nodes whose disks are missing.
        nodes: Vec<NodeId>,
        /// How long the cluster waited without any awaited disk rejoining.
        waited: Duration,
    },
    /// This node is slow to write a new member to its on-disk list of the disks to wait for after a full-cluster
    /// restart. The new member saves data anyway, so a restart after a power failure now would not wait for its disk.
    DiskListLags {
        /// How long the new member has waited.
        waited: Duration,
    },
    /// A node's disk is failing or hanging, and a saved entity type, a job queue or a server role
    /// [waits for that disk](crate::entity#saved-entity-guarantees).
    ///
    /// Members with healthy disks take over the node's instances. Only the affected node emits this event, but every
    /// member's [doctor](crate::doctor) reports the problem. The node accepts them again 10 s after its disk
    /// recovers.
    #[non_exhaustive]
    HostDiskFails {
        /// The node's name.
        node: NodeId,
        /// The name of the entity type or job queue, or the role kind of the server.
        entity: String,
    },
    /// Some rows have differed between this node and a live member for at least 30 s, despite anti-entropy repair. The
    /// [doctor](crate::doctor) reports the problem immediately, and the node emits this event 10 s later.
    #[non_exhaustive]
    TablesDiffer {
        /// The member's name.
        node: NodeId,
        /// A lower bound on how long the rows have differed.
        lasted: Duration,
    },
    /// Two disconnected nodes each ran the one-time initializer of a server's table,
    /// [`DistrServer::created`](crate::DistrServer#when-the-table-is-new), and the two copies have now merged.
    #[non_exhaustive]
    TableCreatedTwice {
        /// The name of the table.
        table: String,
    },
    /// Quorum is lost: too many voters are Down, so roles, entities and queues that need a majority do not run on this
    /// node's side of the cluster.
    #[non_exhaustive]
    MajorityLost {
        /// The voters that are missing.
        nodes: Vec<NodeId>,
    },
    /// After a full-cluster restart, a node rejoined without its previous disk. Data that only that disk holds is
    /// missing.
    ///
    /// The [doctor](crate::doctor) reports the problem until the disk is back, for at most `evict_after`.
    #[non_exhaustive]
    DiskReplaced {
        /// The node's name.
        node: NodeId,
    },
    /// Members without a data directory count towards the majority, so saved state can diverge after a full-cluster
    /// restart. This affects entity types and job queues that need a majority and use `wait_for_disk`. A node with such
    /// a type or queue reports this event after 10 s.
    #[non_exhaustive]
    VotersWithoutDisk {
        /// The voters that have no data directory.
        nodes: Vec<NodeId>,
        /// The name of one affected entity type or job queue.
        entity: String,
    },
    /// A live member runs a release older than 0.2.0, which this release does not support. The two may disagree on
    /// majorities, and fail to read each other's messages.
    #[non_exhaustive]
    MemberTooOld {
        /// The member that needs an upgrade.
        node: NodeId,
        /// Whether this node shuts down, as it does if it finds the member before it is ready.
        ends: bool,
    },
    /// The effective specs of some roles are no longer in any member's configuration, because a
    /// [deployment](crate::role#deployments) dropped them or was rolled back.
    #[non_exhaustive]
    RolesUndeclared {
        /// The names of the affected roles.
        roles: Vec<String>,
        /// Whether all members set `declarative_roles`, so that the obsolete specs are replaced or removed
        /// automatically.
        ends: bool,
    },
    /// A role's task returned an error or panicked after it was asked to stop. The role counts as stopped.
    #[non_exhaustive]
    RoleCleanupFailed {
        /// The role name.
        role: String,
        /// The error message.
        why: String,
    },
    /// This node is leaving, and is stopping a [`MakeBeforeBreak`](crate::role::Handover::MakeBeforeBreak) role
    /// although the role's successor is not running yet.
    #[non_exhaustive]
    HandoverTimedOut {
        /// The role name.
        role: String,
        /// How long the node waited for the successor.
        after: Duration,
    },
    /// This node became ready while its network interface had no carrier (the link was down). The node may run
    /// duplicates of the real cluster's roles that need a majority;
    /// [`min_nodes`](crate::config::FoundingConfig::min_nodes) prevents that.
    #[non_exhaustive]
    FoundedWithoutCarrier {
        /// The name of the network interface.
        interface: String,
    },
    /// This node listens on loopback, so it cannot reach a peer on another host. Only the first such peer is reported.
    #[non_exhaustive]
    LoopbackOnly {
        /// The unreachable address that discovery found.
        peer: SocketAddr,
    },
    /// Discovery finds only IPv6 addresses while this node listens on IPv4, or vice versa, so this node cannot reach
    /// them. Only the first such address is reported.
    #[non_exhaustive]
    OtherIpVersion {
        /// The address on which this node listens.
        own: SocketAddr,
        /// The unreachable address that discovery found.
        peer: SocketAddr,
    },
    /// Another node's configuration has other arguments for a role. This node still starts its instances with the
    /// arguments of its own: see [Deployments](crate::role#deployments).
    #[non_exhaustive]
    RoleKeepsOwnArguments {
        /// The role name.
        role: String,
        /// The revision of the effective spec, whose arguments this node ignores.
        revision: u64,
    },
    /// A server that [`Cluster::serve`](crate::Cluster::serve) started has failed. The [doctor](crate::doctor) reports
    /// the server until it runs again.
    #[non_exhaustive]
    ServerDown {
        /// The name of the server's table.
        table: String,
        /// The error message.
        why: String,
        /// Whether the server restarts after a backoff. Otherwise it has exceeded its restart limit.
        restarts: bool,
    },
}
