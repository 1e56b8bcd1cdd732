//! The changes of durable rows that wait for the disk.
//!
//! ```text
//!   set_record ─▶ DiskLog ── take_disk_changes, under the lock ─▶ rows and checkpoint of one instant ─▶ one commit
//! ```
//!
//! The log never holds more than the store does. If it would, it is dropped, and the next commit writes all rows.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::durable::{SAVED_TABLE_SUFFIX, application_table};
use crate::crdt::{CausalContext, Record, RowKey};
use crate::id::ReplicaId;
use crate::store::StoreStats;
use crate::store::rows::row::TableName;
use crate::time::Stamp;

/// By how many rows, and how many bytes, the log may exceed the store. Beyond that, the next commit writes all rows.
const MAX_SURPLUS_ROWS: u64 = 4_096;
const MAX_SURPLUS_BYTES: u64 = 1 << 20;

/// From this backlog on, no commit waits for the commit interval. A larger one could abort a compaction, or exceed the
/// limits above.
const MAX_DEFERRED_ROWS: usize = 1_024;
const MAX_DEFERRED_BYTES: u64 = 512 << 10;

/// What a disk holds of a store besides the rows. Data directories have these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The replica that wrote it.
    pub replica: ReplicaId,
    /// The writes that it knew, to all tables.
    pub context: CausalContext,
    /// Up to when tombstones were collected.
    pub floor: Stamp,
    /// The highest stamp that it had seen.
    pub stamp: Stamp,
    /// The addresses of members, present and former.
    pub addresses: Vec<SocketAddr>,
}

/// The listed disks whose nodes a replica has last seen Down. Data directories have these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DownDisks {
    /// The replica. It counts only while the list has this writer in the row of its own disk.
    pub writer: ReplicaId,
    /// The ids of the directories.
    pub directories: Vec<u64>,
}

/// The types of the rows of a table. Data directories have these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RowTypes {
    /// The table that holds the rows. Its name ends with the form of the values.
    pub in_store: TableName,
    /// The names of the types, and the schema if one is set.
    pub text: String,
}

/// Types by the name that the application gave to the table.
pub type TypesByTable = BTreeMap<String, RowTypes>;

/// A key of a table with its record, or `None` if it has none any more.
pub type DiskChange = (TableName, RowKey, Option<Record>);

/// What one commit writes.
#[derive(Clone, Debug)]
pub struct DiskChanges {
    /// Whether all rows on the disk are to be deleted first.
    pub replaces_all: bool,
    /// The changes in order. A key may occur more than once.
    pub rows: Vec<DiskChange>,
    /// The state of the store after the last change.
    pub checkpoint: Checkpoint,
    /// The types of all tables that have rows; `None` if the disk has them already.
    pub types: Option<TypesByTable>,
    /// All rows of the list of disks; `None` if the disk has them already.
    pub disk_list: Option<Vec<Record>>,
    /// `None` if the disk has them already.
    pub down_disks: Option<DownDisks>,
}

/// Called under the store's lock when there is something to write.
pub type DiskWaker = Arc<dyn Fn() + Send + Sync>;

/// When the log has to be committed.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::store) enum CommitDue {
    /// Nothing has changed.
    #[default]
    Never,
    /// After the commit interval: only rows of the application have changed.
    Later,
    Now,
}

/// How far the rows of the disk have been merged into the store.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::store) enum RestorePhase {
    /// Nothing is logged: the disk may hold newer rows than those that are pulled.
    #[default]
    Pulling,
    /// The disk holds rows that the store lacks, and must not be written.
    Merging,
    Done,
}

/// What the disk lacks of the list of disks.
#[derive(Default)]
pub(in crate::store) struct DiskListProgress {
    pub(in crate::store) is_changed: bool,
    /// They are written with the list.
    pub(in crate::store) down: Option<DownDisks>,
    /// Whether another member has added a disk since the last commit began.
    pub(in crate::store) has_joiner: bool,
    pub(in crate::store) is_committing_joiner: bool,
    pub(in crate::store) has_commit_failed: bool,
    pub(in crate::store) commits: u64,
}

impl DiskListProgress {
    pub(in crate::store) fn lacks_joiner(&self) -> bool {
        (self.has_joiner || self.is_committing_joiner) && !self.has_commit_failed
    }
}

