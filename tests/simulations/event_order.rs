//! What a program can conclude from an event or a reply.

use std::sync::Arc;
use std::time::Duration;

use unisono::error::WaitError;
use unisono::member::{Liveness, ReplicateTo};
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{Builder, Cluster, Event, Lww};

use crate::seeds::Seeds;
use crate::workloads::event_mirror::EventMirror;
use crate::workloads::status_readers::{calls_to_added_roles, stale_reads, with_idle_roles};
use crate::workloads::{LONG, SECOND};

fn with_roles(roles: usize) -> impl Fn(Builder) -> Builder + Copy {
    move |builder| with_idle_roles(builder, roles, &Arc::default())
}

#[test]
fn no_event_or_task_start_precedes_its_status() {
    for (hosts, roles) in [(3, 4), (3, 17), (3, 300), (20, 4), (20, 40)] {
        TestCluster::run_seeds(Seeds { quick: 1, long: 3 }.range(), async |cluster| {
            assert_eq!(stale_reads(&cluster, hosts, roles).await, 0, "{hosts} hosts, {roles} roles");
        });
    }
}

pub(crate) fn read_status_at_events(seed: u64) -> Result<(), String> {
    match TestCluster::run(seed, async |cluster| stale_reads(&cluster, 3, 30).await) {
        0 => Ok(()),
        stale => Err(format!("{stale} reads are stale")),
    }
}

#[test]
fn a_replicated_role_can_be_called_from_another_node() {
    for roles in [30, 300] {
        TestCluster::run(1, async |cluster| assert_eq!(calls_to_added_roles(&cluster, roles, 200).await, 200));
    }
}

#[test]
fn a_reply_that_names_a_lost_member_follows_its_status() {
    TestCluster::run_seeds(0..10, async |cluster| {
        let [a, _, c] = cluster.start_all(["a", "b", "c"], with_roles(300)).await.unwrap();
        cluster.settle().await.unwrap();
        a.table::<u8, Lww<()>>("rows").unwrap().insert(&1, &()).unwrap();
        cluster.crash("c");
        assert!(matches!(a.wait_replicated(ReplicateTo::All, LONG).await, Err(WaitError::Down { .. })));
        assert_eq!(a.active_nodes().len(), 2);
        a.forget(c.node()).await.unwrap();
        assert_eq!(a.members().len(), 2);
    });
}

#[test]
fn a_suspicion_follows_its_status() {
    TestCluster::run_seeds(0..10, async |cluster| {
        let [a, _] = cluster.start_all(["a", "b"], with_roles(300)).await.unwrap();
        cluster.settle().await.unwrap();
        let mut events = a.events();
        cluster.unplug("b");
        while !matches!(events.next().await.unwrap(), Ok(Event::Suspected { .. })) {}
        assert_eq!(a.members()[1].liveness, Liveness::Suspect);
    });
}

#[test]
fn the_last_events_of_a_leave_arrive() {
    TestCluster::run(1, async |cluster| {
        let node = cluster.start("a", with_roles(300)).await.unwrap();
        cluster.settle().await.unwrap();
        node.table::<u8, Lww<()>>("rows").unwrap().insert(&1, &()).unwrap();
        let mut events = node.events();
        node.leave().await.unwrap();
        let mut all = Vec::new();
        while let Some(event) = events.next().await {
            all.push(event.unwrap());
        }
        assert_eq!(all.iter().filter(|event| matches!(event, Event::RoleStopped { .. })).count(), 300);
        assert_eq!(all.last(), Some(&Event::RowsLost { rows: 1 }));
    });
}

async fn start_observers(cluster: &TestCluster, roles: usize) -> Vec<(Cluster, EventMirror)> {
    let mut observers = Vec::new();
    for name in ["a", "b", "c"] {
        let node = cluster.start(name, with_roles(roles)).await.unwrap();
        observers.push((node.clone(), EventMirror::follow(&node)));
    }
    observers
}

/// The kinds of the events about the node `x`.
fn story_of_x(mirror: &EventMirror) -> Vec<&'static str> {
    let kind = |event| match event {
        Event::Joined { node, .. } if node.as_str() == "x" => Some("joined"),
        Event::Rejoined { node, .. } if node.as_str() == "x" => Some("rejoined"),
        Event::Down { node, .. } if node.as_str() == "x" => Some("down"),
        Event::Left { node, .. } if node.as_str() == "x" => Some("left"),
        _ => None,
    };
    mirror.member_events().into_iter().filter_map(kind).collect()
}

#[test]
fn a_process_that_is_replaced_at_once_is_down_before_its_successor_joins() {
    for (roles, next_host) in [(0, "x"), (0, "spare"), (30, "x"), (30, "spare")] {
        TestCluster::run_seeds(0..10, async |cluster| {
            let observers = start_observers(&cluster, roles).await;
            cluster.start("x", with_roles(roles)).await.unwrap();
            cluster.settle().await.unwrap();
            cluster.unplug("x");
            cluster.advance(Duration::from_millis(100 * cluster.seed())).await;
            cluster.start_on(next_host, "x", with_roles(roles)).await.unwrap();
            cluster.advance(10 * SECOND).await;
            for (_, mirror) in &observers {
                assert_eq!(story_of_x(mirror), ["joined", "down", "joined"]);
            }
        });
    }
}

#[test]
fn a_node_that_leaves_behind_a_cut_link_is_reported_once() {
    for (roles, is_known) in [(0, false), (30, false), (30, true)] {
        TestCluster::run_seeds(0..10, async |cluster| {
            let observers = start_observers(&cluster, roles).await;
            let slow_role = |context: unisono::RoleContext| async move {
                context.stopped().await;
                tokio::time::sleep(SECOND).await;
                Ok(())
            };
            let x = with_roles(roles)(cluster.builder("x")).role_kind("slow", slow_role).start().await.unwrap();
            x.wait_ready(LONG).await.unwrap();
            if is_known {
                x.add_role(unisono::RoleSpec::new("slow")).await.unwrap();
            }
            cluster.settle().await.unwrap();
            let _cut = cluster.network().add(NetworkRule::cut().between(&[cluster.index("a")], &[cluster.index("x")]));
            x.leave().await.unwrap();
            cluster.settle().await.unwrap();
            // An eviction alone does not show that a member is gone. The failure detector does.
            let (a, mirror_of_a) = &observers[0];
            if !is_known {
                a.wait_until(|status| status.members.len() == 3, 3 * SECOND).await.unwrap();
                tokio::task::yield_now().await;
            }
            assert_eq!(mirror_of_a.wrong_members(a), []);
            cluster.advance(10 * SECOND).await;
            for (node, mirror) in &observers {
                let story = story_of_x(mirror);
                let may_be_down = !is_known && node.node().as_str() == "a";
                assert!(story == ["joined", "left"] || (may_be_down && story == ["joined", "down"]), "{story:?}");
            }
        });
    }
}
