//! Entries of nodes that are killed, paused, cut off, evicted or replaced.

use unisono::config::TimingConfig;
use unisono::internal::store::TableName;

use super::*;
use crate::workloads::sample;

/// The rows of the presence that a node holds, hidden ones included.
fn rows(cluster: &TestCluster, node: &str) -> usize {
    let (node, table) = (cluster.index(node), TableName::new("@online|live").unwrap());
    cluster.with_simulation(|simulation| simulation.store(node).table(&table).len())
}

fn linger(node: &Cluster, linger: Duration) {
    node.presence::<String, u32>(PresenceConfig::new("online").linger(linger)).unwrap();
}

async fn nodes_that_evict_soon(cluster: &TestCluster) -> [Cluster; 3] {
    let timing = TimingConfig { evict_after: Some(5 * SECOND), ..Default::default() };
    let all = cluster.start_all(NAMES, move |builder| builder.timing(timing)).await.unwrap();
    cluster.settle().await.unwrap();
    all
}

#[test]
fn the_entries_of_a_killed_node_are_gone_within_50_ms() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, NAMES).await;
        let _entries = [(&larry, 1), (&mary, 2)].map(|(node, user)| online(node).track("lobby", &user).unwrap());
        cluster.assert_converged().await;
        let mut watches = [&larry, &gary].map(WatchedLobby::new);
        cluster.crash("mary");
        cluster.advance(Duration::from_millis(50)).await;
        for watch in &mut watches {
            assert_eq!(watch.changes().await, [(Some(2), None)]);
        }
        assert_eq!(lobby(&gary), [1]);
        let [harry] = nodes(&cluster, ["harry"]).await;
        linger(&harry, 60 * SECOND);
        assert_eq!((rows(&cluster, "harry"), lobby(&harry)), (2, vec![1]), "a joining node shows no dead node's entry");
    });
}

#[test]
fn a_list_is_as_new_as_the_status() {
    TestCluster::run(1, |cluster| async move {
        let [larry, _gary, mary] = nodes(&cluster, NAMES).await;
        let _entry = online(&mary).track("lobby", &1).unwrap();
        cluster.assert_converged().await;
        cluster.crash("mary");
        // This task waits before the task of the presence does, so it is woken first.
        let reader = tokio::spawn(async move {
            assert_eq!(lobby(&larry), [1]);
            larry.wait_until(|status| status.members.iter().any(|member| !member.in_view), SECOND).await.unwrap();
            lobby(&larry)
        });
        assert!(reader.await.unwrap().is_empty());
    });
}

#[test]
fn the_entry_of_a_paused_node_is_hidden_and_returns_without_a_write() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, _gary, mary] = nodes(&cluster, NAMES).await;
        let entry = online(&mary).track("lobby", &1).unwrap();
        cluster.assert_converged().await;
        let mut watch = WatchedLobby::new(&larry);
        cluster.pause("mary");
        cluster.advance(SILENCE).await;
        assert_eq!((watch.changes().await, rows(&cluster, "larry")), (vec![(Some(1), None)], 1));
        cluster.resume("mary");
        cluster.advance(SILENCE).await;
        assert_eq!(watch.changes().await, [(None, Some(1))]);
        assert_eq!(online(&larry).list("lobby"), [(entry.id(), 1)]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn linger_bridges_a_short_absence_and_ends_in_a_long_one() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, NAMES).await;
        linger(&larry, 30 * SECOND);
        linger(&gary, Duration::MAX);
        let _entry = online(&mary).track("lobby", &1).unwrap();
        cluster.assert_converged().await;
        let mut watch = WatchedLobby::new(&larry);
        cluster.pause("mary");
        cluster.advance(SILENCE).await;
        assert_eq!(larry.active_nodes().len(), 2);
        cluster.resume("mary");
        cluster.advance(SILENCE).await;
        cluster.crash("mary");
        cluster.advance(29 * SECOND).await;
        assert_eq!(watch.changes().await, []);
        cluster.advance(2 * SECOND).await;
        assert_eq!((watch.changes().await, lobby(&gary)), (vec![(Some(1), None)], vec![1]));
    });
}

