//! Node names, as applications see them: the result of `wait_ready`, the events, and where the roles run.

use unisono::{
    Event,
    error::{WaitError, WriteError},
    member::{Ended, Phase},
};

use super::*;
use crate::workloads::sample;

fn with_gates(builder: Builder) -> Builder {
    let gates = (1..=4).map(|number| RoleSpec::new(format!("gate-{number}")).kind("gate"));
    gates.fold(builder.role_kind("gate", gate), Builder::role)
}

/// The hosts of each gate.
fn gates(cluster: &TestCluster) -> Vec<Vec<unisono::NodeId>> {
    (1..=4).map(|number| cluster.running(&format!("gate-{number}"))).collect()
}

/// Lets the cluster balance the gates until each node has one. After that, no gate moves without a cause.
async fn balance(cluster: &TestCluster, nodes: [&Cluster; 3]) {
    while nodes.iter().any(|node| !gates(cluster).concat().contains(node.node())) {
        assert!(cluster.elapsed() < Duration::from_secs(60), "{:?}", gates(cluster));
        cluster.advance(Duration::from_secs(1)).await;
    }
    cluster.settle().await.unwrap();
    cluster.advance(Duration::from_secs(1)).await;
}

#[cfg(feature = "slow-tests")]
#[test]
fn ready_fails_for_a_name_in_use_and_no_role_moves() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let [larry, gary, mary] = cluster.start_all(["larry", "gary", "mary"], with_gates).await.unwrap();
        balance(&cluster, [&larry, &gary, &mary]).await;
        let before = gates(&cluster);
        let (mut of_larry, mut of_gary) = (larry.events(), gary.events());
        let second = cluster.start_on("annex", "larry", with_gates).await.unwrap();
        let began = cluster.elapsed();
        let (node, address) = (larry.node().clone(), larry.address());
        assert_eq!(second.wait_ready(LONG).await, Err(WaitError::NameTaken { node, address }));
        let took = cluster.elapsed() - began;
        assert!(took < Duration::from_secs(2), "{took:?}");
        cluster.advance(Duration::from_secs(30)).await;
        assert_eq!(second.status().phase, Phase::Joining);
        cluster.crash("annex");
        cluster.advance(Duration::from_secs(10)).await;
        assert_eq!(gates(&cluster), before);
        let told = of_larry.next().await.unwrap().unwrap();
        assert!(matches!(told, Event::NameTaken { keeps: true, other, .. } if other == second.replica()), "{told:?}");
        // Nodes report `Converged` again when a reported load has changed.
        while let Ok(told) = tokio::time::timeout(Duration::from_millis(1), of_gary.next()).await {
            assert!(matches!(told, Some(Ok(Event::Converged { .. }))), "{told:?}");
        }
    });
}

#[test]
fn a_departed_node_is_replaced_on_another_host_at_once() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let [larry, ..] = cluster.start_all(["larry", "gary", "mary"], with_gates).await.unwrap();
        cluster.settle().await.unwrap();
        if cluster.seed() % 2 == 0 {
            cluster.crash("larry");
        } else {
            larry.leave().await.unwrap();
        }
        let began = cluster.elapsed();
        let moved = cluster.start_on("annex", "larry", with_gates).await.unwrap();
        moved.wait_ready(LONG).await.unwrap();
        let took = cluster.elapsed() - began;
        assert!(took < Duration::from_millis(200), "{took:?}");
        cluster.settle().await.unwrap();
        assert!(gates(&cluster).iter().all(|hosts| hosts.len() == 1));
        assert_eq!(moved.snapshot().view(), ["gary", "larry", "mary"]);
    });
}

#[test]
fn a_paused_node_that_was_replaced_stops_its_roles() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let [larry, ..] = cluster.start_all(["larry", "gary", "mary"], with_gates).await.unwrap();
        cluster.settle().await.unwrap();
        let mut events = larry.events();
        cluster.pause("larry");
        let moved = cluster.start_on("annex", "larry", with_gates).await.unwrap();
        moved.wait_ready(Duration::from_secs(2)).await.unwrap();
        cluster.advance(Duration::from_secs(5)).await;
        cluster.resume("larry");
        let address = moved.address();
        larry.wait_until(|status| status.name_taken_by == Some(address), Duration::from_secs(2)).await.unwrap();
        let node = larry.node().clone();
        assert_eq!(larry.wait_ready(LONG).await, Err(WaitError::NameTaken { node, address }));
        let told = async {
            loop {
                if let Some(Ok(Event::NameTaken { keeps, .. })) = events.next().await {
                    return keeps;
                }
            }
        };
        assert!(!told.await);
        assert_eq!(larry.wait_converged(LONG).await, Err(WaitError::Stopped { why: Ended::NameTaken }));
        cluster.advance(Duration::from_secs(5)).await;
        assert!(gates(&cluster).iter().all(|hosts| hosts.len() == 1), "{:?}", gates(&cluster));
        cluster.crash("larry");
        cluster.settle().await.unwrap();
        assert_eq!(moved.snapshot().view(), ["gary", "larry", "mary"]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn of_two_started_on_two_sides_of_a_cut_the_earlier_stays() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        cluster.start_all(["larry", "gary", "mary", "harry", "west", "east"], with_gates).await.unwrap();
        cluster.settle().await.unwrap();
        for host in ["west", "east"] {
            cluster.node(host).leave().await.unwrap();
        }
        let split = cluster.partition(&[&["larry", "gary", "west"], &["mary", "harry", "east"]]);
        cluster.settle().await.unwrap();
        let west = cluster.start_on("west", "carl", with_gates).await.unwrap();
        west.wait_ready(LONG).await.unwrap();
        cluster.advance(Duration::from_secs(1)).await;
        let east = cluster.start_on("east", "carl", with_gates).await.unwrap();
        east.wait_ready(LONG).await.unwrap();
        cluster.settle().await.unwrap();
        split.heal();
        let address = west.address();
        east.wait_until(|status| status.name_taken_by == Some(address), LONG).await.unwrap();
        cluster.crash("east");
        cluster.settle().await.unwrap();
        assert_eq!(west.status().name_taken_by, None);
        assert_eq!(west.snapshot().view(), ["carl", "gary", "harry", "larry", "mary"]);
        assert!(gates(&cluster).iter().all(|hosts| hosts.len() == 1));
    });
}

/// Returns a node that lost its name to another process while it was paused.
async fn replaced(cluster: &TestCluster) -> Cluster {
    let [larry, ..] = cluster.start_all(["larry", "gary", "mary"], |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    cluster.pause("larry");
    cluster.start_on("annex", "larry", |builder| builder).await.unwrap().wait_ready(LONG).await.unwrap();
    cluster.advance(Duration::from_secs(5)).await;
    cluster.resume("larry");
    larry.wait_until(|status| status.phase == Phase::Left, LONG).await.unwrap();
    larry
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_lost_its_name_gives_that_as_the_reason() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let (larry, why) = (replaced(&cluster).await, Ended::NameTaken);
        let table = cars(&larry);
        assert_eq!(larry.ended(), Some(why));
        assert_eq!(table.insert(&car(1), &1), Err(WriteError::Gone(why)));
        assert_eq!(table.update(&car(1), |_| Some(1)), Err(WriteError::Gone(why)));
        assert_eq!(table.wait_exists(&car(1), LONG).await, Err(WaitError::Stopped { why }));
        assert_eq!(larry.wait_until(|_| false, LONG).await, Err(WaitError::Stopped { why }));
        assert_eq!(table.watch().next().await, None);
        cluster.crash("larry");
        assert_eq!(larry.ended(), Some(why), "the first reason stays");
    });
}
