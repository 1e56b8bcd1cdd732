//! The tasks of the roles that run on this node.
//!
//! ```text
//!   StartRole ─▶ build ─▶ first poll ─▶ up ─▶ Running ─▶ returns, fails or panics ──▶ Failed
//!                             └─ returns, fails or panics before it is up ──────────▶ Failed
//!   RaiseToken ─▶ RoleTaskControl::fencing_token
//!   StopRole ─▶ asked to stop ─┬─ ends in any way ─────────────────▶ Stopped
//!        │                     └─ stop grace passes, or AbortRole ─▶ aborted, Stopped
//!        └─ it may decline, and its check says no ────────────────▶ Stays
//! ```
//!
//! An aborted task is dropped at its next await. A task that never reaches an await cannot be aborted, so it is not
//! reported as stopped. There is one exception: the application's runtime has made no progress for the stall timeout.
//! Then its tasks count as ended when they are asked to stop, and other nodes take over with higher fencing tokens.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::role_control::RoleTaskControl;
use crate::driver::channels::ordered_watch::{WatchReceiver, WatchSender};
use crate::driver::panic_guard::{catch_future_panic, catch_panic};
use crate::engine::{AppHealth, RoleReport};
use crate::roles::{FencingToken, InstanceId, RoleStart};
use crate::util::log_scope::LogScope;

/// The future that runs a role.
pub type RoleFuture = Pin<Box<dyn Future<Output = Result<(), String>> + Send>>;

/// Builds the futures of roles.
pub trait RoleRunner: Send + 'static {
    /// Builds the future of a role. It runs as a task of its own. After a stop request it has the stop grace to end;
    /// then it is dropped at its next await. A panic, here or in the future, fails only this role.
    fn build(&mut self, start: &RoleStart, line: RoleTaskControl) -> RoleFuture;
}

/// Maximum number of reports that the owner of the tasks has not taken yet. When the queue is full, a task
/// waits, and its role with it. This cannot deadlock: the owner always takes reports, and waits for tasks only
/// after it has aborted them all.
pub(in crate::driver) const MAX_QUEUED_ROLE_TASK_REPORTS: usize = 64;

/// All role tasks of a node; dropping it drops them.
pub(crate) struct RoleTasks {
    runner: Box<dyn RoleRunner>,
    stop_grace: Duration,
    running: BTreeMap<(String, InstanceId), RoleTaskControlSenders>,
    tasks: JoinSet<()>,
    /// Reports of the tasks, in order.
    reports: mpsc::Receiver<RoleReport>,
    sender: mpsc::Sender<RoleReport>,
    /// The runtime of the tasks. `None`: the runtime that polls this.
    runtime: Option<Handle>,
    /// The runtime of the tasks makes no progress.
    hung: bool,
}

/// Signals to a task.
struct RoleTaskControlSenders {
    /// The task sets it too, when it agrees to a move.
    stop: Arc<WatchSender<bool>>,
    /// The task clears it when it declines.
    is_asked_to_move: Arc<WatchSender<bool>>,
    abort: WatchSender<bool>,
    token: WatchSender<FencingToken>,
}

impl RoleTaskControlSenders {
    /// Runs beside the role, on its runtime.
    fn answer_move_requests(
        &self,
        control: RoleTaskControl,
        stays: RoleReport,
        reports: mpsc::Sender<RoleReport>,
    ) -> impl Future<Output = Infallible> + use<> {
        let stop = Arc::clone(&self.stop);
        let is_asked = Arc::clone(&self.is_asked_to_move);
        async move {
            while is_asked.subscribe().wait_for(|is_asked| *is_asked).await.is_some() && !control.can_move().await {
                is_asked.set(false);
                // An error means that the driver is gone.
                let _ = reports.send(stays.clone()).await;
            }
            stop.set(true);
            std::future::pending().await
        }
    }
}

