//! Attempts on one node whose jobs are kept on another, while either of them has a fault.

use std::io::Cursor;

use tokio::time::Instant;
use unisono::role::PartitionPolicy;

use super::*;
use crate::workloads::backups::export;

/// Starts `web` and `spare`, of which the first keeps all jobs, and these workers. Returns `spare`.
pub(super) async fn open_workshop(cluster: &TestCluster, spec: QueueSpec, workers: &[&str]) -> Cluster {
    forget_runs();
    for name in ["web", "spare"].iter().chain(workers) {
        let spec = spec.clone();
        let is_worker = workers.contains(name);
        let setup = move |builder: unisono::Builder| {
            let builder = builder.balance(unisono::role::Balance::Off);
            if is_worker { with_queue(builder, spec.clone()) } else { builder.job_queue_without_handler(spec.clone()) }
        };
        cluster.start(name, setup).await.unwrap();
        cluster.settle().await.unwrap();
    }
    cluster.node("spare")
}

#[cfg(feature = "slow-tests")]
#[test]
fn jobs_go_on_while_their_shard_owner_crashes_or_pauses_and_returns() {
    for crashes in [true, false] {
        TestCluster::run_seeds(sample(0..4), |cluster| async move {
            let spare = open_workshop(&cluster, queue_spec().concurrency(50), &["worker"]).await;
            for id in 0..30 {
                queue(&spare).enqueue(&Work::new(id).taking(2 * SECOND * id)).await.unwrap();
            }
            if crashes {
                cluster.unplug("web");
            } else {
                cluster.freeze("web");
            }
            cluster.advance(25 * SECOND).await;
            if !crashes {
                cluster.resume("web");
            }
            cluster.advance(LONG).await;
            assert!(all_runs().len() == 30 && all_runs().iter().all(Run::has_succeeded), "{:?}", all_runs());
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_worker_that_returns_from_a_pause_leaves_its_jobs_to_those_that_run_them() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        let third = open_office(&cluster, queue_spec().concurrency(20), reminder_spec()).await;
        queue(&third).enqueue(&Work::new(0).taking(LONG)).await.unwrap();
        cluster.advance(SECOND).await;
        cluster.freeze("host");
        cluster.advance(15 * SECOND).await;
        for id in 1..10 {
            queue(&third).enqueue(&Work::new(id).taking(LONG)).await.unwrap();
        }
        cluster.resume("host");
        cluster.advance(2 * LONG).await;
        let ends: Vec<_> = runs(0).into_iter().map(|run| (run.has_succeeded(), run.node)).collect();
        assert_eq!(ends, [(false, "host".to_owned()), (true, "next".to_owned())]);
        assert!((1..10).all(|id| runs(id).len() == 1 && successes(id) == 1), "{:?}", all_runs());
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_worker_that_returns_keeps_a_job_that_no_other_has_taken() {
    TestCluster::run(1, |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec().max_attempts(1), &["worker"]).await;
        queue(&spare).enqueue(&Work::new(1).taking(LONG)).await.unwrap();
        cluster.advance(SECOND).await;
        cluster.freeze("worker");
        assert!(holds_within(20 * SECOND, || counts(&spare) == [0, 0, 1]).await);
        cluster.resume("worker");
        assert!(holds_within(5 * SECOND, || counts(&spare) == [0, 1, 0]).await);
        cluster.advance(LONG).await;
        assert_eq!((attempts(1), successes(1), counts(&spare)), (vec![1], 1, [0, 0, 0]));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_cancellation_and_a_minority_abort_an_attempt_on_another_node() {
    TestCluster::run(1, |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec().partition(PartitionPolicy::Majority), &["worker"]).await;
        queue(&spare).enqueue_with(&Work::new(1).taking(SECOND + SECOND / 10), keyed(1)).await.unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(queue(&spare).cancel("1").await, Ok(CancelOutcome::Aborted));
        queue(&spare).enqueue(&Work::new(2).taking(30 * SECOND)).await.unwrap();
        cluster.advance(SECOND).await;
        let split = cluster.partition(&[&["worker"]]);
        cluster.advance(LONG).await;
        assert_eq!((attempts(1), successes(1), successes(2)), (vec![1], 0, 0));
        split.heal();
        assert!(holds_within(LONG, || successes(2) == 1).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn jobs_run_although_each_answer_of_their_shard_owners_is_slow() {
    TestCluster::run(1, |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec().shards(8).concurrency(1), &["worker"]).await;
        for id in 0..40 {
            let options = JobOptions::new().delay(SECOND);
            queue(&spare).enqueue_with(&Work::new(id).taking(SECOND / 10), options).await.unwrap();
        }
        // The shard owner answers probes, and its application only now and then.
        for _ in 0..20 {
            cluster.hang("web");
            cluster.advance(SECOND + SECOND / 2).await;
            cluster.resume("web");
            cluster.advance(SECOND / 200).await;
        }
        assert!(all_runs().len() >= 15, "{} jobs have run", all_runs().len());
    });
}

#[test]
fn a_job_that_ran_during_its_backup_runs_after_the_restore() {
    TestCluster::run(1, |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec(), &["worker"]).await;
        queue(&spare).enqueue(&Work::new(1).taking(2 * SECOND)).await.unwrap();
        cluster.advance(SECOND).await;
        let backup = export(&spare).await;
        cluster.advance(5 * SECOND).await;
        spare.restore(Cursor::new(backup), &["entity:jobs:work"]).await.unwrap();
        assert!(holds_within(10 * SECOND, || successes(1) == 2).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_job_that_ends_its_process_costs_four_crashes_and_no_other_job() {
    const POISON: u32 = 1_000;
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec().shards(4), &["a", "b", "c"]).await;
        for id in 0..300 {
            queue(&spare).enqueue(&Work::new(id).taking(20 * SECOND)).await.unwrap();
            if id == 3 {
                queue(&spare).enqueue(&Work::new(POISON).taking(HOUR)).await.unwrap();
            }
        }
        let mut crashes = Vec::new();
        while counts(&spare)[..2] != [0, 0] {
            assert!(cluster.elapsed() < HOUR / 2, "{:?}", counts(&spare));
            if let Some(run) = runs(POISON).get(crashes.len()) {
                crashes.push(Instant::now());
                cluster.crash(&run.node);
                cluster.restart(&run.node).await.unwrap();
            }
            cluster.advance(SECOND / 2).await;
        }
        let pauses: Vec<_> = crashes.windows(2).map(|pair| (pair[1] - pair[0]).as_secs()).collect();
        println!("between the crashes: {pauses:?} s");
        assert!(matches!(pauses[..], [0..25, (15..), (60..)]), "{pauses:?}");
        let failed = queue(&spare).failed(9).unwrap();
        assert_eq!(
            (failed.len(), &*failed[0].error),
            (1, "the worker's node stopped or became unreachable during 4 attempts in a row")
        );
        assert!((0..300).all(|id| successes(id) >= 1));
    });
}

#[test]
fn the_last_nodes_save_the_ends_of_their_jobs_when_they_leave_at_once() {
    with_office(queue_spec().shards(2).concurrency(1), async |cluster, third| {
        for id in [1, 3] {
            queue(&third).enqueue(&Work::new(id).taking(id * SECOND)).await.unwrap();
        }
        cluster.advance(SECOND / 10).await;
        let [host, next] = ["host", "next"].map(|name| cluster.node(name));
        let left = tokio::join!(host.leave(), next.leave());
        assert!(left.0.is_ok() && left.1.is_ok(), "{left:?}");
        assert_eq!((successes(1), successes(3), counts(&third)), (1, 1, [0, 0, 0]));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_deadline_shortens_the_stop_grace_and_the_attempt_does_not_count() {
    with_office(queue_spec().stop_grace(HOUR).max_attempts(1), async |cluster, third| {
        queue(&third).enqueue(&Work::new(1).taking(LONG)).await.unwrap();
        cluster.advance(SECOND).await;
        let began = Instant::now();
        cluster.node("host").leave_within(30 * SECOND).await.unwrap();
        assert!((15..30).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
        assert!(holds_within(2 * LONG, || successes(1) == 1).await);
        assert_eq!(attempts(1), [1, 1]);
    });
}

#[test]
fn a_worker_whose_disk_fails_still_runs_the_jobs_that_others_keep() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let spec = || queue_spec().wait_for_disk();
        cluster.start("worker", move |it| with_queue(it.data_dir("/data"), spec())).await.unwrap();
        let web = cluster.start("web", move |it| it.data_dir("/data").job_queue_without_handler(spec())).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.disk("worker").set_fault(unisono::testkit::DiskFault::Failing);
        // A disk fails only when it is written.
        queue(&web).pause().unwrap();
        cluster.advance(10 * SECOND).await;
        queue(&web).resume().unwrap();
        queue(&web).enqueue(&Work::new(1)).await.unwrap();
        assert!(holds_within(SECOND, || successes(1) == 1).await);
    });
}
