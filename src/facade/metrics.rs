//! A node's metrics, following Prometheus conventions.
//!
//! | Feature | Provides |
//! |---|---|
//! | `metrics` | the Prometheus text format, for your own web server |
//! | `inspector` | a web server with a `/metrics` endpoint |
//! | `metrics-facade` | `Cluster::export_metrics`, for any exporter of the `metrics` crate |
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let cluster = unisono::Cluster::builder().name("parking").port(0).start().await?;
//! let mut metrics = cluster.metrics().await?;
//! assert_eq!(metrics.get("unisono_members", &["alive"]), Some(1.0));
//! metrics.add("parking_entries_total", "Cars that came in.", 417.0);
//! # #[cfg(feature = "metrics")]
//! assert!(metrics.into_text().contains("parking_entries_total 417"));
//! # Ok(())
//! # }
//! ```
//!
//! Each metric has a [help text](Metric::help). The `unisono_storage_*` metrics exist only with a data directory. No
//! metric label contains a member name. Label cardinality is capped at 1,000 roles or tables; the rest are aggregated
//! as `(other)`. All shards of an entity type, such as `cart`, are reported as one role, `entity:cart`.
//!
//! [Operations](crate::operations#metrics) says which metrics to alert on. The repository's
//! `examples/kubernetes/monitoring` has alert rules and a dashboard.

pub use crate::operator::metrics::{Metric, MetricKind, Metrics, Sample};
pub use crate::time::Histogram;
