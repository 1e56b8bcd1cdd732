//! What nodes with data directories tell each other after a stop of all.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::crdt::codec;
use crate::id::NodeId;
use crate::wire::MAX_MEMBERS;

/// So many names fit the first frame of a stream.
pub(in crate::engine) const MAX_REPORTED_NODES: usize = 16;

/// The name of the owner row, in the table of members, that holds a [`DiskWaiver`].
pub(in crate::engine) const DISK_WAIVER_ROW_KEY: &[u8] = b"disk-waiver";

/// The answer to a request to join, of a node that has a data directory and no cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) struct DiskReport {
    /// The id of the directory; `None` on a non-voter.
    pub(in crate::engine) directory: Option<u64>,
    /// The clock of its host.
    pub(in crate::engine) wall_ms: u64,
    /// Whether the directory has a list of disks.
    pub(in crate::engine) has_list: bool,
    /// The nodes for which that list lets it wait.
    #[serde(deserialize_with = "codec::bounded::<_, _, MAX_REPORTED_NODES>")]
    pub(in crate::engine) awaited: Vec<NodeId>,
}

/// The disks that a member at the bootstrap barrier does not wait for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(in crate::engine) enum DiskWaiver {
    /// Those whose nodes it had seen Down before it stopped.
    Down(#[serde(deserialize_with = "codec::bounded::<_, _, MAX_MEMBERS>")] Vec<u64>),
    /// All: its `wait_for_disks`, which is this long, has passed.
    All(Duration),
}
