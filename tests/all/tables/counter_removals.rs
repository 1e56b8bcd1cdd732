//! A removal of a counter subtracts what it saw. The suite `simulations` has a ledger for that.

use std::io::Cursor;

use unisono::testkit::{Delay, NetworkRule, TestCluster};

use crate::workloads::backups::export;
use crate::workloads::folds::{UNTIL_FOLDED, passages, rows, start};
use crate::workloads::returning_disks::run_on;
use crate::workloads::tables::nodes;
use crate::workloads::{LONG, SECOND};

#[cfg(feature = "slow-tests")]
#[test]
fn a_biller_takes_each_unit_once_and_leaves_no_row() {
    TestCluster::run(1, async |cluster| {
        let nodes = nodes(&cluster, ["a", "b", "c"]).await;
        let usage = nodes.each_ref().map(passages);
        let _latency = cluster.network().add(NetworkRule::delay(Delay::Fixed(SECOND / 25)));
        let mut billed = 0;
        for round in 1..=500 {
            assert!(usage.iter().all(|table| table.add(&0, 1).is_ok()));
            cluster.advance(SECOND / 100).await;
            if round % 100 == 0 {
                billed += usage[0].remove(&0).unwrap().unwrap();
            }
        }
        cluster.advance(LONG).await;
        assert_eq!(billed + usage[0].remove(&0).unwrap().unwrap(), 1_500);
        cluster.advance(LONG).await;
        assert_eq!(nodes.each_ref().map(rows), [0; 3]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_restore_keeps_concurrent_additions_and_nothing_else() {
    TestCluster::run(1, async |cluster| {
        let [a, b] = nodes(&cluster, ["a", "b"]).await;
        passages(&b).add(&0, 10).unwrap();
        cluster.settle().await.unwrap();
        let backup = export(&a).await;
        passages(&b).add(&0, 200).unwrap();
        passages(&b).add(&1, 200).unwrap();
        cluster.settle().await.unwrap();
        let partition = cluster.partition(&[&["a"], &["b"]]);
        assert!([0, 1].iter().all(|key| passages(&b).add(key, 3).is_ok()));
        a.restore(Cursor::new(backup), &[]).await.unwrap();
        partition.heal();
        cluster.advance(LONG).await;
        for node in [a, b] {
            assert_eq!([0, 1].map(|key| passages(&node).get(&key)), [Some(13), Some(3)]);
        }
    });
}

#[cfg(feature = "storage")]
#[cfg(feature = "slow-tests")]
#[test]
fn removals_of_expiring_counters_use_up_no_quota() {
    TestCluster::run(1, async |cluster| {
        let nodes = cluster.start_all(["a", "b"], |builder| builder.data_dir("/data")).await.unwrap();
        cluster.settle().await.unwrap();
        let config = || unisono::TableConfig::new("logins").durable().quota(4_000);
        let [a, b] = nodes.each_ref().map(|node| node.table::<u32, unisono::Counter>(config()).unwrap());
        for key in 0..200 {
            a.add_for(&key, 1, 3_600 * SECOND).unwrap();
            cluster.advance(SECOND / 4).await;
            assert_eq!(b.remove(&key), Ok(Some(1)));
        }
        cluster.advance(LONG).await;
        assert_eq!(a.bytes(), 0);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_expiring_counter_keeps_its_end() {
    TestCluster::run(1, async |cluster| {
        let [a, b] = nodes(&cluster, ["a", "b"]).await.each_ref().map(passages);
        b.add_for(&0, 10, LONG).unwrap();
        cluster.settle().await.unwrap();
        let end = b.expires_at(&0);
        assert_eq!((a.remove(&0), b.add(&0, 1)), (Ok(Some(10)), Ok(11)));
        cluster.advance(SECOND).await;
        assert_eq!((a.get(&0), a.expires_at(&0)), (Some(1), end));
        cluster.advance(LONG).await;
        assert_eq!(b.add(&0, 5), Ok(5));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_share_whose_author_has_ended_stays_subtracted() {
    for is_folded in [true, false] {
        TestCluster::run(1, async |cluster| {
            let biller = start(&cluster, "biller").await;
            let other = start(&cluster, "other").await;
            let pod = start(&cluster, "pod").await;
            passages(&pod).add(&0, 100).unwrap();
            cluster.settle().await.unwrap();
            let partition = cluster.partition(&[&["biller"], &["other", "pod"]]);
            assert_eq!(passages(&biller).remove(&0), Ok(Some(100)));
            passages(&pod).add(&0, 7).unwrap();
            cluster.advance(SECOND).await;
            if is_folded {
                drop(pod.leave().await);
            } else {
                cluster.unplug("pod");
            }
            cluster.advance(UNTIL_FOLDED).await;
            partition.heal();
            for span in [LONG, 3_700 * SECOND] {
                cluster.advance(span).await;
                assert_eq!([&biller, &other].map(|node| passages(node).get(&0)), [Some(7); 2], "after {span:?}");
            }
            biller.leave().await.unwrap();
            run_on(&cluster, "other", 11 * 86_400 * SECOND).await;
            assert_eq!(passages(&start(&cluster, "late").await).get(&0), Some(7), "after the grace");
        });
    }
}
