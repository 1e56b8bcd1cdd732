//! Unique entries, and the list of groups.

use futures_util::FutureExt as _;
use unisono::Lww;
use unisono::error::{StoreWriteError, WriteError};
use unisono::internal::store::TableName;
use unisono::testkit::Skew;

use super::*;
use crate::workloads::HOUR;

fn winner(node: &Cluster) -> Option<(u32, String)> {
    online(node).lookup("lobby").map(|found| (found.value, found.node.to_string()))
}

fn rows(cluster: &TestCluster, node: &str) -> usize {
    let (node, table) = (cluster.index(node), TableName::new("@online|live").unwrap());
    cluster.with_simulation(|simulation| simulation.store(node).table(&table).len())
}

#[test]
fn a_registration_replaces_the_one_that_it_has_seen_whatever_the_clocks_say() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, NAMES).await;
        cluster.set_skew("larry", Skew::ahead(HOUR));
        cluster.set_skew("gary", Skew::behind(HOUR));
        let mut watches = [&larry, &gary, &mary].map(WatchedLobby::new);
        let old = online(&larry).register("lobby", &1).unwrap();
        cluster.advance(SECOND).await;
        assert!(old.lost().now_or_never().is_none() && !old.has_lost());
        let new = online(&gary).register("lobby", &2).unwrap();
        assert_eq!((lobby(&gary), online(&gary).count("lobby")), (vec![2], 1), "before the old one is removed");
        tokio::time::timeout(SECOND, old.lost()).await.unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(rows(&cluster, "mary"), 1, "the row goes although its guard exists");
        drop(old);
        new.update(&3).unwrap();
        cluster.advance(SECOND).await;
        for (node, watch) in [&larry, &gary, &mary].into_iter().zip(&mut watches) {
            assert_eq!(winner(node), Some((3, "gary".to_owned())));
            assert_eq!(watch.changes().await, [(None, Some(1)), (Some(1), None), (None, Some(2)), (Some(2), Some(3))]);
        }
        assert!(!new.has_lost());
    });
}

#[test]
fn an_entry_that_has_lost_never_returns() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let old = online(&larry).register("lobby", &1).unwrap();
        drop(online(&larry).register("lobby", &2).unwrap());
        // Once before the row is removed, and once after.
        for value in [3, 4] {
            old.update(&value).unwrap();
            assert_eq!((old.has_lost(), winner(&larry), lobby(&larry)), (true, None, vec![]));
            cluster.advance(SECOND).await;
            assert_eq!((winner(&gary), rows(&cluster, "gary")), (None, 0));
        }
    });
}

#[test]
fn each_side_of_a_partition_has_a_winner_and_the_later_one_stays() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, NAMES).await;
        let old = online(&gary).register("lobby", &1).unwrap();
        cluster.advance(SECOND).await;
        let mut watches = [&gary, &mary].map(WatchedLobby::new);
        let partition = cluster.partition(&[&["larry"]]);
        cluster.advance(SILENCE).await;
        assert_eq!(winner(&larry), None);
        let new = online(&larry).register("lobby", &2).unwrap();
        cluster.advance(SECOND).await;
        assert_eq!([&larry, &mary].map(winner), [Some((2, "larry".to_owned())), Some((1, "gary".to_owned()))]);
        partition.heal();
        cluster.assert_converged().await;
        assert_eq!((old.has_lost(), new.has_lost()), (true, false));
        for watch in &mut watches {
            assert_eq!(watch.changes().await, [(Some(1), None), (None, Some(2))]);
        }
        cluster.crash("larry");
        cluster.advance(SECOND).await;
        assert_eq!((watches[0].changes().await, winner(&gary)), (vec![(Some(2), None)], None));
        assert!(new.has_lost() && new.lost().now_or_never().is_some(), "its node has stopped");
    });
}

#[test]
fn a_lookup_names_a_lingering_node() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        larry.presence::<String, u32>(PresenceConfig::new("online").linger(HOUR)).unwrap();
        let _entry = online(&gary).register("lobby", &1).unwrap();
        cluster.advance(SECOND).await;
        cluster.pause("gary");
        cluster.advance(SILENCE).await;
        assert_eq!(winner(&larry), Some((1, "gary".to_owned())));
    });
}

#[test]
fn a_failed_registration_replaces_nothing() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let names = larry.presence::<String, String>(PresenceConfig::new("names").quota(100)).unwrap();
        let first = names.register("lamp", &"short".to_owned()).unwrap();
        let too_large = names.register("lamp", &"long".repeat(30));
        assert!(matches!(too_large, Err(WriteError::Store(StoreWriteError::Quota { .. }))), "{too_large:?}");
        let nested = larry.table::<u8, Lww<bool>>("other").unwrap().update(&1, |_| {
            Some(matches!(names.register("lamp", &String::new()), Err(WriteError::Store(StoreWriteError::Nested))))
        });
        assert_eq!(nested, Ok(Some(true)));
        assert_eq!((first.has_lost(), names.lookup("lamp").unwrap().id), (false, first.id()));
    });
}

#[test]
fn groups_are_listed_with_the_counts_of_what_is_shown() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let tracked = [(&larry, "lobby"), (&gary, "lobby"), (&gary, "lobby"), (&gary, "attic")];
        let _tracked = tracked.map(|(node, room)| online(node).track(room, &0).unwrap());
        let _registered = [1, 2].map(|user| online(&larry).register("lobby", &user).unwrap());
        cluster.advance(SECOND).await;
        assert_eq!(online(&larry).groups(), [("attic".to_owned(), 1), ("lobby".to_owned(), 4)]);
        assert_eq!((lobby(&gary), online(&gary).count("lobby")), (vec![0, 0, 0, 2], 4));
        assert!(online(&gary).list("lobby").is_sorted() && online(&gary).lookup("attic").is_none());
        cluster.crash("gary");
        cluster.advance(SECOND).await;
        assert_eq!((online(&larry).groups(), online(&larry).count("attic")), (vec![("lobby".to_owned(), 2)], 0));

        let single = larry.presence::<(), u32>("single").unwrap();
        let _entry = single.track(&(), &1).unwrap();
        assert_eq!(single.groups(), [((), 1)]);
    });
}

#[test]
fn the_count_of_a_large_group_follows_its_list() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let counts = || (online(&larry).count("lobby"), lobby(&larry).len());
        let _registered = [&larry, &gary].map(|node| online(node).register("lobby", &0).unwrap());
        let track = |node: &Cluster| Vec::from_iter((0..50).map(|user| online(node).track("lobby", &user).unwrap()));
        let (mut own, _others) = (track(&larry), track(&gary));
        own[0].update(&7).unwrap();
        own.truncate(45);
        cluster.advance(SECOND).await;
        assert_eq!(counts(), (96, 96));
        let _latest = online(&larry).register("lobby", &1).unwrap();
        cluster.crash("gary");
        cluster.advance(SECOND).await;
        assert_eq!(counts(), (46, 46));
    });
}
