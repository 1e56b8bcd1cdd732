//! Load balancing: how busy each node is, and which node gets the next request.
//!
//! To spread requests over the nodes, register a [handler](Cluster::add_handler) on every node. Then choose a node with
//! [`Cluster::allocate_least_requests`], and call it with [`Cluster::on_node`]:
//!
//! ```
//! use std::error::Error;
//! use unisono::Cluster;
//!
//! /// Sends a request to the node with the fewest requests from this one, which may be this node itself.
//! async fn invoice(cluster: &Cluster, plate: &str) -> Result<String, Box<dyn Error>> {
//!     let chosen = cluster.allocate_least_requests().ok_or("this node is not ready")?; // counts until it is dropped
//!     let answer = cluster.on_node(&chosen.node).call("invoice", plate).await;
//!     if answer.is_err() {
//!         chosen.fail(); // a node that fails quickly must not look idle
//!     }
//!     Ok(answer?)
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn Error>> {
//! # let cluster = Cluster::builder().name("doc-requests").port(0).start().await?;
//! cluster.add_handler("invoice", |plate: String, _| async move { format!("billed {plate}") })?;
//! # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! assert_eq!(invoice(&cluster, "ABC 123").await?, "billed ABC 123");
//! # Ok(())
//! # }
//! ```
//!
//! An `on_node` call is sent once, and times out after 5 seconds. If the call fails, [`MessageError::is_safe_to_retry`]
//! says whether you can retry on another node without executing it twice.
//!
//! # Load scores
//!
//! Each node publishes its CPU and memory usage, and the custom gauges that you declare with
//! [`signals!`](crate::signals!). For long work, such as a batch job, [`Cluster::allocate`] chooses the least busy
//! node:
//!
//! ```
//! unisono::signals! {
//!     struct Load {
//!         count imports: 0.5, // each running import adds 0.5 to the score of its node
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-signals").node("larry").port(0).start().await?;
//! # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! let load: Load = cluster.signals()?;
//! let _import = load.hold_imports(); // counts until it is dropped
//! let least_busy = cluster.allocate().ok_or("this node is not ready")?;
//! # assert_eq!(least_busy.node.as_str(), "larry");
//! println!("{}", cluster.allocation_list()); // all nodes, with the parts of their scores
//! # Ok(())
//! # }
//! ```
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
//!   `allocate` sends a whole burst to the same node. [`Cluster::allocate_spread`] picks the less busy of two random
//!   nodes (power of two choices), which suits bursts of long work. For short requests, both are worse than a random
//!   choice.
//! - **A node republishes a load signal only when its contribution to the score changes by about 25 %.**
//! - **A new node has a score of 0**, so it is chosen first.
//! - **A node that is cordoned or leaving, or whose application hangs, is chosen last**, whatever its score.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::cluster::{Allocation, Usage};
pub use crate::signals::{AllocationList, NodeLoad, Part, SignalKind, Signals};
