//! Backups that meet later changes. Each scenario panics if a row is wrong.

use std::io::Cursor;
use std::time::Duration;

use unisono::testkit::TestCluster;
use unisono::{Cluster, Counter, Lww, Table, TableConfig};

use super::folds::checked;
use super::tables::nodes;
use super::{LONG, SECOND};

pub async fn export(node: &Cluster) -> Vec<u8> {
    node.export(Vec::new(), &[]).await.unwrap().0
}

/// With an odd seed, the table is durable.
fn prices(cluster: &TestCluster, node: &Cluster) -> Table<u8, Lww<u8>> {
    let config = TableConfig::new("prices");
    node.table(if cluster.seed() % 2 == 1 { config.durable() } else { config }).unwrap()
}

async fn assert_row_stays(cluster: &TestCluster, nodes: [&Cluster; 2]) {
    cluster.advance(LONG).await;
    cluster.assert_converged().await;
    assert_eq!(nodes.map(|node| prices(cluster, node).get(&0)), [Some(1); 2], "the row is gone again");
}

/// One member imports a row whose tombstone it has collected, and the other has not.
pub fn import_beside_a_tombstone(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        // The members collect at different instants.
        cluster.advance(SECOND / 3).await;
        let [gary] = nodes(&cluster, ["gary"]).await;
        prices(&cluster, &larry).insert(&0, &1).unwrap();
        let backup = export(&larry).await;
        cluster.advance(SECOND).await;
        prices(&cluster, &larry).insert(&0, &2).unwrap();
        prices(&cluster, &larry).clear().unwrap();
        cluster.advance(Duration::from_millis(20)).await;
        let first = loop {
            if let Some(node) = [&larry, &gary].into_iter().find(|node| node.snapshot().store.tombstones == 0) {
                break node;
            }
            cluster.advance(Duration::from_millis(5)).await;
        };
        assert_eq!(first.import(Cursor::new(backup)).await.unwrap().imported, 1);
        assert_row_stays(&cluster, [&larry, &gary]).await;
    })
}

/// One member restores a row that it still holds, and that the other has removed during a netsplit.
pub fn restore_beside_a_removal(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        prices(&cluster, &larry).insert(&0, &1).unwrap();
        cluster.assert_converged().await;
        let backup = export(&larry).await;
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        prices(&cluster, &gary).clear().unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(larry.restore(Cursor::new(backup), &[]).await.unwrap().total().unchanged, 1);
        split.heal();
        assert_row_stays(&cluster, [&larry, &gary]).await;
    })
}

/// A node restores a backup that lacks one of its rows.
pub fn restore_beside_a_later_row(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        prices(&cluster, &larry).insert(&0, &1).unwrap();
        let backup = export(&larry).await;
        prices(&cluster, &larry).insert(&1, &1).unwrap();
        larry.restore(Cursor::new(backup), &[]).await.unwrap();
        assert_eq!(Vec::from_iter(prices(&cluster, &larry).iter()), [(0, 1)], "the table differs from its backup");
    })
}

/// A new cluster imports a counter, and then a backup that was made after its removal.
pub fn import_of_a_removed_counter(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let passages = |node: &Cluster| node.table::<u8, Counter>(TableConfig::new("passages").durable()).unwrap();
        let [larry] = nodes(&cluster, ["larry"]).await;
        passages(&larry).add(&0, 7).unwrap();
        let before = export(&larry).await;
        passages(&larry).clear().unwrap();
        let after = export(&larry).await;
        cluster.unplug("larry");
        let [mary] = nodes(&cluster, ["mary"]).await;
        for backup in [before, after] {
            mary.import(Cursor::new(backup)).await.unwrap();
        }
        assert_eq!(passages(&mary).get(&0), Some(7), "the counter is gone");
    })
}
