//! Finds out why nodes do not meet or work badly together, and says what to do.
//!
//! [`Cluster::doctor`](crate::Cluster::doctor) examines a running node, and [`Config::doctor`](crate::Config::doctor)
//! one that has not started. [`Check`] lists what they look for. A healthy cluster has no findings.
//! A finding lasts as long as its cause. The shards of an entity type share one finding of each check.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = unisono::Cluster::builder().name("doc-doctor").port(0).start().await?;
//! use unisono::doctor::Severity;
//!
//! let findings = cluster.doctor().await?;
//! for finding in &findings {
//!     println!("{}: {}\n  {}", finding.severity, finding.problem, finding.remedy);
//! }
//! assert!(findings.iter().all(|finding| finding.severity < Severity::Error));
//! # Ok(())
//! # }
//! ```
//!
//! # Limits
//!
//! - Only the paths between this node and others are probed. For a path between two other nodes, ask one of them.
//! - Members and roles are judged for the whole view; settings, schemas, timers, entities and presences only for this
//!   node.
//! - Only the data directory of this node is checked, and only while the node runs.
//! - One call examines at most 32 members, and 64 addresses in all.
//! - A probe counts as blocked only if ten rounds of other probes were answered within 4 s. With a slow node, or a
//!   round trip above 300 ms, the result may be [`Check::Incomplete`].
//! - If no stream can be opened to a node, streams from that node are not checked.
//! - The MTU of a path is measured up to 1,372 bytes. Loss of longer packets is found, but without their size and
//!   direction.
//! - A node with the same key and another cluster name cannot answer. Its own doctor names that cause.
//! - A process with another key is reported until 15 s after its last datagram.

pub use crate::cluster::RoundTripError;
pub use crate::operator::doctor::{Check, Finding, Severity};
