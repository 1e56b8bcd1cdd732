//! Values that several nodes write at the same time, also during a split.

use std::collections::BTreeSet;

use unisono::{
    Counter, Lww, Set, Table,
    table::{Bag, Merge, MultiValue},
};

use super::*;
use crate::workloads::folds::UNTIL_FOLDED;
use crate::workloads::sample;

fn counter(cluster: &Cluster) -> Table<String, Counter> {
    cluster.table("passages").unwrap()
}

fn gate() -> String {
    "gate-1".to_owned()
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_counter_loses_nothing_in_a_split() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let all = nodes(&cluster, ["larry", "gary", "mary", "harry"]).await;
        for (node, amount) in all.iter().zip([1, 10, 100, 1_000]) {
            counter(node).add(&gate(), amount).unwrap();
        }
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["larry", "gary"], &["mary", "harry"]]);
        for (node, amount) in all.iter().zip([5, -20, 500, -7]) {
            for _ in 0..3 {
                counter(node).add(&gate(), amount).unwrap();
            }
        }
        cluster.settle().await.unwrap();
        assert_eq!(counter(&all[0]).get(&gate()), Some(1_111 + 3 * (5 - 20)), "what this side counted");
        split.heal();
        cluster.assert_converged().await;
        for node in &all {
            assert_eq!(counter(node).get(&gate()), Some(1_111 + 3 * (5 - 20 + 500 - 7)));
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_starts_again_carries_on_its_own_count() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        let [larry, _gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        let mut expected = 5;
        counter(&mary).add(&gate(), expected).unwrap();
        counter(&larry).add(&gate(), 1).unwrap();
        expected += 1;
        for run in 0..6 {
            cluster.assert_converged().await;
            let larry = restarted(&cluster, "larry").await;
            assert_eq!(counter(&larry).add(&gate(), 10), Ok(expected + 10), "run {run}");
            expected += 10;
            cluster.assert_converged().await;
            assert_eq!(counter(&mary).get(&gate()), Some(expected));
        }
        cluster.advance(UNTIL_FOLDED).await;
        let rows = mary.snapshot().table("passages").unwrap().rows;
        assert_eq!(rows, 3, "a share of mary, one of larry, and a fold, whatever happened to larry");
    });
}

#[test]
fn the_highest_count_of_a_former_process_is_the_one_that_counts() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        counter(&larry).add(&gate(), 5).unwrap();
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["larry", "gary"], &["mary"]]);
        counter(&larry).add(&gate(), 7).unwrap();
        cluster.settle().await.unwrap();
        cluster.crash("larry");
        split.heal();
        let split = cluster.partition(&[&["gary"], &["larry", "mary"]]);
        let larry = cluster.restart("larry").await.unwrap();
        larry.wait_ready(LONG).await.unwrap();
        assert_eq!(counter(&larry).add(&gate(), 10), Ok(15), "what is known on this side");
        split.heal();
        cluster.assert_converged().await;
        for node in [&larry, &gary, &mary] {
            assert_eq!(counter(node).get(&gate()), Some(22));
        }
        cluster.advance(Duration::from_secs(5)).await;
        assert_eq!(counter(&larry).add(&gate(), 100), Ok(122));
        cluster.assert_converged().await;
        assert_eq!(counter(&mary).get(&gate()), Some(122));
    });
}

#[test]
fn an_addition_to_a_set_wins_over_a_removal_that_did_not_see_it() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let tags = |cluster: &Cluster| cluster.table::<String, Set<String>>("tags").unwrap();
        let (car, red, blue) = ("B-AB 1".to_owned(), "red".to_owned(), "blue".to_owned());
        tags(&larry).insert(&car, &red).unwrap();
        tags(&gary).insert(&car, &blue).unwrap();
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        assert_eq!(tags(&larry).remove(&car, &red), Ok(true));
        assert_eq!(tags(&larry).remove(&car, &red), Ok(false), "it is out already");
        assert_eq!(tags(&larry).remove(&car, &blue), Ok(true));
        tags(&gary).insert(&car, &red).unwrap();
        cluster.settle().await.unwrap();
        assert!(!tags(&larry).contains_key(&car), "an empty set is none");
        split.heal();
        cluster.assert_converged().await;
        for node in [&larry, &gary] {
            assert_eq!(tags(node).get(&car), Some(BTreeSet::from([red.clone()])));
            assert!(tags(node).contains(&car, &red) && !tags(node).contains(&car, &blue));
        }
        assert_eq!(tags(&gary).remove_all(&car), Ok(Some(BTreeSet::from([red]))));
        cluster.assert_converged().await;
        assert!(tags(&larry).is_empty());
    });
}

