//! Long runs on virtual time: random trials and schedules, canaries, large clusters, and scenarios that last hours.
//! A plain `cargo test` neither builds nor runs them.
//!
//! ```text
//! cargo test-long --test simulations
//! ```

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod anti_affinity;
mod atomic_writes;
mod attacks;
mod canaries;
mod change_cost;
mod churn;
mod clocks;
mod crdt_values;
mod deployments;
mod duplicate_replica_ids;
mod engines;
mod entities;
mod event_order;
mod findings;
mod fleet;
mod folds;
mod hostile_links;
mod job_soak;
mod joins;
mod known_anomalies;
mod long_partitions;
mod majority_starts;
mod moved_directories;
mod node_trials;
mod old_clusters;
mod overload;
mod placement;
mod presence;
mod role_cost;
mod rules;
mod scenarios;
mod schedule;
#[cfg(feature = "storage")]
mod seeds;
mod shedding;
mod sick_members;
mod slow_roles;
mod soak;
mod stale_disks;
mod steady_writes;
mod tables;
mod takeovers;
mod trace_hashes;
#[path = "../workloads/transfers.rs"]
mod transfer_workload;
mod trials;
mod upstream_bugs;
mod web_nodes;
use unisono_tests::{support, workloads};
