//! Where roles are placed, and how they are balanced, tested through the public interface.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use unisono::role::{Balance, PlacementReason, WhatIf};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Event, RoleSpec};

use crate::workloads::idle;

unisono::signals! {
    /// The signals of the nodes in these tests.
    struct Work {
        amount backlog: 1.0,
    }
}

/// Longer than the rebalance delay, the agreement on its end, and a few moves take.
const REBALANCE_WAIT: Duration = Duration::from_secs(20);

fn gate_name(number: usize) -> String {
    format!("gate-{number:03}")
}

/// A node that can run gates, and asks for `count` of them.
fn gates(builder: Builder, count: usize) -> Builder {
    (0..count).fold(builder.role_kind("gate", idle), |builder, number| {
        builder.role(RoleSpec::new(gate_name(number)).kind("gate"))
    })
}

/// The host of each gate.
fn hosts(cluster: &TestCluster, count: usize) -> Vec<String> {
    let host = |number| cluster.running(&gate_name(number)).pop().map(|node| node.to_string());
    (0..count).map(|number| host(number).unwrap_or_default()).collect()
}

/// The number of gates on each node, the highest first.
fn gates_per_node(cluster: &TestCluster, count: usize) -> Vec<usize> {
    let mut nodes = BTreeMap::<String, usize>::new();
    hosts(cluster, count).into_iter().for_each(|host| *nodes.entry(host).or_default() += 1);
    let mut shares: Vec<usize> = nodes.into_values().collect();
    shares.sort_unstable_by(|a, b| b.cmp(a));
    shares
}

fn set_load(cluster: &Cluster, length: f64) {
    cluster.signals::<Work>().unwrap().set_amount_backlog(length).unwrap();
}

/// Lets time pass in steps of a second, and counts how often each gate changed its host. During a handover a gate may
/// run nowhere for less than a second, which is not a move.
async fn moves_within(cluster: &TestCluster, count: usize, span: Duration) -> Vec<usize> {
    let mut moves = vec![0; count];
    let (mut last_hosts, mut before) = (hosts(cluster, count), hosts(cluster, count));
    for _ in 0..span.as_secs() {
        cluster.advance(Duration::from_secs(1)).await;
        let now = hosts(cluster, count);
        for number in 0..count {
            let (host, last) = (&now[number], &mut last_hosts[number]);
            assert!(!(host.is_empty() && before[number].is_empty()), "{} ran nowhere", gate_name(number));
            if !host.is_empty() && host != last {
                moves[number] += usize::from(!last.is_empty());
                last.clone_from(host);
            }
        }
        before = now;
    }
    moves
}

async fn start(cluster: &TestCluster, names: &[&str], count: usize, balance: Balance) {
    for name in names {
        cluster.start(name, move |builder| gates(builder, count).balance(balance)).await.unwrap();
    }
    cluster.settle().await.unwrap();
}

/// The first node has four gates, two nodes join, and the first crashes. Its gates go to the less busy of the two,
/// whatever roles those had taken over before.
#[test]
fn roles_of_a_dead_node_go_to_the_least_busy_node() {
    TestCluster::run_seeds(0..60, |cluster| async move {
        let balance = [Balance::Even, Balance::Sticky, Balance::Off][usize::try_from(cluster.seed() % 3).unwrap()];
        start(&cluster, &["larry"], 4, balance).await;
        start(&cluster, &["gary", "mary"], 4, balance).await;
        if cluster.seed() % 2 == 0 {
            cluster.advance(REBALANCE_WAIT).await;
        }
        cluster.crash("larry");
        cluster.settle().await.unwrap();
        assert_eq!(gates_per_node(&cluster, 4), [2, 2], "seed {}, {balance}", cluster.seed());
    });
}

