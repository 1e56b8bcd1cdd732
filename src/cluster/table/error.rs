//! The errors of tables: opening a table, writing to it, and waiting for a condition.

use std::net::SocketAddr;
use std::time::Duration;

use super::TableConfig;
use crate::driver::Ended;
use crate::engine::Blocker;
use crate::id::NodeId;
use crate::store;
use crate::util::text::Escaped;
use crate::values::{RowError, TypeMismatch};

/// Maximum number of tables on a node. Each table takes memory, and nodes whose copies differ compare it separately.
pub(super) const MAX_TABLES: usize = 1_024;

/// The error returned when a table cannot be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TableError {
    /// The table name is empty or too long.
    #[error("the table name {name:?} has {} bytes; use 1 to {} bytes", name.len(), TableConfig::MAX_NAME)]
    Name {
        /// The rejected table name.
        name: String,
    },
    /// The table name is reserved for internal use: it starts with `_` or `@`, or contains `|`.
    #[error(
        "the table name {name:?} is reserved for internal use; choose a name that does not start with '_' or '@' and \
         does not contain '|'"
    )]
    Reserved {
        /// The rejected table name.
        name: String,
    },
    /// This node already uses 1,024 tables, the maximum. [Unused](TableConfig) tables do not count.
    #[error("a node can use at most {MAX_TABLES} tables; combine related tables into one with composite keys")]
    TooMany,
    /// The configuration sets a TTL, which only [`Lww`](crate::Lww) tables support.
    #[error(
        "the table {name:?} cannot have a TTL, because only `Lww` tables support one; for an expiring counter, use \
         `add_for`"
    )]
    Ttl {
        /// The name of the table.
        name: String,
    },
    /// The table's configured TTL is zero. A TTL must be greater than zero.
    #[error("the TTL of the table {name:?} must be greater than zero; set a positive `ttl`, or omit it")]
    ZeroTtl {
        /// The name of the table.
        name: String,
    },
    /// The table was opened during a table write, for example in an `update` closure.
    #[error(
        "the table {name:?} was opened during a write, for example in an `update` closure; open the table before the \
         write"
    )]
    Nested {
        /// The name of the table.
        name: String,
    },
    /// The node has not finished its initial sync, so it does not know the rows yet.
    #[error("this node has not joined yet; await `Cluster::wait_ready` before the first read")]
    NotReady,
    /// The key or value type would misread the rows of the table.
    #[error(transparent)]
    TypesDiffer(#[from] Box<TypeMismatch>),
    /// The table is already open on this node with different types or settings.
    #[error(
        "the table {name:?} is already open on this node with a different {what}: {first}, not {second}; use the same \
         setting everywhere, or another table name",
        first = Escaped(.first), second = Escaped(.second)
    )]
    Differs {
        /// The name of the table.
        name: String,
        /// The setting that differs: `schema`, `form` (the CRDT type or encoding), `scope`, `quota` or `ttl`.
        what: &'static str,
        /// The setting's value when the table was first opened.
        first: String,
        /// The setting's value in the rejected call.
        second: String,
    },
}

/// The error returned when a table write fails. The table is unchanged, unless the method documents otherwise.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WriteError {
    /// The node has not joined a cluster yet; await [`Cluster::wait_ready`](crate::Cluster::wait_ready) first. Writes
    /// are rejected until then, because other nodes could mistake them for newer than their own data.
    #[error("this node has not joined yet; await `Cluster::wait_ready` before the first write")]
    NotReady,
    /// The row would never expire, although another member has opened the table with a TTL.
    #[error(
        "another member has opened the table {table:?} with a TTL, and this node without; open it with the same \
         `TableConfig::ttl`, or with `TableConfig::no_ttl`"
    )]
    MissingTtl {
        /// The name of the table.
        table: String,
    },
    /// The node has stopped: it left the cluster, was dropped, or lost its name to another process; see
    /// [`Event::NameTaken`](crate::Event::NameTaken).
    #[error("this node has stopped: {0}; start a new node to write")]
    Gone(Ended),
    /// The key or value cannot be encoded or is too large, or the existing row does not match this table's types.
    #[error(transparent)]
    Row(#[from] RowError),
    /// The row's TTL is zero. A TTL must be greater than zero.
    #[error("the TTL must be greater than zero; use a positive TTL, or remove the row")]
    ZeroTtl,
    /// This node's share of a counter (the sum of its own additions) would overflow an `i64`.
    #[error("this node's share of the counter would overflow a 64-bit integer; remove the counter to reset it")]
    Overflow,
    /// The table is [durable](crate::TableConfig::durable), but this node has never known a member with a data
    /// directory, so a restart would lose the row.
    #[error(
        "the table {table} is durable, but no member has a data directory; set `data_dir` on a node, or open the table \
         without `durable`",
        table = Escaped(.table)
    )]
    NoDisk {
        /// The name of the table.
        table: String,
    },
    /// The table is that of a server that runs as a role, and the [process was paused](crate::guide#paused-processes)
    /// or cut off. Another instance may have changed the rows meanwhile. Return this error from the handler: that fails
    /// the current call, and counts as no failure of the server.
    #[error(
        "this process was paused or cut off, and another instance of the server may have changed the table; \
         repeat the call"
    )]
    Paused,
    /// The node's store rejected the write for another reason, such as an exceeded quota or a write inside an `update`
    /// closure.
    #[error(transparent)]
    Store(store::StoreWriteError),
}

