//! The IO of a node: sockets, streams, the clock and role tasks.
//!
//! Input: bytes, addresses that discovery found, and the application's commands. Output: bytes, statuses, events
//! and replies. The driver carries out what the engine decides. It takes no decision about members, tables or
//! roles. `event_loop` has a diagram.
//!
//! A [`Driver`] is a running node. Dropping it stops the node as a crash would: sockets and streams close, and role
//! tasks are dropped at their next await. To leave in order, send [`Command::Leave`](crate::engine::Command::Leave).
//! When its last reply arrives, everything is closed.
//!
//! # The rule for threads
//!
//! The node is a guest in a program whose threads may hold any lock, have any priority, or be about to end.
//!
//! 1. **A thread of the application does no work of the node.** Its call changes the store or a queue, wakes the event
//!    loop, and returns. It never polls the engine, a stream or a socket: a thread that is preempted or blocked there
//!    would stop the node. Housekeeping goes to the node's runtime through [`NodeSpawner`].
//! 2. **A call that does not await logs nothing.** Its caller may be the application's logger, or the destructor of a
//!    thread-local. So it may hold any lock, except one that the code of rule 4 takes.
//! 3. **The library holds no lock while it logs or drops a value of the application.** Such code may call the library.
//! 4. **One exception: the store's write lock.** Indexes, the order of keys and the closures of updates run under it,
//!    on the thread that writes or merges the row. A write from there is refused, so that it does not wait for itself.
//!
//! `tests/realtime/guest` tries to break these rules. `tests/handoffs` checks the wake-ups between threads with `loom`.

mod app_runtime;
pub(crate) mod channels;
pub(crate) mod clock;
pub(crate) mod engine_channels;
mod event_loop;
pub(crate) mod net;
pub(crate) mod panic_guard;
mod spin;
mod start;
pub(crate) mod state_machine;
pub(crate) mod tasks;
#[cfg(test)]
mod tests;
mod ticks;
mod turns;

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::watch;

#[cfg(feature = "testkit")]
pub(crate) use app_runtime::SILENCE_UNTIL_APP_STALLED;
pub use app_runtime::{AppRuntime, NodeThread};
pub use channels::app_messages::{AppMessages, EnqueueError, IncomingMessageHandler};
pub(crate) use channels::command::QueuedEngineRequest;
pub use channels::command::{CommandSender, EngineReplyReceiver, NodeGone};
pub use channels::end_state::Ended;
use channels::end_state::NodeShutdownState;
pub(crate) use channels::event_channel::EventChannel;
pub use channels::ordered_watch::{WatchReceiver, WatchSender};
pub use clock::Clock;
pub(crate) use net::address_choice::{choose_addresses, is_address_of_this_host};
pub use net::bind::{BindConfig, BoundSockets, bind_node_sockets};
pub use net::bind_error::BindError;
pub use net::counters::DriverCounters;
#[cfg(feature = "internals")]
pub use net::frames::{read_frames, split_frames};
use state_machine::{OutboxNotifier, StateMachine};
pub use tasks::discovery_tasks::DiscoveryTasks;
pub(crate) use tasks::discovery_tasks::run_discovery_strategies;
pub use tasks::plumbing::{Plumbing, keep_connected};
pub(crate) use tasks::role_control::MoveCheck;
pub use tasks::role_control::{RoleNotReadyGuard, RoleTaskControl};
pub use tasks::role_task::{RoleFuture, RoleRunner};
pub(crate) use tasks::spawner::NodeSpawner;

use crate::discovery::{BeaconCounts, Strategy};
use crate::encryption::KeySet;
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::recording::EventLogBuffer;
use crate::util::log_scope::LogScope;

