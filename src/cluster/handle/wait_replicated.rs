//! Waiting until other nodes hold the writes of this node.

use std::time::Duration;

use super::Cluster;
use super::engine_request::EngineRequestError;
use crate::cluster::table::WaitError;
use crate::engine::{Command, ReplicateTo, Reply};

impl Cluster {
    /// Waits until other nodes hold everything that this node wrote to replicated tables before this call. A read on
    /// those nodes then returns these writes, or newer ones.
    ///
    /// On this node itself, a write is visible as soon as it returns. Up to 1,024 such calls can be open on a node at a
    /// time; further calls wait, within their timeout, until one of these ends. Cancel safe.
    ///
    /// # Errors
    /// [`WaitError`]. The writes stay, and are still sent. With [`ReplicateTo::All`], members that go Down or are
    /// leaving are not waited for: [`WaitError::Down`] names them once all other members hold the writes.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-visible").port(0).start().await?;
    /// # cluster.wait_ready(Duration::from_secs(10)).await?;
    /// use unisono::{Lww, member::ReplicateTo};
    ///
    /// let cars = cluster.table::<String, Lww<u32>>("cars")?;
    /// cars.insert("B-AB 123", &417)?;
    /// cluster.wait_replicated(ReplicateTo::All, Duration::from_secs(5)).await?;
    /// // This node is alone, so no other node can hold it.
    /// assert!(cluster.wait_replicated(ReplicateTo::Count(1), Duration::from_millis(50)).await.is_err());
    /// # Ok(())
    /// # }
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
