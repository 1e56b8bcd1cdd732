//! A disk returns with a share of a durable counter that no member has seen. The counter was removed meanwhile.

use std::io::Cursor;
use std::time::Duration;

use unisono::config::Preset;
use unisono::testkit::TestCluster;
use unisono::{Cluster, Counter, Table, TableConfig};

use crate::workloads::backups::export;
use crate::workloads::durable::{forget_disk, start, with_disk_alone};
use crate::workloads::folds::{self, UNTIL_FOLDED, rows};
use crate::workloads::returning_disks::run_on;
use crate::workloads::wrong_clocks::DAY;
use crate::workloads::{LONG, SECOND};

const SEEN: i64 = 7;
const UNSEEN: i64 = 30;

fn passages(node: &Cluster) -> Table<u32, Counter> {
    node.table(TableConfig::new("passages").durable()).unwrap()
}

async fn leave_a_share_behind(cluster: &TestCluster, stop: fn(&TestCluster, &str)) -> Cluster {
    leave_a_share_with_ttl_behind(cluster, stop, None).await
}

/// Leaves `new` running. `old` has made two additions, and `stop` has ended it before the second one was sent.
async fn leave_a_share_with_ttl_behind(
    cluster: &TestCluster,
    stop: fn(&TestCluster, &str),
    ttl: Option<Duration>,
) -> Cluster {
    let (new, old) = (start(cluster, "new").await, start(cluster, "old").await);
    passages(&new);
    ttl.map_or_else(|| passages(&old).add(&0, SEEN), |ttl| passages(&old).add_for(&0, SEEN, ttl)).unwrap();
    cluster.advance(3 * SECOND).await;
    let split = cluster.partition(&[&["old"], &["new"]]);
    passages(&old).add(&0, UNSEEN).unwrap();
    old.wait_durable(LONG).await.unwrap();
    stop(cluster, "old");
    // The addition is not sent again.
    cluster.advance(SECOND / 10).await;
    split.heal();
    new
}

/// `old` founds an island, so that its disk is not quarantined. Returns the count after the merge.
async fn merge_as_island(cluster: &TestCluster) -> Option<i64> {
    let split = cluster.partition(&[&["old"], &["new"]]);
    let old = cluster.start("old", |builder| with_disk_alone(builder).preset(Preset::Wan)).await.unwrap();
    old.wait_ready(LONG).await.unwrap();
    assert_eq!(passages(&old).get(&0), Some(SEEN + UNSEEN));
    split.heal();
    cluster.advance(LONG).await;
    cluster.assert_converged().await;
    assert_eq!(passages(&old).get(&0), passages(&cluster.node("new")).get(&0));
    passages(&old).get(&0)
}

async fn remove_and_forget(cluster: &TestCluster, new: &Cluster) {
    assert_eq!(passages(new).remove(&0), Ok(Some(SEEN)));
    cluster.advance(20 * SECOND).await;
    forget_disk(new, "old").await;
    cluster.advance(20 * SECOND).await;
}

#[test]
fn a_stale_island_brings_no_removed_amount_back() {
    for stop in [TestCluster::unplug, TestCluster::crash] {
        for until_removal in [Duration::ZERO, 10 * SECOND] {
            TestCluster::run(1, move |cluster| async move {
                let new = leave_a_share_behind(&cluster, stop).await;
                cluster.advance(until_removal).await;
                remove_and_forget(&cluster, &new).await;
                run_on(&cluster, "new", 11 * DAY).await;
                assert_eq!(merge_as_island(&cluster).await, Some(UNSEEN), "removed after {until_removal:?}");
            });
        }
    }
}

#[test]
fn a_removal_after_the_eviction_outlasts_the_grace_and_its_remover() {
    TestCluster::run(1, |cluster| async move {
        let new = leave_a_share_behind(&cluster, TestCluster::unplug).await;
        cluster.advance(10 * SECOND).await;
        forget_disk(&new, "old").await;
        assert_eq!(passages(&new).remove(&0), Ok(Some(SEEN)));
        new.wait_durable(LONG).await.unwrap();
        cluster.crash("new");
        passages(&start(&cluster, "new").await);
        run_on(&cluster, "new", 11 * DAY).await;
        assert_eq!(merge_as_island(&cluster).await, Some(UNSEEN));
    });
}

#[test]
fn a_later_removal_keeps_what_the_first_one_saw() {
    TestCluster::run(1, |cluster| async move {
        let new = leave_a_share_behind(&cluster, TestCluster::unplug).await;
        remove_and_forget(&cluster, &new).await;
        run_on(&cluster, "new", 11 * DAY).await;
        passages(&new).add(&0, 100).unwrap();
        assert_eq!(passages(&new).remove(&0), Ok(Some(100)));
        assert_eq!(merge_as_island(&cluster).await, Some(UNSEEN));
    });
}

#[test]
fn the_disk_of_an_ended_author_brings_no_removed_amount_back() {
    for until_removal in [10 * SECOND, 2 * UNTIL_FOLDED] {
        TestCluster::run(1, move |cluster| async move {
            let new = leave_a_share_behind(&cluster, TestCluster::crash).await;
            cluster.advance(10 * SECOND).await;
            forget_disk(&new, "old").await;
            cluster.advance(until_removal).await;
            assert_eq!(passages(&new).remove(&0), Ok(Some(SEEN)));
            cluster.advance(20 * SECOND).await;
            let old = start(&cluster, "old").await;
            cluster.assert_converged().await;
            assert_eq!([&new, &old].map(|node| passages(node).get(&0)), [Some(UNSEEN); 2], "{until_removal:?}");
            cluster.advance(2 * UNTIL_FOLDED).await;
            assert_eq!([&new, &old].map(|node| passages(node).get(&0)), [Some(UNSEEN); 2], "after the next fold");
        });
    }
}

