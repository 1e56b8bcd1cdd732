//! Disks that return after a long time, together, or as copies. Each scenario panics if a row is wrong.

use std::time::Duration;

use unisono::config::{FoundingConfig, Preset};
use unisono::error::WaitError;
use unisono::member::Ended;
use unisono::testkit::{NodeOptions, TestCluster};
use unisono::{Builder, Cluster, Counter, Lww, RoleContext, RoleSpec, Table, TableConfig};

use super::durable::{flush_and_unplug, forget_disk, settings, start, with_disk, with_disk_alone};
use super::folds::{UNTIL_FOLDED, checked};
use super::wrong_clocks::DAY;
use super::{LONG, SECOND};

/// Lets a long time pass for a node that runs alone, without simulating each second of it.
pub async fn run_on(cluster: &TestCluster, name: &str, span: Duration) {
    cluster.pause(name);
    cluster.advance(span).await;
    cluster.resume(name);
    cluster.advance(10 * SECOND).await;
}

pub fn with_min_nodes(builder: Builder, min_nodes: usize) -> Builder {
    let mut founding = FoundingConfig::default();
    founding.min_nodes = min_nodes;
    builder.founding(founding)
}

fn passages(node: &Cluster) -> Table<u32, Counter> {
    node.table(TableConfig::new("passages").durable()).unwrap()
}

/// Leaves `new` running. It has removed the row 0 and the counter of `old`, and has forgotten their author. Only the
/// disk of `old` has the row 1.
pub async fn leave_a_disk_behind(cluster: &TestCluster) -> Cluster {
    cluster.set_engine_options("new", NodeOptions::named("new").departed_authors(0));
    let new = start(cluster, "new").await;
    // The first writer records the shapes, and its rows would keep `old` from being forgotten.
    passages(&new).remove(&0).unwrap();
    settings(&new).remove(&0).unwrap();
    // The author ends, so that the record of the counter's removal lasts only for the grace.
    let author = start(cluster, "old").await;
    settings(&author).insert(&0, &0).unwrap();
    passages(&author).add(&0, 7).unwrap();
    author.leave().await.unwrap();
    let old = start(cluster, "old").await;
    cluster.advance(3 * SECOND).await;
    flush_and_unplug(cluster, &["new"]).await;
    settings(&old).insert(&1, &1).unwrap();
    flush_and_unplug(cluster, &["old"]).await;
    let new = start(cluster, "new").await;
    forget_disk(&new, "old").await;
    settings(&new).remove(&0).unwrap();
    passages(&new).remove(&0).unwrap();
    cluster.advance(20 * SECOND).await;
    new
}

fn assert_disks_are_merged(node: &Cluster) {
    assert_eq!(settings(node).get(&0), None, "the row came back");
    assert_eq!(passages(node).get(&0), None, "the counter came back");
    assert_eq!(settings(node).get(&1), Some(1), "the row is lost");
}

/// All nodes are off for a month. The seed decides which starts first; one has an empty disk.
pub fn all_are_off_for_a_month(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let new = leave_a_disk_behind(&cluster).await;
        settings(&new).insert_for(&2, &2, 29 * DAY).unwrap();
        flush_and_unplug(&cluster, &["new"]).await;
        cluster.advance(30 * DAY).await;
        let mut names = ["new", "old", "empty"];
        names.rotate_left(usize::try_from(cluster.seed() % 3).unwrap());
        for name in names {
            start(&cluster, name).await;
            cluster.assert_converged().await;
        }
        assert_disks_are_merged(&cluster.node("empty"));
        assert_eq!(settings(&cluster.node("empty")).get(&2), None, "the time of a stop counts for a ttl");
    })
}

/// The cluster runs on for eleven days. The old disk founds a cluster, which then meets the other.
pub fn stale_disk_founds_alone(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let new = leave_a_disk_behind(&cluster).await;
        run_on(&cluster, "new", 11 * DAY).await;
        let split = cluster.partition(&[&["old"], &["new"]]);
        let old = cluster.start("old", |builder| with_disk_alone(builder).preset(Preset::Wan)).await.unwrap();
        passages(&old);
        cluster.advance(UNTIL_FOLDED).await;
        split.heal();
        cluster.advance(LONG).await;
        cluster.assert_converged().await;
        assert_disks_are_merged(&new);
        assert_disks_are_merged(&old);
    })
}