/// The engine, its surroundings and the settings with which a node runs.
pub struct DriverConfig<M> {
    /// The engine.
    pub engine: M,
    /// The store that the engine shares with the application.
    pub store: Arc<dyn OutboxNotifier>,
    /// The clock. It also stamps the application's writes.
    pub clock: Clock,
    /// The name of the cluster.
    pub cluster: String,
    /// The keys of the node, which may change while it runs.
    pub keys: watch::Receiver<KeySet>,
    /// The strategies that find other nodes, besides broadcast.
    pub strategies: Vec<Box<dyn Strategy>>,
    /// The replica id at the start. It lets the node recognise its own beacons, also if the engine takes another id
    /// later.
    pub replica: ReplicaId,
    /// Draws a random number from the operating system, if that gives one.
    pub os_random: fn() -> Option<u64>,
    /// The seed of the jitter between beacons.
    pub seed: u64,
    /// Whether to broadcast on the subnet.
    pub broadcast: bool,
    /// Builds the tasks of roles.
    pub runner: Box<dyn RoleRunner>,
    /// How long a role may take to end after it was asked to. After that it is dropped. Too short cuts off a role that
    /// saves its state; too long makes its successor wait.
    pub stop_grace: Duration,
    /// The application's runtime and the node's own thread, if the node has a thread of its own.
    pub separate_runtime: Option<(AppRuntime, NodeThread)>,
}

/// A running node. Dropping it stops the node at once, as a crash would.
#[derive(Debug)]
pub struct Driver {
    status: WatchReceiver<Arc<Status>>,
    pub(crate) events: Weak<EventChannel>,
    commander: CommandSender,
    messaging: Arc<AppMessages>,
    discovery: DiscoveryTasks,
    pub(crate) event_log: Arc<EventLogBuffer>,
    counts: Arc<DriverCounters>,
    #[cfg_attr(not(test), expect(dead_code, reason = "only tests read it"))]
    beacons: Arc<BeaconCounts>,
    end: NodeShutdownState,
    home: Arc<tasks::spawner::NodeTaskHome>,
    _keep_alive: Box<dyn engine_channels::NodeLifetimeGuard>,
}

impl Driver {
    /// The status of the cluster as this node sees it. The channel closes when the node is gone.
    pub fn status(&self) -> WatchReceiver<Arc<Status>> {
        self.status.clone()
    }

    /// All events from now on. A receiver that falls behind by more than 1,024 events gets the number of missed events.
    /// The channel closes when the node is gone.
    #[cfg(test)]
    pub fn events(&self) -> tokio::sync::broadcast::Receiver<crate::engine::Event> {
        EventChannel::subscribe(&self.events)
    }

    /// Sends events that do not come from the engine.
    pub(crate) fn event_emitter(&self) -> engine_channels::EventEmitter {
        engine_channels::EventEmitter {
            events: self.events.clone(),
            status: self.status.clone(),
            event_log: Arc::clone(&self.event_log),
            log: self.log_scope().clone(),
        }
    }

    /// The span and the subscriber of this node, for tasks that do not belong to the event loop.
    pub(crate) fn log_scope(&self) -> &LogScope {
        &self.home.log
    }

    /// Starts tasks on the runtime of the event loop.
    pub(crate) fn spawner(&self) -> NodeSpawner {
        NodeSpawner(Arc::downgrade(&self.home))
    }

    /// The shared record of how the node ended.
    pub(crate) fn shutdown_state(&self) -> NodeShutdownState {
        self.end.clone()
    }

    /// Sends commands to the node. Does not keep the node alive.
    pub fn command_sender(&self) -> CommandSender {
        self.commander.clone()
    }

    /// The application messages of this node. Does not keep the node alive.
    pub fn messaging(&self) -> Arc<AppMessages> {
        Arc::clone(&self.messaging)
    }

    /// The discovery strategies of this node. Does not keep the node alive.
    pub fn discovery_tasks(&self) -> DiscoveryTasks {
        self.discovery.clone()
    }

    /// Counters of datagrams and streams, including drops and errors.
    pub fn counters(&self) -> &DriverCounters {
        &self.counts
    }

    /// Counters of beacons.
    #[cfg(test)]
    pub fn beacon_counts(&self) -> &BeaconCounts {
        &self.beacons
    }
}
