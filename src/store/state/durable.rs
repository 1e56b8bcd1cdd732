//! Durable tables: which rows belong on a disk, and whether a row that comes back from one was removed meanwhile.
//!
//! ```text
//!   `_durable`     the names of the durable tables
//!   `_forgotten`   the known writes of each author that the context has dropped       for the grace at least
//!   `_restored`    for each context that came from a disk: the tables on that disk     for the grace
//! ```
//!
//! A disk may be days older than the tombstone of one of its rows. So the context replaces the tombstone: a row whose
//! dot is known, but which is not held, was removed. That conclusion is wrong for a table whose rows were lost while
//! the context was kept, because it was not durable yet. `_restored` says where that may be the case.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::clock_jump_table::TIME_GAPS;
use crate::crdt::{CausalContext, Dot};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::rows::row::{Row, TableName};
use crate::time::Stamp;

pub(in crate::store) const DURABLE_TABLES: &str = "_durable";
pub(in crate::store) const FORGOTTEN_AUTHORS: &str = "_forgotten";
pub(in crate::store) const RESTORED_CONTEXTS: &str = "_restored";

/// The data directories that belong to the cluster. The engine writes the rows.
pub(crate) const DISK_LIST_TABLE: &str = "_disks";

/// Ends the name of a table of saved versions. A version that comes back would run its job again, so these tables are
/// judged like durable ones also in memory.
pub(super) const SAVED_TABLE_SUFFIX: &str = "|saved";

/// The creation records of the tables of servers, by the name of the table.
pub(in crate::store) const CREATION_RECORDS: &str = "_tables";

/// The specs of roles. The last byte of a key is 1 if the role was changed at run time.
const ROLE_SPECS: &str = "_roles";

/// With durable tables, this many departed authors keep their rows. A disk would not recognise an adopted row.
pub(in crate::store) const MAX_AUTHORS_OF_DURABLE_ROWS: usize = 4_096;

/// The value of a row of `_restored`.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::store) struct RestoredContext {
    /// The highest stamp of the disk.
    pub(in crate::store) stamp: Stamp,
    /// The hashes of the names of its tables.
    pub(in crate::store) tables: BTreeSet<u64>,
}

/// What may follow a [`RestoredContext`] in its row: which writes that disk knew. Its stamp does not say that, because
/// a replica knows writes whose stamps were too far ahead for its clock. Release 0.1.1 neither writes nor reads this.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(in crate::store) struct RestoredAuthors {
    /// The highest known sequence number of each author.
    pub(in crate::store) last_seqs: BTreeMap<ReplicaId, u64>,
    /// Whether the disk knew no other author.
    pub(in crate::store) is_complete: bool,
}

fn decode_restored(value: &[u8]) -> Option<(RestoredContext, RestoredAuthors)> {
    let (context, rest) = postcard::take_from_bytes(value).ok()?;
    Some((context, postcard::from_bytes(rest).unwrap_or_default()))
}

/// The three system tables, decoded, and what this replica knows beyond its context.
#[derive(Debug, Default)]
pub(in crate::store) struct Durability {
    tables: BTreeSet<Box<[u8]>>,
    /// By the key of the row: author and hash of the value. Islands may each forget other writes of one author.
    forgotten: BTreeMap<(ReplicaId, u64), CausalContext>,
    restored: BTreeMap<Box<[u8]>, (RestoredContext, RestoredAuthors)>,
    /// The tables that the application declared before the store was open.
    pub(in crate::store) undeclared: BTreeSet<String>,
    /// The part of the context of this replica's disk that has not joined the context yet.
    pub(in crate::store) past_context: CausalContext,
}

/// The name that the application gave to the table of a row; `None` for rows of the system.
pub(in crate::store) fn application_table<'a>(table: &'a TableName, key: &'a [u8]) -> Option<&'a [u8]> {
    match table.as_str() {
        CREATION_RECORDS => Some(key),
        _ if table.is_reserved() => None,
        name => name.as_bytes().split(|byte| *byte == b'|').next(),
    }
}

/// The name of a table that some disks have and others lack: one of the application, or the list of disks.
pub(in crate::store) fn optional_table<'a>(table: &'a TableName, key: &'a [u8]) -> Option<&'a [u8]> {
    if table.as_str() == DISK_LIST_TABLE { Some(DISK_LIST_TABLE.as_bytes()) } else { application_table(table, key) }
}

fn parse_forgotten_key(key: &[u8]) -> Option<(ReplicaId, u64)> {
    let (author, hash) = key.split_first_chunk()?;
    Some((ReplicaId(u64::from_be_bytes(*author)), u64::from_be_bytes(hash.try_into().ok()?)))
}

impl Row {
    /// Whether this row says how other rows are to be judged.
    pub(in crate::store) fn is_about_durability(&self) -> bool {
        [DURABLE_TABLES, FORGOTTEN_AUTHORS, RESTORED_CONTEXTS].contains(&self.table.as_str())
    }

