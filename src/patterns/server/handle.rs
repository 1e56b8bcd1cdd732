//! [`LocalServer`]: the handle to a server on this node.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;

use super::endpoint::{DistrServerMailboxMessage, ReplyTo, SharedDistrServerState};
use super::{CallError, CastError, DistrServer, ServerState, StopError};
use crate::cluster::messaging::{CancelGuard, TimedCall, delay_before_full, yield_on_error};
use crate::cluster::table::{Table, WaitError};
use crate::driver::WatchReceiver;
use crate::engine::Blocker;

/// A handle to a [`DistrServer`] that runs on this node. Created by [`Cluster::serve`](crate::Cluster::serve), or by
/// [`Cluster::server`](crate::Cluster::server) for a server that runs as a role.
///
/// The handle works only on this node. For a server that all nodes can call, use a role of a
/// [`reachable_server_kind`](crate::Builder::reachable_server_kind) with [`Cluster::role`](crate::Cluster::role), or
/// add a [handler](crate::Cluster::add_handler) on each node.
///
/// Cloning is cheap. Dropping the last handle does not stop the server; it runs until [`LocalServer::stop`], or until
/// its node stops. The handle stays valid across restarts: calls fail during a restart, and reach the restarted server
/// afterwards.
///
/// The calls and casts of one task are handled one at a time, in the order in which they were sent.
///
/// # Examples
///
/// ```
/// # use unisono::{DistrServer, Lww, server::{ServerConfig, ServerContext, ServerResult}};
/// # struct Visits;
/// # impl DistrServer for Visits {
/// #     type Call = String; type Reply = u64; type Cast = (); type Key = String; type Value = Lww<u64>;
/// #     fn config(&self) -> ServerConfig { ServerConfig::new("visits") }
/// #     async fn handle_call(&mut self, page: String, context: &ServerContext<Self>) -> ServerResult<u64> {
/// #         Ok(context.table().update(&page, |visits| Some(visits.unwrap_or(0) + 1))?.unwrap_or(0))
/// #     }
/// # }
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::error::CallError;
///
/// let visits = cluster.serve(|| Visits)?; // counts the visits of each page
/// assert_eq!(visits.call("index".into()).await?, 1);
/// assert_eq!(visits.table().get("index"), Some(1)); // reads need no call
///
/// visits.stop().await?;
/// assert_eq!(visits.call("index".into()).await, Err(CallError::Stopped));
/// # Ok(()) }).unwrap();
/// ```
pub struct LocalServer<S: DistrServer> {
    shared: Arc<SharedDistrServerState<S>>,
}

impl<S: DistrServer> LocalServer<S> {
    /// How long [`LocalServer::call`] waits for a reply: 5 s.
    pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

    pub(super) fn new(shared: Arc<SharedDistrServerState<S>>) -> Self {
        Self { shared }
    }

    /// Calls the server and waits up to [`LocalServer::CALL_TIMEOUT`] for the reply.
    ///
    /// If the server is still starting, the call waits for it; that wait counts towards the timeout.
    ///
    /// # Errors
    ///
    /// Returns a [`CallError`], which tells you whether the call may have executed. The call never waits longer than
    /// the timeout, whatever happens to the server.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the server skips the call if it has not started it, and otherwise finishes it.
    pub async fn call(&self, call: S::Call) -> Result<S::Reply, CallError> {
        self.call_within(call, Self::CALL_TIMEOUT).await
    }

    /// Calls the server like [`LocalServer::call`], but waits up to `timeout` for the reply.
    ///
    /// # Errors
    ///
    /// Returns a [`CallError`], which tells you whether the call may have executed.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the server skips the call if it has not started it, and otherwise finishes it.
    pub async fn call_within(&self, call: S::Call, timeout: Duration) -> Result<S::Reply, CallError> {
        let (answer, reply) = oneshot::channel();
        let timed = TimedCall::local(timeout);
        let sent = self.shared.send(DistrServerMailboxMessage::Call(call, ReplyTo::Handle(answer, timed)));
        if matches!(sent, Err(CastError::Full { .. })) {
            delay_before_full(timeout).await;
        }
        yield_on_error(sent).await?;
        let guard = CancelGuard::new(|| self.shared.shedder().on_cancel(timed.tag, tokio::time::Instant::now()));
        let outcome = tokio::time::timeout(timeout, reply).await.map_err(|_| CallError::Timeout { after: timeout })?;
        guard.disarm();
        outcome.unwrap_or_else(|_| Err(self.shared.rejection_error().into()))
    }

    /// Sends a fire-and-forget message to the server. `Ok` means that the message is in the mailbox.
    ///
    /// If the server fails or stops before it handles the message, the message is dropped and counted in
    /// [`EngineStats::casts_dropped`](crate::member::EngineStats::casts_dropped). When a server of a
    /// [`reachable_server_kind`](crate::Builder::reachable_server_kind) moves, it forwards the message to the new
    /// instance.
    ///
    /// # Errors
    ///
    /// Returns a [`CastError`] if the mailbox is full, or the server is restarting or has stopped.
    pub fn cast(&self, cast: S::Cast) -> Result<(), CastError> {
        self.shared.send(DistrServerMailboxMessage::Cast(cast))
    }

