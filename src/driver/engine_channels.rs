//! The channels between the owner of an engine and the application's handle.
//!
//! ```text
//!   event loop, or a simulated host                                the application's handle
//!     EngineChannels ── publish_status ─▶ status ─────────────────▶ Driver::status
//!                    ── emit_event ─────▶ events ─────────────────▶ Driver::events
//!                    ── reply ──────────▶ PendingEngineRequests ──▶ EngineReplyReceiver
//!     EngineRequestReceiver ◀── (number, Command) ───────────────── Driver::command_sender
//!     AppMessages ◀── application messages, both ways ────────────▶ Driver::messaging
//!   NodeLifetimeGuard, dropped with the Driver ◀─────────────────── Driver
//! ```
//!
//! This module knows neither sockets nor role tasks, so a node on a simulated network has the same interface.

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::time::Sleep;
use tracing::Level;

use super::Driver;
use super::channels::app_messages::AppMessages;
use super::channels::command::{CommandSender, PendingEngineRequests, QueuedEngineRequest};
use super::channels::end_state::{Ended, NodeShutdownState};
use super::channels::event_channel::EventChannel;
use super::channels::ordered_watch::WatchSender;
use super::clock::Clock;
use super::net::counters::DriverCounters;
use super::tasks::discovery_tasks::DiscoveryTasks;
use super::tasks::spawner::NodeTaskHome;
use crate::discovery::{BeaconCounts, DiscoveryStatus, FinishedDiscoveryLookup};
use crate::engine::{Command, Event, Input, MessageEvent, Phase, Reply, RequestId, Status, describe_spec_differences};
use crate::id::ReplicaId;
use crate::recording::EventLogBuffer;
use crate::util::deferred_log;
use crate::util::log::log;
use crate::util::log_scope::LogScope;
use crate::util::text::{Escaped, log_excerpt};

/// Minimum time between two reports of dropped casts.
const DROPPED_CASTS_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The end of the channels that the owner of the engine holds.
#[derive(Debug)]
pub(crate) struct EngineChannels {
    status: WatchSender<Arc<Status>>,
    /// The members of the status before. An event follows its status, which may no longer list the member it names.
    former_members: Vec<(ReplicaId, SocketAddr)>,
    /// Whether the tasks that wait for a status have yet to be woken.
    has_new_status: bool,
    events: Arc<EventChannel>,
    pending_requests: PendingEngineRequests,
    pub(super) event_log: Arc<EventLogBuffer>,
    messaging: Arc<AppMessages>,
    /// The pause after the last report of dropped casts.
    casts_pause: Option<Pin<Box<Sleep>>>,
    end: NodeShutdownState,
    log: LogScope,
}

/// The application's requests, in order.
pub(crate) type EngineRequestReceiver = mpsc::Receiver<QueuedEngineRequest>;

/// Stops the node when it is dropped. A [`Driver`] owns one.
pub(crate) trait NodeLifetimeGuard: fmt::Debug + Send + Sync {}

impl<T: fmt::Debug + Send + Sync> NodeLifetimeGuard for T {}

/// Everything that a [`Driver`] needs, except its [`NodeLifetimeGuard`].
#[derive(Debug)]
pub(crate) struct DriverParts {
    status: super::WatchReceiver<Arc<Status>>,
    events: Weak<EventChannel>,
    commander: CommandSender,
    event_log: Arc<EventLogBuffer>,
    messaging: Arc<AppMessages>,
    end: NodeShutdownState,
    log: LogScope,
}

impl EngineChannels {
    /// Creates the channels with the first status, the queue of the application's requests, and the parts of the
    /// handle.
    pub(crate) fn new(cluster: &str, status: Arc<Status>, clock: Clock) -> (Self, EngineRequestReceiver, DriverParts) {
        // A filter for warnings would drop a span of a lower level, and warnings would not name their node.
        // It has no parent: the span in which the application starts the node could not close otherwise.
        let span = || tracing::error_span!(parent: None, "unisono", node = %Escaped(&status.node), cluster = %Escaped(cluster));
        let log = LogScope::new(span);
        let (commander, orders, waiting) = CommandSender::channel();
        let ring = Arc::new(EventLogBuffer::new(status.node.clone(), Box::new(move || clock.now().wall_ms)));
        let status = WatchSender::new(status);
        let events = Arc::<EventChannel>::default();
        let messaging = Arc::new(AppMessages::new());
        let end = NodeShutdownState::new();
        let ends = DriverParts {
            status: status.subscribe(),
            events: Arc::downgrade(&events),
            commander,
            messaging: Arc::clone(&messaging),
            event_log: Arc::clone(&ring),
            end: end.clone(),
            log: log.clone(),
        };
        let channels = Self {
            status,
            former_members: Vec::new(),
            has_new_status: false,
            events,
            pending_requests: waiting,
            event_log: ring,
            messaging,
            casts_pause: None,
            end,
            log,
        };
        (channels, orders, ends)
    }

