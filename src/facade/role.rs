//! Roles: work that runs on a given number of nodes.
//!
//! A *role* has a name, a kind, arguments and a count. Each node that registered the kind can run it, and the cluster
//! chooses the least busy ones. When a node dies or leaves, its roles start on other nodes.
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
//! Any node can call a role by its name, wherever it runs. While the role moves, a new call waits, up to its timeout. A
//! call that is under way when the host dies fails at once. Send it again if it does no harm to carry it out twice.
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
//! A call waits for up to 5 seconds; [`RoleRef::call_within`] takes another time. A call that fails may have been
//! carried out. If [`MessageError::is_safe_to_retry`] is true, it certainly was not.
//!
//! A [`DistrServer`] that is a role is called in the same way if it was registered with
//! [`Builder::reachable_server_kind`]. To call a named function on a certain node, see [`Cluster::on_node`].
//!
//! # A role on every node
//!
//! [`RoleSpec::on_every_node`] runs one instance on each node that registered the kind and has the required labels,
//! like a `DaemonSet` of Kubernetes. In TOML and in `UNISONO_ROLES`, write `count = "all"`.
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
//! **When the members have converged, each such node runs exactly one instance, unless the role failed there.** An
//! instance starts after its node has joined, is asked to end when its node leaves, and never moves. A task that fails
//! is started again on its node without end, with the pauses of [`Restarts`]. [`RoleRef::broadcast`] reaches all
//! instances.
//!
//! - **[`RoleStatus::wanted`] and the metric `unisono_role_wanted` count the nodes that should run it.** A node on
//!   which it keeps failing counts, so the failure shows as a missing instance. A node that is Down, is leaving, or
//!   hosts a role that this one is [apart from](field@RoleSpec::apart_from) does not count. If no node suits, 0
//!   instances are wanted, and [`Event::RoleUnplaced`] reports that.
//! - **An instance can pause.** A start waits until the members agree, for up to 10 s. A node that was found Down too
//!   often, or whose application hangs, ends its instance until it has recovered; it still counts as wanted. Work that
//!   must never pause belongs in [`Cluster::serve`].
//! - **A new kind or new arguments restart all instances at once.** To roll a change out node by node, deploy it.
//! - **Its fencing tokens protect nothing**, because all instances run at the same time. They are not raised when
//!   another instance ends, unless a node of release 0.1.0 is in the view.
//! - Nodes of that release place and run the role in the same way, but report 4,294,967,295 wanted instances, and
//!   cannot read `"all"` in their own configuration.
//!
//! # Rules that surprise
//!
//! - **A role is not exclusive across a network split.** Each side runs it. With [`PartitionPolicy::Majority`], at most
//!   one side does, after the split was noticed. If two instances would do harm, send [`RoleContext::token`] with each
//!   request, and let the resource refuse lower tokens; see [`FencingToken`]. After a stop of all, such a role also
//!   waits for [most of the disks](crate::guide#one-history).
//! - **A task that ends by itself counts as failed**, also with `Ok(())`. It is started again after a pause, and on
//!   another node after some failures ([`Restarts`]). Wait for [`RoleContext::stopped`], or read the mailbox until it
//!   returns `None`.
//! - **A role that moves ends before it starts elsewhere**, so there is a short gap. With [`Handover::MakeBeforeBreak`]
//!   it starts first, and two instances run for a moment. The new node first fetches what the old one wrote; see
//!   [`guide`](crate::guide#what-is-promised-of-roles).
//! - **A cast that returned `Ok` can be dropped**, for example at a full mailbox on another node.
//!   [`Event::CastsDropped`] reports that, and [`RoleRef::cast_within`] waits for room. When a role moves, its queued
//!   casts go to the successor, and may arrive there after later ones.
//! - **The first node runs everything at first.** Ten seconds after the last node joined or left, roles move until the
//!   nodes host similar numbers. [`Balance`] changes that.
//! - **Code that blocks belongs in `spawn_blocking`**, see [`Builder::role_kind`].
//!
//! # Place, change and explain
//!
//! | To | Use |
//! |---|---|
//! | run several instances, one per node | [`RoleSpec::count`](method@RoleSpec::count) |
//! | run an instance on each node | [`RoleSpec::on_every_node`] |
//! | choose nodes by label | [`RoleSpec::only_on`] |
//! | spread the instances over zones | [`RoleSpec::spread_over`](method@RoleSpec::spread_over) |
//! | keep two roles on different nodes | [`RoleSpec::apart_from`](method@RoleSpec::apart_from) |
//! | choose what a netsplit does to it | [`RoleSpec::partition`](method@RoleSpec::partition) |
//! | start the next instance before the old one ends | [`RoleSpec::handover`](method@RoleSpec::handover) |
//! | set the pauses and retries after failures | [`RoleSpec::restarts`](method@RoleSpec::restarts) |
//! | add or remove a role while the cluster runs | [`Cluster::add_role`], [`Cluster::remove_role`] |
//! | see where roles run, and why | [`Cluster::roles`], [`Cluster::lookup`], [`Cluster::explain`] |
//! | see what would move if a node left | [`Cluster::what_if`] |
//! | pass a state to the next instance | [`RoleContext::hand_over_named`] |
//!
//! A change at run time wins over the configurations of all nodes, until one of them names a higher
//! [revision](field@RoleSpec::revision).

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
    RoleOrigin, RoleSpec, WhatIf,
};