/// The error returned by the `wait_*` methods of nodes, tables and servers.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WaitError {
    /// The condition was not met before the timeout. Call the method again to wait longer.
    #[error("timed out after {after:?}: {blocker}; fix the cause, or raise the timeout")]
    Timeout {
        /// The timeout that elapsed.
        after: Duration,
        /// What the wait was still blocked on, such as a lagging member, an unsettled role, or the caller's condition.
        blocker: Blocker,
    },
    /// Another live node already uses this node's name, so this node could not join the cluster, or was forced out.
    ///
    /// A name belongs to the process that joined first, ordered by join timestamp and then by replica id. This applies
    /// even if the two processes joined on different sides of a network partition. Another process gets the name only
    /// with proof that the first is gone: the first process left, is Down, has been replaced by another process at its
    /// address, or answered over neither UDP nor TCP within 500 ms.
    ///
    /// A node that could not join retries once a second, and joins once the other node is gone, so pause before you
    /// call the method again. A node that was forced out has stopped; start a new one.
    #[error(
        "a live node at {address} already uses the name {node}; stop that node, or give this node a different name",
        node = Escaped(.node)
    )]
    NameTaken {
        /// The node name that both processes use.
        node: NodeId,
        /// The address of the other node.
        address: SocketAddr,
    },
    /// This node has stopped before it became ready, because a live member runs a release older than 0.2.0.
    #[error(
        "member {node} runs a release older than 0.2.0; upgrade all members to 0.2.0 first",
        node = Escaped(.node)
    )]
    #[non_exhaustive]
    MemberTooOld {
        /// The member that needs an upgrade.
        node: NodeId,
    },
    /// This node has joined, but the types of one of its tables, entity types or presences would misread the cluster's
    /// data. The node keeps running, and its readiness probe fails.
    #[error(transparent)]
    TypesDiffer(Box<TypeMismatch>),
    /// Some members went Down or left before they acknowledged the writes. All other members have the writes.
    #[error(
        "{} went Down or left before they confirmed the writes; all other members hold the writes",
        join_node_names(nodes)
    )]
    Down {
        /// The members that did not acknowledge the writes.
        nodes: Vec<NodeId>,
    },
    /// The awaited server has stopped or has failed permanently, so its state no longer changes.
    #[error(
        "the server has stopped or has failed permanently (see `LocalServer::state`); start a new server with `serve`"
    )]
    ServerEnded,
    /// This node has stopped.
    #[error("this node has stopped: {why}; start a new node", why = Escaped(.why))]
    Stopped {
        /// The reason why the node stopped.
        why: Ended,
    },
    /// This node has no data directory, so its writes are never stored on a local disk.
    #[error("this node has no data directory; configure one with `Builder::data_dir`")]
    NoDataDir,
    /// This node cannot write to its data directory; see [`Event::StorageFailed`](crate::Event::StorageFailed).
    #[error(
        "this node cannot write to its data directory: {why}; free up space on the disk, or replace the disk",
        why = Escaped(.why)
    )]
    #[non_exhaustive]
    Storage {
        /// The operating system's error message.
        why: String,
    },
}

fn join_node_names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

impl WriteError {
    /// Whether the size of the row, or the table's quota, has refused the write.
    pub(crate) fn is_over_limit(&self) -> bool {
        use store::StoreWriteError::{KeyEmpty, KeyTooLong, Quota, ValueTooLong};
        matches!(
            self,
            Self::Row(RowError::KeyEmpty | RowError::KeyTooLong { .. } | RowError::ValueTooLong { .. })
                | Self::Store(KeyEmpty | KeyTooLong { .. } | ValueTooLong { .. } | Quota { .. })
        )
    }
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
