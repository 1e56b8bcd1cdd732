//! The value of a row of `_tables`. Servers write it, and an import brings it along.

use serde::{Deserialize, Serialize};

use crate::id::{NodeId, ReplicaId};

/// The record of a created table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct TableCreationRecord {
    /// The node that created it.
    pub(crate) node: NodeId,
    /// The replica id of the process that created or imported it.
    pub(crate) replica: ReplicaId,
    /// The number of writes of that replica until the record. All rows that `DistrServer::created` wrote are among
    /// them.
    pub(crate) writes: u64,
    /// When it was created, in milliseconds since the Unix epoch by the clock of that node.
    pub(crate) wall_ms: u64,
}
