//! The state that a [`TestCluster`](super::TestCluster), its guards and its simulation task share: the simulation and
//! its nodes.
//!
//! Every access first runs the simulation up to tokio's clock, so that the access happens at the current time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Waker};
use std::time::Duration;

use super::application::TestClusterApp;
use super::health::Health;
use super::watchdog::{MAX_STANDSTILL, StandstillWatchdog};
use crate::cluster::Cluster;
use crate::driver::clock::SimulatedWallClock;
use crate::driver::{Clock, WatchSender};
use crate::persistence::StorageConfig;
use crate::start::StartError;
#[cfg(feature = "storage")]
use crate::start::storage::{attach_volume, write_behind};
use crate::start::{NodeStartupPlan, SimulatedNodeStarter};
use crate::testkit::simulation::SIMULATION_START_WALL_MS;
use crate::testkit::{NodeIndex, NodeOptions, Simulation, Skew};
use crate::time::Instant;
use crate::util::sync::IgnorePoison as _;

/// The shared [`TestClusterState`], and the panic that ended the simulation task, if there was one.
#[derive(Debug)]
pub(super) struct SharedSimulation {
    state: Mutex<TestClusterState>,
    pub(super) panic_message: WatchSender<Option<String>>,
    /// The total time that passed in `TestCluster::advance`.
    pub(super) advanced: WatchSender<Duration>,
}

/// A simulation that runs on tokio's clock.
#[derive(Debug)]
pub(super) struct TestClusterState {
    pub(super) simulation: Simulation,
    begin: tokio::time::Instant,
    pub(super) processes: BTreeMap<String, HostProcess>,
    /// By host: the error of its clock at its first boot.
    pub(super) skews: BTreeMap<String, Skew>,
    /// By host: the options that a builder does not have.
    pub(super) engine_options: BTreeMap<String, NodeOptions>,
    /// The table that is written all the time, and that no comparison of nodes includes.
    pub(super) busy_table: Option<String>,
    #[cfg(feature = "storage")]
    disks: BTreeMap<String, super::SimulatedDisk>,
    task_waker: Option<Waker>,
    pub(super) health: Health,
    /// The problems that were printed.
    pub(super) printed: BTreeSet<String>,
    watchdog: StandstillWatchdog,
}

/// A host of the simulation, and the process on it.
#[derive(Debug)]
pub(super) struct HostProcess {
    pub(super) index: NodeIndex,
    pub(super) wall: SimulatedWallClock,
    /// The handle to the process, also after its end.
    pub(super) node: Cluster,
    /// Keeps the process alive until it is taken out.
    pub(super) keep_alive: Option<Cluster>,
}

impl SharedSimulation {
    pub(super) fn new(seed: u64) -> Self {
        let stage = TestClusterState {
            simulation: Simulation::new(seed),
            begin: tokio::time::Instant::now(),
            processes: BTreeMap::new(),
            skews: BTreeMap::new(),
            busy_table: None,
            engine_options: BTreeMap::new(),
            #[cfg(feature = "storage")]
            disks: BTreeMap::new(),
            task_waker: None,
            health: Health::of_simulation(),
            printed: BTreeSet::new(),
            watchdog: StandstillWatchdog::start(MAX_STANDSTILL, std::io::stderr()),
        };
        Self {
            state: Mutex::new(stage),
            panic_message: WatchSender::new(None),
            advanced: WatchSender::new(Duration::ZERO),
        }
    }

    /// Waits until the simulation has panicked. Returns the message.
    pub(super) async fn wait_for_panic(&self) -> String {
        self.panic_message.subscribe().wait_for(Option::is_some).await.flatten().unwrap_or_default()
    }

    /// Calls a function at the current time. Call it within the runtime, since it may start role tasks.
    pub(super) fn with_state<R>(&self, act: impl FnOnce(&mut TestClusterState) -> R) -> R {
        if let Some(why) = self.panic_message.get() {
            panic!("the simulation of this cluster broke before: {why}");
        }
        let mut stage = self.lock();
        stage.run_until_now();
        let result = act(&mut stage);
        if let Some(conductor) = &stage.task_waker {
            conductor.wake_by_ref();
        }
        result
    }

    /// Processes all due events and all pending actions of applications. Returns the time of the next event. The next
    /// action of an application wakes the context.
    pub(super) fn poll_due_events(&self, context: &mut Context<'_>) -> Option<tokio::time::Instant> {
        let mut stage = self.lock();
        stage.task_waker = Some(context.waker().clone());
        stage.run_until_now();
        while stage.simulation.poll_apps(context) {
            stage.run_until_now();
        }
        stage.simulation.next_event_time().map(|next| stage.begin + next.since(Instant::ZERO))
    }

    /// Discards the simulation after a panic, and ends all waits for it.
    pub(super) fn on_panic(&self, why: String) {
        let mut stage = self.lock();
        let seed = stage.simulation.seed();
        let simulation = std::mem::replace(&mut stage.simulation, Simulation::new(seed));
        let places = std::mem::take(&mut stage.processes);
        drop(stage);
        self.panic_message.set(Some(why));
        drop((simulation, places));
    }

    /// A poisoned lock is no error here: the caller that saw the panic handles it.
    fn lock(&self) -> MutexGuard<'_, TestClusterState> {
        self.state.lock().ignore_poison()
    }
}

impl TestClusterState {
    fn run_until_now(&mut self) {
        let elapsed = self.begin.elapsed();
        self.watchdog.note(elapsed);
        self.simulation.run_to(Instant::ZERO + elapsed);
    }

