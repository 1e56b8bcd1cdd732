//! Complete nodes, with their public API and the application's own code, on the simulated network.
//!
//! ```text
//!   test body, role tasks ── Cluster, Table ▶ TestClusterApp ┐ on a simulated host
//!        │ partition, crash, settle                          ▼
//!        └──────────▶ TestCluster ─▶ SharedSimulation ─▶ Simulation: engines, network, one queue of events
//!                                     ▲
//!   tokio's paused clock ─ one task ──┘  lets the simulation run up to now
//! ```
//!
//! Input: the calls of the application, and the faults of the test. Output: the results that production would
//! give. One task runs the whole simulation. This module must not open sockets, read clocks of the host, or
//! use randomness that does not come from the seed. The only differences to production are the network
//! between the engines and tokio's paused time. `loopback` and `watchdog` are outside the simulation.

mod application;
mod convergence;
mod differences;
#[cfg(feature = "storage")]
mod disk;
mod faults;
mod health;
mod loopback;
#[cfg(test)]
mod monitor_tests;
mod move_forecast;
mod node_snapshot;
mod partition;
mod problem;
mod run;
mod settle;
mod shared_simulation;
mod simulation_task;
mod spawned_panics;
mod state;
mod state_error;
mod table_state;
mod undeclared_roles;
mod wait_limit;
mod watchdog;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

pub use convergence::{Convergence, converged_state};
pub use differences::Differences;
#[cfg(feature = "storage")]
pub use disk::{DiskFault, DiskImage, SimulatedDisk};
pub use loopback::LoopbackCluster;
pub use partition::Partition;
pub use settle::Unsettled;
use shared_simulation::{SharedSimulation, SimulatedHostHandle};
pub use state::ConvergedState;
pub use state_error::StateError;

use super::{Network, NodeIndex};
#[cfg(feature = "internals")]
use super::{NodeOptions, Simulation};
use crate::cluster::Cluster;
use crate::driver::panic_guard::AbortOnDrop;
use crate::id::NodeId;
use crate::start::{Builder, StartError};

/// The set-up of a node, kept for its next start.
type NodeSetup = Rc<dyn Fn(Builder) -> Builder>;

#[doc = include_str!("tutorial.md")]
pub struct TestCluster {
    shared: Arc<SharedSimulation>,
    setups: RefCell<BTreeMap<String, NodeSetup>>,
    /// The names of nodes by host, if they differ from the name of the host.
    node_names_by_host: RefCell<BTreeMap<String, String>>,
    _simulation_task: AbortOnDrop,
}

impl TestCluster {
    /// Creates an empty test cluster in the current tokio runtime.
    ///
    /// The runtime must be single-threaded, and its clock must be paused from the start, as with
    /// `#[tokio::test(start_paused = true)]`. [`TestCluster::run`] creates such a runtime for you.
    ///
    /// # Panics
    ///
    /// Panics if called outside such a runtime.
    pub fn new(seed: u64) -> Self {
        let runtime = tokio::runtime::Handle::try_current();
        let runtime = runtime.expect("no tokio runtime is running here; use `TestCluster::run`");
        assert!(
            runtime.runtime_flavor() == tokio::runtime::RuntimeFlavor::CurrentThread && is_tokio_clock_paused(),
            "a test cluster needs a runtime on one thread, with time paused from its start: `start_paused = true`"
        );
        let shared = Arc::new(SharedSimulation::new(seed));
        let _conductor = AbortOnDrop(runtime.spawn(simulation_task::drive_simulation(Arc::clone(&shared))));
        Self {
            shared,
            setups: RefCell::default(),
            node_names_by_host: RefCell::default(),
            _simulation_task: _conductor,
        }
    }

    /// Returns the random seed that determines the whole run.
    pub fn seed(&self) -> u64 {
        self.shared.with_state(|stage| stage.simulation.seed())
    }