impl RoleTasks {
    pub(crate) fn new(runner: Box<dyn RoleRunner>, stop_grace: Duration) -> Self {
        let (sender, reports) = mpsc::channel(MAX_QUEUED_ROLE_TASK_REPORTS);
        let running = BTreeMap::new();
        let tasks = JoinSet::new();
        Self { runner, stop_grace, running, tasks, reports, sender, runtime: None, hung: false }
    }

    /// Runs the tasks on another runtime, if there is one.
    pub(in crate::driver) fn with_runtime(self, runtime: Option<Handle>) -> Self {
        Self { runtime, ..self }
    }

    /// The runtime of the tasks hangs, or works again. When it hangs, all tasks that were asked to stop
    /// before are reported as aborted.
    pub(crate) fn set_app_runtime_health(&mut self, app_health: AppHealth) -> Vec<RoleReport> {
        self.hung = app_health == AppHealth::Hung;
        let is_asked = |controls: &RoleTaskControlSenders| controls.stop.get() || controls.is_asked_to_move.get();
        let asked = self.running.iter().filter(|(_, controls)| self.hung && is_asked(controls));
        let asked: Vec<_> = asked.map(|(start, _)| start.clone()).collect();
        asked.into_iter().filter_map(|(role, started)| self.stop(role, started)).collect()
    }

    /// Starts a role. [`Self::poll_report`] reports what happens to the role; only a failure to build it is returned
    /// here. Does nothing if the same start runs already.
    pub(crate) fn start(&mut self, start: &RoleStart) -> Option<RoleReport> {
        let role = start.spec.name.clone();
        let started = start.started;
        if self.running.contains_key(&(role.clone(), started)) {
            return None;
        }
        let controls = RoleTaskControlSenders {
            stop: Arc::new(WatchSender::new(false)),
            is_asked_to_move: Arc::new(WatchSender::new(false)),
            abort: WatchSender::new(false),
            token: WatchSender::new(start.token),
        };
        let line = RoleTaskControl::new(controls.stop.subscribe(), controls.token.subscribe(), start.handed.clone());
        let abort = controls.abort.subscribe();
        let future = match catch_panic(|| self.runner.build(start, line.clone())) {
            Ok(future) => future,
            Err(why) => return Some(RoleReport::Failed { role, started, why }),
        };
        let stays = RoleReport::Stays { role: role.clone(), started };
        let moves = controls.answer_move_requests(line.clone(), stays, self.sender.clone());
        self.running.insert((role.clone(), started), controls);
        let stop_grace = start.spec.stop_grace.unwrap_or(self.stop_grace);
        let up = RoleReport::Running { role: role.clone(), started };
        let task = run_role_and_report_ready(future, line.clone(), up, self.sender.clone());
        let start = RunningRoleTask { role, started, control: line, stop_grace, abort };
        let reports = self.sender.clone();
        let task = async move {
            let report = tokio::select! {
                biased;
                report = start.supervise(task) => report,
                never = moves => match never {},
            };
            // An error means that the driver is gone.
            let _ = reports.send(report).await;
        };
        let task = LogScope::current().attach(task);
        match &self.runtime {
            Some(runtime) => self.tasks.spawn_on(task, runtime),
            None => self.tasks.spawn(task),
        };
        None
    }

    /// As [`stop`](Self::stop). With `may_decline`, the check of the role decides first.
    pub(crate) fn ask_to_stop(&mut self, role: String, started: InstanceId, may_decline: bool) -> Option<RoleReport> {
        if !may_decline || self.hung {
            return self.stop(role, started);
        }
        self.running.get(&(role, started))?.is_asked_to_move.set(true);
        None
    }

    /// Asks a role to stop. Does nothing if that start has ended, which was reported. If the runtime of the task hangs,
    /// the role is reported as aborted here, and its task is dropped when the runtime works again.
    pub(crate) fn stop(&mut self, role: String, started: InstanceId) -> Option<RoleReport> {
        let start = (role, started);
        self.running.get(&start)?.stop.set(true);
        if !self.hung {
            return None;
        }
        self.running.remove(&start)?.abort.set(true);
        Some(RoleReport::Stopped { role: start.0, started, handed: None, aborted_after: Some(Duration::ZERO) })
    }

