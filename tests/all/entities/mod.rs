//! Entities by key, on simulated networks.

#[cfg(feature = "storage")]
mod alarms;
mod bounds;
mod casts;
mod isolation;
mod lifecycle;
mod moves;
mod removal;
mod reports;
#[cfg(feature = "storage")]
mod round_trips;
#[cfg(feature = "storage")]
mod saved_faults;
#[cfg(feature = "slow-tests")]
mod saved_states;
#[cfg(feature = "storage")]
mod saved_uses;
#[cfg(feature = "storage")]
mod transfers;
mod watches;

use std::time::Duration;

use tokio::task::JoinSet;
use unisono::Cluster;
use unisono::entity::EntitySpec;
use unisono::error::MessageError;
use unisono::testkit::TestCluster;

use crate::workloads::SECOND;
use crate::workloads::entities::{Count, Counters, Step, counter, spec};

/// A node that hosts all entities, and one that only calls them.
async fn host_and_caller(cluster: &TestCluster, counters: &Counters, spec: EntitySpec) -> [Cluster; 2] {
    let host = cluster.start("host", counters.setup(spec)).await.unwrap();
    let caller = cluster.start("caller", |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    [host, caller]
}

/// Sends these calls without waiting in between, and returns the answers in the same order.
async fn call_together(node: &Cluster, calls: impl IntoIterator<Item = (u32, Step)>) -> Vec<Result<u64, MessageError>> {
    let mut tasks = JoinSet::new();
    for (place, (key, step)) in calls.into_iter().enumerate() {
        let entity = counter(node, key);
        tasks.spawn(async move { (place, entity.call(step).await) });
    }
    let mut answers = tasks.join_all().await;
    answers.sort_by_key(|(place, _)| *place);
    answers.into_iter().map(|(_, answer)| answer).collect()
}

async fn metric(node: &Cluster, name: &str) -> f64 {
    node.metrics().await.unwrap().get(name, &["count"]).unwrap()
}
