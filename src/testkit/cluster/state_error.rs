//! [`StateError`]: why a test gets no converged state, or no part of it.

use std::fmt;
use std::time::Duration;

use crate::util::text::Escaped;

/// Why there is no [`ConvergedState`](super::ConvergedState), or why it cannot show something. `Debug` prints the
/// message, so that `unwrap` is readable.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StateError {
    /// A task has panicked, instances of a role are missing, or a [strict](super::Convergence::strict) check has
    /// failed.
    #[error("the application is broken:{}\nif the test expects that, add `.allow_failure(NAME)`", lines(problems))]
    #[non_exhaustive]
    Broken {
        /// Each names the task, its node and the cause.
        problems: Vec<String>,
    },
    /// The nodes have not come to rest in time.
    #[error("not converged after {within:?}:{}", lines(lags))]
    #[non_exhaustive]
    Unsettled {
        /// How long the test waited.
        within: Duration,
        /// What was in the way at the end.
        lags: Vec<String>,
    },
    /// The state has no such table, or cannot decode it.
    #[error("the table {table:?} cannot be shown: {}", Escaped(why))]
    #[non_exhaustive]
    Table {
        /// Its name.
        table: String,
        /// The cause, and what to do.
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
