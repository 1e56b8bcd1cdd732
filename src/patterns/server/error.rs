//! The errors of servers and of their handles, and what to do about them.

use std::time::Duration;

use crate::cluster::TableError;
use crate::driver::Ended;
use crate::util::text::Escaped;

/// An error from calling a server with [`LocalServer::call`](super::LocalServer::call).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The server did not reply in time. If the server has started the call, it finishes it; otherwise the call never
    /// executes.
    #[error(
        "the call timed out after {after:?} and may still execute; raise the timeout, or retry if the call is \
         idempotent"
    )]
    Timeout {
        /// The timeout that expired.
        after: Duration,
    },
    /// The server failed while handling this call, a write was refused, or the writes before the reply did not become
    /// safe. The call may have executed, wholly or partly.
    #[error(
        "the server failed while handling this call: {why}; check what it wrote before you retry",
        why = Escaped(.why)
    )]
    Failed {
        /// A description of the failure.
        why: String,
    },
    /// The server failed before it started this call, and is restarting.
    #[error("the server failed before it started this call ({why}); retry in a moment", why = Escaped(.why))]
    Restarting {
        /// A description of the failure.
        why: String,
    },
    /// The mailbox is full, or holds more calls than the server can answer in time. The call did not start.
    #[error(
        "the server is overloaded: it would reply too late, or its mailbox of {capacity} messages is full; retry \
         later, or make fewer calls at once"
    )]
    Full {
        /// The capacity of the mailbox.
        capacity: usize,
    },
    /// The server has stopped or is stopping. The call did not start.
    #[error("the server has stopped on this node; if it is a role, `Cluster::lookup` shows where it runs")]
    Stopped,
    /// The server exceeded its restart limit, and will not be restarted.
    #[error(
        "the server gave up after {failures} failures, most recently: {why}; fix the cause and call `serve` again",
        why = Escaped(.why)
    )]
    GaveUp {
        /// The number of failures.
        failures: usize,
        /// A description of the last failure.
        why: String,
    },
    /// The server rejected this call with a [`Refusal`], and keeps running. Its writes before the refusal are not
    /// rolled back.
    #[error("refused: {why}", why = Escaped(.why))]
    Refused {
        /// The reason that the server gave.
        why: String,
    },
}

/// An error for [`handle_call`](super::DistrServer::handle_call) that fails one call without restarting the server.
///
/// A caller with a [`LocalServer`](super::LocalServer) gets [`CallError::Refused`]. A caller of the role, on any node
/// and of any version, gets [`MessageError::Refused`](crate::error::MessageError::Refused).
///
/// Return the refusal directly, with `?` or `.into()`. If it is the source of another error, or is returned from
/// another method, it restarts the server like any other error.
///
/// # Examples
///
/// ```
/// use unisono::server::{Refusal, ServerConfig, ServerContext, ServerResult};
/// use unisono::{Cluster, DistrServer, Lww, error::CallError};
///
/// struct Prices;
///
/// impl DistrServer for Prices {
///     type Call = String; type Reply = (); type Cast = (); type Key = String; type Value = Lww<u32>;
///
///     fn config(&self) -> ServerConfig { ServerConfig::new("prices") }
///
///     async fn handle_call(&mut self, cents: String, context: &ServerContext<Self>) -> ServerResult {
///         let cents: u32 = cents.parse().map_err(Refusal::new)?; // fails only this call
///         context.table().insert("hour", &cents)?; // a full table fails only this call
///         Ok(())
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = Cluster::builder().name("doc-refusal").port(0).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// let prices = cluster.serve(|| Prices)?;
/// assert!(matches!(prices.call("free".into()).await, Err(CallError::Refused { .. })));
/// prices.call("250".into()).await?;
/// assert_eq!(prices.starts(), 1);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", Escaped(.why))]
#[doc(alias("reject", "bad_request"))]
pub struct Refusal {
    pub(super) why: String,
}

