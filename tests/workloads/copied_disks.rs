//! Nodes that start from a copy of a data directory, while its first holder lives.
//!
//! `tests/outcomes` builds this file with released libraries too, so it uses only their interface.

use std::time::Duration;

use unisono::role::PartitionPolicy;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Lww, RoleContext, RoleSpec, Table};

const SECOND: Duration = Duration::from_secs(1);

fn host(builder: Builder) -> Builder {
    let leader = |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    };
    let spec = RoleSpec::new("leader").partition(PartitionPolicy::Majority);
    builder.data_dir("/data").role_kind("leader", leader).role(spec)
}

fn sessions(node: &Cluster) -> Table<u8, Lww<()>> {
    node.table("sessions").unwrap()
}

/// `d` starts from a snapshot of the partitioned `c`. Ten rows are removed, the others restart in turn, and `c`
/// returns. Returns how many of the rows are back.
pub async fn removed_rows_after_snapshot(cluster: &TestCluster) -> u32 {
    let [a, ..] = cluster.start_all(["a", "b", "c"], host).await.unwrap();
    cluster.settle().await.unwrap();
    sessions(&a).insert_many((0..10).map(|key| (key, ()))).unwrap();
    cluster.settle().await.unwrap();
    let _first = cluster.partition(&[&["c"]]);
    cluster.advance(10 * SECOND).await;
    cluster.disk("d").put_back(&cluster.disk("c").copy());
    cluster.start("d", host).await.unwrap();
    let _second = cluster.partition(&[&["c"]]);
    cluster.advance(10 * SECOND).await;
    for key in 0..10 {
        sessions(&a).remove(&key).unwrap();
    }
    for name in ["a", "b", "d"] {
        cluster.advance(10 * SECOND).await;
        cluster.node(name).leave().await.unwrap();
        cluster.restart(name).await.unwrap().wait_ready(60 * SECOND).await.unwrap();
    }
    cluster.advance(10 * SECOND).await;
    cluster.heal();
    cluster.advance(30 * SECOND).await;
    assert_eq!(cluster.node("a").active_nodes().len(), 4);
    u32::try_from(sessions(&cluster.node("a")).len()).unwrap()
}

/// Five hosts boot from one image, without contact at first. Later two are cut off, and then a third one joins them.
/// Returns the number of instances of a `Majority` role in each of 20 seconds, once that partition is detected.
pub async fn leaders_among_clones(cluster: &TestCluster) -> Vec<usize> {
    const HOSTS: [&str; 5] = ["a", "b", "c", "d", "e"];
    let image = cluster.start("image", host).await.unwrap();
    cluster.settle().await.unwrap();
    image.leave().await.unwrap();
    for name in HOSTS {
        cluster.disk(name).put_back(&cluster.disk("image").copy());
    }
    cluster.start_all(HOSTS, host).await.unwrap();
    let apart = cluster.partition(&[&["a"], &["b"], &["c"], &["d"], &["e"]]);
    cluster.advance(3 * SECOND).await;
    apart.heal();
    cluster.advance(30 * SECOND).await;
    assert_eq!(cluster.node("a").active_nodes().len(), 5);
    let first = cluster.partition(&[&["d", "e"]]);
    cluster.advance(20 * SECOND).await;
    let _second = cluster.partition(&[&["a", "b"]]);
    first.heal();
    cluster.advance(10 * SECOND).await;
    let mut leaders = Vec::new();
    for _ in 0..20 {
        cluster.advance(SECOND).await;
        leaders.push(cluster.running("leader").len());
    }
    leaders
}
