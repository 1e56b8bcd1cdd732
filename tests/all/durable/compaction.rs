//! A data file that is mostly free shrinks by itself, beside commits, bad disks and power cuts.

use std::collections::BTreeMap;
use std::time::Duration;

use unisono::internal::testkit::Rng;
use unisono::storage::SetAsideReason;
use unisono::testkit::{DiskFault, TestCluster};
use unisono::{Cluster, Lww, Table, TableConfig};

use crate::workloads::durable::{flush_and_unplug, is_compacting, leave_file_mostly_free, start};
use crate::workloads::{LONG, SECOND, sample};

/// They take about 2 MB, and so several steps of a compaction.
const ROWS: u32 = 200;
const MAX_COMPACT_BYTES: u64 = 6 << 20;
const TICK: Duration = Duration::from_micros(500);

type Rounds = BTreeMap<u32, u32>;

fn texts(node: &Cluster) -> Table<u32, Lww<(u32, String)>> {
    node.table(TableConfig::new("texts").durable()).unwrap()
}

fn write(node: &Cluster, key: u32, round: u32) {
    texts(node).insert(&key, &(round, "x".repeat(10_000))).unwrap();
}

fn rounds(node: &Cluster) -> Rounds {
    texts(node).iter().map(|(key, (round, _))| (key, round)).collect()
}

fn file_bytes(node: &Cluster) -> u64 {
    node.storage().unwrap().file_bytes
}

/// Returns when a compaction has begun.
async fn start_compacting_node(cluster: &TestCluster) -> Cluster {
    let node = start(cluster, "n1").await;
    for key in 0..ROWS {
        write(&node, key, 0);
    }
    leave_file_mostly_free(&node, 200, 0).await;
    assert!(file_bytes(&node) > 2 * MAX_COMPACT_BYTES);
    for _ in 0..10_000 {
        if is_compacting(cluster, "n1") {
            return node;
        }
        cluster.advance(TICK).await;
    }
    panic!("no compaction begins");
}

/// Changes one row, and adds and removes others, before and behind the rows that are copied already.
fn change_rows(node: &Cluster, rng: &mut Rng, round: u32) {
    let mut key = || u32::try_from(rng.below(2 * ROWS as usize)).unwrap();
    write(node, key(), round);
    write(node, key(), round);
    texts(node).remove(&key()).unwrap();
}