/// A load is published within a second, and affects the next placement just as it affects `allocate()`.
#[test]
fn a_node_that_is_busy_for_two_seconds_gets_no_roles() {
    for seed in 0..5 {
        TestCluster::run(seed, |cluster| async move {
            start(&cluster, &["larry", "gary", "mary"], 0, Balance::Even).await;
            cluster.advance(REBALANCE_WAIT).await;
            set_load(&cluster.node("gary"), 50.0);
            cluster.advance(Duration::from_secs(2)).await;
            assert_eq!(cluster.node("larry").allocation_list().last().unwrap().node.as_str(), "gary");
            for number in 0..24 {
                cluster.node("larry").add_role(RoleSpec::new(gate_name(number)).kind("gate")).await.unwrap();
            }
            cluster.settle().await.unwrap();
            assert_eq!(gates_per_node(&cluster, 24), [12, 12], "seed {seed}: {:?}", hosts(&cluster, 24));
            assert!(!hosts(&cluster, 24).contains(&"gary".to_owned()));
            let explained = cluster.node("larry").explain(&gate_name(0)).await.unwrap();
            let gary = explained.candidates.iter().find(|one| one.node.as_str() == "gary").unwrap();
            assert_eq!((gary.hosted, gary.load, gary.busy), (0, 28, 515));

            // The node is no longer busy, so the roles are balanced again after the rebalance delay.
            set_load(&cluster.node("gary"), 0.0);
            cluster.advance(Duration::from_secs(60)).await;
            assert_eq!(gates_per_node(&cluster, 24), [8, 8, 8]);
        });
    }
}

/// Loads change all the time. The cluster must stay converged, and no role may move.
#[test]
fn changing_loads_cause_no_disagreement_and_no_moves() {
    TestCluster::run(3, |cluster| async move {
        start(&cluster, &["larry", "gary", "mary"], 10, Balance::Even).await;
        // After this time, roles that moved may move again.
        cluster.advance(Duration::from_secs(130)).await;
        let before = hosts(&cluster, 10);
        let agreed = |cluster: &TestCluster| cluster.node("larry").status().fingerprint.clone();
        let fingerprint = agreed(&cluster);
        for step in 0..120_u32 {
            for (name, factor) in [("larry", 7), ("gary", 11), ("mary", 13)] {
                set_load(&cluster.node(name), f64::from(step * factor % 17) * 5.0);
            }
            cluster.advance(Duration::from_millis(500)).await;
            assert_eq!(agreed(&cluster), fingerprint, "step {step}");
            assert!(cluster.node("gary").status().agreed);
        }
        assert_eq!(hosts(&cluster, 10), before);
        // A crash during these changes is handled as fast as ever.
        cluster.crash("mary");
        let took = cluster.settle().await.unwrap();
        assert!(took < Duration::from_secs(5), "{took:?}");
    });
}

#[test]
fn eight_roles_on_four_nodes_and_six_on_six_are_balanced() {
    for (count, nodes, expected) in [(8, 4, vec![2; 4]), (6, 6, vec![1; 6])] {
        TestCluster::run_seeds(0..4, |cluster| {
            let expected = expected.clone();
            async move {
                let names = ["larry", "gary", "mary", "harry", "barry", "terry"];
                start(&cluster, &names[..nodes], count, Balance::Even).await;
                let moves = moves_within(&cluster, count, Duration::from_secs(40)).await;
                assert_eq!(gates_per_node(&cluster, count), expected, "seed {}", cluster.seed());
                assert!(moves.iter().all(|moves| *moves <= 1), "{moves:?}");
                assert_eq!(cluster.node("larry").what_if(WhatIf::new()).await.unwrap(), []);
            }
        });
    }
}

#[test]
fn thirty_roles_are_balanced_two_minutes_after_a_restart() {
    TestCluster::run_seeds(0..6, |cluster| async move {
        start(&cluster, &["larry", "gary", "mary"], 30, Balance::Even).await;
        cluster.advance(Duration::from_secs(130)).await;
        assert_eq!(gates_per_node(&cluster, 30), [10, 10, 10]);
        cluster.crash("mary");
        cluster.settle().await.unwrap();
        assert_eq!(gates_per_node(&cluster, 30), [15, 15], "its orphans go to the less busy");
        cluster.restart("mary").await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(gates_per_node(&cluster, 30), [15, 15], "not while members come and go");
        let moves = moves_within(&cluster, 30, Duration::from_secs(120)).await;
        assert_eq!(gates_per_node(&cluster, 30), [10, 10, 10]);
        assert_eq!((moves.iter().sum::<usize>(), moves.iter().max()), (10, Some(&1)));
    });
}

