//! How entries are stored: the name of the table, and the keys of the rows.
//!
//! ```text
//!   table   @NAME|live
//!   key     owner (8 bytes) | number (8 bytes) | encoded group
//!   value   the encoded value
//! ```
//!
//! The number of a unique entry is a stamp with the highest bit set.

use serde::{Deserialize, Serialize};

use crate::id::ReplicaId;
use crate::store::{MAX_KEY, TableName, TableNameError, split_owner_key};

pub(super) const MAX_PRESENCE_NAME_BYTES: usize = TableName::MAX_BYTES - 8;

pub(super) const MAX_GROUP_BYTES: usize = MAX_KEY - size_of::<ReplicaId>() - size_of::<u64>();

pub(super) const FIRST_UNIQUE_NUMBER: u64 = 1 << 63;

/// The cluster-wide identifier of one entry in a [`Presence`](super::Presence) collection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PresenceId {
    /// The replica id of the process that added the entry. [`Cluster::members`](crate::Cluster::members) maps it to a
    /// node name, but may no longer list a process that has left.
    pub replica: ReplicaId,
    /// A sequence number that increases with each entry that the process tracks in this collection. Unique entries have
    /// higher numbers, which order the registrations of a key.
    pub number: u64,
}

impl PresenceId {
    pub(super) fn is_unique(self) -> bool {
        self.number >= FIRST_UNIQUE_NUMBER
    }
}

/// The name of the table of a presence.
pub(super) fn table_name(presence: &str) -> Result<TableName, TableNameError> {
    TableName::new(format!("@{presence}{}", TableName::PRESENCE_SUFFIX))
}

/// The key of a row without its owner, which the store adds.
pub(super) fn encode_row_name(number: u64, group: &[u8]) -> Box<[u8]> {
    [&number.to_be_bytes(), group].concat().into()
}

/// The entry and the group that a key names; `None` if it is too short.
pub(super) fn split_row_key(key: &[u8]) -> Option<(PresenceId, &[u8])> {
    let (replica, name) = split_owner_key(key)?;
    let (number, group) = name.split_first_chunk()?;
    Some((PresenceId { replica, number: u64::from_be_bytes(*number) }, group))
}
