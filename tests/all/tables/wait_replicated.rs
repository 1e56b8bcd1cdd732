//! Waiting until other nodes hold a write.

use unisono::{
    Lww, Table,
    error::{Blocker, WaitError},
    member::{Ended, ReplicateTo},
};

use super::*;
use crate::workloads::sample;

fn cars(cluster: &Cluster) -> Table<u32, Lww<u32>> {
    cluster.table("cars").unwrap()
}

#[test]
fn a_visible_write_can_be_read_on_the_other_node() {
    TestCluster::run_seeds(sample(0..20), |cluster| async move {
        let [larry, gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        let _lossy = cluster.network().add(unisono::testkit::NetworkRule::loss(0.2));
        for number in 0..10 {
            cars(&larry).insert(&number, &number).unwrap();
            let (who, all) = if number % 2 == 0 { (ReplicateTo::All, true) } else { (ReplicateTo::Count(1), false) };
            assert_eq!(larry.wait_replicated(who, LONG).await, Ok(()));
            let there = [&gary, &mary].map(|node| cars(node).get(&number) == Some(number));
            assert!(there.iter().any(|there| *there) && (!all || there == [true; 2]), "{number}: {there:?}");
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn wait_replicated_takes_about_one_round_trip() {
    TestCluster::run(1, |cluster| async move {
        let [larry, ..] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        cluster.advance(Duration::from_secs(30)).await;
        cars(&larry).insert(&1, &1).unwrap();
        let began = cluster.elapsed();
        larry.wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        assert!(cluster.elapsed() - began < Duration::from_millis(30), "{:?}", cluster.elapsed() - began);
    });
}

#[test]
fn a_node_that_goes_down_ends_the_wait_and_is_named() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let [larry, _gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        cluster.unplug("mary");
        cars(&larry).insert(&1, &1).unwrap();
        let after = Duration::from_millis(200);
        let nodes = vec![mary.node().clone()];
        let timeout = |blocker| Err(WaitError::Timeout { after, blocker });
        let unconfirmed = Blocker::Unconfirmed { nodes: nodes.clone() };
        assert_eq!(larry.wait_replicated(ReplicateTo::All, after).await, timeout(unconfirmed));
        assert_eq!(larry.wait_replicated(ReplicateTo::All, LONG).await, Err(WaitError::Down { nodes }));
        assert_eq!(larry.wait_replicated(ReplicateTo::Count(1), LONG).await, Ok(()));
        let too_few = Blocker::TooFewHolders { holders: 1, wanted: 2, alive: 1 };
        assert_eq!(larry.wait_replicated(ReplicateTo::Count(2), after).await, timeout(too_few));
        let waiting = {
            let larry = larry.clone();
            tokio::spawn(async move { larry.wait_replicated(ReplicateTo::Count(2), LONG).await })
        };
        cluster.advance(after).await;
        cluster.crash("larry");
        assert_eq!(waiting.await.unwrap(), Err(WaitError::Stopped { why: Ended::Stopped }));
    });
}

/// A task of the leaving node may wait for the caller. If the caller waited for that node, both would time out.
#[test]
fn a_node_that_begins_to_leave_ends_the_wait_and_is_named() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let slow = |builder: unisono::Builder| {
            let gate = |_: unisono::RoleContext| std::future::pending();
            builder.role_kind("gate", gate).role(unisono::RoleSpec::new("gate"))
        };
        let gary = cluster.start("gary", slow).await.unwrap();
        let [larry, harry] = nodes(&cluster, ["larry", "harry"]).await;
        let nodes = vec![gary.node().clone()];
        let leaving = tokio::spawn(async move { gary.leave().await });
        cluster.advance(Duration::from_millis(500)).await;
        cars(&larry).insert(&1, &1).unwrap();
        let waited = larry.wait_replicated(ReplicateTo::All, Duration::from_secs(1)).await;
        assert_eq!(waited, Err(WaitError::Down { nodes }));
        assert!(cars(&harry).contains_key(&1) && !leaving.is_finished());
    });
}
