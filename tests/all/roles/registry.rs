//! Roles that come and go at run time, and specs that differ.

use unisono::testkit::TestCluster;
use unisono::{
    Cluster,
    error::{AddRoleError, RemoveRoleError, RoleSpecError},
    member::ReplicateTo,
    role::{RoleChange, RoleStatus},
};

use super::*;
use crate::workloads::roles::lower_revision_came_later;
use crate::workloads::sample;

/// The count and the revision of the gate's spec, as each of these nodes reports them.
pub(super) fn current_specs(nodes: &[Cluster]) -> Vec<Option<(u32, u64)>> {
    let spec = |node: &Cluster| {
        let roles = node.roles();
        let role = roles.iter().find(|role| role.spec.name == "gate")?;
        Some((role.spec.count, role.spec.revision))
    };
    nodes.iter().map(spec).collect()
}

#[test]
fn a_role_is_added_and_removed_on_any_node_and_seen_on_all() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes = cluster.start_all(FOUR_NODES, with_gate_kind).await.unwrap();
        cluster.settle().await.unwrap();
        assert!(nodes[0].add_role(gate(2, 0)).await.unwrap().changed);
        nodes[0].wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        assert_eq!(current_specs(&nodes), [Some((2, 0)); 4], "at once here, and there when they hold it");
        let again = nodes[1].add_role(gate(2, 0)).await.unwrap();
        assert_eq!(again, RoleChange::default(), "idempotent, on whichever node");
        nodes[0].converged().await.unwrap();
        for node in &nodes {
            let [role] = &node.roles()[..] else { panic!("{:?}", node.roles()) };
            let RoleStatus { wanted: 2, assigned, .. } = &**role else { panic!("{role:?}") };
            assert_eq!((assigned.len(), node.lookup("gate").len()), (2, 2));
            assert!(node.roles()[0].is_settled() && node.roles()[0].missing() == 0);
        }
        assert_eq!(cluster.running("gate").len(), 2);

        assert!(nodes[2].remove_role("gate").await.unwrap().changed);
        nodes[2].wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        assert_eq!(current_specs(&nodes), [None; 4]);
        assert_eq!(nodes[2].remove_role("gate").await, Ok(RoleChange::default()));
        cluster.settle().await.unwrap();
        nodes[3].wait_until(|_| cluster.running("gate").is_empty(), LONG).await.unwrap_or_else(|_| nodes[3].status());
        cluster.advance(SECOND).await;
        assert_eq!(cluster.running("gate"), []);

        let again = nodes[3].add_role(gate(1, 0)).await.unwrap();
        assert!(again.changed, "a removed role can be added again");
        cluster.assert_converged().await;
        assert_eq!((current_specs(&nodes), cluster.running("gate").len()), (vec![Some((1, 0)); 4], 1));
    });
}

#[test]
fn an_invalid_role_is_refused_with_the_reason() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", with_gate_kind).await.unwrap();
        assert_eq!(larry.add_role(gate(1, 0)).await, Err(AddRoleError::NotReady));
        assert_eq!(larry.remove_role("gate").await, Err(RemoveRoleError::NotReady));
        larry.wait_ready(LONG).await.unwrap();
        let zero = RoleSpecError::CountZero { role: "gate".into() };
        assert_eq!(larry.add_role(gate(0, 0)).await, Err(AddRoleError::Spec(zero)));
        larry.add_role(gate(1, 5)).await.unwrap();
        let older = AddRoleError::Older { role: "gate".into(), revision: 4, standing: 5 };
        assert_eq!(larry.add_role(gate(2, 4)).await, Err(older));
        let _ = larry.leave().await;
        assert_eq!(larry.add_role(gate(1, 6)).await, Err(AddRoleError::Gone(unisono::member::Ended::Left)));
        assert_eq!(larry.remove_role("gate").await, Err(RemoveRoleError::Gone(unisono::member::Ended::Left)));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_with_a_lower_revision_does_not_overwrite_and_reports_it() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let larry = cluster.start("larry", |builder| with_gate_kind(builder).role(gate(2, 1))).await.unwrap();
        larry.wait_ready(LONG).await.unwrap();
        let mut at_larry = larry.events();
        let differs = |events: &[Event]| -> Vec<(u32, u32)> {
            let counts = |event: &Event| match event {
                Event::RoleSpecDiffers { standing, declared, .. } => Some((standing.count, declared.count)),
                _ => None,
            };
            events.iter().filter_map(counts).collect()
        };
        let moe = cluster.start("moe", |builder| with_gate_kind(builder).role(gate(3, 0))).await.unwrap();
        let mut at_moe = moe.events();
        cluster.settle().await.unwrap();
        assert_eq!(differs(&drain_events(&mut at_moe).await), [(2, 3)]);
        assert_eq!(current_specs(&[larry.clone(), moe.clone()]), [Some((2, 1)); 2]);
        // Of equal revisions, the later spec stands. The node with the other spec reports the difference.
        let curly = cluster.start("curly", |builder| with_gate_kind(builder).role(gate(1, 1))).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(current_specs(&[larry.clone(), moe.clone(), curly.clone()]), [Some((1, 1)); 3]);
        assert_eq!(differs(&drain_events(&mut at_larry).await), [(1, 2)]);
        assert_eq!(differs(&drain_events(&mut at_moe).await), [(1, 3)]);
        cluster.advance(LONG).await;
        assert_eq!(differs(&drain_events(&mut at_larry).await), [], "once per change");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn specs_of_two_islands_are_ordered_by_revision_and_then_time() {
    TestCluster::run_seeds(sample(0..6), |cluster| async move {
        // The revisions on the two sides, and the expected count. The second side writes later.
        for (first, second, stands) in [(2, 1, 1), (1, 2, 2), (1, 1, 2)] {
            let nodes = cluster.start_all(FOUR_NODES, with_gate_kind).await.unwrap();
            cluster.settle().await.unwrap();
            let split = cluster.partition(&[&FOUR_NODES[..2], &FOUR_NODES[2..]]);
            cluster.settle().await.unwrap();
            nodes[0].add_role(gate(1, first)).await.unwrap();
            cluster.advance(SECOND).await;
            nodes[3].add_role(gate(2, second)).await.unwrap();
            cluster.settle().await.unwrap();
            split.heal();
            cluster.assert_converged().await;
            let revision = first.max(second);
            assert_eq!(current_specs(&nodes), [Some((stands, revision)); 4], "{first} and {second}");
            // The spec that lost is removed soon, and only once.
            cluster.advance(10 * SECOND).await;
            let writes = |node: &Cluster| node.digest();
            let before: Vec<_> = nodes.iter().map(writes).collect();
            cluster.advance(10 * SECOND).await;
            assert_eq!(nodes.iter().map(writes).collect::<Vec<_>>(), before, "and no node goes on writing");
            for name in FOUR_NODES {
                cluster.crash(name);
            }
            cluster.advance(SECOND).await;
        }
    });
}

/// An upgraded node is cut off, and then an old node restarts. The old spec is written later, and still must not
/// replace the one with the higher revision.
#[cfg(feature = "slow-tests")]
#[test]
fn a_lower_revision_that_was_written_later_does_not_win() {
    for seed in sample(0..10) {
        lower_revision_came_later(seed).unwrap();
    }
}
