//! The errors of servers and of their handles, and what to do about them.

use std::time::Duration;

use crate::cluster::TableError;
use crate::driver::Ended;
use crate::util::text::Escaped;

/// Why a call has no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The server did not answer in time. If it had not begun the call, it never will; otherwise it finishes it.
    #[error(
        "the call timed out after {after:?} and may still execute; raise the timeout, or retry if the call is \
         idempotent"
    )]
    Timeout {
        /// The timeout.
        after: Duration,
    },
    /// The server failed while it processed this call, or was dropped with its node or after its stop grace. The call
    /// may have been carried out in part.
    #[error(
        "the server failed while handling this call: {why}; check what it wrote before you retry",
        why = Escaped(.why)
    )]
    Failed {
        /// The failure.
        why: String,
    },
    /// The server failed before it began this call, and is started again.
    #[error("the server failed before it started this call ({why}); retry in a moment", why = Escaped(.why))]
    Restarting {
        /// The failure.
        why: String,
    },
    /// The mailbox is full, or has more calls than the server can answer in time. The call was not begun.
    #[error(
        "the server is overloaded: it would reply too late, or its mailbox of {capacity} messages is full; retry \
         later, or make fewer calls at once"
    )]
    Full {
        /// The capacity of the mailbox.
        capacity: usize,
    },
    /// The server has ended, or is about to, and did not begin this call.
    #[error("the server has stopped on this node; if it is a role, `Cluster::lookup` shows where it runs")]
    Stopped,
    /// The server failed so often that it is not started any more.
    #[error(
        "the server gave up after {failures} failures, most recently: {why}; fix the cause and call `serve` again",
        why = Escaped(.why)
    )]
    GaveUp {
        /// How often it failed.
        failures: usize,
        /// The last failure.
        why: String,
    },
    /// The server answered this call with a [`Refusal`], and runs on. What it wrote before that stays.
    #[error("refused: {why}", why = Escaped(.why))]
    Refused {
        /// The reason that it gave.
        why: String,
    },
}

/// The error of [`handle_call`](super::DistrServer::handle_call) that fails one call. The server is not restarted.
///
/// A caller with a [`LocalServer`](super::LocalServer) gets [`CallError::Refused`]. A caller of the role, on any node
/// and of any version, gets [`MessageError::Refused`](crate::error::MessageError::Refused).
///
/// Return it as it is, with `?` or `.into()`. As the source of another error, or from another method, it is a failure
/// of the server like any other error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", Escaped(.why))]
#[doc(alias("reject", "bad_request"))]
pub struct Refusal {
    pub(super) why: String,
}

impl Refusal {
    /// A refusal with this reason: a text, or an error as in `.map_err(Refusal::new)?`.
    pub fn new(why: impl std::fmt::Display) -> Self {
        Self { why: why.to_string() }
    }
}

/// Why a cast was not taken. The server will not see it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CastError {
    /// The server failed and is started again.
    #[error("the server failed ({why}) and is being restarted; resend the message in a moment", why = Escaped(.why))]
    Restarting {
        /// The failure.
        why: String,
    },
    /// The mailbox is full.
    #[error(
        "the server's mailbox is full ({capacity} messages); resend the message later, or configure a larger mailbox"
    )]
    Full {
        /// The capacity of the mailbox.
        capacity: usize,
    },
    /// The server has ended, or is about to.
    #[error("the server has stopped on this node; if it is a role, `Cluster::lookup` shows where it runs")]
    Stopped,
    /// The server failed so often that it is not started any more.
    #[error(
        "the server gave up after {failures} failures, most recently: {why}; fix the cause and call `serve` again",
        why = Escaped(.why)
    )]
    GaveUp {
        /// How often it failed.
        failures: usize,
        /// The last failure.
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

/// Why [`Cluster::serve`](crate::Cluster::serve) started nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The table cannot be used.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The capacity of the mailbox is 0, or more than memory can hold.
    #[error("invalid mailbox capacity of {messages} messages; use a capacity that is at least 1 and fits in memory")]
    Mailbox {
        /// The requested capacity.
        messages: usize,
    },
    /// There is no tokio runtime.
    #[error("no tokio runtime is running on this thread; call `serve` from within the node's runtime")]
    NoRuntime,
    /// The node left the cluster, is leaving, or was dropped.
    #[error("this node has stopped or is shutting down: {0}; use another node")]
    Gone(Ended),
}

/// Why [`LocalServer::stop`](super::LocalServer::stop) did not end the server cleanly.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StopError {
    /// The server is a role, and would be started again.
    #[error("the server runs as the role {role:?}; it stops only when that role moves or is removed")]
    Role {
        /// The role.
        role: String,
    },
    /// The server did not end in time and was dropped: its `terminate` was cut off, or never ran.
    #[error(
        "the server did not stop within its shutdown grace period of {after:?} and was dropped; make its methods \
         return sooner"
    )]
    #[doc(alias = "GracePeriodExceeded")]
    Overran {
        /// The stop grace.
        after: Duration,
    },
    /// The server had already given up.
    #[error(
        "the server had already given up after {failures} failures, most recently: {why}",
        why = Escaped(.why)
    )]
    GaveUp {
        /// How often it failed.
        failures: usize,
        /// The last failure.
        why: String,
    },
}

/// Why [`Cluster::server`](crate::Cluster::server) found no server.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ServerLookupError {
    /// The role does not run on this node now, or is no server.
    #[error("no server runs as the role {role:?} on this node; `Cluster::lookup` shows where the role runs")]
    NotHere {
        /// The role.
        role: String,
    },
    /// The role's server is of another type.
    #[error(
        "the server that runs as the role {role:?} on this node is not of type {asked}; request the server type that \
         the role kind creates"
    )]
    OtherServer {
        /// The role.
        role: String,
        /// The type that was asked for.
        asked: &'static str,
    },
}
