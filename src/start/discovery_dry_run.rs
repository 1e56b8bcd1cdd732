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
    /// Runs the strategies of `peers` and `discovery` for this long, and returns the last result of each. It takes no
    /// port of a node, and joins none of the nodes that it finds. Of the ports that `local` tries, it returns those
    /// that accept a connection. Cancel safe.
    ///
    /// # Errors
    ///
    /// [`StartError`], if a setting is wrong.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let config = unisono::Config { peers: vec!["10.20.0.5:4871".into()], ..Default::default() };
    /// let results = config.discover(std::time::Duration::from_secs(1)).await?;
    /// assert_eq!(results[0].found, ["10.20.0.5:4871".parse()?]);
    /// # Ok(())
    /// # }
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
            .with_cluster_name(&self.cluster)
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
