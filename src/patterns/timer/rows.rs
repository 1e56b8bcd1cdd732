//! The table that holds the progress of all timers.

use crdts::CvRDT;
use serde::{Deserialize, Serialize};

use super::error::{MAX_TIMERS, TimerError};
use crate::cluster::Cluster;
use crate::cluster::table::{Table, TableConfig, TableError, split_table_name_and_crdt_suffix};
use crate::engine::Status;
use crate::id::NodeId;
use crate::time::WallTime;
use crate::values::Merge;

const TIMERS_TABLE: &str = "unisono.timers";

/// Keys and values are positional, and reach disks. Another layout needs another table.
const TIMERS_SCHEMA: &str = "timers 1";

pub(super) type TimerTable = Table<TimerKey, Merge<TimerProgress>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct TimerKey {
    pub(super) role: String,
    pub(super) name: String,
    /// Set if the role has several instances, each of which ticks by itself.
    pub(super) node: Option<NodeId>,
}

impl TimerKey {
    /// The key for an instance on the node of this status. A role that was removed counts as one with `last_count`.
    pub(super) fn new(status: &Status, role: &str, name: &str, last_count: u32) -> Self {
        let count = status.role(role).map_or(last_count, |role| role.spec.count);
        Self { role: role.to_owned(), name: name.to_owned(), node: (count > 1).then(|| status.node.clone()) }
    }

    fn is_orphan(&self, status: &Status) -> bool {
        let is_gone = |node: &NodeId| status.members.binary_search_by(|member| member.node.cmp(node)).is_err();
        status.role(&self.role).is_none() || self.node.as_ref().is_some_and(is_gone)
    }
}

/// How far a timer has come. A merge keeps the earliest start and the newest finished slot. So neither a late write of
/// an old slot nor a start on a node that lacks the row hides a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct TimerProgress {
    pub(super) started: Option<WallTime>,
    pub(super) finished: Option<WallTime>,
}

impl TimerProgress {
    /// The time up to which no slot is owed.
    pub(super) fn settled_until(self) -> WallTime {
        self.finished.or(self.started).unwrap_or_default()
    }
}

impl CvRDT for TimerProgress {
    type Validation = std::convert::Infallible;

    fn validate_merge(&self, _: &Self) -> Result<(), Self::Validation> {
        Ok(())
    }

    fn merge(&mut self, other: Self) {
        self.started = self.started.into_iter().chain(other.started).min();
        self.finished = self.finished.max(other.finished);
    }
}

/// Disks store the names of the types of this table. A new name needs [`TableConfig::accept_stored_types`].
fn timer_table_config() -> TableConfig {
    TableConfig::new(TIMERS_TABLE).schema(TIMERS_SCHEMA)
}

/// Opens the table for writing. Only a node with a data directory makes it durable.
pub(super) fn open_timer_table(cluster: &Cluster) -> Result<TimerTable, TableError> {
    let has_disk = cluster.node.disk.get().is_some();
    cluster.table(if has_disk { timer_table_config().durable() } else { timer_table_config() }).map(Table::readable)
}

/// Opens the table for reading, unless the cluster has no timers.
pub(super) fn existing_timer_table(cluster: &Cluster) -> Option<TimerTable> {
    let names = cluster.node.context.store.tables();
    let exists = names.iter().any(|name| split_table_name_and_crdt_suffix(name.as_str()).0 == TIMERS_TABLE);
    exists.then(|| cluster.table(timer_table_config()).ok().map(Table::readable))?
}

/// Makes room for another timer. Rows of removed roles and of former members go only when the table is full, because
/// such a role or node may return: after a stop of all, the members declare their roles one after the other.
pub(super) fn make_room_for_timer(table: &TimerTable, status: &Status) -> Result<(), TimerError> {
    if table.len() >= MAX_TIMERS {
        for (key, _) in table.select(|key, _| key.is_orphan(status)) {
            table.remove(&key)?;
        }
    }
    if table.len() < MAX_TIMERS { Ok(()) } else { Err(TimerError::TooMany) }
}
