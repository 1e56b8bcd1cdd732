//! Cloud instance metadata: network information and spot preemption notices.
//!
//! Leave the cluster gracefully before AWS reclaims a spot instance:
//!
//! ```no_run
//! # async fn f(cluster: unisono::Cluster) -> Result<(), Box<dyn std::error::Error>> {
//! use unisono::clouds::Preemption;
//!
//! let (notice, left) = cluster.leave_when_taken(&Preemption::aws()).await;
//! println!("this instance is being preempted: {}", notice.why);
//! left?; // the error lists what could not be moved to other nodes
//! # Ok(())
//! # }
//! ```
//!
//! [`Cluster::leave_when_taken`](crate::Cluster::leave_when_taken) shows how to wait for a preemption notice and a
//! shutdown signal together. [`Azure`] also reports the instance's subnets and region. Cloud metadata services are
//! reachable only from the instance itself, not through a proxy.

// A node runs without this module. No answer is trusted to be complete.
//
//   metadata service ── HTTP ─▶ CloudMetadataClient ─┬─▶ Azure::instance ─▶ subnets, region ─▶ Config
//                                                    └─▶ Preemption::notice ─▶ Notice ─▶ Cluster::leave_when_taken

mod aws;
mod azure;
mod backoff;
mod gcp;
pub(crate) mod http;
mod notice;
mod preemption;
mod scheduled_events;

pub use azure::{Azure, AzureInstance};
pub use http::MetadataError;
pub use notice::Notice;
pub use preemption::Preemption;
