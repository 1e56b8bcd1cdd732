//! A thin link, and a burst of writes that fills it.

use std::time::Duration;

use unisono::testkit::{Delay, NetworkRule, RuleGuard, TestCluster};
use unisono::{Cluster, Lww, Table};

const ROW_BYTES: usize = 2_000;

pub struct ThinLink {
    pub bytes_per_second: u64,
    pub round_trip: Duration,
}

impl ThinLink {
    /// Puts a host behind this link, until the result is dropped.
    pub fn attach(&self, cluster: &TestCluster, host: &str) -> Vec<RuleGuard> {
        let host = [cluster.index(host)];
        let mut guards = Vec::new();
        for rule in
            [NetworkRule::slow_streams(self.bytes_per_second), NetworkRule::delay(Delay::Fixed(self.round_trip / 2))]
        {
            guards.push(cluster.network().add(rule.clone().to(&host)));
            guards.push(cluster.network().add(rule.from(&host)));
        }
        guards
    }
}

pub fn archive(node: &Cluster) -> Table<usize, Lww<String>> {
    node.table("archive").unwrap()
}

/// Writes about this many bytes to the archive. Returns the number of rows.
pub fn write_burst(node: &Cluster, bytes: usize) -> usize {
    let archive = archive(node);
    let text = "x".repeat(ROW_BYTES);
    for key in 0..bytes / ROW_BYTES {
        archive.insert(&key, &text).unwrap();
    }
    bytes / ROW_BYTES
}
