//! Disks that meet after a row was removed and its tombstone collected. Each scenario panics if a row is wrong.

use std::sync::Arc;
use std::time::Duration;

use unisono::config::FoundingConfig;
use unisono::internal::store::Store;
use unisono::member::ReplicateTo;
use unisono::table::MultiValue;
use unisono::testkit::{NodeOptions, TestCluster};
use unisono::{Builder, Cluster, Lww, Table, TableConfig};

use super::folds::checked;
use super::{LONG, SECOND};

pub fn with_disk(builder: Builder) -> Builder {
    builder.data_dir("/data")
}

/// With these settings, a node resumes from its own disk, however old that is.
pub fn impatient() -> FoundingConfig {
    let mut founding = FoundingConfig::default();
    founding.wait_for_disks = Duration::ZERO;
    founding
}

pub fn with_disk_alone(builder: Builder) -> Builder {
    with_disk(builder).founding(impatient())
}

pub fn settings(node: &Cluster) -> Table<u32, Lww<u32>> {
    node.table(TableConfig::new("settings").durable()).unwrap()
}

fn values(node: &Cluster) -> Table<u32, MultiValue<u32>> {
    node.table(TableConfig::new("values").durable()).unwrap()
}

/// Starts a node that waits for no other disk, and waits until it is ready.
pub async fn start(cluster: &TestCluster, name: &str) -> Cluster {
    let node = cluster.start(name, with_disk_alone).await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    node
}

/// Removes the row of a node from the list of disks. An author is not forgotten while it has a row.
pub async fn forget_disk(node: &Cluster, name: &str) {
    node.forget(&name.parse().unwrap()).await.unwrap();
}

/// Cuts the power of these nodes once their disks have all rows.
pub async fn flush_and_unplug(cluster: &TestCluster, names: &[&str]) {
    for name in names {
        cluster.node(name).wait_durable(LONG).await.unwrap();
    }
    names.iter().for_each(|name| cluster.unplug(name));
}

/// Writes rows of 60 kB to the disk, and removes all but the first ones and the last, which keeps the file long.
pub async fn leave_file_mostly_free(node: &Cluster, rows: u32, kept: u32) {
    let ballast = node.table::<u32, Lww<String>>(TableConfig::new("ballast").local().durable()).unwrap();
    let text = "x".repeat(60_000);
    // Trials do this on bad disks, too. A large commit would postpone the compaction.
    for first in (0..rows).step_by(40) {
        let _ = ballast.insert_many((first..rows).take(40).map(|key| (key, text.clone())));
        let _ = node.wait_durable(SECOND).await;
    }
    let _ = ballast.remove_many(&(kept..rows - 1).collect::<Vec<_>>());
    let _ = node.wait_durable(SECOND).await;
}

pub fn is_compacting(cluster: &TestCluster, name: &str) -> bool {
    cluster.disk(name).files().iter().any(|file| file.ends_with("rows.new"))
}

pub fn store_of(cluster: &TestCluster, name: &str) -> Arc<Store> {
    let index = cluster.index(name);
    cluster.with_simulation(|simulation| simulation.store(index).clone())
}

fn tombstones(cluster: &TestCluster, name: &str) -> u64 {
    store_of(cluster, name).stats().tombstones
}

/// Leaves two nodes off. Both disks have the row 1. `old` has the row 0, of which `new` has not even a tombstone.
pub async fn remove_a_row_that_an_old_disk_has(cluster: &TestCluster) {
    let (new, _old) = (start(cluster, "new").await, start(cluster, "old").await);
    settings(&new).insert(&1, &1).unwrap();
    cluster.assert_converged().await;
    let author = start(cluster, "author").await;
    settings(&author).insert(&0, &0).unwrap();
    author.leave().await.unwrap();
    cluster.assert_converged().await;
    flush_and_unplug(cluster, &["new", "old"]).await;
    assert_eq!(settings(&start(cluster, "new").await).remove(&0).unwrap(), Some(0));
    cluster.advance(20 * SECOND).await;
    assert_eq!(tombstones(cluster, "new"), 0);
    flush_and_unplug(cluster, &["new"]).await;
}

