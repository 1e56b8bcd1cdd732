//! Each claim of the page of recipes, with the code that the page shows.

mod cache;
mod leader_election;
mod rate_limiter;

use unisono::Cluster;
use unisono::testkit::TestCluster;

async fn three_nodes(cluster: &TestCluster) -> [Cluster; 3] {
    let nodes = cluster.start_all(["a", "b", "c"], |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    nodes
}
