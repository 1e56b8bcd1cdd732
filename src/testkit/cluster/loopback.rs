//! [`LoopbackCluster`]: real nodes for one test.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::cluster::Cluster;
use crate::configuration::{MonitorConfig, Preset};
use crate::start::{Builder, StartError};

static CLUSTERS: AtomicU64 = AtomicU64::new(0);

/// Starts real nodes on the loopback interface, isolated from other tests. Use it if your application needs sockets,
/// threads or a database. A node stops when you drop its handles.
///
/// `LoopbackCluster` overrides the names, addresses, ports and discovery settings in your `setup`. By default, the
/// nodes use the `lan` preset and do not measure the machine's load, so that other tests cannot cause roles to move.
///
/// # Examples
///
/// ```
/// use unisono::testkit::{LoopbackCluster, converged_state};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let nodes = LoopbackCluster::new().start_all(["larry", "gary"], |builder| builder).await?;
/// assert_eq!(converged_state(&nodes).await?.members(), ["gary", "larry"]);
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct LoopbackCluster {
    /// A node keeps asking at the ports of former members, which another test may have got.
    name: String,
    addresses: Vec<SocketAddr>,
}

impl LoopbackCluster {
    /// Creates a cluster with no nodes.
    pub fn new() -> Self {
        let name = format!("test-{}-{}", std::process::id(), CLUSTERS.fetch_add(1, Ordering::Relaxed));
        Self { name, addresses: Vec::new() }
    }

    /// Starts a node that joins the previously started nodes. Returns before the node has joined.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Builder::start`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the node is not left running.
    pub async fn start(&mut self, name: &str, setup: impl FnOnce(Builder) -> Builder) -> Result<Cluster, StartError> {
        let builder =
            setup(Cluster::builder().preset(Preset::Lan).monitor(MonitorConfig::OFF).with_calls_as_defaults());
        let node = builder.name(&self.name).node(name).only_on_loopback(&self.addresses).start().await?;
        self.addresses.push(node.address());
        Ok(node)
    }

    /// Starts one node per name, all with the same `setup`.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Builder::start`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the nodes that it has already started are dropped, and stop.
    pub async fn start_all<const N: usize>(
        &mut self,
        names: [&str; N],
        setup: impl Fn(Builder) -> Builder,
    ) -> Result<[Cluster; N], StartError> {
        let mut nodes = Vec::new();
        for name in names {
            nodes.push(self.start(name, &setup).await?);
        }
        Ok(std::array::from_fn(|place| nodes[place].clone()))
    }
}

impl Default for LoopbackCluster {
    fn default() -> Self {
        Self::new()
    }
}
