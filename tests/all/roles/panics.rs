//! Tasks of roles that panic at the wrong moment.

use super::*;
use unisono::testkit::TestCluster;

/// Panics when it is dropped, like a blocking client that holds a runtime of its own.
struct PanicsWhenDropped;

impl Drop for PanicsWhenDropped {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            panic!("not from within a runtime");
        }
    }
}

async fn never_ends(_: RoleContext) -> Result<(), unisono::role::RoleError> {
    let _client = PanicsWhenDropped;
    std::future::pending().await
}

/// The node must notice the end of such a task. Otherwise the role runs nowhere until the node dies.
#[test]
fn a_role_that_panics_while_it_is_dropped_has_ended() {
    TestCluster::run(1, |cluster| async move {
        let builds = |builder: Builder| builder.role_kind("gate", never_ends).stop_grace(SECOND);
        let [larry, gary] = cluster.start_all(["larry", "gary"], builds).await.unwrap();
        cluster.settle().await.unwrap();
        larry.add_role(gate(1, 0)).await.unwrap();
        cluster.assert_converged().await;
        let host = cluster.running("gate").remove(0);
        let stays = if host == *larry.node() { gary } else { larry };
        let mut events = stays.events();
        stays.remove_role("gate").await.unwrap();
        stays.wait_until(|status| status.roles.is_empty(), LONG).await.unwrap();
        cluster.advance(3 * SECOND).await;
        stays.add_role(gate(1, 1)).await.unwrap();
        cluster.converged_state().allow_failure("gate").await.unwrap();
        assert_eq!(cluster.running("gate").len(), 1);
        assert!(drain_events(&mut events).await.iter().all(|event| !matches!(event, Event::Down { .. })));
    });
}
