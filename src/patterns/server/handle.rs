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

/// A handle to a [`DistrServer`] that runs on this node; from [`Cluster::serve`](crate::Cluster::serve), or from
/// [`Cluster::server`](crate::Cluster::server) for a server that is a role.
///
/// Only this node can call it. For a server that all nodes can call, use a role of a
/// [`reachable_server_kind`](crate::Builder::reachable_server_kind) and [`Cluster::role`](crate::Cluster::role), or a
/// [handler](crate::Cluster::add_handler) on each node.
///
/// Cloning is cheap. The server does not end when its last handle is dropped, but by [`LocalServer::stop`] or with its
/// node. The handle stays valid when the server is restarted: calls return errors meanwhile, and reach the new start
/// afterwards.
///
/// The messages of one task are processed one after the other, in the order in which they were sent, calls and casts
/// alike.
pub struct LocalServer<S: DistrServer> {
    shared: Arc<SharedDistrServerState<S>>,
}

impl<S: DistrServer> LocalServer<S> {
    /// How long [`LocalServer::call`] waits.
    pub const CALL_TIMEOUT: Duration = Duration::from_secs(5);

    pub(super) fn new(shared: Arc<SharedDistrServerState<S>>) -> Self {
        Self { shared }
    }

    /// Sends a call to the server and waits for the answer, for at most [`LocalServer::CALL_TIMEOUT`].
    ///
    /// While the server starts, the call waits for it. This time is part of the timeout.
    ///
    /// # Errors
    ///
    /// [`CallError`] says whether the call may have been carried out. The call never waits longer than the timeout,
    /// whatever happens to the server.
    ///
    /// Cancel safe: dropping the future does no harm. The server does not begin a call whose caller no longer waits,
    /// and finishes a call that it has begun.
    pub async fn call(&self, call: S::Call) -> Result<S::Reply, CallError> {
        self.call_within(call, Self::CALL_TIMEOUT).await
    }

    /// [`LocalServer::call`] with this timeout.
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

    /// Sends a message without an answer to the server. `Ok` means that it is in the mailbox. It is dropped if the
    /// server fails or ends before it takes the message, and counted in
    /// [`EngineStats::casts_dropped`](crate::member::EngineStats::casts_dropped). A server of a
    /// [`reachable_server_kind`](crate::Builder::reachable_server_kind) that moves passes it on to its successor.
    pub fn cast(&self, cast: S::Cast) -> Result<(), CastError> {
        self.shared.send(DistrServerMailboxMessage::Cast(cast))
    }

    /// [`LocalServer::cast`] that waits for room in the mailbox, for at most `timeout`. Do not await it in the server
    /// itself.
    ///
    /// # Errors
    ///
    /// [`CastError::Full`] if there was no room in time, and the other errors of a cast.
    ///
    /// Cancel safe: if the future is dropped, the message is not sent.
    pub async fn cast_within(&self, cast: S::Cast, timeout: Duration) -> Result<(), CastError> {
        yield_on_error(self.shared.send_with_timeout(DistrServerMailboxMessage::Cast(cast), timeout).await).await
    }

    /// The present state of the server.
    pub fn state(&self) -> ServerState {
        self.shared.lifecycle_state()
    }

    /// Waits until `condition` is true for the state of the server, and returns that state.
    ///
    /// States that last only for a moment may be missed. Cancel safe.
    ///
    /// # Errors
    ///
    /// [`WaitError::Timeout`], [`WaitError::Stopped`], or [`WaitError::ServerEnded`]. A server that is a role may come
    /// back to this node after it has ended, so the wait for it continues.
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

    /// How often the server was started so far.
    #[doc(alias = "start_count")]
    pub fn starts(&self) -> u64 {
        self.shared.start_count()
    }

    /// The table of the server. Reads need no call.
    pub fn table(&self) -> &Table<S::Key, S::Value> {
        self.shared.table()
    }

    /// Ends the server. Returns `Ok` if it had already ended.
    ///
    /// The server finishes the current message, answers the calls that wait with [`CallError::Stopped`], and runs
    /// `terminate`. It has the stop grace for that ([`Config::stop_grace`](crate::Config::stop_grace)), and is dropped
    /// after it.
    ///
    /// Not cancel safe: the server ends, but a caller that drops the future does not learn when. Do not await it in the
    /// server itself.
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
