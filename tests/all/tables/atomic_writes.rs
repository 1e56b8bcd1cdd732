//! A reader never sees a part of a write. `tests/simulations/atomic_writes.rs` checks the same under faults.

use std::collections::BTreeSet;

use unisono::Table;

use super::*;
use crate::workloads::tables::{KEY, Prices, Sums, drain_values};

/// Also on the node that writes. Before the fix, it briefly had the shares of the former process and of its successor,
/// and two prices.
#[test]
fn a_write_is_reported_once() {
    TestCluster::run(1, |cluster| async move {
        let [_, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let sums = |node: &Cluster| -> Sums { node.table("sums").unwrap() };
        let prices = |node: &Cluster| -> Prices { node.table("prices").unwrap() };
        sums(&cluster.node("larry")).add(&KEY, 100).unwrap();
        prices(&gary).insert(&KEY, &1).unwrap();
        cluster.assert_converged().await;
        let larry = restarted(&cluster, "larry").await;
        let mut watches = [&larry, &gary].map(|node| (sums(node).watch(), prices(node).watch()));
        sums(&larry).add(&KEY, 1).unwrap();
        prices(&larry).insert(&KEY, &2).unwrap();
        cluster.assert_converged().await;
        cluster.advance(Duration::from_secs(10)).await;
        for (sums, prices) in &mut watches {
            assert_eq!(drain_values(sums, None).await, [101]);
            assert_eq!(drain_values(prices, None).await, [[2]]);
        }
        // A removal is also reported once, whatever the number of shares.
        sums(&gary).add(&KEY, 10).unwrap();
        cluster.assert_converged().await;
        assert_eq!(drain_values(&mut watches[0].0, None).await, [111]);
        assert_eq!(sums(&gary).remove(&KEY), Ok(Some(111)));
        cluster.assert_converged().await;
        cluster.advance(Duration::from_secs(10)).await;
        let told = watches[0].0.next().await.unwrap().unwrap();
        assert_eq!((told.old, told.new), (Some(111), None));
        assert_eq!(drain_values(&mut watches[0].0, None).await, [0_i64; 0]);
        assert_eq!((sums(&larry).len(), larry.snapshot().table("sums").map_or(0, |table| table.rows)), (0, 0));
    });
}

/// A reader sees all rows of a bulk write, or none.
#[cfg(feature = "slow-tests")]
#[test]
fn a_bulk_write_is_visible_completely_or_not_at_all() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let cluster = runtime.block_on(async {
        let cluster = Cluster::builder().name("test-bulk").port(0).start().await.unwrap();
        cluster.wait_ready(LONG).await.unwrap();
        cluster
    });
    let table: Table<u32, unisono::Lww<u32>> = cluster.table("cars").unwrap();
    let (ordered, by_round) = (table.ordered(), table.index(|_, round| *round));
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for round in 0..200 {
                table.insert_many((0..500).map(|car| (car, round))).unwrap();
            }
        });
        while !writer.is_finished() {
            for mut rows in [table.iter(), ordered.iter(), by_round.range(..)] {
                let first = rows.next();
                assert!(rows.all(|(_, round)| first.is_some_and(|(_, first)| round == first)));
            }
            if let Some(cars) = cluster.snapshot_with_rows().table("cars") {
                let rounds: BTreeSet<_> = cars.content.iter().flatten().map(|(_, round)| round).collect();
                assert!(rounds.len() <= 1 && [0, 500].contains(&cars.rows), "{} rows of {rounds:?}", cars.rows);
            }
        }
    });
}