    /// Whether the author of this row has merged a disk with writes that its contact node did not know.
    pub(crate) fn announces_restored_disk(&self) -> bool {
        self.table.as_str() == RESTORED_CONTEXTS && !self.entry.is_tombstone()
    }

    /// The [`optional_table`] that a disk with this row is known to store.
    pub(in crate::store) fn shows_stored_table(&self) -> Option<&[u8]> {
        match self.table.as_str() {
            DURABLE_TABLES if !self.entry.is_tombstone() => Some(&self.key),
            DISK_LIST_TABLE => Some(DISK_LIST_TABLE.as_bytes()),
            _ => None,
        }
    }
}

impl Durability {
    /// Takes the change of a row of a system table. Returns whether it makes a table durable.
    pub(in crate::store) fn on_system_row(&mut self, table: &TableName, key: &[u8], value: Option<&[u8]>) -> bool {
        match (table.as_str(), parse_forgotten_key(key)) {
            // A table stays durable, so that no disk keeps rows whose removal it does not store.
            (DURABLE_TABLES, _) => return value.is_some() && self.tables.insert(key.into()),
            (FORGOTTEN_AUTHORS, Some(key)) => {
                self.forgotten.remove(&key);
                self.forgotten.extend(value.and_then(|value| Some((key, postcard::from_bytes(value).ok()?))));
            }
            (RESTORED_CONTEXTS, _) => {
                self.restored.remove(key);
                self.restored.extend(value.and_then(|value| Some((key.into(), decode_restored(value)?))));
            }
            _ => {}
        }
        false
    }

    pub(in crate::store) fn has_tables(&self) -> bool {
        !self.tables.is_empty()
    }

    /// Whether this row belongs on the disk.
    pub(in crate::store) fn is_durable(&self, table: &TableName, key: &[u8]) -> bool {
        match (application_table(table, key), table.as_str()) {
            (Some(name), _) => self.tables.contains(name),
            (None, ROLE_SPECS) => key.last() == Some(&1),
            (None, name) => {
                [DURABLE_TABLES, FORGOTTEN_AUTHORS, RESTORED_CONTEXTS, TIME_GAPS, "_ended", "_tokens"].contains(&name)
            }
        }
    }

    /// Whether a write is known although the context lacks it.
    pub(in crate::store) fn remembers(&self, dot: Dot) -> bool {
        let is_forgotten = self.forgotten_writes(dot.replica).any(|known| known.contains(dot));
        self.past_context.contains(dot) || (is_forgotten && !is_broken(Rule::ForgottenIsUnknown))
    }

    /// Whether all these writes of one author are those that the context has dropped.
    pub(in crate::store) fn has_forgotten(&self, author: ReplicaId, writes: &CausalContext) -> bool {
        self.forgotten_writes(author).any(|known| known.includes(writes))
    }

    fn forgotten_writes(&self, author: ReplicaId) -> impl Iterator<Item = &CausalContext> {
        self.forgotten.range((author, 0)..=(author, u64::MAX)).map(|(_, writes)| writes)
    }

    /// Whether the absence of a known row shows that it was removed, and not that it was lost with the memory.
    pub(in crate::store) fn is_never_lost(&self, row: &Row) -> bool {
        let Some(name) = optional_table(&row.table, &row.key) else {
            // The other rows of the system expire, or are removed again.
            return row.table.as_str() == ROLE_SPECS && self.is_durable(&row.table, &row.key);
        };
        let table = row.table.as_str();
        let is_judged = self.tables.contains(name) || table == DISK_LIST_TABLE || table.ends_with(SAVED_TABLE_SUFFIX);
        is_broken(Rule::MemoryTablesJudged) || (is_judged && !self.may_have_lost(row, name))
    }

    /// Whether this is a saved version of a table in memory.
    pub(in crate::store) fn is_saved_in_memory(&self, row: &Row) -> bool {
        row.table.as_str().ends_with(SAVED_TABLE_SUFFIX) && !self.is_durable(&row.table, &row.key)
    }

    /// Whether a row that is known here, but not held, was removed by the application.
    pub(in crate::store) fn is_removed_by_application(&self, row: &Row) -> bool {
        let name = application_table(&row.table, &row.key);
        !row.table.is_reserved() && name.is_some_and(|name| !self.may_have_lost(row, name))
    }

    /// Whether the dot of a row may have come from a disk that did not store its table.
    fn may_have_lost(&self, row: &Row, table: &[u8]) -> bool {
        self.restored.values().any(|(disk, authors)| {
            let may_have_known = match authors.last_seqs.get(&row.entry.dot.replica) {
                Some(last) => row.entry.dot.seq <= *last,
                None if authors.is_complete && !is_broken(Rule::AnyDiskMayHaveLost) => false,
                None => row.entry.stamp <= disk.stamp,
            };
            may_have_known && !disk.tables.contains(&xxh3_64(table))
        })
    }
}
