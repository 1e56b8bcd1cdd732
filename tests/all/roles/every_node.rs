//! A role on every node: where it runs, and what is reported of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use unisono::config::Settings;
use unisono::role::{FencingToken, NewNode, Obstacle, Restarts, Unplaced, WhatIf};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Event, RoleContext, RoleSpec};

use super::{SECOND, drain_events, serve};
use crate::workloads::sample;

const NAMES: [&str; 3] = ["n1", "n2", "n3"];

fn shipper() -> RoleSpec {
    RoleSpec::new("shipper").on_every_node()
}

fn with_role(spec: RoleSpec) -> impl Fn(Builder) -> Builder + Clone {
    move |builder| builder.role_kind("shipper", serve).role_kind("gate", serve).role(spec.clone())
}

fn hosts(cluster: &TestCluster) -> Vec<String> {
    cluster.running("shipper").iter().map(ToString::to_string).collect()
}

/// Wanted and running instances, which the shipped alerts compare. The status and the metrics must say the same.
async fn wanted_and_running(node: &Cluster) -> (u32, usize) {
    let status = node.status();
    let role = status.role("shipper").unwrap();
    #[cfg(feature = "inspector")]
    assert_eq!(node.metrics().await.unwrap().get("unisono_role_wanted", &["shipper"]), Some(role.wanted.into()));
    (role.wanted, role.running().count())
}

fn tokens(node: &Cluster) -> Vec<FencingToken> {
    node.status().role("shipper").unwrap().hosts.iter().map(|host| host.token).collect()
}

