//! What you must know before production: a checklist, what each feature does not promise, and the limits.
//!
//! There is no leader and no quorum. When the network splits, each side goes on by itself, and the sides merge when
//! they meet again. A host that pauses for some seconds is such a side too. Most of this page follows from that.
//!
//! # Checklist
//!
//! 1. **Set a [key](crate::security).** Without one, nothing is encrypted or authenticated, and any process that
//!    reaches a node can join. With one, all of its holders are trusted.
//! 2. **Set [`Config::net`], and open the ports**: UDP 4870, and UDP and TCP 4871. Where broadcast does not reach, use
//!    [`discovery`]. Across continents, use the [`Preset`] `wan`.
//! 3. **Await [`Cluster::wait_ready`] at the start, and [`Cluster::leave`] on SIGTERM.** Any other end is a crash.
//! 4. **Decide what must outlast a stop of all nodes.** Make those tables [durable](crate::storage), give each node a
//!    data directory, and keep an [export](Cluster::export). Set [`wait_for_disks`](#one-history) to five minutes.
//! 5. **Decide for each role what a second instance would do.** If it does harm, use a [`FencingToken`].
//! 6. **Give each table that grows** a [ttl](TableConfig::ttl) or a [quota](TableConfig::quota).
//! 7. **Run NTP**, and start the service after the clock is synchronized.
//! 8. **Install a subscriber of `tracing`**, and serve the inspector (feature `inspector`): it has the probes and the
//!    metrics, and [troubleshooting](crate::troubleshooting) needs it. What needs a person is logged at `warn`.
//! 9. **Upgrade one node at a time**, and wait for [`Cluster::is_ready`] on the new one. If the type of a row changes,
//!    use [`Named`], and give [names](crate::versions) to messages from the start. If the spec of a role changes, raise
//!    its [revision](field@RoleSpec::revision).
//! 10. **Test a netsplit and a crash** with the feature `testkit`, as in the [tutorial](crate::tutorial). In tests,
//!     wait for [convergence](crate::member#convergence) instead of sleeping.
//!
//! # One history
//!
//! Each data directory lists the disks of the cluster. After a stop of all, saved entities and jobs wait for the listed
//! disks, because any of them may have the last save. The node that left last waits for no one. Tables, other roles
//! and [`Cluster::is_ready`] do not wait, so an ordered stateful set starts. A new disk is listed once it has met
//! another one.
//!
//! For a cluster that must never have two histories:
//!
//! 1. **Give each host a data directory.** Give its types and queues [`Majority`](PartitionPolicy::Majority) and
//!    [`wait_for_disk`](EntitySpec::wait_for_disk). `Majority` also needs most of the listed disks, without a bound. A
//!    disk that is empty, or whose node had left, is not among these. So if all nodes left at once, all must return.
//! 2. **Set [`founding.wait_for_disks`](FoundingConfig::wait_for_disks) to five minutes.** It bounds the wait for the
//!    other disks, and counts from the last one that arrived. The default is 10 s. What a later disk alone has is then
//!    a [conflict](crate::entity#conflicts).
//! 3. **Set [`founding.join_only`](FoundingConfig::join_only) on each node that starts without a disk, or with an empty
//!    one**, except at the very first start. Such a node knows of no cluster, and would found one if it finds none.
//!
//! [`MessageError::AwaitsDisks`], [`Event::DisksAwaited`] and the doctor name the missing nodes. Start them. If one is
//! gone for good, [`forget`](Cluster::forget) it, or start a node with its name and an empty disk.
//!
//! **Nodes that only call count towards `Majority` too.** Three dead web nodes stop the entities of three healthy
//! hosts, until they are back or forgotten. So let web nodes [leave](Cluster::leave), and keep them fewer than the
//! hosts.
//!
//! # What is not promised
//!
//! ## Tables
//!
//! - **A write is not on all nodes when it returns.** [`Cluster::wait_replicated`] waits for that.
//! - **Of two concurrent writes to one [`Lww`] row, one is lost.** [`Table::update`] and [`Table::insert_many`] are
//!   atomic on their own node only. Other nodes may see a part of the rows for a moment.
//! - **A removed [`Counter`] can come back.** If another node counts at the same time, the counter returns with all
//!   that the other node ever counted. The same holds for the other values that keep one share for each writing node.
//! - **A removed row can come back** with a node that kept running and returns after its eviction.
//! - **A row in memory outlasts its node only if a second node holds it.** [`Cluster::leave`] waits for that, a crash
//!   does not. The last node that leaves takes such tables with it, unless it finds another cluster at an address that
//!   it knows. `leave` returns how many rows were lost.
//!
//! ## Durable tables
//!
//! - **A write returns before it is on the disk.** [`Cluster::wait_durable`] waits for the disk of this node only.
//! - **After a stop of all, the first node shows its own disk**, which may be old, until the others have joined.
//! - **A disk is set aside** if the cluster ran for ten days without it. The files are not encrypted.
//! - **Rows are never converted.** Read [changing types](crate::storage#changing-types) before you change one.
//!
//! ## Roles, servers and calls
//!
//! - **A role is not exclusive across a split.** Each side runs the full count. With [`PartitionPolicy::Majority`] at
//!   most one side does, within the limits [below](#what-is-promised-of-roles).
//! - **A role may run too often for a moment within one side**: until all members agree, and during a handover with
//!   [`MakeBeforeBreak`](Handover::MakeBeforeBreak).
//! - **A call that failed may have been carried out**, but never twice. If [`MessageError::is_safe_to_retry`] is true,
//!   it certainly was not. A call fails after 5 seconds without an answer; `call_within` takes another time. A cast may
//!   be lost. The node that drops it counts it ([`Event::CastsDropped`]).
//! - **A state that one instance hands to the next may be lost** with the node that was to take it. A table is safer.
//!
//! ## Entities
//!
//! - **A [saved entity](crate::entity) has two versions after a split**, unless its type needs a `Majority`. A lone
//!   node answers with one copy. A power cut of all nodes loses about 10 ms, unless the type waits for the disk.
//! - **A plain entity that keeps its state in a table can lose updates that it has answered**: after a pause of its
//!   host, a crash or a split. `wait_replicated` and `Majority` do not rule that out. The same holds for a role or a
//!   [server](crate::server). Read [what such a state risks](crate::entity#what-state-in-a-table-risks).
//! - **The number of shards changes only with a stop of all nodes.** The default is 256; take about ten for each node.
//!
//! ## Jobs and alarms
//!
//! - **A [job](crate::job) or an [alarm](crate::entity#alarms) can run twice**, for example after a crash, in a split,
//!   or after a restore. Use the id of the job as an idempotency key.
//! - **Without data directories, a stop of all nodes loses them.**
//!
//! ## Timers
//!
//! - **A slot of a [timer](crate::timer) can run twice**, for example after a crash or in a split. Use the slot as an
//!   idempotency key.
//! - **Only the newest due slot runs.** Older ones are skipped and counted. Without a data directory, a stop of all
//!   nodes makes the timer a new one.
//!
//! ## Topics and presence
//!
//! - **A [topic](crate::topic) has no history, and can lose messages**: at a slow subscriber, or when a member goes
//!   Down. The subscriber is told. It should then read the state again, for example from a table.
//! - **An entry of a [presence](crate::presence) is no lock.** Each side of a split shows its own entries. Those of a
//!   silent host stay for some seconds.
//!
//! ## Time
//!
//! - **Clocks decide the later of two writes, ttls and timers.** The time of a cluster begins as the clock of its
//!   founder, and a node that joins takes it over before it reads or writes a row. When most hosts' clocks agree on
//!   another time, the cluster follows them, and each ttl keeps its rest.
//! - **After a stop of all, a founder whose clock is ahead expires rows early.** See [`Cluster::now`], and
//!   `docs/time.md` in the repository.
//!
//! ## Your program around the node
//!
//! - **A blocked runtime loses its roles** after [`Config::stall_timeout`], by default 30 s. Put code that blocks into
//!   `spawn_blocking`.
//! - **An index and the closure of an update run while the tables are locked.** If they wait for a lock of yours, use
//!   no table while you hold it. [`embedding`](crate::embedding) has this and the other traps.
//!
//! # What is promised of roles
//!
//! - **No role waits for another one.** A role starts, stops and moves when the members agree on that role, also while
//!   other roles are added, removed or keep failing. A removed role stops as soon as its host learns of the removal.
//! - **A successor sees what its predecessor wrote.** After a move or a leave, the new instance starts when its node
//!   holds all that the old node wrote until the old instance ended. With
//!   [`MakeBeforeBreak`](Handover::MakeBeforeBreak), this covers the writes until the handover began. After a crash,
//!   it covers the writes that have reached another member, unless that runs release 0.1.1. The wait ends after 3 s (12
//!   s in the preset `wan`) with [`Event::HandoverIncomplete`].
//! - **A minority stops its [`Majority`](PartitionPolicy::Majority) roles.** A node asks them to end once it has held
//!   half of the nodes or more as Down for [`settle`](TimingConfig::settle). Until it has noticed the split and the
//!   tasks have ended, both sides may run the role. Newcomers that still pull the rows keep a role running, but start
//!   none.
//! - **A minority does not become a majority by waiting.** It evicts the other side after
//!   [`evict_after`](TimingConfig::evict_after), but keeps counting these nodes until they return, other processes take
//!   their names, or you call [`Cluster::forget`]. [`Event::EvictedStillCount`] names them. A side with a majority
//!   stops counting a node when it evicts it; if it has regained the majority, after `evict_after`.
//!
//! Each side counts the nodes that it knows. So two sides can both have a majority if you add nodes to a minority, call
//! `forget` there for nodes that still run, or restart all of its nodes at once without [disks](#one-history). They
//! also can if a majority has evicted the minority, and some nodes of the majority then end up on the side of the
//! minority.
//!
//! While a node of release 0.1.0 is in the view, starts and moves wait until no role changes, and evicted
//! nodes do not count. Such a node keeps none of these promises for the roles that it hosts.
//!
//! # Limits
//!
//! Every node holds every table and presence in memory. The supported size of a cluster is the measured one.
//!
//! | | Maximum | Beyond it |
//! |---|---|---|
//! | members of a cluster | 4,096; 200 are supported | [`WaitError::Timeout`] with [`NotReady::Full`] |
//! | roles of a cluster | 10,000 ([`RoleSpec::MAX_ROLES`]) | [`RoleSpecError::TooMany`] |
//! | tables in use on a node | 1,024 | [`TableError::TooMany`] |
//! | a key | about 1 KiB ([`TableConfig::MAX_KEY`], [`TableConfig::MAX_SHARED_KEY`]) | [`RowError`] |
//! | a value | 64 KiB ([`TableConfig::MAX_VALUE`]) | [`RowError`] |
//! | rows of a table | memory, or [`TableConfig::quota`] | [`WriteError`] |
//! | a call or a cast | about 1 MiB | [`MessageError::TooLarge`] |
//! | a message of a topic | 64 KiB | [`TooLarge`](crate::topic::TopicError::TooLarge) |
//! | entities of a type on a node | 100,000 by default | [`MessageError::Full`] |
//! | the state of a saved entity | 62 KiB | [`MessageError::StateTooLarge`] |
//! | jobs of a queue | 100,000 by default | [`JobError::Full`] |
//! | entries of a presence | 64 MiB by default | writes fail |
//! | timers of a cluster | 20,000 | [`TooMany`](crate::error::TimerError::TooMany) |
//!
//! In the repository, `docs/limits.md` has the other limits, and `docs/performance.md` the measured sizes of clusters.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};
