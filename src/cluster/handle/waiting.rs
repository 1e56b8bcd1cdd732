//! Waiting until this node may write, until a condition holds, and until all members agree.

use std::sync::Arc;
use std::time::Duration;

use super::Cluster;
use super::engine_request::EngineRequestError;
use crate::cluster::table::WaitError;
use crate::engine::{Blocker, Command, Phase, Reply, RequestId, Status};

/// How long the engine may take to report the [`Blocker`] of a wait that has timed out.
const WAIT_REASON_QUERY_TIMEOUT: Duration = Duration::from_millis(100);

/// # Waiting for readiness and convergence
impl Cluster {
    /// Waits until this node has joined the cluster and accepts writes: it has finished its initial sync from another
    /// node, or has bootstrapped a new cluster.
    ///
    /// This method also returns `Ok` on a node that [may have missed a running cluster](Status::unconfirmed) because a
    /// discovery lookup is failing. Before you stop another node, wait for [`Cluster::is_ready`].
    ///
    /// When a joining node becomes ready, one other member knows it, and the others learn of it within milliseconds. If
    /// all members must know this node, for example before they [call](Cluster::on_node) it, also await
    /// [`Cluster::converged`].
    ///
    /// # Errors
    ///
    /// - [`WaitError::NameTaken`] as soon as a member reports that a live node has this node's name, which takes less
    ///   than two seconds.
    /// - [`WaitError::MemberTooOld`] if a live member runs a release older than 0.2.0.
    /// - [`WaitError::TypesDiffer`] if a table, entity type or presence that is already open would misread the data
    ///   that this node got from its disk or from the cluster.
    /// - [`WaitError::Timeout`] if the timeout expires, or [`WaitError::Stopped`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.start().await?;
    /// cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert!(cluster.is_ready());
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn wait_ready(&self, timeout: Duration) -> Result<(), WaitError> {
        self.wait_joined(timeout).await?;
        let context = &self.node.context;
        context.tables.tend_shapes(context.now());
        context.tables.refused_types().map_or(Ok(()), |mismatch| Err(WaitError::TypesDiffer(mismatch)))
    }

    /// As [`wait_ready`](Self::wait_ready), whatever types the application uses.
    async fn wait_joined(&self, timeout: Duration) -> Result<(), WaitError> {
        let ready = |status: &Status| matches!(status.phase, Phase::Standalone | Phase::Clustered);
        match self.wait_until(|status| ready(status) || status.name_taken_by.is_some(), timeout).await {
            Ok(status) if ready(&status) => Ok(()),
            Ok(status) => match status.name_taken_by {
                Some(address) => Err(WaitError::NameTaken { node: self.node().clone(), address }),
                None => Err(self.node.context.stopped_error()),
            },
            Err(WaitError::Timeout { after, .. }) => {
                Err(WaitError::Timeout { after, blocker: self.current_wait_reason().await })
            }
            Err(other) => Err(other),
        }
    }

    /// What this node is waiting for now.
    pub(crate) async fn current_wait_reason(&self) -> Blocker {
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

    /// Waits until this node's status satisfies `condition`, and returns that status.
    ///
    /// The condition is checked immediately, and after every status change.
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`] if the timeout expires, or [`WaitError::Stopped`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    /// use unisono::{Cluster, Status};
    ///
    /// let _gary = Cluster::builder().name("parking").node("gary").port(0).peer(cluster.address()).start().await?;
    ///
    /// let two = |status: &Status| status.members.iter().filter(|member| member.in_view).count() == 2;
    /// let status = cluster.wait_until(two, Duration::from_secs(10)).await?;
    /// assert_eq!(status.members[0].node.as_str(), "gary");
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn wait_until(
        &self,
        mut condition: impl FnMut(&Status) -> bool,
        timeout: Duration,
    ) -> Result<Arc<Status>, WaitError> {
        let statuses = self.node.status_receiver();
        let (gone, out) = (self.node.context.node_gone_signal(), self.node.context.membership_end_signal());
        let is_gone = || self.node.context.stopped_error();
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

    /// Waits until the cluster has converged: all members in the view see the same members, hold the same table
    /// contents, and run their assigned roles.
    ///
    /// The timeout is [`Config::converge_timeout`](crate::Config::converge_timeout), 10 s by default.
    ///
    /// Only members that this node considers alive count. In a network partition, these are the members on this node's
    /// side. The call waits for an unresponsive member until that member is declared Down. It does not wait for a role
    /// that no member can run, or that has failed on every node that tried it; see [`Cluster::roles`].
    ///
    /// With 18 or more members, the cluster converges only after nodes have stopped joining for a while.
    /// [`Event::Converged`](crate::Event::Converged) is a weaker guarantee than this method: the members agree on
    /// membership and roles, but their tables may still differ.
    ///
    /// Under continuous writes, the tables may never be identical. After a second of such writes, this method only
    /// requires each member to hold all writes that any member made before the call.
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`] if the timeout expires, or [`WaitError::Stopped`] if this node has stopped. A
    /// timeout error names the member or condition that the call was last waiting for.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |larry| {
    /// use unisono::{Cluster, Lww};
    ///
    /// let gary = Cluster::builder().name("parking").node("gary").port(0).peer(larry.address()).start().await?;
    /// gary.wait_ready(std::time::Duration::from_secs(10)).await?;
    ///
    /// gary.table::<String, Lww<u32>>("cars")?.insert("ABC 123", &1)?;
    /// gary.converged().await?;
    /// assert_eq!(larry.table::<String, Lww<u32>>("cars")?.get("ABC 123"), Some(1));
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn converged(&self) -> Result<(), WaitError> {
        self.wait_converged(self.node.timeouts.converge).await
    }

    /// Waits until the cluster has converged, like [`Cluster::converged`], but with the given timeout.
    ///
    /// Up to 1,024 such calls can be pending on a node at a time. Further calls wait for a free slot, within their
    /// timeout.
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`] if the timeout expires, or [`WaitError::Stopped`] if this node has stopped. A
    /// timeout error names the member or condition that the call was last waiting for.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_converged(&self, timeout: Duration) -> Result<(), WaitError> {
        self.await_convergence(|request| Command::AwaitConverged { request }, timeout).await
    }

    /// Waits until all members in the view see the same members and hold the same table contents, regardless of the
    /// state of the roles.
    ///
    /// When this returns, this node has all data that any live, reachable member had at the time of the call. Use it in
    /// a role that needs this data while it is [starting](crate::RoleContext::starting): [`Cluster::converged`] would
    /// wait for that role itself.
    ///
    /// Continuous writes and the limit on pending calls are handled as in [`Cluster::wait_converged`].
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`] if the timeout expires, or [`WaitError::Stopped`] if this node has stopped. A
    /// timeout error names the member or condition that the call was last waiting for.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn wait_tables(&self, timeout: Duration) -> Result<(), WaitError> {
        self.await_convergence(|request| Command::AwaitTables { request }, timeout).await
    }

    async fn await_convergence(&self, command: fn(RequestId) -> Command, timeout: Duration) -> Result<(), WaitError> {
        let converged = |reply| matches!(reply, Reply::Converged).then_some(());
        self.query_engine(timeout, command, converged).await.map_err(|unanswered| match unanswered {
            EngineRequestError::Gone => self.node.context.stopped_error(),
            EngineRequestError::Timeout { blocker } => WaitError::Timeout { after: timeout, blocker },
        })
    }
}