    /// Gives a role its new fencing token. Does nothing if that start has ended.
    pub(crate) fn update_fencing_token(&mut self, role: String, started: InstanceId, token: FencingToken) {
        if let Some(controls) = self.running.get(&(role, started)) {
            controls.token.set(token);
        }
    }

    /// Aborts a role without waiting for the rest of its stop grace.
    pub(crate) fn abort(&mut self, role: String, started: InstanceId) {
        if let Some(controls) = self.running.get(&(role, started)) {
            controls.stop.set(true);
            controls.abort.set(true);
        }
    }

    /// The next report that a task is up or has ended.
    pub(crate) fn poll_report(&mut self, context: &mut Context<'_>) -> Poll<RoleReport> {
        while let Poll::Ready(Some(_)) = self.tasks.poll_join_next(context) {}
        loop {
            let report = ready!(self.reports.poll_recv(context)).expect("this holds a sender");
            let (role, started) = report.start();
            let start = (role.to_owned(), started);
            let is_news = match report {
                RoleReport::Running { .. } | RoleReport::Stays { .. } => self.running.contains_key(&start),
                _ => self.running.remove(&start).is_some(),
            };
            // A task that was reported as aborted is not reported again.
            if is_news {
                return Poll::Ready(report);
            }
        }
    }

    /// Drops all tasks, and returns when they are gone.
    pub(crate) async fn shutdown(&mut self) {
        self.tasks.shutdown().await;
        self.running.clear();
    }
}

/// Runs a role and reports when it is up: after the first poll, or when the role has dropped its last
/// `RoleNotReadyGuard`.
async fn run_role_and_report_ready(
    future: impl Future<Output = Result<(), String>>,
    line: RoleTaskControl,
    up: RoleReport,
    reports: mpsc::Sender<RoleReport>,
) -> Result<(), String> {
    let mut future = pin!(future);
    if let Poll::Ready(ended) = poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await {
        return ended;
    }
    tokio::select! {
        biased;
        ended = &mut future => return ended,
        () = line.wait_until_ready() => {}
    }
    // An error means that the driver is gone.
    let _ = reports.send(up).await;
    future.await
}

/// One start of a role, with the signals that end its task.
struct RunningRoleTask {
    role: String,
    started: InstanceId,
    control: RoleTaskControl,
    stop_grace: Duration,
    abort: WatchReceiver<bool>,
}

impl RunningRoleTask {
    /// Runs the role until it ends or is aborted, and returns the final report.
    async fn supervise(self, future: impl Future<Output = Result<(), String>> + Send) -> RoleReport {
        let mut aborted_after = None;
        let why = tokio::select! {
            biased;
            ended = catch_future_panic(future) => match ended {
                Ok(Ok(())) => "returned without being asked to".to_owned(),
                Ok(Err(why)) => why,
                Err(panic) => panic,
            },
            after = self.wait_for_stop_grace_expiry() => {
                aborted_after = Some(after);
                String::new()
            }
        };
        let Self { role, started, control: line, .. } = self;
        // An aborted child runs until its next await.
        line.wait_for_children().await;
        if line.is_stop_requested() {
            return RoleReport::Stopped { role, started, handed: line.take_handover_state(), aborted_after };
        }
        RoleReport::Failed { role, started, why }
    }

    /// Waits until the role has been asked to stop, and its stop grace has passed or it is aborted. Returns the time
    /// since the stop request.
    async fn wait_for_stop_grace_expiry(&self) -> Duration {
        self.control.wait_for_stop_request().await;
        let asked = tokio::time::Instant::now();
        let aborted = tokio::time::timeout(self.stop_grace, self.abort.wait_for(|abort| *abort)).await;
        aborted.map_or(self.stop_grace, |_| asked.elapsed())
    }
}
