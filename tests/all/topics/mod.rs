//! Topics, on simulated networks.

mod delivery;
mod losses;
mod oracle;
mod room;

use std::time::Duration;

use serde::de::DeserializeOwned;
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::topic::{Missed, Subscription, Topic, TopicError};
use unisono::{Builder, Cluster};

use crate::workloads::{LONG, SECOND};

const MILLISECOND: Duration = Duration::from_millis(1);

async fn start_three(cluster: &TestCluster, setup: impl Fn(Builder) -> Builder + 'static) -> [Cluster; 3] {
    let nodes = cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap();
    cluster.settle().await.unwrap();
    nodes
}

fn numbers(node: &Cluster) -> Topic<u32> {
    node.topic("numbers").unwrap()
}

/// A subscription that is in force.
async fn subscribed<T: DeserializeOwned>(topic: &Topic<T>) -> Subscription<T> {
    let subscription = topic.subscribe().unwrap();
    subscription.ready(LONG).await.unwrap();
    subscription
}

/// All that arrives, until nothing does for five seconds.
async fn drain<T: DeserializeOwned>(subscription: &mut Subscription<T>) -> Vec<Result<T, Missed>> {
    let mut items = Vec::new();
    while let Ok(Some(item)) = tokio::time::timeout(5 * SECOND, subscription.next()).await {
        items.push(item);
    }
    items
}

fn all_ok(numbers: std::ops::Range<u32>) -> Vec<Result<u32, Missed>> {
    numbers.map(Ok).collect()
}

async fn metric(node: &Cluster, name: &str) -> f64 {
    node.metrics().await.unwrap().get(name, &[]).unwrap()
}
