//! Changes of roles at run time rank above configurations: of nodes that restart, that start later, and that were away.

use unisono::testkit::TestCluster;
use unisono::{
    Cluster,
    config::TimingConfig,
    error::AddRoleError,
    member::ReplicateTo,
    role::{RoleOrigin, WhatIf},
};

use super::registry::current_specs;
use super::*;
use crate::workloads::roles::{count_changed, role_removed};
use crate::workloads::sample;

/// Longer than nodes set up by [`with_short_retention`] remember a Down member and its tombstones.
const LONG_ABSENCE: Duration = Duration::from_secs(5 * 60);

/// Nodes forget Down members after minutes instead of an hour.
fn with_short_retention(builder: Builder) -> Builder {
    let minute = Some(60 * SECOND);
    builder.timing(TimingConfig { evict_after: minute, forget_down: minute, ..TimingConfig::default() })
}

/// A node whose configuration has the gate with this count and revision.
fn with_gate_spec(count: u32, revision: u64) -> impl Fn(Builder) -> Builder {
    move |builder| with_gate_kind(builder).role(gate(count, revision))
}

/// The origin of the role's current spec, as each of these nodes reports it.
fn origins(nodes: &[Cluster]) -> Vec<RoleOrigin> {
    nodes.iter().map(|node| node.roles()[0].origin).collect()
}

fn now(cluster: &TestCluster) -> [Cluster; 4] {
    FOUR_NODES.map(|name| cluster.node(name))
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_count_changed_at_run_time_outlives_restarts() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes = cluster.start_all(FOUR_NODES, with_gate_spec(2, 0)).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(origins(&nodes), [RoleOrigin::Configuration; 4]);
        let change = nodes[0].add_role(gate(4, 0)).await.unwrap();
        let outranked = change.outranked.unwrap();
        assert!(change.changed);
        assert_eq!((outranked.spec, outranked.origin), (Some(gate(2, 0)), RoleOrigin::Configuration));
        cluster.settle().await.unwrap();
        for name in FOUR_NODES {
            let mut events = cluster.restart(name).await.unwrap().events();
            cluster.settle().await.unwrap();
            assert_eq!(current_specs(&now(&cluster)), [Some((4, 0)); 4], "{name} restarted");
            assert_eq!(cluster.running("gate").len(), 4);
            let differs = Event::RoleSpecDiffers {
                role: "gate".into(),
                standing: Box::new(gate(4, 0)),
                origin: RoleOrigin::RunTime,
                declared: Box::new(gate(2, 0)),
            };
            let told: Vec<_> = drain_events(&mut events).await.into_iter().filter(is_spec_event).collect();
            assert_eq!(told, [differs], "{name} says that its configuration is another");
        }
        assert_eq!(origins(&now(&cluster)), [RoleOrigin::RunTime; 4]);
        let moe = cluster.node("moe");
        assert_eq!(moe.explain("gate").await.unwrap().spec, gate(4, 0));
        assert_eq!(moe.what_if(WhatIf::new().count("gate", 4)).await, Ok(vec![]), "it is so already");
        // The change also ranks above the configuration of a node that starts for the first time, and above equal
        // configurations of several nodes.
        cluster.start("larry-2", with_gate_spec(1, 0)).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!((current_specs(&now(&cluster)), cluster.running("gate").len()), (vec![Some((4, 0)); 4], 4));
    });
}