#[cfg(feature = "slow-tests")]
#[test]
fn commits_go_on_while_the_file_shrinks_and_are_in_the_new_file() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        let node = start_compacting_node(&cluster).await;
        let mut rng = Rng::new(cluster.seed());
        let mut round = 0;
        while is_compacting(&cluster, "n1") {
            round += 1;
            change_rows(&node, &mut rng, round);
            node.wait_durable(LONG).await.unwrap();
        }
        assert!(round >= 2, "a commit has waited for the whole compaction");
        assert!(file_bytes(&node) < MAX_COMPACT_BYTES, "{}", file_bytes(&node));
        change_rows(&node, &mut rng, round + 1);
        let expected = rounds(&node);
        flush_and_unplug(&cluster, &["n1"]).await;
        let node = start(&cluster, "n1").await;
        assert_eq!(node.storage().unwrap().set_aside, None);
        assert_eq!(rounds(&node), expected);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_power_cut_in_a_compaction_loses_no_commit_and_the_file_shrinks_after_the_restart() {
    let mut interrupted = 0;
    for seed in 0..12 {
        interrupted += TestCluster::run(seed, |cluster| async move {
            let node = start_compacting_node(&cluster).await;
            let mut rng = Rng::new(seed);
            for round in 0..u32::try_from(seed % 6).unwrap() {
                change_rows(&node, &mut rng, round);
                node.wait_durable(LONG).await.unwrap();
            }
            let expected = rounds(&node);
            cluster.unplug_during_commit("n1").await;
            let is_interrupted = is_compacting(&cluster, "n1");
            let node = start(&cluster, "n1").await;
            assert_eq!(node.storage().unwrap().set_aside, None);
            assert_eq!(rounds(&node), expected);
            cluster.advance(SECOND).await;
            assert!(file_bytes(&node) < MAX_COMPACT_BYTES && !is_compacting(&cluster, "n1"));
            u32::from(is_interrupted)
        });
    }
    assert!((1..12).contains(&interrupted), "{interrupted} of 12 cuts were within a compaction");
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_compaction_on_a_bad_disk_fails_no_caller_leaves_no_file_and_is_tried_again() {
    for fault in [DiskFault::Full, DiskFault::Failing, DiskFault::FailingRename] {
        TestCluster::run(1, |cluster| async move {
            let node = start_compacting_node(&cluster).await;
            cluster.disk("n1").set_fault(fault);
            cluster.advance(SECOND).await;
            assert!(!is_compacting(&cluster, "n1") && file_bytes(&node) > MAX_COMPACT_BYTES);
            cluster.disk("n1").repair();
            write(&node, 0, 1);
            node.wait_durable(LONG).await.unwrap();
            cluster.advance(61 * SECOND).await;
            assert!(file_bytes(&node) < MAX_COMPACT_BYTES);
            assert_eq!(node.storage().unwrap().failures, 0);
            let expected = rounds(&node);
            cluster.unplug("n1");
            assert_eq!(rounds(&start(&cluster, "n1").await), expected);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_pause_doubles_while_compactions_fail_and_commits_go_on() {
    TestCluster::run(1, |cluster| async move {
        let node = start_compacting_node(&cluster).await;
        cluster.disk("n1").set_fault(DiskFault::FailingRename);
        // The attempts after 0 s and 60 s fail, and the next is after 180 s.
        cluster.advance(70 * SECOND).await;
        write(&node, 0, 1);
        node.wait_durable(LONG).await.unwrap();
        cluster.disk("n1").repair();
        cluster.advance(105 * SECOND).await;
        assert!(file_bytes(&node) > MAX_COMPACT_BYTES);
        cluster.advance(10 * SECOND).await;
        assert!(file_bytes(&node) < MAX_COMPACT_BYTES);
        cluster.unplug("n1");
        assert_eq!(rounds(&start(&cluster, "n1").await)[&0], 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_commit_of_more_than_four_mebibytes_ends_a_compaction() {
    for (rows, goes_on) in [(400, true), (450, false)] {
        TestCluster::run(1, |cluster| async move {
            let node = start_compacting_node(&cluster).await;
            for key in ROWS..ROWS + rows {
                write(&node, key, 1);
            }
            node.wait_durable(LONG).await.unwrap();
            assert_eq!(is_compacting(&cluster, "n1"), goes_on, "{rows} rows");
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_failed_commit_and_a_leave_end_a_compaction() {
    TestCluster::run(1, |cluster| async move {
        let node = start_compacting_node(&cluster).await;
        cluster.disk("n1").set_fault(DiskFault::Failing);
        write(&node, 0, 1);
        assert!(node.wait_durable(LONG).await.is_err());
        assert!(!is_compacting(&cluster, "n1"));
        cluster.disk("n1").repair();
        cluster.advance(59 * SECOND).await;
        assert!(file_bytes(&node) > MAX_COMPACT_BYTES, "the next attempt has not waited");
        while !is_compacting(&cluster, "n1") {
            cluster.advance(TICK).await;
        }
        node.leave().await.unwrap();
        assert!(!is_compacting(&cluster, "n1"));
        assert_eq!(rounds(&start(&cluster, "n1").await)[&0], 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn large_commits_postpone_a_compaction() {
    TestCluster::run(1, |cluster| async move {
        let node = start_compacting_node(&cluster).await;
        let numbers = node.table::<u32, Lww<u32>>(TableConfig::new("numbers").durable()).unwrap();
        for round in 0..3 {
            numbers.insert_many((0..5_000).map(|key| (key, round))).unwrap();
            node.wait_durable(LONG).await.unwrap();
            cluster.advance(SECOND / 2).await;
            assert!(!is_compacting(&cluster, "n1") && file_bytes(&node) > MAX_COMPACT_BYTES);
        }
        cluster.advance(SECOND).await;
        assert!(file_bytes(&node) < MAX_COMPACT_BYTES);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_copy_that_fills_the_disk_gives_way_to_a_commit() {
    TestCluster::run(1, |cluster| async move {
        let node = start_compacting_node(&cluster).await;
        cluster.disk("n1").set_fault(DiskFault::FilledByCopy);
        write(&node, 0, 1);
        node.wait_durable(LONG).await.unwrap();
        assert!(!is_compacting(&cluster, "n1"));
        assert_eq!(node.storage().unwrap().failures, 0);
        cluster.unplug("n1");
        cluster.disk("n1").repair();
        assert_eq!(rounds(&start(&cluster, "n1").await)[&0], 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn rows_that_fill_half_a_page_are_not_copied_again_and_again() {
    TestCluster::run(1, |cluster| async move {
        let node = start(&cluster, "n1").await;
        let insert = |key| texts(&node).insert(&key, &(0, "x".repeat(2_100))).unwrap();
        for key in 0..3_000 {
            insert(key);
        }
        let mut compactions = 0;
        for minute in 0..5 {
            insert(3_000 + minute);
            node.wait_durable(LONG).await.unwrap();
            let mut has_compacted = false;
            for _ in 0..12_000 {
                has_compacted |= is_compacting(&cluster, "n1");
                cluster.advance(10 * TICK).await;
            }
            compactions += u32::from(has_compacted);
        }
        assert_eq!(compactions, 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn damage_that_a_compaction_finds_is_repaired_from_memory() {
    TestCluster::run(1, |cluster| async move {
        let node = start(&cluster, "n1").await;
        write(&node, 0, 1);
        // The rows that stay are more than the cache holds.
        leave_file_mostly_free(&node, 600, 200).await;
        for _ in 0..30 {
            cluster.disk("n1").flip_byte();
        }
        // The removals reach the data file with the next merge.
        cluster.advance(10 * SECOND).await;
        assert!(matches!(node.storage().unwrap().set_aside, Some((_, SetAsideReason::Damaged { .. }))));
        flush_and_unplug(&cluster, &["n1"]).await;
        assert_eq!(rounds(&start(&cluster, "n1").await), [(0, 1)].into());
    });
}
