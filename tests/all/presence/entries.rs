//! Tracking, listing and watching while all nodes run.

use unisono::recorder::replay;
use unisono::{Lww, config::RecorderConfig};

use super::*;
use crate::support::scratch::ScratchDir;
use crate::workloads::keys::key;
use crate::workloads::sample;

#[test]
fn an_entry_joins_changes_and_leaves_on_all_nodes_of_a_cluster_with_a_key() {
    TestCluster::run(1, |cluster| async move {
        let all = cluster.start_all(NAMES, |builder| builder.key(key(0))).await.unwrap();
        cluster.settle().await.unwrap();
        let mut watches = all.each_ref().map(WatchedLobby::new);
        let _elsewhere = online(&all[0]).track("kitchen", &9).unwrap();
        let entry = online(&all[0]).track("lobby", &1).unwrap();
        assert_eq!(online(&all[0]).list("lobby"), [(entry.id(), 1)]);
        cluster.advance(SECOND).await;
        entry.update(&2).unwrap();
        entry.update(&2).unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(online(&all[2]).list("lobby"), [(entry.id(), 2)]);
        drop(entry);
        cluster.advance(SECOND).await;
        for (node, watch) in all.iter().zip(&mut watches) {
            assert_eq!(watch.changes().await, [(None, Some(1)), (Some(1), Some(2)), (Some(2), None)]);
            assert_eq!((online(node).count("lobby"), online(node).count("kitchen")), (0, 1));
        }
    });
}

#[test]
fn equal_entries_are_listed_separately_and_the_unit_type_is_one_group() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let everyone: Presence<(), u32> = larry.presence("everyone").unwrap();
        let [phone, laptop] = [1, 1].map(|user| everyone.track(&(), &user).unwrap());
        assert_eq!(everyone.list(&()), [(phone.id(), 1), (laptop.id(), 1)]);
        drop(phone);
        assert_eq!(everyone.list(&()), [(laptop.id(), 1)]);
    });
}

#[test]
fn a_watcher_has_an_entry_as_soon_as_the_node_holds_it() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let mut watch = WatchedLobby::new(&gary);
        let _entry = online(&larry).track("lobby", &1).unwrap();
        let [written, read] = [&larry, &gary].map(|node| node.table::<u8, Lww<u8>>("after").unwrap());
        written.insert(&0, &0).unwrap();
        read.wait_until(|rows| rows.len() == 1, SECOND).await.unwrap();
        assert_eq!(watch.users().await, [1]);
    });
}

#[test]
fn a_joiner_lists_what_a_lone_node_has_tracked() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let _entry = online(&larry).track("lobby", &1).unwrap();
        drop(online(&larry).track("lobby", &2).unwrap());
        let gary = cluster.start("gary", |builder| builder).await.unwrap();
        let mut early = WatchedLobby::new(&gary);
        let [mary] = nodes(&cluster, ["mary"]).await;
        assert_eq!((early.users().await, lobby(&mary)), (vec![1], vec![1]));
    });
}

#[test]
fn watches_that_begin_during_changes_have_no_gap() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let (mut entries, mut watches) = (Vec::new(), Vec::new());
        for user in 0..60 {
            entries.push(online(&larry).track("lobby", &user).unwrap());
            if user % 3 == 2 {
                drop(entries.remove(0));
                entries[0].update(&(1_000 + user)).unwrap();
            }
            watches.push(WatchedLobby::new(&gary));
            cluster.advance(Duration::from_millis(u64::from(user % 2))).await;
        }
        cluster.assert_converged().await;
        assert_eq!(lobby(&larry).len(), 40);
        for watch in &mut watches {
            assert_eq!(watch.users().await, lobby(&larry));
        }
    });
}

#[test]
fn a_slow_watcher_is_told_and_a_watch_ends_with_its_node() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let mut watch = online(&larry).watch("lobby").1.with_capacity(1);
        let _entries = [1, 2, 3].map(|user| online(&larry).track("lobby", &user).unwrap());
        assert_eq!(watch.next().await.unwrap().unwrap_err().missed, 2);
        assert_eq!(watch.next().await.unwrap().unwrap().new, Some(3));
        cluster.crash("larry");
        assert_eq!(watch.next().await, None);
    });
}

#[test]
fn a_guard_that_is_dropped_within_a_table_write_removes_its_entry() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let mut entry = Some(online(&larry).track("lobby", &1).unwrap());
        cluster.assert_converged().await;
        assert_eq!(lobby(&gary), [1]);
        let table = larry.table::<u8, Lww<bool>>("flags").unwrap();
        table.update(&0, |_| Some(entry.take().is_some())).unwrap();
        cluster.advance(SECOND).await;
        assert_eq!([lobby(&larry), lobby(&gary)], [[0; 0]; 2]);
    });
}

#[test]
fn entries_are_in_the_metrics_and_in_no_snapshot_or_export() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, NAMES).await;
        let _entries = [&larry, &gary, &gary, &mary].map(|node| online(node).track("lobby", &1).unwrap());
        let _watch = WatchedLobby::new(&larry);
        drop(online(&larry).watch("kitchen"));
        cluster.assert_converged().await;
        cluster.crash("mary");
        cluster.advance(SECOND).await;
        let metrics = larry.metrics().await.unwrap();
        let values = ["entries", "hidden", "tracked", "watchers", "bytes"]
            .map(|name| metrics.get(&format!("unisono_presence_{name}"), &["online"]).unwrap());
        assert_eq!(values, [3.0, 1.0, 1.0, 1.0, 4.0 * (16.0 + 6.0 + 11.0)]);
        assert!(larry.snapshot_with_rows().tables.is_empty());
        assert_eq!(larry.export(std::io::sink(), &[]).await.unwrap().1.rows, 0);
    });
}

#[test]
fn a_recording_with_presence_replays() {
    let scratch = ScratchDir::new("presence");
    let recorder = RecorderConfig { file: Some(scratch.join("{node}")), ..Default::default() };
    TestCluster::run(1, |cluster| async move {
        let all = cluster.start_all(NAMES, move |builder| builder.recorder(recorder.clone())).await.unwrap();
        cluster.settle().await.unwrap();
        let [kept, dropped, _of_leaver] = all.each_ref().map(|node| online(node).track("lobby", &1).unwrap());
        cluster.advance(2 * SECOND).await;
        kept.update(&2).unwrap();
        drop(dropped);
        all[2].leave().await.unwrap();
        cluster.advance(SILENCE).await;
        assert_eq!(lobby(&all[1]), [2]);
        for node in &all {
            node.stop_recording().await;
        }
    });
    for name in NAMES {
        assert!(replay(scratch.join(name), |_| {}).unwrap().steps > 20);
    }
}
