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

/// Something that happened in the cluster.
///
/// Each event is also a line in the log of `tracing`, at `warn` if it needs an operator. The log, the command and the
/// inspector escape control and direction characters in names and error texts, as `\n` or `\u{202e}`. In JSON, the
/// fields with names are exact.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Event {
    /// Another node joined the view for the first time: it declared itself ready.
    Joined {
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
    },
    /// A member does not answer. It may still refute the suspicion.
    Suspected {
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
    },
    /// A member is considered dead. If another process takes its name, this comes before that one's [`Event::Joined`].
    Down {
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
        /// Why, and by whose word: this node found it out itself, or another member says so.
        cause: DownCause,
    },
    /// A member left the cluster cleanly, or was evicted while it was leaving.
    Left {
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
    },
    /// A member that was reported as Down is in the view again, with the same replica id.
    Rejoined {
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
    },
    /// The application of a member is stalled: the runtime that runs its roles has not responded for some seconds.
    ///
    /// The member may be this node or another one. It gets a new instance only if no other member can host it, or
    /// if the role is spread over zones and no other member can host it in an emptiest zone. Such an instance starts
    /// when the application resumes. If the stall lasts, other members take over its roles.
    ///
    /// Look for code that blocks where it should await, see
    /// [`Builder::role_kind`](crate::Builder::role_kind).
    Stalled {
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
    },
    /// The application of a [stalled](Event::Stalled) member responds again.
    Resumed {
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
    },
    /// This node is ready: it may write. After [`Event::Unready`]: it takes roles again.
    Ready,
    /// This node takes no roles for a while, because it was found Down and came back repeatedly.
    ///
    /// It still takes roles that no other member can run. The roles that run here move away. Look
    /// for what kept the node from answering.
    #[doc(alias = "flapping")]
    Unready {
        /// For how long.
        wait: Duration,
    },
    /// All members of the view agree, and have agreed for the settle time.
    Converged {
        /// The members of the view.
        view: Vec<NodeId>,
    },
    /// A role started on this node.
    RoleStarted {
        /// The role.
        role: String,
        /// Its fencing token.
        token: FencingToken,
    },
    /// The fencing token of a role that runs here was raised, without a restart.
    ///
    /// This happens after a network partition: this instance stays, and instances that have ended, or are about to
    /// end, had higher tokens. See [`FencingToken`].
    RoleTokenRaised {
        /// The role.
        role: String,
        /// Its fencing token from now on.
        token: FencingToken,
    },
    /// A role stopped on this node.
    RoleStopped {
        /// The role.
        role: String,
        /// The reason.
        why: StopReason,
    },
    /// The task of a role on this node was aborted, because it did not end in time.
    ///
    /// It exceeded its stop grace, or the deadline of [`Cluster::leave_within`](crate::Cluster::leave_within). Work
    /// that the task had not finished by then is not done.
    RoleAborted {
        /// The role.
        role: String,
        /// How long the task had to end.
        after: Duration,
    },
    /// The spec of a role in force is not the one that this node declared.
    ///
    /// The higher revision wins. Of equal revisions, a change at run time wins over a configuration, and then the later
    /// write wins. Every node whose own spec differs reports each change once. Either an upgrade is under way, or an
    /// operator changed the role at run time and the configurations have not followed yet. Give specs that differ
    /// different [revisions](field@RoleSpec::revision): then the newer one wins, in whatever order they arrive.
    RoleSpecDiffers {
        /// The role.
        role: String,
        /// The spec in force, which the cluster runs.
        standing: Box<RoleSpec>,
        /// Where that spec came from.
        origin: RoleOrigin,
        /// The spec that this node declared, in its configuration or by
        /// [`Cluster::add_role`](crate::Cluster::add_role).
        declared: Box<RoleSpec>,
    },
    /// A role that this node declared is not run, because it was removed at run time.
    ///
    /// The removal may be older than the start of this node. A configuration with a higher revision
    /// brings the role back, and so does [`Cluster::add_role`](crate::Cluster::add_role). The node
    /// that removed the role does not report this event.
    RoleRemoved {
        /// The role.
        role: String,
        /// The revision of the removal.
        revision: u64,
        /// The spec that this node declared, in its configuration or by
        /// [`Cluster::add_role`](crate::Cluster::add_role).
        declared: Box<RoleSpec>,
    },
    /// The [`Balance`] in force is not the one that this node is configured with.
    ///
    /// The setting in force is the one of the member that moves the least. Every node whose own setting differs reports
    /// each change once. Usually, a new configuration is being rolled out.
    BalanceDiffers {
        /// The setting in force.
        standing: Balance,
        /// The setting of this node.
        declared: Balance,
    },
    /// No member of the view has a place for a role, or the reason for that has changed. Every node reports it.
    #[doc(alias = "unschedulable")]
    RoleUnplaced {
        /// The role.
        role: String,
        /// Its kind.
        kind: String,
        /// The reason.
        why: Unplaced,
    },
    /// A role that had no place has one again.
    RolePlaced {
        /// The role.
        role: String,
    },
    /// A member gave up a role, because it failed there too often.
    ///
    /// The member is not asked to run it for a while. Every node reports it.
    #[doc(alias = "crash_loop")]
    RoleGaveUp {
        /// The role.
        role: String,
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
        /// The last failure.
        why: String,
        /// When it may be asked again, in estimated time.
        #[serde(rename = "until_ms")]
        until: WallTime,
    },
    /// A member that gave up a role may be asked to run it again.
    RoleExclusionOver {
        /// The role.
        role: String,
        /// The node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
    },
    /// More instances of a role ran at the same time than its spec asks for.
    ///
    /// This happens after a network partition in which both sides ran the role. Every node that sees the claims of all
    /// instances reports it when the overlap has been over for a second, and once before that if it has lasted 10 s. A
    /// planned handover is not reported, and neither is a lowered count that is not reached yet. Nor is an overlap that
    /// is shorter than the settle time and a busy digest pause together
    /// ([`settle`](crate::config::TimingConfig::settle), [`digest_busy`](crate::config::TimingConfig::digest_busy)).
    RoleOverlap {
        /// The role.
        role: String,
        /// The largest number of instances that ran at once.
        instances: u32,
        /// How long it lasted, from the start of the first instance in excess. If this node could not see that start,
        /// it is taken from the claim. The overlap may have lasted longer: a restart meanwhile makes it look shorter.
        lasted: Duration,
        /// Whether it is over.
        over: bool,
    },
    /// Fewer instances of a role ran than before, although members had a place for more.
    ///
    /// Every node reports it when as many run again, and once before that if the gap has lasted 10 s. A restart causes
    /// a short gap, and so does a handover that ends the old instance first. An instance that never ran is not missing.
    /// [`Event::RoleUnplaced`] reports a role without a place.
    RoleGap {
        /// The role.
        role: String,
        /// The largest number of missing instances.
        missing: u32,
        /// How long it lasted, as this node saw it. For a host that vanished, it begins when the host was found Down.
        lasted: Duration,
        /// Whether it is over.
        over: bool,
    },
    /// This node and a live member do not reach each other, though other members reach both.
    ///
    /// The link may be broken in one direction or in both. The cause may be a firewall, a route or a cable. Neither
    /// node is Down because of it. Messages to the member go over a member that reaches both, if there is one. Tables
    /// replicate by way of other members. Each of the two nodes that needs the link reports it, at most once a minute.
    LinkBroken {
        /// This node.
        from: NodeId,
        /// The member at the other end.
        to: NodeId,
        /// Its replica id.
        replica: ReplicaId,
        /// The member that relays messages, if one was found.
        over: Option<NodeId>,
    },
    /// A link that [`Event::LinkBroken`] reported works again.
    LinkRestored {
        /// This node.
        from: NodeId,
        /// The member at the other end.
        to: NodeId,
        /// Its replica id.
        replica: ReplicaId,
        /// How long it was broken, as far as this node knows.
        lasted: Duration,
    },
    /// The clock of a member is wrong: its entries have stamps too far ahead of estimated time.
    ///
    /// Reported once an hour for each replica.
    #[doc(alias = "clock_skew")]
    ClockAhead {
        /// The replica that wrote them.
        replica: ReplicaId,
        /// By how much they are ahead.
        ahead: Duration,
    },
    /// Two parts of the cluster that had run apart from each other met and merged.
    #[doc(alias = "partition_healed")]
    IslandsMerged {
        /// Number of rows that the application had removed on one side, and that came back from the other side.
        resurrected: u64,
    },
    /// A member was evicted from the roster.
    Evicted {
        /// Its replica id.
        replica: ReplicaId,
        /// The reason.
        why: EvictionReason,
    },
    /// A strategy finished a lookup of other nodes.
    ///
    /// [`Cluster::discovery`](crate::Cluster::discovery) returns what it found.
    LookedUp {
        /// The name of the strategy.
        strategy: String,
        /// How many addresses it found.
        found: usize,
        /// How long the lookup took.
        took: Duration,
        /// Why it failed, if it did. The addresses that it found before are tried again.
        error: Option<String>,
    },
    /// The cloud provider will take this machine away, so the node leaves; see `Cluster::leave_when_taken`.
    #[doc(alias = "preemption")]
    MachineTaken {
        /// The source of the notice, and what will happen.
        why: String,
        /// The time left, if it is known.
        left: Option<Duration>,
    },
    /// This node is ready, but [unconfirmed](crate::Status::unconfirmed). Reported once.
    Unconfirmed {
        /// The strategy that has not answered. `None` if all have, and the nodes that they name are still being asked.
        strategy: Option<String>,
        /// Why its last lookup failed. `None` while the first one is pending.
        error: Option<String>,
    },
    /// This node is no longer [unconfirmed](Event::Unconfirmed).
    Confirmed,
    /// This node founded a cluster alone, after a lookup had named no address, or a name that does not exist.
    ///
    /// That is right for the first node of a cluster. For any other node, the name or the selector is wrong.
    FoundedAfterEmptyLookup {
        /// The name of the strategy.
        strategy: String,
    },
    /// This node has left with rows that no other node is known to hold. The result of
    /// [`Cluster::leave`](crate::Cluster::leave) names them.
    RowsLost {
        /// The number of rows.
        rows: u64,
    },
    /// A node of another cluster was met. The two clusters ignore each other.
    ///
    /// Reported once an hour for each cluster. Give each cluster a port of its own if they are not to meet at all.
    OtherCluster {
        /// The address of the first node of that cluster that was met.
        address: SocketAddr,
        /// The name of that cluster, if it is known. Beacons and datagrams carry only a hash of it.
        name: Option<String>,
    },
    /// A node of this cluster sends beacons on the subnet but does not answer this node, or it answers only small
    /// datagrams. So the two cannot meet.
    ///
    /// Reported once for each address. The cause may be a firewall, or a path that drops larger datagrams.
    Unanswered {
        /// The address that its beacons give, or that a strategy found.
        address: SocketAddr,
        /// Whether it answers small datagrams, so that only the hello of 1,200 bytes gets no answer.
        answers: bool,
    },
    /// The host lost the address at which this node listens, so other nodes cannot reach it.
    ///
    /// This lasts until the address comes back, or until the host has another address in the subnets.
    AddressLost {
        /// The address.
        address: SocketAddr,
    },
    /// This node listens at another address, because its host lost the old one, or because it was alone and its first
    /// interface is back. The node keeps all its data.
    AddressChanged {
        /// The old address.
        old: SocketAddr,
        /// The new address.
        new: SocketAddr,
    },
    /// Another live node has this node's name, or claims its address. Both nodes report it, and no third node does.
    ///
    /// A process that was started in place of a dead one is not reported. Each other replica is reported once, and
    /// there is at most one event a minute, however often the other process restarts.
    ///
    /// The name belongs to the replica that was admitted first. Another replica gets it only with proof that
    /// the holder is gone: the holder left, is Down, another process listens at its address, or it answered
    /// neither a datagram nor a stream within 500 ms. So a process that stood still for that long loses its
    /// name to a process that was started in its place.
    #[doc(alias = "name_conflict")]
    NameTaken {
        /// The name of the other node.
        node: NodeId,
        /// Its replica id.
        other: ReplicaId,
        /// The address at which it listens.
        address: SocketAddr,
        /// Whether this node keeps the name. If not, it stops its roles and takes no further part, or it is not
        /// admitted while the other node lives. Give it a name of its own, and an address of its own.
        keeps: bool,
    },
    /// A member uses other types for a table than this node. Each of the two nodes reports the other.
    ///
    /// No data is damaged: neither node reads the other's rows as its own. Give the new types a table
    /// of their own. If the types mean the same, see
    /// [`TableConfig::schema`](crate::TableConfig::schema). Reported once for each member and table.
    SchemaDiffers {
        /// The table.
        table: String,
        /// The other node.
        node: NodeId,
        /// Its replica id.
        replica: ReplicaId,
        /// The types that this node uses.
        ours: String,
        /// The types that the other node uses.
        theirs: String,
    },
    /// Another node has no protocol version in common with this one.
    ///
    /// Neither understands the other; both report it. The event also comes if this node was not admitted, because it
    /// has no version in common with some member. Reported once an hour for each address. Update the older of the two.
    NoCommonProtocol {
        /// The address of the other node.
        address: SocketAddr,
        /// The versions that it speaks.
        theirs: Versions,
        /// The versions that this node speaks.
        ours: Versions,
    },
    /// This node has a new replica id, because another process used the same one.
    ///
    /// This happens if a virtual machine is cloned or restored while the node runs, or if rows were forged in its name.
    /// The node keeps its rows, and the tasks of its roles go on. Writes that other nodes had dropped are sent again.
    /// For the other nodes, this is a restart. At most once a minute.
    ///
    /// Of two copies that run at the same time, only one keeps the name of the node. The other one reports
    /// [`Event::NameTaken`], and leaves when a member has its rows. Rows that were removed since the machine was saved
    /// may come back, see [`Event::IslandsMerged`].
    ReplicaChanged {
        /// The former replica id.
        old: ReplicaId,
        /// The replica id from now on.
        new: ReplicaId,
    },
    /// This node stops a role, because the role is to run on other nodes instead.
    RoleMoves {
        /// The role.
        role: String,
        /// The nodes that take it over. There are several if several instances move at once.
        to: Vec<NodeId>,
    },
    /// This node compared its tables with those of a member bucket by bucket, and took over rows that it lacked.
    ///
    /// This is usual after [`Event::IslandsMerged`].
    BucketsRepaired {
        /// The member.
        replica: ReplicaId,
        /// The number of rows.
        rows: u64,
    },
    /// This node refuses the datagrams of another process, see [`security`](crate::security). Reported once an hour for
    /// each address.
    NotAuthentic {
        /// Their source, which can be forged.
        address: SocketAddr,
        /// The reason.
        why: NotAuthentic,
    },
    /// Another process says that it shares no key with this node. Reported once an hour for each address.
    KeyRefused {
        /// Its address.
        address: SocketAddr,
        /// The keys of this node. Empty if it has none.
        keys: Vec<KeyId>,
    },
    /// The keys of this node, their order or its mode have changed.
    KeysChanged {
        /// The keys from now on, the most preferred one first.
        keys: Vec<KeyId>,
        /// The mode from now on.
        mode: crate::encryption::Mode,
    },
    /// The key file cannot be used, so this node keeps its keys. Reported once for each reason.
    KeyFileIgnored {
        /// The file, what is wrong with it, and what to do.
        why: String,
    },
    /// This node has derived new secrets from its keys. Datagrams that were under way to it are lost.
    Rekeyed {
        /// The reason.
        why: RekeyReason,
    },
    /// Casts that had returned `Ok` were dropped on this node. Reported at most once a second for each reason.
    CastsDropped {
        /// The role, or the table of the server, that the last of them was for. Empty if that is unknown.
        to: String,
        /// The reason.
        why: CastDropReason,
        /// How many were dropped for this reason since the last report.
        count: u64,
    },
    /// This side of the cluster has no majority, and has evicted members that still count for
    /// [`PartitionPolicy::Majority`](crate::role::PartitionPolicy::Majority). So such roles do not run here.
    ///
    /// If the nodes are gone permanently, call [`Cluster::forget`](crate::Cluster::forget) for each. If they may be
    /// running behind a split, do not. Reported when a node is added to the list, and only if a role has this policy.
    EvictedStillCount {
        /// All evicted nodes that count.
        nodes: Vec<NodeId>,
    },
    /// A role starts on this node, although writes of its previous host may be missing here.
    ///
    /// The start has waited for 60 times [`TimingConfig::gap_timeout`](crate::config::TimingConfig::gap_timeout):
    /// 3 s in the preset `lan`. The new instance may read older rows than the old one wrote.
    HandoverIncomplete {
        /// The role.
        role: String,
        /// The replica id of the previous host.
        replica: ReplicaId,
        /// How long the start has waited.
        waited: Duration,
    },
    /// A node of this cluster answers, but this node cannot join it. Until that changes, each may run all roles.
    ///
    /// Reported within about 5 s, and at most once an hour for each address. This node keeps trying.
    CannotJoin {
        /// The address at which it answers.
        address: SocketAddr,
        /// The reason.
        why: JoinObstacle,
    },
    /// This node cannot write to its data directory. It serves from memory, and tries again every few seconds.
    ///
    /// [`Cluster::wait_durable`](crate::Cluster::wait_durable) fails until [`Event::StorageResumed`].
    StorageFailed {
        /// What the operating system said.
        why: String,
    },
    /// The data directory has all rows again.
    StorageResumed,
    /// This node does not use the file in its data directory. It has renamed the file, and takes its rows from the
    /// other members.
    DataSetAside {
        /// The new name of the file.
        path: std::path::PathBuf,
        /// The reason.
        reason: crate::engine::SetAsideReason,
    },
    /// The cluster has another number of shards of an [entity type](crate::entity) than this node.
    ///
    /// With two numbers, a key would have two entities. So this node does not declare its shards, and hosts and calls
    /// those of the cluster. To change the number, stop all nodes.
    EntityShardsDiffer {
        /// The entity type.
        entity: String,
        /// The number in force.
        standing: u32,
        /// The number of this node.
        declared: u32,
    },
    /// A role has been [starting](crate::RoleContext::starting) on this node for 30 s. Reported once for each start.
    ///
    /// Calls to the role wait meanwhile, and no other node takes it over, unless the node has a
    /// [deadline](crate::Builder::role_start_deadline).
    RoleStartSlow {
        /// The role.
        role: String,
        /// How long it has been starting.
        lasted: Duration,
    },
    /// The [time of the cluster](crate::Cluster::now) has stepped on this node.
    TimeCorrected {
        /// What it would be without the step.
        from: WallTime,
        /// What it is.
        to: WallTime,
    },
    /// A [timer](crate::timer) begins anew, because the time of the cluster went back. Its slots may repeat.
    TimerRewound {
        /// The role.
        role: String,
        /// The name of the timer.
        name: String,
        /// Up to when it had come.
        until: WallTime,
    },
    /// This node ends before it is ready, because a live member has its data directory: one of the two is a copy.
    DirectoryCopied {
        /// That member.
        node: NodeId,
    },
    /// This node has opened a durable table with other type names or another schema than its disk has for the rows.
    ///
    /// The rows may be unreadable, or read as wrong values; see [changing types](crate::storage#changing-types).
    /// Reported once for each start and table.
    StoredTypesDiffer {
        /// The table.
        table: String,
        /// The types on the disk.
        stored: String,
        /// The types that this node uses.
        ours: String,
    },
    /// [Saved entities](crate::entity) on this node had several versions, as after a netsplit. Reported at most once a
    /// second for a type.
    EntityConflicts {
        /// The type.
        entity: String,
        /// The number of entities whose type resolved the versions.
        resolved: u64,
        /// The number of versions that lost, and are kept for an operator.
        kept: u64,
    },
    /// A shard on this node does not move after all, because an entity is in a long call, or a job runs beside a node
    /// of an earlier release.
    RoleStays {
        /// The role.
        role: String,
    },
    /// An entity on this node has not asked for its first call yet. It no longer counts against
    /// [`max_starting`](crate::entity::EntitySpec::max_starting). Reported at most once a second for a type.
    EntityStartSlow {
        /// The type.
        entity: String,
        /// How long it has been starting.
        lasted: Duration,
    },
    /// An entity on this node was aborted, because it did not return after its mailbox had ended. Reported at most once
    /// a second for a type.
    EntityAborted {
        /// The type.
        entity: String,
        /// How long it had to return.
        after: Duration,
    },
    /// The [alarm](crate::entity#alarms) of an entity on this node has failed, or a job that it saved was not taken by
    /// its queue. Both are tried again. Reported at most once a second for a type.
    EntityRetries {
        /// The type.
        entity: String,
        /// The error.
        why: String,
    },
    /// A [job](crate::job) has failed on this node for the last time. Reported at most once a second for a queue.
    JobFailed {
        /// The queue.
        queue: String,
        /// The error.
        why: String,
    },
    /// A member that was evicted is back. If it holds [jobs](crate::job) that were finished meanwhile, they may run
    /// again.
    JobsMayRepeat {
        /// The queue.
        queue: String,
    },
    /// After a full-cluster restart, the cluster [waits for the disks](crate::guide#avoiding-divergent-histories) of
    /// these nodes.
    ///
    /// Start them. If one is gone for good, call [`Cluster::forget`](crate::Cluster::forget). Reported when the names
    /// change, and only if a saved entity, a queue or a role waits.
    DisksAwaited {
        /// The nodes that are missing.
        nodes: Vec<NodeId>,
        /// [`wait_for_disks`](crate::config::FoundingConfig::wait_for_disks), or `None` if the disks that are here are
        /// no majority and a role needs one. That wait has no bound.
        within: Option<Duration>,
    },
    /// Saved entities and jobs go on without the disks of these nodes. What only those have is a conflict later.
    DisksGivenUp {
        /// The nodes that are missing.
        nodes: Vec<NodeId>,
        /// How long no listed disk has arrived.
        waited: Duration,
    },
    /// The disk of this node is slow to store that a new member has a disk. That member saves all the same, so a start
    /// after a power cut at this moment would not wait for it.
    DiskListLags {
        /// How long the new member has waited.
        waited: Duration,
    },
    /// The disk of a node fails or hangs, and a type of saved entities or jobs
    /// [waits for it](crate::entity::EntitySpec::wait_for_disk). Members whose disks work take its shards. Only that
    /// node emits this; the doctor of each member reports it. The node takes shards again 10 s after the repair.
    #[non_exhaustive]
    HostDiskFails {
        /// The node.
        node: NodeId,
        /// The name of the type.
        entity: String,
    },
    /// Some rows have differed between this node and a live member for 30 s or more, and no repair has ended that. The
    /// doctor reports it at once, and the node 10 s later.
    #[non_exhaustive]
    TablesDiffer {
        /// The member.
        node: NodeId,
        /// For how long at least.
        lasted: Duration,
    },
    /// Two nodes that were apart have both run [`created`](crate::DistrServer#when-the-table-is-new), and their tables
    /// have met.
    #[non_exhaustive]
    TableCreatedTwice {
        /// The name of the table.
        table: String,
    },
    /// Too many voters are Down, so the roles, entities and queues that need a majority do not run on this side.
    #[non_exhaustive]
    MajorityLost {
        /// The voters that are missing.
        nodes: Vec<NodeId>,
    },
    /// After a full-cluster restart, a node has rejoined without its awaited disk. Data that only that disk holds is
    /// missing.
    /// The doctor reports this until the disk is back, for at most `evict_after`.
    #[non_exhaustive]
    DiskReplaced {
        /// The node.
        node: NodeId,
    },
    /// Members without a data directory vote, beside a type that needs a majority and waits for the disk. A node
    /// with that type reports this after 10 s.
    #[non_exhaustive]
    VotersWithoutDisk {
        /// These members.
        nodes: Vec<NodeId>,
        /// The name of one such type.
        entity: String,
    },
    /// [Non-voting members](crate::guide#non-voting-members) vote all the same. It is reported after 10 s.
    #[non_exhaustive]
    NonVotersVote {
        /// The nodes of releases before 0.1.4, which count all members.
        released: Vec<NodeId>,
    },
    /// The specs in force of these roles are from a configuration that no member has any more: a
    /// [deployment](crate::role#deployments) has dropped them, or was rolled back.
    #[non_exhaustive]
    RolesUndeclared {
        /// Their names.
        roles: Vec<String>,
        /// Whether all members have `declarative_roles`, so that this ends by itself.
        ends: bool,
    },
    /// The task of a role returned an error or panicked after it was asked to stop. It counts as stopped.
    #[non_exhaustive]
    RoleCleanupFailed {
        /// The role.
        role: String,
        /// The error.
        why: String,
    },
    /// This node is leaving, and stops a [`MakeBeforeBreak`](crate::role::Handover::MakeBeforeBreak) role whose
    /// successor is not up yet.
    #[non_exhaustive]
    HandoverTimedOut {
        /// The role.
        role: String,
        /// How long the node waited.
        after: Duration,
    },
    /// This node became ready while its network interface had no carrier. It may run `Majority` roles beside those of
    /// the real cluster, which [`min_nodes`](crate::config::FoundingConfig::min_nodes) prevents.
    #[non_exhaustive]
    FoundedWithoutCarrier {
        /// The name of the interface.
        interface: String,
    },
    /// This node listens on loopback, so it cannot reach a peer on another host. It reports only the first one.
    #[non_exhaustive]
    LoopbackOnly {
        /// The address that discovery has found.
        peer: SocketAddr,
    },
    /// Discovery finds only addresses of the other IP version, which this node cannot reach. It reports only the first.
    #[non_exhaustive]
    OtherIpVersion {
        /// The address at which this node listens.
        own: SocketAddr,
        /// The address that discovery has found.
        peer: SocketAddr,
    },
    /// A label has the name of a setting that is unset. In TOML, every key below `[labels]` is a label.
    #[non_exhaustive]
    SettingAsLabel {
        /// `cluster` or `net`.
        setting: String,
    },
}