#[cfg(feature = "slow-tests")]
#[test]
fn instances_come_and_go_with_the_suitable_nodes_and_none_is_reported_missing() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        let plain = with_role(shipper().only_on("disk", "ssd"));
        let with_ssd = || |builder| with_role(shipper().only_on("disk", "ssd"))(builder).label("disk", "ssd");
        let observer = cluster.start("plain", plain).await.unwrap();
        cluster.converged_state().allow_shortfall("shipper").await.unwrap();
        assert_eq!(wanted_and_running(&observer).await, (0, 0));
        assert_eq!(observer.roles()[0].unplaced, Some(Unplaced::NoLabels));
        let mut events = observer.events();
        let [_, n2, _] = cluster.start_all(NAMES, with_ssd()).await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(hosts(&cluster), NAMES);
        assert_eq!(wanted_and_running(&observer).await, (3, 3));
        assert!(!observer.snapshot().to_string().contains("more cannot be placed"));
        let explained = observer.explain("shipper").await.unwrap().to_string();
        assert!(explained.contains("one on every node asked for, 3 can run, 3 assigned"), "{explained}");
        let first = observer.roles()[0].hosts[0].started;
        n2.leave().await.unwrap();
        cluster.crash("n3");
        cluster.start("n4", with_ssd()).await.unwrap();
        cluster.advance(20 * SECOND).await;
        assert_eq!(hosts(&cluster), ["n1", "n4"]);
        assert_eq!(wanted_and_running(&observer).await, (2, 2));
        assert_eq!(observer.roles()[0].hosts[0].started, first);
        let told = drain_events(&mut events).await;
        assert!(!told.iter().any(|it| matches!(it, Event::RoleGap { .. } | Event::RoleOverlap { .. })), "{told:?}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_on_which_it_fails_is_missing_and_keeps_trying() {
    TestCluster::run(1, |cluster| async move {
        let is_broken = Arc::new(AtomicBool::new(true));
        let restarts = Restarts { max_failures: 0, exclusion: 5 * SECOND, ..Restarts::default() };
        let shared = Arc::clone(&is_broken);
        let setup = move |builder: Builder| {
            let is_broken = Arc::clone(&shared);
            let task = move |context: RoleContext| {
                let fails = context.cluster().node().as_str() == "n2" && is_broken.load(Ordering::Relaxed);
                async move { if fails { Err("no disk".into()) } else { serve(context).await } }
            };
            builder.role_kind("shipper", task).role(shipper().restarts(restarts))
        };
        let [n1, ..] = cluster.start_all(NAMES, setup).await.unwrap();
        cluster.advance(30 * SECOND).await;
        n1.wait_until(|status| status.roles[0].missing() == 1, 10 * SECOND).await.unwrap();
        assert_eq!(wanted_and_running(&n1).await, (3, 2));
        is_broken.store(false, Ordering::Relaxed);
        cluster.advance(10 * SECOND).await;
        assert_eq!(wanted_and_running(&n1).await, (3, 3));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_flaps_is_missing() {
    TestCluster::run(1, |cluster| async move {
        let [n1, ..] = cluster.start_all(NAMES, with_role(shipper())).await.unwrap();
        cluster.assert_converged().await;
        for _ in 0..10 {
            cluster.pause("n3");
            cluster.advance(5 * SECOND).await;
            cluster.resume("n3");
            cluster.advance(2 * SECOND).await;
            let candidates = n1.explain("shipper").await.unwrap().candidates;
            if candidates.iter().any(|candidate| candidate.obstacle == Some(Obstacle::Unready)) {
                assert_eq!(wanted_and_running(&n1).await, (3, 2));
                return;
            }
        }
        panic!("the node never became unready");
    });
}

#[test]
fn a_node_that_it_is_kept_apart_from_is_not_wanted() {
    TestCluster::run(1, |cluster| async move {
        let [n1, ..] = cluster.start_all(NAMES, with_role(RoleSpec::new("gate"))).await.unwrap();
        cluster.assert_converged().await;
        n1.add_role(shipper().apart_from("gate")).await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(wanted_and_running(&n1).await, (2, 2));
    });
}

#[cfg(feature = "inspector")]
#[test]
fn the_metric_still_asks_for_instances_that_a_partition_policy_holds_back() {
    TestCluster::run(1, |cluster| async move {
        let setup = with_role(shipper().partition(unisono::role::PartitionPolicy::Quorum(3)));
        let [n1, _] = cluster.start_all(["n1", "n2"], setup).await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(n1.roles()[0].wanted, 0);
        assert_eq!(n1.metrics().await.unwrap().get("unisono_role_wanted", &["shipper"]), Some(2.0));
    });
}

#[test]
fn what_if_shows_starts_and_ends_and_no_move() {
    TestCluster::run(1, |cluster| async move {
        let [n1, n2] = cluster.start_all(["n1", "n2"], with_role(shipper())).await.unwrap();
        cluster.assert_converged().await;
        let n3 = NewNode::new("n3".parse().unwrap(), ["shipper"]);
        let moves = n1.what_if(WhatIf::new().without_node(n2.node().clone()).with_node(n3)).await.unwrap();
        let moves: Vec<_> = moves.into_iter().map(|it| (it.from, it.to)).collect();
        assert_eq!(moves, [("n2".parse().ok(), None), (None, "n3".parse().ok())]);
    });
}

/// The tokens of the two oldest of three instances, before and after the youngest has crashed.
async fn tokens_around_a_crash(cluster: &TestCluster) -> [Vec<FencingToken>; 2] {
    for name in NAMES {
        cluster.start(name, with_role(shipper())).await.unwrap();
        cluster.assert_converged().await;
    }
    let before = tokens(&cluster.node("n1"))[..2].to_vec();
    cluster.crash("n3");
    cluster.assert_converged().await;
    cluster.node("n1").converged().await.unwrap();
    [before, tokens(&cluster.node("n1"))]
}

#[test]
fn a_departure_raises_no_token_until_the_role_has_a_count() {
    TestCluster::run(1, |cluster| async move {
        let [before, after] = tokens_around_a_crash(&cluster).await;
        assert_eq!(before, after);
        let n1 = cluster.node("n1");
        n1.add_role(RoleSpec::new("shipper")).await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(wanted_and_running(&n1).await, (1, 1));
        assert!(tokens(&n1)[0] > before[1]);
    });
}

#[test]
fn the_count_is_all_in_a_file_in_the_environment_and_in_json() {
    let file = |count: &str| Settings::from_toml_str(&format!("[[roles]]\nname = 'shipper'\ncount = {count}"));
    for count in ["'all'", "'ALL'", "4294967295"] {
        assert_eq!(file(count).unwrap().config.roles, [shipper()]);
    }
    assert_eq!(file("'3'").unwrap().config.roles[0].count, 3);
    for count in ["'every'", "-1", "4294967296", "true"] {
        let error = file(count).unwrap_err().to_string();
        assert!(error.contains("a number of instances, or \"all\""), "{error}");
    }
    let variables = [("UNISONO_ROLES", "[{ name = 'shipper', count = 'all' }]")];
    assert_eq!(Settings::default().with_env(variables).unwrap().config.roles, [shipper()]);
    let json = serde_json::to_value(shipper()).unwrap();
    assert_eq!(json["count"], "all");
    assert!(serde_json::from_value::<RoleSpec>(json).unwrap().is_on_every_node());
}

/// Released nodes decode the spec, and hash these bytes into their fingerprint.
#[test]
fn between_nodes_the_count_is_the_highest_number() {
    let bytes = unisono::internal::wire::encode(&RoleSpec::new("r").on_every_node());
    assert_eq!(bytes[..10], [1, b'r', 1, b'r', 0, 0xff, 0xff, 0xff, 0xff, 0x0f]);
}
