//! Which worker gets a job, and when none does.

use std::io::Cursor;

use unisono::Builder;
use unisono::job::JobContext;
use unisono::role::RoleResult;

use super::workers::open_workshop;
use super::*;
use crate::workloads::backups::export;
use crate::workloads::durable::flush_and_unplug;

#[cfg(feature = "slow-tests")]
#[test]
fn one_shard_with_one_place_runs_one_job_at_a_time_while_workers_come_and_go() {
    TestCluster::run_seeds(sample(0..6), |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec().concurrency(1), &["a", "b", "c"]).await;
        for id in 0..12 {
            queue(&spare).enqueue(&Work::new(id).taking(2 * SECOND)).await.unwrap();
        }
        for name in ["web", "spare", "a", "b", "c"] {
            cluster.advance(3 * SECOND).await;
            cluster.node(name).leave().await.unwrap();
            cluster.restart(name).await.unwrap();
        }
        assert!(holds_within(20 * SECOND, || (0..12).all(|id| successes(id) == 1)).await);
        for pair in all_runs().windows(2) {
            assert!(pair[0].end.unwrap().0 <= pair[1].began, "{pair:?}");
        }
    });
}

async fn work_only_on_good(work: Work, job: JobContext) -> RoleResult {
    if job.cluster().node().as_str() != "good" {
        return Err("no database".into());
    }
    work.run(job.cluster(), job.attempt()).await
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_retry_prefers_a_worker_on_which_it_has_not_failed_but_not_for_long() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        forget_runs();
        let setup = |builder: Builder| builder.job_queue(queue_spec().shards(8).max_attempts(3), work_only_on_good);
        let [node, ..] = cluster.start_all(["bad", "worse", "good"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        for id in 0..90 {
            queue(&node).enqueue(&Work::new(id)).await.unwrap();
        }
        assert!(holds_within(5 * SECOND, || all_runs().len() == 90).await, "{:?}", counts(&node));
        for id in 90..101 {
            queue(&node).enqueue(&Work::new(id).taking(HOUR)).await.unwrap();
        }
        assert!(holds_within(5 * SECOND, || counts(&node) == [0, 10, 1]).await, "{:?}", counts(&node));
    });
}

#[test]
fn a_restore_resumes_no_queue() {
    TestCluster::run_seeds(0..2, |cluster| async move {
        forget_runs();
        let node = cluster.start("larry", |it| with_queue(it.data_dir("/data"), queue_spec())).await.unwrap();
        queue(&node).enqueue_with(&Work::new(1), JobOptions::new().delay(SECOND)).await.unwrap();
        if cluster.seed() == 1 {
            queue(&node).resume().unwrap();
        }
        let backup = export(&node).await;
        queue(&node).pause().unwrap();
        node.restore(Cursor::new(backup), &[]).await.unwrap();
        cluster.advance(3 * SECOND).await;
        assert_eq!((runs(1).len(), counts(&node)), (0, [1, 0, 0]));
    });
}

#[test]
fn a_pause_holds_if_a_disk_without_it_starts_first() {
    TestCluster::run_seeds(sample(0..6), |cluster| async move {
        forget_runs();
        let setup = |it: Builder| with_queue(it.data_dir("/data"), queue_spec());
        let [old, new] = cluster.start_all(["old", "new"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        queue(&old).enqueue_with(&Work::new(1), JobOptions::new().delay(SECOND)).await.unwrap();
        flush_and_unplug(&cluster, &["old"]).await;
        queue(&new).pause().unwrap();
        flush_and_unplug(&cluster, &["new"]).await;
        for name in ["old", "new"] {
            cluster.restart(name).await.unwrap();
            cluster.advance(4 * SECOND).await;
        }
        assert_eq!(runs(1).len(), 0);
        queue(&cluster.node("old")).resume().unwrap();
        assert!(holds_within(SECOND, || successes(1) == 1).await);
    });
}

#[test]
fn a_snooze_that_passes_through_anyhow_is_no_failure() {
    TestCluster::run(1, |cluster| async move {
        let snooze = |work: Work, job: JobContext| async move {
            let error = anyhow::anyhow!(job.snooze(HOUR));
            Err(if work.id == 0 { error } else { error.context("not yet") }.into())
        };
        let node = cluster.start("larry", move |it| it.job_queue(queue_spec().max_attempts(1), snooze)).await.unwrap();
        for id in 0..2 {
            queue(&node).enqueue(&Work::new(id)).await.unwrap();
        }
        cluster.advance(SECOND).await;
        assert_eq!(counts(&node), [2, 0, 0]);
    });
}

#[test]
fn jobs_without_a_worker_are_a_finding() {
    TestCluster::run(1, |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec(), &[]).await;
        assert!(!has_finding(&spare, Check::NoWorker).await);
        queue(&spare).enqueue(&Work::new(1)).await.unwrap();
        assert!(has_finding(&spare, Check::NoWorker).await);
    });
}

/// The node of `.ci/monitoring` has no queue.
#[cfg(feature = "inspector")]
#[test]
fn the_alerts_for_jobs_name_metrics_that_exist() {
    TestCluster::run(1, |cluster| async move {
        let page = open_workshop(&cluster, queue_spec(), &[]).await.metrics().await.unwrap().into_text();
        let alerts = include_str!("../../../examples/kubernetes/monitoring/alerts.yaml");
        let names: Vec<_> = alerts.split(['(', ')']).filter(|word| word.starts_with("unisono_job")).collect();
        assert!(!names.is_empty() && names.iter().all(|name| page.contains(&format!("{name}{{queue="))), "{names:?}");
    });
}
