//! Long runs on virtual time: random trials and schedules, canaries, large clusters, and scenarios that last hours.
//! A plain `cargo test` neither builds nor runs them.
//!
//! ```text
//! cargo test-long --test simulations
//! ```
//!
//! `UNISONO_SEEDS=500` or `=long` sets the number of seeds of each trial. For thousands of seeds, use the profile
//! `trials`, as `.ci/long` does. In every second trial, all nodes write through the last heal and the last checks, so
//! that no digests match. The trials in `old_clusters` always do; their pods are short-lived, and stay away for up to
//! ten days.
//!
//! A run prints how often each known anomaly was used, and in what share of its trials each check was on. Remove a
//! known anomaly that a long run never uses.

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
mod failing_leaders;
mod findings;
mod fleet;
mod folds;
mod hostile_links;
mod job_soak;
mod joins;
mod known_anomalies;
mod late_counter_shares;
mod long_partitions;
mod majority_starts;
mod moved_directories;
mod node_trials;
mod old_clusters;
mod overload;
mod pins;
mod placement;
mod presence;
mod registry;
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
mod unchanged_versions;
mod upstream_bugs;
mod web_nodes;
use unisono_tests::{support, workloads};
