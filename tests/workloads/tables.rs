//! Nodes with tables, through the public interface.

use std::time::Duration;

use unisono::table::{MultiValue, Watch};
use unisono::testkit::TestCluster;
use unisono::{Cluster, Counter, Lww, Table};

/// Starts these nodes and waits until they see each other.
pub async fn nodes<const N: usize>(cluster: &TestCluster, names: [&str; N]) -> [Cluster; N] {
    let nodes = cluster.start_all(names, |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    nodes
}

pub const KEY: u8 = 0;

pub type Sums = Table<u8, Counter>;

pub type Prices = Table<u8, MultiValue<u32>>;

/// The values of a key since the last call, and its current value.
pub async fn drain_values<V>(watch: &mut Watch<u8, V>, now: Option<V>) -> Vec<V> {
    let mut seen = Vec::new();
    while let Ok(Some(change)) = tokio::time::timeout(Duration::ZERO, watch.next()).await {
        seen.push(change.unwrap().new.expect("it was never removed"));
    }
    seen.extend(now);
    seen
}

pub fn tickets(cluster: &Cluster) -> Table<u32, Lww<String>> {
    cluster.table("tickets").unwrap()
}

pub fn text(text: &str) -> String {
    text.to_owned()
}