/// Three nodes start with `min_nodes`. Each disk has a write that the others lack.
pub fn disks_start_with_min_nodes(seed: u64) -> Result<(), String> {
    const NAMES: [&str; 3] = ["n1", "n2", "n3"];
    checked(seed, |cluster| async move {
        let nodes = cluster.start_all(NAMES, with_disk).await.unwrap();
        cluster.assert_converged().await;
        settings(&nodes[0]).insert_many((0..3).map(|key| (key, 0))).unwrap();
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["n1"], &["n2"], &["n3"]]);
        for (key, node) in (0..).zip(&nodes) {
            settings(node).insert(&key, &1).unwrap();
        }
        flush_and_unplug(&cluster, &NAMES).await;
        split.heal();
        let sum = |node: &Cluster| settings(node).iter().map(|(_, value)| value).sum::<u32>();
        let reader = move |context: RoleContext| async move {
            passages(context.cluster()).add(&0, sum(context.cluster()).into())?;
            context.stopped().await;
            Ok(())
        };
        let setup =
            move |it| with_min_nodes(with_disk(it), 3).role_kind("reader", reader).role(RoleSpec::new("reader"));
        let mut waiting = Vec::from(cluster.start_all(NAMES, setup).await.unwrap());
        while !waiting.is_empty() {
            assert!(cluster.elapsed() < LONG, "the nodes are not ready");
            cluster.advance(SECOND / 1_000).await;
            for node in waiting.extract_if(.., |node| settings(node).insert(&9, &0).is_ok()) {
                assert_eq!(sum(&node), 3, "{} writes without all disks", node.node());
            }
        }
        cluster.assert_converged().await;
        assert_eq!(passages(&cluster.node("n1")).get(&0), Some(3), "the role starts once, with all disks");
    })
}

/// Copies the disk of `n1`, which runs again afterwards, to the host `drill`.
pub async fn copy_a_disk(cluster: &TestCluster) {
    let [n1, _] = cluster.start_all(["n1", "n2"], with_disk).await.unwrap();
    cluster.advance(5 * SECOND).await;
    settings(&n1).insert(&0, &0).unwrap();
    n1.leave().await.unwrap();
    cluster.disk("drill").put_back(&cluster.disk("n1").copy());
    start(cluster, "n1").await;
    cluster.assert_converged().await;
}

pub async fn assert_copy_is_refused(cluster: &TestCluster) {
    let drill = cluster.start("drill", with_disk).await.unwrap();
    let ready = drill.wait_ready(LONG).await;
    assert!(matches!(ready, Err(WaitError::Stopped { why: Ended::DirectoryCopied, .. })), "the copy joins: {ready:?}");
    assert!(settings(&drill).remove(&0).is_err());
    cluster.advance(SECOND).await;
    assert_eq!(cluster.node("n2").members().len(), 2);
    assert_eq!(settings(&cluster.node("n2")).get(&0), Some(0));
    cluster.crash("drill");
}

/// A copy starts twice beside its original, and then in its place.
pub fn copy_starts_beside_its_original(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        copy_a_disk(&cluster).await;
        assert_copy_is_refused(&cluster).await;
        assert_copy_is_refused(&cluster).await;
        // The members take it for alive for some more seconds.
        cluster.unplug("n1");
        assert_eq!(settings(&start(&cluster, "drill").await).get(&0), Some(0));
    })
}

/// The cluster runs on for eleven days, and then the old disk joins it.
pub fn stale_disk_joins(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        leave_a_disk_behind(&cluster).await;
        run_on(&cluster, "new", 11 * DAY).await;
        let old = start(&cluster, "old").await;
        assert_eq!(settings(&old).get(&1), None, "the stale disk is merged");
    })
}

/// A disk returns to a program with another type of rows.
pub fn disk_meets_another_type(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        settings(&start(&cluster, "n1").await).insert(&0, &100).unwrap();
        flush_and_unplug(&cluster, &["n1"]).await;
        let node = start(&cluster, "n1").await;
        let table = node.table::<u32, Lww<u64>>(TableConfig::new("settings").durable()).unwrap();
        assert_ne!(table.former_types(), None, "the change is not reported");
    })
}

/// A disk that never had the table meets the cluster. Then a disk returns with a row that was removed meanwhile.
pub fn unrelated_disk_joins_before_an_old_one(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let [new, _] = cluster.start_all(["new", "old"], with_disk).await.unwrap();
        cluster.assert_converged().await;
        settings(&new).insert(&0, &0).unwrap();
        cluster.advance(SECOND).await;
        flush_and_unplug(&cluster, &["new", "old"]).await;
        start(&cluster, "unrelated").await.table::<u32, Lww<u32>>(TableConfig::new("other").durable()).unwrap();
        flush_and_unplug(&cluster, &["unrelated"]).await;
        let new = start(&cluster, "new").await;
        start(&cluster, "unrelated").await;
        settings(&new).remove(&0).unwrap();
        cluster.advance(LONG).await;
        start(&cluster, "old").await;
        cluster.assert_converged().await;
        assert_eq!(settings(&new).get(&0), None, "the row came back");
    })
}
