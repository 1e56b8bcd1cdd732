//! Deterministic simulation testing: production node code on a test-controlled network, in virtual time.
//!
//! ```text
//!   your test ──▶ TestCluster   complete nodes, with your roles and handles, on tokio's paused clock
//!                      │
//!   Trial ─────────────┼──▶ Simulation   one engine per host, one queue of events, one seed
//!     ├ plan, nemesis  │        ├ Network   composable rules, active until their guards drop
//!     ├ write history  │        ├ faults    kill, unplug, freeze, restart, clock skew
//!     └ invariants     │        └ Trace     each engine's inputs, for replay without a simulation
//! ```
//!
//! The test kit has four entry points:
//!
//! - [`TestCluster`] tests your application, with its own roles and `Cluster` handles. The `TestCluster` documentation
//!   is a tutorial.
//! - [`LoopbackCluster`] starts real nodes, for an application that needs sockets or threads.
//! - [`Simulation`] lets a test advance simulated nodes step by step.
//! - [`Trial`] injects faults derived from a random seed, removes them, and asserts that the cluster recovers, checking
//!   invariants throughout. `examples/simulate` runs thousands of randomized fault-injection trials.
//!
//! Application tests do not need `Engine`, `Store`, `Input` or `Output`. These types expose the library's internals to
//! tests of its protocols, which use a `Simulation`:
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
mod exhaustive_placement;
mod fake_tasks;
mod host;
mod hosted_app;
mod invariants;
mod load_signal;
mod lookup;
mod network;
mod oracle;
mod rng;
mod simulation;
mod skew;
mod trace;
mod trial;

pub use cluster::{
    ConvergedState, Convergence, Differences, LoopbackCluster, Partition, StateError, TestCluster, Unsettled,
    converged_state,
};
#[cfg(feature = "storage")]
pub use cluster::{DiskFault, DiskImage, SimulatedDisk};
pub use fake_tasks::Habits;
pub use host::{NodeIndex, NodeOptions};
pub use network::{Delay, Network, NetworkRule, RuleGuard};
pub use rng::Rng;
#[doc(hidden)]
pub use simulation::{Attacker, Captured};
pub use simulation::{Sent, Simulation, Timeout};
pub use skew::Skew;
pub use trace::{Diverged, Trace, TraceEntry, TraceError, TraceStep, in_words};
#[doc(hidden)]
pub use trial::CheckTally;
pub use trial::{Plan, Trial, TrialReport, Violation};

// The types in the signatures above. Their parts that only the library can use are hidden.
pub use crate::crdt::Value;
pub use crate::engine::{Engine, EngineConfig, Input, Output, Reply, RequestId, StreamId, Timing};
pub use crate::store::{Store, StoreWriteError, TableName, TableNameError};
pub use crate::time::{Instant, Now};
