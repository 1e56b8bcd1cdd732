//! The other nodes of this host.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Lookup, LookupResult, StrategyContext};

/// A discovery strategy that finds other nodes on this host without broadcast.
///
/// The strategy probes the ports above the cluster port, because a node without a configured port listens on the first
/// free one of those.
///
/// # Examples
///
/// ```
/// use unisono::discovery::Local;
/// use unisono::{Cluster, Config};
///
/// let builder = Cluster::builder().broadcast(false).discovery(Local::new(Config::DEFAULT_PORT));
/// ```
#[derive(Clone, Debug)]
pub struct Local {
    cluster_port: u16,
}

impl Local {
    /// How many ports above the cluster port are probed. A node on a higher port can only be found by another strategy.
    pub const PORTS: u16 = 32;

    /// Creates a strategy that probes the ports above this [cluster port](crate::Config::port).
    pub fn new(cluster_port: u16) -> Self {
        Self { cluster_port }
    }
}

impl Lookup for Local {
    fn kind(&self) -> &str {
        "local"
    }

    fn interval(&self) -> Duration {
        Duration::from_secs(8)
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        let ports = (1..=Self::PORTS).filter_map(|after| self.cluster_port.checked_add(after));
        let addresses = ports.map(|port| SocketAddr::new(context.own().ip(), port)).collect();
        Box::pin(std::future::ready(Ok(addresses)))
    }
}
