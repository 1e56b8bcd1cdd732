//! The doctor diagnoses why nodes fail to form a cluster or misbehave, and suggests remedies.
//!
//! [`Cluster::doctor`](crate::Cluster::doctor) examines a running node, and [`Config::doctor`](crate::Config::doctor)
//! examines a configuration before startup. [`Check`] lists the doctor's checks. Each detected problem is a *finding*,
//! which is reported until its cause is gone. A healthy cluster has no findings.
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
//! The doctor checks membership and roles cluster-wide. Run the doctor on the affected node: it checks only its own
//! node's settings, disks, data types, timers, entities, presence and network paths.
//! [`troubleshooting`](crate::troubleshooting) lists the remedies.

pub use crate::cluster::RoundTripError;
pub use crate::operator::doctor::{Check, Finding, Severity};
