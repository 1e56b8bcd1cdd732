//! The log in front of the data file: merges, power cuts, damage and failures.

use std::collections::BTreeMap;
use std::path::PathBuf;

use unisono::internal::testkit::Rng;
use unisono::storage::SetAsideReason;
use unisono::testkit::{DiskFault, TestCluster};
use unisono::{Cluster, Lww, Table, TableConfig};

use crate::workloads::durable::{settings, start};
use crate::workloads::{LONG, MS, SECOND, sample};

fn has_file(cluster: &TestCluster, name: &str) -> bool {
    cluster.disk("n1").files().contains(&PathBuf::from("/data").join(name))
}

async fn commit(node: &Cluster, key: u32, value: u32) {
    settings(node).insert(&key, &value).unwrap();
    node.wait_durable(LONG).await.unwrap();
}

/// A node whose rows 0 to 19 are only in its log.
async fn node_with_logged_rows(cluster: &TestCluster) -> Cluster {
    let node = start(cluster, "n1").await;
    commit(&node, 0, 0).await;
    cluster.advance(10 * SECOND).await;
    for key in 0..20 {
        commit(&node, key, 1).await;
    }
    assert!(has_file(cluster, "rows.log"));
    node
}

fn has_logged_rows(node: &Cluster) -> bool {
    (0..20).all(|key| settings(node).get(&key) == Some(1))
}

#[test]
fn a_leave_merges_the_log_and_deletes_it() {
    TestCluster::run(1, |cluster| async move {
        node_with_logged_rows(&cluster).await.leave().await.unwrap();
        assert_eq!(cluster.disk("n1").files(), [PathBuf::from("/data/rows.redb")]);
        assert!(has_logged_rows(&start(&cluster, "n1").await));
    });
}

#[test]
fn without_its_log_a_data_file_shows_its_last_merge() {
    for (wait, is_merged) in [(SECOND, false), (6 * SECOND, true)] {
        TestCluster::run(1, |cluster| async move {
            node_with_logged_rows(&cluster).await;
            cluster.advance(wait).await;
            cluster.unplug("n1");
            cluster.disk("n1").rename("/data/rows.log", "/elsewhere");
            let node = start(&cluster, "n1").await;
            assert_eq!((has_logged_rows(&node), settings(&node).len()), (is_merged, if is_merged { 20 } else { 1 }));
        });
    }
}

#[test]
fn recovered_commits_outlast_a_process_whose_disk_fails() {
    for fault in [DiskFault::Full, DiskFault::Failing, DiskFault::Stuck] {
        TestCluster::run(1, |cluster| async move {
            node_with_logged_rows(&cluster).await;
            cluster.unplug("n1");
            cluster.restart("n1").await.unwrap();
            cluster.disk("n1").set_fault(fault);
            cluster.advance(10 * SECOND).await;
            cluster.unplug("n1");
            cluster.disk("n1").repair();
            assert!(has_logged_rows(&start(&cluster, "n1").await), "{fault:?}");
        });
    }
}

#[test]
fn damage_before_a_valid_record_quarantines_both_files() {
    TestCluster::run(1, |cluster| async move {
        node_with_logged_rows(&cluster).await;
        cluster.unplug("n1");
        // Only the log is damaged.
        cluster.disk("n1").rename("/data/rows.redb", "/elsewhere");
        (0..10).for_each(|_| cluster.disk("n1").flip_byte());
        cluster.disk("n1").rename("/elsewhere", "/data/rows.redb");
        let set_aside = cluster.restart("n1").await.unwrap().storage().unwrap().set_aside;
        assert!(matches!(&set_aside, Some((_, SetAsideReason::Damaged { why, .. })) if why.contains("its log lacks")));
        assert!(has_file(&cluster, "damaged-1.redb") && has_file(&cluster, "damaged-1.log"));
    });
}

fn texts(node: &Cluster, is_local: bool) -> Table<usize, Lww<String>> {
    let config = TableConfig::new(format!("texts {is_local}")).durable();
    node.table(if is_local { config.local() } else { config }).unwrap()
}

type Rows = [BTreeMap<usize, String>; 2];

fn all_rows(node: &Cluster) -> Rows {
    [false, true].map(|is_local| texts(node, is_local).iter().collect())
}

/// Some changes fill the log in a few commits, and some do not fit it.
fn change_rows(node: &Cluster, rng: &mut Rng) {
    let table = texts(node, rng.percent(30));
    let (count, bytes) = *rng.pick(&[(1, 10), (1, 10), (3, 100), (5, 2_000), (12, 4_000)]);
    let keys: Vec<_> = (0..count).map(|_| rng.below(40)).collect();
    if rng.percent(20) {
        table.remove_many(&keys).unwrap();
    } else {
        let text = format!("{:bytes$}", rng.next());
        table.insert_many(keys.into_iter().map(|key| (key, text.clone()))).unwrap();
    }
}

#[test]
fn after_any_fault_the_disk_has_the_last_acknowledged_state_or_a_later_one() {
    TestCluster::run_seeds(sample(0..60), |cluster| async move {
        let mut rng = Rng::new(cluster.seed());
        let mut node = start(&cluster, "n1").await;
        for _ in 0..if cfg!(feature = "slow-tests") { 8 } else { 2 } {
            all_rows(&node);
            node.wait_durable(LONG).await.unwrap();
            let mut allowed = vec![all_rows(&node)];
            for _ in 0..rng.below(40) {
                match rng.below(30) {
                    0 => cluster.disk("n1").set_fault(*rng.pick(&[DiskFault::Full, DiskFault::Failing])),
                    1..6 => cluster.disk("n1").repair(),
                    6..10 => cluster.advance(*rng.pick(&[50 * MS, 200 * MS, 5 * SECOND])).await,
                    _ => {}
                }
                change_rows(&node, &mut rng);
                if node.wait_durable(LONG).await.is_ok() {
                    allowed.clear();
                }
                allowed.push(all_rows(&node));
            }
            change_rows(&node, &mut rng);
            allowed.push(all_rows(&node));
            if rng.percent(70) {
                cluster.unplug_during_commit("n1").await;
            } else {
                cluster.crash("n1");
            }
            cluster.disk("n1").repair();
            node = start(&cluster, "n1").await;
            assert_eq!(node.storage().unwrap().set_aside, None);
            assert!(allowed.contains(&all_rows(&node)));
        }
    });
}
