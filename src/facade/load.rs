//! How busy the nodes are, and which one gets the next piece of work.
//!
//! Each node publishes its use of CPU and memory, and the [`signals!`](crate::signals!) that your application adds. To
//! send a request to the least busy node, register a [handler](Cluster::add_handler) on every node. Then choose a node
//! with [`Cluster::allocate`], and call it with [`Cluster::on_node`]:
//!
//! ```
//! use std::{error::Error, time::Duration};
//! use unisono::{Builder, Cluster};
//!
//! unisono::signals! {
//!     struct Load {
//!         count requests: 0.5, // each running request adds 0.5 to the score of its node
//!     }
//! }
//!
//! /// Every process runs this, with `Cluster::builder().name("parking")`.
//! async fn start(builder: Builder) -> Result<Cluster, Box<dyn Error>> {
//!     let cluster = builder.start().await?;
//!     let load: Load = cluster.signals()?;
//!     cluster.add_handler("invoice", move |plate: String, context| {
//!         let load = load.clone();
//!         async move {
//!             let _request = load.hold_requests(); // counts until it is dropped
//!             format!("{} has billed {plate}", context.cluster().node())
//!         }
//!     })?;
//!     cluster.wait_ready(Duration::from_secs(10)).await?;
//!     Ok(cluster)
//! }
//!
//! /// Sends a request to the least busy node, which may be this one.
//! async fn invoice(cluster: &Cluster, plate: &str) -> Result<String, Box<dyn Error>> {
//!     let least_busy = cluster.allocate().ok_or("this node is not ready")?;
//!     let answer: String = cluster.on_node(&least_busy.node).named().call("invoice", plate).await?;
//!     Ok(answer)
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn Error>> {
//! # let builder = || Cluster::builder().name("doc-signals").port(0).monitor(unisono::config::MonitorConfig::OFF);
//! # let larry = start(builder().node("larry")).await?;
//! # let _gary = start(builder().node("gary").peer(larry.address())).await?;
//! # larry.wait_until(|_| larry.active_nodes().len() == 2, Duration::from_secs(10)).await?;
//! # larry.converged().await?;
//! # let load: Load = larry.signals()?;
//! # for _ in 0..40 { load.increment_requests(); }
//! # while larry.allocation_list().last().is_none_or(|busiest| busiest.score == 0.0) {
//! #     tokio::time::sleep(Duration::from_millis(50)).await;
//! # }
//! // The node larry is busy with 40 requests, so gary gets the next one.
//! assert_eq!(invoice(&larry, "ABC 123").await?, "gary has billed ABC 123");
//! println!("{}", larry.allocation_list()); // all nodes, with the parts of their scores
//! # Ok(())
//! # }
//! ```
//!
//! The call is sent once, and waits for up to 5 seconds. If it fails, [`MessageError::is_safe_to_retry`] says whether
//! you can send it to another node without running it twice.
//!
//! # How the score is computed
//!
//! The least busy node has the lowest score, which is the sum of these parts:
//!
//! | Signal | Adds |
//! |---|---|
//! | `percent`, CPU and memory | weight × e^(0.05 × value), so a nearly full resource counts most |
//! | `count`, `amount`, `pre_processed` | weight × value |
//! | each role on the node | 0.1 |
//!
//! CPU and memory are measured against the limits of the cgroup. [`MonitorConfig`] sets how often, or turns that off.
//!
//! Roles are placed by the same score, except that CPU and memory add nothing up to 80 %. At 85 % they weigh as much as
//! five roles, and at 95 % as 600. So without your own signals, nodes with room get equal numbers of roles. That needs
//! release 0.1.4 on all members.
//!
//! # Rules that surprise
//!
//! - **Scores are one or two seconds old**, and the CPU and memory in them up to 30 seconds. So `allocate` sends a
//!   whole burst to one node. For many requests, use [`Cluster::allocate_spread`], which takes the less busy of two
//!   random nodes. The busiest node never gets a request, so with only two nodes both methods choose alike.
//! - **Small changes are not published.** A part must change by about a quarter.
//! - **A new node has the score 0**, so it is chosen first.
//! - **A node that is leaving, or whose application hangs, is chosen last**, whatever its score.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::cluster::Usage;
pub use crate::signals::{AllocationList, NodeLoad, Part, SignalKind, Signals};
