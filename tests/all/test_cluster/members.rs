//! The list of members, as applications see it.

use unisono::member::Liveness;

use super::*;
use crate::workloads::sample;

#[test]
fn since_changes_with_the_state_of_a_member_and_only_then() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let member = |node: &Cluster| larry.members().into_iter().find(|one| one.replica == node.replica()).unwrap();
        let since = || [&larry, &gary].map(|node| member(node).since);
        let [own, joined] = since();
        cluster.advance(LONG).await;
        cars(&gary).insert(&car(1), &1).unwrap();
        cluster.start("mary", with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(since(), [own, joined], "time, rows, roles and other members do not count");

        cluster.crash("gary");
        larry.wait_until(|_| member(&gary).liveness == Liveness::Down, LONG).await.unwrap();
        let down = member(&gary).since;
        let alive = down.since(joined);
        assert!((LONG..=cluster.elapsed()).contains(&alive), "{alive:?}");
        cluster.advance(Duration::from_secs(1)).await;
        cluster.start("harry", with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(since(), [own, down]);
    });
}
