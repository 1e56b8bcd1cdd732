//! The types of a durable table change across a stop of all nodes.

use unisono::doctor::{Check, Severity};
use unisono::error::TableError;
use unisono::table::{MultiValue, Named, TableValue};
use unisono::testkit::{DiskFault, TestCluster};
use unisono::{Cluster, Counter, Lww, Set, Table, TableConfig};

use crate::workloads::durable::{flush_and_unplug, start};
use crate::workloads::{LONG, SECOND};

mod v1 {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(super) struct Order {
        pub(super) cents: u32,
    }
}

mod v2 {
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(super) struct Order {
        pub(super) cents: u32,
        pub(super) note: String,
    }
}

/// It has the shape of `u32`, under another name.
#[derive(serde::Serialize, serde::Deserialize)]
struct Euros(u32);

/// It has the shape of `u32` too, and refuses the stored values.
#[derive(PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "u32")]
struct Large(u32);

impl TryFrom<u32> for Large {
    type Error = &'static str;

    fn try_from(number: u32) -> Result<Self, &'static str> {
        (number >= 10_000).then_some(Self(number)).ok_or("too small")
    }
}

fn orders() -> TableConfig {
    TableConfig::new("orders").durable()
}

fn open<T: TableValue>(node: &Cluster, config: TableConfig) -> Table<u32, T> {
    node.table(config).unwrap()
}

async fn restart(cluster: &TestCluster) -> Cluster {
    flush_and_unplug(cluster, &["n1"]).await;
    start(cluster, "n1").await
}

/// Stores one row of the type `u32`, and starts the node again.
async fn restart_with_a_row(cluster: &TestCluster, config: TableConfig) -> Cluster {
    open::<Lww<u32>>(&start(cluster, "n1").await, config).insert(&1, &100).unwrap();
    restart(cluster).await
}

async fn checks(node: &Cluster) -> Vec<Check> {
    node.doctor().await.unwrap().iter().map(|finding| finding.check).collect()
}

fn event_count(node: &Cluster) -> usize {
    node.story().to_string().matches("were stored as").count()
}

#[test]
fn another_type_is_reported_at_each_start_until_the_former_one_returns() {
    for config in [orders(), orders().local(), orders().schema("v1")] {
        TestCluster::run(1, |cluster| async move {
            let mut node = restart_with_a_row(&cluster, config.clone()).await;
            for _ in 0..2 {
                let table = open::<Lww<Euros>>(&node, config.clone());
                assert!(table.former_types().unwrap().starts_with("u32 -> Lww<u32>"));
                assert_eq!(checks(&node).await, [Check::StoredTypesDiffer]);
                assert_eq!(event_count(&node), 1);
                table.insert(&2, &Euros(2)).unwrap();
                node = restart(&cluster).await;
            }
            assert_eq!(open::<Lww<u32>>(&node, config).get(&1), Some(100));
            assert_eq!(checks(&node).await, []);
            assert_eq!(event_count(&node), 0);
        });
    }
}

#[test]
fn another_shape_is_refused_after_a_restart() {
    for config in [orders(), orders().local()] {
        TestCluster::run(1, |cluster| async move {
            let node = restart_with_a_row(&cluster, config.clone()).await;
            assert!(matches!(node.table::<u32, Lww<i64>>(config.clone()), Err(TableError::TypesDiffer(_))));
            assert_eq!(open::<Lww<u32>>(&node, config).get(&1), Some(100));
        });
    }
}

#[test]
fn another_schema_is_reported_until_it_is_accepted() {
    TestCluster::run(1, |cluster| async move {
        let v1 = "u32 -> Lww<u32>, schema v1";
        let v2 = || orders().schema("v2");
        let node = restart_with_a_row(&cluster, orders().schema("v1")).await;
        assert_eq!(open::<Lww<u32>>(&node, v2().accept_stored_types("other")).former_types().unwrap(), v1);
        for config in [v2().accept_stored_types(v1), v2()] {
            assert_eq!(open::<Lww<u32>>(&restart(&cluster).await, config).former_types(), None);
        }
        assert!(open::<Lww<u32>>(&restart(&cluster).await, orders().schema("v1")).former_types().is_some());
    });
}

#[test]
fn another_form_is_reported_also_if_the_table_is_opened_before_the_node_is_ready() {
    TestCluster::run(1, |cluster| async move {
        restart_with_a_row(&cluster, orders()).await;
        flush_and_unplug(&cluster, &["n1"]).await;
        let node = cluster.restart("n1").await.unwrap();
        let _table = open::<Counter>(&node, orders());
        node.wait_ready(LONG).await.unwrap();
        assert_eq!(checks(&node).await, [Check::StoredTypesDiffer]);
        assert_eq!(event_count(&node), 1);
    });
}

#[test]
fn rows_under_another_encoding_of_an_open_table_are_a_note_until_they_are_gone() {
    TestCluster::run(1, |cluster| async move {
        let old = open::<Lww<u32>>(&start(&cluster, "n1").await, TableConfig::new("orders"));
        old.insert_many((0..100).map(|key| (key, key))).unwrap();
        let upgraded = start(&cluster, "n2").await;
        cluster.assert_converged().await;
        cluster.node("n1").leave().await.unwrap();
        assert_eq!(checks(&upgraded).await, []);
        let new = open::<Lww<u32, Named>>(&upgraded, TableConfig::new("orders"));
        assert_eq!(new.len(), 0);
        let findings = upgraded.doctor().await.unwrap();
        let [note] = &findings[..] else { panic!("{findings:?}") };
        assert_eq!((note.check, note.severity), (Check::SchemaDiffers, Severity::Note));
        assert!(note.problem.ends_with("`named`, which hides its rows stored with the encoding `lww` (100 in total)"));

        // The remedy, on a further node.
        let mover = start(&cluster, "n3").await;
        let old = open::<Lww<u32>>(&mover, TableConfig::new("orders"));
        let moved = open::<Lww<u32, Named>>(&mover, TableConfig::new("orders-2"));
        assert_eq!(moved.insert_many(old.iter()).unwrap(), 100);
        old.clear().unwrap();
        mover.leave().await.unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(checks(&upgraded).await, []);
    });
}

