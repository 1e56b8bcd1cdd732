//! Why a write is refused.

use crate::store::rows::row::{MAX_KEY, MAX_VALUE, TableName};
use crate::util::text::Escaped;

/// The error returned when a node's store, which holds all its tables, rejects a write.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StoreWriteError {
    /// The node is not ready: it has not finished its initial sync.
    #[error("this node is not ready to write; wait until the node is ready")]
    NotReady,
    /// The node has left the cluster or is about to leave, so the write could not be replicated.
    #[error("this node has left the cluster; start a new node to write")]
    Closed,
    /// The write was made during another table write, for example in an `update` closure.
    #[error(
        "a table was written to during another write, for example in an `update` closure; write after the outer write \
         has finished"
    )]
    Nested,
    /// The encoded key is empty.
    #[error("the key is empty; use 1 to {MAX_KEY} bytes")]
    KeyEmpty,
    /// The encoded key is longer than [`TableConfig::MAX_KEY`](crate::TableConfig::MAX_KEY).
    #[error("the key has {bytes} bytes; shorten it to at most {MAX_KEY} bytes")]
    KeyTooLong {
        /// The length of the encoded key, in bytes.
        bytes: usize,
    },
    /// The encoded value is longer than [`TableConfig::MAX_VALUE`](crate::TableConfig::MAX_VALUE).
    #[error("the value has {bytes} bytes; shorten it to at most {MAX_VALUE} bytes, or split it across several keys")]
    ValueTooLong {
        /// The length of the encoded value, in bytes.
        bytes: usize,
    },
    /// The write would exceed the table's [quota](crate::TableConfig::quota).
    #[error(
        "the table {table} has no room for {needed} more bytes: it holds {bytes} bytes and its quota is {quota}; \
         remove rows, or open it with a larger quota",
        table = Escaped(.table)
    )]
    Quota {
        /// The name of the table.
        table: TableName,
        /// The number of additional bytes that the write needs.
        needed: u64,
        /// The current size of the table's encoded keys and values, in bytes.
        bytes: u64,
        /// The table's quota, in bytes.
        quota: u64,
    },
    /// An ordinary write targeted an internal owner table (one whose name starts with `@`), or an internal owner write
    /// (`put_own` or `remove_own`) targeted an ordinary table.
    #[error("the table {table} is reserved; choose a name that does not start with '@'", table = Escaped(.table))]
    Reserved {
        /// The name of the table.
        table: TableName,
    },
}
