//! Compares explanations and predictions with what then happens.

use std::collections::BTreeMap;

use unisono::{
    NodeId,
    error::{ExplainError, WhatIfError},
    role::{Move, NewNode, Obstacle, PlacementReason, Restarts, WhatIf},
};

use super::*;
use crate::workloads::{idle, sample};

const GATES: usize = 9;

fn gate(number: usize) -> String {
    format!("gate-{number}")
}

fn setup(builder: Builder) -> Builder {
    (1..=GATES)
        .fold(builder.role_kind("gate", idle), |builder, number| builder.role(RoleSpec::new(gate(number)).kind("gate")))
}

/// The host of each gate.
fn running(cluster: &TestCluster) -> BTreeMap<String, NodeId> {
    let host = |number| (gate(number), cluster.running(&gate(number)).pop().unwrap());
    (1..=GATES).map(host).collect()
}

/// The gates whose host changed.
fn moved(before: &BTreeMap<String, NodeId>, after: &BTreeMap<String, NodeId>) -> Vec<Move> {
    let changed = before.iter().filter(|(role, from)| after[*role] != **from);
    let one = |(role, from): (&String, &NodeId)| Move {
        role: role.clone(),
        from: Some(from.clone()),
        to: Some(after[role].clone()),
    };
    changed.map(one).collect()
}

#[cfg(feature = "slow-tests")]
#[test]
fn predicted_moves_are_the_moves_that_follow() {
    for seed in sample(1..=5) {
        TestCluster::run(seed, |cluster| async move {
            cluster.start_all(["larry", "gary", "harry", "barry"], setup).await.unwrap();
            cluster.settle().await.unwrap();
            // Roles that moved during the joins may move again, and then the cluster is at rest.
            cluster.advance(Duration::from_secs(130)).await;
            cluster.settle().await.unwrap();
            let larry = cluster.node("larry");
            assert_eq!(larry.what_if(WhatIf::new()).await.unwrap(), []);

            let before = running(&cluster);
            let change = WhatIf::new().without_node("harry".parse().unwrap());
            let foretold = larry.what_if(change).await.unwrap();
            cluster.crash("harry");
            cluster.settle().await.unwrap();
            let after = running(&cluster);
            assert_eq!(foretold, moved(&before, &after), "seed {seed}");
            assert!(!foretold.is_empty());

            let before = after;
            let change = WhatIf::new().with_node(NewNode::new("terry".parse().unwrap(), ["gate"]));
            let foretold = larry.what_if(change).await.unwrap();
            cluster.start("terry", setup).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!(running(&cluster), before, "seed {seed}: not before it is calm");
            cluster.advance(Duration::from_secs(20)).await;
            cluster.settle().await.unwrap();
            assert_eq!(foretold, moved(&before, &running(&cluster)), "seed {seed}");
        });
    }
}

#[test]
fn every_node_explains_alike_and_says_why() {
    TestCluster::run(1, |cluster| async move {
        cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.start("idle", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let explained = cluster.node("larry").explain("gate-1").await.unwrap();
        assert_eq!(explained, cluster.node("idle").explain("gate-1").await.unwrap());
        assert!(explained.converged);
        assert_eq!((explained.view.len(), explained.wanted, explained.assigned), (3, 1, 1));
        let host = &explained.candidates[0];
        assert_eq!(
            (host.placement.as_ref(), vec![host.node.clone()]),
            (Some(&PlacementReason::Incumbent), cluster.running("gate-1"))
        );
        let idle = explained.candidates.iter().find(|one| one.node.as_str() == "idle").unwrap();
        assert_eq!(idle.obstacle, Some(Obstacle::Kind));
        let text = explained.to_string();
        assert!(text.contains("has not registered the role kind") && text.contains(&explained.fingerprint), "{text}");

        let unknown = cluster.node("gary").explain("unknown").await.unwrap_err();
        assert_eq!(unknown, ExplainError::NoSuchRole { role: "unknown".to_owned() });
        let outsider: NodeId = "stranger".parse().unwrap();
        let refused = cluster.node("gary").what_if(WhatIf::new().without_node(outsider.clone())).await;
        assert_eq!(refused, Err(WhatIfError::NoSuchNode { node: outsider }));
    });
}

#[test]
fn a_role_that_was_given_up_is_explained_with_a_readable_time() {
    TestCluster::run(1, |cluster| async move {
        let failing = |builder: Builder| {
            let spec = RoleSpec::new("gate").restarts(Restarts { max_failures: 0, ..Restarts::default() });
            builder.role_kind("gate", |_| async { Err("no power".into()) }).role(spec)
        };
        let larry = cluster.start("larry", failing).await.unwrap();
        larry.wait_converged(LONG).await.unwrap();
        let explained = larry.explain("gate").await.unwrap();
        let text = explained.to_string();
        let Some(Obstacle::Failed { until, .. }) = explained.candidates[0].obstacle else { panic!("{text}") };
        let shape = text.replace(|letter: char| letter.is_ascii_digit(), "0");
        assert!(shape.contains("failed here (no power), so the node is excluded until 0000-00-00T00:00:00Z"), "{text}");
        let seconds = until.as_millis() / 1_000;
        let time = format!("T{:02}:{:02}:{:02}Z", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60);
        assert!(text.contains(&time), "{time}: {text}");
    });
}

#[test]
fn a_mistyped_kind_is_shown_with_the_nearest_kind_of_any_member() {
    TestCluster::run(1, |cluster| async move {
        let mistyped = |builder: Builder| builder.role(RoleSpec::new("gatte")).role(RoleSpec::new("siren"));
        let larry = cluster.start("larry", mistyped).await.unwrap();
        cluster.start("gary", with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        let meant = |kind| larry.roles().into_iter().find(|role| role.spec.kind == kind).unwrap().meant.clone();
        assert_eq!(["gatte", "siren", "gate"].map(meant), [Some("gate".to_owned()), None, None]);
    });
}
