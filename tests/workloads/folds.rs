//! Counters whose shares are folded. Each scenario panics if a count is wrong.

use std::panic::catch_unwind;
use std::time::Duration;

use unisono::config::Preset;
use unisono::testkit::TestCluster;
use unisono::{Cluster, Counter, Table};

use super::{LONG, SECOND};

/// Within this time, every member has had a turn to fold.
pub const UNTIL_FOLDED: Duration = Duration::from_secs(360);

pub fn passages(node: &Cluster) -> Table<u8, Counter> {
    node.table("passages").unwrap()
}

pub fn rows(node: &Cluster) -> u64 {
    node.snapshot().table("passages").map_or(0, |table| table.rows as u64)
}

/// Starts a node that has the table open. Slow timers make long waits cheap.
pub async fn start(cluster: &TestCluster, name: &str) -> Cluster {
    let node = cluster.start(name, |builder| builder.preset(Preset::Wan)).await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    passages(&node);
    cluster.settle().await.unwrap();
    node
}

/// Starts a node that adds to the counter 0 and leaves.
pub async fn add_and_leave(cluster: &TestCluster, name: &str, amount: i64) {
    let pod = start(cluster, name).await;
    passages(&pod).add(&0, amount).unwrap();
    assert!(pod.leave().await.unwrap().is_empty());
    cluster.advance(20 * SECOND).await;
}

/// Asserts that all these nodes come to this count, and keep it while its rows become this many.
pub async fn assert_count(cluster: &TestCluster, nodes: &[&Cluster], count: Option<i64>, final_rows: u64) {
    cluster.advance(30 * SECOND).await;
    let counts = || nodes.iter().map(|node| passages(node).get(&0)).collect::<Vec<_>>();
    assert_eq!(counts(), vec![count; nodes.len()], "the count is wrong");
    let mut watch = passages(nodes[0]).watch();
    cluster.advance(Duration::from_secs(3_600) + UNTIL_FOLDED).await;
    assert_eq!(counts(), vec![count; nodes.len()], "the count is wrong after an hour");
    let change = tokio::time::timeout(Duration::ZERO, watch.next()).await;
    assert!(change.is_err(), "a fold is no change: {change:?}");
    assert_eq!(nodes.iter().map(|node| rows(node)).collect::<Vec<_>>(), vec![final_rows; nodes.len()]);
}

async fn run_both_sides_fold(cluster: TestCluster) {
    let (larry, gary) = (start(&cluster, "larry").await, start(&cluster, "gary").await);
    add_and_leave(&cluster, "pod-1", 7).await;
    add_and_leave(&cluster, "pod-2", 30).await;
    assert_eq!(rows(&larry), 2);
    let split = cluster.partition(&[&["larry"], &["gary"]]);
    cluster.advance(UNTIL_FOLDED).await;
    assert_eq!((rows(&larry), rows(&gary)), (3, 3), "each side has written a fold");
    if cluster.seed() % 2 == 1 {
        larry.forget(gary.node()).await.unwrap();
        gary.forget(larry.node()).await.unwrap();
        cluster.advance(30 * SECOND).await;
        assert_eq!((rows(&larry), rows(&gary)), (1, 1), "each island has removed the shares");
    }
    split.heal();
    assert_count(&cluster, &[&larry, &gary], Some(37), 1).await;
}

async fn run_removal_beside_a_fold(cluster: TestCluster) {
    let (larry, gary) = (start(&cluster, "larry").await, start(&cluster, "gary").await);
    if cluster.seed() % 2 == 1 {
        add_and_leave(&cluster, "pod-1", 7).await;
        cluster.advance(UNTIL_FOLDED).await;
    }
    add_and_leave(&cluster, "pod-2", 30).await;
    let split = cluster.partition(&[&["larry"], &["gary"]]);
    assert!(passages(&gary).remove(&0).unwrap().is_some());
    cluster.advance(UNTIL_FOLDED).await;
    split.heal();
    assert_count(&cluster, &[&larry, &gary], None, 0).await;
}

pub(super) fn checked<F: Future>(seed: u64, scenario: fn(TestCluster) -> F) -> Result<(), String> {
    let result = catch_unwind(|| drop(TestCluster::run(seed, scenario)));
    result.map_err(|panic| panic.downcast_ref::<String>().cloned().unwrap_or_else(|| "it panicked".to_owned()))
}

/// Two sides fold the same shares; with an odd seed, as islands.
pub fn both_sides_fold(seed: u64) -> Result<(), String> {
    checked(seed, run_both_sides_fold)
}

/// One side removes a counter while the other folds it; with an odd seed, a part of it was folded before.
pub fn removal_beside_a_fold(seed: u64) -> Result<(), String> {
    checked(seed, run_removal_beside_a_fold)
}
