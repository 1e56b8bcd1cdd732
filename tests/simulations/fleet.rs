//! The work of a fleet under an ordinary load, as far as it can be counted: plans, repair sessions and datagrams.

use std::time::Duration;

use unisono::Lww;
use unisono::testkit::{NetworkRule, TestCluster};

use crate::workloads::SECOND;
use crate::workloads::fleet::{
    handover, leaves, lost_last_row, packet_loss, repair_sessions, rolling_deployment, start_and_balance, uneven_loads,
};

/// Counts only the nodes that run.
fn planned_roles(cluster: &TestCluster) -> u64 {
    cluster.with_simulation(|all| {
        all.alive().into_iter().map(|node| all.engine(node).unwrap().planned_roles() as u64).sum()
    })
}

#[test]
fn a_busy_node_causes_no_plans_while_nothing_moves() {
    let planned = TestCluster::run(1, |cluster| uneven_loads(cluster, planned_roles, 4));
    // Less than one plan of the 320 roles on each node.
    assert!(planned < 17 * 320, "{planned}");
}

#[test]
fn one_more_shard_does_not_make_a_start_much_cheaper() {
    let planned = |shards| TestCluster::run(1, |cluster| start_and_balance(cluster, planned_roles, shards));
    let [default, one_more] = [256, 257].map(planned);
    assert!(10 * default <= 12 * one_more, "{default} and {one_more}");
}

#[test]
fn a_few_roles_fail_over_without_a_pause() {
    for roles in [3, 16] {
        let micros = TestCluster::run(1, |cluster| handover(cluster, roles, true));
        assert!(micros < 20_000, "{micros} µs for {roles} roles");
    }
}

#[test]
fn a_rolling_deployment_plans_all_roles_only_a_few_times_for_each_node() {
    let planned_by_new_nodes = |cluster: &TestCluster| {
        cluster.with_simulation(|all| {
            let new = all.alive().into_iter().filter(|node| all.name(*node).as_str().starts_with("new"));
            new.map(|node| all.engine(node).unwrap().planned_roles() as u64).sum()
        })
    };
    let planned = TestCluster::run(1, |cluster| rolling_deployment(cluster, planned_by_new_nodes, 18));
    // On average, each of the 18 new nodes sees nine replacements.
    assert!(planned < 18 * 9 * 5 * 256, "{planned}");
}

#[test]
fn lost_datagrams_start_few_sessions() {
    let sessions = TestCluster::run(1, |cluster| packet_loss(cluster, repair_sessions, 0));
    // About 150 datagrams with rows are lost.
    assert!(sessions < 15, "{sessions}");
}

#[test]
fn a_gap_is_filled_by_a_nack_or_else_by_a_session() {
    for is_nack_lost in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let [author, reader] = cluster.start_all(["author", "reader"], |builder| builder).await.unwrap();
            let [written, read] = [&author, &reader].map(|node| node.table::<u8, Lww<u8>>("rows").unwrap());
            cluster.settle().await.unwrap();
            // The first write of a table also records its shape, without which no later row is taken.
            written.insert(&1, &0).unwrap();
            cluster.advance(10 * SECOND).await;
            let before = repair_sessions(&cluster);
            let lose = |from| cluster.network().add(NetworkRule::no_datagrams().from(&[cluster.index(from)]));
            let loss = lose("author");
            written.insert(&1, &1).unwrap();
            cluster.advance(Duration::from_millis(2)).await;
            drop(loss);
            written.insert(&2, &2).unwrap();
            let _loss = is_nack_lost.then(|| lose("reader"));
            cluster.advance(Duration::from_millis(if is_nack_lost { 120 } else { 60 })).await;
            assert_eq!((read.get(&1), repair_sessions(&cluster) - before), (Some(1), u64::from(is_nack_lost)));
        });
    }
}

#[test]
fn concurrent_leaves_send_few_rosters() {
    let datagrams = TestCluster::run(1, |cluster| leaves(cluster, 48));
    assert!(datagrams <= 3_000, "{datagrams}");
}

#[test]
fn a_lost_last_row_is_repaired_soon_beside_busy_writers() {
    // The limits for sessions are the counts of release 0.1.4.
    for (nodes, missing, max_sessions) in [(18, 1, 11), (40, 20, 183)] {
        let [micros, sessions] = TestCluster::run(1, |cluster| lost_last_row(cluster, nodes, missing));
        assert!(
            micros <= 1_500_000 && sessions <= max_sessions,
            "{micros} µs and {sessions} sessions on {nodes} nodes"
        );
    }
}
