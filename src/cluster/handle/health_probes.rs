//! The liveness and readiness probes of an orchestrator: whether to restart the process, and whether to send it work.

use std::time::Duration;

use super::Cluster;
use crate::engine::{Command, Phase};

/// How long the event loop has to answer.
const ENGINE_REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// # Health probes
impl Cluster {
    /// Returns `true` if this node's event loop responds within 5 s. Use it as a liveness probe.
    ///
    /// The result does not depend on other nodes, because restarting this node would not fix them.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// assert!(cluster.is_alive().await && cluster.is_ready());
    /// cluster.leave().await?;
    /// assert!(!cluster.is_alive().await && !cluster.is_ready());
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "liveness_probe")]
    pub async fn is_alive(&self) -> bool {
        self.query_engine(ENGINE_REPLY_TIMEOUT, |request| Command::Stats { request }, |_| Some(())).await.is_ok()
    }

    /// Returns `true` if this node has finished its initial sync or bootstrapped a cluster, and is not leaving. Use it
    /// as a readiness probe.
    ///
    /// Returns `false` while [incomplete discovery may be hiding an existing cluster](crate::Status::unconfirmed).
    ///
    /// Readiness does not require convergence. A node waits for other nodes only if it finds no running cluster: for
    /// [`min_nodes`](crate::config::FoundingConfig::min_nodes), and for a
    /// [quorum of the disks](crate::storage#restart-a-whole-cluster).
    #[doc(alias = "readiness_probe")]
    pub fn is_ready(&self) -> bool {
        let status = self.status();
        matches!(status.phase, Phase::Standalone | Phase::Clustered)
            && !status.unconfirmed
            && !self.node.is_leaving.get()
            && self.node.context.tables.refused_types().is_none()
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
