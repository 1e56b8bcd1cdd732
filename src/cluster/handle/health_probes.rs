//! The liveness and readiness probes of an orchestrator: whether to restart the process, and whether to send it work.

use std::time::Duration;

use super::Cluster;
use crate::engine::{Command, Phase};

/// How long the event loop has to answer.
const ENGINE_REPLY_TIMEOUT: Duration = Duration::from_secs(5);

impl Cluster {
    /// Whether the event loop of this node answers within 5 s: the liveness probe. Other nodes do not matter, since a
    /// restart would not bring them back. Cancel safe.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let cluster = unisono::Cluster::builder().port(0).start().await?;
    /// cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert!(cluster.is_alive().await && cluster.is_ready());
    /// cluster.leave().await?;
    /// assert!(!cluster.is_alive().await && !cluster.is_ready());
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias = "liveness_probe")]
    pub async fn is_alive(&self) -> bool {
        self.query_engine(ENGINE_REPLY_TIMEOUT, |request| Command::Stats { request }, |_| Some(())).await.is_ok()
    }

    /// Whether this node holds the tables, is not leaving and is not [unconfirmed](crate::Status::unconfirmed): the
    /// readiness probe. It needs no other node and no agreement, so that nodes never wait for each other to become
    /// ready.
    #[doc(alias = "readiness_probe")]
    pub fn is_ready(&self) -> bool {
        let status = self.status();
        matches!(status.phase, Phase::Standalone | Phase::Clustered)
            && !status.unconfirmed
            && !self.node.is_leaving.get()
    }

    /// The measurements of the engine; `None` if it does not answer.
    #[cfg(feature = "metrics-data")]
    pub(crate) async fn engine_metrics(&self) -> Option<Box<crate::engine::EngineMetrics>> {
        let engine_metrics = |reply| {
            if let crate::engine::Reply::EngineMetrics(engine_metrics) = reply { Some(engine_metrics) } else { None }
        };
        self.query_engine(ENGINE_REPLY_TIMEOUT, |request| Command::EngineMetrics { request }, engine_metrics).await.ok()
    }
}
