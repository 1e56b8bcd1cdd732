//! Load balancing: how busy each node is, and which node gets the next request.
//!
//! Each node publishes its CPU and memory usage, and the custom gauges that you declare with
//! [`signals!`](crate::signals!). To send a request to the least busy node, register a [handler](Cluster::add_handler)
//! on every node. Then choose a node with [`Cluster::allocate`], and call it with [`Cluster::on_node`]:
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
//! An `on_node` call is sent once, and times out after 5 seconds. If the call fails, [`MessageError::is_safe_to_retry`]
//! says whether you can retry on another node without executing it twice.
//!
//! # How the score is computed
//!
//! The least busy node has the lowest load score, which is the sum of these components:
//!
//! | Signal | Contribution |
//! |---|---|
//! | `percent` signals, CPU and memory | weight × e^(0.05 × value), so a nearly exhausted resource dominates |
//! | `count`, `amount` and `pre_processed` signals | weight × value |
//! | each role on the node | 0.1 |
//!
//! CPU and memory usage are measured against the cgroup limits. [`MonitorConfig`] sets the sampling interval, or
//! disables sampling.
//!
//! Role placement uses the load score, but ignores CPU and memory usage up to 80 %. For role placement, 85 % CPU or
//! memory usage weighs as much as running five extra roles, and 95 % as 600. Without custom signals, nodes below 80 %
//! CPU and memory usage get equal numbers of roles.
//!
//! # Caveats
//!
//! - **Scores are one or two seconds old**, and their CPU and memory readings up to 30 seconds. Between score updates,
//!   `allocate` sends a whole burst of requests to the same node. For many requests, use [`Cluster::allocate_spread`],
//!   which picks the less busy of two random nodes (power of two choices). `allocate_spread` never picks the busiest
//!   node, so with only two nodes it behaves like `allocate`.
//! - **A node republishes a load signal only when its contribution to the score changes by about 25 %.**
//! - **A new node has a score of 0**, so it is chosen first.
//! - **A node that is leaving, or whose application hangs, is chosen last**, whatever its score.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::cluster::Usage;
pub use crate::signals::{AllocationList, NodeLoad, Part, SignalKind, Signals};