#[test]
fn a_leave_and_a_restart_remove_entries_at_once_despite_linger() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, NAMES).await;
        linger(&larry, 60 * SECOND);
        let _entries = [(&gary, 1), (&mary, 2)].map(|(node, user)| online(node).track("lobby", &user).unwrap());
        cluster.assert_converged().await;
        let mut watch = WatchedLobby::new(&larry);
        gary.leave().await.unwrap();
        cluster.advance(Duration::from_millis(50)).await;
        assert_eq!(watch.changes().await, [(Some(1), None)]);
        cluster.restart("mary").await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(watch.changes().await, [(Some(2), None)]);
        assert_eq!([rows(&cluster, "larry"), rows(&cluster, "mary")], [0, 0]);
    });
}

#[test]
fn the_entries_of_an_evicted_node_return_with_it() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, _gary, mary] = nodes_that_evict_soon(&cluster).await;
        let [_kept, dropped] = [1, 2].map(|user| online(&mary).track("lobby", &user).unwrap());
        cluster.assert_converged().await;
        let mut watch = WatchedLobby::new(&larry);
        cluster.pause("mary");
        cluster.advance(2 * SILENCE).await;
        assert_eq!((watch.users().await, rows(&cluster, "larry")), (vec![], 0));
        drop(dropped);
        cluster.resume("mary");
        cluster.assert_converged().await;
        assert_eq!(watch.changes().await, [(None, Some(1))]);
    });
}

/// Each node has 100 entries. During the split it removes 40, changes one and adds one.
async fn split_and_heal(cluster: &TestCluster, all: [Cluster; 3], rows_on_the_small_side: usize) {
    let track = |place: usize, user: u32| online(&all[place]).track("lobby", &user).unwrap();
    let mut entries = [(0, 0), (1, 100), (2, 200)]
        .map(|(place, first)| (first..first + 100).map(|user| track(place, user)).collect::<Vec<_>>());
    cluster.assert_converged().await;
    let mut watches = all.each_ref().map(WatchedLobby::new);
    let split = cluster.partition(&[&["larry", "gary"], &["mary"]]);
    for (place, entries) in entries.iter_mut().enumerate() {
        entries.truncate(60);
        entries[0].update(&1_000).unwrap();
        entries.push(track(place, 2_000));
    }
    cluster.advance(2 * SILENCE).await;
    assert_eq!(all.each_ref().map(|node| lobby(node).len()), [122, 122, 61]);
    assert_eq!(rows(cluster, "mary"), rows_on_the_small_side);
    split.heal();
    cluster.assert_converged().await;
    let expected: Vec<u32> = (1..60).chain(101..160).chain(201..260).chain([1_000; 3]).chain([2_000; 3]).collect();
    for (node, watch) in all.iter().zip(&mut watches) {
        assert_eq!((&watch.users().await, &lobby(node)), (&expected, &expected));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn joins_updates_and_leaves_during_a_split_arrive_after_it() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        split_and_heal(&cluster, nodes(&cluster, NAMES).await, 261).await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn sides_that_have_evicted_each_other_show_all_entries_again() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        split_and_heal(&cluster, nodes_that_evict_soon(&cluster).await, 61).await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_entry_follows_a_new_replica_id() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let all = nodes(&cluster, NAMES).await;
        let entry = online(&all[2]).track("lobby", &1).unwrap();
        cluster.assert_converged().await;
        let (former, mut watches) = (entry.id(), all.each_ref().map(WatchedLobby::new));
        // Rows with dots that mary has not drawn tell it that another process uses its id.
        let ([larry, gary, mary], table) = (NAMES.map(|name| cluster.index(name)), TableName::new("lot").unwrap());
        cluster.with_simulation(|simulation| {
            simulation.forge(&table, b"key", mary, 1_000_000, gary, larry);
            simulation.forge(&table, b"key", mary, 1_000_000, larry, gary);
        });
        cluster.advance(3 * SILENCE).await;
        assert_ne!(entry.id().replica, former.replica);
        for (node, watch) in all.iter().zip(&mut watches) {
            assert_eq!((watch.users().await, online(node).list("lobby")), (vec![1], vec![(entry.id(), 1)]));
        }
        drop(entry);
        cluster.assert_converged().await;
        assert_eq!(NAMES.map(|name| rows(&cluster, name)), [0; 3]);
    });
}
