//! Reads before the first sync, and rows that an evicted member brings back to nodes that have restarted.

use unisono::config::Preset;
use unisono::error::{JobError, RowError, TableError, WaitError};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Lww, Table, TableConfig};

use crate::workloads::tables::nodes;
use crate::workloads::{LONG, SECOND};

fn cars(node: &Cluster) -> Table<u32, Lww<u32>> {
    node.table("cars").unwrap()
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_has_not_synced_does_not_say_that_a_row_is_missing() {
    TestCluster::run(1, async |cluster| {
        let [larry] = nodes(&cluster, ["larry"]).await;
        cars(&larry).insert(&1, &1).unwrap();
        let gary = cluster.builder("gary").start().await.unwrap();
        let local = gary.table::<u8, Lww<u8>>(TableConfig::new("local").local()).unwrap();
        assert_eq!((cars(&gary).try_get(&1), local.try_get(&1)), (Err(RowError::NotReady), Ok(None)));
        assert!(matches!(gary.jobs::<u8>("mail").unwrap().status(), Err(JobError::Table(TableError::NotReady))));
        local.wait_until(|rows| rows.is_empty(), LONG).await.unwrap();
        assert!(!gary.is_ready());

        let table = cars(&gary);
        let (is_empty, other) = tokio::join!(table.wait_until(|rows| rows.is_empty(), LONG), async {
            gary.table::<u8, Lww<u8>>("other").unwrap().wait_until(|rows| rows.is_empty(), LONG).await
        });
        assert!(matches!(is_empty, Err(WaitError::Timeout { .. })) && other.is_ok());
        assert_eq!(table.try_get(&1), Ok(Some(1)));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn removed_rows_stay_removed_when_all_that_saw_the_removal_have_restarted() {
    for removed in [50, 10_000] {
        TestCluster::run(1, async |cluster| {
            let wan = |builder: Builder| builder.preset(Preset::Wan);
            let [a, ..] = cluster.start_all(["a", "b", "c"], wan).await.unwrap();
            cluster.settle().await.unwrap();
            cars(&a).insert_many((0..2 * removed).map(|key| (key, key))).unwrap();
            cluster.settle().await.unwrap();
            cluster.freeze("c");
            cluster.advance(3_700 * SECOND).await;
            cars(&a).remove_many(&Vec::from_iter(0..removed)).unwrap();
            cluster.advance(LONG).await;
            for name in ["a", "b"] {
                cluster.node(name).leave().await.unwrap();
                cluster.start(name, wan).await.unwrap().wait_ready(LONG).await.unwrap();
                cluster.advance(LONG).await;
            }
            cluster.resume("c");
            cluster.advance(2 * LONG).await;
            for name in ["a", "b", "c"] {
                let table = cars(&cluster.node(name));
                assert_eq!((table.len(), table.get(&0)), (removed as usize, None), "{name}");
            }
        });
    }
}
