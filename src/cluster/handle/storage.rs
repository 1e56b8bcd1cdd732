//! The data directory of a node: waiting for its disk, and its state.

use std::time::Duration;

use super::Cluster;
use crate::cluster::table::WaitError;
use crate::engine::{Blocker, Command};
use crate::persistence::{DiskRound, FlushError, StorageStatus};

/// # Durable storage
impl Cluster {
    /// Waits until all of this node's earlier writes to [durable](crate::TableConfig::durable) tables are on its disk.
    ///
    /// The wait also covers the rows that this node has already received from other nodes, and role changes.
    ///
    /// It takes about one disk sync, which concurrent calls share. Other nodes write the rows to their own disks as
    /// they receive them; to survive the loss of this disk, also call [`wait_replicated`](Self::wait_replicated).
    ///
    /// # Errors
    ///
    /// - [`WaitError::NoDataDir`] if this node has no data directory.
    /// - [`WaitError::Storage`] while the disk is failing. The writes stay in memory, and reach the disk once it
    ///   recovers.
    /// - [`WaitError::Timeout`] if the timeout expires, or [`WaitError::Stopped`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: cancelling it does not undo the writes.
    #[doc(alias("flush", "fsync", "sync"))]
    pub async fn wait_durable(&self, timeout: Duration) -> Result<(), WaitError> {
        let (disk, context) = (self.node.disk.get().ok_or(WaitError::NoDataDir)?, &self.node.context);
        // The engine may not have come to that yet, if the node has become ready just now.
        context.store.write_durable_declarations(context.now());
        match tokio::time::timeout(timeout, disk.flush()).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(FlushError::Failed(why))) => Err(WaitError::Storage { why }),
            Ok(Err(FlushError::Closed)) => Err(WaitError::Stopped { why: context.node_end_reason() }),
            Err(_) => Err(WaitError::Timeout { after: timeout, blocker: Blocker::Disk }),
        }
    }

    /// Returns the status of this node's data directory, or `None` if the node has no data directory.
    ///
    /// # Panics
    ///
    /// Panics if called inside a table's `update` closure or index function, on a node that has a data directory.
    pub fn storage(&self) -> Option<StorageStatus> {
        let store = &self.node.context.store;
        Some(self.node.disk.get()?.status(store.disk_backlog() + store.unsent().disk_backlog()))
    }

    /// The round of the disk that takes all writes so far; `None` without a disk. See [`Self::begin_awaited_round`].
    pub(crate) fn await_next_round(&self) -> Option<DiskRound> {
        Some(self.node.disk.get()?.await_next_round())
    }

    pub(crate) fn begin_awaited_round(&self) {
        if let Some(disk) = self.node.disk.get() {
            disk.begin_awaited_round();
        }
    }

    /// Waits for the round, if there is one, however often commits fail. Returns `false` if the node ends before.
    pub(crate) async fn wait_for_round(&self, round: Option<DiskRound>) -> bool {
        let Some((disk, round)) = self.node.disk.get().zip(round) else { return true };
        disk.wait_for_round(round).await
    }

    /// Tells the engine whether the disk works for saved entities or servers that wait for it.
    pub(crate) async fn set_disk_health(&self, entity: &str, works: bool) {
        let command = |request| Command::SetDiskHealth { request, entity: entity.to_owned(), works };
        // An error means that the node is gone.
        let _ = self.query_engine(Duration::MAX, command, Some).await;
    }
}
