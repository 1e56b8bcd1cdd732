//! Watches of a key, a range or a table, which begin with the exact state, and conditions.

use unisono::{Counter, Lww, Table, error::WaitError, member::Ended, table::Origin};

use super::*;
use crate::workloads::sample;

fn levels(cluster: &Cluster) -> Table<u32, Lww<u32>> {
    cluster.table("levels").unwrap()
}

#[test]
fn the_initial_rows_of_a_watch_and_its_changes_give_the_table() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let writer = {
            let gary = gary.clone();
            tokio::spawn(async move {
                for number in 0..500 {
                    levels(&gary).insert(&(number % 50), &number).unwrap();
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            })
        };
        cluster.advance(Duration::from_millis(200)).await;
        let (rows, mut changes) = levels(&larry).watch_with_rows();
        let mut seen: std::collections::BTreeMap<_, _> = rows.collect();
        assert!(!seen.is_empty());
        writer.await.unwrap();
        cluster.assert_converged().await;
        let end = levels(&larry).iter().collect();
        while seen != end {
            let change = changes.next().await.unwrap().unwrap();
            assert_eq!(change.origin, Origin::Remote(gary.replica()));
            assert_eq!(seen.get(&change.key).copied(), change.old, "each change begins where the last one ended");
            match change.new {
                Some(new) => seen.insert(change.key, new),
                None => seen.remove(&change.key),
            };
        }
    });
}

#[test]
fn a_watch_of_a_key_or_a_range_reports_nothing_else() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        levels(&larry).insert_many((0..10).map(|number| (number, 0))).unwrap();
        cluster.assert_converged().await;
        let (five, mut of_five) = levels(&gary).watch_key(&5);
        let (some, mut of_some) = levels(&gary).watch_range(3..5);
        assert_eq!((five, some.collect::<Vec<_>>()), (Some(0), vec![(3, 0), (4, 0)]));
        levels(&larry).insert_many((0..10).map(|number| (number, number))).unwrap();
        // Changes that arrive together are reported once.
        cluster.assert_converged().await;
        levels(&larry).remove(&4).unwrap();
        cluster.assert_converged().await;
        levels(&gary).insert(&5, &99).unwrap();
        let mut heard = Vec::new();
        for _ in 0..3 {
            let change = of_some.next().await.unwrap().unwrap();
            heard.push((change.key, change.new));
        }
        heard.sort_unstable();
        assert_eq!(heard, [(3, Some(3)), (4, None), (4, Some(4))]);
        let first = of_five.next().await.unwrap().unwrap();
        assert_eq!((first.old, first.new, first.origin), (Some(0), Some(5), Origin::Remote(larry.replica())));
        let second = of_five.next().await.unwrap().unwrap();
        assert_eq!((second.old, second.new, second.origin), (Some(5), Some(99), Origin::Local));
    });
}

#[test]
fn a_watch_of_a_value_made_of_shares_gives_the_whole() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let passages = |cluster: &Cluster| cluster.table::<u32, Counter>("passages").unwrap();
        passages(&larry).add(&1, 5).unwrap();
        cluster.assert_converged().await;
        let (now, mut changes) = passages(&gary).watch_key(&1);
        assert_eq!(now, Some(5));
        passages(&gary).add(&1, 10).unwrap();
        passages(&larry).add(&1, 100).unwrap();
        let mut next = async || changes.next().await.unwrap().unwrap();
        let (first, second) = (next().await, next().await);
        assert_eq!((first.old, first.new, first.origin), (Some(5), Some(15), Origin::Local));
        assert_eq!((second.old, second.new), (Some(15), Some(115)));
        passages(&larry).remove(&1).unwrap();
        cluster.assert_converged().await;
        let mut last = next().await;
        while last.new.is_some() {
            last = next().await;
        }
        assert_eq!(last.key, 1);
    });
}

