//! Power cuts, and disks that are stale, damaged, full, failing or stuck.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use unisono::config::FoundingConfig;
use unisono::error::{StartError, StorageError, WaitError};
use unisono::storage::SetAsideReason;
use unisono::testkit::{DiskFault, DiskImage, TestCluster};
use unisono::{Cluster, Event};

use crate::workloads::durable::{flush_and_unplug, settings, start, with_disk};
use crate::workloads::{LONG, SECOND};

async fn next_event(events: &mut unisono::member::Events, wanted: impl Fn(&Event) -> bool) -> Event {
    loop {
        if let Some(event) = events.next().await.unwrap().ok().filter(&wanted) {
            return event;
        }
    }
}

fn set_aside(node: &Cluster) -> Option<(PathBuf, SetAsideReason)> {
    node.storage().unwrap().set_aside
}

/// Cuts the power in one commit after the other. Returns the disk, and how many of those commits it has kept.
fn cut_commits(seed: u64, rounds: u32) -> (DiskImage, u32) {
    TestCluster::run(seed, |cluster| async move {
        let write = |node: &Cluster, value| settings(node).insert_many((0..300).map(|key| (key, value))).unwrap();
        let (mut node, mut kept) = (start(&cluster, "n1").await, 0);
        for acknowledged in (0..rounds).map(|round| 2 * round) {
            write(&node, acknowledged);
            node.wait_durable(LONG).await.unwrap();
            write(&node, acknowledged + 1);
            cluster.unplug_during_commit("n1").await;
            node = start(&cluster, "n1").await;
            assert_eq!(set_aside(&node), None);
            let values: Vec<_> = settings(&node).iter().map(|(_, value)| value).collect();
            assert!(values == [acknowledged; 300] || values == [acknowledged + 1; 300], "{acknowledged}: {values:?}");
            kept += values[0] - acknowledged;
        }
        (cluster.disk("n1").copy(), kept)
    })
}

#[cfg(feature = "slow-tests")]
#[test]
fn after_a_power_cut_a_file_has_the_last_commit_or_the_one_in_progress() {
    let kept: u32 = (0..8).map(|seed| cut_commits(seed, 10).1).sum();
    assert!((1..80).contains(&kept), "{kept} of 80 commits were kept");
}

#[cfg(feature = "slow-tests")]
#[test]
fn equal_seeds_give_equal_files() {
    assert_eq!(cut_commits(1, 5), cut_commits(1, 5));
    assert_ne!(cut_commits(1, 5), cut_commits(2, 5));
}

#[test]
fn callers_that_share_a_commit_wake_in_the_order_of_their_calls() {
    TestCluster::run(1, |cluster| async move {
        let node = start(&cluster, "n1").await;
        cluster.disk("n1").set_fault(DiskFault::Stuck);
        let order = Arc::new(Mutex::new(Vec::new()));
        for caller in 0..16 {
            let (node, order) = (node.clone(), Arc::clone(&order));
            tokio::spawn(async move { node.wait_durable(LONG).await.map(|()| order.lock().unwrap().push(caller)) });
        }
        cluster.advance(SECOND).await;
        cluster.disk("n1").repair();
        cluster.advance(SECOND).await;
        assert_eq!(*order.lock().unwrap(), (0..16).collect::<Vec<_>>());
    });
}

#[test]
fn a_crash_ends_the_writer_and_a_leave_flushes() {
    TestCluster::run(1, |cluster| async move {
        let node = start(&cluster, "n1").await;
        settings(&node).insert(&0, &1).unwrap();
        node.wait_durable(LONG).await.unwrap();
        let before = cluster.disk("n1").copy();
        settings(&node).insert(&0, &2).unwrap();
        cluster.crash("n1");
        cluster.advance(SECOND).await;
        assert_eq!(cluster.disk("n1").copy(), before);
        let node = start(&cluster, "n1").await;
        assert_eq!(settings(&node).update(&0, |value| value.map(|value| value + 10)).unwrap(), Some(11));
        node.leave().await.unwrap();
        assert_eq!(settings(&start(&cluster, "n1").await).get(&0), Some(11));
    });
}

