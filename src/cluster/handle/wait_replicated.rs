//! Waiting until other nodes hold the writes of this node.

use std::time::Duration;

use super::Cluster;
use super::engine_request::EngineRequestError;
use crate::cluster::table::WaitError;
use crate::engine::{Command, ReplicateTo, Reply};

/// # Waiting for replication
impl Cluster {
    /// Waits until the nodes selected by `who` hold all of this node's earlier writes to replicated tables.
    ///
    /// A read on those nodes then returns these writes, or newer ones. On this node, a write is visible as soon as it
    /// returns.
    ///
    /// Up to 1,024 such calls can be pending on a node at a time. Further calls wait for a free slot, within their
    /// timeout.
    ///
    /// # Errors
    ///
    /// - [`WaitError::Timeout`] if the timeout expires. The writes are not rolled back, and replication continues.
    /// - [`WaitError::Down`] if, with [`ReplicateTo::All`], members went Down or are leaving. The call does not wait
    ///   for those members, and reports them once all other members hold the writes.
    /// - [`WaitError::Stopped`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: the writes are still replicated.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    /// use unisono::{Lww, member::ReplicateTo};
    ///
    /// let cars = cluster.table::<String, Lww<u32>>("cars")?;
    /// cars.insert("B-AB 123", &417)?;
    /// cluster.wait_replicated(ReplicateTo::All, Duration::from_secs(5)).await?;
    /// // This node is alone, so no other node can hold the row.
    /// assert!(cluster.wait_replicated(ReplicateTo::Count(1), Duration::from_millis(50)).await.is_err());
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn wait_replicated(&self, who: ReplicateTo, timeout: Duration) -> Result<(), WaitError> {
        let until = self.node.context.store.contiguous_seq(self.replica());
        let command = |request| Command::WaitReplicated { request, until, who };
        let replicated = |reply| if let Reply::ReplicateTo { gone } = reply { Some(gone) } else { None };
        match self.query_engine(timeout, command, replicated).await {
            Ok(gone) if gone.is_empty() => Ok(()),
            Ok(nodes) => Err(WaitError::Down { nodes }),
            Err(EngineRequestError::Gone) => Err(WaitError::Stopped { why: self.node.context.node_end_reason() }),
            Err(EngineRequestError::Timeout { blocker }) => Err(WaitError::Timeout { after: timeout, blocker }),
        }
    }
}
