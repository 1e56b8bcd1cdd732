//! How often members try the address of a process that has exited, and what that leaves for Down members.

use unisono::Builder;
use unisono::testkit::{NetworkRule, TestCluster};

use crate::workloads::SECOND;

fn set_up(builder: Builder) -> Builder {
    builder
}

/// The number of announcements that all nodes send in this many seconds.
async fn announcements_within(cluster: &TestCluster, seconds: u32) -> u64 {
    cluster.with_simulation(unisono::testkit::Simulation::account);
    cluster.advance(seconds * SECOND).await;
    let sent = cluster.with_simulation(unisono::testkit::Simulation::take_account);
    sent.get("membership: announce").map_or(0, |(count, _)| *count)
}

#[test]
fn the_address_of_a_member_that_left_is_tried_with_backoff_until_a_node_is_there_again() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], set_up).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.network().add(NetworkRule::no_broadcast()).keep();
        gary.leave().await.unwrap();
        // After 1, 2, 4, 8, 16 and 32 s, and then every 30 s.
        assert_eq!(announcements_within(&cluster, 50).await, 6);
        assert_eq!(announcements_within(&cluster, 60).await, 2);
        cluster.restart("gary").await.unwrap();
        larry
            .wait_until(|status| status.members.iter().filter(|it| it.in_view).count() == 2, 35 * SECOND)
            .await
            .unwrap();
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_former_address_of_a_node_that_restarted_on_another_host_is_tried_with_backoff() {
    TestCluster::run(1, |cluster| async move {
        cluster.start_all(["larry", "gary"], set_up).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.unplug("gary");
        cluster.advance(10 * SECOND).await;
        assert_eq!(announcements_within(&cluster, 10).await, 10, "a Down member is tried every second");
        cluster.start_on("elsewhere", "gary", set_up).await.unwrap();
        cluster.advance(40 * SECOND).await;
        // The two live members also announce themselves to each other.
        let sent = announcements_within(&cluster, 30).await;
        assert!(sent <= 4, "{sent}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn members_that_left_do_not_delay_the_end_of_a_partition() {
    TestCluster::run(1, |cluster| async move {
        let [larry, _gary] = cluster.start_all(["larry", "gary"], set_up).await.unwrap();
        for number in 0..20 {
            let visitor = cluster.start(&format!("visitor-{number}"), set_up).await.unwrap();
            cluster.settle().await.unwrap();
            visitor.leave().await.unwrap();
        }
        cluster.network().add(NetworkRule::no_broadcast()).keep();
        for _ in 0..5 {
            let cut = cluster.network().cut(&[cluster.index("larry")], &[cluster.index("gary")]);
            cluster.advance(10 * SECOND).await;
            cut.heal();
            larry
                .wait_until(|status| status.members.iter().filter(|it| it.in_view).count() == 2, 2 * SECOND)
                .await
                .unwrap();
            cluster.settle().await.unwrap();
        }
    });
}

#[cfg(feature = "storage")]
#[test]
fn restarting_nodes_that_lose_each_other_before_they_have_a_cluster_meet_again() {
    use crate::workloads::durable::{flush_and_unplug, with_disk};

    TestCluster::run(1, |cluster| async move {
        cluster.start_all(["larry", "gary"], with_disk).await.unwrap();
        cluster.advance(10 * SECOND).await;
        flush_and_unplug(&cluster, &["larry", "gary"]).await;
        cluster.network().add(NetworkRule::no_broadcast()).keep();
        // Without streams, they see each other, and neither is admitted.
        let no_streams = cluster.network().add(NetworkRule::no_streams());
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_disk).await.unwrap();
        cluster.advance(3 * SECOND).await;
        assert_eq!(larry.status().members.len(), 2);
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        drop(no_streams);
        cluster.advance(20 * SECOND).await;
        split.heal();
        for node in [larry, gary] {
            node.wait_ready(10 * SECOND).await.unwrap();
        }
    });
}