fn is_spec_event(event: &Event) -> bool {
    matches!(event, Event::RoleSpecDiffers { .. } | Event::RoleRemoved { .. })
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_removed_role_stays_removed_until_it_is_added_again() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes = cluster.start_all(FOUR_NODES, with_gate_spec(2, 3)).await.unwrap();
        cluster.settle().await.unwrap();
        let change = nodes[1].remove_role("gate").await.unwrap();
        assert_eq!(change.outranked.map(|stood| (stood.spec, stood.revision)), Some((Some(gate(2, 3)), 3)));
        cluster.settle().await.unwrap();
        for name in ["moe", "shemp"] {
            let mut events = cluster.restart(name).await.unwrap().events();
            cluster.settle().await.unwrap();
            assert_eq!((current_specs(&now(&cluster)), cluster.running("gate")), (vec![None; 4], vec![]));
            let removed = Event::RoleRemoved { role: "gate".into(), revision: 3, declared: Box::new(gate(2, 3)) };
            let told: Vec<_> = drain_events(&mut events).await.into_iter().filter(is_spec_event).collect();
            assert_eq!(told, [removed], "{name} says that its configuration names a role that is not run");
        }
        let older = AddRoleError::Older { role: "gate".into(), revision: 2, standing: 3 };
        assert_eq!(nodes[2].add_role(gate(1, 2)).await, Err(older));
        let change = nodes[2].add_role(gate(1, 3)).await.unwrap();
        assert_eq!(change.outranked.map(|stood| (stood.spec, stood.origin)), Some((None, RoleOrigin::RunTime)));
        cluster.settle().await.unwrap();
        cluster.restart("larry").await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!((current_specs(&now(&cluster)), cluster.running("gate").len()), (vec![Some((1, 3)); 4], 1));
    });
}

/// The absence is so long that the absent nodes are evicted and all tombstones are collected.
#[cfg(feature = "slow-tests")]
#[test]
fn changes_outlive_the_absence_of_a_node_of_any_length() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        let setup = |builder: Builder| {
            with_short_retention(with_gate_spec(2, 1)(builder)).role(RoleSpec::new("siren").kind("gate"))
        };
        let nodes = cluster.start_all(FOUR_NODES, setup).await.unwrap();
        cluster.settle().await.unwrap();
        // The node moe has crashed. The node shemp is alive behind a cut, with the old rows.
        cluster.crash("moe");
        let split = cluster.partition(&[&["larry", "curly"], &["shemp"]]);
        cluster.settle().await.unwrap();
        nodes[0].add_role(gate(1, 1)).await.unwrap();
        nodes[0].remove_role("siren").await.unwrap();
        cluster.settle().await.unwrap();
        cluster.advance(LONG_ABSENCE).await;
        assert_eq!(nodes[0].members().len(), 2, "the others are forgotten");
        split.heal();
        cluster.restart("moe").await.unwrap();
        cluster.settle().await.unwrap();
        for node in now(&cluster) {
            let roles: Vec<_> = node.roles().into_iter().map(|role| (role.spec.clone(), role.origin)).collect();
            assert_eq!(roles, [(gate(1, 1), RoleOrigin::RunTime)], "at {}", node.node());
        }
        assert_eq!((cluster.running("gate").len(), cluster.running("siren").len()), (1, 0));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_configuration_of_a_higher_revision_takes_over_node_by_node() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let nodes = cluster.start_all(FOUR_NODES, with_gate_spec(2, 0)).await.unwrap();
        cluster.settle().await.unwrap();
        nodes[0].add_role(gate(4, 0)).await.unwrap();
        cluster.settle().await.unwrap();
        for (upgraded, name) in FOUR_NODES.into_iter().enumerate() {
            cluster.node(name).leave().await.unwrap();
            cluster.start(name, with_gate_spec(3, 1)).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!((current_specs(&now(&cluster)), cluster.running("gate").len()), (vec![Some((3, 1)); 4], 3));
            // A node with the old configuration restarts, and does not bring the old spec back.
            if let Some(old) = FOUR_NODES.get(upgraded + 1) {
                cluster.restart(old).await.unwrap();
                cluster.settle().await.unwrap();
                assert_eq!(current_specs(&now(&cluster)), [Some((3, 1)); 4]);
            }
        }
        assert_eq!(origins(&now(&cluster)), [RoleOrigin::Configuration; 4]);
        // A configuration with a higher revision also replaces a removal.
        cluster.node("moe").remove_role("gate").await.unwrap();
        cluster.settle().await.unwrap();
        cluster.crash("curly");
        cluster.start("curly", with_gate_spec(1, 2)).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(current_specs(&now(&cluster)), [Some((1, 2)); 4]);
    });
}