    /// Starts a node on a simulated host of the same name. Like [`Builder::start`], returns before the node has joined.
    ///
    /// `setup` configures the node, and is stored for [`TestCluster::restart`]. All of its settings apply, such as
    /// roles, role kinds, the preset and the shutdown grace period. Only the listen address and discovery are ignored,
    /// because the simulated network provides them. The default preset is `lan`.
    ///
    /// The test cluster keeps a handle to each node, so the node runs until it crashes or leaves; see
    /// [`TestCluster::release`].
    ///
    /// # Errors
    ///
    /// Returns a [`StartError`] if a setting is invalid, as in production.
    ///
    /// # Panics
    ///
    /// Panics if a node with that name is already running.
    ///
    /// # Cancel safety
    ///
    /// The future completes on its first poll, so the node is either fully started or not at all.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{Lww, testkit::TestCluster};
    /// TestCluster::run(1, |cluster| async move {
    ///     let larry = cluster.start("larry", |builder| builder).await.unwrap();
    ///     cluster.settle().await.unwrap();
    ///     larry.table::<String, Lww<u32>>("cars").unwrap().insert("ABC 123", &1).unwrap();
    ///
    ///     let gary = cluster.start("gary", |builder| builder).await.unwrap();
    ///     cluster.assert_converged().await;
    ///     assert_eq!(gary.table::<String, Lww<u32>>("cars").unwrap().get("ABC 123"), Some(1));
    /// });
    /// ```
    pub async fn start(&self, name: &str, setup: impl Fn(Builder) -> Builder + 'static) -> Result<Cluster, StartError> {
        self.start_with(name, Rc::new(setup)).await
    }

    /// Starts a node like [`TestCluster::start`], on a host whose name differs from the node's name.
    ///
    /// Use this method to replace a node on a different host, or to test a duplicate node name. The other `TestCluster`
    /// methods identify the node by its host name.
    ///
    /// # Errors
    ///
    /// Returns a [`StartError`] if a setting is invalid.
    ///
    /// # Panics
    ///
    /// Panics if a node is already running on that host.
    ///
    /// # Cancel safety
    ///
    /// The future completes on its first poll, so the node is either fully started or not at all.
    pub async fn start_on(
        &self,
        host: &str,
        node: &str,
        setup: impl Fn(Builder) -> Builder + 'static,
    ) -> Result<Cluster, StartError> {
        self.node_names_by_host.borrow_mut().insert(host.to_owned(), node.to_owned());
        self.start_with(host, Rc::new(setup)).await
    }

    /// Starts one node per name, all with the same `setup`. See [`TestCluster::start`].
    ///
    /// # Errors
    ///
    /// Returns a [`StartError`] if a setting is invalid.
    ///
    /// # Cancel safety
    ///
    /// The future completes on its first poll, so it cannot be cancelled midway.
    pub async fn start_all<const N: usize>(
        &self,
        names: [&str; N],
        setup: impl Fn(Builder) -> Builder + 'static,
    ) -> Result<[Cluster; N], StartError> {
        self.start_all_with(names, Rc::new(setup)).await
    }

    async fn start_all_with<const N: usize>(
        &self,
        names: [&str; N],
        setup: NodeSetup,
    ) -> Result<[Cluster; N], StartError> {
        let mut started = Vec::with_capacity(N);
        for name in names {
            started.push(self.start_with(name, Rc::clone(&setup)).await?);
        }
        Ok(started.try_into().unwrap_or_else(|_| unreachable!("one handle for each name")))
    }

    async fn start_with(&self, name: &str, setup: NodeSetup) -> Result<Cluster, StartError> {
        self.setups.borrow_mut().insert(name.to_owned(), Rc::clone(&setup));
        setup(self.builder(name)).start().await
    }

    /// Returns a builder whose [`start`](Builder::start) runs the node on the simulated host `name`.
    ///
    /// Use this method if your application's own code starts its node. The test cluster does not store such a node's
    /// configuration, so start the node again instead of calling [`restart`](Self::restart).
    pub fn builder(&self, name: &str) -> Builder {
        let node = self.node_names_by_host.borrow().get(name).cloned().unwrap_or_else(|| name.to_owned());
        Builder::on_simulated_host(Box::new(SimulatedHostHandle {
            shared: Arc::clone(&self.shared),
            host: name.to_owned(),
            node,
        }))
    }

