//! Leaving cleanly: servers end, roles move, rows are handed over. Tasks that do not end in time are aborted and named.
//!
//! ```text
//!   leave ─▶ servers and jobs end ─▶ Command::Leave ─▶ roles end and move ─▶ rows are saved ─▶ Left
//!              │ stop grace                               │ stop grace of each
//!   leave_within: a part of it                            three quarters of the rest         all of it: the call returns
//! ```

use std::time::Duration;

use tokio::task::coop::unconstrained;
use tokio::time::Instant;

use super::Cluster;
use super::error::LeaveError;
use super::leave_task::LeaveTask;
use crate::cluster::node::{Aborted, LeaveLimits};
use crate::driver::{Ended, NodeGone};
use crate::engine::{Command, Reply, Unsaved};
use crate::time::span::saturating_millis;

/// Extra time for a busy host, beyond the configured timeouts.
const LEAVE_TIMEOUT_MARGIN: Duration = Duration::from_secs(5);

/// Maximum part of a deadline that is kept for closing streams and sockets.
const MAX_TIME_TO_CLOSE_SOCKETS: Duration = Duration::from_secs(1);

/// # Shutting down
impl Cluster {
    /// Shuts this node down gracefully, handing its roles and rows over to the other members.
    ///
    /// Stops this node's servers and jobs, and then moves its roles. Returns once another member holds every row that
    /// this node wrote. The result lists the rows that are lost because this node was the last member, and is empty
    /// otherwise.
    ///
    /// The last member first tries the discovered addresses and those of former members, for about half a second, and
    /// hands its rows to any cluster that it finds there. It does not wait for members to restart that were already
    /// Down because their hosts refused connections. An unresponsive member may only be partitioned: if there are rows
    /// to hand over, the node waits for that member for at most
    /// [`Config::leave_timeout`](crate::Config::leave_timeout). The node also waits that long if the last other member
    /// dies during the shutdown, even if all rows are on its own disk.
    ///
    /// The application may write during the shutdown. Near the end, writes fail with
    /// [`WriteError::Gone`](crate::error::WriteError::Gone); all successful writes are handed over.
    ///
    /// A node with a data directory then flushes its pending writes, within one more `leave_timeout`, and releases the
    /// directory. Rows of durable tables do not count as lost.
    ///
    /// A destructor may run this method under `futures::executor::block_on`. If that blocks a single-threaded runtime,
    /// none of the runtime's tasks or timers run, so the node must have no work there: it may use only tables. A
    /// node without [its own thread](crate::Builder::own_thread) has work on the runtime, and hangs or times out if a
    /// task blocks like this, also on a multi-threaded runtime.
    ///
    /// A role, server or job should spawn this call instead of awaiting it. Otherwise the shutdown waits for the
    /// calling task until that task's grace period expires.
    ///
    /// # Duration
    ///
    /// **Running work gets time to finish.** Each role's task and each server has its usual shutdown grace period
    /// ([`RoleSpec::stop_grace`](field@crate::RoleSpec::stop_grace),
    /// [`Config::stop_grace`](crate::Config::stop_grace)). This includes roles that were added at run time.
    ///
    /// [`Config::leave_timeout`](crate::Config::leave_timeout) limits the other steps. After half of the timeout, roles
    /// that have not moved yet are asked to stop. Once the last task has stopped, the other half is for handing over
    /// the rows. So leaving takes at most the sum of the grace periods of this node's servers, queues and roles, the
    /// leave timeout, and one second. Add two seconds if a [topic](crate::topic) subscriber does not respond, and
    /// another leave timeout if the data directory's disk hangs. If the process has less time than that, use
    /// [`Cluster::leave_within`].
    ///
    /// With up to 16 roles in the cluster, the node reacts immediately to each task that stops, so no replacement
    /// instance has to wait. With more roles, the node works in batches, and each handover step may wait for the next
    /// batch. In the preset `lan`, that wait is 2.5 ms with 64 roles, and 10 ms with 256 to 2,000 roles.
    ///
    /// # Errors
    ///
    /// Returns a [`LeaveError`] if the shutdown was not graceful: for example, rows reached no other member although
    /// there are other members, or tasks had to be aborted, which [`Event::RoleAborted`](crate::Event::RoleAborted)
    /// also reports. The node stops regardless, for all clones of this handle.
    ///
    /// Of several concurrent callers, one gets the result. The others get [`LeaveError::Gone`], or possibly the same
    /// result if no rows are lost. During or after a successful `unisono drain`, this method returns the result of that
    /// drain.
    ///
    /// # Cancel safety
    ///
    /// Once the future has been polled, the shutdown runs as a task on the current runtime. It completes even if the
    /// future is dropped, as long as that runtime runs, and the next call gets its result. Dropping the last handle
    /// still stops the node immediately.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |larry| {
    /// use unisono::{Cluster, Lww};
    ///
    /// let gary = Cluster::builder().node("gary").port(0).peer(larry.address()).start().await?;
    /// gary.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// # gary.converged().await?;
    /// gary.table::<String, Lww<u32>>("cars")?.insert("ABC 123", &1)?;
    ///
    /// let lost = gary.leave().await?;
    /// assert!(lost.is_empty());
    /// assert_eq!(larry.table::<String, Lww<u32>>("cars")?.get("ABC 123"), Some(1));
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "graceful_shutdown")]
    pub async fn leave(&self) -> Result<Unsaved, LeaveError> {
        self.leave_or_await_drain(None).await
    }

    /// Shuts this node down like [`Cluster::leave`], but within `deadline`. Use it when the machine is about to be
    /// terminated.
    ///
    /// Shutdown grace periods are shortened to fit the deadline:
    ///
    /// - Servers get at most a third of the deadline.
    /// - Jobs stop early enough that half of the deadline remains, or twice the node's `stop_grace` if that is less.
    /// - Roles get the remaining time, except for a quarter of it (at most three seconds), which is reserved for
    ///   handing over rows and notifying the other members.
    ///
    /// Tasks that have not stopped in time are aborted, and listed in the error.
    ///
    /// If another `leave` call is in progress, this call shortens its time limit, and returns when that shutdown has
    /// finished. The result is usually [`LeaveError::Gone`]: see `leave` on concurrent callers.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Cluster::leave`], and [`LeaveError::NoAnswer`] if the node missed the deadline because
    /// its host was too busy.
    ///
    /// # Cancel safety
    ///
    /// As with `leave`, the shutdown completes even if the future is dropped after it has been polled.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    ///
    /// // The cloud provider gives ten seconds of notice.
    /// if let Err(error) = cluster.leave_within(Duration::from_secs(9)).await {
    ///     for task in error.aborted() {
    ///         eprintln!("not finished: {task}");
    ///     }
    /// }
    /// assert!(cluster.ended().is_some());
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn leave_within(&self, deadline: Duration) -> Result<Unsaved, LeaveError> {
        self.leave_or_await_drain(Some(deadline)).await
    }

    /// Returns why this node has stopped, or `None` while it is running.
    ///
    /// All handles report the reason immediately, whatever stopped the node.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// assert_eq!(cluster.ended(), None);
    /// cluster.leave().await?;
    /// assert_eq!(cluster.ended(), Some(unisono::member::Ended::Left));
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "shutdown_reason")]
    pub fn ended(&self) -> Option<Ended> {
        self.node.context.node_end_reason_if_ended()
    }

    /// Waits until this node has stopped.
    ///
    /// A node can stop by itself, and a supervisor will not restart a process that keeps running without its node. So
    /// await this method alongside your shutdown signal, call [`leave`](Self::leave) to finish the handover, and exit.
    ///
    /// # Errors
    ///
    /// Returns the reason why the node stopped, unless it left the cluster through `leave` or `unisono drain`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use std::error::Error;
    /// # async fn f(cluster: unisono::Cluster, stop: impl Future<Output = ()>) -> Result<(), Box<dyn Error>> {
    /// let ended = tokio::select! {
    ///     () = stop => Ok(()),
    ///     ended = cluster.wait_ended() => ended,
    /// };
    /// let left = cluster.leave().await;
    /// ended?; // first, because it may be the reason for lost rows
    /// left?;
    /// Ok(())
    /// # }
    /// ```
    pub async fn wait_ended(&self) -> Result<(), Ended> {
        self.node.context.membership_end_signal().wait_for(|has_ended| *has_ended).await;
        match self.node.context.node_end_reason() {
            Ended::Left => Ok(()),
            why => Err(why),
        }
    }

    /// Leaves at the request of an operator. The application's own call to leave gets the same result, once the guard
    /// is dropped.
    #[cfg(feature = "inspector")]
    pub(crate) async fn drain(&self) -> (Result<Unsaved, LeaveError>, impl Send + use<>) {
        let mut drained = self.node.drain_result.clone().lock_owned().await;
        let left = self.run_leave(None).await.inspect(|lost| *drained = Some(lost.clone()));
        (left, drained)
    }

    async fn leave_or_await_drain(&self, deadline: Option<Duration>) -> Result<Unsaved, LeaveError> {
        let began = Instant::now();
        self.node.is_leaving.set(true);
        let cluster = self.clone_non_owning();
        let outcome = LeaveTask::run(&self.node, Box::pin(async move { cluster.run_leave(deadline).await })).await;
        let Err(LeaveError::Gone(why)) = outcome else { return outcome };
        // The node has stopped, so other leaves are about to finish, unless their runtime is not running.
        let rest = deadline.map_or(LEAVE_TIMEOUT_MARGIN, |deadline| deadline.saturating_sub(began.elapsed()));
        if let Ok(Some(result)) = tokio::time::timeout(rest, LeaveTask::unclaimed_result(&self.node)).await {
            return result;
        }
        // Under a foreign `block_on`, nothing refills the cooperative budget.
        let drained =
            if why == Ended::Left { unconstrained(self.node.drain_result.lock()).await.clone() } else { None };
        drained.ok_or(LeaveError::Gone(why))
    }

    async fn run_leave(&self, deadline: Option<Duration>) -> Result<Unsaved, LeaveError> {
        if self.node.context.is_node_stopped() {
            self.node.disk.get().into_iter().for_each(|disk| disk.close());
            self.await_last_commit(deadline.unwrap_or(self.node.timeouts.leave)).await;
            return Err(LeaveError::Gone(self.node.context.node_end_reason()));
        }
        let began = Instant::now();
        let timeouts = self.node.timeouts;
        self.node.is_leaving.set(true);
        // The extensions go first, because they may still write to tables and send messages.
        let limits =
            LeaveLimits { began, stop_grace: timeouts.stop_grace, deadline: deadline.unwrap_or(Duration::MAX) };
        let mut tasks = self.node.extensions.before_leave(limits).await;
        let rest = deadline.map(|deadline| deadline.saturating_sub(began.elapsed()));
        // The engine answers within this time. If it does not, the application must still be able to end.
        let limit = rest.unwrap_or_else(|| timeouts.leave + self.node.max_role_stop_grace() + LEAVE_TIMEOUT_MARGIN);
        let within = rest.map(|rest| rest - MAX_TIME_TO_CLOSE_SOCKETS.min(rest / 8));
        let asked = Instant::now();
        let left = tokio::time::timeout(limit, self.request_leave(within)).await;
        if matches!(left, Ok(Err(LeaveError::Gone(_)))) {
            // The event loop is ending. Stopping it now would drop its last frames, and its reply to another leave.
            let gone = self.node.context.node_gone_signal();
            let _ = tokio::time::timeout(limit.saturating_sub(asked.elapsed()), gone.wait_for(|gone| *gone)).await;
        }
        self.node.stop(Ended::Left);
        let rest = deadline.map_or(timeouts.leave, |deadline| deadline.saturating_sub(began.elapsed()));
        let disk_error = self.await_last_commit(rest).await;
        let Ok(left) = left else { return Err(LeaveError::NoAnswer { after: began.elapsed() }) };
        let reply = left?;
        let rows = reply.unsaved().cloned().unwrap_or_default();
        let others_stay = matches!(reply, Reply::LeftWithUnsaved(_)) && !rows.is_empty();
        let roles = if let Reply::LeftWithAborted { aborted, .. } = reply { aborted } else { Vec::new() };
        tasks.extend(roles.into_iter().map(|(role, after)| Aborted::Role { role, after }));
        if !tasks.is_empty() {
            Err(LeaveError::Aborted { tasks, rows })
        } else if others_stay {
            Err(LeaveError::Unsaved { rows })
        } else {
            disk_error.map_or(Ok(rows), |why| Err(LeaveError::Storage { why }))
        }
    }

    /// Waits until the data directory of a node that has stopped is closed. Returns why it lacks rows, if it does.
    async fn await_last_commit(&self, timeout: Duration) -> Option<String> {
        let closed = tokio::time::timeout(timeout, self.node.disk.get()?.closed()).await;
        closed.unwrap_or_else(|_| Some("the disk did not confirm the writes in time".to_owned()))
    }

    /// Asks the engine to leave, and returns its reply when it has left.
    async fn request_leave(&self, within: Option<Duration>) -> Result<Reply, LeaveError> {
        let timeouts = self.node.timeouts;
        let timeout_ms = saturating_millis(timeouts.leave);
        let stop_grace_ms = saturating_millis(timeouts.stop_grace);
        let deadline_ms = within.map(saturating_millis);
        let command = |request| Command::Leave { request, timeout_ms, stop_grace_ms, deadline_ms };
        let mut replies = self
            .node
            .commander
            .request(command)
            .await
            .map_err(|NodeGone| LeaveError::Gone(self.node.context.node_end_reason()))?;
        loop {
            match replies.next().await {
                Some(reply) if reply.is_leave_result() => return Ok(reply),
                Some(_) => {}
                None => return Err(LeaveError::Gone(self.node.context.node_end_reason())),
            }
        }
    }
}