/// The state of a store that has a disk.
#[derive(Default)]
pub(in crate::store) struct DiskLog {
    pub(in crate::store) rows: Vec<DiskChange>,
    pub(in crate::store) bytes: u64,
    /// The tables that have become durable, of which the disk has no row yet.
    pub(in crate::store) new_tables: Vec<Box<[u8]>>,
    pub(in crate::store) replaces_all: bool,
    /// The age of a stale file. Nothing is committed until the writer has set it aside.
    pub(in crate::store) stale_age: Option<Duration>,
    pub(in crate::store) due: CommitDue,
    pub(in crate::store) phase: RestorePhase,
    pub(in crate::store) addresses: Vec<SocketAddr>,
    pub(in crate::store) list: DiskListProgress,
    pub(in crate::store) last_checkpoint: Stamp,
    /// Set by a leave that relies on the disk: the writes whose rows are held or counted without it.
    pub(in crate::store) writes_needing_no_disk: Option<CausalContext>,
    pub(in crate::store) waker: Option<DiskWaker>,
    /// Is called instead for changes that may wait. `None` without a commit interval.
    pub(in crate::store) deferred_waker: Option<DiskWaker>,
    /// The tables of saved versions that may wait. Any other may hold a witness's copies for `wait_for_disk`.
    pub(in crate::store) deferrable_saved_tables: BTreeSet<Box<[u8]>>,
}

impl DiskLog {
    pub(in crate::store) fn push(&mut self, change: DiskChange, store: &StoreStats) {
        if self.phase == RestorePhase::Pulling {
            return;
        }
        let is_deferrable = self.deferred_waker.is_some() && self.is_deferrable(&change.0);
        if !self.replaces_all {
            self.bytes += change.2.as_ref().map_or(change.1.len(), Record::key_value_len) as u64;
            self.rows.push(change);
        }
        let is_too_long = self.rows.len() as u64 > store.live + store.tombstones + MAX_SURPLUS_ROWS;
        if is_too_long || self.bytes > store.bytes + MAX_SURPLUS_BYTES {
            self.replace_all();
        }
        if !is_deferrable || self.has_large_backlog() {
            self.mark_due();
        } else if let (CommitDue::Never, Some(wake)) = (self.due, &self.deferred_waker) {
            self.due = CommitDue::Later;
            wake();
        }
    }

    fn is_deferrable(&self, table: &TableName) -> bool {
        if table.as_str().ends_with(SAVED_TABLE_SUFFIX) {
            return application_table(table, &[]).is_some_and(|name| self.deferrable_saved_tables.contains(name));
        }
        !table.is_reserved()
    }

    fn has_large_backlog(&self) -> bool {
        self.replaces_all || self.rows.len() >= MAX_DEFERRED_ROWS || self.bytes >= MAX_DEFERRED_BYTES
    }

    pub(in crate::store) fn add_table(&mut self, name: &[u8]) {
        if self.phase != RestorePhase::Pulling {
            self.new_tables.push(name.into());
        }
    }

    pub(in crate::store) fn on_list_changed(&mut self, is_joiner: bool) {
        if self.phase == RestorePhase::Done {
            self.list.is_changed = true;
            self.list.has_joiner |= is_joiner;
            self.mark_due();
        }
    }

    pub(in crate::store) fn begin_merging(&mut self, addresses: Vec<SocketAddr>) {
        self.addresses = addresses;
        self.phase = RestorePhase::Merging;
    }

    pub(in crate::store) fn mark_restored(&mut self) {
        self.phase = RestorePhase::Done;
        self.due = CommitDue::Never;
        self.list.is_changed = true;
        self.mark_due();
    }

    pub(in crate::store) fn replace_all(&mut self) {
        (self.rows, self.bytes, self.replaces_all) = (Vec::new(), 0, true);
    }

    pub(in crate::store) fn mark_due(&mut self) {
        if std::mem::replace(&mut self.due, CommitDue::Now) != CommitDue::Now
            && let Some(wake) = &self.waker
        {
            wake();
        }
    }
}

impl fmt::Debug for DiskLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskLog").field("rows", &self.rows.len()).finish_non_exhaustive()
    }
}
