//! Tests that mostly wait for real sockets, processes and clocks. A plain `cargo test` neither builds nor runs them.
//!
//! ```text
//! cargo test-long --test realtime
//! ```

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod bad_inputs;
#[cfg(feature = "clouds")]
mod clouds;
mod discovery;
mod discovery_events;
mod doctor;
#[cfg(feature = "storage")]
mod durable;
mod durable_server;
mod fenced;
mod founding;
#[cfg(target_os = "linux")]
mod guest;
#[path = "../support/harness.rs"]
mod harness;
mod keys;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod live_keys;
mod parking_load;
#[cfg(feature = "inspector")]
mod parking_web;
mod recorder;
mod reports;
#[cfg(all(unix, feature = "storage"))]
mod saved;
mod stalled;
mod topics;
#[cfg(feature = "opentelemetry")]
mod traces;
#[path = "../workloads/transfers.rs"]
mod transfer_workload;
use unisono_tests::{support, workloads};
