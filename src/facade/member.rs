//! Members: which nodes are there, and what happens to them.
//!
//! Each process that joins the cluster is a *member*. The *view* is the list of the members that take part now. A node
//! enters the view after it has fetched all tables. It is removed when it leaves, or when it is *Down*: the others
//! consider it dead.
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
//! On one subnet, nodes find each other by broadcast. Elsewhere, give them [`Config::peers`] or a strategy from
//! [`discovery`]. The first node then searches for 3 to 5 seconds before it [founds a cluster](FoundingConfig).
//!
//! [`Cluster::members`] lists all known members, and [`Cluster::events`] reports what happens to them. Act on
//! [`Down`](Event::Down) and not on [`Suspected`](Event::Suspected), because most suspected members turn out to be
//! alive.
//!
//! # Rules that surprise
//!
//! - **Dropping the last [`Cluster`] handle stops the node like a crash.** Call [`Cluster::leave`] before the process
//!   ends. It hands the roles and rows to the other nodes.
//! - **A killed process is noticed within milliseconds, but a silent host only after about two seconds.** [`Preset`]
//!   adapts that time to your network. It is [longer](Cluster::members) while a large cluster is overloaded. The
//!   quick way needs a connection that is refused at once. So a kill also takes seconds behind a proxy that accepts
//!   every connection, such as a sidecar, behind a firewall that drops resets, and on Windows.
//! - **A name belongs to one process at a time.** A node that restarts gets its name ([`NodeId`]) back, with a new
//!   [`ReplicaId`]. If a live member has that name, the new process gets [`WaitError::NameTaken`].
//! - **A Down member is remembered for an hour.** Meanwhile the nodes keep a marker, called a tombstone, for each
//!   removed row. Then they *evict* the member. [`Cluster::forget`] does that sooner, for a node that will not return.
//! - **Clusters with different names ignore each other**, also on one subnet.
//!
//! # Convergence
//!
//! A cluster *has converged* when all members of the view see the same members, hold the same tables, and run the roles
//! where they belong. While all nodes keep writing, there may be no such moment.
//!
//! | Before you | Wait for |
//! |---|---|
//! | write on this node | [`Cluster::wait_ready`] |
//! | rely on all nodes knowing this one, or assert something in a test | [`Cluster::converged`] |
//! | stop another node | [`Cluster::is_ready`] |
//!
//! If a wait times out, its error names what is missing:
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
