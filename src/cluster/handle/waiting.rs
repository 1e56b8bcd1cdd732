//! Waiting until this node may write, until a condition holds, and until all members agree.

use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use super::engine_request::EngineRequestError;
use crate::cluster::table::WaitError;
use crate::engine::{Blocker, Command, Phase, Reply, RequestId, Status};

/// How long the engine may take to report the [`Blocker`] of a wait that has timed out.
const WAIT_REASON_QUERY_TIMEOUT: Duration = Duration::from_millis(100);

impl Cluster {
    /// Waits until this node has joined and may write: it has pulled the tables from another node, or found that it is
    /// the first. Cancel safe.
    ///
    /// It also returns `Ok` on a node that is [unconfirmed](Status::unconfirmed) because a lookup fails. Before you
    /// stop another node, wait for [`Cluster::is_ready`].
    ///
    /// By then one other member knows this node, and the others learn of it within milliseconds. If all members must
    /// know it, await [`Cluster::converged`] as well, for example before other nodes [call](Cluster::on_node) this
    /// node.
    ///
    /// # Errors
    /// [`WaitError::NameTaken`] as soon as a member reports that a live node has this node's name, which takes less
    /// than two seconds. Otherwise [`WaitError::Timeout`] or [`WaitError::Stopped`].
    pub async fn wait_ready(&self, timeout: Duration) -> Result<(), WaitError> {
        let ready = |status: &Status| matches!(status.phase, Phase::Standalone | Phase::Clustered);
        match self.wait_until(|status| ready(status) || status.name_taken_by.is_some(), timeout).await {
            Ok(status) if ready(&status) => Ok(()),
            Ok(status) => match status.name_taken_by {
                Some(address) => Err(WaitError::NameTaken { node: self.node().clone(), address }),
                None => Err(WaitError::Stopped { why: self.node.context.node_end_reason() }),
            },
            Err(WaitError::Timeout { after, .. }) => {
                Err(WaitError::Timeout { after, blocker: self.current_wait_reason().await })
            }
            Err(other) => Err(other),
        }
    }

    /// What this node is waiting for now.
    async fn current_wait_reason(&self) -> Blocker {
        let mut is_taken = false;
        let ask = async {
            let command = |request| Command::AwaitConverged { request };
            let mut replies = self.node.commander.request(command).await.ok()?;
            is_taken = true;
            replies.next().await
        };
        let reply = tokio::time::timeout(WAIT_REASON_QUERY_TIMEOUT, ask).await;
        match reply {
            Ok(Some(Reply::Waiting(blocker))) => blocker,
            // The node has converged or ended since the timeout.
            Ok(_) => Blocker::Condition,
            Err(_) => self.engine_no_reply_reason(is_taken),
        }
    }

    /// Waits until `condition` is true for the status of this node, and returns that status. The condition is checked
    /// at once and after every change. Cancel safe.
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster) -> Result<(), unisono::error::WaitError> {
    /// use std::time::Duration;
    ///
    /// let three = |status: &unisono::Status| status.members.iter().filter(|member| member.in_view).count() == 3;
    /// cluster.wait_until(three, Duration::from_secs(30)).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn wait_until(
        &self,
        mut condition: impl FnMut(&Status) -> bool,
        timeout: Duration,
    ) -> Result<Arc<Status>, WaitError> {
        let statuses = self.node.status_receiver();
        let (gone, out) = (self.node.context.node_gone_signal(), self.node.context.membership_end_signal());
        let is_gone = || WaitError::Stopped { why: self.node.context.node_end_reason() };
        let wait = async {
            tokio::select! {
                biased;
                _ = gone.wait_for(|gone| *gone) => Err(is_gone()),
                status = statuses.wait_for(|status| condition(status)) => status.ok_or_else(is_gone),
                // The condition may be that the name is taken.
                _ = out.wait_for(|out| *out) => {
                    Some(statuses.get()).filter(|status| !gone.get() && condition(status)).ok_or_else(is_gone)
                }
            }
        };
        tokio::time::timeout(timeout, wait)
            .await
            .unwrap_or(Err(WaitError::Timeout { after: timeout, blocker: Blocker::Condition }))
    }

    /// Waits until all members in the view see the same members, hold the same tables, and run the roles where they
    /// belong. The timeout is [`Config::converge_timeout`](crate::Config::converge_timeout), 10 s by default.
    ///
    /// Only members that this node considers alive count. In a network partition, these are the members on this side. A
    /// member that stops answering is waited for until it is Down. A role that no member can build, or that failed
    /// wherever it was tried, is not waited for; see [`Cluster::roles`].
    ///
    /// From 18 members on, the members agree only after a pause in joins. [`Event::Converged`](crate::Event::Converged)
    /// says less than this method: the members agree on members and roles, but their tables may still differ.
    ///
    /// While nodes write steadily, there may be no moment at which all tables are equal. After a second of that, it is
    /// enough that each member holds all writes that any of them made before this call.
    ///
    /// The error names the member or the condition that was waited for last. Cancel safe.
    pub async fn converged(&self) -> Result<(), WaitError> {
        self.wait_converged(self.node.timeouts.converge).await
    }

    /// [`Cluster::converged`] with this timeout. Up to 1,024 such calls can be open on a node at a time; further calls
    /// wait, within their timeout, until one of these ends.
    pub async fn wait_converged(&self, timeout: Duration) -> Result<(), WaitError> {
        self.await_convergence(|request| Command::AwaitConverged { request }, timeout).await
    }

    /// Waits until all members in the view see the same members and hold the same tables, whatever the roles do.
    ///
    /// When this returns, this node knows everything that any living and reachable member knew at the time of the call.
    /// Use it in a role that needs all of that before it begins, see
    /// [`RoleContext::starting`](crate::RoleContext::starting): [`Cluster::converged`] would wait for that role.
    ///
    /// Steady writes, the error and the limit on open calls are as for [`Cluster::wait_converged`]. Cancel safe.
    pub async fn wait_tables(&self, timeout: Duration) -> Result<(), WaitError> {
        self.await_convergence(|request| Command::AwaitTables { request }, timeout).await
    }

    async fn await_convergence(&self, command: fn(RequestId) -> Command, timeout: Duration) -> Result<(), WaitError> {
        let converged = |reply| matches!(reply, Reply::Converged).then_some(());
        self.query_engine(timeout, command, converged).await.map_err(|unanswered| match unanswered {
            EngineRequestError::Gone => WaitError::Stopped { why: self.node.context.node_end_reason() },
            EngineRequestError::Timeout { blocker } => WaitError::Timeout { after: timeout, blocker },
        })
    }
}
