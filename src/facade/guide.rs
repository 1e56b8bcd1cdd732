//! What you must know before production: a checklist, and what is not promised.
//!
//! There is no leader and no quorum. When the network splits, each side goes on by itself, and the sides merge when
//! they meet again. A host that pauses for some seconds is such a side too.
//!
//! # Checklist
//!
//! 1. **Set a [cluster key](crate::security).** Without one, any process that reaches a node can join.
//! 2. **Set [`Config::net`], and open the ports**: UDP 4870, and UDP and TCP 4871. Where broadcast does not reach, use
//!    [`discovery`]. Across continents, use the [`Preset`] `wan`.
//! 3. **Await [`Cluster::wait_ready`] at the start, and [`Cluster::leave`] on SIGTERM.** Any other end is a crash.
//! 4. **Decide what must survive when all nodes stop.** Tables, saved entities and jobs need
//!    [data directories](crate::storage) for that. Keep an [export](Cluster::export) as a backup.
//! 5. **Decide for each role what a second instance would do.** If it does harm, use a [`FencingToken`].
//! 6. **Give each growing table a [time to live](TableConfig::ttl) or a [quota](TableConfig::quota)**, because every
//!    node holds it in memory. `docs/limits.md` in the repository lists the limits.
//! 7. **Start the service after NTP has set the clock.** Clocks decide which write is later, and when rows expire.
//! 8. **Put blocking code into `spawn_blocking`.** A node whose [runtime](crate::embedding) is blocked for 30 s loses
//!    its roles.
//! 9. **Install a `tracing` subscriber, and serve the inspector** (feature `inspector`). You need both for
//!    [troubleshooting](crate::troubleshooting).
//! 10. **Encode rows and messages [with field names](crate::versions) from the start**, so that their types can change.
//!     Upgrade one node at a time, and wait until the new one [is ready](Cluster::is_ready).
//! 11. **Set [`declarative_roles`](crate::role#deployments)**, so that a deployment can drop a role or be rolled back.
//! 12. **Test a split and a crash** with the feature `testkit`. The [tutorial](crate::tutorial) has such a test.
//!
//! # What is not promised
//!
//! - **A write returns before it is safe.** [`Cluster::wait_replicated`] waits for the other nodes, and
//!   [`Cluster::wait_durable`] for the disk of this node.
//! - **Of two concurrent writes to one [`Lww`] row, one is lost.** [`Table::update`] and [`Table::insert_many`] are
//!   atomic only on their own node.
//! - **A removed [`Counter`] can come back.** If another node adds to it at the same time, it returns with all that the
//!   other node ever added. The same holds for the other values that keep one share for each writing node.
//! - **A removed row can come back** with a node that kept running and returns after its eviction. It stays away for
//!   ten days, as long as a process runs that saw the removal. The cluster *evicts* a member that has been Down for [an
//!   hour](TimingConfig::evict_after), and sooner if another process takes its name or 250,000 removals wait for it.
//! - **A role is not exclusive.** By default, each side of a split runs it. Even without a split, an extra instance may
//!   run until the members agree, or during a [`MakeBeforeBreak`](Handover::MakeBeforeBreak) handover.
//! - **A call that failed may have been carried out**, but never twice. Casts and the messages of a topic can be lost.
//! - **A saved entity has two versions after a split**, unless its type needs a `Majority`.
//! - **A role, server or plain entity can lose updates that it has answered**, even with `wait_replicated` and
//!   `Majority`. Use a [saved entity](crate::entity) for such state.
//! - **A job, an alarm or the tick of a timer can run twice.** Make its work idempotent.
//!
//! # What is promised of roles
//!
//! - **Only balancing waits for other roles.** A role starts, stops and fails over even while other roles change or
//!   keep failing. Moves for balance wait while an instance is yet to be placed, or a tenth of all are moving. A
//!   removed role stops as soon as its host learns of the removal.
//! - **A new instance sees what the previous one wrote.** After a crash, this covers the writes that reached another
//!   member. With [`MakeBeforeBreak`](Handover::MakeBeforeBreak), it covers the writes before the handover began. If
//!   the writes do not arrive within 3 s (12 s with `wan`), the instance starts anyway, and its node reports
//!   [`Event::HandoverIncomplete`].
//! - **A minority stops its [`Majority`](PartitionPolicy::Majority) roles.** Until it has noticed the split and the
//!   tasks have ended, both sides may run them.
//! - **A minority does not become a majority by waiting.** It counts the missing nodes until they return, other
//!   processes take their names, or you call [`Cluster::forget`].
//! - **With `Majority`, set [`founding.min_nodes`](FoundingConfig::min_nodes) to a majority of the voters.** Otherwise
//!   a host that boots without its network or a data directory bootstraps a cluster, in which it is the majority.
//!
//! Each side counts only the nodes that it knows. So two sides can both have a majority if you add nodes to a minority,
//! call `forget` there for nodes that still run, or restart all its nodes at once without disks. This can also happen
//! if the majority evicts the minority, and some of its nodes then change sides.
//!
//! # Non-voting members
//!
//! By default all members count, so three crashed web nodes stop the `Majority` entities of three healthy hosts. Set
//! [`founding.non_voting`](FoundingConfig::non_voting) on nodes that come and go. Such a node holds the tables, makes
//! calls, runs ordinary roles and works on jobs. It can run the same program as the hosts, without a disk. But:
//!
//! - It counts in no majority or quorum, and confirms no save of a `Majority` type.
//! - It hosts no `Majority` role, and no shard of a type with `Majority` or `wait_for_disk`.
//! - It founds no cluster, and no start waits for its disk. The end of the last voter is a stop of all.
//!
//! That holds from its admission on. While any node runs release 0.1.4, a non-voter counts as a missing voter until it
//! is ready, even if it crashes before that.
//!
//! Upgrade all nodes to 0.1.4 first, and then give the setting to one at a time. While a member has an earlier release,
//! all vote, and the doctor says so. So do not start the first such node, or end the last, during a split: the two
//! sides would count different voters.
//!
//! # One history
//!
//! When a whole cluster restarts, any of its disks may hold the newest state. A node that went on from an older disk
//! would begin a second, conflicting history. So each data directory lists the other disks that it has met, and saved
//! entities and jobs wait for those. The node that left last does not have to wait. Tables and [`Cluster::is_ready`] do
//! not wait either, so you can start the nodes one by one.
//!
//! If your cluster must never have two histories:
//!
//! 1. **Give each host a data directory, and set `Majority` and [`wait_for_disk`](EntitySpec::wait_for_disk)** on
//!    entity types and queues. `Majority` waits without a time limit for more than half of the listed disks. Empty
//!    disks and those of nodes that had left do not help to reach that number. So if all nodes left at once, all must
//!    return.
//! 2. **Raise [`founding.wait_for_disks`](FoundingConfig::wait_for_disks) from 10 s to five minutes.** After that time,
//!    the cluster goes on without the remaining disks. States that only such a disk holds become
//!    [conflicts](crate::entity).
//! 3. **Make each node without a disk a [non-voting member](#non-voting-members).**
//! 4. **Set [`founding.join_only`](FoundingConfig::join_only) on a host with an empty disk**, except at the very first
//!    start. Otherwise it founds a new cluster if it finds no other. If it has the name of an awaited disk, it ends the
//!    wait for that one, and all members report [`Event::DiskReplaced`].
//! 5. **Set `founding.min_nodes` to a majority of the hosts**, so that no host bootstraps a cluster alone if it has
//!    lost its disk unnoticed. That many must then run before any is ready.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};
