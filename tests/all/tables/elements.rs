//! Single elements of sets and bags: their watches, their versions, and the compaction of their rows.

use std::collections::BTreeSet;

use unisono::config::TimingConfig;
use unisono::table::{Bag, Origin, Watch};
use unisono::testkit::NetworkRule;
use unisono::{Set, Table};

use super::*;
use crate::workloads::sample;

fn tags(node: &Cluster) -> Table<u8, Set<u32>> {
    node.table("tags").unwrap()
}

fn stays(node: &Cluster) -> Table<u8, Bag<String>> {
    node.table("stays").unwrap()
}

fn rows(node: &Cluster, table: &str) -> usize {
    node.snapshot().table(table).unwrap().rows
}

/// The key, the old and the new value of each unread change.
async fn unread<V>(watch: &mut Watch<u8, V>) -> Vec<(u8, Option<V>, Option<V>)> {
    let mut seen = Vec::new();
    while let Ok(Some(change)) = tokio::time::timeout(Duration::ZERO, tokio::task::unconstrained(watch.next())).await {
        let change = change.unwrap();
        seen.push((change.key, change.old, change.new));
    }
    seen
}

#[test]
fn unread_changes_and_snapshots_keep_their_elements() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let table = tags(&larry);
        let mut watch = table.watch();
        let (mut model, mut expected, mut snapshots) = (BTreeSet::new(), Vec::new(), Vec::new());
        let value = |model: &BTreeSet<u32>| Some(model.clone()).filter(|model| !model.is_empty());
        for step in 0..600_u32 {
            let (old, element) = (value(&model), step * step / 7 % 23);
            let is_write = if step % 5 < 3 {
                table.insert(&0, &element).unwrap();
                model.insert(element);
                true
            } else {
                assert_eq!(table.remove(&0, &element), Ok(model.contains(&element)));
                model.remove(&element)
            };
            assert_eq!(table.contains(&0, &element), model.contains(&element));
            expected.extend(is_write.then(|| (0, old, value(&model))));
            snapshots.push((table.snapshot(), value(&model)));
        }
        assert_eq!(table.remove_all(&0), Ok(value(&model)));
        expected.push((0, value(&model), None));
        assert_eq!(unread(&mut watch).await, expected);
        assert!(table.is_empty() && !table.contains_key(&0));
        for (snapshot, value) in snapshots {
            assert_eq!(snapshot.iter().next().map(|(_, value)| value), value);
            assert_eq!(snapshot.get(&0), value);
        }
    });
}

#[test]
fn a_watch_of_elements_continues_from_the_present_ones() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let table = tags(&larry);
        table.insert(&0, &1).unwrap();
        let (present, mut all) = table.watch_elements_with_rows();
        assert_eq!(present.collect::<Vec<_>>(), [(0, BTreeSet::from([1]))]);
        let (present, mut of_key) = table.watch_elements_of(&0);
        assert_eq!(present, BTreeSet::from([1]));
        let (mut keys, mut slow) = (table.watch_keys(), table.watch_elements().with_capacity(1));
        for (key, element) in [(0, 1), (0, 2), (9, 3)] {
            table.insert(&key, &element).unwrap();
        }
        assert_eq!(table.clear(), Ok(2));
        let changes =
            [(0, None, Some(2)), (9, None, Some(3)), (0, Some(1), None), (0, Some(2), None), (9, Some(3), None)];
        assert_eq!(unread(&mut all).await, changes);
        assert_eq!(unread(&mut of_key).await, [changes[0], changes[2], changes[3]]);
        assert_eq!(unread(&mut keys).await.len(), 5, "three insertions, and two keys that were cleared");
        assert_eq!(slow.next().await.unwrap().unwrap_err().missed, 4);
        tags(&gary).insert(&0, &4).unwrap();
        let change = of_key.next().await.unwrap().unwrap();
        assert!(matches!((change.new, change.origin), (Some(4), Origin::Remote(_))));
    });
}

#[test]
fn the_rows_of_a_bag_are_found_watched_and_compacted() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let (table, long) = (stays(&larry), "x".repeat(5_000));
        let mut watch = table.watch_elements();
        table.insert(&0, &long).unwrap();
        stays(&gary).insert(&0, &long).unwrap();
        assert!(table.contains(&0, &long) && !table.contains(&1, &long) && !table.contains(&0, &"x".to_owned()));
        cluster.advance(Duration::from_secs(20)).await;
        assert_eq!((rows(&larry, "stays"), table.get(&0)), (1, Some(vec![long.clone()])));
        assert_eq!(table.remove(&0, &long), Ok(true));
        assert!(!table.contains(&0, &long));
        assert_eq!(unread(&mut watch).await, [(0, None, Some(long.clone())), (0, Some(long), None)]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn elements_that_are_inserted_after_each_restart_keep_one_row() {
    for has_fresh_names in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let [larry, mut pod] = nodes(&cluster, ["larry", "pod-0"]).await;
            let (mut values, mut elements) = (tags(&larry).watch_keys(), tags(&larry).watch_elements());
            for run in 0..10 {
                if has_fresh_names {
                    pod.leave().await.unwrap();
                    pod = cluster.start(&format!("pod-{}", run + 1), |builder| builder).await.unwrap();
                } else {
                    cluster.crash("pod-0");
                    pod = cluster.restart("pod-0").await.unwrap();
                }
                pod.wait_ready(LONG).await.unwrap();
                (0..50).for_each(|element| tags(&pod).insert(&0, &element).unwrap());
                cluster.advance(Duration::from_secs(1)).await;
            }
            assert!(!unread(&mut values).await.is_empty());
            assert!(rows(&larry, "tags") > 50);
            cluster.advance(Duration::from_secs(15)).await;
            assert_eq!((rows(&larry, "tags"), rows(&pod, "tags")), (50, 50));
            assert_eq!(tags(&larry).get(&0), Some((0..50).collect()));
            assert_eq!(unread(&mut values).await, [], "compaction changes no value");
            assert_eq!(unread(&mut elements).await.len(), 50);
        });
    }
}

