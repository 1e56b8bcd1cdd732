//! The errors of tables: opening a table, writing to it, and waiting for a condition.

use std::net::SocketAddr;
use std::time::Duration;

use super::TableConfig;
use crate::driver::Ended;
use crate::engine::Blocker;
use crate::id::NodeId;
use crate::store;
use crate::util::text::Escaped;
use crate::values::RowError;

/// Maximum number of tables on a node. Each table takes memory, and nodes whose copies differ compare it separately.
pub(super) const MAX_TABLES: usize = 1_024;

/// Why a table cannot be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TableError {
    /// The name is empty or too long.
    #[error("the table name {name:?} has {} bytes; use 1 to {} bytes", name.len(), TableConfig::MAX_NAME)]
    Name {
        /// The name.
        name: String,
    },
    /// The name is reserved for the cluster itself.
    #[error(
        "the table name {name:?} is reserved for internal use; choose a name that does not start with '_' or '@' and \
         does not contain '|'"
    )]
    Reserved {
        /// The name.
        name: String,
    },
    /// This node already uses 1,024 tables, the maximum. [Unused](TableConfig) tables do not count.
    #[error("a node can use at most {MAX_TABLES} tables; combine related tables into one with composite keys")]
    TooMany,
    /// The table has a ttl, but only rows of [`Lww`](crate::Lww) expire.
    #[error(
        "the table {name:?} cannot have a TTL, because only `Lww` tables support one; for an expiring counter, use \
         `add_for`"
    )]
    Ttl {
        /// The name.
        name: String,
    },
    /// The ttl of the table is 0.
    #[error("the TTL of the table {name:?} must be greater than zero; set a positive `ttl`, or omit it")]
    ZeroTtl {
        /// The name.
        name: String,
    },
    /// The table was opened by code that runs within a write to a table, such as a closure of `update`.
    #[error(
        "the table {name:?} was opened during a write, for example in an `update` closure; open the table before the \
         write"
    )]
    Nested {
        /// The name.
        name: String,
    },
    /// The table is already in use on this node with another schema or setting.
    #[error(
        "the table {name:?} is already open on this node with a different {what}: {first}, not {second}; use the same \
         setting everywhere, or another table name",
        first = Escaped(.first), second = Escaped(.second)
    )]
    Differs {
        /// The name.
        name: String,
        /// What differs: `schema`, `form`, `scope`, `quota` or `ttl`.
        what: &'static str,
        /// The value when the table was first opened.
        first: String,
        /// The value in this call.
        second: String,
    },
}

/// Why a write failed. Nothing was changed, unless the method says otherwise.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The node has not joined yet. Other nodes with newer data could mistake its writes for newer ones.
    #[error("this node has not joined yet; await `Cluster::wait_ready` before the first write")]
    NotReady,
    /// The node left the cluster, was dropped, or had to give its name to another process; see
    /// [`Event::NameTaken`](crate::Event::NameTaken).
    #[error("this node has stopped: {0}; start a new node to write")]
    Gone(Ended),
    /// The key or value does not fit into a row, or the existing row is not of this table's type.
    #[error(transparent)]
    Row(#[from] RowError),
    /// The ttl of the row is 0.
    #[error("the TTL must be greater than zero; use a positive TTL, or remove the row")]
    ZeroTtl,
    /// This node's share of a counter would leave the range of `i64`.
    #[error("this node's share of the counter would overflow a 64-bit integer; remove the counter to reset it")]
    Overflow,
    /// The store refused the write for another reason.
    #[error(transparent)]
    Store(store::StoreWriteError),
}

/// Why a wait failed: the error of all `wait_*` methods of nodes, tables and servers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WaitError {
    /// The condition did not become true in time. Call again to wait longer.
    #[error("timed out after {after:?}: {blocker}; fix the cause, or raise the timeout")]
    Timeout {
        /// The timeout.
        after: Duration,
        /// What was still missing, such as a member that lags, a role that is not settled, or the caller's condition.
        blocker: Blocker,
    },
    /// Another live node has this node's name and keeps it. This node was not admitted, or had to give way.
    ///
    /// The name belongs to the process that was admitted first, by (stamp of the admission, id). This also holds if the
    /// two processes were admitted on different sides of a partition. Another process gets the name only with proof
    /// that the first one is gone: it left, it is Down, another process listens at its address, or it answered neither
    /// a datagram nor a stream within 500 ms.
    ///
    /// A node that was not admitted asks again once a second, and is admitted when the other node is gone. So wait
    /// before you call again. A node that had to give way has ended; start a new one.
    #[error(
        "a live node at {address} already uses the name {node}; stop that node, or give this node a different name",
        node = Escaped(.node)
    )]
    NameTaken {
        /// The name.
        node: NodeId,
        /// The address of the other node.
        address: SocketAddr,
    },
    /// These members went Down or left before they confirmed the writes. All other members hold them.
    #[error(
        "{} went Down or left before they confirmed the writes; all other members hold the writes",
        join_node_names(nodes)
    )]
    Down {
        /// The members.
        nodes: Vec<NodeId>,
    },
    /// The server that was waited for has stopped or given up, so its state does not change any more.
    #[error(
        "the server has stopped or has failed permanently (see `LocalServer::state`); start a new server with `serve`"
    )]
    ServerEnded,
    /// The node has ended.
    #[error("this node has stopped: {why}; start a new node", why = Escaped(.why))]
    Stopped {
        /// The reason.
        why: Ended,
    },
    /// This node has no data directory, so nothing that it writes reaches a disk here.
    #[error("this node has no data directory; configure one with `Builder::data_dir`")]
    NoDataDir,
    /// This node cannot write to its data directory; see [`Event::StorageFailed`](crate::Event::StorageFailed).
    #[error(
        "this node cannot write to its data directory: {why}; free up space on the disk, or replace the disk",
        why = Escaped(.why)
    )]
    #[non_exhaustive]
    Storage {
        /// What the operating system said.
        why: String,
    },
}

fn join_node_names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

impl From<store::StoreWriteError> for WriteError {
    fn from(error: store::StoreWriteError) -> Self {
        match error {
            store::StoreWriteError::NotReady => Self::NotReady,
            store::StoreWriteError::Closed => Self::Gone(Ended::Left),
            other => Self::Store(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::MemberLag;

    #[test]
    fn a_timeout_names_what_was_missing() {
        let lag = MemberLag::Table { table: "cars".to_owned(), digest: 7 };
        let blocker = Blocker::Member { node: NodeId::new("harry").unwrap(), lag };
        let error = WaitError::Timeout { after: Duration::from_secs(10), blocker };
        let text =
            "timed out after 10s: member harry has different contents in table \"cars\": digest 0000000000000007; fix";
        assert!(error.to_string().starts_with(text), "{error}");
    }
}
