//! How busy the nodes are, and which one gets the next piece of work.
//!
//! Each node measures its CPU and memory, and publishes how busy it is. Your application adds its own signals with
//! [`signals!`](crate::signals!). [`Cluster::allocate`] returns the least busy node.
//!
//! ```
//! # use std::time::Duration;
//! # use unisono::Cluster;
//! unisono::signals! {
//!     /// What makes a node of the car park busy.
//!     struct Load {
//!         /// Cars that wait at the gates.
//!         count waiting_cars: 0.5,
//!         percent disk: 1.0,
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let off = unisono::config::MonitorConfig::OFF;
//! # let larry = Cluster::builder().name("doc-signals").port(0).node("larry").monitor(off).start().await?;
//! # larry.wait_ready(Duration::from_secs(10)).await?;
//! # let gary = Cluster::builder().name("doc-signals").port(0).peer(larry.address()).node("gary").monitor(off);
//! # let gary = gary.start().await?;
//! # gary.wait_ready(Duration::from_secs(10)).await?;
//! # larry.wait_until(|_| larry.active_nodes().len() == 2, Duration::from_secs(10)).await?;
//! let load: Load = larry.signals()?;
//! load.increment_waiting_cars(); // one atomic operation, from any thread
//! load.percent_disk(61.0)?;
//!
//! // The other nodes know it within a second or two.
//! while gary.allocation_list().last().is_none_or(|busiest| busiest.score == 0.0) {
//!     tokio::time::sleep(Duration::from_millis(50)).await;
//! }
//! assert_eq!(gary.allocate().ok_or("no node is ready")?.node.as_str(), "gary");
//! println!("{}", gary.allocation_list()); // all nodes, with the parts of their scores
//! # let busiest = gary.allocation_list()[1].to_string();
//! # assert!(busiest.starts_with("larry 21.62 (disk 61.0 % = 21.12, waiting_cars 1 × 0.5 = 0.50)"), "{busiest}");
//! # Ok(())
//! # }
//! ```
//!
//! # How the score is computed
//!
//! The score of a node is the sum of these parts. The lowest score is the least busy node.
//!
//! | Signal | Adds |
//! |---|---|
//! | `percent`, and the CPU and memory of the host | weight × e^(0.05 × value): the last percents cost most |
//! | `count`, `amount`, `pre_processed` | weight × value |
//! | each role that the node hosts | 0.1 |
//!
//! CPU and memory are measured within the limits of the cgroup. [`MonitorConfig`] sets how often, or turns it off.
//! [`Cluster::usage`] and [`Cluster::usage_history`] return the measurements.
//!
//! # Rules that surprise
//!
//! - **Scores are one or two seconds old**, and the CPU and memory in them up to 30 seconds
//!   ([`MonitorConfig::interval`]). If many callers take the least busy node at once, it soon is the busiest. For much
//!   work, use [`Cluster::allocate_spread`]: it draws two nodes at random and takes the less busy one.
//! - **With more than 128 members, scores are frozen** while nodes keep joining, and for up to 10 seconds while the
//!   members disagree.
//! - **Small changes are not published**: a part must change by about a quarter.
//! - **A new node has the score 0**, so it comes first.
//! - **A node that is stalled or leaving comes last**, whatever its score. It gets work only if all nodes are.

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::cluster::Usage;
pub use crate::signals::{AllocationList, NodeLoad, Part, SignalKind, Signals};
