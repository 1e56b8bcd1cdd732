//! [`Aborted`]: a task that did not end in time.

use std::time::Duration;

/// A task that was aborted because it did not stop in time while its node was leaving. See
/// [`LeaveError::Aborted`](crate::error::LeaveError::Aborted).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Aborted {
    /// The task of a role instance.
    #[error("role {role:?} after {after:?}")]
    Role {
        /// The role's name.
        role: String,
        /// How long the task was given to stop.
        after: Duration,
    },
    /// The task of a server that does not run as a role.
    #[error("the server of table {table:?} after {after:?}")]
    Server {
        /// The name of the server's table.
        table: String,
        /// How long the task was given to stop.
        after: Duration,
    },
}