/// During the upgrade the spec changes back and forth. In the end, the new one stands. The documentation says so.
#[cfg(feature = "slow-tests")]
#[test]
fn an_upgrade_with_the_same_revision_ends_with_the_last_start() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        cluster.start_all(FOUR_NODES, with_gate_spec(2, 0)).await.unwrap();
        cluster.settle().await.unwrap();
        for (upgraded, name) in FOUR_NODES.into_iter().enumerate() {
            cluster.node(name).leave().await.unwrap();
            cluster.start(name, with_gate_spec(3, 0)).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!(current_specs(&now(&cluster)), [Some((3, 0)); 4]);
            if let Some(old) = FOUR_NODES.get(upgraded + 1) {
                cluster.restart(old).await.unwrap();
                cluster.settle().await.unwrap();
                assert_eq!(current_specs(&now(&cluster)), [Some((2, 0)); 4], "{old} wants it as it was");
            }
        }
        assert_eq!(cluster.running("gate").len(), 3);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn after_a_restart_of_all_nodes_the_configuration_holds() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder: Builder| with_gate_spec(2, 0)(builder).role(RoleSpec::new("siren").kind("gate"));
        let nodes = cluster.start_all(FOUR_NODES, setup).await.unwrap();
        cluster.settle().await.unwrap();
        nodes[0].add_role(gate(4, 0)).await.unwrap();
        nodes[0].remove_role("siren").await.unwrap();
        cluster.settle().await.unwrap();
        FOUR_NODES.iter().for_each(|name| cluster.crash(name));
        cluster.advance(SECOND).await;
        for name in FOUR_NODES {
            cluster.restart(name).await.unwrap();
        }
        cluster.settle().await.unwrap();
        assert_eq!((cluster.running("gate").len(), cluster.running("siren").len()), (2, 1));
    });
}

/// Three sides of a split change the role in different ways and meet in every order. The result is always the same.
#[cfg(feature = "slow-tests")]
#[test]
fn sides_that_meet_agree_whatever_their_order() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let three = ["larry", "moe", "curly"];
        for (round, order) in [[0, 1, 2], [1, 2, 0], [2, 0, 1]].into_iter().enumerate() {
            let revision = u64::try_from(round).unwrap() * 10;
            let nodes = cluster.start_all(three, with_gate_spec(1, revision)).await.unwrap();
            cluster.settle().await.unwrap();
            let cuts: Vec<_> = order
                .map(|side| {
                    let one = cluster.index(three[side]);
                    let rest: Vec<_> =
                        three.iter().map(|name| cluster.index(name)).filter(|other| *other != one).collect();
                    cluster.network().cut(&[one], &rest)
                })
                .into_iter()
                .collect();
            cluster.advance(10 * SECOND).await;
            nodes[0].add_role(gate(2, revision + 2)).await.unwrap();
            cluster.advance(SECOND).await;
            nodes[1].remove_role("gate").await.unwrap();
            nodes[1].add_role(gate(3, revision + 2)).await.unwrap();
            cluster.advance(SECOND).await;
            nodes[2].add_role(gate(1, revision + 1)).await.unwrap();
            cluster.advance(SECOND).await;
            for cut in cuts {
                cut.heal();
                cluster.advance(15 * SECOND).await;
            }
            cluster.assert_converged().await;
            let nodes = three.map(|name| cluster.node(name));
            assert_eq!(current_specs(&nodes), [Some((3, revision + 2)); 3], "in the order {order:?}");
            three.iter().for_each(|name| cluster.crash(name));
            cluster.advance(SECOND).await;
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_change_that_others_hold_outlives_the_node_that_made_it() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes =
            cluster.start_all(FOUR_NODES, |builder| with_short_retention(with_gate_spec(2, 0)(builder))).await.unwrap();
        cluster.settle().await.unwrap();
        nodes[0].add_role(gate(3, 0)).await.unwrap();
        nodes[0].wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        cluster.crash("larry");
        cluster.settle().await.unwrap();
        cluster.advance(LONG_ABSENCE).await;
        cluster.restart("larry").await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!((current_specs(&now(&cluster)), cluster.running("gate").len()), (vec![Some((3, 0)); 4], 3));
    });
}

#[test]
fn a_changed_count_holds_when_a_killed_node_returns() {
    for seed in sample(0..3) {
        assert_eq!(count_changed(seed), Ok(()), "seed {seed}");
    }
}

#[test]
fn a_removal_holds_when_a_killed_node_returns() {
    for seed in sample(0..3) {
        assert_eq!(role_removed(seed), Ok(()), "seed {seed}");
    }
}
