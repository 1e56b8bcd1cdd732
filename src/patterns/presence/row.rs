//! How entries are stored: the names of the tables, and the keys of the rows.
//!
//! ```text
//!   table   @NAME|live, then @NAME|live1 to @NAME|live7
//!   key     owner (8 bytes) | number (8 bytes) | encoded group
//!   value   the encoded value
//! ```
//!
//! Nodes of release 0.1.0 take every `@` table for a system table: above 65,536 rows they drop the deltas that
//! add a key, and fetch them by repair. So a large presence is spread over several tables.

use serde::{Deserialize, Serialize};

use crate::id::ReplicaId;
use crate::store::{MAX_KEY, TableName, TableNameError, split_owner_key};

pub(super) const MAX_PRESENCE_NAME_BYTES: usize = TableName::MAX_BYTES - 8;

pub(super) const MAX_GROUP_BYTES: usize = MAX_KEY - size_of::<ReplicaId>() - size_of::<u64>();

const TABLES_PER_PRESENCE: usize = 8;

/// With this many rows in the first table, new entries go to the other tables in turn.
const MAX_ROWS_IN_FIRST_TABLE: usize = 4_096;

/// The cluster-wide identifier of one entry in a [`Presence`](super::Presence) collection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PresenceId {
    /// The replica id of the process that added the entry. [`Cluster::members`](crate::Cluster::members) maps it to a
    /// node name, but may no longer list a process that has left.
    pub replica: ReplicaId,
    /// A sequence number that increases with each entry that the process adds to this collection.
    pub number: u64,
}

/// The names of the tables of a presence.
pub(super) fn table_names(presence: &str) -> Result<Vec<TableName>, TableNameError> {
    let first = format!("@{presence}{}", TableName::PRESENCE_SUFFIX);
    let others = (1..TABLES_PER_PRESENCE).map(|place| TableName::new(format!("{first}{place}")));
    [TableName::new(&first)].into_iter().chain(others).collect()
}

/// The place of a new entry's table among [`table_names`].
pub(super) fn table_for_new_entry(number: u64, rows_in_first_table: usize) -> usize {
    if rows_in_first_table < MAX_ROWS_IN_FIRST_TABLE {
        return 0;
    }
    1 + usize::try_from(number).unwrap_or_default() % (TABLES_PER_PRESENCE - 1)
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
