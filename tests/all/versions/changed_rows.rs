//! The types of a table change while its rows, or nodes with the former types, remain.

use std::io::Cursor;

use unisono::error::{ImportError, RowError, TableError, TypeMismatch, WaitError, WriteError};
use unisono::member::ReplicateTo;
use unisono::table::{Set, TableValue};
use unisono::testkit::NetworkRule;
use unisono::{Lww, Table, TableConfig};

use super::*;
use crate::workloads::backups::export;

macro_rules! orders {
    ($($version:ident { $($fields:tt)* })*) => {$(
        mod $version {
            #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, serde::Serialize, serde::Deserialize)]
            pub(super) struct Order { $($fields)* }
        }
    )*};
}

orders! {
    v1 { pub(super) cents: u32, pub(super) items: u32 }
    swapped { items: u32, cents: u32 }
    renamed { pub(super) price: u32, pub(super) items: u32 }
    with_alias { #[serde(alias = "cents")] price: u32, items: u32 }
    with_note { pub(super) cents: u32, pub(super) items: u32, #[serde(default)] pub(super) note: String }
    with_rating { cents: u32, items: u32, #[serde(default)] rating: u8 }
    with_option { cents: u32, items: u32, pub(super) paid_at: Option<u64> }
    without_default { cents: u32, items: u32, note: String }
}

const ORDER: v1::Order = v1::Order { cents: 250, items: 3 };

fn open<T: TableValue>(node: &Cluster) -> Table<u32, T> {
    node.table("orders").unwrap()
}

#[track_caller]
fn refusal<T: TableValue>(node: &Cluster) -> TypeMismatch {
    match node.table::<u32, T>("orders") {
        Err(TableError::TypesDiffer(mismatch)) => *mismatch,
        other => panic!("{:?}", other.map(drop)),
    }
}

/// Returns the table of a node with the first version, and a node that has not opened it.
async fn deploy(cluster: &TestCluster) -> (Table<u32, Lww<v1::Order>>, Cluster) {
    let old = open(&join(cluster, "old", |it| it).await);
    old.insert_many((0..50).map(|key| (key, ORDER))).unwrap();
    (old, join(cluster, "new", |it| it).await)
}

#[test]
fn a_type_that_would_misread_rows_is_refused_with_its_first_difference() {
    #[derive(Serialize, Deserialize)]
    enum State {
        Open,
        Closed,
    }
    #[derive(Serialize, Deserialize)]
    enum Inserted {
        Open,
        Paid,
        Closed,
    }
    TestCluster::run(1, async |cluster| {
        let (_old, new) = deploy(&cluster).await;
        let error = refusal::<Lww<swapped::Order>>(&new).to_string();
        assert!(error.contains("field 1 was `cents: u32`, and is `items: u32`; undo the change, or copy"), "{error}");
        assert!(refusal::<Lww<without_default::Order>>(&new).difference.ends_with("`note` has no default"));
        let key = new.table::<i64, Lww<v1::Order>>("orders").unwrap_err().to_string();
        assert!(key.contains("in the key, the type was `u32`, and is `i64`"), "{key}");

        let old = cluster.node("old");
        old.table::<u8, Lww<State>>("states").unwrap().insert(&1, &State::Closed).unwrap();
        old.table::<u8, Set<v1::Order>>("sets").unwrap().insert(&1, &v1::Order::default()).unwrap();
        cluster.settle().await.unwrap();
        let variant = new.table::<u8, Lww<Inserted>>("states").unwrap_err().to_string();
        assert!(variant.contains("variant 2 was `Closed`, and is `Paid`"), "{variant}");
        let element = new.table::<u8, Set<with_note::Order>>("sets").unwrap_err().to_string();
        assert!(element.contains("field 3 was absent, and is `note: string`"), "{element}");
        assert!(new.is_ready(), "a refused table is not open");
    });
}

#[test]
fn an_appended_field_works_in_both_directions_and_survives_an_update_by_the_older_program() {
    TestCluster::run(1, async |cluster| {
        let (old, node) = deploy(&cluster).await;
        let new = open::<Lww<with_note::Order>>(&node);
        let order = |cents, note: &str| with_note::Order { cents, items: 3, note: note.to_owned() };
        assert_eq!(new.iter().filter(|(_, read)| *read == order(250, "")).count(), 50);
        let mut changes = old.watch_key(&0).1;
        new.insert(&0, &order(7, "gift")).unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(changes.next().await.unwrap().unwrap().new.unwrap().cents, 7);
        old.update(&0, |order| Some(v1::Order { cents: 8, ..order? })).unwrap();
        cluster.settle().await.unwrap();
        assert_eq!((new.get(&0), old.iter().count()), (Some(order(8, "gift")), 50));
        assert_eq!(old.skipped() + new.skipped(), 0);
        assert_eq!(node.doctor().await.unwrap(), []);

        // After a rollback, another appended field would misread the note.
        node.leave().await.unwrap();
        let other = join(&cluster, "other", |it| it).await;
        assert!(refusal::<Lww<with_rating::Order>>(&other).difference.contains("field 3 was `note: string`"));
    });
}

#[test]
fn an_appended_option_needs_no_default() {
    TestCluster::run(1, async |cluster| {
        let (_old, new) = deploy(&cluster).await;
        assert_eq!(open::<Lww<with_option::Order>>(&new).get(&1).unwrap().paid_at, None);
    });
}

#[test]
fn a_field_is_renamed_through_an_alias() {
    TestCluster::run(1, async |cluster| {
        deploy(&cluster).await;
        open::<Lww<with_alias::Order>>(&join(&cluster, "alias", |it| it).await)
            .insert(&1, &Default::default())
            .unwrap();
        assert_eq!(open::<Lww<renamed::Order>>(&join(&cluster, "renamed", |it| it).await).get(&2).unwrap().price, 250);
    });
}

#[test]
fn an_accepted_change_keeps_the_old_nodes_running_and_accepts_no_other() {
    TestCluster::run(1, async |cluster| {
        let (old, new) = deploy(&cluster).await;
        let [stored] = &refusal::<Lww<renamed::Order>>(&new).stored_types[..] else { panic!("one former type") };
        let config = TableConfig::new("orders").accept_stored_types(stored);
        let table = new.table::<u32, Lww<renamed::Order>>(config.clone()).unwrap();
        table.update(&0, |order| Some(renamed::Order { price: 9, ..order? })).unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(old.get(&0), Some(v1::Order { cents: 9, items: 3 }));
        old.insert(&1, &ORDER).unwrap();
        let third = join(&cluster, "third", |it| it).await;
        assert!(matches!(third.table::<u32, Lww<swapped::Order>>(config), Err(TableError::TypesDiffer(_))));
    });
}

#[test]
fn a_table_that_is_opened_before_the_join_withholds_readiness_and_harms_no_other_node() {
    TestCluster::run(1, async |cluster| {
        let (old, _) = deploy(&cluster).await;
        let node = cluster.builder("early").start().await.unwrap();
        let table = open::<Lww<swapped::Order>>(&node);
        assert!(matches!(node.wait_ready(LONG).await, Err(WaitError::TypesDiffer(_))));
        assert!(!node.is_ready() && table.get(&0).is_none() && table.iter().count() == 0);
        assert!(matches!(table.try_get(&0), Err(RowError::TypesDiffer(_))));
        assert!(matches!(table.insert(&0, &Default::default()), Err(WriteError::Row(RowError::TypesDiffer(_)))));
        assert!(node.doctor().await.unwrap().iter().any(|finding| finding.check == Check::StoredTypesDiffer));
        cluster.advance(5 * SECOND).await;
        old.insert(&0, &ORDER).unwrap();
    });
}

/// Both versions write to a table that is new to them, while packets are lost and links are cut.
#[cfg(feature = "slow-tests")]
#[test]
fn no_read_returns_a_row_of_the_other_type_whatever_arrives_first() {
    TestCluster::run_seeds(sample(0..200), async |cluster| {
        let [a, b] = cluster.start_all(["a", "b"], |it| it).await.unwrap();
        cluster.settle().await.unwrap();
        let unsigned = open::<Lww<u32>>(&a);
        let signed = open::<Lww<i64>>(&b);
        let _loss = cluster.network().add(NetworkRule::loss(0.3));
        let partition = (cluster.seed() % 3 == 0).then(|| cluster.partition(&[&["a"], &["b"]]));
        for round in 0..400 {
            let written = unsigned.insert(&round, &4);
            assert!(matches!(written, Ok(_) | Err(WriteError::Row(RowError::TypesDiffer(_)))));
            if cluster.seed() % 2 == 0 {
                let _ = signed.insert(&(1_000 + round), &-4);
            }
            if round == 100 {
                cluster.heal();
            }
            cluster.advance(SECOND / 50).await;
            assert!(unsigned.iter().all(|(_, value)| value == 4) && signed.iter().all(|(_, value)| value == -4));
        }
        drop(partition);
    });
}

#[test]
fn a_row_does_not_overtake_the_lost_record_of_a_concurrent_writer() {
    TestCluster::run(1, async |cluster| {
        let [a, b] = cluster.start_all(["a", "b"], |it| it).await.unwrap();
        cluster.settle().await.unwrap();
        let unsigned = open::<Lww<u32>>(&a);
        let signed = open::<Lww<i64>>(&b);
        let loss = cluster.network().add(NetworkRule::loss(1.0));
        unsigned.insert(&0, &4).unwrap();
        signed.insert(&1, &-4).unwrap();
        cluster.advance(SECOND / 200).await;
        loss.heal();
        signed.insert(&2, &-4).unwrap();
        cluster.advance(SECOND / 200).await;
        assert_eq!(unsigned.get(&2), None);
    });
}

#[test]
fn a_row_does_not_overtake_the_lost_record_of_another_node() {
    TestCluster::run(1, async |cluster| {
        let [a, b, c] = cluster.start_all(["a", "b", "c"], |it| it).await.unwrap();
        cluster.settle().await.unwrap();
        let unsigned = open::<Lww<u32>>(&a);
        let partition = cluster.partition(&[&["a"], &["b", "c"]]);
        open::<Lww<i64>>(&b).insert(&1, &-4).unwrap();
        cluster.advance(SECOND / 200).await;
        partition.heal();
        open::<Lww<i64>>(&c).insert(&2, &-4).unwrap();
        cluster.advance(SECOND / 200).await;
        assert_eq!(unsigned.get(&2), None);
    });
}

#[test]
fn a_row_does_not_overtake_its_record_after_a_long_partition() {
    TestCluster::run_seeds(sample(0..20), async |cluster| {
        let [a, b] = cluster.start_all(["a", "b"], |it| it).await.unwrap();
        cluster.settle().await.unwrap();
        let unsigned = open::<Lww<u32>>(&a);
        let signed = open::<Lww<i64>>(&b);
        let partition = cluster.partition(&[&["a"], &["b"]]);
        unsigned.insert(&0, &4).unwrap();
        signed.insert(&1, &-4).unwrap();
        cluster.advance(30 * SECOND).await;
        partition.heal();
        while signed.insert(&2, &-4).is_ok() {
            cluster.advance(SECOND / 1_000).await;
            assert_eq!(unsigned.get(&2), None);
        }
    });
}

#[test]
fn a_lost_write_does_not_delay_the_first_row_of_an_author_in_an_old_table() {
    TestCluster::run(1, async |cluster| {
        let [a, b] = cluster.start_all(["a", "b"], |it| it).await.unwrap();
        cluster.settle().await.unwrap();
        let table = open::<Lww<u32>>(&a);
        table.insert(&0, &4).unwrap();
        cluster.advance(15 * SECOND).await;
        let loss = cluster.network().add(NetworkRule::loss(1.0));
        b.table::<u32, Lww<u32>>("other").unwrap().insert(&0, &0).unwrap();
        cluster.advance(SECOND / 200).await;
        loss.heal();
        open::<Lww<u32>>(&b).insert(&1, &5).unwrap();
        cluster.advance(SECOND / 200).await;
        assert_eq!(table.get(&1), Some(5));
    });
}

/// The simulated network reorders the datagrams.
#[test]
fn the_first_rows_of_a_new_table_need_no_repair() {
    TestCluster::run_seeds(0..4, async |cluster| {
        let [a, b] = cluster.start_all(["a", "b"], |it| it).await.unwrap();
        cluster.settle().await.unwrap();
        let table = open::<Lww<u32>>(&a);
        open::<Lww<u32>>(&b).insert_many((0..600).map(|key| (key, 4))).unwrap();
        cluster.advance(SECOND / 100).await;
        assert_eq!(table.len(), 600);
    });
}

#[test]
fn an_import_of_other_types_writes_nothing_and_a_restore_replaces_the_shape() {
    let backup = TestCluster::run(1, async |cluster| export(&deploy(&cluster).await.1).await);
    TestCluster::run(2, async |cluster| {
        let node = join(&cluster, "n1", |it| it).await;
        let table = open::<Lww<swapped::Order>>(&node);
        table.insert(&99, &Default::default()).unwrap();
        assert!(matches!(node.import(Cursor::new(backup.clone())).await, Err(ImportError::TypesDiffer(_))));
        assert_eq!(table.iter().count(), 1);
        node.restore(Cursor::new(backup), &[]).await.unwrap();
        assert_eq!(table.iter().count(), 0);
        assert_eq!(open::<Lww<v1::Order>>(&join(&cluster, "n2", |it| it).await).iter().count(), 50);
    });
}

#[test]
fn an_emptied_table_that_no_other_node_uses_takes_a_new_type() {
    TestCluster::run(1, async |cluster| {
        let (old, new) = deploy(&cluster).await;
        old.clear().unwrap();
        cluster.advance(3 * SECOND).await;
        refusal::<Lww<String>>(&new);
        cluster.node("old").leave().await.unwrap();
        cluster.advance(3 * SECOND).await;
        open::<Lww<String>>(&new).insert(&1, &"text".to_owned()).unwrap();
    });
}

#[cfg(feature = "storage")]
#[test]
fn an_empty_durable_table_keeps_its_shape_for_the_rows_of_a_late_disk() {
    TestCluster::run(1, async |cluster| {
        let config = || TableConfig::new("orders").durable();
        let old = crate::workloads::durable::start(&cluster, "n1").await;
        let table = old.table::<u32, Lww<v1::Order>>(config()).unwrap();
        table.insert(&1, &ORDER).unwrap();
        table.clear().unwrap();
        old.leave().await.unwrap();
        let new = crate::workloads::durable::start(&cluster, "n1").await;
        assert!(matches!(new.table::<u32, Lww<swapped::Order>>(config()), Err(TableError::TypesDiffer(_))));
    });
}

#[test]
fn two_types_of_one_program_are_compared_in_a_table_without_records() {
    TestCluster::run(1, async |cluster| {
        let node = join(&cluster, "n1", |it| it).await;
        let _first = node.table::<u32, Lww<v1::Order>>(TableConfig::new("orders").local()).unwrap();
        refusal::<Lww<swapped::Order>>(&node);
    });
}

#[test]
fn records_hold_up_no_wait_for_replication() {
    TestCluster::run(1, async |cluster| {
        let [writer, _] = cluster.start_all(["writer", "other"], |it| it).await.unwrap();
        cluster.settle().await.unwrap();
        for number in 0..100 {
            writer.table::<u8, Lww<u8>>(format!("table {number}")).unwrap().insert(&1, &1).unwrap();
            writer.wait_replicated(ReplicateTo::All, SECOND / 20).await.unwrap();
        }
    });
}
