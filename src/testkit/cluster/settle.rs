//! Waits until the nodes of a test cluster have converged.

use std::time::Duration;

use super::TestCluster;
use super::node_snapshot::{NodeSnapshot, convergence_blockers};
use super::wait_limit::{WaitLimit, are_roles_moving};
use crate::util::text::Escaped;

/// The error of [`TestCluster::settle`]: the nodes did not converge in time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("seed {seed}: not settled after {within:?} of virtual time: {}", lags.join("; "))]
#[non_exhaustive]
#[doc(alias = "NotConverged")]
pub struct Unsettled {
    /// The seed that reproduces the run.
    pub seed: u64,
    /// How long the test waited.
    pub within: Duration,
    /// Descriptions of what still prevented convergence when the wait timed out.
    pub lags: Vec<String>,
}

/// Interval between two checks.
const SETTLE_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl TestCluster {
    /// The timeout of [`TestCluster::settle`].
    ///
    /// It is longer than a cluster needs to declare an unreachable host Down, or to merge after a partition. The
    /// timeout is extended while slow-starting roles keep moving.
    pub const TIMEOUT: Duration = Duration::from_secs(120);

    /// Waits until all mutually reachable nodes have converged. Returns the virtual time that the wait took.
    ///
    /// Nodes have converged when they see exactly each other and hold equal tables, and no role task is starting or
    /// stopping. Each side of a partition converges separately. Paused and stopped nodes are ignored.
    ///
    /// **This method succeeds even if tasks have panicked or role instances are missing**, and only prints those
    /// problems. Roles may still be rebalanced afterwards. [`TestCluster::converged_state`] fails on such problems, and
    /// waits for rebalancing.
    ///
    /// The check compares all nodes at one instant, whereas [`Cluster::converged`](crate::Cluster::converged) reports
    /// what one node knows. The check cannot succeed while the application keeps writing.
    ///
    /// # Errors
    ///
    /// Returns [`Unsettled`] after [`TestCluster::TIMEOUT`], with the lagging nodes and the reasons.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only observes the nodes.
    #[doc(alias = "wait_for_convergence")]
    pub async fn settle(&self) -> Result<Duration, Unsettled> {
        self.wait_until_settled(WaitLimit::extensible(Self::TIMEOUT)).await
    }

    /// Waits for convergence like [`TestCluster::settle`], but with the given timeout.
    ///
    /// # Errors
    ///
    /// Returns [`Unsettled`] if the nodes do not converge in time.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only observes the nodes.
    pub async fn settle_within(&self, within: Duration) -> Result<Duration, Unsettled> {
        self.wait_until_settled(WaitLimit::fixed(within)).await
    }

    #[expect(clippy::print_stderr, reason = "the output of the test")]
    fn print_problems(&self, groups: &[Vec<NodeSnapshot>]) {
        self.shared.with_state(|stage| {
            let nodes: Vec<_> = groups.iter().flatten().map(|snapshot| snapshot.node.clone()).collect();
            let mut problems = stage.health.panics(&nodes);
            for node in groups.iter().filter_map(|group| group.first()) {
                problems.extend(stage.health.missing_instances(&node.status));
            }
            let problems = problems.into_iter().map(|problem| problem.description);
            for problem in problems.filter(|problem| stage.printed.insert(problem.clone())) {
                eprintln!("unisono: the cluster has settled, but: {}", Escaped(problem));
            }
        });
    }

    async fn wait_until_settled(&self, mut limit: WaitLimit) -> Result<Duration, Unsettled> {
        let begin = tokio::time::Instant::now();
        loop {
            // Let the latest actions of the test reach the nodes first.
            tokio::task::yield_now().await;
            let groups = self.shared.with_state(|stage| stage.connected_components(stage.snapshot_nodes()));
            let lags: Vec<String> = groups.iter().flat_map(|group| convergence_blockers(group)).collect();
            let took = begin.elapsed();
            if lags.is_empty() {
                self.print_problems(&groups);
                return Ok(took);
            }
            if took >= limit.timeout() {
                let health = self.shared.with_state(|stage| stage.health.clone());
                let has_progress = groups.iter().flatten().any(|snapshot| are_roles_moving(&snapshot.node, &health));
                if !has_progress || !limit.extend() {
                    return Err(Unsettled { seed: self.seed(), within: limit.timeout(), lags });
                }
            }
            tokio::time::sleep(SETTLE_POLL_INTERVAL.min(limit.timeout().saturating_sub(took))).await;
        }
    }
}