    /// The process on the host of this name, if it runs.
    pub(super) fn running_process(&self, name: &str) -> Option<&HostProcess> {
        self.processes.get(name).filter(|place| self.simulation.engine(place.index).is_some())
    }

    /// The names of all nodes that run, in order.
    pub(super) fn running_node_names(&self) -> Vec<&str> {
        self.processes.keys().map(String::as_str).filter(|name| self.running_process(name).is_some()).collect()
    }

    #[cfg(feature = "storage")]
    pub(super) fn disk(&mut self, host: &str) -> super::SimulatedDisk {
        let seed = self.simulation.seed();
        self.disks.entry(host.to_owned()).or_insert_with(|| super::SimulatedDisk::new(host, seed)).clone()
    }

    /// The options of the next process on a host.
    fn node_options(&self, name: &str, node: &str, plan: &NodeStartupPlan) -> NodeOptions {
        let there = self.processes.get(name);
        let first_skew = self.skews.get(name).copied().unwrap_or_default();
        // The plan was checked with this name.
        let named = NodeOptions::named(node);
        NodeOptions {
            node: named.node.clone(),
            engine: plan.engine.clone(),
            keys: plan.handle.keys.borrow().clone(),
            skew_ms: there.map_or(first_skew.0, |place| self.simulation.hosts[place.index.0].options.skew_ms),
            ..self.engine_options.get(name).cloned().unwrap_or(named)
        }
    }

    /// Starts a process on a host on which none runs.
    #[cfg_attr(not(feature = "storage"), expect(unused_variables, reason = "no node has a data directory"))]
    fn start_process(
        &mut self,
        name: &str,
        options: NodeOptions,
        mut plan: NodeStartupPlan,
        storage: &StorageConfig,
    ) -> Result<Cluster, StartError> {
        #[cfg(feature = "storage")]
        let (volume, options) = {
            let wall_ms = self.simulation.true_wall_ms().saturating_add_signed(options.skew_ms);
            let now = crate::time::Now { instant: Instant::ZERO, wall_ms };
            let (volume, next_replica) = self.disk(name).open(&plan.engine.cluster, storage, now)?.unzip();
            (volume, NodeOptions { next_replica, ..options })
        };
        plan.create_recording_file(&options.node)?;
        let (index, wall) = match self.processes.get(name).map(|place| (place.index, place.wall.clone())) {
            Some((index, wall)) => {
                self.simulation.hosts[index.0].options = options;
                self.simulation.restart(index);
                (index, wall)
            }
            None => (self.simulation.add(options), SimulatedWallClock::new(self.begin, SIMULATION_START_WALL_MS)),
        };
        let host = &mut self.simulation.hosts[index.0];
        wall.set_skew_ms(host.options.skew_ms);
        let clock = Clock::simulated(self.begin + host.booted.since(Instant::ZERO), wall.clone());
        let roles = TestClusterApp::new_role_tasks(plan.runner, plan.stop_grace);
        let cluster = TestClusterApp::attach_to_host(host, roles, plan.stall_timeout, plan.handle, &clock);
        #[cfg(feature = "storage")]
        if let Some(volume) = volume {
            let (inputs, writer) = attach_volume(volume, (&plan.engine.cluster, cluster.node()), &host.store);
            inputs.for_each(|input| self.simulation.feed_engine(index.0, input));
            let writing = write_behind(&cluster, writer, clock);
            self.disk(name).spawn_writer(cluster.node.spawner.freezer().hold_while_frozen(Box::pin(writing), false));
        }
        self.health.watch(&cluster);
        self.processes.insert(
            name.to_owned(),
            HostProcess { index, wall, node: cluster.clone_non_owning(), keep_alive: Some(cluster.clone()) },
        );
        Ok(cluster)
    }
}

/// A host for one process, as a builder sees it.
pub(super) struct SimulatedHostHandle {
    pub(super) shared: Arc<SharedSimulation>,
    pub(super) host: String,
    pub(super) node: String,
}

impl SimulatedNodeStarter for SimulatedHostHandle {
    fn node(&self) -> &str {
        &self.node
    }

    fn start(&self, plan: NodeStartupPlan, storage: &StorageConfig) -> Result<Cluster, StartError> {
        let started = self.shared.with_state(|stage| {
            let options = stage.node_options(&self.host, &self.node, &plan);
            stage.running_process(&self.host).is_none().then(|| stage.start_process(&self.host, options, plan, storage))
        });
        started.unwrap_or_else(|| panic!("{:?} runs already; crash it first, or restart it", self.host))
    }
}

#[cfg(test)]
mod tests {
    use crate::testkit::TestCluster;

    #[test]
    fn a_panic_of_the_simulation_ends_all_waits() {
        let run = || {
            TestCluster::run(1, |cluster| async move {
                let larry = cluster.start("larry", |builder| builder).await.unwrap();
                let shared = std::sync::Arc::clone(&cluster.shared);
                tokio::spawn(async move { shared.on_panic("out of paper".to_owned()) });
                let _ = larry.wait_until(|_| false, TestCluster::TIMEOUT).await;
                std::future::pending::<()>().await;
            });
        };
        let panic = std::panic::catch_unwind(run).expect_err("it waits");
        let text = panic.downcast_ref::<String>().cloned().unwrap_or_default();
        assert_eq!(text, "seed 1: the simulation broke: out of paper");
    }
}
