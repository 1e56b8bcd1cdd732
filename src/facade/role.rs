//! Roles: supervised tasks that run on a given number of nodes, such as cluster singletons.
//!
//! A *role* is a task that the cluster keeps running. A role's *kind* names the function that it runs, and each running
//! copy is an *instance*. The cluster places an instance on the least busy node that has registered the kind. When a
//! node crashes or leaves, its roles fail over to other nodes. See the [role guarantees](crate::guide#role-guarantees).
//! A singleton role gives you [leader election](crate::recipes#leader-election).
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::{Cluster, RoleContext, RoleSpec};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = Cluster::builder()
//!     .name("parking")
//!     # .port(0)
//!     .role_kind("gate", |context: RoleContext| async move {
//!         println!("{} opens on the {} side", context.role(), context.arguments());
//!         context.stopped().await; // until the role moves, or the node leaves
//!         Ok(())
//!     })
//!     .role(RoleSpec::new("gate-1").kind("gate").arguments("north"))
//!     .role(RoleSpec::new("gate-2").kind("gate").arguments("south"))
//!     .start()
//!     .await?;
//! cluster.wait_ready(Duration::from_secs(10)).await?;
//! cluster.converged().await?;
//! assert_eq!(cluster.lookup("gate-1")[0].node, *cluster.node());
//! # Ok(())
//! # }
//! ```
//!
//! # Call a role
//!
//! Any node can call a role by name. A *call* is a request with a reply, and a *cast* is a fire-and-forget message.
//!
//! ```
//! # use std::time::Duration;
//! use unisono::{Cluster, RoleContext, RoleSpec, role::{Message, RoleProtocol}};
//!
//! struct Gate;
//!
//! impl RoleProtocol for Gate {
//!     type Call = String; // a plate
//!     type Reply = bool; // whether the gate opens
//!     type Cast = ();
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = Cluster::builder()
//!     .name("parking")
//!     # .port(0)
//!     .role_kind("gate", |context: RoleContext| async move {
//!         let mut mailbox = context.mailbox::<Gate>();
//!         while let Some(message) = mailbox.next().await {
//!             if let Message::Call(plate, caller) = message {
//!                 caller.reply(plate.starts_with("ABC"));
//!             }
//!         }
//!         Ok(())
//!     })
//!     .role(RoleSpec::new("gate-1").kind("gate"))
//!     .start()
//!     .await?;
//! cluster.wait_ready(Duration::from_secs(10)).await?;
//! assert!(cluster.role::<Gate>("gate-1").call("ABC 123".into()).await?);
//! # Ok(())
//! # }
//! ```
//!
//! A call waits for up to 5 seconds, even while the role moves between nodes. [`RoleRef::call_within`] takes a custom
//! timeout. If the role's node crashes during a call, the call fails immediately. A failed call may still have
//! executed, unless [`MessageError::is_safe_to_retry`] is true.
//!
//! # A role on every node
//!
//! [`RoleSpec::on_every_node`] runs the role on each node that has registered the kind and has the required labels,
//! like a Kubernetes `DaemonSet`. Once the cluster has [converged](crate::member#convergence), each eligible node runs
//! exactly one instance, unless the role has failed there. [`RoleRef::broadcast`] sends a cast to all instances.
//!
//! # Placement and rebalancing
//!
//! The cluster-wide setting `balance` is `even`, `sticky`, `off` or `rendezvous`:
//!
//! | [`Balance`] | An instance starts on | Advantage | Drawback |
//! |---|---|---|---|
//! | `Even`, the default | the least busy node | Instance counts are even, and new instances avoid nodes that are [short of CPU or memory](crate::load). | Placement depends on the order of starts and crashes. |
//! | `Sticky` | the least busy node | Fewer moves: instances move off a node only if it runs over 1.25 times the per-node average, rounded up. | Instance counts are less even, and moves start immediately, even while nodes join or leave. |
//! | `Off` | the least busy node | Running instances are never rebalanced. | The first node keeps every role that it started. |
//! | `Rendezvous` | the node with the highest hash of role name and node name | The same node names give the same placement. | Counts are even only on average, and load is ignored. |
//!
//! To shard data or work by rendezvous hashing, use [`Cluster::rendezvous_ranking`] or [`rendezvous_ranking`].
//!
//! `Even` and `Rendezvous` rebalancing is throttled: at most 10 % of all instances, and one per role, move at a time.
//! While an instance connects or warms a cache, hold the guard from [`RoleContext::starting`]. Failovers, graceful
//! shutdowns and moves between zones are not throttled.
//!
//! # Pinned instances and cordoned nodes
//!
//! A move restarts an instance. To protect a long session, hold the guard from [`RoleContext::pin`]: rebalancing then
//! moves other roles and shards instead. A pinned instance also outlasts any younger duplicate from a network
//! partition. A graceful shutdown, a removal or a constraint still stops it.
//!
//! To keep new work away from a node that warms up or awaits maintenance, cordon it with [`Cluster::cordon`],
//! [`Builder::cordoned`] or `unisono cordon`. It keeps its roles, and gets new roles, shards and
//! [allocations](crate::load) only if no other node can take them. Its job workers and roles on every node continue.
//! After a partition, the duplicates that it has started stop first.
//!
//! # Anti-affinity
//!
//! Roles that are [apart from](method@RoleSpec::apart_from) each other never share a node. If such roles block all
//! nodes of a missing instance, up to eight of their instances move to make room, except with `Off`.
//!
//! A role with a fixed count never loses an instance to another role. So with a leader and three workers on four nodes,
//! the leader stays down if its host dies; [`Cluster::explain`] and the doctor name the blocking role. Declare the
//! workers with `on_every_node().apart_from("leader")` instead: such a role yields one node, but never its last, to the
//! first instance of a role that it lists.
//!
//! # Network partitions
//!
//! A role's [`PartitionPolicy`] decides which sides of a network partition run the role:
//!
//! | Policy | The role runs on | Consequence |
//! |---|---|---|
//! | `Overlap`, the default | every side | The role stays available, at the cost of split brain. |
//! | `Majority` | the side with more than half of the voters | At most one side runs the role; after an even split, neither does. |
//! | `Quorum(n)` | every side with at least `n` voters | Several sides can run the role, unless `n` exceeds half of all voters. |
//!
//! Under any policy, two sides can run the role until the partition is detected and one task has stopped. When the
//! partition heals, surplus instances stop, normally the newest. If the survivor's token is then raised, another
//! instance may have written meanwhile. So a role that caches rows reloads them:
//!
//! ```
//! # use unisono::{Lww, RoleContext, role::RoleResult};
//! # async fn run(context: RoleContext) -> RoleResult {
//! # let table = context.cluster().table::<u8, Lww<u64>>("prices")?;
//! # async fn serve(_: Vec<(u8, u64)>, context: &RoleContext) -> RoleResult { Ok(context.stopped().await) }
//! loop {
//!     let token = context.token();
//!     tokio::select! {
//!         ended = serve(table.iter().collect(), &context) => return ended,
//!         _ = context.token_changed(token) => {}
//!     }
//! }
//! # }
//! ```
//!
//! The guide has [the conditions for `Majority`](crate::guide#role-guarantees).
//!
//! # Failures
//!
//! A failed task restarts on its node with exponential backoff. After repeated failures, the node gives up: it is
//! *excluded* from hosting the role for a minute, and another node takes over. [`Restarts`] has the rules. If a task
//! returns an error after being asked to stop, its node emits the warning [`Event::RoleCleanupFailed`].
//!
//! # Deployments
//!
//! The members' configurations are the source of truth for each role's definition (its *spec*):
//!
//! - **A node starts its instances with the arguments from its own configuration**, if it declares the same role kind,
//!   so old code never receives a newer version's arguments. A role's other settings, such as its instance count, come
//!   from the configuration with the highest [revision](field@RoleSpec::revision).
//! - **A role definition that no member's configuration contains is replaced** after ten seconds by a member's
//!   definition of that role.
//! - **A role that no member declares stops** after five minutes, and restarts when a node that declares it joins.
//!
//! A Down member's configuration keeps its roles defined until the member is evicted. If a canary node crashes and no
//! live member declares or can host its version of a role, the live members revert to their own version after ten
//! seconds, provided they have quorum.
//!
//! These rules affect neither entity shards nor role changes made at run time. So a tool or coordinator that starts a
//! role, or changes its arguments, for other nodes calls [`Cluster::add_role`].
//!
//! In a cluster of different programs, [`declarative_roles(false)`](Builder::declarative_roles) disables the rules.
//! That node takes the arguments of the highest revision. While it is a member, no role stops or rolls back by itself:
//! the log and the doctor report the obsolete specs, and `unisono reset-role NAME` clears them.
//!
//! ## Rename a role
//!
//! A renamed role is a new role, and would run beside the old one for minutes. To rename a singleton, stop it first,
//! which causes downtime until the first upgraded node is ready. The commands need an inspector with `allow_changes`.
//!
//! | Step | From `biller` to `billing` | Rollback |
//! |---|---|---|
//! | 1 | `unisono remove-role biller` | `unisono remove-role billing` |
//! | 2 | Wait for the shutdown grace period (`stop_grace`). | Wait likewise. |
//! | 3 | `unisono reset-role billing`, to undo any earlier `remove-role billing` | `unisono reset-role biller` |
//! | 4 | Deploy the new version. | Deploy the old version. |
//!
//! # Caveats
//!
//! - **A role is not a lock.** If two instances would harm a resource, such as a database, send the fencing token from
//!   [`RoleContext::token`] with each request, and have the resource reject any token below the highest it has seen.
//!   [`FencingToken`] documents a safe read-modify-write, and what to do when a token is rejected.
//! - **A task that returns without being asked to stop has failed**, even if it returns `Ok(())`. The cluster restarts
//!   the task after a backoff, and on another node after several failures. In the task, await [`RoleContext::stopped`],
//!   or read the mailbox until it returns `None`.
//! - **In a handover, the old instance stops before the new one starts**, so there is a short gap. A role's new node
//!   first fetches the rows that its old node wrote. With [`Handover::MakeBeforeBreak`], the old and new instances
//!   briefly overlap. `MakeBeforeBreak` needs a [`leave_timeout`](crate::Config::leave_timeout) above twice the role's
//!   startup time, or a graceful shutdown causes downtime and the warning [`Event::HandoverTimedOut`].
//! - **A cast can be lost even if it returned `Ok`**, for example when a remote mailbox is full.
//!   [`Event::CastsDropped`] reports dropped casts. For backpressure, use [`RoleRef::cast_within`], which waits for
//!   mailbox capacity.
//! - **The first node initially runs all roles.** Ten seconds after the last membership change, roles are rebalanced
//!   until the nodes have similar instance counts.
//! - **Roles share your tokio runtime**, so put blocking code into `spawn_blocking`.
//!
//! # Configure and inspect roles
//!
//! | To | Use |
//! |---|---|
//! | run several instances, one per node | [`RoleSpec::count`](method@RoleSpec::count) |
//! | choose nodes by label | [`RoleSpec::only_on`] |
//! | spread the instances over zones | [`RoleSpec::spread_over`](method@RoleSpec::spread_over) |
//! | keep two roles on different nodes (anti-affinity) | [`RoleSpec::apart_from`](method@RoleSpec::apart_from) |
//! | set the partition policy | [`RoleSpec::partition`](method@RoleSpec::partition) |
//! | start the new instance before the old one stops | [`RoleSpec::handover`](method@RoleSpec::handover) |
//! | set the restart backoff and limits | [`RoleSpec::restarts`](method@RoleSpec::restarts) |
//! | pass state to the next instance | [`RoleContext::hand_over_named`] |
//! | add or remove a role at run time | [`Cluster::add_role`], [`Cluster::remove_role`] |
//! | see where roles run, and why | [`Cluster::roles`], [`Cluster::lookup`], [`Cluster::explain`] |
//! | see which roles would move if a node left | [`Cluster::what_if`] |
//!
//! A role change made at run time overrides the configurations of all nodes. To undo a run-time change, raise the
//! role's configured [revision](field@RoleSpec::revision), or call [`Cluster::reset_role`].

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::cluster::{
    Aborted, AllNodes, HandlerConfig, HandlerContext, Mailbox, Message, NodeRef, PinGuard, ReadinessGuard, Responder,
    RoleContext, RoleError, RoleProtocol, RoleRef, RoleResult,
};
pub use crate::engine::{RoleHost, RoleStatus, StopReason, Unplaced};
pub use crate::roles::{
    Balance, ClaimInfo, ClaimState, Explanation, FencingToken, Handover, InstanceId, Move, NewNode, Obstacle,
    Outranked, PartitionPolicy, PlacementReason, PolicyBlock, RankedCandidate, RemovalReason, Restarts, RoleChange,
    RoleOrigin, RoleSpec, WhatIf, rendezvous_ranking,
};
