//! The quick integration tests, which `cargo test --all-features` runs. They are one program, linked only once.
//! A test that takes more than about two seconds here belongs in `tests/simulations` or `tests/realtime`.
//!
//! ```text
//! cargo test --all-features --test all    # the first seed of each test: see `workloads::sample`
//! cargo test-long --test all              # all seeds
//! ```

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod admin_operations;
mod architecture;
mod backup;
mod clocks;
mod config_files;
#[cfg(feature = "storage")]
mod data_dirs;
mod doctor;
mod driver;
#[cfg(feature = "storage")]
mod durable;
mod engines;
mod entities;
mod golden;
mod idle;
#[cfg(feature = "storage")]
mod jobs;
mod joining;
mod keys;
mod logs;
mod messages;
mod no_agreement;
mod parking;
#[path = "../support/ports.rs"]
mod ports;
mod presence;
mod process_harness;
mod processes;
mod pushes;
#[cfg(feature = "storage")]
mod queue_fixtures;
mod recorder;
mod recordings;
mod roles;
mod row_groups;
#[cfg(feature = "storage")]
mod saved_fixtures;
mod scenarios;
mod servers;
#[cfg(feature = "storage")]
mod sick_members;
mod starts;
mod steady_writes;
#[path = "../support/mod.rs"]
mod support;
mod tables;
mod test_cluster;
mod timers;
mod topics;
#[cfg(feature = "opentelemetry")]
mod traces;
mod versions;
#[path = "../workloads/mod.rs"]
mod workloads;