#[test]
fn concurrent_values_stay_until_a_write_replaces_them() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        let prices = |cluster: &Cluster| cluster.table::<String, MultiValue<u32>>("prices").unwrap();
        let hour = "hour".to_owned();
        prices(&larry).insert(&hour, &100).unwrap();
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["larry"], &["gary", "mary"]]);
        prices(&larry).insert(&hour, &150).unwrap();
        prices(&gary).insert(&hour, &180).unwrap();
        split.heal();
        cluster.assert_converged().await;
        for node in [&larry, &gary, &mary] {
            let mut both = prices(node).get(&hour).unwrap();
            both.sort_unstable();
            assert_eq!(both, [150, 180]);
        }
        prices(&mary).insert(&hour, &170).unwrap();
        cluster.assert_converged().await;
        assert_eq!(prices(&larry).get(&hour), Some(vec![170]));
        assert_eq!(prices(&larry).remove(&hour), Ok(Some(vec![170])));
        cluster.assert_converged().await;
        assert!(prices(&mary).is_empty());
    });
}

#[test]
fn a_replaced_value_stays_away_if_its_author_removes_the_key_before_an_earlier_removal_has_spread() {
    TestCluster::run(1, async |cluster| {
        let all = nodes(&cluster, ["author", "replacer", "remover"]).await;
        let [author, replacer, remover] = all.map(|node| node.table::<u8, MultiValue<u32>>("prices").unwrap());
        let [one, other] = ["replacer", "remover"].map(|name| [cluster.index(name)]);
        let cut = [(one, other), (other, one)];
        let _cut =
            cut.map(|(from, to)| cluster.network().add(unisono::testkit::NetworkRule::cut().from(&from).to(&to)));
        let deliver = || cluster.advance(Duration::from_millis(3));
        author.insert(&0, &100).unwrap();
        deliver().await;
        replacer.insert(&0, &150).unwrap();
        assert_eq!(remover.remove(&0), Ok(Some(vec![100])));
        deliver().await;
        assert_eq!(author.remove(&0), Ok(Some(vec![150])));
        deliver().await;
        assert_eq!(replacer.get(&0), None);
    });
}

#[test]
fn any_state_based_crdt_serves_as_a_row() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        type Votes = crdts::Orswot<String, String>;
        let votes = |cluster: &Cluster| cluster.table::<String, Merge<Votes>>("votes").unwrap();
        let vote = |cluster: &Cluster, for_whom: &str| {
            let who = cluster.node().to_string();
            votes(cluster)
                .update(&gate(), |votes| {
                    let add = votes.read_ctx().derive_add_ctx(who);
                    crdts::CmRDT::apply(votes, votes.add(for_whom.to_owned(), add));
                })
                .unwrap();
        };
        vote(&larry, "open");
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        vote(&larry, "close");
        vote(&gary, "paint");
        votes(&gary)
            .update(&gate(), |votes| {
                let seen = votes.contains(&"open".to_owned()).derive_rm_ctx();
                crdts::CmRDT::apply(votes, votes.rm("open".to_owned(), seen));
            })
            .unwrap();
        split.heal();
        cluster.assert_converged().await;
        for node in [&larry, &gary] {
            let held: BTreeSet<String> = votes(node).get(&gate()).unwrap().read().val.into_iter().collect();
            assert_eq!(held, BTreeSet::from(["close".to_owned(), "paint".to_owned()]));
        }
    });
}

#[test]
fn a_bag_holds_each_distinct_row_once() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let stays = |cluster: &Cluster| cluster.table::<String, Bag<(u32, String)>>("stays").unwrap();
        let (car, long) = ("B-AB 1".to_owned(), "n".repeat(5_000));
        stays(&larry).insert(&car, &(1, long.clone())).unwrap();
        stays(&gary).insert(&car, &(1, long.clone())).unwrap();
        stays(&gary).insert(&car, &(2, "short".to_owned())).unwrap();
        cluster.assert_converged().await;
        assert_eq!(stays(&larry).get(&car).unwrap().len(), 2);
        assert_eq!(stays(&larry).remove(&car, &(1, long)), Ok(true));
        cluster.assert_converged().await;
        assert_eq!(stays(&gary).get(&car), Some(vec![(2, "short".to_owned())]));
        assert_eq!(stays(&gary).iter().count(), 1);
    });
}

/// Clearing a table removes only the rows that the node has seen. Concurrent writes of other nodes stay.
#[test]
fn clearing_a_table_keeps_concurrent_writes() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let cars = |cluster: &Cluster| cluster.table::<u32, Lww<u32>>("cars").unwrap();
        let tags = |cluster: &Cluster| cluster.table::<u32, Set<u32>>("tags").unwrap();
        cars(&larry).insert_many((0..100).map(|car| (car, 0))).unwrap();
        (0..10).for_each(|tag| tags(&larry).insert(&7, &tag).unwrap());
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        assert_eq!((cars(&larry).clear(), tags(&larry).clear()), (Ok(100), Ok(1)));
        cars(&gary).insert(&1_000, &1).unwrap();
        tags(&gary).insert(&7, &1_000).unwrap();
        split.heal();
        cluster.assert_converged().await;
        for node in [&larry, &gary] {
            assert_eq!(cars(node).iter().collect::<Vec<_>>(), [(1_000, 1)]);
            assert_eq!(tags(node).iter().collect::<Vec<_>>(), [(7, BTreeSet::from([1_000]))]);
        }
    });
}
