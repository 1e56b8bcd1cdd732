//! Starts in which an old disk still has jobs that other nodes have finished.

use unisono::job::JobOptions;

use super::site::{NAMES, Site};
use super::starts::{at_site, without_restart_quorum};
use crate::workloads::jobs::{Work, holds_within, queue, runs, successes};
use crate::workloads::{LONG, MS, SECOND};

/// The node that left last has finished the jobs, and has long removed their rows.
pub fn old_disk_waits_behind_a_cut(seed: u64) -> Result<(), String> {
    const JOBS: u32 = 10;
    let _no_quorum = without_restart_quorum();
    at_site(seed, Site::patient, async |site| {
        site.open(&["a", "b"]).await;
        for id in 0..JOBS {
            let options = JobOptions::new().delay(5 * SECOND);
            queue(&site.cluster.node("a")).enqueue_with(&Work::new(id), options).await.unwrap();
        }
        site.cluster.node("a").leave().await.unwrap();
        site.cluster.advance(LONG).await;
        site.cluster.node("b").leave().await.unwrap();
        let _cut = site.cluster.partition(&[&["a"]]);
        site.start("a").await;
        // In every other seed it hosts nothing now, so the shards that have waited stay.
        let builder = if seed.is_multiple_of(2) { site.caller("b").data_dir("/data") } else { site.host("b") };
        builder.start().await.unwrap().wait_ready(LONG).await.unwrap();
        site.audit("a").await;
        assert!((0..JOBS).all(|id| successes(id) == 1), "jobs finish twice");
    })
}

/// Afterwards, only the disk of c knows that the jobs on that of b have been finished. The host a has never seen them.
async fn leave_one_by_one_during_jobs(site: &Site, jobs: u32) {
    site.open(&NAMES).await;
    site.cluster.node("a").leave().await.unwrap();
    for id in 0..jobs {
        let options = JobOptions::new().delay(5 * SECOND);
        queue(&site.cluster.node("c")).enqueue_with(&Work::new(id), options).await.unwrap();
    }
    site.cluster.node("b").leave().await.unwrap();
    site.cluster.advance(LONG).await;
    site.cluster.node("c").leave().await.unwrap();
}

/// The old disk is merged beside a contact node that may not have the context of the last disk yet.
pub fn old_disk_joins_just_after_the_last_one(seed: u64) -> Result<(), String> {
    const JOBS: u32 = 10;
    let _no_quorum = without_restart_quorum();
    at_site(seed, Site::patient, async |site| {
        leave_one_by_one_during_jobs(site, JOBS).await;
        site.start("a").await;
        site.cluster.advance(5 * SECOND).await;
        site.start("c").await;
        site.cluster.advance(5 * MS).await;
        site.start("b").await;
        site.audit("a").await;
        assert!((0..JOBS).all(|id| successes(id) == 1), "jobs finish twice");
    })
}

/// The old disk has founded a cluster of its own.
pub fn old_disk_follows_the_last_one(seed: u64) -> Result<(), String> {
    const JOBS: u32 = 10;
    let _no_quorum = without_restart_quorum();
    at_site(seed, Site::patient, async |site| {
        leave_one_by_one_during_jobs(site, JOBS).await;
        let cut = site.cluster.partition(&[&["b"]]);
        site.start("b").await;
        site.start("a").await;
        site.start("c").await;
        site.cluster.advance(u32::try_from(seed % 6).unwrap() * 100 * MS).await;
        cut.heal();
        site.audit("a").await;
        assert!((0..JOBS).all(|id| successes(id) == 1), "jobs finish twice");
    })
}

/// The node that left last runs the jobs. The shards of the other one are older, or have the higher tokens.
pub fn old_disk_arrives_during_jobs(seed: u64) -> Result<(), String> {
    const JOBS: u32 = 2;
    let _no_quorum = without_restart_quorum();
    at_site(seed, Site::patient, async |site| {
        site.open(&["a", "b"]).await;
        site.cluster.node("a").leave().await.unwrap();
        site.cluster.advance(SECOND).await;
        site.cluster.node("b").leave().await.unwrap();
        let cut = site.cluster.partition(&[&["a"]]);
        for name in if seed.is_multiple_of(2) { ["a", "b"] } else { ["b", "a"] } {
            site.start(name).await;
            site.cluster.advance(SECOND).await;
        }
        for id in 0..JOBS {
            queue(&site.cluster.node("b")).enqueue(&Work::new(id).taking(20 * SECOND)).await.unwrap();
        }
        cut.heal();
        site.assert_meet(&["a", "b"], 5 * SECOND).await;
        site.cluster.advance(LONG).await;
        for id in 0..JOBS {
            assert_eq!((runs(id).len(), successes(id)), (1, 1), "a job runs twice");
        }
    })
}

pub fn nodes_return_in_the_order_of_their_leaves(seed: u64) -> Result<(), String> {
    const JOBS: u32 = 90;
    at_site(seed, Site::patient, async |site| {
        site.open(&NAMES).await;
        for id in 0..JOBS {
            queue(&site.cluster.node("a")).enqueue(&Work::new(id).taking(2 * SECOND)).await.unwrap();
        }
        for name in NAMES {
            site.cluster.advance(10 * SECOND).await;
            site.deposit(name).await;
            site.cluster.node(name).leave().await.unwrap();
        }
        for name in NAMES {
            site.start_and_tempt(name, 30 * SECOND).await;
        }
        assert!(holds_within(LONG, || (0..JOBS).all(|id| successes(id) > 0)).await, "a job is lost");
        let repeated = (0..JOBS).filter(|id| successes(*id) > 1).count();
        assert_eq!(repeated, 0, "jobs finish twice");
        site.audit("a").await;
    })
}
