//! What all handles to one node share.
//!
//! ```text
//!   Cluster (application) ──┬─▶ StopNodeOnDrop                 stops the node when the last of them is dropped
//!                           ▼
//!   Cluster (RoleContext) ─▶ Node ─▶ driver, commands, status
//!                             └────▶ TableContext ◀── Table    answers without the engine
//! ```

mod aborted;
mod extensions;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use tokio::sync::{broadcast, watch};

pub use aborted::Aborted;
pub(crate) use extensions::{Extension, Extensions, LeaveFuture, LeaveLimits};

use super::load::LoadTracker;
use super::messaging::MessageRouter;
use super::table::TableContext;
use crate::driver::{
    CommandSender, DiscoveryTasks, Driver, Ended, EventChannel, NodeSpawner, WatchReceiver, WatchSender,
};
use crate::encryption::KeySet;
use crate::engine::{Event, Phase, Status};
use crate::id::{NodeId, ReplicaId};
use crate::persistence::Disk;
use crate::recording::{EventLogBuffer, RecordingWriter};
use crate::time::span::saturating_millis;
use crate::time::{Stamp, WallTime};
use crate::util::sync::IgnorePoison as _;

/// How long the calls of a handle wait.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterHandleTimeouts {
    pub(crate) converge: Duration,
    pub(crate) leave: Duration,
    pub(crate) stop_grace: Duration,
    /// How long a server waits at most for a duplicate.
    pub(crate) mailbox_hold: Duration,
}

/// A running node, or the last state of one that has ended.
pub(crate) struct Node {
    pub(crate) node: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) timeouts: ClusterHandleTimeouts,
    pub(crate) context: Arc<TableContext>,
    pub(crate) load: LoadTracker,
    pub(crate) commander: CommandSender,
    pub(crate) discovery_tasks: DiscoveryTasks,
    pub(crate) extensions: Extensions,
    /// Turns true when a leave begins, which is before the phase changes.
    pub(crate) is_leaving: WatchSender<bool>,
    pub(crate) spawner: NodeSpawner,
    pub(crate) router: Arc<MessageRouter>,
    pub(crate) keys: watch::Sender<KeySet>,
    /// Set at the start, if the host is simulated.
    pub(crate) is_simulated: AtomicBool,
    /// For the doctor: the subnets, if this host had an address in them at the start.
    pub(crate) nets: OnceLock<crate::discovery::Nets>,
    /// For the doctor: the choice of the address at the start, if other interfaces would have fitted too.
    pub(crate) ambiguous_address: OnceLock<crate::discovery::AmbiguousAddress>,
    /// For the doctor: the provider whose notice the application awaits.
    #[cfg(feature = "clouds")]
    pub(crate) preemption: OnceLock<crate::clouds::Preemption>,
    /// Set at the start, if the node has a data directory.
    pub(crate) disk: OnceLock<Arc<Disk>>,
    /// Whether it has a data directory, and no commit interval.
    pub(crate) commits_promptly: bool,
    pub(crate) event_log: Arc<EventLogBuffer>,
    pub(crate) recording_writer: Option<Arc<RecordingWriter>>,
    /// Held while `Cluster::what_if` computes, so that all such calls together use one processor at most.
    pub(crate) what_if_lock: Arc<tokio::sync::Mutex<()>>,
    status: WatchReceiver<Arc<Status>>,
    /// The longest stop grace of a role that was started here, in milliseconds.
    longest_grace_ms: AtomicU64,
    events: Weak<EventChannel>,
    driver: Mutex<Option<Driver>>,
}

/// The parts of a new [`Node`].
pub(crate) struct NodeConstructorArgs {
    pub(crate) node: NodeId,
    pub(crate) address: SocketAddr,
    pub(crate) timeouts: ClusterHandleTimeouts,
    pub(crate) commits_promptly: bool,
    pub(crate) context: TableContext,
    pub(crate) load: LoadTracker,
    pub(crate) router: Arc<MessageRouter>,
    pub(crate) keys: watch::Sender<KeySet>,
    pub(crate) recording_writer: Option<Arc<RecordingWriter>>,
}

