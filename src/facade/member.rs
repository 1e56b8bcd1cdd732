//! Cluster membership: which nodes belong to the cluster, and how failures are detected.
//!
//! Each process that joins the cluster is a *member*. The *view* lists the currently active members. A node enters the
//! view after its initial sync of all tables. A node drops out of the view when it leaves, or when it is *Down*: the
//! other members consider it dead.
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::Cluster;
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // Port 0 picks free ports and disables broadcast, so gary needs a seed node. On a subnet, omit `port` and `peer`.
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
//! On one subnet, nodes discover each other by broadcast. Across subnets, configure seed nodes ([`Config::peers`]) or a
//! strategy from [`discovery`]. With seed nodes or a discovery strategy, the first node searches for peers for 3 to 5
//! seconds before it bootstraps a cluster; see [`FoundingConfig`].
//!
//! [`Cluster::members`] lists all known members, and [`Cluster::events`] reports membership changes. Act on
//! [`Down`](Event::Down) and not on [`Suspected`](Event::Suspected), because most suspected members turn out to be
//! alive. A member that is gone gets one `Down` or [`Left`](Event::Left), before its successor's
//! [`Joined`](Event::Joined). So you can keep a member set or a hash ring from those events and
//! [`Rejoined`](Event::Rejoined). The status that you read at an event is never older than the event.
//!
//! # Caveats
//!
//! - **Dropping the last [`Cluster`] handle stops the node like a crash.** Call [`Cluster::leave`] before the process
//!   exits. `leave` shuts down gracefully: it hands the node's roles and rows over to the other nodes.
//! - **A killed process is detected within milliseconds, but an unresponsive host only after about two seconds.**
//!   [`Preset`] adapts the failure detection time to your network. Failure detection takes longer while a large cluster
//!   is overloaded; see [`Cluster::members`]. Fast crash detection relies on the dead process's port refusing TCP
//!   connections immediately. So detecting a killed process takes seconds behind a proxy that accepts every connection,
//!   such as a sidecar, behind a firewall that drops TCP resets, and on Windows.
//! - **A node name belongs to one process at a time.** A restarted node keeps its name ([`NodeId`]), but gets a new
//!   [`ReplicaId`]. If a live member already has the name, the new process gets [`WaitError::NameTaken`].
//! - **The cluster *evicts* a member that has been Down for an hour.** While a member is Down, the other nodes keep a
//!   tombstone for each removed row. [`Cluster::forget`] evicts a member sooner; use it for a node that is permanently
//!   gone.
//! - **Clusters with different names ignore each other**, even on the same subnet.
//!
//! # Convergence
//!
//! A cluster *has converged* when all members in the view see the same members, hold the same tables, and run the roles
//! assigned to them. Under continuous writes, replicas may never be identical. So **[`Cluster::converged`] can return
//! while tables still differ**: after a second of continuous writes, it only requires every member to hold all writes
//! made before the call.
//!
//! | Before you | Wait for |
//! |---|---|
//! | write on this node | [`Cluster::wait_ready`] |
//! | rely on all nodes knowing this node, or assert something in a test | [`Cluster::converged`] |
//! | stop the next node in a rolling restart | [`Cluster::is_ready`] |
//!
//! If a wait times out, its error names the unmet condition.
//!
#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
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