    /// Sends a fire-and-forget message like [`LocalServer::cast`], but waits up to `timeout` for room in the mailbox.
    ///
    /// Do not await this method from the server's own methods.
    ///
    /// # Errors
    ///
    /// Returns [`CastError::Full`] if the mailbox had no room in time, or another error of [`LocalServer::cast`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message is not sent.
    pub async fn cast_within(&self, cast: S::Cast, timeout: Duration) -> Result<(), CastError> {
        yield_on_error(self.shared.send_with_timeout(DistrServerMailboxMessage::Cast(cast), timeout).await).await
    }

    /// Returns the server's current lifecycle state.
    pub fn state(&self) -> ServerState {
        self.shared.lifecycle_state()
    }

    /// Waits until the server's lifecycle state satisfies `condition`, and returns that state. Short-lived states may
    /// be missed.
    ///
    /// # Errors
    ///
    /// Returns [`WaitError::Timeout`] after `timeout`, [`WaitError::Stopped`] if the node stops, and
    /// [`WaitError::ServerEnded`] if the server stops permanently. A server that runs as a role may return to this node
    /// after it has stopped, so the wait continues in that case.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only waits.
    pub async fn wait_until(
        &self,
        condition: impl FnMut(&ServerState) -> bool,
        timeout: Duration,
    ) -> Result<ServerState, WaitError> {
        let node = self.table().context();
        let reached =
            tokio::time::timeout(timeout, self.wait_for_state(condition, &node.membership_end_signal())).await;
        let reached = reached.map_err(|_| WaitError::Timeout { after: timeout, blocker: Blocker::Condition })?;
        reached.ok_or_else(|| {
            node.node_end_reason_if_ended().map_or(WaitError::ServerEnded, |why| WaitError::Stopped { why })
        })
    }

    /// The first state for which `condition` is true; `None` if there can be none any more, or once it is `over`.
    async fn wait_for_state(
        &self,
        mut condition: impl FnMut(&ServerState) -> bool,
        over: &WatchReceiver<bool>,
    ) -> Option<ServerState> {
        let mut wanted = false;
        let endpoints = self.shared.watch_state_and_mailbox();
        let settled = endpoints.wait_for(|endpoint| {
            wanted = condition(&endpoint.state);
            let is_last = matches!(endpoint.state, ServerState::Stopped | ServerState::GaveUp { .. });
            wanted || (is_last && self.shared.role_name().is_none())
        });
        let endpoint = tokio::select! {
            biased;
            endpoint = settled => endpoint,
            _ = over.wait_for(|over| *over) => None,
        };
        endpoint.map(|endpoint| endpoint.state).filter(|_| wanted)
    }

    /// Returns how many times the server has started, including restarts and rebuilds.
    #[doc(alias = "start_count")]
    pub fn starts(&self) -> u64 {
        self.shared.start_count()
    }

    /// Returns the server's table, which you can read without calling the server.
    pub fn table(&self) -> &Table<S::Key, S::Value> {
        self.shared.table()
    }

    /// Stops the server gracefully, and waits until it has stopped. Returns `Ok` if it had already stopped.
    ///
    /// The server finishes its current message, fails the queued calls with [`CallError::Stopped`], and runs
    /// `terminate`. If that takes longer than the shutdown grace period
    /// ([`Config::stop_grace`](crate::Config::stop_grace)), the server is dropped.
    ///
    /// Do not await this method from the server's own methods.
    ///
    /// # Errors
    ///
    /// Returns a [`StopError`] if the server runs as a role, exceeded its shutdown grace period, or had already
    /// exceeded its restart limit.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped after its first poll, the server still stops, but the
    /// caller does not learn when.
    pub async fn stop(&self) -> Result<(), StopError> {
        if let Some(role) = self.shared.role_name() {
            return Err(StopError::Role { role: role.to_owned() });
        }
        self.shared.request_stop();
        let is_last = |state: &ServerState| matches!(state, ServerState::Stopped | ServerState::GaveUp { .. });
        match self.wait_for_state(is_last, self.shared.node_gone_signal()).await {
            Some(ServerState::GaveUp { failures, why }) => Err(StopError::GaveUp { failures, why }),
            _ => match self.shared.exceeded_stop_grace() {
                Some(after) => Err(StopError::Overran { after }),
                None => Ok(()),
            },
        }
    }
}

impl<S: DistrServer> Clone for LocalServer<S> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<S: DistrServer> fmt::Debug for LocalServer<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalServer")
            .field("table", &self.table().name())
            .field("role", &self.shared.role_name())
            .field("state", &self.state())
            .finish()
    }
}