#[test]
fn a_damaged_file_is_set_aside_and_its_node_joins_empty() {
    TestCluster::run(1, |cluster| async move {
        let (n1, _n2) = (start(&cluster, "n1").await, start(&cluster, "n2").await);
        settings(&n1).insert_many((0..100).map(|key| (key, key))).unwrap();
        cluster.assert_converged().await;
        n1.leave().await.unwrap();
        (0..50).for_each(|_| cluster.disk("n1").flip_byte());
        let n1 = start(&cluster, "n1").await;
        assert!(matches!(set_aside(&n1), Some((_, SetAsideReason::Damaged { .. }))));
        assert_eq!(cluster.disk("n1").files(), ["/data/damaged-1.redb", "/data/rows.redb"].map(PathBuf::from));
        flush_and_unplug(&cluster, &["n1", "n2"]).await;
        assert_eq!(settings(&start(&cluster, "n1").await).len(), 100);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_seed_with_a_damaged_file_bootstraps_beside_the_disks_of_nodes_that_only_join() {
    TestCluster::run(1, |cluster| async move {
        let join_only = |builder| {
            let mut founding = FoundingConfig::default();
            founding.join_only = true;
            with_disk(builder).founding(founding)
        };
        let seed = cluster.start("seed", with_disk).await.unwrap();
        cluster.start_all(["n1", "n2"], join_only).await.unwrap();
        cluster.assert_converged().await;
        settings(&seed).insert_many((0..100).map(|key| (key, key))).unwrap();
        cluster.assert_converged().await;
        seed.leave().await.unwrap();
        flush_and_unplug(&cluster, &["n1", "n2"]).await;
        for _ in 0..50 {
            cluster.disk("seed").flip_byte();
        }
        let seed = cluster.restart("seed").await.unwrap();
        seed.wait_ready(10 * SECOND).await.unwrap_err();
        for name in ["n1", "n2"] {
            cluster.restart(name).await.unwrap();
        }
        seed.wait_ready(10 * SECOND).await.unwrap();
        assert!(set_aside(&seed).is_some());
        assert_eq!(settings(&seed).len(), 100);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_with_a_damaged_file_bootstraps_no_cluster_until_it_has_synced_or_the_file_is_gone() {
    for has_peer in [true, false] {
        TestCluster::run(1, |cluster| async move {
            let n1 = start(&cluster, "n1").await;
            settings(&n1).insert_many((0..100).map(|key| (key, key))).unwrap();
            if has_peer {
                start(&cluster, "n2").await;
                cluster.assert_converged().await;
                flush_and_unplug(&cluster, &["n2"]).await;
            }
            n1.leave().await.unwrap();
            (0..50).for_each(|_| cluster.disk("n1").flip_byte());
            // A supervisor restarts it, after a crash and after a shutdown.
            for leaves in [false, true, false] {
                let n1 = cluster.start("n1", with_disk).await.unwrap();
                let error = n1.wait_ready(60 * SECOND).await.unwrap_err().to_string();
                assert!(error.contains(r#"remove "/data/damaged-1.redb""#), "{error}");
                if leaves {
                    n1.leave().await.unwrap();
                } else {
                    cluster.unplug("n1");
                }
            }
            if has_peer {
                start(&cluster, "n2").await;
                start(&cluster, "n1").await;
                flush_and_unplug(&cluster, &["n1", "n2"]).await;
            } else {
                cluster.disk("n1").rename("/data/damaged-1.redb", "/backup/damaged-1.redb");
            }
            assert_eq!(settings(&start(&cluster, "n1").await).len(), if has_peer { 100 } else { 0 });
        });
    }
}

#[test]
fn the_disk_of_another_cluster_is_refused() {
    TestCluster::run(1, |cluster| async move {
        settings(&start(&cluster, "n1").await).insert(&0, &1).unwrap();
        flush_and_unplug(&cluster, &["n1"]).await;
        let refused = cluster.start("n1", |builder| with_disk(builder).name("other")).await.unwrap_err();
        assert!(matches!(refused, StartError::Storage(StorageError::OtherCluster { .. })), "{refused:?}");
        assert_eq!(settings(&start(&cluster, "n1").await).get(&0), Some(1));
    });
}

#[test]
fn a_disk_that_fails_is_reported_and_catches_up_after_its_repair() {
    for fault in [DiskFault::Full, DiskFault::Failing] {
        TestCluster::run(1, |cluster| async move {
            let node = start(&cluster, "n1").await;
            settings(&node).insert_many([(0, 0), (1, 1)]).unwrap();
            node.wait_durable(LONG).await.unwrap();
            let mut events = node.events();
            cluster.disk("n1").set_fault(fault);
            settings(&node).remove(&0).unwrap();
            assert!(matches!(node.wait_durable(LONG).await, Err(WaitError::Storage { .. })));
            next_event(&mut events, |event| matches!(event, Event::StorageFailed { .. })).await;
            cluster.advance(10 * SECOND).await;
            settings(&node).insert(&2, &2).unwrap();
            assert_eq!(node.doctor().await.unwrap()[0].check, unisono::doctor::Check::DiskFails);
            cluster.disk("n1").repair();
            next_event(&mut events, |event| matches!(event, Event::StorageResumed)).await;
            assert_eq!(node.doctor().await.unwrap(), []);
            cluster.unplug("n1");
            let table = settings(&start(&cluster, "n1").await);
            assert_eq!([0, 1, 2].map(|key| table.get(&key)), [None, Some(1), Some(2)]);
            assert_eq!(cluster.disk("n1").files().len(), 1);
        });
    }
}

#[test]
fn the_backlog_of_a_stuck_disk_is_bounded() {
    TestCluster::run(1, |cluster| async move {
        let node = start(&cluster, "n1").await;
        let table = settings(&node);
        cluster.disk("n1").set_fault(DiskFault::Stuck);
        for value in 0..20_000 {
            table.insert(&(value % 10), &value).unwrap();
            assert!(node.storage().unwrap().backlog < 5_000);
        }
        assert!(matches!(node.wait_durable(SECOND).await, Err(WaitError::Timeout { .. })));
        cluster.disk("n1").repair();
        flush_and_unplug(&cluster, &["n1"]).await;
        assert_eq!(settings(&start(&cluster, "n1").await).get(&9), Some(19_999));
    });
}
