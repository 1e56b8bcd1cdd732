//! [`NodeStartupPlan`]: everything that a node needs to start, on the sockets of this host or on a simulated host.
//!
//! ```text
//!   Builder ── checked ──▶ NodeStartupPlan ─┬─▶ engine_config ─▶ the engine
//!                                           ├─▶ runner        ─▶ the tasks of roles
//!                                           └─▶ handle        ─▶ Cluster, once the node runs
//! ```

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::error::StartError;
use super::key_file;
use crate::cluster::Cluster;
use crate::cluster::load::HardwareMonitor;
use crate::cluster::load::LoadTracker;
use crate::cluster::messaging::{LocalNodeView, MessageRouter};
use crate::cluster::node::{ClusterHandleTimeouts, Node, NodeConstructorArgs};
use crate::cluster::pause_gate::PauseGate;
use crate::cluster::role::{CallHandlerFactories, DiskUse, RoleFactories, StartHook};
use crate::cluster::table::TableContext;
use crate::configuration::{Config, MonitorConfig, Settings, ValidatedConfig};
use crate::driver::{BindConfig, Clock, Driver, RoleRunner, WatchSender};
use crate::encryption::KeySet;
use crate::engine::{EngineConfig, EngineSettings, LookupProgress};
use crate::id::NodeId;
use crate::membership::Identity;
use crate::recording::{RecorderConfig, RecordingWriter, file};
use crate::signals::GaugeBoard;
use crate::store::Store;

/// A checked set-up of a node.
pub(crate) struct NodeStartupPlan {
    pub(crate) engine: EngineSettings,
    /// The name of the node, if one was given.
    pub(crate) node: Option<NodeId>,
    /// The progress of its lookups at the start; `None` if it does not wait for discovery.
    pub(crate) lookups: Option<LookupProgress>,
    /// Builds the tasks of its roles. The tasks wait for the handle.
    pub(crate) runner: Box<dyn RoleRunner>,
    /// The stop grace of tasks whose role sets none.
    pub(crate) stop_grace: Duration,
    #[cfg(feature = "testkit")]
    pub(crate) stall_timeout: Duration,
    /// The content of its data directory.
    #[cfg(feature = "storage")]
    pub(crate) volume: Option<crate::persistence::OpenedVolume>,
    /// Makes the application's handle.
    pub(crate) handle: ClusterHandleParts,
}

/// The parts from which the [`Cluster`] handle is built once the driver runs.
pub(crate) struct ClusterHandleParts {
    timeouts: ClusterHandleTimeouts,
    pub(super) monitor: MonitorConfig,
    handlers: CallHandlerFactories,
    on_start: Vec<StartHook>,
    disk_use: DiskUse,
    pub(crate) keys: watch::Sender<KeySet>,
    key_file: Option<PathBuf>,
    recorder: RecorderConfig,
    pub(crate) recording_writer: Option<Arc<RecordingWriter>>,
    cluster_sender: WatchSender<Option<Cluster>>,
}

/// A node that was started from a plan.
pub(crate) struct StartedNode {
    pub(crate) node: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) store: Arc<Store>,
    pub(crate) board: Arc<GaugeBoard>,
    pub(crate) clock: Clock,
}

/// A simulated host, which exists only in tests and runs the plan of a builder.
#[cfg(feature = "testkit")]
pub(crate) trait SimulatedNodeStarter: Send {
    /// The name of the node. It replaces the name in the settings.
    fn node(&self) -> &str;

    /// Runs a node on this host. The plan is checked already.
    fn start(&self, plan: NodeStartupPlan, storage: &crate::persistence::StorageConfig) -> Result<Cluster, StartError>;
}

