//! Leaving cleanly: servers end, roles move, rows are handed over. Tasks that do not end in time are aborted and named.
//!
//! ```text
//!   leave ─▶ servers and jobs end ─▶ Command::Leave ─▶ roles end and move ─▶ rows are saved ─▶ Left
//!              │ stop grace                               │ stop grace of each
//!   leave_within: a part of it                            three quarters of the rest         all of it: the call returns
//! ```

use std::time::Duration;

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

impl Cluster {
    /// Leaves the cluster cleanly.
    ///
    /// Ends the servers and jobs of this node, and then lets its roles move. Returns when another member holds every
    /// row that this node wrote. The last member first tries the addresses that discovery named and those of former
    /// members, for about half a second, and hands its rows to any cluster that it finds there. The result names the
    /// rows that are lost with it all the same, and is empty otherwise. It does not wait for the restart of members
    /// that were already Down because their hosts refused connections. A silent member may only be cut off: if there
    /// are rows to save, the node waits for it for at most [`Config::leave_timeout`](crate::Config::leave_timeout).
    /// It also waits that long if the last other member dies during the leave, even with all rows on its own disk.
    ///
    /// The application may write during the leave. Near its end, writes fail with
    /// [`WriteError::Gone`](crate::error::WriteError::Gone); those that succeeded are handed over like earlier ones.
    ///
    /// A node with a data directory then writes what its disk lacks, within one more leave timeout, and frees the
    /// directory. The rows of durable tables do not count as lost.
    ///
    /// **Work is not cut off.** Each role's task and each server has its own stop grace
    /// ([`RoleSpec::stop_grace`](field@crate::RoleSpec::stop_grace),
    /// [`Config::stop_grace`](crate::Config::stop_grace)), as at any other time. This also applies to roles that were
    /// added at run time.
    ///
    /// [`Config::leave_timeout`](crate::Config::leave_timeout) limits the rest. After half of it, roles that have not
    /// moved yet are asked to end. After the last task has ended, the other half is for handing over the rows. So
    /// leaving takes at most the stop graces of the servers, of the queues and of the roles that run here, the leave
    /// timeout, and a second; two more if a subscriber of a [topic](crate::topic) does not answer. If the machine is
    /// taken away earlier than that, use [`Cluster::leave_within`].
    ///
    /// With up to 16 roles in the cluster, the node acts at once on each task that ends, so that no successor waits.
    /// With more roles it works in batches, and each step of a handover may wait for the next one. In the preset `lan`
    /// that is 2.5 ms with 64 roles, and 10 ms from 256 to 2,000.
    ///
    /// # Errors
    ///
    /// [`LeaveError`] names what went wrong: rows that no other member is known to hold although there are other
    /// members, and tasks that had to be aborted, which [`Event::RoleAborted`](crate::Event::RoleAborted) also reports.
    /// In any case the node is gone for all clones of this handle.
    ///
    /// If several callers leave at once, one of them gets the result and the others get [`LeaveError::Gone`]. But
    /// during or after a successful `unisono drain`, this returns the result of that drain.
    ///
    /// Once this was polled, the leave runs as a task on the current runtime, and completes even if the future is
    /// dropped, as long as that runtime runs. The next call then gets its result. Dropping the last handle still stops
    /// the node at once.
    ///
    /// A destructor may run this under `futures::executor::block_on`. If that blocks a single-threaded runtime, no task
    /// or timer of it runs, so the node must have no work there: tables only.
    ///
    /// A role, a server or a job should spawn this call. If it awaits it, the leave waits for that task until its stop
    /// grace has expired.
    #[doc(alias = "graceful_shutdown")]
    pub async fn leave(&self) -> Result<Unsaved, LeaveError> {
        self.leave_or_await_drain(None).await
    }

    /// [`Cluster::leave`] with a deadline, for a machine that is taken away.
    ///
    /// Returns when `deadline` has passed, at the latest, and shortens the stop grace of roles and servers to fit.
    /// Servers have at most a third of the deadline. Jobs leave over half of it, or twice the stop grace of the node if
    /// that is less. Roles have what is left, except for a quarter of it, at most three seconds, which is kept for
    /// handing over rows and saying goodbye. Tasks that have not ended by then are aborted, and named in the error.
    ///
    /// While another call of `leave` is under way, this call shortens its time, and returns [`LeaveError::Gone`] when
    /// it is over.
    ///
    /// # Errors
    ///
    /// As [`Cluster::leave`], and [`LeaveError::NoAnswer`] if the node did not finish by the deadline because its host
    /// was too busy. It too completes if the future is dropped.
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster) {
    /// use std::time::Duration;
    ///
    /// // The provider gives ten seconds.
    /// if let Err(error) = cluster.leave_within(Duration::from_secs(9)).await {
    ///     for task in error.aborted() {
    ///         eprintln!("not finished: {task}");
    ///     }
    /// }
    /// # }
    /// ```
    pub async fn leave_within(&self, deadline: Duration) -> Result<Unsaved, LeaveError> {
        self.leave_or_await_drain(Some(deadline)).await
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
        let drained = if why == Ended::Left { self.node.drain_result.lock().await.clone() } else { None };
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
        let left = tokio::time::timeout(limit, self.request_leave(within)).await;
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
