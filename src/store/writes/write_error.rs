//! Why a write is refused.

use crate::store::rows::row::{MAX_KEY, MAX_VALUE, TableName};
use crate::util::text::Escaped;

/// Why a write was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreWriteError {
    /// The node is not ready: it has not finished its initial sync.
    #[error("this node is not ready to write; wait until the node is ready")]
    NotReady,
    /// The node has left or is about to leave, so no other node would keep the write.
    #[error("this node has left the cluster; start a new node to write")]
    Closed,
    /// The write came from code that runs within another write to a table.
    #[error(
        "a table was written to during another write, for example in an `update` closure; write after the outer write \
         has finished"
    )]
    Nested,
    /// The key is empty.
    #[error("the key is empty; use 1 to {MAX_KEY} bytes")]
    KeyEmpty,
    /// The key is longer than [`MAX_KEY`].
    #[error("the key has {bytes} bytes; shorten it to at most {MAX_KEY} bytes")]
    KeyTooLong {
        /// Its encoded length.
        bytes: usize,
    },
    /// The value is longer than [`MAX_VALUE`].
    #[error("the value has {bytes} bytes; shorten it to at most {MAX_VALUE} bytes, or split it across several keys")]
    ValueTooLong {
        /// Its encoded length.
        bytes: usize,
    },
    /// The table is full.
    #[error(
        "the table {table} has no room for {needed} more bytes: it holds {bytes} bytes and its quota is {quota}; \
         remove rows, or open it with a larger quota",
        table = Escaped(.table)
    )]
    Quota {
        /// The table.
        table: TableName,
        /// How many more bytes the row takes.
        needed: u64,
        /// How many bytes its keys and values take.
        bytes: u64,
        /// The quota, in bytes.
        quota: u64,
    },
    /// Only `put_own` and `remove_own` write to owner tables, and they write to no other table.
    #[error("the table {table} is reserved; choose a name that does not start with '@'", table = Escaped(.table))]
    Reserved {
        /// The table.
        table: TableName,
    },
}
