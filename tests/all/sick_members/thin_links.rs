use std::time::Duration;

use tokio::task::JoinSet;
use unisono::config::Preset;
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{Builder, Cluster};

use crate::workloads::jobs::holds_within;
use crate::workloads::sickness::{ThinLink, archive, write_burst};
use crate::workloads::{LONG, SECOND};

const ROUND_TRIP: Duration = Duration::from_millis(200);
const MODEM: ThinLink = ThinLink { bytes_per_second: 8_000, round_trip: ROUND_TRIP };
const ONE_MEGABIT: ThinLink = ThinLink { bytes_per_second: 125_000, round_trip: ROUND_TRIP };

fn distant(builder: Builder) -> Builder {
    builder.preset(Preset::Wan)
}

/// Starts a contact node with this many bytes of rows, and then a joining node. Returns the latter, and the number of
/// rows.
async fn begin_join(cluster: &TestCluster, preset: Preset, bytes: usize) -> (Cluster, usize) {
    let contact_node = cluster.start("sponsor", move |builder| builder.preset(preset)).await.unwrap();
    contact_node.wait_ready(LONG).await.unwrap();
    let rows = write_burst(&contact_node, bytes);
    (cluster.start("newcomer", move |builder| builder.preset(preset)).await.unwrap(), rows)
}

#[test]
fn a_node_joins_over_64_kilobits() {
    TestCluster::run(1, |cluster| async move {
        let (joiner, rows) = begin_join(&cluster, Preset::Wan, 400_000).await;
        let _link = MODEM.attach(&cluster, "newcomer");
        joiner.wait_ready(LONG).await.unwrap();
        assert_eq!(archive(&joiner).len(), rows);
    });
}

#[test]
fn a_node_that_leaves_during_its_initial_sync_loses_no_row() {
    TestCluster::run(1, |cluster| async move {
        let (joiner, _) = begin_join(&cluster, Preset::Wan, 400_000).await;
        let _link = MODEM.attach(&cluster, "newcomer");
        cluster.advance(Duration::from_secs(20)).await;
        assert!(!joiner.is_ready());
        assert!(joiner.leave().await.unwrap().is_empty());
    });
}

#[test]
fn a_initial_sync_goes_on_although_it_starves_the_probes() {
    TestCluster::run(1, |cluster| async move {
        let (joiner, rows) = begin_join(&cluster, Preset::Wan, 400_000).await;
        let _link = cluster.network().add(NetworkRule::congested(MODEM.bytes_per_second, 8_000));
        joiner.wait_ready(LONG).await.unwrap();
        assert_eq!(archive(&joiner).len(), rows);
        cluster.settle_within(2 * LONG).await.unwrap();
    });
}

/// Lets something happen during an initial sync. Returns when the joining node was ready, and whether it had all rows
/// then.
fn break_initial_sync(fault: impl AsyncFnOnce(&TestCluster) + 'static) -> (Duration, bool) {
    TestCluster::run(1, |cluster| async move {
        let (joiner, rows) = begin_join(&cluster, Preset::Lan, 1_500_000).await;
        let _link = ThinLink { round_trip: SECOND / 100, ..ONE_MEGABIT }.attach(&cluster, "newcomer");
        cluster.advance(SECOND).await;
        let began = cluster.elapsed();
        let ready = async {
            joiner.wait_ready(2 * LONG).await.unwrap();
            (cluster.elapsed() - began, archive(&joiner).len() == rows)
        };
        tokio::join!(ready, fault(&cluster)).0
    })
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_keeps_trying_while_its_contact_node_may_be_alive() {
    let (_, has_all_rows) = break_initial_sync(async |cluster| {
        let _dropout = cluster.partition(&[&["newcomer"]]);
        cluster.advance(30 * SECOND).await;
    });
    assert!(has_all_rows);
    let (waited, _) = break_initial_sync(async |cluster| cluster.unplug("sponsor"));
    assert!((LONG..LONG + 15 * SECOND).contains(&waited), "{waited:?}");
}

#[test]
fn a_joiner_does_not_wait_for_a_contact_node_that_has_ended() {
    let (after_crash, _) = break_initial_sync(async |cluster| cluster.crash("sponsor"));
    let (after_restart, _) = break_initial_sync(async |cluster| {
        cluster.unplug("sponsor");
        cluster.advance(2 * SECOND).await;
        cluster.restart("sponsor").await.unwrap();
    });
    assert!(after_crash.max(after_restart) < 15 * SECOND, "{after_crash:?}, {after_restart:?}");
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_burst_does_not_cross_a_thin_link_twice() {
    TestCluster::run(1, |cluster| async move {
        let [writer, _, _, slow] = cluster.start_all(["writer", "larry", "gary", "slow"], distant).await.unwrap();
        cluster.settle().await.unwrap();
        let _link = ONE_MEGABIT.attach(&cluster, "slow");
        let rows = write_burst(&writer, 2_400_000);
        assert!(holds_within(LONG, || archive(&slow).len() == rows).await);
        cluster.advance(30 * SECOND).await;
        let index = cluster.index("slow");
        let received = cluster.with_simulation(|simulation| simulation.frame_bytes_received(index));
        assert!(received < 3_600_000, "{received} bytes");
    });
}

#[test]
fn a_lost_row_does_not_wait_for_the_end_of_a_slow_pull() {
    TestCluster::run(1, |cluster| async move {
        let [writer, larry, slow] = cluster.start_all(["writer", "larry", "slow"], distant).await.unwrap();
        cluster.settle().await.unwrap();
        let _link = ONE_MEGABIT.attach(&cluster, "slow");
        let rows = write_burst(&writer, 2_400_000);
        cluster.advance(4 * SECOND).await;
        let dropout = cluster.network().add(NetworkRule::no_datagrams().to(&[cluster.index("slow")]));
        archive(&larry).insert(&rows, &String::new()).unwrap();
        cluster.advance(ROUND_TRIP).await;
        drop(dropout);
        assert!(holds_within(10 * ROUND_TRIP, || archive(&slow).get(&rows).is_some()).await);
        assert!(archive(&slow).len() < rows / 2);
    });
}

#[test]
fn callers_that_wait_for_the_tables_neither_starve_nor_flood_the_link() {
    TestCluster::run(1, |cluster| async move {
        let [larry, _] = cluster.start_all(["larry", "slow"], distant).await.unwrap();
        let _link = MODEM.attach(&cluster, "slow");
        cluster.advance(LONG).await;
        let sent_before = larry.stats().await.unwrap().datagrams_sent;
        let mut waits = JoinSet::new();
        for _ in 0..50 {
            let larry = larry.clone();
            waits.spawn(async move { larry.wait_tables(3 * ROUND_TRIP).await });
            cluster.advance(ROUND_TRIP / 2).await;
        }
        for wait in waits.join_all().await {
            wait.unwrap();
        }
        let sent = larry.stats().await.unwrap().datagrams_sent - sent_before;
        assert!(sent < 100, "{sent} datagrams in 5 s");
    });
}
