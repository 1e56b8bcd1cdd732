//! [`LoopbackCluster`]: real nodes for one test.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::cluster::Cluster;
use crate::configuration::{MonitorConfig, Preset};
use crate::start::{Builder, StartError};

static CLUSTERS: AtomicU64 = AtomicU64::new(0);

/// Starts real nodes on loopback that meet no other test. Use it if your application needs sockets, threads or a
/// database. A node ends when you drop its handles.
///
/// ```
/// use unisono::testkit::{LoopbackCluster, converged_state};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let nodes = LoopbackCluster::new().start_all(["larry", "gary"], |builder| builder).await?;
/// assert_eq!(converged_state(&nodes).strict().await?.members(), ["gary", "larry"]);
/// # Ok(())
/// # }
/// ```
///
/// It replaces the names, addresses, ports and discovery of your set-up. By default the nodes have the preset `lan`,
/// and do not measure the machine, so that the load of other tests moves no role.
#[derive(Debug)]
pub struct LoopbackCluster {
    /// A node keeps asking at the ports of former members, which another test may have got.
    name: String,
    addresses: Vec<SocketAddr>,
}

impl LoopbackCluster {
    /// A cluster without nodes.
    pub fn new() -> Self {
        let name = format!("test-{}-{}", std::process::id(), CLUSTERS.fetch_add(1, Ordering::Relaxed));
        Self { name, addresses: Vec::new() }
    }

    /// Starts a node, which joins the earlier ones. Returns before it has joined.
    ///
    /// # Errors
    ///
    /// As [`Builder::start`].
    pub async fn start(&mut self, name: &str, setup: impl FnOnce(Builder) -> Builder) -> Result<Cluster, StartError> {
        let builder = setup(Cluster::builder().preset(Preset::Lan).monitor(MonitorConfig::OFF));
        let node = builder.name(&self.name).node(name).only_on_loopback(&self.addresses).start().await?;
        self.addresses.push(node.address());
        Ok(node)
    }

    /// Starts a node for each of these names with the same set-up.
    ///
    /// # Errors
    ///
    /// As [`Builder::start`].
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