#[test]
fn conditions_on_a_table_are_awaited() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let waiting = {
            let gary = gary.clone();
            tokio::spawn(async move { levels(&gary).wait_exists(&7, LONG).await })
        };
        let full = {
            let gary = gary.clone();
            tokio::spawn(
                async move { levels(&gary).wait_until(|rows| rows.len() == 10, LONG).await.map(|rows| rows.len()) },
            )
        };
        cluster.advance(Duration::from_secs(1)).await;
        assert!(!waiting.is_finished() && !full.is_finished());
        levels(&larry).insert(&7, &417).unwrap();
        assert_eq!(waiting.await.unwrap(), Ok(417));
        levels(&larry).insert_many((0..10).map(|number| (number, 0))).unwrap();
        assert_eq!(full.await.unwrap(), Ok(10));
        assert_eq!(levels(&larry).wait_exists(&7, Duration::ZERO).await, Ok(0), "it looks before it waits");
        let after = Duration::from_millis(50);
        let late = levels(&larry).wait_exists(&99, after).await;
        assert!(matches!(late, Err(WaitError::Timeout { after: waited, .. }) if waited == after), "{late:?}");
        let table = levels(&gary);
        let waiting = tokio::spawn(async move { table.wait_exists(&99, LONG).await });
        cluster.advance(after).await;
        cluster.crash("gary");
        assert_eq!(waiting.await.unwrap(), Err(WaitError::Stopped { why: Ended::Stopped }));
    });
}

#[test]
fn a_conflict_reports_the_value_that_lost() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let mut heard = [levels(&larry).conflicts(), levels(&gary).conflicts()];
        levels(&larry).insert(&1, &0).unwrap();
        cluster.assert_converged().await;
        levels(&gary).insert(&1, &1).unwrap();
        cluster.assert_converged().await;
        // Neither node receives the other's write before its own.
        levels(&larry).insert(&1, &10).unwrap();
        levels(&gary).insert(&1, &20).unwrap();
        cluster.assert_converged().await;
        let won = levels(&larry).get(&1).unwrap();
        let [of_larry, of_gary] = &mut heard;
        let (of_winner, loser, lost) =
            if won == 10 { (&mut *of_larry, &gary, 20) } else { (&mut *of_gary, &larry, 10) };
        let conflict = of_winner.next().await.unwrap().unwrap();
        assert_eq!((conflict.key, conflict.winner, conflict.loser), (1, Some(won), Some(lost)));
        assert_eq!(conflict.loser_by, loser.replica());
        cluster.crash("larry");
        cluster.crash("gary");
        assert!(of_larry.next().await.is_none() && of_gary.next().await.is_none(), "that was all");
    });
}

#[test]
fn a_bulk_of_3000_rows_is_no_lag_by_default() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let watches = [levels(&larry).watch(), levels(&gary).watch()];
        levels(&larry).insert_many((0..3_000).map(|number| (number, 0))).unwrap();
        cluster.assert_converged().await;
        for changes in watches {
            assert_eq!(unread_keys(changes).await, Vec::from_iter(0..3_000));
        }
    });
}

#[test]
fn a_watcher_that_lagged_resumes_without_a_hole() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let write = |keys: std::ops::Range<u32>| levels(&larry).insert_many(keys.map(|key| (key, 0))).unwrap();
        let mut slow = levels(&gary).watch().with_capacity(10);
        write(0..100);
        cluster.assert_converged().await;
        assert_eq!(slow.next().await.unwrap().unwrap_err().missed, 90);
        // These rows are on their way when the watcher resumes.
        write(100..150);
        let (rows, changes) = levels(&gary).watch_with_rows();
        write(150..200);
        cluster.assert_converged().await;
        let mut keys: Vec<_> = rows.map(|(key, _)| key).chain(unread_keys(changes).await).collect();
        keys.sort_unstable();
        assert_eq!(keys, Vec::from_iter(0..200), "each write is in the rows or in the changes, once");
    });
}

/// The sorted keys of all unread changes. Panics if the watch lagged.
async fn unread_keys(mut changes: unisono::table::Watch<u32, u32>) -> Vec<u32> {
    let mut keys = Vec::new();
    while let Ok(change) = tokio::time::timeout(Duration::from_millis(1), changes.next()).await {
        keys.push(change.unwrap().unwrap().key);
    }
    keys.sort_unstable();
    keys
}
