//! What waits for the commit interval, and what does not.

use std::time::Duration;

use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Lww, RoleSpec, TableConfig};

use crate::workloads::durable::{settings, start, with_disk};
use crate::workloads::saved::site::with_gate;
use crate::workloads::saved::{Ledger, Order, ledger, spec};
use crate::workloads::{LONG, SECOND};

/// Long enough for a commit that does not wait for the interval.
const MOMENT: Duration = Duration::from_millis(20);

fn with_interval(builder: Builder) -> Builder {
    with_disk(builder).commit_interval(SECOND)
}

async fn start_at_rest(cluster: &TestCluster) -> Cluster {
    let node = with_gate(with_interval(cluster.builder("a"))).start().await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    settings(&node).insert(&0, &0).unwrap();
    cluster.advance(3 * SECOND).await;
    node
}

fn backlog(node: &Cluster) -> u64 {
    node.storage().unwrap().backlog
}

#[test]
fn steady_writes_share_one_commit_a_second_and_a_power_cut_loses_at_most_that() {
    TestCluster::run(1, |cluster| async move {
        let node = start_at_rest(&cluster).await;
        let before = node.storage().unwrap().commits;
        for key in 1..=175 {
            settings(&node).insert(&key, &key).unwrap();
            cluster.advance(MOMENT).await;
            assert!(node.storage().unwrap().lag < MOMENT);
        }
        assert_eq!(node.storage().unwrap().commits - before, 4);
        cluster.unplug("a");
        let kept = settings(&start(&cluster, "a").await).len();
        assert!((126..176).contains(&kept), "{kept}");
    });
}

#[test]
fn waiting_callers_system_rows_and_a_leave_do_not_wait() {
    TestCluster::run(1, |cluster| async move {
        let node = start_at_rest(&cluster).await;
        settings(&node).insert(&1, &1).unwrap();
        node.wait_durable(MOMENT).await.unwrap();

        settings(&node).insert(&2, &2).unwrap();
        cluster.advance(MOMENT).await;
        assert_eq!(backlog(&node), 1);
        node.add_role(RoleSpec::new("second").kind("gate")).await.unwrap();
        cluster.advance(MOMENT).await;
        assert_eq!(backlog(&node), 0);

        settings(&node).insert(&3, &3).unwrap();
        tokio::time::timeout(SECOND / 2, node.leave()).await.unwrap().unwrap();
        assert_eq!(settings(&start(&cluster, "a").await).len(), 4);
    });
}

#[test]
fn a_large_backlog_does_not_wait() {
    for (rows, bytes, waiting) in [(1_023, 1, 1_023), (1_024, 1, 0), (8, 60_000, 8), (9, 60_000, 0)] {
        TestCluster::run(1, |cluster| async move {
            let node = start_at_rest(&cluster).await;
            let bulk = node.table::<u32, Lww<String>>(TableConfig::new("bulk").durable()).unwrap();
            bulk.insert(&0, &String::new()).unwrap();
            cluster.advance(3 * SECOND).await;
            node.wait_durable(MOMENT).await.unwrap();
            bulk.insert_many((0..rows).map(|key| (key, "x".repeat(bytes)))).unwrap();
            cluster.advance(MOMENT).await;
            assert_eq!(backlog(&node), waiting);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn copies_wait_only_on_nodes_that_know_that_their_type_may() {
    for waits_for_disk in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let spec = if waits_for_disk { spec().wait_for_disk() } else { spec() };
            let host = move |builder| with_interval(builder).saved_entity::<Ledger>(spec.clone());
            let [a, b] = cluster.start_all(["a", "b"], host).await.unwrap();
            let witness = cluster.start("witness", with_interval).await.unwrap();
            cluster.settle().await.unwrap();
            ledger(&a, 1).call(Order::Deposit(1)).await.unwrap();
            cluster.advance(3 * SECOND).await;
            // The first one begins the interval.
            for deposit in [2, 3] {
                ledger(&a, 1).call(Order::Deposit(deposit)).await.unwrap();
                cluster.advance(MOMENT).await;
            }
            assert_eq!([&a, &b, &witness].map(|node| backlog(node) == 0), [waits_for_disk, waits_for_disk, true]);
        });
    }
}

#[test]
fn a_longer_interval_is_refused() {
    TestCluster::run(1, |cluster| async move {
        let error = with_disk(cluster.builder("a")).commit_interval(2 * SECOND).start().await.unwrap_err();
        assert!(error.to_string().contains("storage.commit_interval"), "{error}");
    });
}
