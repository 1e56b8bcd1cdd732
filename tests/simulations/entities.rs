//! Entities under calls while their shards move, over many seeds.

use unisono::internal::sabotage::{Rule, break_rules};
use unisono::testkit::TestCluster;

use crate::workloads::entities::{move_shards_for_balance, replace_all_nodes, split_and_heal};

#[test]
fn no_call_fails_runs_twice_or_meets_stale_state_while_all_nodes_are_replaced() {
    TestCluster::run_seeds(0..60, |cluster| async { replace_all_nodes(cluster, 12, 0.2).await.unwrap() });
    TestCluster::run_seeds(0..4, |cluster| async { replace_all_nodes(cluster, 256, 0.0).await.unwrap() });
}

#[test]
fn no_call_fails_runs_twice_or_meets_stale_state_while_shards_move_for_balance() {
    TestCluster::run_seeds(0..20, |cluster| async { move_shards_for_balance(cluster, 0.2).await.unwrap() });
}

#[test]
fn no_entity_is_stale_after_a_heal() {
    TestCluster::run_seeds(0..30, split_and_heal);
}

#[test]
fn a_successor_that_does_not_wait_for_writes_meets_stale_state() {
    let _broken = break_rules(&[Rule::HastySuccessor]);
    let mut failures =
        (0..60).filter_map(|seed| TestCluster::run(seed, |cluster| replace_all_nodes(cluster, 12, 0.2)).err());
    assert!(failures.any(|why| why.contains(": Ok(")));
}