#[test]
fn five_hundred_roles_on_three_nodes_are_balanced() {
    TestCluster::run(1, |cluster| async move {
        start(&cluster, &["larry", "gary", "mary"], 500, Balance::Even).await;
        let moves = moves_within(&cluster, 500, Duration::from_secs(60)).await;
        assert_eq!(gates_per_node(&cluster, 500), [167, 167, 166]);
        assert!(moves.iter().all(|moves| *moves <= 1));
    });
}

/// A role that moved stays for a minute. So a member that joins and leaves every half minute cannot move a role twice
/// in a minute.
#[test]
fn nothing_moves_while_members_come_and_go() {
    TestCluster::run(2, |cluster| async move {
        start(&cluster, &["larry", "gary"], 12, Balance::Even).await;
        cluster.advance(Duration::from_secs(90)).await;
        let before = hosts(&cluster, 12);
        for _ in 0..6 {
            start(&cluster, &["mary"], 12, Balance::Even).await;
            cluster.advance(Duration::from_secs(7)).await;
            cluster.crash("mary");
            cluster.settle().await.unwrap();
            assert_eq!(hosts(&cluster, 12), before);
        }
        start(&cluster, &["mary"], 12, Balance::Even).await;
        let explained = cluster.node("gary").explain(&gate_name(3)).await.unwrap();
        assert!(!explained.calm && explained.uneven && explained.balance == Balance::Even);
        assert!(explained.to_string().contains("balance even, roles are rebalanced once"), "{explained}");
        let foretold = cluster.node("gary").what_if(WhatIf::new()).await.unwrap();
        assert_eq!(foretold.len(), 4);
        cluster.advance(REBALANCE_WAIT).await;
        assert_eq!(gates_per_node(&cluster, 12), [4, 4, 4]);
        let now = hosts(&cluster, 12);
        let moved: BTreeSet<_> = (0..12).filter(|gate| now[*gate] != before[*gate]).map(gate_name).collect();
        assert_eq!(moved, foretold.into_iter().map(|one| one.role).collect());
    });
}

#[test]
fn without_balance_the_first_node_keeps_its_roles() {
    TestCluster::run(1, |cluster| async move {
        start(&cluster, &["larry"], 4, Balance::Off).await;
        start(&cluster, &["gary", "mary"], 4, Balance::Off).await;
        cluster.advance(Duration::from_secs(180)).await;
        assert_eq!(hosts(&cluster, 4), ["larry"; 4]);
        let larry = cluster.node("larry");
        assert_eq!(larry.what_if(WhatIf::new()).await.unwrap(), []);
        let explained = larry.explain(&gate_name(0)).await.unwrap();
        assert_eq!((explained.balance, explained.uneven), (Balance::Off, false));
        assert_eq!(explained.candidates[0].placement, Some(PlacementReason::Incumbent));
        larry.leave().await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(gates_per_node(&cluster, 4), [2, 2]);
    });
}

/// The balance setting with the fewest moves applies to all nodes. Nodes with another setting report that.
#[test]
fn one_balance_setting_applies_to_all_nodes() {
    TestCluster::run(1, |cluster| async move {
        start(&cluster, &["larry"], 6, Balance::Even).await;
        let mut events = cluster.node("larry").events();
        start(&cluster, &["gary"], 6, Balance::Off).await;
        cluster.advance(REBALANCE_WAIT).await;
        assert_eq!(hosts(&cluster, 6), ["larry"; 6]);
        let told = loop {
            let event = events.next().await.unwrap().unwrap();
            if matches!(event, Event::BalanceDiffers { .. }) {
                break event;
            }
        };
        let expected = Event::BalanceDiffers { standing: Balance::Off, declared: Balance::Even };
        assert_eq!(told, expected);
        cluster.node("gary").leave().await.unwrap();
        start(&cluster, &["mary"], 6, Balance::Even).await;
        cluster.advance(REBALANCE_WAIT).await;
        assert_eq!(gates_per_node(&cluster, 6), [3, 3]);
    });
}
