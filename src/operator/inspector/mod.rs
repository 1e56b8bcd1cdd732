//! A web page and a JSON interface that show one node. Nothing here decides anything.
//!
//! ```text
//!   Cluster ─▶ history: events, moves, loads ─┐
//!      └───────▶ views: JSON of the present ──┴─▶ api, sse ─▶ access ─▶ the page, the command `unisono`, Prometheus
//! ```

mod access;
mod api;
mod application;
mod backup;
mod entities;
mod history;
mod jobs;
mod page;
mod role_moves;
mod rows;
mod serve;
mod sse;
mod state;
mod views;

pub use api::probes;
pub use serve::{Inspector, InspectorError, InspectorServer};
