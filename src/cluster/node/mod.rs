//! What all handles to one node share.
//!
//! ```text
//!   Cluster (application) ──┬─▶ StopNodeOnDrop                 stops the node when the last of them is dropped
//!                           ▼
//!   Cluster (RoleContext) ─▶ Node ─▶ driver, commands, status
//!                             └────▶ TableContext ◀── Table    answers without the engine
//! ```

mod aborted;
mod creation_record;
mod entity_types;
mod servers;
mod timers;
mod weak_map;

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::{broadcast, watch};

pub use aborted::Aborted;
pub(super) use creation_record::TableCreationRecord;
pub(super) use entity_types::HostedEntityType;
pub(super) use servers::{DistrServerRegistry, lock_ignoring_poison};
pub(super) use weak_map::WeakMap;

use super::load::LoadTracker;
use super::messaging::MessageRouter;
use super::table::TableContext;
use crate::driver::{CommandSender, DiscoveryTasks, Driver, Ended, NodeSpawner, WatchReceiver};
use crate::engine::{Event, Phase, Status, Unsaved};
use crate::id::{NodeId, ReplicaId};
use crate::log_scope::LogScope;
use crate::persistence::Disk;
use crate::recording::{EventLogBuffer, RecordingWriter};
use crate::seal::KeySet;
use crate::time::WallTime;
use crate::time::span::saturating_millis;

/// How long the calls of a handle wait.
#[derive(Clone, Copy, Debug)]
pub(in crate::cluster) struct ClusterHandleTimeouts {
    pub(in crate::cluster) converge: Duration,
    pub(in crate::cluster) leave: Duration,
    pub(in crate::cluster) stop_grace: Duration,
}

/// What the parts before `presence` know of an open presence.
pub(in crate::cluster) trait NodePresence: Any + Send + Sync {
    /// The bytes of its entries, and its quota.
    fn bytes_and_quota(&self) -> (u64, u64);
}

/// A running node, or the last state of one that has ended.
pub(in crate::cluster) struct Node {
    pub(in crate::cluster) node: NodeId,
    pub(in crate::cluster) address: SocketAddr,
    pub(in crate::cluster) timeouts: ClusterHandleTimeouts,
    pub(in crate::cluster) context: Arc<TableContext>,
    pub(in crate::cluster) load: LoadTracker,
    pub(in crate::cluster) commander: CommandSender,
    pub(in crate::cluster) discovery_tasks: DiscoveryTasks,
    pub(in crate::cluster) servers: DistrServerRegistry,
    pub(in crate::cluster) timers: timers::OpenTimers,
    /// The open presences, by name. Each is an `OpenPresence`.
    pub(in crate::cluster) presences: Mutex<BTreeMap<String, Arc<dyn NodePresence>>>,
    /// The runtime on which the application started the node.
    pub(in crate::cluster) runtime: tokio::runtime::Handle,
    pub(in crate::cluster) spawner: NodeSpawner,
    pub(in crate::cluster) log: LogScope,
    pub(in crate::cluster) entity_types: Mutex<BTreeMap<String, Arc<HostedEntityType>>>,
    pub(in crate::cluster) router: Arc<MessageRouter>,
    pub(in crate::cluster) keys: watch::Sender<KeySet>,
    /// Set at the start, if the host is simulated.
    pub(in crate::cluster) is_simulated: AtomicBool,
    /// For the doctor: the subnets, if this host had an address in them at the start.
    pub(in crate::cluster) nets: OnceLock<crate::discovery::Nets>,
    /// For the doctor: the choice of the address at the start, if other interfaces would have fitted too.
    pub(in crate::cluster) ambiguous_address: OnceLock<crate::discovery::AmbiguousAddress>,
    /// For the doctor: the provider whose notice the application awaits.
    #[cfg(feature = "clouds")]
    pub(in crate::cluster) preemption: OnceLock<crate::clouds::Preemption>,
    /// Set at the start, if the node has a data directory.
    pub(in crate::cluster) disk: OnceLock<Arc<Disk>>,
    pub(in crate::cluster) event_log: Arc<EventLogBuffer>,
    pub(in crate::cluster) recording_writer: Option<Arc<RecordingWriter>>,
    /// Held while `Cluster::what_if` computes, so that all such calls together use one processor at most.
    pub(in crate::cluster) what_if_lock: Arc<tokio::sync::Mutex<()>>,
    /// The result of a successful drain. Held while an operator drains the node.
    pub(in crate::cluster) drain_result: tokio::sync::Mutex<Option<Unsaved>>,
    status: WatchReceiver<Arc<Status>>,
    /// The longest stop grace of a role that was started here, in milliseconds.
    longest_grace_ms: AtomicU64,
    /// Never read. Each reader of events subscribes from it, and gets the events from then on.
    events: broadcast::Receiver<Event>,
    driver: Mutex<Option<Driver>>,
}