#[test]
fn an_emptied_table_takes_the_new_types_also_through_a_failed_commit() {
    TestCluster::run(1, |cluster| async move {
        let node = restart_with_a_row(&cluster, orders()).await;
        let table = open::<Lww<Euros>>(&node, orders());
        table.clear().unwrap();
        node.wait_durable(LONG).await.unwrap();
        assert_eq!(checks(&node).await, []);
        cluster.disk("n1").set_fault(DiskFault::Full);
        table.insert(&1, &Euros(1)).unwrap();
        node.wait_durable(LONG).await.unwrap_err();
        cluster.disk("n1").repair();
        cluster.advance(SECOND).await;
        assert_eq!(open::<Lww<u32>>(&restart(&cluster).await, orders()).former_types().unwrap(), "u32 -> Lww<Euros>");
    });
}

#[test]
fn a_disk_without_types_adopts_the_first_ones() {
    TestCluster::run(1, |cluster| async move {
        start(&cluster, "n1").await;
        open::<Lww<u32>>(&start(&cluster, "n2").await, orders()).insert(&1, &100).unwrap();
        cluster.assert_converged().await;
        cluster.unplug("n2");
        assert_eq!(open::<Lww<u64>>(&restart(&cluster).await, orders()).former_types(), None);
        assert_eq!(open::<Lww<Euros>>(&restart(&cluster).await, orders()).former_types().unwrap(), "u32 -> Lww<u64>");
    });
}

#[test]
fn rows_that_do_not_decode_are_a_finding_until_they_are_gone() {
    TestCluster::run(1, |cluster| async move {
        let table = open::<Lww<u32>>(&start(&cluster, "n1").await, orders());
        table.insert_many((0..1_200).map(|cents| (cents, cents))).unwrap();
        let node = restart(&cluster).await;
        let table = open::<Lww<Large>>(&node, orders().accept_stored_types("u32 -> Lww<u32>"));
        assert_eq!(checks(&node).await, [Check::UndecodableRows]);
        assert!(node.doctor().await.unwrap()[0].problem.starts_with("1000 of 1000 "));
        assert_eq!(table.skipped(), 0);

        table.insert_many((1..1_200).map(|key| (key, Large(10_000)))).unwrap();
        assert!(table.get(&0).is_none());
        assert!(node.doctor().await.unwrap()[0].problem.starts_with("1 of 1200 "));
        table.remove(&0).unwrap();
        assert_eq!(checks(&node).await, []);
    });
}

#[test]
fn keys_shares_and_elements_that_do_not_decode_are_findings() {
    TestCluster::run(1, |cluster| async move {
        let durable = |name| TableConfig::new(name).durable();
        let node = restart_with_a_row(&cluster, orders()).await;
        open::<Set<u32>>(&node, durable("set")).insert(&1, &7).unwrap();
        open::<MultiValue<u32>>(&node, durable("multi")).insert(&1, &7).unwrap();
        let node = restart(&cluster).await;
        open::<Set<Large>>(&node, durable("set"));
        open::<MultiValue<Large>>(&node, durable("multi"));
        assert_eq!(node.table::<Large, Lww<u32>>(orders()).unwrap().iter().count(), 0);
        assert_eq!(checks(&node).await.iter().filter(|check| **check == Check::UndecodableRows).count(), 3);
    });
}

/// The recipe of `src/facade/versions.rs`.
async fn migrate(node: &Cluster) -> Table<u32, Lww<v2::Order>> {
    let old = open::<Lww<v1::Order>>(node, orders());
    let new = open::<Lww<v2::Order>>(node, TableConfig::new("orders-2").durable());
    for (key, v1::Order { cents }) in old.iter() {
        if !new.contains_key(&key) {
            new.insert(&key, &v2::Order { cents, note: String::new() }).unwrap();
        }
        old.remove(&key).unwrap();
    }
    node.wait_durable(LONG).await.unwrap();
    new
}

#[test]
fn a_migration_to_a_new_table_keeps_all_rows_and_can_be_repeated() {
    TestCluster::run(1, |cluster| async move {
        let table = open::<Lww<v1::Order>>(&start(&cluster, "n1").await, orders());
        start(&cluster, "n2").await;
        table.insert_many((0..100).map(|cents| (cents, v1::Order { cents }))).unwrap();
        cluster.assert_converged().await;
        flush_and_unplug(&cluster, &["n2"]).await;
        migrate(&restart(&cluster).await).await.remove(&0).unwrap();

        // The disk of n2 still has the old rows.
        for node in [restart(&cluster).await, start(&cluster, "n2").await] {
            let new = migrate(&node).await;
            assert_eq!(new.iter().filter(|(key, order)| order.cents == *key).count(), 99);
            cluster.assert_converged().await;
            assert_eq!(checks(&node).await, []);
        }
    });
}