pub fn assert_row_is_removed(node: &Cluster) {
    assert_eq!(settings(node).iter().collect::<Vec<_>>(), [(1, 1)], "the row came back at {}", node.node());
}

async fn run_in_order(cluster: TestCluster, [founder, joiner]: [&str; 2]) {
    remove_a_row_that_an_old_disk_has(&cluster).await;
    let (founder, joiner) = (start(&cluster, founder).await, start(&cluster, joiner).await);
    assert_row_is_removed(&joiner);
    cluster.assert_converged().await;
    assert_row_is_removed(&founder);
}

/// The disk with the row joins the one that has removed it.
pub fn old_disk_joins(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| run_in_order(cluster, ["new", "old"]))
}

/// The disk that has removed the row joins the one that has it.
pub fn old_disk_founds(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| run_in_order(cluster, ["old", "new"]))
}

/// As [`old_disk_joins`], after the author of the row was forgotten.
pub fn author_is_forgotten(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| {
        cluster.set_engine_options("new", NodeOptions::named("new").departed_authors(0));
        run_in_order(cluster, ["new", "old"])
    })
}

/// A third disk forgets the author too, later, and knows fewer of its writes.
pub fn author_is_forgotten_twice(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        for name in ["new", "oldest"] {
            cluster.set_engine_options(name, NodeOptions::named(name).departed_authors(0));
        }
        settings(&start(&cluster, "new").await).insert(&1, &1).unwrap();
        let [author, ..] = cluster.start_all(["author", "old", "oldest"], with_disk).await.unwrap();
        cluster.assert_converged().await;
        flush_and_unplug(&cluster, &["oldest"]).await;
        settings(&author).insert(&0, &0).unwrap();
        cluster.settle().await.unwrap();
        flush_and_unplug(&cluster, &["author", "old", "new"]).await;
        for name in ["new", "oldest"] {
            settings(&start(&cluster, name).await).remove(&0).unwrap();
            cluster.advance(20 * SECOND).await;
            flush_and_unplug(&cluster, &[name]).await;
        }
        for name in ["oldest", "new", "old"] {
            let node = start(&cluster, name).await;
            cluster.assert_converged().await;
            assert_row_is_removed(&node);
            cluster.advance(20 * SECOND).await;
        }
    })
}

/// Both disks found a cluster, and meet later.
pub fn disks_meet_as_islands(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        remove_a_row_that_an_old_disk_has(&cluster).await;
        let split = cluster.partition(&[&["old"], &["new"]]);
        let nodes = [start(&cluster, "old").await, start(&cluster, "new").await];
        split.heal();
        cluster.assert_converged().await;
        nodes.iter().for_each(assert_row_is_removed);
    })
}

/// As [`disks_meet_as_islands`]. All stop when `old` has the context of `new`, and has not removed the row yet.
pub fn all_stop_while_islands_merge(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        remove_a_row_that_an_old_disk_has(&cluster).await;
        let split = cluster.partition(&[&["old"], &["new"]]);
        let (old, new) = (start(&cluster, "old").await, start(&cluster, "new").await);
        new.wait_durable(LONG).await.unwrap();
        let (disk, context) = (cluster.disk("new").copy(), store_of(&cluster, "new").context());
        split.heal();
        while !store_of(&cluster, "old").context().includes(&context) {
            cluster.advance(SECOND / 10_000).await;
        }
        cluster.unplug("new");
        settings(&old).insert(&1, &1).unwrap();
        flush_and_unplug(&cluster, &["old"]).await;
        cluster.disk("new").put_back(&disk);
        start(&cluster, "old").await;
        assert_row_is_removed(&start(&cluster, "new").await);
    })
}

