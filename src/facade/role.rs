//! Roles: supervised tasks that run on a given number of nodes, such as cluster singletons.
//!
//! A *role* is a task that the cluster keeps running. A role's *kind* names the function that it runs, and each running
//! copy is an *instance*. The cluster places an instance on the least busy node that has registered the kind. When a
//! node crashes or leaves, its roles fail over to other nodes. The guide has the exact
//! [guarantees](crate::guide#role-guarantees). For leader election, use a singleton role, as in
//! [this recipe](crate::recipes#leader-election).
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
//!     const NAMED: bool = true; // the types may change in an upgrade: see `versions`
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
//! ```
//! # use unisono::{Cluster, RoleContext, RoleSpec};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let builder = Cluster::builder().name("doc-every-node").port(0).label("disk", "ssd");
//! let shipper = |context: RoleContext| async move {
//!     println!("shipping the logs of {}", context.cluster().node());
//!     context.stopped().await;
//!     Ok(())
//! };
//! let spec = RoleSpec::new("shipper").on_every_node().only_on("disk", "ssd");
//! let cluster = builder.role_kind("shipper", shipper).role(spec).start().await?;
//! # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! cluster.converged().await?;
//! assert_eq!(cluster.roles()[0].wanted, 1); // follows the number of eligible nodes
//! # Ok(())
//! # }
//! ```
//!
//! # Placement and rebalancing
//!
//! The cluster-wide setting `balance` is `even`, `sticky`, `off` or `rendezvous`:
//!
//! | [`Balance`] | An instance starts on | Advantage | Drawback |
//! |---|---|---|---|
//! | `Even`, the default | the least busy node | Instance counts are even, and new instances avoid nodes that are [short of CPU or memory](crate::load). | Placement depends on the order of starts and crashes. |
//! | `Sticky` | the least busy node | Fewer moves: a node gives up instances only above 1.25 times the mean count, rounded up. | Counts are less even, and moves start immediately, even while nodes join or leave. |
//! | `Off` | the least busy node | Running instances are never rebalanced. | The first node keeps every role that it started. |
//! | `Rendezvous` | the node with the highest hash of role name and node name | The same node names give the same placement. | Counts are even only on average, and load is ignored. |
//!
//! To shard a cache or work by rendezvous hashing, use [`Cluster::rendezvous_ranking`] or [`rendezvous_ranking`].
//!
//! `Even` and `Rendezvous` move at most a tenth of all instances at a time, and one instance per role. While an
//! instance connects or warms a cache, hold the guard from [`RoleContext::starting`]: its move then counts against the
//! rebalancing limit until you drop the guard, for at most a minute. Failovers, graceful shutdowns and moves between
//! zones are not throttled.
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
//! Under any policy, two sides can run the role until the partition is detected. When the partition heals, surplus
//! instances stop, normally the newest.
//!
//! After a full-cluster restart, a `Majority` role also
//! [waits for a quorum of data directories](crate::guide#avoiding-divergent-histories). With `Majority`, set
//! [`founding.min_nodes`](crate::config::FoundingConfig::min_nodes) to a majority of the voters, or a host that boots
//! without its network also runs the role.
//!
//! # Failures
//!
//! A failed task restarts on its node with exponential backoff. A node that gives up on a role is *excluded* from
//! hosting it for a minute, and another node takes over. With the default restart policy ([`Restarts`]):
//!
//! | What happens | Result |
//! |---|---|
//! | The task fails six times within a minute. | The node gives up on the role. |
//! | The task fails six times in a row, each time within 150 s of starting, as with connect timeouts. | The node gives up on the role if another node can host it. |
//! | The role moves back to a previously excluded node, and fails within 150 s. | The node gives up immediately. Its exclusion period doubles, up to an hour. |
//! | The role lacks an instance because nodes are excluded, as when its database is down. | The excluded nodes retry after 10 s. |
//!
//! With custom `Restarts`, a node gives up only after more than `max_failures` failures within `window`, and its
//! exclusion never ends early. If a task returns an error after being asked to stop, its node emits the warning
//! [`Event::RoleCleanupFailed`].
//!
//! # Deployments
//!
//! By default, the cluster keeps a role spec after the nodes that declared it are gone. So a role that you delete from
//! your configuration keeps running, and a rollback does not undo a higher [revision](field@RoleSpec::revision). The
//! log and the doctor report such leftover specs, and `unisono reset-role NAME` clears them.
//!
//! With [`Builder::declarative_roles`], the members' configurations are the source of truth:
//!
//! - **A node starts its instances with the arguments from its own configuration**, if it declares the same role kind.
//!   So old code never receives new arguments. The instance count and other fields come from the highest revision that
//!   any member declares.
//! - **A role spec that is in no member's configuration is replaced** after ten seconds by a configured spec of the
//!   same role.
//! - **A role that no member declares stops** after five minutes, and restarts when a node that declares it joins.
//!
//! The declarations of Down members count until those members are evicted. A crashed canary deployment is rolled back
//! sooner: if no live member declares or can host its spec, a majority of voters reverts to their own spec after ten
//! seconds.
//!
//! A node with `declarative_roles` always uses its own arguments, but undeclared specs are replaced or stopped only
//! once all members have the setting. Role changes made at run time, and entity shards, are not affected.
//!
//! ## Rename a role
//!
//! A renamed role is a new role, so the old and the new role would run side by side. To rename a singleton, stop the
//! old role first. Neither role then runs until the first upgraded node is ready.
//!
//! | Step | From `biller` to `billing` | Rollback |
//! |---|---|---|
//! | 1 | `unisono remove-role biller` | `unisono remove-role billing` |
//! | 2 | Wait for the role's `stop_grace`. | Wait for the role's `stop_grace`. |
//! | 3 | `unisono reset-role billing`, in case a rollback has removed it | `unisono reset-role biller` |
//! | 4 | Deploy the new version. | Deploy the old version. |
//!
//! # Caveats
//!
//! - **A role is not a lock.** If two instances would harm a resource, such as a database, send the fencing token from
//!   [`RoleContext::token`] with each request. Have the resource reject any token lower than the highest it has seen.
//!   The documentation of [`FencingToken`] shows a safe read-modify-write, and what a rejected instance must do.
//! - **A task that returns without being asked to stop has failed**, even if it returns `Ok(())`. The cluster restarts
//!   the task after a backoff, and on another node after several failures. In the task, await [`RoleContext::stopped`],
//!   or read the mailbox until it returns `None`.
//! - **In a handover, the old instance stops before the new one starts**, so there is a short gap. The new node first
//!   fetches the rows that the old node wrote. With [`Handover::MakeBeforeBreak`], the two instances briefly overlap
//!   instead. `MakeBeforeBreak` needs a [`leave_timeout`](crate::Config::leave_timeout) above twice the role's startup
//!   time, or a graceful shutdown causes a gap and the warning [`Event::HandoverTimedOut`].
//! - **An overloaded mailbox rejects some calls with `Full`, so that it can answer the rest in time.** See
//!   [load shedding](crate::error#overload).
//! - **A cast can be lost even if it returned `Ok`**, for example when a remote mailbox is full.
//!   [`Event::CastsDropped`] reports dropped casts. For backpressure, use [`RoleRef::cast_within`], which waits for
//!   mailbox capacity.
//! - **The first node initially runs all roles.** Ten seconds after the last membership change, roles are rebalanced
//!   until the nodes have similar instance counts. [`Balance`] selects other rebalancing strategies.
//! - **Roles share your tokio runtime.** Put blocking code into `spawn_blocking`.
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
//! A role change made at run time overrides the configurations of all nodes. To make the configuration apply again,
//! raise the role's configured [revision](field@RoleSpec::revision), or call [`Cluster::reset_role`].

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::cluster::{
    Aborted, AllNodes, HandlerContext, Mailbox, Message, NodeRef, ReadinessGuard, Responder, RoleContext, RoleError,
    RoleProtocol, RoleRef, RoleResult,
};
pub use crate::engine::{RoleHost, RoleStatus, StopReason, Unplaced};
pub use crate::roles::{
    Balance, ClaimInfo, ClaimState, Explanation, FencingToken, Handover, InstanceId, Move, NewNode, Obstacle,
    Outranked, PartitionPolicy, PlacementReason, PolicyBlock, RankedCandidate, RemovalReason, Restarts, RoleChange,
    RoleOrigin, RoleSpec, WhatIf, rendezvous_ranking,
};
