//! Tries the discovery of a configuration, without a node.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};

use super::entropy::StartupRandomSeeds;
use super::error::StartError;
use crate::configuration::Config;
use crate::discovery::{DiscoveryStatus, StrategyContext, StrategyStatus, own_address};
use crate::driver::{DiscoveryTasks, run_discovery_strategies};

const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

impl Config {
    /// Runs the discovery strategies in `peers` and `discovery` for `span`, without starting a node, and returns each
    /// strategy's latest result.
    ///
    /// This dry run binds no node port, and joins none of the nodes that it finds. For the `local` strategy, the result
    /// lists only the ports that accept a connection.
    ///
    /// # Errors
    ///
    /// Returns a [`StartError`] if a setting is invalid, or if the operating system provides no random bytes.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future stops the strategies.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// # let seed = cluster.address();
    /// let config = unisono::Config { peers: vec![seed.to_string()], ..Default::default() };
    /// let results = config.discover(std::time::Duration::from_secs(1)).await?;
    /// assert_eq!(results[0].found, [seed]);
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn discover(&self, span: Duration) -> Result<Vec<StrategyStatus>, StartError> {
        let (settings, notes) = (self.to_validated()?, DiscoveryStatus::default());
        let ((sender, mut found), (_alone, is_alone)) = (mpsc::channel(1), watch::channel(true));
        // Nodes ignore beacons with this address.
        let is_v4 = settings.nets.to_vec().iter().any(|net| net.addr().is_ipv4());
        let own: IpAddr = if is_v4 { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let context =
            StrategyContext::new((own, 0).into(), sender, is_alone).with_port_and_status(self.own_port, notes.clone());
        let context = context
            .with_cluster_name(self.name_or_unnamed())
            .with_keys(StartupRandomSeeds::new()?.replica, settings.keys.clone());
        let (finders, next) = DiscoveryTasks::new(notes);
        finders.replace_strategies(self.strategies()?);
        let results = async {
            let _ = tokio::time::timeout(span, async { while found.recv().await.is_some() {} }).await;
            finders.statuses()
        };
        let mut results = tokio::select! {
            results = results => results,
            () = run_discovery_strategies(next, context) => finders.statuses(),
        };
        let host = settings
            .bind_config(self)
            .bind
            .map_or_else(|| own_address(&settings.nets, None), |bind| bind.resolve(&settings.nets));
        for strategy in &mut results {
            strategy.found = without_closed_local_ports(&strategy.found, host.clone().unwrap_or(own)).await;
        }
        Ok(results)
    }
}

/// `local` names ports at the own address, which is unspecified in a dry run.
async fn without_closed_local_ports(found: &[SocketAddr], host: IpAddr) -> Vec<SocketAddr> {
    let mut kept = Vec::new();
    for address in found {
        let local = SocketAddr::new(host, address.port());
        if !address.ip().is_unspecified() {
            kept.push(*address);
        } else if let Ok(Ok(_)) = tokio::time::timeout(LOCAL_CONNECT_TIMEOUT, TcpStream::connect(local)).await {
            kept.push(local);
        }
    }
    kept
}
