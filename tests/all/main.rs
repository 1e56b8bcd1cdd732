//! The integration tests, by subject. They are one program, linked only once. A test that takes over a quarter of a
//! second without the optimizer needs the feature `slow-tests`. So does a module that takes long to compile, because it
//! declares many types of rows or messages.
//!
//! ```text
//! cargo test --test all         # the quick tests, with the first seed of each: see `workloads::sample`
//! cargo test-long --test all    # all tests, with all seeds
//! ```

#![cfg_attr(not(feature = "slow-tests"), allow(dead_code, unused_imports, reason = "slow tests use them"))]
#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod admin_operations;
mod allocation;
mod anti_affinity;
mod architecture;
mod backup;
mod batch_readers;
mod cancellation;
mod clocks;
mod config_files;
mod converged_state;
mod cordons;
#[cfg(feature = "storage")]
mod creation_fixtures;
#[cfg(feature = "storage")]
mod data_dirs;
mod doctor;
mod driver;
#[cfg(feature = "storage")]
mod durable;
mod engines;
mod entities;
mod former_addresses;
mod golden;
#[path = "../support/harness.rs"]
mod harness;
mod health_checks;
mod idle;
#[cfg(feature = "storage")]
mod jobs;
mod joining;
mod keys;
#[cfg(feature = "storage")]
mod killed_fixtures;
mod logs;
mod messages;
mod no_agreement;
#[cfg(feature = "slow-tests")]
mod parking;
mod pins;
mod presence;
#[cfg(unix)]
mod process_harness;
mod processes;
mod pushes;
#[cfg(feature = "storage")]
mod queue_fixtures;
mod readme;
mod recipes;
mod recorder;
mod recordings;
mod releases;
mod roles;
mod row_groups;
#[cfg(feature = "storage")]
mod saved_fixtures;
mod scenarios;
mod servers;
#[cfg(feature = "storage")]
mod sick_members;
mod starts;
mod startup_checks;
mod steady_writes;
mod tables;
mod test_cluster;
mod timers;
mod topics;
#[cfg(feature = "opentelemetry")]
mod traces;
#[cfg(feature = "storage")]
#[path = "../workloads/transfers.rs"]
mod transfer_workload;
#[cfg(feature = "slow-tests")]
mod versions;
use unisono_tests::{support, workloads};
