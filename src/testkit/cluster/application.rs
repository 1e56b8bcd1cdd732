//! The [`SimulatedHostApp`] of a host in a [`TestCluster`](super::TestCluster): the application's own handle and role
//! tasks.
//!
//! ```text
//!   engine ── SimulatedHostApp ─┬─▶ EngineChannels ─▶ Cluster (status, events, replies)
//!                               └─▶ RoleTasks ─▶ the application's futures
//!          ◀── poll_action ── requests, writes, ended roles, the end of the last handle
//! ```
//!
//! Uses the same parts as the production driver, except its event loop with sockets and timers.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Sleep, sleep};

use crate::cluster::Cluster;
use crate::driver::engine_channels::{EngineChannels, EngineRequestReceiver};
use crate::driver::tasks::role_task::RoleTasks;
use crate::driver::{Clock, RoleRunner, SILENCE_UNTIL_APP_STALLED};
use crate::encryption::KeySet;
use crate::engine::{AppHealth, Event, Input, MessageEvent, Reply, RequestId, RoleReport, Status};
use crate::recording::Recorder;
use crate::roles::{FencingToken, InstanceId, RoleStart};
use crate::signals::GaugeBoard;
use crate::start::{ClusterHandleParts, StartedNode};
use crate::testkit::host::SimulatedHost;
use crate::testkit::hosted_app::{SimulatedAppAction, SimulatedHostApp};

/// The application on a simulated host.
pub(super) struct TestClusterApp {
    channels: EngineChannels,
    requests: EngineRequestReceiver,
    roles: RoleTasks,
    outbox_ready: mpsc::Receiver<()>,
    keys: watch::Receiver<KeySet>,
    /// Ends when the application drops its last handle.
    keep_alive: oneshot::Receiver<Infallible>,
    stall_timeout: Duration,
    /// While the application hangs: what the node will notice, and when.
    coming_health_reports: Option<VecDeque<(AppHealth, Pin<Box<Sleep>>)>>,
    /// Inputs that a hang has caused.
    pending: VecDeque<Input>,
}

impl TestClusterApp {
    /// Connects an application to a host whose process has just started. Returns the handle of the application.
    pub(super) fn attach_to_host(
        host: &mut SimulatedHost,
        roles: RoleTasks,
        stall_timeout: Duration,
        handle: ClusterHandleParts,
        clock: &Clock,
    ) -> Cluster {
        let engine = host.engine.as_mut().expect("the process was just started");
        let board = Arc::<GaugeBoard>::default();
        engine.set_board(Arc::clone(&board));
        host.recorder = Recorder::start(handle.recording_writer.clone(), engine);
        let (port, orders, ends) =
            EngineChannels::new(&host.options.engine.cluster, Arc::new(engine.status()), clock.clone());
        let (wake, written) = mpsc::channel(1);
        // Earlier writes woke no receiver, so report them now.
        let _ = wake.try_send(());
        host.store.on_outbox(Box::new(move || {
            // An error means that a wake-up is already pending, or that the receiver is gone.
            let _ = wake.try_send(());
        }));
        let (alive, keep_alive) = oneshot::channel();
        let driver = ends.into_driver(Arc::default(), Arc::default(), alive);
        // A test may open durable tables without simulating disks.
        host.store.note_known_disk();
        let run = StartedNode {
            node: host.options.node.clone(),
            address: host.address,
            store: Arc::clone(&host.store),
            board,
            clock: clock.clone(),
        };
        host.app = Some(Box::new(Self {
            channels: port,
            requests: orders,
            roles,
            outbox_ready: written,
            keys: handle.keys.subscribe(),
            keep_alive,
            stall_timeout,
            coming_health_reports: None,
            pending: VecDeque::new(),
        }));
        handle.into_cluster(run, driver)
    }

    /// Creates the part that builds and runs role tasks.
    pub(super) fn new_role_tasks(runner: Box<dyn RoleRunner>, stop_grace: Duration) -> RoleTasks {
        RoleTasks::new(runner, stop_grace)
    }