/// The old disk has a share and another that hides it. The new one has only a later version of the first.
pub fn old_disk_hides_a_value(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let (new, old) = (start(&cluster, "new").await, start(&cluster, "old").await);
        values(&new).insert(&0, &1).unwrap();
        cluster.assert_converged().await;
        values(&old).insert(&0, &2).unwrap();
        old.wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        flush_and_unplug(&cluster, &["old"]).await;
        values(&new).insert(&0, &3).unwrap();
        cluster.advance(20 * SECOND).await;
        new.forget(old.node()).await.unwrap();
        cluster.advance(20 * SECOND).await;
        flush_and_unplug(&cluster, &["new"]).await;
        let shown = values(&start(&cluster, "old").await);
        start(&cluster, "new").await;
        while shown.get(&0) == Some(vec![2]) {
            cluster.advance(SECOND / 1_000).await;
        }
        assert_eq!(shown.get(&0), Some(vec![3]), "the value came back");
    })
}

/// The cluster gets a share without the one that it replaces, and removes it. Then the disk that has both returns.
pub fn only_a_disk_has_a_removed_share(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        values(&start(&cluster, "old").await).insert(&0, &1).unwrap();
        flush_and_unplug(&cluster, &["old"]).await;
        let (new, old) = (start(&cluster, "new").await, start(&cluster, "old").await);
        values(&old).insert(&0, &2).unwrap();
        while values(&new).get(&0).is_none() {
            cluster.advance(SECOND / 10_000).await;
        }
        let split = cluster.partition(&[&["old"], &["new"]]);
        flush_and_unplug(&cluster, &["old"]).await;
        split.heal();
        cluster.advance(20 * SECOND).await;
        new.forget(old.node()).await.unwrap();
        values(&new).remove(&0).unwrap();
        cluster.advance(20 * SECOND).await;
        assert_eq!(values(&start(&cluster, "old").await).get(&0), None, "the value came back");
    })
}

/// The cluster has begun to forget an author, when a disk joins with a row of it that no member has seen.
pub fn disk_brings_a_row_of_a_marked_author(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        cluster.set_engine_options("first", NodeOptions::named("first").departed_authors(0));
        settings(&start(&cluster, "first").await).insert(&1, &1).unwrap();
        let author = start(&cluster, "author").await;
        cluster.assert_converged().await;
        flush_and_unplug(&cluster, &["first"]).await;
        settings(&author).insert(&0, &0).unwrap();
        flush_and_unplug(&cluster, &["author"]).await;
        let first = start(&cluster, "first").await;
        forget_disk(&first, "author").await;
        // The row is older than a tombstone that was collected.
        settings(&first).remove(&1).unwrap();
        cluster.advance(20 * SECOND).await;
        start(&cluster, "author").await;
        // The housekeeping of `author` comes before the repair that brings the row to `first`.
        let split = cluster.partition(&[&["first"], &["author"]]);
        cluster.advance(2 * SECOND).await;
        split.heal();
        cluster.assert_converged().await;
        assert_eq!(settings(&first).get(&0), Some(0), "the row is lost");
    })
}

/// A node restarts as an island. Its disk knows the write of a row in memory, which another node still holds.
pub fn island_has_lost_its_memory(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let sessions = |node: &Cluster| node.table::<u32, Lww<u32>>("sessions").unwrap();
        let (larry, _gary) = (start(&cluster, "larry").await, start(&cluster, "gary").await);
        sessions(&larry).insert(&0, &0).unwrap();
        settings(&larry).insert(&0, &0).unwrap();
        settings(&larry).remove(&0).unwrap();
        cluster.advance(20 * SECOND).await;
        assert_eq!(tombstones(&cluster, "gary"), 0);
        let split = cluster.partition(&[&["larry"], &["gary"]]);
        flush_and_unplug(&cluster, &["gary"]).await;
        let gary = start(&cluster, "gary").await;
        if cluster.seed() % 2 == 1 {
            // The disk of `gary` has never had this table.
            larry.table::<u32, Lww<u32>>(TableConfig::new("sessions").durable()).unwrap();
        }
        split.heal();
        cluster.assert_converged().await;
        assert_eq!([&larry, &gary].map(|node| sessions(node).get(&0)), [Some(0); 2], "the row in memory is lost");
    })
}
