//! What an operator can change and measure while a node runs.

use std::time::Duration;

use super::Cluster;
use super::error::OperateError;
use crate::configuration::{Preset, TimingConfig};
use crate::discovery::{Strategy, StrategyStatus};
use crate::engine::{Command, EngineStats, Reply, RequestId};
use crate::id::NodeId;

impl Cluster {
    /// Sets the timers of this node from now on: those of the preset, with the changes in `timing`. Waits that are
    /// under way (a probe, a suspicion, a pause between digests) end by the old timers.
    ///
    /// Every node has its own timers, but all should have the same: a suspect has as long to answer as its accuser
    /// allows.
    ///
    /// # Errors
    ///
    /// [`OperateError::Config`] if the timers do not work together; then nothing is changed. [`OperateError::Gone`].
    /// Not cancel safe: afterwards the timers may or may not be set.
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster) -> Result<(), unisono::error::OperateError> {
    /// use std::time::Duration;
    /// use unisono::config::{Preset, TimingConfig};
    ///
    /// // Backups slow the network down tonight.
    /// let patient = TimingConfig { suspicion: Some(Duration::from_secs(5)), ..TimingConfig::default() };
    /// cluster.set_timing(Preset::Lan, &patient).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_timing(&self, preset: Preset, timing: &TimingConfig) -> Result<(), OperateError> {
        let timing = Box::new(timing.apply_to_preset(preset.timing())?);
        self.run_admin_command(|request| Command::SetTiming { request, timing }).await
    }

    /// Replaces the discovery strategies of this node, including those that it was started with. Broadcast stays as it
    /// is. No member leaves because the strategy that found it is gone.
    ///
    /// ```no_run
    /// # fn f(cluster: unisono::Cluster) -> Result<(), Box<dyn std::error::Error>> {
    /// use unisono::config::Settings;
    ///
    /// // The file was edited.
    /// cluster.set_discovery(Settings::from_toml_file("unisono.toml")?.config.strategies()?);
    /// # Ok(())
    /// # }
    /// ```
    pub fn set_discovery(&self, strategies: impl IntoIterator<Item = Box<dyn Strategy>>) {
        self.node.discovery_tasks.replace_strategies(strategies.into_iter().collect());
    }

    /// The status of each discovery strategy of this node, except broadcast: what it found last, why it fails, and when
    /// it looks again. Empty once the node leaves.
    pub fn discovery(&self) -> Vec<StrategyStatus> {
        self.node.discovery_tasks.statuses()
    }

    /// Forgets a node that is Down and will not come back, so that no tombstones are kept for it any more. Without this
    /// call, the cluster forgets it after [`evict_after`](TimingConfig::evict_after).
    ///
    /// A side without a majority keeps counting such a node for [`Majority`](crate::role::PartitionPolicy::Majority)
    /// after that time, until this call. Be sure that the node has ended: if it runs behind a split, both sides may
    /// then run the role.
    ///
    /// It also ends the [wait for the node's disk](crate::guide#avoiding-divergent-histories), even on a node that is
    /// not ready yet.
    ///
    /// If the node comes back after all, it loses nothing, but it may bring removed rows back.
    ///
    /// # Errors
    ///
    /// [`OperateError::Denied`] if this node knows no such member or disk, or if that node is not Down.
    /// [`OperateError::Gone`]. Not cancel safe: afterwards the node may or may not be forgotten.
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster) -> Result<(), Box<dyn std::error::Error>> {
    /// cluster.forget(&"gary-10.0.0.7".parse()?).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias("evict", "remove_member"))]
    pub async fn forget(&self, node: &NodeId) -> Result<(), OperateError> {
        let node = node.clone();
        self.run_admin_command(|request| Command::Evict { request, node }).await
    }

    /// Cordons this node, for example while it warms up or awaits maintenance.
    ///
    /// The node keeps its roles, but gets new roles, shards and [allocations](crate::load) only if no other node can
    /// take them. Calls to its instances, its job workers and roles on every node continue. To move its roles away,
    /// [leave](Self::leave). Placement obeys a cordon once all members in the view run release 0.1.6 or later.
    ///
    /// Other members learn of the cordon shortly after this returns. It ends with the process; to start cordoned, use
    /// [`Builder::cordoned`](crate::Builder::cordoned).
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-cordon").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.cordon().await?;
    /// assert!(cluster.members()[0].is_cordoned());
    /// cluster.uncordon().await?;
    /// # assert!(!cluster.members()[0].is_cordoned());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// [`OperateError::Gone`]. Not cancel safe: afterwards the node may or may not be cordoned.
    #[doc(alias("unschedulable", "maintenance"))]
    pub async fn cordon(&self) -> Result<(), OperateError> {
        self.run_admin_command(|request| Command::SetCordoned { request, cordoned: true }).await
    }

    /// Ends a [cordon](Self::cordon), so that rebalancing gives this node its share of the roles again.
    ///
    /// # Errors
    ///
    /// [`OperateError::Gone`]. Not cancel safe: afterwards the node may or may not be cordoned.
    pub async fn uncordon(&self) -> Result<(), OperateError> {
        self.run_admin_command(|request| Command::SetCordoned { request, cordoned: false }).await
    }

    /// What this node has sent, dropped and refused since its start, without the headers of UDP and TCP and the
    /// datagrams of discovery. To measure a period, take the difference of two calls. A quiet cluster sends about
    /// 1 kB a second from each node, whatever its size.
    ///
    /// # Errors
    ///
    /// [`OperateError::Gone`]. Cancel safe.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-stats").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let before = cluster.stats().await?;
    /// // ... something that is not to cost too much ...
    /// let after = cluster.stats().await?;
    /// let sent = after.datagram_bytes + after.stream_bytes - before.datagram_bytes - before.stream_bytes;
    /// assert!(sent < 100_000, "{sent} bytes");
    /// # Ok(())
    /// # }
    /// ```
    pub async fn stats(&self) -> Result<EngineStats, OperateError> {
        let stats = |reply| if let Reply::Stats(stats) = reply { Some(*stats) } else { None };
        let asked = self.query_engine(Duration::MAX, |request| Command::Stats { request }, stats).await;
        asked.map_err(|_| OperateError::Gone(self.node.context.node_end_reason()))
    }

    async fn run_admin_command(&self, command: impl FnOnce(RequestId) -> Command) -> Result<(), OperateError> {
        let answer = |reply| match reply {
            Reply::Done => Some(Ok(())),
            Reply::Denied(why) => Some(Err(OperateError::Denied(why))),
            _ => None,
        };
        let asked = self.query_engine(Duration::MAX, command, answer).await;
        asked.unwrap_or_else(|_| Err(OperateError::Gone(self.node.context.node_end_reason())))
    }
}
