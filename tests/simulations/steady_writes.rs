//! An ordinary load: what it sends, and how soon a row that is lost among its writes is repaired.

use std::time::Duration;

use unisono::config::Preset;
use unisono::testkit::{Delay, NetworkRule, TestCluster};
use unisono::{Builder, Cluster, Lww, Table};

use crate::workloads::{MS, SECOND};

async fn start_three(cluster: &TestCluster, preset: Preset) -> [Cluster; 3] {
    let set_up = move |builder: Builder| builder.preset(preset);
    let nodes = cluster.start_all(["larry", "gary", "harry"], set_up).await.unwrap();
    cluster.settle().await.unwrap();
    nodes
}

fn readings(node: &Cluster) -> Table<String, Lww<u64>> {
    node.table("readings").unwrap()
}

fn write_steadily(node: &Cluster, per_second: u32) -> tokio::task::JoinHandle<()> {
    let table = readings(node);
    let key = node.node().to_string();
    tokio::spawn(async move {
        for number in 0_u64.. {
            table.insert(&key, &number).unwrap();
            // Not in step with the timers of the nodes.
            tokio::time::sleep(SECOND / per_second + MS).await;
        }
    })
}

async fn sent_bytes(node: &Cluster) -> u64 {
    let stats = node.stats().await.unwrap();
    stats.datagram_bytes + stats.stream_bytes
}

#[test]
fn ten_writes_a_second_cost_few_digests() {
    for preset in [Preset::Local, Preset::Lan, Preset::Wan] {
        TestCluster::run(1, |cluster| async move {
            let nodes = start_three(&cluster, preset).await;
            let writer = write_steadily(&nodes[0], 10);
            cluster.advance(5 * SECOND).await;
            let mut bytes = 0;
            let mut before = 0;
            for node in &nodes {
                before += sent_bytes(node).await;
            }
            cluster.advance(30 * SECOND).await;
            for node in &nodes {
                bytes += sent_bytes(node).await;
            }
            writer.abort();
            let for_each_write_and_peer = (bytes - before) / 300 / 2;
            assert!(for_each_write_and_peer <= 300, "{preset:?}: {for_each_write_and_peer} B");
        });
    }
}

/// No later row of its author shows the loss, and another node goes on writing.
#[test]
fn a_lost_last_row_is_repaired_within_two_seconds() {
    for preset in [Preset::Lan, Preset::Wan] {
        for per_second in [2, 10, 50] {
            TestCluster::run_seeds(0..10, |cluster| async move {
                let [larry, gary, harry] = start_three(&cluster, preset).await;
                let _delay = cluster.network().add(NetworkRule::delay(Delay::Fixed(20 * MS)));
                let ending = write_steadily(&larry, per_second);
                let lasting = write_steadily(&gary, per_second);
                let took = time_to_repair_last_row(&cluster, ending, &larry, &harry).await;
                lasting.abort();
                assert!(took <= 2 * SECOND, "{preset:?}, {per_second} writes a second: {took:?}");
            });
        }
    }
}

/// In a larger cluster, it may be that no other member asks the one that has lost the row.
#[test]
fn the_last_row_of_the_only_writer_is_repaired_within_two_seconds() {
    TestCluster::run_seeds(0..20, |cluster| async move {
        let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
        let nodes = cluster.start_all(names, |builder| builder.preset(Preset::Wan)).await.unwrap();
        cluster.settle().await.unwrap();
        let ending = write_steadily(&nodes[0], 2);
        let took = time_to_repair_last_row(&cluster, ending, &nodes[0], &nodes[1]).await;
        assert!(took <= 2 * SECOND, "{took:?}");
    });
}

async fn time_to_repair_last_row(
    cluster: &TestCluster,
    writer: tokio::task::JoinHandle<()>,
    author: &Cluster,
    reader: &Cluster,
) -> Duration {
    cluster.advance(5 * SECOND + Duration::from_millis(cluster.seed() * 130)).await;
    writer.abort();
    let loss = cluster.network().add(NetworkRule::no_datagrams().to(&[cluster.index(reader.node().as_str())]));
    readings(author).insert("last", &1).unwrap();
    cluster.advance(2 * MS).await;
    drop(loss);
    let lost_at = cluster.elapsed();
    while readings(reader).get("last").is_none() && cluster.elapsed() - lost_at < 5 * SECOND {
        cluster.advance(10 * MS).await;
    }
    cluster.elapsed() - lost_at
}
