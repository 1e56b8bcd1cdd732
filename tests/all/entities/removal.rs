//! A release drops an entity type, and a rollback brings it back.

use unisono::error::{Denial, OperateError};

use super::*;

#[cfg(feature = "slow-tests")]
#[test]
fn one_call_removes_a_type_and_a_rollback_runs_it_again() {
    for removes_a_shard_first in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let counters = Counters::default();
            let [host, caller] = host_and_caller(&cluster, &counters, spec()).await;
            counter(&caller, 1).call(Step::Add).await.unwrap();
            let refusal = OperateError::Denied(Denial::StillHosted(host.node().clone()));
            assert_eq!(caller.remove_entity_type("count").await, Err(refusal));
            host.leave().await.unwrap();
            cluster.advance(2 * SECOND).await;
            assert!(caller.doctor().await.unwrap()[0].remedy.contains("remove-entity-type"));
            if removes_a_shard_first {
                caller.remove_role("entity:count/0").await.unwrap();
            }
            assert_eq!(caller.remove_entity_type("coun").await, Ok(false));
            assert_eq!(caller.remove_entity_type("count").await, Ok(true));
            cluster.settle().await.unwrap();
            assert_eq!((caller.roles().len(), caller.doctor().await.unwrap()), (0, Vec::new()));
            cluster.start("rolled-back", counters.setup(spec())).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!(caller.roles().iter().flat_map(|role| role.running()).count(), 12);
            assert_eq!(counter(&caller, 1).call(Step::Add).await, Ok(2));
        });
    }
}

#[cfg(feature = "storage")]
#[cfg(feature = "slow-tests")]
#[test]
fn a_removed_type_stays_away_after_a_stop_of_all_and_with_a_disk_that_was_away() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters::default();
        let [larry, _] = cluster.start_all(["larry", "gary"], |builder| builder.data_dir("/data")).await.unwrap();
        let host = cluster.start("host", counters.setup(spec())).await.unwrap();
        cluster.settle().await.unwrap();
        host.leave().await.unwrap();
        cluster.crash("gary");
        cluster.advance(SECOND).await;
        assert_eq!(larry.remove_entity_type("count").await, Ok(true));
        larry.leave().await.unwrap();
        let nodes = [cluster.restart("gary").await.unwrap(), cluster.restart("larry").await.unwrap()];
        cluster.settle().await.unwrap();
        assert_eq!(nodes.map(|node| node.roles().len()), [0, 0]);
    });
}
