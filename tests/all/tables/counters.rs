//! Counters: shares of ended processes are folded, and counters expire.

use std::sync::Arc;

use unisono::error::WriteError;
use unisono::internal::id::ReplicaId;
use unisono::internal::store::{Store, StoreConfig, StoredTable, TableName};
use unisono::internal::time::{Instant, Now};
use unisono::internal::values::{
    ReplicaShareAuthor, ReplicaShareIndex, TableValue, merge_replica_shares, replica_share_row_key,
    replica_share_row_value,
};
use unisono::table::Merge;
use unisono::{Counter, Table};

use super::*;
use crate::workloads::folds::*;
use crate::workloads::{SECOND, sample};

const DAY: Duration = Duration::from_secs(86_400);

/// Opens the table of counters in a store, as a node does.
fn open_counters(store: &Store) -> (Arc<StoredTable>, Arc<ReplicaShareIndex>) {
    let table = store.table(&TableName::new("passages|counter").unwrap());
    let index = Arc::new(ReplicaShareIndex::new(Counter::SHARES.unwrap()));
    store.watch_with_existing_rows(&table, Arc::clone(&index) as _);
    store.register_compactor(Arc::clone(&table), Arc::clone(&index) as _);
    (table, index)
}

/// The key and the value of a share with the amount 7.
fn share_of(replica: ReplicaId) -> (Vec<u8>, Vec<u8>) {
    // Version 1, no removal marker, replaces nothing.
    let value = replica_share_row_value(ReplicaShareAuthor { replica, node: 1 }, &[1, 0, 0, 14]);
    (replica_share_row_key(b"k", &[], replica).unwrap(), value)
}

#[test]
fn a_fold_forgets_its_authors_after_the_grace() {
    let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
    store.open();
    let (table, index) = open_counters(&store);
    let at = |span: Duration| Now::new(Instant::ZERO + span, span.as_millis().try_into().unwrap());
    let mut ended = (100..200).map(ReplicaId);
    for (key, value) in ended.clone().map(share_of) {
        store.put(at(SECOND), table.name(), &key, &value).unwrap();
    }
    store.record_ended(at(SECOND), &mut ended);
    let bytes = [1, 10, 12].map(|day| {
        for now in (60..64).map(|second| at(day * DAY + second * SECOND)) {
            store.report(now);
            store.fold_shares(now);
            store.compact(now);
        }
        assert_eq!(merge_replica_shares::<Counter>(&index.live_crdt_shares_of_key(b"k")), Ok(Some(700)));
        assert_eq!(table.len(), 1, "day {day}");
        table.bytes()
    });
    assert!(bytes[0] == bytes[1] && bytes[2] < 50, "{bytes:?}");
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_write_to_a_merged_value_replaces_the_shares_of_departed_nodes() {
    TestCluster::run(1, |cluster| async move {
        let seen = |node: &Cluster| node.table::<u8, Merge<crdts::GSet<u32>>>("seen").unwrap();
        let larry = start(&cluster, "larry").await;
        for number in 0..5 {
            let pod = start(&cluster, &format!("pod-{number}")).await;
            cluster.advance(20 * SECOND).await;
            seen(&pod).update(&0, |all| all.insert(number)).unwrap();
            assert!(pod.leave().await.unwrap().is_empty());
        }
        assert_eq!(seen(&larry).get(&0).unwrap().read().len(), 5);
        cluster.advance(30 * SECOND).await;
        assert_eq!(larry.snapshot().table("seen").unwrap().rows, 1);
    });
}

fn requests(node: &Cluster) -> Table<u8, Counter> {
    node.table("requests").unwrap()
}

#[test]
fn the_first_addition_sets_the_end_of_a_counter_on_all_nodes() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await.map(|node| requests(&node));
        assert_eq!(larry.add_for(&0, 1, Duration::ZERO), Err(WriteError::ZeroTtl));
        assert_eq!(larry.add_for(&0, 1, 10 * SECOND), Ok(1));
        larry.add(&1, 1).unwrap();
        let end = larry.expires_at(&0).unwrap();
        cluster.advance(6 * SECOND).await;
        assert_eq!((gary.add_for(&0, 10, 10 * SECOND), gary.add(&0, 100)), (Ok(11), Ok(111)));
        assert_eq!((gary.add_for(&1, 1, SECOND), gary.expires_at(&1)), (Ok(2), None), "it began without an end");
        cluster.advance(3 * SECOND).await;
        assert_eq!((larry.add_for(&0, 1, 10 * SECOND), gary.expires_at(&0)), (Ok(112), Some(end)));
        cluster.advance(2 * SECOND).await;
        assert_eq!((larry.get(&0), gary.get(&0), gary.get(&1)), (None, None, Some(2)));
        assert_eq!(gary.add_for(&0, 5, 10 * SECOND), Ok(5));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn concurrent_first_additions_all_count_and_expire_at_their_own_ends() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await.map(|node| requests(&node));
        let split = cluster.partition(&[&["larry"], &["gary", "mary"]]);
        larry.add_for(&0, 1, 30 * SECOND).unwrap();
        cluster.advance(10 * SECOND).await;
        gary.add_for(&0, 10, 30 * SECOND).unwrap();
        split.heal();
        cluster.advance(10 * SECOND).await;
        assert_eq!(mary.add_for(&0, 100, 30 * SECOND), Ok(111));
        cluster.advance(15 * SECOND).await;
        assert_eq!([&larry, &gary, &mary].map(|table| table.get(&0)), [Some(10); 3]);
        cluster.advance(10 * SECOND).await;
        assert!(larry.is_empty() && gary.is_empty() && mary.is_empty());
    });
}

#[test]
fn a_removed_count_stays_removed_when_the_next_one_expires() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = nodes(&cluster, ["larry", "gary", "mary"]).await.map(|node| requests(&node));
        gary.add(&0, 5).unwrap();
        cluster.assert_converged().await;
        // While a member is Down, replaced shares are not compacted.
        cluster.unplug("mary");
        assert_eq!((larry.remove(&0), larry.add_for(&0, 1, SECOND)), (Ok(Some(5)), Ok(1)));
        cluster.advance(5 * SECOND).await;
        assert_eq!((larry.get(&0), gary.get(&0)), (None, None));
    });
}
