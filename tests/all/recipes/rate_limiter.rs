#[allow(unreachable_pub, reason = "it is written for a library")]
#[path = "../../../examples/recipes/rate_limiter.rs"]
mod recipe;

use recipe::{LIMIT, RateLimiter, WINDOW};
use unisono::Counter;

use super::run_on_all_hosts;
use crate::workloads::SECOND;

/// Returns how many of the requests were allowed.
fn send(limiter: &RateLimiter, requests: i64) -> i64 {
    (0..requests).map(|_| i64::from(limiter.allow("client").unwrap())).sum()
}

#[test]
fn the_requests_of_a_crashed_node_count_until_their_window_expires() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, b, c] = &hosts.start(&cluster).await.map(|node| RateLimiter::open(&node).unwrap());
        assert_eq!(send(a, 60), 60);
        cluster.advance(SECOND).await;
        cluster.crash("a");
        cluster.advance(5 * SECOND).await;
        assert_eq!(send(b, LIMIT), LIMIT - 60);
        cluster.advance(WINDOW - 7 * SECOND).await;
        assert_eq!(send(c, 1), 0);
        assert!(c.allow("another client").unwrap());
        cluster.advance(2 * SECOND).await;
        assert_eq!(send(c, 2 * LIMIT), LIMIT);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn each_side_of_a_partition_allows_the_limit_and_the_counts_then_add_up() {
    run_on_all_hosts(async |cluster, hosts| {
        let nodes = hosts.start(&cluster).await;
        let [a, b, c] = &nodes.each_ref().map(|node| RateLimiter::open(node).unwrap());
        let partition = cluster.partition(&[&["a"], &["b", "c"]]);
        assert_eq!([send(a, 2 * LIMIT), send(b, 2 * LIMIT)], [LIMIT; 2]);
        cluster.advance(5 * SECOND).await;
        partition.heal();
        cluster.assert_converged().await;
        assert_eq!(send(c, 1), 0);
        assert_eq!(nodes[2].table::<String, Counter>("requests").unwrap().get("client"), Some(2 * LIMIT));
        cluster.advance(WINDOW).await;
        assert_eq!(send(c, 2 * LIMIT), LIMIT);
    });
}

#[test]
fn the_edge_of_a_window_lets_nearly_twice_the_limit_through() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, ..] = &hosts.start(&cluster).await.map(|node| RateLimiter::open(&node).unwrap());
        assert_eq!(send(a, 1), 1);
        cluster.advance(WINDOW - SECOND).await;
        let before = send(a, 2 * LIMIT);
        cluster.advance(2 * SECOND).await;
        assert_eq!(before + send(a, 2 * LIMIT), 2 * LIMIT - 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_crawler_fills_the_table_only_to_its_quota() {
    unisono::testkit::TestCluster::run(1, |cluster| async move {
        let limiter = RateLimiter::open(&cluster.start("a", |builder| builder).await.unwrap()).unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(send(&limiter, 1), 1);
        let address = |number: u32| std::net::Ipv4Addr::from(number.wrapping_mul(2_654_435_761)).to_string();
        let clients = (0..100_000).take_while(|number| limiter.allow(&address(*number)).is_ok()).count();
        assert!((40_000..50_000).contains(&clients), "{clients}");
        assert_eq!(send(&limiter, 2 * LIMIT), LIMIT - 1, "a known client is still counted");
        cluster.advance(WINDOW + 2 * SECOND).await;
        assert!(limiter.allow("a new client").unwrap());
    });
}
