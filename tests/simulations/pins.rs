//! Pins and cordons decide which duplicates stay after a partition, and which instances make room.

use unisono::role::{Balance, FencingToken, PartitionPolicy, RoleResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use crate::workloads::{MINUTE, SECOND, idle};

const MODES: [Balance; 4] = [Balance::Even, Balance::Sticky, Balance::Rendezvous, Balance::Off];

async fn pinned(context: RoleContext) -> RoleResult {
    let _pin = context.pin().await;
    idle(context).await
}

async fn start(cluster: &TestCluster, name: &'static str, balance: Balance) -> Cluster {
    let set_up = move |builder: Builder| {
        builder.balance(balance).label("host", name).role_kind("pinned", pinned).role_kind("idle", idle)
    };
    let node = cluster.start(name, set_up).await.unwrap();
    cluster.settle().await.unwrap();
    node
}

/// Thirty roles start on `a` and `b`, and `c` joins.
async fn open(cluster: &TestCluster, balance: Balance, spec: impl Fn(RoleSpec) -> RoleSpec) -> [Cluster; 3] {
    let (a, b) = (start(cluster, "a", balance).await, start(cluster, "b", balance).await);
    for number in 0..30 {
        a.add_role(spec(RoleSpec::new(format!("session-{number}")))).await.unwrap();
    }
    cluster.settle().await.unwrap();
    let set_up = move |builder: Builder| {
        builder.balance(balance).cordoned(true).role_kind("pinned", pinned).role_kind("idle", idle)
    };
    let c = cluster.start("c", set_up).await.unwrap();
    cluster.settle().await.unwrap();
    [a, b, c]
}

/// The role and the id of each running instance.
fn instances(observer: &Cluster) -> Vec<String> {
    let roles = observer.roles();
    roles.iter().flat_map(|role| role.running().map(|host| format!("{} {}", role.spec.name, host.started))).collect()
}

fn tokens(observer: &Cluster) -> Vec<FencingToken> {
    observer.roles().iter().flat_map(|role| role.running().map(|host| host.token)).collect()
}

/// Returns the tokens on the side of `c`.
async fn cut_off_c(cluster: &TestCluster) -> Vec<FencingToken> {
    let split = cluster.partition(&[&["c"]]);
    cluster.advance(8 * SECOND).await;
    let copies = tokens(&cluster.node("c"));
    split.heal();
    cluster.advance(2 * MINUTE).await;
    copies
}

#[test]
fn pinned_originals_outlast_their_copies_and_get_higher_tokens() {
    for (seed, balance) in (0..).zip(MODES) {
        for (count, are_originals_cordoned) in [(1, false), (1, true), (2, false)] {
            TestCluster::run(seed, async |cluster| {
                let [a, b, c] = open(&cluster, balance, |spec| spec.kind("pinned").count(count)).await;
                c.uncordon().await.unwrap();
                for node in [&a, &b].into_iter().filter(|_| are_originals_cordoned) {
                    node.cordon().await.unwrap();
                }
                let before = instances(&a);
                let copies = cut_off_c(&cluster).await;
                assert_eq!((copies.len(), instances(&c)), (30, before), "{balance}");
                assert!(
                    tokens(&c).chunks(count as usize).zip(copies).all(|(own, copy)| own.iter().all(|it| *it > copy))
                );
            });
        }
    }
}

#[test]
fn a_pin_does_not_keep_an_instance_on_the_side_without_a_majority() {
    TestCluster::run(1, async |cluster| {
        let [a, _, c] =
            open(&cluster, Balance::Even, |it| it.kind("pinned").partition(PartitionPolicy::Majority)).await;
        let split = cluster.partition(&[&["a"]]);
        cluster.advance(20 * SECOND).await;
        let successors = instances(&c);
        assert_eq!((instances(&a).len(), successors.len()), (0, 30));
        split.heal();
        cluster.advance(2 * MINUTE).await;
        assert_eq!(instances(&a), successors);
    });
}

#[test]
fn a_cordoned_node_gives_up_its_copies() {
    for (seed, balance) in (0..).zip(MODES) {
        TestCluster::run(seed, async |cluster| {
            let [a, _, c] = open(&cluster, balance, |spec| spec.kind("idle")).await;
            cluster.advance(5 * MINUTE).await;
            let before = instances(&a);
            assert_eq!((cut_off_c(&cluster).await.len(), instances(&c)), (30, before), "{balance}");
        });
    }
}

/// Roles run on two hosts, which `indexer` needs, and could move to a third one. Returns where `indexer` starts.
async fn host_of_indexer(cluster: &TestCluster, blockers: [(&str, usize); 2], cordoned: Option<&str>) -> String {
    let mut specs = Vec::new();
    for (name, (kind, count)) in ["a", "b"].into_iter().zip(blockers) {
        let set_up = move |builder: Builder| {
            builder.label("host", name).label("disk", "ssd").role_kind("pinned", pinned).role_kind("idle", idle)
        };
        cluster.start(name, move |builder| set_up(builder).balance(Balance::Sticky)).await.unwrap();
        specs.extend((0..count).map(|number| (name, RoleSpec::new(format!("{name}-{number}")).kind(kind))));
    }
    let spare = start(cluster, "spare", Balance::Sticky).await;
    // With these, no node is above its share.
    for number in 0..6 {
        spare.add_role(RoleSpec::new(format!("local-{number}")).kind("idle").only_on("host", "spare")).await.unwrap();
    }
    for is_bound in [true, false] {
        for (host, spec) in &specs {
            let spec = spec.clone().apart_from("indexer");
            spare.add_role(if is_bound { spec.only_on("host", *host) } else { spec }).await.unwrap();
        }
        cluster.settle().await.unwrap();
    }
    assert!(specs.iter().all(|(host, spec)| cluster.running(&spec.name)[0].as_str() == *host));
    if let Some(name) = cordoned {
        cluster.node(name).cordon().await.unwrap();
        cluster.settle().await.unwrap();
    }
    spare.add_role(RoleSpec::new("indexer").kind("idle").only_on("disk", "ssd")).await.unwrap();
    cluster.converged_state().await.unwrap();
    cluster.running("indexer")[0].to_string()
}

#[test]
fn making_room_avoids_cordons_and_then_pins() {
    for [pinned, idle] in [[1, 1], [1, 2], [2, 2], [2, 3]] {
        let [pinned, idle] = [("pinned", pinned), ("idle", idle)];
        for (blockers, cordoned, expected) in [
            ([pinned, idle], None, "b"),
            ([idle, pinned], None, "a"),
            ([pinned, idle], Some("b"), "a"),
            ([idle, pinned], Some("a"), "b"),
            ([pinned, pinned], Some("a"), "b"),
        ] {
            let host = TestCluster::run(1, async |cluster| host_of_indexer(&cluster, blockers, cordoned).await);
            assert_eq!(host, expected, "{blockers:?}, cordoned: {cordoned:?}");
        }
    }
}
