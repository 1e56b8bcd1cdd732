#[allow(unreachable_pub, reason = "it is written for a library")]
#[path = "../../../examples/recipes/cache.rs"]
mod recipe;

use std::time::Duration;

use recipe::{Cache, TTL};
use unisono::Lww;
use unisono::member::ReplicateTo;

use super::run_on_all_hosts;
use crate::workloads::SECOND;

const DELAY: Duration = Duration::from_millis(50);

async fn read(cache: &Cache, key: &str, in_database: &str) -> String {
    cache.get_or_load(key, async { in_database.to_owned() }).await
}

#[test]
fn an_invalidation_across_a_partition_hides_the_value_and_a_removal_does_not() {
    run_on_all_hosts(async |cluster, hosts| {
        let nodes = hosts.start(&cluster).await;
        let [a, b, _] = &nodes.each_ref().map(|node| Cache::open(node).unwrap());
        let plain = nodes.each_ref().map(|node| node.table::<String, Lww<u32>>("plain").unwrap());
        let keys: Vec<_> = (0..500).map(|number| format!("key {number}")).collect();
        let partition = cluster.partition(&[&["a"], &["b", "c"]]);
        for key in &keys {
            b.invalidate(key).unwrap();
        }
        cluster.advance(DELAY).await;
        for key in &keys {
            read(a, key, "old").await;
            plain[0].insert(key, &1).unwrap();
        }
        cluster.advance(DELAY).await;
        for key in &keys {
            b.invalidate(key).unwrap();
            plain[1].remove(key).unwrap();
        }
        cluster.advance(5 * SECOND).await;
        assert_eq!(read(a, &keys[0], "new").await, "old");
        partition.heal();
        cluster.assert_converged().await;
        assert_eq!(plain[1].len(), 500);
        for key in &keys {
            assert_eq!(read(a, key, "new").await, "new");
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_value_survives_its_invalidation_under_packet_loss() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, b, c] = &hosts.start(&cluster).await.map(|node| Cache::open(&node).unwrap());
        let _loss = cluster.network().add(unisono::testkit::NetworkRule::loss(0.1));
        // Each batch is checked long before its TTL.
        for batch in 0..10 {
            let keys: Vec<_> = (0..50).map(|number| format!("key {batch} {number}")).collect();
            for key in &keys {
                read(a, key, "old").await;
                cluster.advance(DELAY).await;
                b.invalidate(key).unwrap();
            }
            cluster.settle_within(TTL / 2).await.unwrap();
            for key in &keys {
                assert_eq!(read(c, key, "new").await, "new");
            }
        }
    });
}

#[test]
fn a_crash_loses_only_the_invalidation_that_was_not_replicated() {
    run_on_all_hosts(async |cluster, hosts| {
        let nodes = hosts.start(&cluster).await;
        let [a, b, _] = &nodes.each_ref().map(|node| Cache::open(node).unwrap());
        for key in ["valid", "awaited", "lost"] {
            read(a, key, "old").await;
        }
        a.invalidate("awaited").unwrap();
        nodes[0].wait_replicated(ReplicateTo::All, SECOND).await.unwrap();
        let _partition = cluster.partition(&[&["a"], &["b", "c"]]);
        a.invalidate("lost").unwrap();
        cluster.crash("a");
        cluster.advance(5 * SECOND).await;
        assert_eq!(read(b, "valid", "new").await, "old");
        assert_eq!(read(b, "awaited", "new").await, "new");
        assert_eq!(read(b, "lost", "new").await, "old");
    });
}

#[test]
fn a_racing_fill_stays_stale_until_the_ttl() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, b, _] = &hosts.start(&cluster).await.map(|node| Cache::open(&node).unwrap());
        let slow_load = async {
            b.invalidate("key").unwrap();
            cluster.advance(DELAY).await;
            "old".to_owned()
        };
        a.get_or_load("key", slow_load).await;
        cluster.advance(TTL - SECOND).await;
        assert_eq!(read(b, "key", "new").await, "old");
        cluster.advance(2 * SECOND).await;
        assert_eq!(read(b, "key", "new").await, "new");
    });
}
