//! Cordoned nodes, and the labels of members.

use std::collections::BTreeSet;

use unisono::entity::{EntityContext, EntitySpec};
use unisono::job::{JobContext, QueueSpec};
use unisono::role::Balance;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Lww, Member, RoleSpec};

use crate::workloads::{MINUTE, SECOND, idle, sample};

fn set_up(builder: Builder) -> Builder {
    let builder = builder.role_kind("gate", idle).role(RoleSpec::new("agent").kind("gate").on_every_node());
    let builder = builder.entity_kind(EntitySpec::new("cart").shards(3), |_: EntityContext<u8>| async { Ok(()) });
    (0..3).fold(builder, |builder, number| builder.role(RoleSpec::new(format!("gate-{number}")).kind("gate")))
}

fn roles_on(node: &Cluster) -> BTreeSet<String> {
    let roles = node.roles().into_iter().filter(|role| role.running().any(|host| host.node == *node.node()));
    roles.map(|role| role.spec.name.clone()).collect()
}

fn cordoned(observer: &Cluster) -> Vec<String> {
    observer.members().iter().filter(|member| member.is_cordoned()).map(|member| member.node.to_string()).collect()
}

#[test]
fn a_node_that_starts_cordoned_gets_roles_only_if_no_other_can() {
    for balance in sample([Balance::Even, Balance::Sticky, Balance::Rendezvous, Balance::Off]) {
        TestCluster::run(1, |cluster| async move {
            let set_up = move |builder| set_up(builder).balance(balance);
            let [a, _] = cluster.start_all(["a", "b"], set_up).await.unwrap();
            cluster.settle().await.unwrap();
            let c = cluster.start("c", move |builder| set_up(builder).cordoned(true)).await.unwrap();
            cluster.settle().await.unwrap();
            cluster.crash("b");
            cluster.assert_converged().await;
            assert_eq!((roles_on(&c), cordoned(&a)), (["agent".to_owned()].into(), vec!["c".to_owned()]));
            assert!(a.explain("gate-0").await.unwrap().to_string().contains("c (cordoned)"));
            a.leave().await.unwrap();
            cluster.assert_converged().await;
            assert_eq!(roles_on(&c).len(), 7);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_cordoned_node_keeps_its_roles_until_the_cordon_ends() {
    TestCluster::run(1, |cluster| async move {
        let a = cluster.start("a", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        let mut statuses = a.watch_status();
        statuses.next().await;
        a.cordon().await.unwrap();
        assert!(statuses.next().await.unwrap().members[0].is_cordoned());
        let b = cluster.start("b", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        a.add_role(RoleSpec::new("new").kind("gate")).await.unwrap();
        cluster.advance(MINUTE).await;
        assert_eq!((roles_on(&a).len(), roles_on(&b).len()), (7, 2));
        a.uncordon().await.unwrap();
        cluster.assert_converged().await;
        assert_eq!((roles_on(&a).len(), roles_on(&b).len(), cordoned(&b).len()), (5, 4, 0));
    });
}

#[test]
fn a_cordon_survives_an_eviction_and_not_a_restart() {
    TestCluster::run(1, |cluster| async move {
        let [a, _, c] = cluster.start_all(["a", "b", "c"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let partition = cluster.partition(&[&["a", "b"], &["c"]]);
        c.cordon().await.unwrap();
        cluster.advance(10 * SECOND).await;
        a.forget(c.node()).await.unwrap();
        partition.heal();
        cluster.assert_converged().await;
        assert_eq!(cordoned(&a), ["c"]);
        cluster.crash("c");
        cluster.restart("c").await.unwrap();
        cluster.assert_converged().await;
        assert!(cordoned(&a).is_empty());
    });
}

#[test]
fn a_cordon_before_the_node_is_ready_applies_and_its_worker_runs_jobs() {
    TestCluster::run(1, |cluster| async move {
        let queue = || QueueSpec::new("mail").shards(2);
        let send = async |number: u8, context: JobContext| {
            Ok(context.cluster().table::<u8, Lww<()>>("sent")?.insert(&number, &())?)
        };
        let a = cluster.start("a", move |builder| builder.job_queue_without_handler(queue())).await.unwrap();
        cluster.settle().await.unwrap();
        let b = cluster.builder("b").job_queue(queue(), send).start().await.unwrap();
        assert!(!b.is_ready());
        b.cordon().await.unwrap();
        a.jobs("mail").unwrap().enqueue(&7_u8).await.unwrap();
        b.wait_ready(MINUTE).await.unwrap();
        let state = cluster.converged_state().wait_for_jobs().await.unwrap();
        assert_eq!((state.rows::<u8, Lww<()>>("sent").unwrap().len(), roles_on(&b).len()), (1, 0));
    });
}

#[test]
fn each_allocation_prefers_an_open_node_and_then_a_cordoned_one_to_a_hung_one() {
    TestCluster::run(1, |cluster| async move {
        let [a, b, ..] = cluster.start_all(["a", "b", "c", "d"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let chosen = || {
            let held: Vec<_> = (0..50).filter_map(|_| a.allocate_least_requests()).collect();
            let spread = (0..50).filter_map(|_| a.allocate_spread());
            let all = held.iter().map(|it| (**it).clone()).chain(spread).chain(a.allocate());
            Vec::from_iter(all.map(|load| load.node.to_string()).collect::<BTreeSet<_>>())
        };
        a.cordon().await.unwrap();
        ["c", "d"].into_iter().for_each(|name| cluster.hang(name));
        cluster.advance(8 * SECOND).await;
        assert_eq!(chosen(), ["b"]);
        b.cordon().await.unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(chosen(), ["a", "b"]);
    });
}

#[test]
fn members_show_their_labels_and_serialize_as_before() {
    TestCluster::run(1, |cluster| async move {
        let a = cluster.start("a", |builder| builder.label("zone", "east")).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.start("b", |builder| builder.label("zone", "west")).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.crash("b");
        cluster.advance(5 * SECOND).await;
        let members = a.members();
        assert_eq!(Vec::from_iter(members.iter().map(|member| &*member.labels()["zone"])), ["east", "west"]);
        let json = serde_json::to_string(&members).unwrap();
        assert!(!json.contains("zone") && !json.contains("cordon"), "{json}");
        assert_eq!(serde_json::from_str::<Vec<Member>>(&json).unwrap(), members);
    });
}
