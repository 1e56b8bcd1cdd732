//! Repairs of rows whose dots are known, while other rows are in flight all the time.

use unisono::testkit::{Delay, NetworkRule, TestCluster};
use unisono::{Cluster, Lww};

use crate::workloads::{MS, SECOND};

async fn write_steadily(node: Cluster) {
    let cars = node.table::<u32, Lww<u32>>("cars").unwrap();
    for count in 0..u32::MAX {
        cars.insert(&0, &count).unwrap();
        tokio::time::sleep(10 * MS).await;
    }
}

/// The contact node has deleted the owner rows of that member, and still knows their dots.
#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_sees_a_readmitted_member() {
    TestCluster::run(1, |cluster| async move {
        let [contact_node, evicted] = cluster.start_all(["sponsor", "evicted"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let split = cluster.partition(&[&["evicted"]]);
        cluster.advance(5 * SECOND).await;
        contact_node.forget(evicted.node()).await.unwrap();

        let _distance = cluster.network().add(NetworkRule::delay(Delay::Fixed(10 * MS)));
        let no_repair = cluster.network().add(NetworkRule::streams_unanswered().to(&[cluster.index("evicted")]));
        split.heal();
        cluster.advance(5 * SECOND).await;
        let joiner = cluster.start("newcomer", |builder| builder).await.unwrap();
        joiner.wait_ready(10 * SECOND).await.unwrap();
        tokio::spawn(write_steadily(joiner.clone()));
        no_repair.heal();

        cluster.advance(10 * SECOND).await;
        for node in [contact_node, evicted, joiner] {
            let status = node.status();
            let view = status.members.iter().filter(|member| member.in_view);
            assert!(status.agreed && view.count() == 3, "{status:#?}");
        }
    });
}

#[cfg(feature = "storage")]
#[cfg(feature = "slow-tests")]
#[test]
fn an_old_disk_that_started_apart_loses_its_removed_row() {
    use crate::workloads::durable::{assert_row_is_removed, remove_a_row_that_an_old_disk_has, start};

    TestCluster::run(1, |cluster| async move {
        remove_a_row_that_an_old_disk_has(&cluster).await;
        let split = cluster.partition(&[&["old"], &["new"]]);
        let nodes = [start(&cluster, "old").await, start(&cluster, "new").await];
        let _distance = cluster.network().add(NetworkRule::delay(Delay::Fixed(10 * MS)));
        for node in &nodes {
            tokio::spawn(write_steadily(node.clone()));
        }
        split.heal();
        cluster.advance(5 * SECOND).await;
        for node in &nodes {
            assert_row_is_removed(node);
        }
    });
}
