//! A restore makes tables equal to the backup, and they stay so.

use unisono::error::ImportError;
use unisono::table::{Bag, Merge, MultiValue, TableValue};
use unisono::{Counter, Set};

use super::*;
use crate::workloads::backups::{restore_beside_a_later_row, restore_beside_a_removal};
use crate::workloads::durable::{flush_and_unplug, start};
use crate::workloads::sample;

type Votes = Merge<crdts::GSet<u8>>;

fn open<T: TableValue>(node: &Cluster, name: &str) -> Table<u8, T> {
    node.table(TableConfig::new(name).durable()).unwrap()
}

/// Writes to one table of each kind.
fn write(node: &Cluster, key: u8, value: u8) {
    open::<Lww<u8>>(node, "lww").insert(&key, &value).unwrap();
    open::<Set<u8>>(node, "set").insert(&key, &value).unwrap();
    open::<Bag<u8>>(node, "bag").insert(&key, &value).unwrap();
    open::<Counter>(node, "counter").add(&key, value.into()).unwrap();
    open::<MultiValue<u8>>(node, "multi").insert(&key, &value).unwrap();
    open::<Votes>(node, "merge").update(&key, |votes| votes.insert(value)).unwrap();
}

fn clear(node: &Cluster) {
    open::<Lww<u8>>(node, "lww").clear().unwrap();
    open::<Set<u8>>(node, "set").clear().unwrap();
    open::<Bag<u8>>(node, "bag").clear().unwrap();
    open::<Counter>(node, "counter").clear().unwrap();
    open::<MultiValue<u8>>(node, "multi").clear().unwrap();
    open::<Votes>(node, "merge").clear().unwrap();
}

fn content(node: &Cluster) -> [String; 3] {
    [0, 1, 2].map(|key| {
        let values = (
            open::<Lww<u8>>(node, "lww").get(&key),
            open::<Set<u8>>(node, "set").get(&key),
            open::<Bag<u8>>(node, "bag").get(&key),
            open::<Counter>(node, "counter").get(&key),
            open::<MultiValue<u8>>(node, "multi").get(&key),
            open::<Votes>(node, "merge").get(&key),
        );
        format!("{values:?}")
    })
}

/// Two nodes that have written two keys at the same time, their backup, and its content: 14 keys and elements.
async fn filled(cluster: &TestCluster) -> (Cluster, Cluster, Vec<u8>, [String; 3]) {
    let larry = start(cluster, "larry").await;
    let gary = start(cluster, "gary").await;
    for (node, key, value) in [(&larry, 0, 1), (&gary, 0, 2), (&larry, 1, 3), (&gary, 1, 3)] {
        write(node, key, value);
    }
    cluster.assert_converged().await;
    let backup = export(&larry).await;
    let wanted = content(&larry);
    (larry, gary, backup, wanted)
}