    fn on_app_health(&mut self, app_health: AppHealth) {
        self.pending.push_back(Input::Application(app_health));
        self.pending.extend(self.roles.set_app_runtime_health(app_health).into_iter().map(Input::Role));
    }

    fn poll_app_health(&mut self, context: &mut Context<'_>) -> Option<AppHealth> {
        let coming = self.coming_health_reports.as_mut()?;
        let is_due = coming.front_mut()?.1.as_mut().poll(context).is_ready();
        if is_due { coming.pop_front().map(|(app_health, _)| app_health) } else { None }
    }
}

impl SimulatedHostApp for TestClusterApp {
    fn start_role(&mut self, start: RoleStart) -> Option<RoleReport> {
        self.channels.log_scope().in_scope(|| self.roles.start(&start))
    }

    fn stop_role(&mut self, role: String, started: InstanceId, may_decline: bool) {
        self.pending.extend(self.roles.ask_to_stop(role, started, may_decline).map(Input::Role));
    }

    fn set_hanging(&mut self, is_hanging: bool) {
        if is_hanging {
            let stalled = (AppHealth::Stalled, Box::pin(sleep(SILENCE_UNTIL_APP_STALLED.min(self.stall_timeout))));
            let hung = (AppHealth::Hung, Box::pin(sleep(self.stall_timeout)));
            self.coming_health_reports.get_or_insert([stalled, hung].into());
        } else if self.coming_health_reports.take().is_some() {
            self.on_app_health(AppHealth::Responsive);
        }
    }

    fn raise_token(&mut self, role: String, started: InstanceId, token: FencingToken) {
        self.roles.update_fencing_token(role, started, token);
    }

    fn abort_role(&mut self, role: String, started: InstanceId) {
        self.roles.abort(role, started);
    }

    fn on_status(&mut self, status: Arc<Status>) {
        self.channels.publish_status(status);
        // On one thread, no task runs before the remaining outputs are executed.
        self.channels.wake_status_readers();
    }

    fn on_event(&mut self, event: Event) {
        self.channels.emit_event(event);
    }

    fn on_message(&mut self, event: MessageEvent) {
        self.channels.deliver_message(event);
    }

    fn on_reply(&mut self, request: RequestId, reply: Reply) {
        self.channels.reply(request, reply);
    }

    /// As in the event loop, the caller gets the reply after the role tasks have ended.
    fn on_left(mut self: Box<Self>, request: RequestId, reply: Reply) {
        tokio::spawn(async move {
            self.roles.shutdown().await;
            self.channels.reply(request, reply);
        });
    }

    fn poll_action(&mut self, context: &mut Context<'_>) -> Poll<SimulatedAppAction> {
        if Pin::new(&mut self.keep_alive).poll(context).is_ready() {
            return Poll::Ready(SimulatedAppAction::Exit);
        }
        // As in the event loop, the keys are checked before each input.
        if self.keys.has_changed().unwrap_or(false) {
            return Poll::Ready(SimulatedAppAction::SetKeys(self.keys.borrow_and_update().clone()));
        }
        if let Poll::Ready(Some(())) = self.outbox_ready.poll_recv(context) {
            return Poll::Ready(SimulatedAppAction::Input(Input::StoreChanged));
        }
        if let Some(app_health) = self.poll_app_health(context) {
            self.on_app_health(app_health);
        }
        if let Some(input) = self.pending.pop_front() {
            return Poll::Ready(SimulatedAppAction::Input(input));
        }
        if self.coming_health_reports.is_none()
            && let Poll::Ready(report) = self.roles.poll_report(context)
        {
            return Poll::Ready(SimulatedAppAction::Input(Input::Role(report)));
        }
        if let Poll::Ready(Some(order)) = self.requests.poll_recv(context) {
            return Poll::Ready(SimulatedAppAction::Input(Input::Command(self.channels.register_request(order))));
        }
        self.channels.poll_input(context).map(SimulatedAppAction::Input)
    }
}

impl fmt::Debug for TestClusterApp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Application").field("face", &self.channels).finish_non_exhaustive()
    }
}
