//! What you must know before production: a checklist, and what is not guaranteed. See the [glossary](crate::glossary)
//! for terms.
//!
//! By default, unisono is AP in CAP terms: available and eventually consistent, with no quorum. During a network
//! partition, each side keeps working (split brain), and the sides merge when the partition heals. A host that freezes
//! for several seconds is replaced, and [catches up](#paused-processes) when it resumes.
//!
//! The partition policy [`Majority`](PartitionPolicy::Majority) trades availability for consistency: a role, entity
//! type or queue with this policy runs only on the side that has a majority of the voters. Tables stay writable on
//! every side of a partition.
//!
//! # Checklist
//!
//! 1. **How do the nodes find each other?** Set [`Config::net`] for broadcast, or use [`discovery`]. Open UDP port
//!    4870, and UDP and TCP port 4871. Across continents, use the [`Preset`] `wan`.
//! 2. **What must survive a full-cluster shutdown?** Tables, saved entities and jobs survive only with
//!    [data directories](crate::storage). Keep an [export](Cluster::export) as a backup.
//! 3. **What must not run twice in a partition?** Give it `Majority`, and protect its resources with a
//!    [`FencingToken`].
//! 4. **What bounds each growing table?** Every node holds it in memory, so choose a [TTL](TableConfig::ttl) or a
//!    [quota](TableConfig::quota). See the [size limits](crate::operations::limits).
//! 5. **Which clock do the hosts follow?** Clocks decide which write wins, and when rows expire, so start the service
//!    after NTP.
//! 6. **Who notices a problem?** Install a `tracing` subscriber, and serve the inspector (feature `inspector`):
//!    [troubleshooting](crate::troubleshooting) needs both.
//!
//! A node [does not start](crate::config#required-settings) without the settings that have no safe default.
//! [Embedding](crate::embedding) covers blocking code and the shutdown.
//!
//! # What is not guaranteed
//!
//! - **A write returns before it is replicated or on disk.** [`Cluster::wait_replicated`] waits for the other nodes,
//!   and [`Cluster::wait_durable`] for the [local disk](crate::storage).
//! - **Of two concurrent writes to an [`Lww`] (last-writer-wins) row, one is lost.** [`Table::update`] and
//!   [`Table::insert_many`] are atomic only on the local node.
//! - **A removed [`Merge`](crate::table::Merge) value can reappear** with a concurrent update on another node.
//! - **A removed row can reappear when an evicted node rejoins without having restarted.** A removed row stays removed
//!   if the evicted node rejoins within ten days, and the other nodes have not all been stopped at once. The cluster
//!   *evicts* a member that has been Down for [an hour](TimingConfig::evict_after), or sooner if another process takes
//!   its name or 250,000 tombstones accumulate.
//! - **A role does not guarantee mutual exclusion.** By default, each side of a partition runs the role. Even without a
//!   partition, an extra instance may run until the members agree on placement, or during a
//!   [`MakeBeforeBreak`](Handover::MakeBeforeBreak) handover.
//! - **A failed call may still have executed.** Calls are at-most-once, except that a [saved entity](crate::entity) may
//!   run a call's code again after a failover. Casts and topic messages can be lost.
//! - **A saved entity can have conflicting versions after a partition**, unless its type uses `Majority`.
//! - **A role or plain entity can lose acknowledged updates**, even with `wait_replicated` and `Majority`. A
//!   [server](crate::server#replies) can if both sides of a partition write one row.
//! - **A job, an alarm or a timer tick can run twice**, so make its handler idempotent.
//! - **An overloaded mailbox rejects calls** ([load shedding](crate::error#overload)).
//!
//! # Role guarantees
//!
//! - **A role starts, stops and fails over even while other roles change or keep failing.** Only rebalancing waits for
//!   other roles: it pauses while any instance awaits a node, or 10 % of all instances are moving. A removed role stops
//!   as soon as its host learns of the removal.
//! - **A new instance sees the previous instance's table writes.** After a crash, the new instance sees the writes that
//!   reached another member. In an overlapping handover ([`MakeBeforeBreak`](Handover::MakeBeforeBreak)), the new
//!   instance sees the writes made before the handover began. If the previous instance's writes do not arrive within
//!   3 s (12 s with `wan`), the new instance starts anyway, and its node reports [`Event::HandoverIncomplete`].
//! - **The minority side of a partition stops its [`Majority`](PartitionPolicy::Majority) roles.** Until the minority
//!   has detected the partition and stopped its instances, both sides may run a `Majority` role.
//! - **A partition's minority side never gains quorum by waiting**: unreachable nodes still count as voters until they
//!   rejoin, other processes take their names, or you call [`Cluster::forget`].
//! - **With `Majority`, set [`founding.min_nodes`](FoundingConfig::min_nodes) to a majority of the voters.** With a
//!   lower value, a host that boots with no network and no data directory can bootstrap a cluster of its own, and
//!   run `Majority` roles there.
//!
//! Each side of a partition computes quorum from its own member list. Both sides of a partition can have a majority
//! (split brain) if you add nodes to the minority, make the minority `forget` running nodes, or restart all minority
//! nodes at once without disks. Split brain is also possible if a partition's majority side evicts the minority, and
//! some majority nodes then end up on the minority's side.
//!
//! # Non-voting members
//!
//! By default every member is a voter, so if three web nodes of a six-node cluster crash, the other three lose quorum
//! and stop their `Majority` entities. Set [`founding.non_voting`](FoundingConfig::non_voting) on ephemeral nodes. A
//! non-voter holds the tables, makes calls, runs ordinary roles and executes jobs. A non-voter can run the voters'
//! program, without a disk. Once a non-voter joins, these restrictions apply:
//!
//! - A non-voter counts towards no majority or quorum, and acknowledges no writes of `Majority` entities.
//! - A non-voter hosts no `Majority` role, and no shard of an entity type with `Majority` or `wait_for_disk`.
//! - A non-voter never bootstraps a cluster, and a restarting cluster does not wait for its disk. Stopping the last
//!   voter counts as a full-cluster shutdown, even if non-voters keep running.
//!
//! # Paused processes
//!
//! While a process is paused for several seconds, for example by a VM migration, other members take over its roles. So
//! after a pause, a node holds its timers and the mailboxes of its roles, servers and plain entities until it has the
//! writes of each member that is not Down. An unpinned singleton that finds its successor running stops, and hands
//! nothing over. Any other role that was taken over stays held until one instance has stopped. No hold exceeds 30 s
//! (120 s with `wan`), and a node without other members continues immediately.
//!
//! If a server runs as a role that can move, its running handler is held too, at its next `await`. Its writes to the
//! server's table fail with [`WriteError::Paused`] before that, and after a takeover, also in `terminate`. That fails
//! one message. Other writes are not refused.
//!
//! With `own_thread(false)`, code that blocks the node's runtime causes a pause too.
//!
//! # Avoiding divergent histories
//!
//! By default, the cluster prefers availability in three cases. If its history must never diverge, choose otherwise:
//!
//! 1. **Both sides of a partition keep working, even after a restart.** Set `Majority` and
//!    [`wait_for_disk`](EntitySpec::wait_for_disk) on entity types and queues, and make each diskless node a
//!    [non-voting member](#non-voting-members). After a full-cluster restart, they then wait for a majority of all
//!    disks, including those of nodes that were Down.
//! 2. **Given a quorum, saved entities and jobs wait only 10 s for the other disks.** Entity states that only a late
//!    disk holds become [conflicting versions](crate::entity#conflicts). Set
//!    [`founding.wait_for_disks`](FoundingConfig::wait_for_disks) to wait longer. It also limits the wait for the
//!    quorum, so keep `min_nodes` at a majority of the hosts.
//! 3. **Nodes without stored data can bootstrap a cluster**, if `min_nodes` of them find no other node. Set
//!    [`founding.join_only`](FoundingConfig::join_only) on a host with an empty disk, except for the initial bootstrap.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};