#[test]
fn rows_are_compacted_after_their_last_author_has_left() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        tags(&larry).insert(&0, &7).unwrap();
        cluster.advance(Duration::from_secs(1)).await;
        tags(&gary).insert(&0, &7).unwrap();
        cluster.advance(Duration::from_secs(1)).await;
        assert_eq!(rows(&larry, "tags"), 2);
        gary.leave().await.unwrap();
        cluster.advance(Duration::from_secs(20)).await;
        assert_eq!((rows(&larry, "tags"), tags(&larry).contains(&0, &7)), (1, true));
    });
}

/// `gary` holds both rows, and its own is newer. `mary` removes it without having seen the older row of `larry`.
#[cfg(feature = "slow-tests")]
#[test]
fn an_older_row_survives_a_removal_that_saw_only_the_newer_one() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        let split = cluster.partition(&[&["larry"], &["gary", "mary"]]);
        tags(&larry).insert(&0, &7).unwrap();
        cluster.advance(Duration::from_secs(1)).await;
        tags(&gary).insert(&0, &7).unwrap();
        tags(&mary).wait_exists(&0, LONG).await.unwrap();
        split.heal();
        let split = cluster.partition(&[&["larry", "gary"], &["mary"]]);
        assert_eq!((rows(&mary, "tags"), tags(&mary).remove(&0, &7)), (1, Ok(true)));
        cluster.advance(Duration::from_secs(30)).await;
        assert_eq!(rows(&gary, "tags"), 2);
        split.heal();
        cluster.advance(Duration::from_secs(30)).await;
        cluster.assert_converged().await;
        for node in [&larry, &gary, &mary] {
            assert_eq!((rows(node, "tags"), tags(node).contains(&0, &7)), (1, true));
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn two_islands_that_both_compact_keep_every_element() {
    TestCluster::run(1, |cluster| async move {
        let minute = Some(Duration::from_secs(60));
        let timing = move || TimingConfig { evict_after: minute, ..TimingConfig::default() };
        let names = ["larry", "gary", "mary", "harry"];
        let all = cluster.start_all(names, move |builder| builder.timing(timing())).await.unwrap();
        cluster.settle().await.unwrap();
        for node in &all {
            (0..10).for_each(|element| tags(node).insert(&0, &element).unwrap());
        }
        cluster.advance(Duration::from_millis(200)).await;
        let split = cluster.partition(&[&["larry", "gary"], &["mary", "harry"]]);
        assert_eq!(all.each_ref().map(|node| rows(node, "tags")), [40; 4]);
        (0..5).for_each(|element| tags(&all[0]).insert(&0, &element).unwrap());
        (3..8).for_each(|element| tags(&all[2]).insert(&0, &element).unwrap());
        // Each side evicts the other after a minute.
        cluster.advance(Duration::from_secs(120)).await;
        assert_eq!(all.each_ref().map(|node| rows(node, "tags")), [10; 4]);
        split.heal();
        cluster.advance(Duration::from_secs(120)).await;
        cluster.assert_converged().await;
        for node in &all {
            assert_eq!((rows(node, "tags"), tags(node).get(&0)), (10, Some((0..10).collect())));
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn under_loss_no_element_disappears_and_the_cluster_gets_quiet() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let all = nodes(&cluster, ["larry", "gary", "mary"]).await;
        let mut watches = all.each_ref().map(|node| tags(node).watch_elements());
        let loss = cluster.network().add(NetworkRule::loss(0.2));
        for node in all.iter().cycle().take(12) {
            (0..20).for_each(|element| tags(node).insert(&0, &element).unwrap());
            cluster.advance(Duration::from_secs(3)).await;
        }
        loss.heal();
        cluster.advance(Duration::from_secs(60)).await;
        for (node, watch) in all.iter().zip(&mut watches) {
            let changes = unread(watch).await;
            assert!(changes.len() == 20 && changes.iter().all(|(_, old, _)| old.is_none()), "{changes:?}");
            assert_eq!((rows(node, "tags"), node.snapshot().store.tombstones), (20, 0));
        }
    });
}