impl Refusal {
    /// Creates a refusal with the given reason: a string, or an error as in `.map_err(Refusal::new)?`.
    pub fn new(why: impl std::fmt::Display) -> Self {
        Self { why: why.to_string() }
    }
}

/// An error from sending a fire-and-forget message with [`LocalServer::cast`](super::LocalServer::cast). The server
/// will not receive the message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CastError {
    /// The server failed and is restarting.
    #[error("the server failed ({why}) and is being restarted; resend the message in a moment", why = Escaped(.why))]
    Restarting {
        /// A description of the failure.
        why: String,
    },
    /// The server's mailbox is full.
    #[error(
        "the server's mailbox is full ({capacity} messages); resend the message later, or configure a larger mailbox"
    )]
    Full {
        /// The capacity of the mailbox.
        capacity: usize,
    },
    /// The server has stopped or is stopping.
    #[error("the server has stopped on this node; if it is a role, `Cluster::lookup` shows where it runs")]
    Stopped,
    /// The server exceeded its restart limit, and will not be restarted.
    #[error(
        "the server gave up after {failures} failures, most recently: {why}; fix the cause and call `serve` again",
        why = Escaped(.why)
    )]
    GaveUp {
        /// The number of failures.
        failures: usize,
        /// A description of the last failure.
        why: String,
    },
}

impl From<CastError> for CallError {
    fn from(error: CastError) -> Self {
        match error {
            CastError::Restarting { why } => Self::Restarting { why },
            CastError::Full { capacity } => Self::Full { capacity },
            CastError::Stopped => Self::Stopped,
            CastError::GaveUp { failures, why } => Self::GaveUp { failures, why },
        }
    }
}

/// An error from [`Cluster::serve`](crate::Cluster::serve). No server was started.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The server's table cannot be opened.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The mailbox capacity is 0, or too large to fit in memory.
    #[error("invalid mailbox capacity of {messages} messages; use a capacity that is at least 1 and fits in memory")]
    Mailbox {
        /// The requested capacity.
        messages: usize,
    },
    /// `serve` was called outside a tokio runtime.
    #[error("no tokio runtime is running on this thread; call `serve` from within the node's runtime")]
    NoRuntime,
    /// The node left the cluster, is leaving, or was dropped.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// An error from [`LocalServer::stop`](super::LocalServer::stop): the server did not stop gracefully.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StopError {
    /// The server was not stopped, because it runs as a role, and the role would restart it.
    #[error("the server runs as the role {role:?}; it stops only when that role moves or is removed")]
    Role {
        /// The role's name.
        role: String,
    },
    /// The server did not stop within its shutdown grace period, and was dropped. Its `terminate` method was cancelled,
    /// or never ran.
    #[error(
        "the server did not stop within its shutdown grace period of {after:?} and was dropped; make its methods \
         return sooner"
    )]
    #[doc(alias = "GracePeriodExceeded")]
    Overran {
        /// The shutdown grace period.
        after: Duration,
    },
    /// The server had already stopped permanently, because it exceeded its restart limit.
    #[error(
        "the server had already given up after {failures} failures, most recently: {why}",
        why = Escaped(.why)
    )]
    GaveUp {
        /// The number of failures.
        failures: usize,
        /// A description of the last failure.
        why: String,
    },
}

/// An error from looking up a role's server with [`Cluster::server`](crate::Cluster::server).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ServerLookupError {
    /// The role is not currently running on this node, or is not a server.
    #[error("no server runs as the role {role:?} on this node; `Cluster::lookup` shows where the role runs")]
    NotHere {
        /// The role's name.
        role: String,
    },
    /// The role's server is not of the requested type.
    #[error(
        "the server that runs as the role {role:?} on this node is not of type {asked}; request the server type that \
         the role kind creates"
    )]
    OtherServer {
        /// The role's name.
        role: String,
        /// The name of the requested type.
        asked: &'static str,
    },
}
