//! Writes that never pause, on a network on which some of them are always in flight. So no two digests match.

use std::time::Duration;

use tokio::task::JoinSet;
use unisono::testkit::{Delay, NetworkRule, RuleGuard, TestCluster};
use unisono::{Cluster, Lww};

pub const BUSY_TABLE: &str = "busy";

/// The writes and the delay end when this is dropped.
pub struct SteadyWrites {
    interval: Duration,
    writers: JoinSet<()>,
    _distance: RuleGuard,
}

impl SteadyWrites {
    /// Each node writes once in each round trip.
    pub fn start(cluster: &TestCluster, round_trip: Duration, nodes: &[Cluster]) -> Self {
        Self::with_interval(cluster, round_trip, round_trip, nodes)
    }

    pub fn with_interval(cluster: &TestCluster, round_trip: Duration, interval: Duration, nodes: &[Cluster]) -> Self {
        let distance = cluster.network().add(NetworkRule::delay(Delay::Fixed(round_trip / 2)));
        let mut writes = Self { interval, writers: JoinSet::new(), _distance: distance };
        for node in nodes {
            writes.add(node);
        }
        writes
    }

    pub fn add(&mut self, node: &Cluster) {
        let Ok(table) = node.table::<(u64, u32), Lww<u32>>(BUSY_TABLE) else { return };
        let node = node.clone();
        let interval = self.interval;
        self.writers.spawn(async move {
            // Nodes that write at the same moment would all be equal just before it.
            tokio::time::sleep(interval * u32::try_from(node.replica().0 % 16).unwrap() / 16).await;
            let mut count = 0;
            while node.ended().is_none() {
                // It fails until the node is ready.
                let _ = table.insert(&(node.replica().0, count % 8), &count);
                count += 1;
                tokio::time::sleep(interval).await;
            }
        });
    }
}