    /// Returns a handle to the node that is currently running on the host `name`.
    ///
    /// # Panics
    ///
    /// Panics if no node is running there, or if the node was [released](TestCluster::release).
    pub fn node(&self, name: &str) -> Cluster {
        let found = self.shared.with_state(|stage| stage.running_process(name).map(|place| place.keep_alive.clone()));
        let handle = found.unwrap_or_else(|| self.panic_not_running(name));
        handle.unwrap_or_else(|| panic!("{name:?} was released: its handles are yours"))
    }

    /// Returns the nodes that are actually running a task of the given role, sorted by name, regardless of what the
    /// nodes believe. A task that was asked to stop counts until it has exited.
    pub fn running(&self, role: &str) -> Vec<NodeId> {
        self.shared.with_state(|stage| {
            let nodes = stage.simulation.running(role).into_iter();
            let mut nodes: Vec<NodeId> = nodes.map(|node| stage.simulation.name(node)).collect();
            nodes.sort();
            nodes
        })
    }

    /// Returns the simulated network, for injecting faults such as packet loss, delays and slow links. A rule applies
    /// to packets that are sent after it was added.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::testkit::{NetworkRule, TestCluster};
    /// # TestCluster::run(1, |cluster| async move {
    /// # let _nodes = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
    /// let lossy = cluster.network().add(NetworkRule::loss(0.2).from(&[cluster.index("larry")]));
    /// cluster.assert_converged().await;
    /// drop(lossy);
    /// # });
    /// ```
    pub fn network(&self) -> Network {
        self.shared.with_state(|stage| stage.simulation.network())
    }

    /// Returns the index of the host `name`, for use in [`network`](TestCluster::network) rules.
    ///
    /// # Panics
    ///
    /// Panics if no node was ever started on that host.
    pub fn index(&self, name: &str) -> NodeIndex {
        let index = self.shared.with_state(|stage| stage.processes.get(name).map(|place| place.index));
        index.unwrap_or_else(|| self.panic_not_running(name))
    }

    /// Runs the cluster for `span` of virtual time, without really sleeping.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, only part of `span` may have elapsed.
    pub async fn advance(&self, span: Duration) {
        self.shared.advanced.set(self.shared.advanced.get() + span);
        tokio::time::sleep(span).await;
    }

    /// Returns the virtual time since the cluster was created.
    pub fn elapsed(&self) -> Duration {
        self.shared.with_state(|stage| stage.simulation.elapsed())
    }

    /// Returns a hash of all inputs that the nodes have received, with their times. Identical runs have equal hashes,
    /// so you can use the hash to check that a test is deterministic.
    pub fn trace_hash(&self) -> u64 {
        self.shared.with_state(|stage| stage.simulation.trace_hash())
    }

    /// Calls a function with the simulation below this cluster, for measurements.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn with_simulation<R>(&self, act: impl FnOnce(&mut Simulation) -> R) -> R {
        self.shared.with_state(|stage| act(&mut stage.simulation))
    }

    /// Sets the options that a [`Builder`] does not have, for the next processes on a host.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn set_engine_options(&self, host: &str, options: NodeOptions) {
        self.shared.with_state(|stage| stage.engine_options.insert(host.to_owned(), options));
    }

    /// Lets [`settle`](Self::settle) ignore an `Lww` table that is written all the time, and the causal contexts.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    pub fn set_busy_table(&self, table: Option<&str>) {
        self.shared.with_state(|stage| stage.busy_table = table.map(str::to_owned));
    }

    /// Panics with the names of the running nodes.
    #[track_caller]
    fn panic_not_running<T>(&self, name: &str) -> T {
        let (known, names) = self.shared.with_state(|stage| {
            let names: Vec<String> = stage.running_node_names().into_iter().map(str::to_owned).collect();
            (stage.processes.contains_key(name), node_snapshot::format_name_list(&names))
        });
        let what =
            if known { "does not run: it crashed or left, `restart` starts it again" } else { "was never started" };
        panic!("{name:?} {what}; running: {}", if names.is_empty() { "none" } else { &names })
    }
}

impl fmt::Debug for TestCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestCluster").field("shared", &self.shared).finish_non_exhaustive()
    }
}

/// Whether tokio's clock is paused. A running clock advances within a few readings, because each takes nanoseconds.
fn is_tokio_clock_paused() -> bool {
    let first = tokio::time::Instant::now();
    (0..10_000).all(|_| tokio::time::Instant::now() == first)
}
