//! The error for a reader that is slower than its stream.

/// A reader was too slow, and the oldest items were dropped so that no writer had to wait.
///
/// The reader continues with the next item. Any state that it built up from the stream is now
/// incomplete: read the state again. For a table, [`Table::watch_with_rows`](crate::Table::watch_with_rows) returns the
/// rows and a watch that continues from them without a gap.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{missed} items were dropped because the reader was too slow; re-read the current state and continue")]
#[non_exhaustive]
pub struct Lagged {
    /// How many items were dropped.
    pub missed: u64,
}