    /// Makes a status readable. Call [`Self::wake_status_readers`] after the events that follow it.
    pub(crate) fn publish_status(&mut self, status: Arc<Status>) {
        let is_leaving = status.phase == Phase::Left;
        let is_ousted = is_leaving && status.name_taken_by.is_some();
        // `Event::NameTaken` reports the other case.
        if is_leaving && !is_ousted && self.status.get().phase != Phase::Left {
            self.log.in_scope(|| log!(info, target: "unisono", "this node is leaving the cluster"));
        }
        if is_ousted {
            self.end.set_reason(Ended::NameTaken);
        }
        let former = self.status.replace_without_waking(status);
        self.former_members.clear();
        self.former_members.extend(former.members.iter().map(|member| (member.replica, member.address)));
        self.has_new_status = true;
    }

    /// A task that a status wakes finds the events of that status, even if it stops the node at once.
    pub(crate) fn wake_status_readers(&mut self) {
        if !std::mem::take(&mut self.has_new_status) {
            return;
        }
        self.status.wake();
        if self.end.membership_end_reason() == Some(Ended::NameTaken) {
            self.end.set_membership_ended(Ended::NameTaken);
        }
    }

    /// The shared record of how the node ended.
    pub(super) fn shutdown_state(&self) -> NodeShutdownState {
        self.end.clone()
    }

    /// The span of this node, with its name and its cluster.
    pub(crate) fn log_scope(&self) -> &LogScope {
        &self.log
    }

    /// Creates the shared status of the discovery strategies. Each lookup is also sent as an event, which discovery has
    /// logged already.
    pub(super) fn new_discovery_status(&self) -> DiscoveryStatus {
        let events = Arc::downgrade(&self.events);
        let ring = Arc::clone(&self.event_log);
        DiscoveryStatus::new(Box::new(move |FinishedDiscoveryLookup { strategy, took, outcome }| {
            let (found, error) = outcome.map_or_else(|why| (0, Some(why)), |found| (found, None));
            if let Some(events) = events.upgrade() {
                let event = Event::LookedUp { strategy, found, took, error };
                ring.log_event(&event);
                events.send(event);
            }
        }))
    }

    pub(crate) fn emit_event(&self, event: Event) {
        let address = member_address(&self.status.get(), &self.former_members, &event);
        log_event(&self.log, address, &self.event_log, &event);
        match &event {
            Event::DirectoryCopied { .. } => self.end.set_membership_ended(Ended::DirectoryCopied),
            Event::MemberTooOld { node, ends: true } => self.end.end_for_too_old_member(node),
            _ => {}
        }
        self.events.send(event);
    }

    /// Passes an event about application messages to their recipient.
    pub(crate) fn deliver_message(&self, event: MessageEvent) {
        self.messaging.deliver(event);
    }

    /// The next input that is not a new request, for an owner that has one waker for all.
    #[cfg(any(test, feature = "testkit"))]
    pub(crate) fn poll_input(&mut self, context: &mut Context<'_>) -> Poll<Input> {
        deferred_log::flush();
        match self.poll_abandoned(context) {
            Poll::Pending => self.poll_messages(context),
            ready => ready,
        }
    }

    /// The next request whose caller no longer waits.
    pub(super) fn poll_abandoned(&mut self, context: &mut Context<'_>) -> Poll<Input> {
        self.pending_requests.poll_abandoned(context).map(|request| Input::Command(Command::Forget { request }))
    }

    /// All queued application messages. The next message wakes the task, also if this is ready.
    pub(super) fn poll_messages(&mut self, context: &mut Context<'_>) -> Poll<Input> {
        // This comes first: it stores the waker that a dropped cast wakes.
        let taken = self.messaging.poll_take_outgoing(context);
        let has_drops = self.messaging.dropped.has_unreported();
        if has_drops && self.casts_pause.as_mut().is_none_or(|pause| pause.as_mut().poll(context).is_ready()) {
            self.casts_pause = Some(Box::pin(tokio::time::sleep(DROPPED_CASTS_REPORT_INTERVAL)));
            self.report_dropped_casts();
        }
        taken.map(Input::Messaging)
    }

    fn report_dropped_casts(&self) {
        self.messaging.dropped.take_events().for_each(|event| self.emit_event(event));
    }

