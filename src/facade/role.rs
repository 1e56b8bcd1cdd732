//! Roles: work that runs on a given number of nodes.
//!
//! A *role* is a task that the cluster keeps running. Its *kind* names the function that it runs, and each running copy
//! is an *instance*. The cluster chooses the least busy of the nodes that have registered the kind. When a node dies or
//! leaves, its roles start on other nodes. The [guide](crate::guide) has the exact promises.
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
//!         context.stopped().await; // the cluster wants it elsewhere, or the node leaves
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
//! Any node can call a role by its name. A *call* has an answer, and a *cast* is a message without one.
//!
//! ```
//! # use std::time::Duration;
//! use unisono::{Cluster, RoleContext, RoleSpec, role::{Message, RoleProtocol}};
//!
//! struct Gate;
//!
//! impl RoleProtocol for Gate {
//!     const NAMED: bool = true; // the types may change in an update: see `versions`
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
//! A call waits for up to 5 seconds, also while the role moves. [`RoleRef::call_within`] takes another time. If the
//! role's node dies during a call, that call fails at once. A failed call may have been carried out, unless
//! [`MessageError::is_safe_to_retry`] is true.
//!
//! # A role on every node
//!
//! [`RoleSpec::on_every_node`] runs the role on each node that has registered the kind and has the required labels,
//! like a `DaemonSet` of Kubernetes. When the cluster has [converged](crate::member#convergence), each such node runs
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
//! assert_eq!(cluster.roles()[0].wanted, 1); // rises and falls with the number of such nodes
//! # Ok(())
//! # }
//! ```
//!
//! # Where roles run
//!
//! | [`Balance`] | A role runs on | You get | You accept |
//! |---|---|---|---|
//! | `Even`, the default | the least busy node | even numbers, and no new one on a node that is [short of CPU or memory](crate::load) | The places depend on the order of starts and crashes. |
//! | `Rendezvous` | the node with the highest hash of both names | the same places for the same names of nodes | The numbers are even only on average, and loads do not count. |
//!
//! To shard a cache or work by the same hash, use [`Cluster::rendezvous_ranking`] or [`rendezvous_ranking`].
//!
//! Both modes move at most a tenth of all instances at a time, and one instance of each role. Hold
//! [`RoleContext::starting`] while a role connects or warms a cache: its move then counts towards the tenth until it is
//! up, for at most a minute. Failovers, leaves and moves between zones are not limited.
//!
//! # Failures
//!
//! A failed task restarts on its node after a backoff. A node that gives the role up is *excluded* from it for a
//! minute, and another node takes it. With the default [`Restarts`]:
//!
//! | What happens | Result |
//! |---|---|
//! | The task fails six times within a minute. | The node gives the role up. |
//! | It fails six times in a row, with runs of under 150 s between, as after connect timeouts. | The node gives the role up if another one can take it. |
//! | The role moves back to that node, and fails within 150 s. | One failure is enough. The exclusion doubles, up to an hour. |
//! | The role lacks an instance because nodes are excluded, as when its database is down. | They try again after 10 s. |
//!
//! Other values of `Restarts` get only the first rule, with their numbers. An error of a task that was asked to stop is
//! the warning [`Event::RoleCleanupFailed`].
//!
//! # Deployments
//!
//! By default, the cluster keeps a spec after the nodes that declared it have gone. So a role that you drop goes on,
//! and a rollback does not undo a higher [revision](field@RoleSpec::revision). The log and the doctor report that, once
//! all members have release 0.1.4. `unisono reset-role NAME` mends it.
//!
//! With [`Builder::declarative_roles`], the configurations of the members decide:
//!
//! - **A node starts its instances with the arguments that it declares itself**, if the kind is the same. So old code
//!   gets no new arguments. The count and the other fields are those of the highest revision that a member declares.
//! - **A spec that no member declares gives way** after ten seconds to one that is declared.
//! - **A role that no member declares ends** after five minutes, and returns with a node that declares it.
//!
//! Members that are Down count until they are evicted, with one exception for crashed canaries: if no live member
//! declares a spec or can host it, a majority restores its own after ten seconds.
//! The first rule holds on each node with the setting, and the
//! others once all members have it. Changes at run time, and the shards of entities, are not affected.
//!
//! ## Rename a role
//!
//! A new name is a new role, which would run beside the old one until that ends. For a singleton, stop the old role
//! first. Neither runs until the first new node is ready.
//!
//! | Step | From `biller` to `billing` | Rollback |
//! |---|---|---|
//! | 1 | `unisono remove-role biller` | `unisono remove-role billing` |
//! | 2 | Wait for the role's `stop_grace`. | Wait for the role's `stop_grace`. |
//! | 3 | `unisono reset-role billing`, in case a rollback has removed it | `unisono reset-role biller` |
//! | 4 | Deploy the new version. | Deploy the old version. |
//!
//! # Rules that surprise
//!
//! - **When the network splits, each side runs the role.** With [`PartitionPolicy::Majority`], at most one side does,
//!   once the nodes have noticed the split. After a restart of the whole cluster, such a role also [waits until most
//!   data directories are back](crate::guide). Set [`founding.min_nodes`](crate::config::FoundingConfig::min_nodes)
//!   to a majority of the voters, or a host that boots without its network runs the role too.
//! - **A role is not a lock.** If two instances would harm a resource, such as a database, send [`RoleContext::token`]
//!   with each request. Let the resource refuse a token that is lower than one it has seen. See [`FencingToken`].
//! - **A task that ends by itself has failed**, even if it returns `Ok(())`. The cluster starts it again after a pause,
//!   and on another node after several failures. So wait for [`RoleContext::stopped`], or read the mailbox until it
//!   returns `None`.
//! - **A role that moves ends before it starts elsewhere**, so there is a short gap. The new node first fetches the
//!   rows that the old one wrote. With [`Handover::MakeBeforeBreak`] two instances run for a moment instead. Then
//!   [`leave_timeout`](crate::Config::leave_timeout) must exceed twice the role's start time, or a leave causes a gap
//!   and the warning [`Event::HandoverTimedOut`].
//! - **An overloaded mailbox refuses calls as `Full`, so that it can answer the others in time.** See
//!   [load shedding](crate::error#overload).
//! - **A cast can be lost although it returned `Ok`**, for example at a full mailbox on another node.
//!   [`Event::CastsDropped`] reports that. Use [`RoleRef::cast_within`] to wait for room.
//! - **The first node runs all roles at first.** Ten seconds after the last node has joined or left, roles move until
//!   the nodes have similar numbers of them. [`Balance`] changes that.
//! - **Roles share your tokio runtime.** Put code that blocks into `spawn_blocking`.
//!
//! # Place, change and explain
//!
//! | To | Use |
//! |---|---|
//! | run several instances, one per node | [`RoleSpec::count`](method@RoleSpec::count) |
//! | choose nodes by label | [`RoleSpec::only_on`] |
//! | spread the instances over zones | [`RoleSpec::spread_over`](method@RoleSpec::spread_over) |
//! | keep two roles on different nodes | [`RoleSpec::apart_from`](method@RoleSpec::apart_from) |
//! | choose which sides of a split run the role | [`RoleSpec::partition`](method@RoleSpec::partition) |
//! | start the next instance before the old one ends | [`RoleSpec::handover`](method@RoleSpec::handover) |
//! | set the pauses and retries after failures | [`RoleSpec::restarts`](method@RoleSpec::restarts) |
//! | pass a state to the next instance | [`RoleContext::hand_over_named`] |
//! | add or remove a role while the cluster runs | [`Cluster::add_role`], [`Cluster::remove_role`] |
//! | see where roles run, and why | [`Cluster::roles`], [`Cluster::lookup`], [`Cluster::explain`] |
//! | see what would move if a node left | [`Cluster::what_if`] |
//!
//! A change that you make while the cluster runs overrides the configurations of all nodes. To let a configuration
//! apply again, give the role a higher [revision](field@RoleSpec::revision) in it, or call [`Cluster::reset_role`].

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
