//! [`StateError`]: why a test gets no converged state, or no part of it.

use std::fmt;
use std::time::Duration;

use crate::util::text::Escaped;

/// An error from waiting for a [`ConvergedState`](super::ConvergedState), or from reading one of its tables.
///
/// `Debug` prints the error message, so that the output of `unwrap` is readable.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StateError {
    /// The application is unhealthy: for example, a task has panicked, or role instances are missing.
    /// [`Convergence`](super::Convergence) lists the checks.
    #[error("the application is broken:{}", lines(problems))]
    #[non_exhaustive]
    Broken {
        /// One description per problem, naming the task, its node, the cause, and the option that accepts it.
        problems: Vec<String>,
    },
    /// The nodes did not converge in time.
    #[error(
        "not converged after {within:?}:{}\nto wait longer, add `.within(TIME)`; to accept a partition or pending \
         moves, wait with `TestCluster::settle` instead",
        lines(lags)
    )]
    #[non_exhaustive]
    Unsettled {
        /// How long the test waited.
        within: Duration,
        /// Descriptions of what still prevented convergence when the wait timed out.
        lags: Vec<String>,
    },
    /// The converged state has no such table, or the table's rows failed to deserialize.
    #[error("the table {table:?} cannot be shown: {}", Escaped(why))]
    #[non_exhaustive]
    Table {
        /// The table's name.
        table: String,
        /// The cause and its remedy.
        why: String,
    },
}

fn lines(texts: &[String]) -> String {
    Vec::from_iter(texts.iter().map(|text| format!("\n  {}", Escaped(text)))).concat()
}

impl fmt::Debug for StateError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
