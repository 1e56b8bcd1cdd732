//! What an operator can change and measure while a node runs.

use std::time::Duration;

use super::Cluster;
use super::error::OperateError;
use crate::configuration::{Preset, TimingConfig};
use crate::discovery::{Strategy, StrategyStatus};
use crate::engine::{Command, EngineStats, Reply, RequestId};
use crate::id::NodeId;

/// # Traffic and discovery status
impl Cluster {
    /// Returns counters of the traffic that this node has sent, dropped and rejected since it started.
    ///
    /// The counters exclude UDP and TCP headers, and discovery datagrams. To measure a period, subtract the results of
    /// two calls. In an idle cluster of any size, each node sends about 1 kB per second.
    ///
    /// # Errors
    ///
    /// Returns [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let before = cluster.stats().await?;
    /// // ... the work to measure ...
    /// let after = cluster.stats().await?;
    /// let sent = after.datagram_bytes + after.stream_bytes - before.datagram_bytes - before.stream_bytes;
    /// assert!(sent < 100_000, "{sent} bytes");
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn stats(&self) -> Result<EngineStats, OperateError> {
        let stats = |reply| if let Reply::Stats(stats) = reply { Some(*stats) } else { None };
        let asked = self.query_engine(Duration::MAX, |request| Command::Stats { request }, stats).await;
        asked.map_err(|_| OperateError::Gone(self.node.context.node_end_reason()))
    }

    /// Returns the status of each of this node's discovery strategies, except discovery by UDP broadcast.
    ///
    /// A status has the strategy's latest results, its error, and the time of its next lookup. The list is empty once
    /// the node leaves.
    pub fn discovery(&self) -> Vec<StrategyStatus> {
        self.node.discovery_tasks.statuses()
    }
}

/// # Changing settings at run time
impl Cluster {
    /// Replaces all of this node's discovery strategies, including those that it was started with.
    ///
    /// Broadcast discovery is unaffected. Members stay in the cluster even if the strategy that found them is removed.
    ///
    /// # Examples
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

    /// Changes this node's protocol timeouts and intervals to those of `preset`, with the overrides in `timing`.
    ///
    /// Timers that are already running (for a probe, a suspicion or the next anti-entropy round) keep their old
    /// durations.
    ///
    /// Each node has its own timing, but all nodes should use the same values: when a member is suspected of having
    /// failed, the suspecting node's timeout applies.
    ///
    /// # Errors
    ///
    /// - [`OperateError::Config`] if the values are inconsistent. The timing is then unchanged.
    /// - [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the new timing may or may not take effect.
    ///
    /// # Examples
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
}

/// # Node maintenance
impl Cluster {
    /// Cordons this node, so that new work goes to other nodes. Use it while the node warms up or awaits maintenance.
    ///
    /// The node keeps its roles, but gets new roles, entity shards and [load-balanced requests](crate::load) only if no
    /// other node can take them. Calls to its role instances, its job workers, and roles that run on every node are
    /// unaffected. To move its roles away, call [`leave`](Self::leave).
    ///
    /// Other members learn of the cordon shortly after this returns. A cordon does not survive a restart; to start
    /// cordoned, use [`Builder::cordoned`](crate::Builder::cordoned).
    ///
    /// # Errors
    ///
    /// Returns [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the node may or may not be cordoned.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// cluster.cordon().await?;
    /// assert!(cluster.members()[0].is_cordoned());
    /// cluster.uncordon().await?;
    /// assert!(!cluster.members()[0].is_cordoned());
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("unschedulable", "maintenance"))]
    pub async fn cordon(&self) -> Result<(), OperateError> {
        self.run_admin_command(|request| Command::SetCordoned { request, cordoned: true }).await
    }

    /// Lifts this node's [cordon](Self::cordon), so that rebalancing gives the node its share of the roles again.
    ///
    /// # Errors
    ///
    /// Returns [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the node may or may not still be cordoned.
    pub async fn uncordon(&self) -> Result<(), OperateError> {
        self.run_admin_command(|request| Command::SetCordoned { request, cordoned: false }).await
    }

    /// Evicts a Down member that is permanently gone, so that the cluster stops retaining tombstones for it.
    ///
    /// Without this call, the cluster evicts the member after [`evict_after`](TimingConfig::evict_after). But even
    /// after that time, the minority side of a network partition still includes the member when it computes the quorum
    /// for [`Majority`](crate::role::PartitionPolicy::Majority), until you call this method. Make sure that the member
    /// has really stopped: if it is still running behind a partition, both sides may then run the same role.
    ///
    /// After a full-cluster restart, this call also stops the [wait for the member to rejoin with its
    /// data](crate::storage#restart-a-whole-cluster), even if this node is not ready yet.
    ///
    /// If the evicted member does rejoin, it loses no data, but removed rows may reappear.
    ///
    /// A node that restarts from its data directory under a new name needs no such call. The old name loses its vote
    /// once the reachable voters are a majority of all voters, including the old name. From then on it only delays the
    /// collection of removed rows. If two live members have held copies of one directory at the same time, such as
    /// hosts that booted from one image, both keep their votes.
    ///
    /// # Errors
    ///
    /// - [`OperateError::Denied`] if this node knows no such member or disk, or if the member is not Down.
    /// - [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the member may or may not be evicted.
    ///
    /// # Examples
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
