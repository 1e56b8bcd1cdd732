//! Members: which nodes are there, and what happens to them.
//!
//! Each process that joins is a *member*. The *view* is the list of members that take part. A node joins the view after
//! it has pulled all tables, and is removed when it leaves or is considered dead.
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::Cluster;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // Port 0 takes free ports and turns broadcast off, so gary needs larry's address. On a subnet, leave out both.
//! let larry = Cluster::builder().name("parking").port(0).node("larry").start().await?;
//! larry.wait_ready(Duration::from_secs(10)).await?;
//! let gary = Cluster::builder().name("parking").port(0).peer(larry.address()).node("gary").start().await?;
//! gary.wait_ready(Duration::from_secs(10)).await?;
//!
//! larry.wait_until(|_| larry.active_nodes().len() == 2, Duration::from_secs(10)).await?;
//! assert_eq!(larry.snapshot().view(), ["gary", "larry"]);
//! # Ok(())
//! # }
//! ```
//!
//! [`Cluster::members`] lists all known members, also those that are Down. [`Cluster::events`] reports what happens to
//! them: [`Joined`](Event::Joined), [`Suspected`](Event::Suspected), [`Down`](Event::Down),
//! [`Rejoined`](Event::Rejoined) and [`Left`](Event::Left). Most suspicions are refuted, so act on `Down`. It also says
//! why the member is considered dead, and which member reported it ([`DownCause`]). [`Cluster::watch_status`] is a
//! stream of the present members and roles.
//!
//! The node also logs each event through `tracing`. Print events and errors with `{}`: their text says what to do.
//!
//! # Rules that surprise
//!
//! - **Dropping the last [`Cluster`] handle stops the node without a goodbye**, like a crash. Call [`Cluster::leave`]
//!   at the end of the process, and also on SIGTERM. It moves the roles and hands over the rows.
//! - **[`Cluster::wait_ready`] speaks of this node only.** The others learn of it some milliseconds later. Where all
//!   nodes must know it, wait for [`Cluster::converged`]. Before you stop another node, wait for [`Cluster::is_ready`].
//! - **A killed process is noticed within milliseconds, a silent host later**: after about two seconds in one data
//!   centre. [`Preset`] chooses the timers for a kind of network, [`TimingConfig`] sets single ones.
//! - **A cluster of 18 or more nodes slows down under overload.** While several members answer late, a node lengthens
//!   its timers ([`EngineStats::backoffs`]). A silent host or a broken link is then noticed up to 40 seconds later,
//!   and roles take longer to move. The timers are back within 30 seconds after the overload. If the delay jumps
//!   above the time of a suspicion at once, members still go Down, and return later.
//! - **Many joins in a row slow the probes down.** With more than 128 members, and for up to 14 seconds after the last
//!   join, a silent host is noticed up to 8 seconds later. From 18 members on, agreement waits for a pause in joins.
//! - **A name belongs to one process at a time.** A node keeps its name, its [`NodeId`]. Each of its processes has a
//!   new [`ReplicaId`]. A process that restarts gets its name back. Of two live processes, the one that was admitted
//!   first keeps the name. The second one gets [`WaitError::NameTaken`] within two seconds.
//! - **A Down member is remembered for an hour**, and tombstones are kept meanwhile. [`Cluster::forget`] ends that
//!   sooner for a node that will not come back.
//! - **Clusters with different names ignore each other**, also on one subnet ([`Event::OtherCluster`]).
//!
//! # Convergence
//!
//! A cluster *has converged* when all members of the view see the same members, hold the same tables, and run the roles
//! where they belong. [`Cluster::converged`] waits for that. If it takes too long, the error names what is missing. In
//! tests, wait for this instead of sleeping. To compare two nodes, compare the `tables` of their
//! [`Cluster::snapshot`]s. The snapshots as a whole are never equal.
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::{Cluster, config::Preset, error::{Blocker, WaitError}};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let larry = Cluster::builder().name("doc-converge").port(0).node("larry").preset(Preset::Wan).start().await?;
//! // The node has just started, and still looks for others. On a busy host, it may not even answer that quickly.
//! let error = larry.wait_converged(Duration::from_millis(1)).await.unwrap_err();
//! let WaitError::Timeout { blocker, .. } = error else { panic!("{error}") };
//! assert!(matches!(blocker, Blocker::NotReady { .. } | Blocker::NoAnswer { .. }), "{blocker}");
//!
//! larry.converged().await?;
//! # Ok(())
//! # }
//! ```
//!
//! `converged` does not wait for a role that no member can run, or that failed everywhere. While all nodes write all
//! the time, there may be no moment at which all tables are equal. [`Event::Converged`] says less than `converged`: the
//! members agree on members and roles, but tables may still differ.
//!
//! # Where broadcast does not reach
//!
//! Give each node the address of one other node with its port, as in `10.20.0.5:4871` ([`Config::peers`]), or a
//! strategy from [`discovery`]: a file, DNS, Kubernetes or a function of yours. A lookup that fails disconnects no
//! member. [`Cluster::discovery`] shows the result of each strategy.
//!
//! With peers or strategies, the first node takes 3 to 5 seconds to become ready: it must be sure that no cluster runs.
//! If a lookup still fails then, the node is [unconfirmed](Status::unconfirmed). [`FoundingConfig`] has the rules, and
//! the settings for strict deployments.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::cluster::{ClusterSnapshot, Digests, Events, StatusWatch, StoreCounters, TableSummary};
pub use crate::driver::Ended;
pub use crate::engine::{CastDropReason, CastDrops};
pub use crate::engine::{
    EngineStats, Event, EvictionReason, JoinObstacle, Liveness, Member, Phase, ReplicateTo, Status, Unsaved,
};
pub use crate::id::{NodeId, ReplicaId};
pub use crate::membership::DownCause;
pub use crate::time::WallTime;
