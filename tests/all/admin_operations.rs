//! Operations on a running cluster: changing timers, and forgetting a node that will not return.

use std::time::Duration;

use unisono::testkit::TestCluster;
use unisono::{
    Cluster, Event, Lww, Status, Table,
    config::{Preset, TimingConfig},
    error::{Denial, OperateError},
    member::Liveness,
};

use crate::workloads::{LONG, sample};

const NAMES: [&str; 4] = ["n0", "n1", "n2", "n3"];

fn is_down(status: &Status, name: &str) -> bool {
    status.members.iter().any(|member| member.node.as_str() == name && member.liveness == Liveness::Down)
}

/// How long a node takes until it finds another one Down whose host is cut off.
async fn time_to_detect(cluster: &TestCluster, by: &Cluster, name: &str) -> Duration {
    let before = cluster.elapsed();
    cluster.unplug(name);
    by.wait_until(|status| is_down(status, name), LONG).await.unwrap();
    cluster.elapsed() - before
}

#[cfg(feature = "slow-tests")]
#[test]
fn timers_that_are_set_while_a_node_runs_count_from_then_on() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes = cluster.start_all(NAMES, |builder| builder.preset(Preset::Lan)).await.unwrap();
        cluster.settle().await.unwrap();
        let lan = Duration::from_millis(1_400)..Duration::from_millis(2_400);
        let took = time_to_detect(&cluster, &nodes[0], "n3").await;
        assert!(lan.contains(&took), "{took:?}");

        let hasty = TimingConfig { suspicion: Some(Duration::from_millis(299)), ..TimingConfig::default() };
        let error = nodes[0].set_timing(Preset::Local, &hasty).await.unwrap_err();
        assert!(matches!(&error, OperateError::Config(error) if error.field() == "timing"), "{error}");
        for node in &nodes[..3] {
            node.set_timing(Preset::Local, &TimingConfig::default()).await.unwrap();
        }
        cluster.settle().await.unwrap();
        let took = time_to_detect(&cluster, &nodes[0], "n2").await;
        assert!(took < Duration::from_millis(1_400), "{took:?} with the timers of one host");

        let patient = TimingConfig { suspicion: Some(Duration::from_secs(20)), ..TimingConfig::default() };
        nodes[0].set_timing(Preset::Wan, &patient).await.unwrap();
        cluster.advance(Duration::from_secs(1)).await;
        let took = time_to_detect(&cluster, &nodes[0], "n1").await;
        assert!(took > Duration::from_secs(20), "{took:?} with a suspicion of twenty seconds");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_operator_can_forget_a_node_that_will_not_return() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes = cluster.start_all(NAMES, |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let gone = nodes[3].node().clone();
        let denied = |error: OperateError| if let OperateError::Denied(why) = error { Some(why) } else { None };
        let error = nodes[0].forget(&gone).await.unwrap_err();
        assert_eq!(denied(error), Some(Denial::Lives(gone.clone())));
        let unknown = "unknown".parse().unwrap();
        let error = nodes[0].forget(&unknown).await.unwrap_err();
        assert_eq!(denied(error), Some(Denial::Unknown(unknown)));

        let cut = cluster.partition(&[&["n3"]]);
        nodes[0].wait_until(|status| is_down(status, "n3"), LONG).await.unwrap();
        let cars: Table<String, Lww<u64>> = nodes[1].table("cars").unwrap();
        let car = "one".to_owned();
        cars.insert(&car, &1).unwrap();
        cars.remove(&car).unwrap();
        cluster.advance(LONG).await;
        let tombstones = |node: &Cluster| node.snapshot().store.tombstones;
        assert_eq!(nodes[..3].iter().map(tombstones).collect::<Vec<_>>(), [1, 1, 1], "it has not heard of the removal");
        let mut events = nodes[0].events();
        nodes[0].forget(&gone).await.unwrap();
        cluster.advance(Duration::from_secs(5)).await;
        assert_eq!(nodes[..3].iter().map(tombstones).collect::<Vec<_>>(), [0, 0, 0]);
        assert!(nodes[..3].iter().all(|node| node.members().len() == 3), "it is in no list");
        let evicted = events.next().await.unwrap().unwrap();
        assert!(matches!(&evicted, Event::Evicted { .. }), "{evicted:?}");

        // The forgotten node can return all the same, and has lost nothing.
        cut.heal();
        cluster.assert_converged().await;
        assert_eq!(nodes[0].members().len(), 4);
    });
}