impl Node {
    pub(crate) fn new(parts: NodeConstructorArgs, driver: Driver) -> Self {
        let NodeConstructorArgs {
            node,
            address,
            timeouts,
            commits_promptly,
            context: local,
            load,
            router,
            keys,
            recording_writer,
        } = parts;
        Self {
            node,
            address,
            timeouts,
            context: Arc::new(local),
            load,
            commander: driver.command_sender(),
            discovery_tasks: driver.discovery_tasks(),
            extensions: Extensions::default(),
            is_leaving: WatchSender::new(false),
            spawner: driver.spawner(),
            router,
            keys,
            nets: OnceLock::new(),
            is_simulated: AtomicBool::new(false),
            ambiguous_address: OnceLock::new(),
            #[cfg(feature = "clouds")]
            preemption: OnceLock::new(),
            disk: OnceLock::new(),
            commits_promptly,
            event_log: Arc::clone(&driver.event_log),
            recording_writer,
            what_if_lock: Arc::default(),
            status: driver.status(),
            longest_grace_ms: AtomicU64::new(0),
            events: driver.events.clone(),
            driver: Mutex::new(Some(driver)),
        }
    }

    /// The present replica id of this node.
    pub(crate) fn replica(&self) -> ReplicaId {
        self.context.store.replica()
    }

    /// The time of the cluster, as this node estimates it.
    pub(crate) fn cluster_time(&self) -> WallTime {
        self.context.store.time_of_day(self.context.now())
    }

    /// The same as a stamp, which never steps back.
    pub(crate) fn stamp_time(&self) -> Stamp {
        self.context.store.estimated(self.context.now())
    }

    pub(crate) fn events(&self) -> broadcast::Receiver<Event> {
        EventChannel::subscribe(&self.events)
    }

    /// Emits an event that does not come from the engine.
    pub(crate) fn emit_event(&self, event: Event) {
        let emitter = self.driver.lock().ignore_poison().as_ref().map(Driver::event_emitter);
        if let Some(emitter) = emitter {
            emitter.emit(event);
        }
    }

    /// Reads counters of the driver, while the node runs.
    #[cfg(feature = "metrics-data")]
    pub(crate) fn with_driver_counters<R>(&self, read: impl FnOnce(&crate::driver::DriverCounters) -> R) -> Option<R> {
        self.driver.lock().ignore_poison().as_ref().map(|driver| read(driver.counters()))
    }

    /// Notes the stop grace of a role that starts here.
    pub(crate) fn record_role_stop_grace(&self, stop_grace: Option<Duration>) {
        self.longest_grace_ms.fetch_max(stop_grace.map_or(0, saturating_millis), Ordering::Relaxed);
    }

    /// Maximum time that the task of a role may take to end here.
    pub(crate) fn max_role_stop_grace(&self) -> Duration {
        self.timeouts.stop_grace.max(Duration::from_millis(self.longest_grace_ms.load(Ordering::Relaxed)))
    }

    pub(crate) fn status_receiver(&self) -> WatchReceiver<Arc<Status>> {
        self.status.clone()
    }

    pub(crate) fn status(&self) -> Arc<Status> {
        let status = self.status.get();
        if self.context.is_node_stopped() { status_marked_as_left(status) } else { status }
    }

    /// Stops everything at once, as a crash would. The last state can still be read.
    pub(crate) fn stop(&self, why: Ended) {
        self.context.mark_node_ended(why);
        let driver = self.driver.lock().ignore_poison().take();
        drop(driver);
        self.disk.get().into_iter().for_each(|disk| disk.close());
    }
}

/// The last status of a node that has ended. The node may have been stopped before it could publish this phase.
pub(crate) fn status_marked_as_left(status: Arc<Status>) -> Arc<Status> {
    if status.phase == Phase::Left { status } else { Arc::new(Status { phase: Phase::Left, ..Status::clone(&status) }) }
}
