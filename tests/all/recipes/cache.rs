#![cfg(feature = "slow-tests")]

#[allow(unreachable_pub, reason = "it is written for a library")]
#[path = "../../../examples/recipes/cache.rs"]
mod recipe;

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use futures_util::future::join_all;
use recipe::{Cache, MAX_BYTES, TTL};
use unisono::member::ReplicateTo;

use super::run_on_all_hosts;
use crate::workloads::SECOND;

const DELAY: Duration = Duration::from_millis(50);

async fn read(cache: &Cache, key: &str, in_database: &str) -> String {
    cache.get_or_load(key, async { Ok::<_, Infallible>(in_database.into()) }).await.unwrap().to_string()
}

#[test]
fn a_burst_of_invalidations_across_a_partition_hides_each_value() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, b, _] = &hosts.start(&cluster).await.map(|node| Cache::open(&node).unwrap());
        let keys: Vec<_> = (0..5_000).map(|number| format!("key {number}")).collect();
        let partition = cluster.partition(&[&["a"], &["b", "c"]]);
        for key in &keys {
            read(a, key, "old").await;
            b.invalidate(key).unwrap();
        }
        cluster.advance(5 * SECOND).await;
        assert_eq!(read(a, &keys[4_999], "new").await, "old");
        partition.heal();
        cluster.assert_converged().await;
        for key in &keys {
            assert_eq!(read(a, key, "new").await, "new");
        }
    });
}

#[test]
fn no_value_survives_its_invalidation_under_packet_loss() {
    run_on_all_hosts(async |cluster, hosts| {
        let [_, b, c] = &hosts.start(&cluster).await.map(|node| Cache::open(&node).unwrap());
        let _loss = cluster.network().add(unisono::testkit::NetworkRule::loss(0.1));
        let keys: Vec<_> = (0..50).map(|number| format!("key {number}")).collect();
        for round in 0..10 {
            for key in &keys {
                assert_eq!(read(c, key, &round.to_string()).await, round.to_string());
                b.invalidate(key).unwrap();
                cluster.advance(DELAY).await;
            }
            cluster.settle_within(TTL).await.unwrap();
        }
    });
}

#[test]
fn a_crash_loses_only_the_invalidation_that_was_not_replicated() {
    run_on_all_hosts(async |cluster, hosts| {
        let nodes = hosts.start(&cluster).await;
        let [a, b, _] = &nodes.each_ref().map(|node| Cache::open(node).unwrap());
        for key in ["valid", "awaited", "lost"] {
            read(b, key, "old").await;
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

/// moka reads the real clock, so the old value is still there when twice its TTL has passed in the cluster.
#[test]
fn an_invalidation_during_a_load_hides_the_value_for_longer_than_its_ttl() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, b, _] = &hosts.start(&cluster).await.map(|node| Cache::open(&node).unwrap());
        let slow_load = async {
            b.invalidate("key").unwrap();
            cluster.advance(DELAY).await;
            Ok::<_, Infallible>("old".into())
        };
        a.get_or_load("key", slow_load).await.unwrap();
        cluster.advance(2 * TTL).await;
        assert_eq!(read(a, "key", "new").await, "new");
    });
}

#[test]
fn each_node_loads_a_large_value_once_for_all_its_callers() {
    run_on_all_hosts(async |cluster, hosts| {
        let caches = hosts.start(&cluster).await.map(|node| Cache::open(&node).unwrap());
        let loads = Cell::new(0);
        let load = async || {
            loads.set(loads.get() + 1);
            tokio::time::sleep(SECOND).await;
            Ok::<_, Infallible>("x".repeat(1 << 20).into())
        };
        for _ in 0..2 {
            join_all(caches.iter().cycle().take(300).map(|cache| cache.get_or_load("key", load()))).await;
            assert_eq!(loads.get(), 3);
        }
    });
}

#[test]
fn a_crawler_fills_the_cache_only_to_its_bound_and_invalidations_still_work() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, ..] = &hosts.start(&cluster).await.map(|node| Cache::open(&node).unwrap());
        let page = "x".repeat(64 << 10);
        for number in 0..4_000 {
            read(a, &number.to_string(), &page).await;
        }
        let mut kept = 0;
        for number in 0..4_000 {
            let hit = a.get_or_load(&number.to_string(), async { Err(()) }).await;
            kept += hit.map_or(0, |value| value.len() as u64);
        }
        // moka evicts in batches.
        assert!((MAX_BYTES / 2..MAX_BYTES + MAX_BYTES / 8).contains(&kept), "{kept}");
        a.invalidate("0").unwrap();
        assert_eq!(read(a, "0", "new").await, "new");
    });
}
