//! Leaving cleanly: servers end, roles move, rows are handed over. Tasks that do not end in time are aborted and named.
//!
//! ```text
//!   leave ─▶ servers and jobs end ─▶ Command::Leave ─▶ roles end and move ─▶ rows are saved ─▶ Left
//!              │ stop grace                               │ stop grace of each
//!   leave_within: a part of it                            three quarters of the rest         all of it: the call returns
//! ```

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::runtime::Handle;
use tokio::task::coop::unconstrained;
use tokio::time::timeout;

use super::Cluster;
use super::error::LeaveError;
use super::leave_task::{LeaveResult, LeaveTask};
use crate::driver::Ended;
use crate::engine::Unsaved;

/// # Shutting down
impl Cluster {
    /// Shuts this node down gracefully, handing its roles and rows over to the other members.
    ///
    /// Stops this node's servers and jobs, and then moves its roles. Returns once members that stay hold every row
    /// that this node holds, from any writer. A joining node is treated as a member that stays. The result
    /// lists the rows that are lost because this node was the last member, and is empty otherwise.
    ///
    /// The last member first tries the discovered addresses and those of former members, for about half a second, and
    /// hands its rows to any cluster that it finds there. It does not wait for members to restart that were already
    /// Down because their hosts refused connections. An unresponsive member may only be partitioned: if there are rows
    /// to hand over, the node waits for that member for at most
    /// [`Config::leave_timeout`](crate::Config::leave_timeout), and the rows that the member may lack are an error. The
    /// node also waits that long if the last other member dies during the shutdown, even if all rows are on its own
    /// disk.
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
    /// A node shuts down once. All calls of this method, [`Cluster::leave_within`] and `unisono drain` get the same
    /// result, also later ones.
    ///
    /// # Cancel safety
    ///
    /// Once the future has been polled, the shutdown runs as a task of the node. It completes even if the future is
    /// dropped. Dropping the last handle still stops the node.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |larry| {
    /// use unisono::{Cluster, Lww};
    ///
    /// let gary = Cluster::builder().name("parking").node("gary").port(0).peer(larry.address()).start().await?;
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
        self.leave_after_drain_response(None).await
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
    /// If the shutdown is already in progress, this call shortens its time limit.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Cluster::leave`], and [`LeaveError::NoAnswer`] if the node's own thread is stuck at the
    /// deadline. On an overloaded host, the call rather returns late, with the true result.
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
        self.leave_after_drain_response(Some(deadline)).await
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

    /// Leaves at the request of an operator. The application's own call to leave returns once the guard is dropped.
    #[cfg(feature = "inspector")]
    pub(crate) async fn drain(&self) -> (LeaveResult, impl Send + use<>) {
        let task = LeaveTask::of(&self.node);
        let response = Arc::clone(&task.drain_response).lock_owned().await;
        task.start(&self.node, None);
        (self.leave_result(&task).await, response)
    }

    async fn leave_after_drain_response(&self, deadline: Option<Duration>) -> LeaveResult {
        let task = LeaveTask::of(&self.node);
        task.start(&self.node, deadline);
        // Under a foreign `block_on`, nothing refills the cooperative budget of the blocked task.
        unconstrained(async {
            let result = self.leave_result(&task).await;
            drop(task.drain_response.lock().await);
            result
        })
        .await
    }

    async fn leave_result(&self, task: &LeaveTask) -> LeaveResult {
        let result = match task.result().await {
            Err(LeaveError::Gone(why)) => Err(LeaveError::Gone(self.ended().unwrap_or(why))),
            result @ Err(LeaveError::NoAnswer { .. }) => {
                self.node.stop(Ended::Left);
                result
            }
            result => return result,
        };
        // The task could not wait for the last commit, and the program may be about to end.
        if let Some(disk) = self.node.disk.get() {
            disk.close();
            let writer = Arc::clone(disk);
            let limit = task.rest().unwrap_or(self.node.timeouts.leave);
            // The timers of the caller's runtime may be gone, or blocked by the caller.
            let wait = async move { _ = timeout(limit, writer.closed()).await }.boxed();
            let in_time = Handle::try_current().map(|it| it.spawn(wait));
            tokio::select! {
                biased;
                _ = disk.closed() => {}
                Some(Ok(())) = async { Some(in_time.ok()?.await) } => {}
            }
        }
        result
    }
}
