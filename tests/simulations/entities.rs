//! Entities under calls while their shards move, over many seeds.

use unisono::testkit::TestCluster;

use crate::seeds::Seeds;
use crate::workloads::entities::{move_shards_for_balance, replace_all_nodes, split_and_heal};

#[test]
fn no_call_fails_runs_twice_or_meets_stale_state_while_all_nodes_are_replaced() {
    TestCluster::run_seeds(Seeds { quick: 15, long: 60 }.range(), |cluster| async {
        replace_all_nodes(cluster, 12, 0.2).await.unwrap();
    });
    TestCluster::run_seeds(Seeds { quick: 1, long: 4 }.range(), |cluster| async {
        replace_all_nodes(cluster, 256, 0.0).await.unwrap();
    });
}

#[test]
fn no_call_fails_runs_twice_or_meets_stale_state_while_shards_move_for_balance() {
    TestCluster::run_seeds(Seeds { quick: 5, long: 20 }.range(), |cluster| async {
        move_shards_for_balance(cluster, 0.2).await.unwrap();
    });
}

#[test]
fn no_entity_is_stale_after_a_heal() {
    TestCluster::run_seeds(0..30, split_and_heal);
}