impl NodeStartupPlan {
    pub(crate) fn new(settings: &Settings, validated: &ValidatedConfig, mut factories: RoleFactories) -> Self {
        let config = &settings.config;
        let handlers = std::mem::take(&mut factories.handlers);
        let on_start = std::mem::take(&mut factories.on_start);
        let disk_use = match &settings.storage {
            storage if storage.data_dir.is_none() => DiskUse::NoDataDir,
            storage if storage.commit_interval.is_zero() => DiskUse::PromptCommits,
            _ => DiskUse::DeferredCommits,
        };
        let made = WatchSender::new(None);
        let timeouts = ClusterHandleTimeouts {
            converge: validated.converge_timeout,
            leave: validated.leave_timeout,
            stop_grace: validated.stop_grace,
            mailbox_hold: validated.timing.longest_mailbox_hold(),
        };
        let (keys, key_file) = (watch::Sender::new(validated.keys.clone()), config.security.key_file.clone());
        Self {
            engine: EngineSettings {
                cluster: config.name_or_unnamed().to_owned(),
                timing: validated.timing.clone(),
                kinds: factories.kinds(),
                labels: config.labels.clone(),
                balance: config.balance,
                roles: config.roles.iter().chain(&factories.shards).cloned().collect(),
                founding: settings.founding.clone(),
                disk_types: factories.disk_types.clone(),
                declarative_roles: settings.declarative_roles,
                cordoned: settings.cordoned,
            },
            node: validated.node.clone(),
            lookups: None,
            runner: Box::new(factories.into_runner(made.subscribe())),
            stop_grace: validated.stop_grace,
            #[cfg(feature = "testkit")]
            stall_timeout: validated.stall_timeout,
            #[cfg(feature = "storage")]
            volume: None,
            handle: ClusterHandleParts {
                timeouts,
                monitor: validated.monitor,
                handlers,
                on_start,
                disk_use,
                keys,
                key_file,
                recorder: config.recorder.clone(),
                recording_writer: None,
                cluster_sender: made,
            },
        }
    }

    /// Creates the file of the recording, if the node records. Nothing may fail after this.
    pub(crate) fn create_recording_file(&mut self, node: &NodeId) -> Result<(), StartError> {
        let ClusterHandleParts { recorder, recording_writer, .. } = &mut self.handle;
        if let Some(path) = recorder.file.as_ref().map(|path| file::expand_node_placeholder(path, node)) {
            *recording_writer = Some(
                RecordingWriter::create(path.clone(), recorder).map_err(|why| StartError::Recorder { path, why })?,
            );
        }
        Ok(())
    }

    pub(crate) fn engine_config(&self, identity: Identity, seed: u64) -> EngineConfig {
        EngineConfig { lookups: self.lookups.clone(), ..self.engine.clone().into_config(identity, seed) }
    }
}

impl ValidatedConfig {
    /// Where the node is to listen.
    pub(crate) fn bind_config(&self, config: &Config) -> BindConfig {
        BindConfig {
            nets: self.nets.clone(),
            cluster_port: config.port,
            bind: self.bind.clone(),
            port: config.own_port.or((config.port == 0).then_some(0)),
            advertise: self.advertise.clone(),
        }
    }
}

impl ClusterHandleParts {
    /// Makes the application's handle to the running node.
    pub(crate) fn into_cluster(self, run: StartedNode, driver: Driver) -> Cluster {
        let StartedNode { node, address, store, board, clock } = run;
        driver
            .event_log
            .set_dump_directory(&self.recorder.story_dir.unwrap_or_else(std::env::temp_dir), store.replica());
        let load = LoadTracker::new(&store, board, Arc::new(HardwareMonitor::new(self.monitor.history)));
        let local = TableContext::new(
            store,
            clock.clone(),
            &node,
            driver.shutdown_state(),
            Some(driver.status()),
            driver.spawner(),
        );
        let here = LocalNodeView {
            node: node.clone(),
            statuses: driver.status(),
            gone: local.node_gone_signal(),
            end: driver.shutdown_state(),
            pause_gate: PauseGate::new(Arc::clone(local.store.pause_fence()), clock.clone()),
        };
        let router = MessageRouter::new(here, driver.messaging(), clock);
        let parts = NodeConstructorArgs {
            node,
            address,
            timeouts: self.timeouts,
            commits_promptly: self.disk_use == DiskUse::PromptCommits,
            context: local,
            load,
            router,
            keys: self.keys,
            recording_writer: self.recording_writer,
        };
        let cluster = Cluster::new_owning_handle(Arc::new(Node::new(parts, driver)));
        crate::patterns::topic::install_topic_hub(&cluster);
        for hook in &self.on_start {
            hook(&cluster, self.disk_use);
        }
        // An error does no harm: the names were checked before, and a node that is gone answers no calls.
        let _ = self.handlers.spawn_all(&cluster);
        if let Some(path) = self.key_file {
            key_file::spawn_key_file_reloader(&cluster, path);
        }
        self.cluster_sender.set(Some(cluster.clone_non_owning()));
        cluster
    }
}

impl fmt::Debug for NodeStartupPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Plan").field("cluster", &self.engine.cluster).field("node", &self.node).finish_non_exhaustive()
    }
}