async fn assert_stays(cluster: &TestCluster, wanted: &[String; 3]) {
    cluster.advance(LONG).await;
    cluster.assert_converged().await;
    for name in ["larry", "gary"] {
        assert_eq!(&content(&cluster.node(name)), wanted, "at {name}");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn later_writes_of_every_kind_are_undone_and_a_seed_repeats() {
    let run = |cluster: TestCluster| async move {
        let (larry, gary, backup, wanted) = filled(&cluster).await;
        let mary = start(&cluster, "mary").await;
        write(&mary, 0, 5);
        write(&gary, 2, 6);
        cluster.assert_converged().await;
        let report = larry.restore(Cursor::new(backup), &[]).await.unwrap();
        assert_eq!(report.total().to_string(), "added: 0, changed: 4, removed: 8, unchanged: 10, expired: 0");
        assert_eq!(content(&larry), wanted);
        assert_stays(&cluster, &wanted).await;
        for node in [&larry, &gary, &mary] {
            write(node, 0, 10);
        }
        cluster.assert_converged().await;
        assert_eq!(open::<Counter>(&larry, "counter").get(&0), Some(33));
        assert_eq!(open::<MultiValue<u8>>(&larry, "multi").get(&0), Some(vec![10]));
        cluster.trace_hash()
    };
    assert_eq!(TestCluster::run(1, run), TestCluster::run(1, run));
}

#[cfg(feature = "slow-tests")]
#[test]
fn cleared_tables_come_back_at_any_time_after_the_mistake() {
    for pause in [0, 3, 30] {
        TestCluster::run_seeds(sample(0..10), |cluster| async move {
            let (larry, gary, backup, wanted) = filled(&cluster).await;
            clear(&gary);
            cluster.advance(SECOND / 10 + pause * SECOND).await;
            assert_eq!(restore(&larry, &backup, &[]).await, [14, 0, 0, 0, 0]);
            assert_stays(&cluster, &wanted).await;
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_was_away_undoes_nothing() {
    restore_beside_a_removal(0).unwrap();
    for (clears, is_off) in [("gary", false), ("gary", true), ("larry", false), ("larry", true)] {
        TestCluster::run_seeds(sample(0..10), |cluster| async move {
            let (larry, gary, backup, wanted) = filled(&cluster).await;
            let split = cluster.partition(&[&["larry"], &["gary"]]);
            clear(&cluster.node(clears));
            cluster.advance(30 * SECOND).await;
            if cluster.seed() % 2 == u64::from(is_off) {
                larry.forget(gary.node()).await.unwrap();
                gary.forget(larry.node()).await.unwrap();
                cluster.advance(30 * SECOND).await;
            }
            if is_off {
                flush_and_unplug(&cluster, &["gary"]).await;
            }
            restore(&larry, &backup, &[]).await;
            split.heal();
            if is_off {
                start(&cluster, "gary").await;
            }
            assert_stays(&cluster, &wanted).await;
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn two_restores_at_once_count_nothing_twice() {
    TestCluster::run(1, |cluster| async move {
        let (larry, gary, backup, wanted) = filled(&cluster).await;
        clear(&larry);
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        cluster.advance(SECOND).await;
        restore(&larry, &backup, &[]).await;
        restore(&gary, &backup, &[]).await;
        split.heal();
        assert_stays(&cluster, &wanted).await;
    });
}

#[test]
fn only_the_chosen_tables_change_and_expired_rows_stay_away() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let empty = open::<Lww<u8>>(&larry, "empty");
        cars(&larry).insert_for("visitor", &1, SECOND).unwrap();
        let backup = export(&larry).await;
        cars(&larry).insert_many((0..5_000).map(|number| (format!("{number}"), 0))).unwrap();
        cars(&larry).insert("visitor", &2).unwrap();
        empty.insert(&0, &0).unwrap();
        open::<Lww<u8>>(&larry, "later").insert(&0, &0).unwrap();
        cluster.advance(2 * SECOND).await;
        let refused = larry.restore(Cursor::new(backup.clone()), &["cars", "later"]).await;
        assert!(matches!(refused, Err(ImportError::UnknownTable(name)) if name == "later"));
        let refused = larry.restore(Cursor::new(backup[..backup.len() - 1].to_vec()), &[]).await;
        assert!(matches!(refused, Err(ImportError::Backup(_))));
        assert_eq!(restore(&larry, &backup, &["cars"]).await, [0, 0, 5_001, 0, 1]);
        assert_eq!((cars(&larry).len(), empty.len()), (0, 1));
        assert_eq!(restore(&larry, &backup, &[]).await, [0, 0, 1, 0, 1]);
        assert_eq!((empty.len(), open::<Lww<u8>>(&larry, "later").len()), (0, 1));
    });
}

#[test]
fn a_restore_removes_a_row_that_its_backup_lacks() {
    for seed in 0..2 {
        assert_eq!(restore_beside_a_later_row(seed), Ok(()), "seed {seed}");
    }
}
