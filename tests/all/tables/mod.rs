//! Tables as applications use them: whole nodes on virtual time, through the public interface.

mod atomic_writes;
mod counter_removals;
mod counters;
mod early_reads;
mod elements;
mod expired_rows;
mod keys;
mod operations;
mod panicking_types;
mod panics;
mod rows;
mod schemas;
mod slots;
mod subscriptions;
mod traffic;
mod upgrades;
mod values;
mod wait_replicated;
mod watches;

use std::time::Duration;

use unisono::Cluster;
use unisono::testkit::TestCluster;

use crate::workloads::LONG;
use crate::workloads::tables::nodes;

/// Crashes and restarts a node. Returns when all members are known to have the rows of its former process.
async fn restarted(cluster: &TestCluster, name: &str) -> Cluster {
    cluster.crash(name);
    cluster.advance(Duration::from_secs(3)).await;
    let node = cluster.restart(name).await.unwrap();
    cluster.assert_converged().await;
    cluster.advance(Duration::from_secs(5)).await;
    node
}
