//! [`RoleContext::pin`]: a task keeps rebalancing away from its instance.

use super::RoleContext;
use crate::driver::EngineReplyReceiver;
use crate::engine::{Command, Reply};

/// A guard that prevents rebalancing from moving a role instance until it is dropped; see [`RoleContext::pin`].
#[derive(Debug)]
#[must_use = "the instance is pinned only until this guard is dropped"]
pub struct PinGuard {
    /// The engine holds the pin for as long as this request is open.
    _request: EngineReplyReceiver,
}

/// The error returned when a role instance cannot be pinned, because it is already stopping or moving.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the role {role:?} is stopping or moving, so it cannot be pinned; leave new work to its next instance")]
#[non_exhaustive]
pub struct PinError {
    /// The name of the role.
    pub role: String,
}

impl RoleContext {
    /// Pins this instance to its node until the returned guard is dropped. Rebalancing moves other roles instead.
    ///
    /// Hold the guard during work that a restart would lose, such as a long session. A task may hold several guards,
    /// and the pin is released 5 s after the last one is dropped. [`Cluster::explain`](crate::Cluster::explain) shows
    /// the pin.
    ///
    /// After a network partition, the oldest duplicate of a role stays if it is pinned.
    ///
    /// A pinned instance still stops if its node leaves or fails, if its role is changed or removed, or if a placement
    /// constraint requires it. The pin has no effect on an instance that is still starting, that is, while the task
    /// holds the separate guard that [`RoleContext::starting`] returns.
    ///
    /// # Errors
    ///
    /// Returns a [`PinError`] if the instance has been asked to stop, or its successor is starting.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: if the pin was already granted, dropping the future has the effect of dropping the
    /// guard.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn run_session() {}
    /// # let builder = unisono::Cluster::builder();
    /// builder.role_kind("session", |context: unisono::RoleContext| async move {
    ///     if let Ok(_pin) = context.pin().await {
    ///         tokio::select! {
    ///             () = run_session() => {}
    ///             () = context.stopped() => {} // for example, the node is leaving
    ///         }
    ///     }
    ///     context.stopped().await;
    ///     Ok(())
    /// });
    /// ```
    #[doc(alias("do_not_disrupt", "sticky"))]
    pub async fn pin(&self) -> Result<PinGuard, PinError> {
        let error = || PinError { role: self.spec.name.clone() };
        let command = |request| Command::Pin { request, role: self.spec.name.clone(), started: self.started };
        let mut request = self.cluster.node.commander.request(command).await.map_err(|_| error())?;
        match request.next().await {
            Some(Reply::Pinned) => Ok(PinGuard { _request: request }),
            _ => Err(error()),
        }
    }
}
