//! The one task that shuts a node down. It runs on the node's runtime, whatever executor the callers have.
//!
//! ```text
//!   leave, leave_within, drain ─┬─ the first call starts it ─▶ task ── heartbeats ─▶ watchdog, on the caller's runtime
//!                               ├─ each lowers the deadline ──▶ │                      │ NoAnswer, if they stop
//!                               └─ each waits for the result ◀──┴──────────────────────┘
//! ```

use std::convert::Infallible;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::runtime::Handle;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use super::error::LeaveError;
use crate::cluster::node::{Aborted, Extension, LeaveLimits, Node};
use crate::driver::{Ended, WatchSender};
use crate::engine::{Command, Reply, Unsaved};
use crate::time::span::saturating_millis;
use crate::util::sync::IgnorePoison as _;

pub(super) type LeaveResult = Result<Unsaved, LeaveError>;

/// Maximum part of a deadline that is kept for closing streams, sockets and the disk.
const MAX_TIME_TO_CLOSE: Duration = Duration::from_secs(1);

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
/// After a deadline, the node's thread counts as stuck once it has been silent for this long.
const SILENCE_AFTER_DEADLINE: Duration = Duration::from_millis(500);
/// Before it, the thread may be silent for this long beyond the configured timeouts.
const SILENCE_MARGIN: Duration = Duration::from_secs(5);

/// What the task and its callers share.
pub(super) struct LeaveTask {
    /// Locked while a caller changes `deadline`.
    is_started: Mutex<bool>,
    deadline: WatchSender<Option<Instant>>,
    result: OnceLock<LeaveResult>,
    has_result: WatchSender<bool>,
    /// The watchdog counts them, so a suspension of the whole process is only one.
    missed_heartbeats: AtomicU32,
    /// Held from the start of a drain until the inspector has written its response.
    pub(super) drain_response: Arc<tokio::sync::Mutex<()>>,
}

impl Extension for LeaveTask {}

/// Gives the callers a result if the task is dropped, as by a runtime that ends.
struct GoneOnDrop(Arc<LeaveTask>);

impl Drop for GoneOnDrop {
    fn drop(&mut self) {
        self.0.publish(Err(LeaveError::Gone(Ended::Runtime)));
    }
}

