//! What `explain`, `what_if` and the doctor say about roles that are kept apart.

use std::time::Duration;

use unisono::doctor::Check;
use unisono::role::{Balance, Obstacle, WhatIf};
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleContext, RoleSpec};

use crate::workloads::doctor::assert_finds;
use crate::workloads::idle;

fn with_roles(builder: Builder, specs: &[RoleSpec]) -> Builder {
    specs.iter().fold(builder.role_kind("idle", idle), |builder, spec| builder.role(spec.clone().kind("idle")))
}

#[test]
fn explain_and_the_doctor_name_the_blocking_role() {
    TestCluster::run(0, |cluster| async move {
        let specs = [RoleSpec::new("workers").count(2).apart_from("leader")];
        let [node, _] = cluster.start_all(["a", "b"], move |builder| with_roles(builder, &specs)).await.unwrap();
        cluster.settle().await.unwrap();
        node.add_role(RoleSpec::new("leader").kind("idle")).await.unwrap();
        cluster.advance(Duration::from_secs(2)).await;
        let blocked = Some(Obstacle::Beside { role: "workers".to_owned() });
        assert!(node.explain("leader").await.unwrap().candidates.iter().all(|it| it.obstacle == blocked));
        assert_finds(&node.doctor().await.unwrap(), &[(Check::RoleUnplaced, "(blocked by workers)")]);
    });
}

#[test]
fn two_roles_that_swap_their_nodes_keep_their_handover_states() {
    TestCluster::run(0, |cluster| async move {
        let (sender, mut received) = tokio::sync::mpsc::unbounded_channel();
        let relay = move |context: RoleContext| {
            let sender = sender.clone();
            async move {
                if let Some(state) = context.handed_over() {
                    sender.send((context.role().to_owned(), state.to_vec()))?;
                }
                context.stopped().await;
                context.hand_over(context.role().to_owned())?;
                Ok(())
            }
        };
        let specs = [RoleSpec::new("left").apart_from("right"), RoleSpec::new("right")];
        for name in ["a", "b"] {
            let builder = with_roles(cluster.builder(name), &[]).label("host", name).role_kind("relay", relay.clone());
            let builder = specs.iter().fold(builder, |builder, spec| builder.role(spec.clone().kind("relay")));
            builder.start().await.unwrap();
        }
        cluster.settle().await.unwrap();
        while received.try_recv().is_ok() {}
        let before = [cluster.running("left"), cluster.running("right")];
        let third = RoleSpec::new("third").kind("idle").apart_from("left").only_on("host", before[0][0].as_str());
        cluster.node("a").add_role(third).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!([cluster.running("right"), cluster.running("left")], before);
        let mut states = [received.try_recv().unwrap(), received.try_recv().unwrap()];
        states.sort();
        assert_eq!(states, ["left", "right"].map(|role| (role.to_owned(), role.as_bytes().to_vec())));
    });
}

#[test]
fn what_if_foresees_that_a_worker_yields() {
    TestCluster::run(0, |cluster| async move {
        let specs = [RoleSpec::new("leader"), RoleSpec::new("workers").on_every_node().apart_from("leader")];
        cluster.start_all(["a", "b", "c"], move |builder| with_roles(builder, &specs)).await.unwrap();
        cluster.settle().await.unwrap();
        let host = cluster.running("leader").remove(0);
        let moves = cluster.node("a").what_if(WhatIf::new().without_node(host.clone())).await.unwrap();
        cluster.node(host.as_str()).leave().await.unwrap();
        cluster.settle().await.unwrap();
        let next = cluster.running("leader").pop();
        let moves: Vec<_> = moves.into_iter().map(|it| (it.role, it.from, it.to)).collect();
        assert_eq!(moves, [("leader".to_owned(), Some(host), next.clone()), ("workers".to_owned(), next, None)]);
    });
}

#[test]
fn the_doctor_notes_a_role_that_leaves_a_zone_unused() {
    TestCluster::run(0, |cluster| async move {
        let specs = [RoleSpec::new("cache").count(2).spread_over("zone")];
        for (name, zone, findings) in [("a", "east", 0), ("b", "east", 0), ("c", "west", 1)] {
            let builder = with_roles(cluster.builder(name).label("zone", zone).balance(Balance::Off), &specs);
            let node = builder.start().await.unwrap();
            cluster.settle().await.unwrap();
            assert_finds(&node.doctor().await.unwrap(), &[(Check::RoleZones, "uses 1 of 2 possible")][..findings]);
        }
    });
}
