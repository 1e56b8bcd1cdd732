//! Finds out why nodes do not meet or work badly together, and says what to do.
//!
//! [`Cluster::doctor`](crate::Cluster::doctor) examines a running node, and [`Config::doctor`](crate::Config::doctor)
//! one that has not started. [`Check`] lists what they look for. A healthy cluster has no findings, and a finding lasts
//! as long as its cause.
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
//! The doctor checks the members and roles of the whole cluster. It checks settings, disks, types, timers, entities and
//! presences only on its own node, and probes only the network paths of that node. So ask the node that has the
//! problem. [`troubleshooting`](crate::troubleshooting) lists the remedies.

pub use crate::cluster::RoundTripError;
pub use crate::operator::doctor::{Check, Finding, Severity};
