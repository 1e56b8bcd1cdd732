//! The data directory of a node: waiting for its disk, and its state.

use std::time::Duration;

use super::Cluster;
use crate::cluster::table::WaitError;
use crate::engine::{Blocker, Command};
use crate::persistence::{FlushError, StorageStatus};

impl Cluster {
    /// Waits until everything that this node wrote to [durable](crate::TableConfig::durable) tables before this call is
    /// on its disk. So is everything that it had received from other nodes, and the roles that were changed.
    ///
    /// This takes about one sync of the disk. Concurrent calls share it. Other nodes write the rows to their own disks
    /// as they receive them; see [`wait_replicated`](Self::wait_replicated) to outlast the loss of this disk. Cancel
    /// safe.
    ///
    /// # Errors
    /// [`WaitError::NoDataDir`], [`WaitError::Storage`] while the disk fails, and others. The writes stay in memory, and
    /// reach the disk when it works again.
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

    /// The state of this node's data directory; `None` if it has none.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function, on a node that has a data directory.
    pub fn storage(&self) -> Option<StorageStatus> {
        let store = &self.node.context.store;
        Some(self.node.disk.get()?.status(store.disk_backlog() + store.unsent().disk_backlog()))
    }

    /// Tells the engine whether the disk works for a type of saved entities that waits for it.
    pub(crate) async fn set_disk_health(&self, entity: &str, works: bool) {
        let command = |request| Command::SetDiskHealth { request, entity: entity.to_owned(), works };
        // An error means that the node is gone.
        let _ = self.query_engine(Duration::MAX, command, Some).await;
    }
}
