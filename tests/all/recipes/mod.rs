//! Each claim of the page of recipes, with the code that the page shows.

mod cache;
mod client_pool;
mod connection_registry;
mod leader_election;
mod rate_limiter;
mod sessions;

use unisono::testkit::{NodeOptions, Skew, TestCluster};
use unisono::{Builder, Cluster};

use crate::workloads::SECOND;

/// How the three nodes of a test are set up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Hosts {
    Default,
    /// All have disks, `b` runs the last release, and the clocks of `a` and `c` are an hour off.
    Mixed,
}

impl Hosts {
    async fn start(self, cluster: &TestCluster) -> [Cluster; 3] {
        self.start_with(cluster, |builder| builder).await
    }

    async fn start_with(
        self,
        cluster: &TestCluster,
        setup: impl Fn(Builder) -> Builder + Clone + 'static,
    ) -> [Cluster; 3] {
        let is_mixed = self == Self::Mixed;
        if is_mixed {
            cluster.set_engine_options("b", NodeOptions::named("b").last_release());
        }
        let setup = move |builder: Builder| setup(if is_mixed { builder.data_dir("/data") } else { builder });
        let nodes = cluster.start_all(["a", "b", "c"], setup).await.unwrap();
        if is_mixed {
            cluster.set_skew("a", Skew::ahead(3_600 * SECOND));
            cluster.set_skew("c", Skew::behind(3_600 * SECOND));
        }
        cluster.settle().await.unwrap();
        nodes
    }
}

/// The quick tests run only on default hosts.
fn run_on_all_hosts(test: impl AsyncFn(TestCluster, Hosts)) {
    TestCluster::run(1, |cluster| test(cluster, Hosts::Default));
    if cfg!(feature = "slow-tests") {
        TestCluster::run(2, |cluster| test(cluster, Hosts::Mixed));
    }
}