/// The parts of a new [`Node`].
pub(in crate::cluster) struct NodeConstructorArgs {
    pub(in crate::cluster) node: NodeId,
    pub(in crate::cluster) address: SocketAddr,
    pub(in crate::cluster) timeouts: ClusterHandleTimeouts,
    pub(in crate::cluster) context: TableContext,
    pub(in crate::cluster) load: LoadTracker,
    pub(in crate::cluster) router: Arc<MessageRouter>,
    pub(in crate::cluster) keys: watch::Sender<KeySet>,
    pub(in crate::cluster) recording_writer: Option<Arc<RecordingWriter>>,
}

impl Node {
    pub(in crate::cluster) fn new(parts: NodeConstructorArgs, driver: Driver) -> Self {
        let NodeConstructorArgs { node, address, timeouts, context: local, load, router, keys, recording_writer } =
            parts;
        Self {
            node,
            address,
            timeouts,
            context: Arc::new(local),
            load,
            commander: driver.command_sender(),
            discovery_tasks: driver.discovery_tasks(),
            servers: DistrServerRegistry::new(),
            timers: timers::OpenTimers::default(),
            presences: Mutex::default(),
            runtime: tokio::runtime::Handle::current(),
            spawner: driver.spawner(),
            log: driver.log_scope().clone(),
            entity_types: Mutex::default(),
            router,
            keys,
            nets: OnceLock::new(),
            is_simulated: AtomicBool::new(false),
            ambiguous_address: OnceLock::new(),
            #[cfg(feature = "clouds")]
            preemption: OnceLock::new(),
            disk: OnceLock::new(),
            event_log: Arc::clone(&driver.event_log),
            recording_writer,
            what_if_lock: Arc::default(),
            drain_result: tokio::sync::Mutex::default(),
            status: driver.status(),
            longest_grace_ms: AtomicU64::new(0),
            events: driver.events(),
            driver: Mutex::new(Some(driver)),
        }
    }

    /// The present replica id of this node.
    pub(in crate::cluster) fn replica(&self) -> ReplicaId {
        self.context.store.replica()
    }

    /// The time of the cluster, as this node estimates it.
    pub(in crate::cluster) fn cluster_time(&self) -> WallTime {
        self.context.store.time_of_day(self.context.now())
    }

    pub(in crate::cluster) fn events(&self) -> broadcast::Receiver<Event> {
        self.events.resubscribe()
    }

    /// Emits an event that does not come from the engine.
    pub(in crate::cluster) fn emit_event(&self, event: Event) {
        let emitter = lock_ignoring_poison(&self.driver).as_ref().map(Driver::event_emitter);
        if let Some(emitter) = emitter {
            emitter.emit(event);
        }
    }

    /// Reads counters of the driver, while the node runs.
    #[cfg(feature = "metrics-data")]
    pub(in crate::cluster) fn with_driver_counters<R>(
        &self,
        read: impl FnOnce(&crate::driver::DriverCounters) -> R,
    ) -> Option<R> {
        lock_ignoring_poison(&self.driver).as_ref().map(|driver| read(driver.counters()))
    }

    /// Notes the stop grace of a role that starts here.
    pub(in crate::cluster) fn record_role_stop_grace(&self, stop_grace: Option<Duration>) {
        self.longest_grace_ms.fetch_max(stop_grace.map_or(0, saturating_millis), Ordering::Relaxed);
    }

    /// Maximum time that the task of a role may take to end here.
    pub(in crate::cluster) fn max_role_stop_grace(&self) -> Duration {
        self.timeouts.stop_grace.max(Duration::from_millis(self.longest_grace_ms.load(Ordering::Relaxed)))
    }

    pub(in crate::cluster) fn status_receiver(&self) -> WatchReceiver<Arc<Status>> {
        self.status.clone()
    }

    pub(in crate::cluster) fn status(&self) -> Arc<Status> {
        let status = self.status.get();
        if self.context.is_node_stopped() { status_marked_as_left(status) } else { status }
    }

    /// Stops everything at once, as a crash would. The last state can still be read.
    pub(in crate::cluster) fn stop(&self, why: Ended) {
        self.context.mark_node_ended(why);
        let driver = self.driver.lock().unwrap_or_else(PoisonError::into_inner).take();
        drop(driver);
        self.disk.get().into_iter().for_each(|disk| disk.close());
    }
}

/// The last status of a node that has ended. The node may have been stopped before it could publish this phase.
pub(in crate::cluster) fn status_marked_as_left(status: Arc<Status>) -> Arc<Status> {
    if status.phase == Phase::Left { status } else { Arc::new(Status { phase: Phase::Left, ..Status::clone(&status) }) }
}

/// Held only by the handles of the application. Stops the node when the last of them is dropped.
pub(in crate::cluster) struct StopNodeOnDrop(pub(in crate::cluster) Arc<Node>);

impl Drop for StopNodeOnDrop {
    fn drop(&mut self) {
        self.0.stop(Ended::Stopped);
    }
}