    pub(crate) fn reply(&mut self, request: RequestId, mut reply: Reply) {
        // Most casts are dropped outside the engine.
        match &mut reply {
            Reply::Stats(stats) => stats.casts_dropped = self.messaging.dropped.total(),
            Reply::EngineMetrics(engine_metrics) => engine_metrics.stats.casts_dropped = self.messaging.dropped.total(),
            _ => {}
        }
        self.pending_requests.reply(request, reply);
    }

    /// Registers a request and returns its command.
    pub(crate) fn register_request(&mut self, order: QueuedEngineRequest) -> Command {
        let command = self.pending_requests.register(order);
        self.event_log.log_command(&command);
        command
    }
}

impl Drop for EngineChannels {
    fn drop(&mut self) {
        // Nothing drives the engine any more. If no reason is recorded yet, the runtime has dropped the engine's task.
        let has_left = self.status.get().phase == Phase::Left;
        self.end.mark_stopped(if has_left { Ended::Left } else { Ended::Runtime });
        // This comes second: a caller whose message fails must find the reason.
        self.messaging.close();
        deferred_log::flush();
        self.report_dropped_casts();
    }
}

/// Sends events that do not come from the engine.
pub(crate) struct EventEmitter {
    pub(super) events: Weak<EventChannel>,
    pub(super) status: super::WatchReceiver<Arc<Status>>,
    pub(super) event_log: Arc<EventLogBuffer>,
    pub(super) log: LogScope,
}

impl EventEmitter {
    /// Logs and sends an event, unless the node is gone. The caller must hold no lock.
    pub(crate) fn emit(&self, event: Event) {
        if let Some(events) = self.events.upgrade() {
            log_event(&self.log, member_address(&self.status.get(), &[], &event), &self.event_log, &event);
            events.send(event);
        }
    }
}

/// Logs an event in the story, and as a line of the node with this span. An event of a shard for which an
/// earlier line stands is only logged at the level `debug`.
///
/// Every event passes here once, except [`Event::LookedUp`]: discovery logs lookups, also those without a node.
fn log_event(log: &LogScope, address: Option<SocketAddr>, story: &EventLogBuffer, event: &Event) {
    let description = event.describe();
    let (level, line) = story
        .log_event(event)
        .map_or_else(|| (Level::DEBUG, description.to_string()), |line| (description.level, line));
    macro_rules! write_line {
        ($level:ident) => {
            log!($level,
                target: "unisono",
                member = description.member.map(|(node, _)| node.as_str()),
                address = address.map(display),
                role = description.role,
                cause = down_cause(event),
                differences = spec_differences(event),
                "{}",
                Escaped(log_excerpt(&line))
            )
        };
    }
    log.in_scope(|| match level {
        Level::WARN => write_line!(warn),
        Level::INFO => write_line!(info),
        _ => write_line!(debug),
    });
}

/// Why a member is Down, as one word.
fn down_cause(event: &Event) -> Option<&'static str> {
    if let Event::Down { cause, .. } = event { Some(cause.name()) } else { None }
}

/// The address of the member that an event is about. The status knows it: a member joins the view after it was found.
fn member_address(status: &Status, former: &[(ReplicaId, SocketAddr)], event: &Event) -> Option<SocketAddr> {
    let replica = if matches!(event, Event::Ready) { status.replica } else { event.describe().member?.1 };
    let listed = status.members.iter().map(|member| (member.replica, member.address));
    listed.chain(former.iter().copied()).find(|(member, _)| *member == replica).map(|(_, address)| address)
}

/// How the spec of a role in force differs from the one that this node declares.
fn spec_differences(event: &Event) -> Option<String> {
    match event {
        Event::RoleSpecDiffers { standing, declared, .. } => Some(describe_spec_differences(standing, declared)),
        _ => None,
    }
}

impl DriverParts {
    /// Builds the handle. It owns `keep_alive`, which ends with it. Must be called within the node's runtime.
    pub(crate) fn into_driver(
        self,
        counts: Arc<DriverCounters>,
        beacons: Arc<BeaconCounts>,
        keep_alive: impl NodeLifetimeGuard + 'static,
    ) -> Driver {
        let Self { status, events, commander, event_log: ring, messaging, end, log } = self;
        let (finders, _) = DiscoveryTasks::new(DiscoveryStatus::default());
        Driver {
            status,
            events,
            commander,
            messaging,
            discovery: finders,
            event_log: ring,
            counts,
            beacons,
            end,
            home: Arc::new(NodeTaskHome {
                runtime: Handle::current(),
                thread: Weak::new(),
                log,
                #[cfg(feature = "testkit")]
                freezer: Arc::default(),
            }),
            _keep_alive: Box::new(keep_alive),
        }
    }
}
