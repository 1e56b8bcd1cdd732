//! Runs what a [`Builder`](super::Builder) planned on the sockets of this host.

use std::net::Ipv4Addr;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::runtime::Handle;

use super::entropy::{self, StartupRandomSeeds};
use super::error::StartError;
use super::host_name::default_node_name;
use super::plan::{NodeStartupPlan, StartedNode};
use crate::cluster::Cluster;
use crate::cluster::load::task;
use crate::discovery::{Strategy, own_address};
use crate::driver::panic_guard::catch_future_panic;
use crate::driver::{self, AppRuntime, BindConfig, BoundSockets, Clock, DriverConfig, NodeThread, clock};
use crate::engine::{Engine, EngineSettings};
use crate::membership::Identity;
use crate::recording::{EngineWithRecorder, Recorder};
use crate::signals::GaugeBoard;
use crate::store::{Store, StoreConfig};
use crate::util::log::log;
use crate::util::text::Escaped;

/// How a node finds others.
pub(super) struct DiscoverySetup {
    pub(super) strategies: Vec<Box<dyn Strategy>>,
    pub(super) broadcast: bool,
}

/// Where a node runs: on a thread of its own, or on the application's runtime.
pub(super) struct NodeRuntime(Option<(AppRuntime, NodeThread)>);

impl NodeRuntime {
    /// Starts a thread if `own_thread` is set. If tokio's clock is paused, the node stays on the application's runtime,
    /// because it must follow the clock of the test.
    pub(super) async fn choose(own_thread: bool, spin: Duration, timeout: Duration) -> Result<Self, StartError> {
        // tokio panics if the runtime has no IO. Strategies and roles need IO even if the node itself runs elsewhere.
        let _ =
            catch_future_panic(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))).await.map_err(|_| StartError::NoRuntime)?;
        if !own_thread || clock::is_tokio_clock_paused() {
            return Ok(Self(None));
        }
        let mut thread = NodeThread::start().map_err(StartError::Thread)?;
        thread.spin = spin;
        Ok(Self(Some((AppRuntime { runtime: Handle::current(), timeout }, thread))))
    }

    /// Binds the sockets on the runtime that will serve them.
    pub(super) async fn bind(&self, config: BindConfig) -> Result<BoundSockets, StartError> {
        let bind = async move { driver::bind_node_sockets(&config).await };
        let bound = match &self.0 {
            Some((_, thread)) => thread.runtime().spawn(bind).await.map_err(|_| StartError::NoRuntime)?,
            None => bind.await,
        };
        Ok(bound?)
    }
}

pub(super) fn start_node(
    mut plan: NodeStartupPlan,
    discovery: DiscoverySetup,
    draw: StartupRandomSeeds,
    bound: BoundSockets,
    home: NodeRuntime,
) -> Result<Cluster, StartError> {
    let StartupRandomSeeds { replica, seed, hash_seed } = draw;
    let clock = Clock::start();
    let now = clock.now();
    #[cfg(feature = "storage")]
    let replica = plan.volume.as_ref().map_or(replica, |volume| volume.replica_id(replica, now));
    let replica = replica.marked(plan.engine.founding.non_voting);
    let address = bound.advertised_address();
    let node = plan.node.clone().unwrap_or_else(|| default_node_name(address));
    plan.create_recording_file(&node)?;
    let stripes = std::thread::available_parallelism().map_or(1, NonZero::get);
    let store = Arc::new(Store::new(StoreConfig { stripes, ..StoreConfig::new(replica, hash_seed) }));
    let identity = Identity { address, node: node.clone(), replica, boot: now.wall_ms, renewal: 0 };
    let mut engine = Engine::new(now, plan.engine_config(identity, seed), Arc::clone(&store));
    engine.set_subnets(bound.subnets().to_vec());
    // A node behind address translation may never have an address in its subnets.
    let nets = own_address(bound.subnets(), None).is_ok().then(|| bound.subnets().clone());
    let ambiguity = bound.ambiguous_address().cloned();
    let board = Arc::<GaugeBoard>::default();
    engine.set_board(Arc::clone(&board));
    let recorder = Recorder::start(plan.handle.recording_writer.clone(), &engine);
    #[cfg(feature = "storage")]
    let writer = plan.volume.take().map(|volume| {
        let (inputs, writer) = super::storage::attach_volume(volume, (&plan.engine.cluster, &node), &store);
        inputs.for_each(|input| recorder.run_and_record_input(&mut engine, now, input));
        writer
    });
    let NodeStartupPlan { engine: EngineSettings { cluster, .. }, runner, stop_grace, handle, .. } = plan;
    let runtime = home.0.as_ref().map(|(_, thread)| thread.runtime().clone());
    let entered = runtime.as_ref().map(Handle::enter);
    let driver = bound.start_driver(DriverConfig {
        engine: Box::new(EngineWithRecorder { recorder, engine }),
        store: store.clone(),
        clock: clock.clone(),
        cluster,
        keys: handle.keys.subscribe(),
        strategies: discovery.strategies,
        replica,
        os_random: entropy::try_os_random,
        seed,
        broadcast: discovery.broadcast,
        runner,
        stop_grace,
        separate_runtime: home.0,
    });
    drop(entered);
    let log = driver.log_scope().clone();
    let config = handle.monitor;
    let run = StartedNode { node, address, store, board: Arc::clone(&board), clock: clock.clone() };
    let cluster = handle.into_cluster(run, driver);
    #[cfg(feature = "storage")]
    writer
        .into_iter()
        .try_for_each(|it| super::storage::spawn_writer(&cluster, it, clock.clone()))
        .map_err(StartError::Thread)?;
    if let Some(nets) = nets {
        cluster.node.nets.get_or_init(|| nets);
    }
    if let Some(ambiguity) = ambiguity {
        log.in_scope(|| log!(warn, "{}", Escaped(&ambiguity)));
        cluster.node.ambiguous_address.get_or_init(|| ambiguity);
    }
    let monitor = Arc::clone(&cluster.node.load.monitor);
    // The monitor runs on the node's runtime, so that it also measures when the application blocks its own.
    let _entered = runtime.as_ref().map(Handle::enter);
    let gone = cluster.node.context.node_gone_signal();
    let setup = task::HardwareMonitorSetup { config, monitor, board, clock, gone, log: log.clone() };
    log.in_scope(|| task::start(setup));
    Ok(cluster)
}
