//! The other nodes of this host.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Lookup, LookupResult, StrategyContext};

/// Finds other nodes of this host without broadcast.
///
/// It tries the ports after the cluster port, because a node without a configured port takes the first free one there.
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
    /// The number of ports after the cluster port that are tried. Only other strategies find a node on a later port.
    pub const PORTS: u16 = 32;

    /// Finds the nodes at the ports after this [cluster port](crate::Config::port).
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
