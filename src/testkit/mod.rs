//! Deterministic simulation testing: production node code on a test-controlled network, in virtual time.
//!
//! ```text
//!   your test ──▶ TestCluster   complete nodes, with your roles and handles, on tokio's paused clock
//!                      │
//!                      └──▶ Simulation   one engine per host, one queue of events, one seed
//!                               └ Network   composable rules, active until their guards drop
//! ```
//!
//! The test kit has three entry points:
//!
//! - [`TestCluster`] tests your application, with its own roles and `Cluster` handles. The `TestCluster` documentation
//!   is a tutorial.
//! - [`LoopbackCluster`] starts real nodes, for an application that needs sockets or threads.
//! - [`Simulation`] advances simulated nodes step by step, without an application:
//!
//! ```
//! use std::time::Duration;
//! use unisono::testkit::{NodeOptions, Simulation};
//!
//! let mut simulation = Simulation::new(42);
//! let [larry, gary] = [simulation.add(NodeOptions::named("larry")), simulation.add(NodeOptions::named("gary"))];
//! simulation.run_until(Duration::from_secs(5), |cluster| cluster.all_converged()).unwrap();
//!
//! let cut = simulation.network().cut(&[larry], &[gary]);
//! simulation.run_until(Duration::from_secs(10), |cluster| cluster.view(larry).len() == 1).unwrap();
//! cut.heal();
//! simulation.run_until(Duration::from_secs(10), |cluster| cluster.view(larry).len() == 2).unwrap();
//! ```
//!
//! Simulations never really sleep, and all randomness comes from the seed. A simulated minute takes milliseconds and is
//! exactly reproducible.

mod cluster;
#[cfg(feature = "internals")]
mod exhaustive_placement;
mod fake_tasks;
mod host;
mod hosted_app;
#[cfg(feature = "internals")]
mod invariants;
mod load_signal;
mod lookup;
mod network;
#[cfg(feature = "internals")]
mod oracle;
mod rng;
mod simulation;
mod skew;
#[cfg(feature = "internals")]
mod trace;
#[cfg(feature = "internals")]
mod trial;

pub use cluster::{
    ConvergedState, Convergence, Differences, LoopbackCluster, Partition, StateError, TestCluster, Unsettled,
    converged_state,
};
#[cfg(feature = "storage")]
pub use cluster::{DiskFault, DiskImage, SimulatedDisk};
pub use host::{NodeIndex, NodeOptions};
pub use network::{Delay, Network, NetworkRule, RuleGuard};
pub use simulation::{Simulation, Timeout};
pub use skew::Skew;

// `StoreWriteError` has a field of this type.
pub use crate::store::{TableName, TableNameError};

/// What only the library's own tests use, as `unisono::internal::testkit`. A [`Trial`](trial::Trial) injects random
/// faults into a simulation and checks invariants throughout. A [`Trace`](trace::Trace) replays its engines' inputs.
#[cfg(feature = "internals")]
pub(crate) mod internals {
    pub use super::fake_tasks::Habits;
    pub use super::rng::Rng;
    pub use super::simulation::{Attacker, Captured, Sent};
    pub use super::trace::{Trace, TraceEntry, TraceError, TraceStep, in_words};
    pub use super::trial::{CheckTally, Plan, Trial, TrialReport, Violation};
}