impl LeaveTask {
    pub(super) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_insert_with(|| Self {
            is_started: Mutex::new(false),
            deadline: WatchSender::new(None),
            result: OnceLock::new(),
            has_result: WatchSender::new(false),
            missed_heartbeats: AtomicU32::new(0),
            drain_response: Arc::default(),
        })
    }

    /// Starts the task unless it has been started, and lowers its deadline.
    pub(super) fn start(self: &Arc<Self>, node: &Arc<Node>, within: Option<Duration>) {
        let mut is_started = self.is_started.lock().ignore_poison();
        let deadline = within.and_then(|within| Instant::now().checked_add(within));
        self.deadline.set(deadline.into_iter().chain(self.deadline.get()).min());
        if std::mem::replace(&mut *is_started, true) {
            return;
        }
        drop(is_started);
        node.is_leaving.set(true);
        if let Ok(runtime) = Handle::try_current() {
            let max_silence = node.timeouts.leave + node.max_role_stop_grace() + SILENCE_MARGIN;
            runtime.spawn(Arc::clone(self).report_stuck_thread(max_silence).boxed());
        }
        let task = GoneOnDrop(Arc::clone(self));
        // The event loop ends before the disk is closed, and would end the thread.
        let thread = node.spawner.keep_thread();
        let owned = Arc::clone(node);
        node.spawner.spawn(async move {
            let _thread = thread;
            let result = tokio::select! {
                biased;
                result = task.0.shut_down(&owned) => result,
                never = task.0.send_heartbeats() => match never {},
            };
            drop(owned);
            // A single-threaded runtime now drops the tasks that the leave has aborted, and their sockets.
            yield_now().await;
            task.0.publish(result);
        });
    }

    /// Cancel safe.
    pub(super) async fn result(&self) -> LeaveResult {
        self.has_result.subscribe().wait_for(|has_result| *has_result).await;
        self.result.get().expect("the result is set first").clone()
    }

    /// The time that is left; `None` without a deadline.
    pub(super) fn rest(&self) -> Option<Duration> {
        self.deadline.get().map(|deadline| deadline.saturating_duration_since(Instant::now()))
    }

    /// Only the first result counts.
    fn publish(&self, result: LeaveResult) {
        self.result.get_or_init(|| result);
        self.has_result.set(true);
    }

    async fn send_heartbeats(&self) -> Infallible {
        loop {
            self.missed_heartbeats.store(0, Ordering::Relaxed);
            sleep(HEARTBEAT_INTERVAL).await;
        }
    }

    async fn report_stuck_thread(self: Arc<Self>, max_silence: Duration) {
        let began = Instant::now();
        while timeout(HEARTBEAT_INTERVAL, self.result()).await.is_err() {
            let silence = HEARTBEAT_INTERVAL * (self.missed_heartbeats.fetch_add(1, Ordering::Relaxed) + 1);
            let is_overdue = self.rest() == Some(Duration::ZERO);
            if silence >= if is_overdue { SILENCE_AFTER_DEADLINE } else { max_silence } {
                self.publish(Err(LeaveError::NoAnswer { after: began.elapsed() }));
            }
        }
    }

    async fn shut_down(&self, node: &Node) -> LeaveResult {
        // The extensions go first, because they may still write to tables and send messages.
        let stop_extensions = |rest: Option<Duration>| {
            let stop_grace = node.timeouts.stop_grace;
            let deadline = rest.unwrap_or(Duration::MAX);
            node.extensions.before_leave(LeaveLimits { began: Instant::now(), stop_grace, deadline })
        };
        let gone = node.context.node_gone_signal();
        let mut tasks = tokio::select! {
            biased;
            _ = gone.wait_for(|gone| *gone) => Vec::new(),
            tasks = self.run_for_each_deadline(stop_extensions) => tasks,
        };
        let reply = self.request_leave(node).await.ok_or_else(|| LeaveError::Gone(node.context.node_end_reason()))?;
        node.stop(Ended::Left);
        let last_commit = |rest: Option<Duration>| await_last_commit(node, rest.unwrap_or(node.timeouts.leave));
        let disk_error = self.run_for_each_deadline(last_commit).await;

        let mut rows = reply.unsaved().cloned().unwrap_or_default();
        let others_stay = matches!(reply, Reply::LeftWithUnsaved(_)) && !rows.is_empty();
        let roles = if let Reply::LeftWithAborted { aborted, .. } = reply { aborted } else { Vec::new() };
        tasks.extend(roles.into_iter().map(|(role, after)| Aborted::Role { role, after }));
        if let Some(why) = disk_error {
            add_uncommitted_rows(node, &mut rows).await;
            Err(LeaveError::Storage { why, tasks, rows })
        } else if !tasks.is_empty() {
            Err(LeaveError::Aborted { tasks, rows })
        } else if others_stay {
            Err(LeaveError::Unsaved { rows })
        } else {
            Ok(rows)
        }
    }

    /// Runs a step with the time that is left, and beside it once more whenever that shrinks. The first to end counts.
    async fn run_for_each_deadline<F: Future>(&self, step: impl Fn(Option<Duration>) -> F) -> F::Output {
        let deadlines = self.deadline.subscribe();
        let mut runs = FuturesUnordered::new();
        loop {
            let deadline = deadlines.get();
            runs.push(step(self.rest()));
            tokio::select! {
                biased;
                Some(output) = runs.next() => return output,
                _ = deadlines.wait_for(|now| *now != deadline) => {}
            }
        }
    }

    /// Asks the engine to leave, and returns its reply; `None` if the node stops before.
    async fn request_leave(&self, node: &Node) -> Option<Reply> {
        let request = || {
            let timeout_ms = saturating_millis(node.timeouts.leave);
            let stop_grace_ms = saturating_millis(node.timeouts.stop_grace);
            let deadline_ms = self.rest().map(|rest| saturating_millis(rest - MAX_TIME_TO_CLOSE.min(rest / 8)));
            node.commander.request(move |request| Command::Leave { request, timeout_ms, stop_grace_ms, deadline_ms })
        };
        let deadlines = self.deadline.subscribe();
        let mut deadline = deadlines.get();
        let mut replies = request().await.ok()?;
        loop {
            tokio::select! {
                biased;
                reply = replies.next() => return reply,
                Some(lowered) = deadlines.wait_for(move |now| *now != deadline) => {
                    deadline = lowered;
                    // The engine answers the first request, even if it is too late for this one.
                    let _ = request().await;
                }
            }
        }
    }
}

/// Waits until the data directory of a node that has stopped is closed. Returns why it lacks rows, if it does.
async fn await_last_commit(node: &Node, limit: Duration) -> Option<String> {
    let closed = timeout(limit, node.disk.get()?.closed()).await;
    closed.unwrap_or_else(|_| Some("the disk did not confirm the writes in time".to_owned()))
}

/// Adds the durable rows that only the disk would have kept, and that it has not committed.
async fn add_uncommitted_rows(node: &Node, rows: &mut Unsaved) {
    let Some([replicated, local]) = node.disk.get().map(|disk| disk.committed_writes()) else { return };
    let store = &node.context.store;
    let replicated = store.writes_needing_no_disk().map(|mut safe| {
        safe.join(&replicated);
        (store, safe)
    });
    for (store, safe) in [replicated, Some((store.unsent(), local))].into_iter().flatten() {
        let mut scan = store.scan_rows_unknown_to(safe);
        while scan.step(|row| _ = store.is_kept_on_disk(row).then(|| rows.add(row))).is_continue() {
            yield_now().await;
        }
    }
}
