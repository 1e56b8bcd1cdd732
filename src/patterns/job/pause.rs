//! [`PausedQueues`]: the table with a row for each queue that is paused.

use crate::cluster::handle::Cluster;
use crate::cluster::table::{Table, TableConfig, TableError, WriteError};
use crate::values::Lww;
use crate::values::entity_state::pending_effects::PAUSED_QUEUES_TABLE;

pub(super) struct PausedQueues(Table<String, Lww<bool>>);

impl PausedQueues {
    pub(super) fn open(cluster: &Cluster, is_durable: bool) -> Result<Self, TableError> {
        let config = TableConfig::new(PAUSED_QUEUES_TABLE);
        Ok(Self(cluster.table(if is_durable { config.durable() } else { config })?.readable()))
    }

    pub(super) fn contains(&self, queue: &str) -> bool {
        self.0.get(queue) == Some(true)
    }

    /// A resume writes a row too, so that it wins over a pause that has not arrived here.
    pub(super) fn set(&self, queue: &str, is_paused: bool) -> Result<(), WriteError> {
        self.0.insert(queue, &is_paused)
    }
}
