//! The metrics of a node: as data, as a text page, and through the `metrics` facade.
//!
//! ```text
//!   engine, store, driver, router ── collect ──▶ Metrics ─┬─ text ───▶ Prometheus
//!                                                         └─ facade ─▶ any exporter
//! ```
//!
//! All counters are kept where things happen. Nothing here runs between two scrapes.

mod collect;
mod data;
mod entities;
#[cfg(feature = "metrics-facade")]
mod facade;
mod presence;
mod servers;
#[cfg(feature = "metrics")]
mod text;
mod timers;
mod topics;

pub use data::{Metric, MetricKind, Metrics, Sample};