#[test]
fn only_a_record_of_an_absent_author_outlasts_the_grace_and_it_ends_after_a_year() {
    TestCluster::run(1, |cluster| async move {
        let new = leave_a_share_behind(&cluster, TestCluster::unplug).await;
        let present = start(&cluster, "present").await;
        passages(&present).add(&1, 1).unwrap();
        cluster.advance(10 * SECOND).await;
        assert_eq!(passages(&new).remove(&1), Ok(Some(1)));
        remove_and_forget(&cluster, &new).await;
        present.leave().await.unwrap();
        cluster.advance(20 * SECOND).await;
        assert_eq!(rows(&new), 2);
        run_on(&cluster, "new", 11 * DAY).await;
        assert_eq!(rows(&new), 1);
        run_on(&cluster, "new", 355 * DAY).await;
        assert_eq!(rows(&new), 0);
    });
}

#[test]
fn a_share_with_a_ttl_keeps_its_record_until_it_expires() {
    for is_evicted in [false, true] {
        TestCluster::run(1, move |cluster| async move {
            let new = leave_a_share_with_ttl_behind(&cluster, TestCluster::crash, Some(DAY)).await;
            assert_eq!(passages(&new).remove(&0), Ok(Some(SEEN)));
            cluster.advance(10 * SECOND).await;
            if is_evicted {
                forget_disk(&new, "old").await;
                cluster.advance(20 * SECOND).await;
            }
            let old = start(&cluster, "old").await;
            cluster.advance(LONG).await;
            let joiner = start(&cluster, "joiner").await;
            let counts = [&new, &old, &joiner].map(|node| passages(node).get(&0));
            assert_eq!(counts, [Some(UNSEEN); 3], "evicted: {is_evicted}");
            old.leave().await.unwrap();
            joiner.leave().await.unwrap();
            run_on(&cluster, "new", DAY).await;
            assert_eq!(rows(&new), 0);
        });
    }
}

#[test]
fn so_does_a_share_in_memory_whose_author_has_left() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        folds::passages(&larry);
        folds::passages(&gary).add_for(&0, SEEN, DAY).unwrap();
        cluster.advance(3 * SECOND).await;
        folds::passages(&gary).add_for(&0, UNSEEN, DAY).unwrap();
        assert_eq!(folds::passages(&larry).remove(&0), Ok(Some(SEEN)));
        gary.leave().await.unwrap();
        cluster.advance(LONG).await;
        let joiner = cluster.start("joiner", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!([&larry, &joiner].map(|node| folds::passages(node).get(&0)), [Some(UNSEEN); 2]);
    });
}

#[test]
fn records_of_absent_authors_leave_the_whole_quota_to_counters() {
    TestCluster::run(1, |cluster| async move {
        let limited =
            |node: &Cluster| node.table::<u32, Counter>(TableConfig::new("passages").durable().quota(4_000)).unwrap();
        let new = start(&cluster, "new").await;
        limited(&new);
        let mut fitted = Vec::new();
        for round in 0..4 {
            let old = start(&cluster, "old").await;
            fitted.push((1_000 * round..).take_while(|key| limited(&old).add(key, 1).is_ok()).count());
            cluster.advance(3 * SECOND).await;
            cluster.unplug("old");
            cluster.advance(10 * SECOND).await;
            limited(&new).clear().unwrap();
            forget_disk(&new, "old").await;
            run_on(&cluster, "new", 11 * DAY).await;
        }
        // A few bytes of the last record are beyond the quota.
        assert!(fitted[0] > 50 && fitted.iter().all(|count| count + 5 >= fitted[0]), "{fitted:?}");
    });
}

#[test]
fn the_authors_of_an_imported_counter_are_not_absent() {
    TestCluster::run(1, |cluster| async move {
        let old = start(&cluster, "old").await;
        passages(&old).add(&0, SEEN).unwrap();
        let backup = export(&old).await;
        old.leave().await.unwrap();
        let new = start(&cluster, "new").await;
        passages(&new);
        new.import(Cursor::new(backup)).await.unwrap();
        assert_eq!(passages(&new).remove(&0), Ok(Some(SEEN)));
        cluster.advance(20 * SECOND).await;
        run_on(&cluster, "new", 11 * DAY).await;
        assert_eq!(rows(&new), 0);
    });
}

#[test]
fn a_full_table_of_counters_with_a_ttl_has_room_again_after_a_clear() {
    let config = TableConfig::new("passages").quota(4_000);
    for config in [config.clone().durable(), config] {
        TestCluster::run(1, move |cluster| async move {
            let fill = |node: &Cluster| {
                let table = node.table::<u32, Counter>(config.clone()).unwrap();
                (0..).take_while(|key| table.add_for(key, 1, DAY).is_ok()).count()
            };
            let (new, old) = (start(&cluster, "new").await, start(&cluster, "old").await);
            let first = fill(&old);
            cluster.advance(3 * SECOND).await;
            cluster.unplug("old");
            cluster.advance(10 * SECOND).await;
            forget_disk(&new, "old").await;
            new.table::<u32, Counter>(config.clone()).unwrap().clear().unwrap();
            cluster.advance(LONG).await;
            let second = fill(&new);
            assert!(first > 50 && second + 5 >= first, "{first} counters, and then {second}");
        });
    }
}
