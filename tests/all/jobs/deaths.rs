//! Workers that die for other reasons than their jobs.

use tokio::time::{Instant, timeout};

use super::workers::open_workshop;
use super::*;

const JOBS: u32 = 10;

async fn enqueue_all(node: &Cluster, takes: Duration) {
    for id in 0..JOBS {
        queue(node).enqueue(&Work::new(id).taking(takes)).await.unwrap();
    }
}

/// Kills the worker each time that all jobs have run for `after`.
async fn kill_repeatedly(cluster: &TestCluster, kills: usize, after: Duration) {
    for round in 1..=kills {
        assert!(holds_within(30 * SECOND, || all_runs().len() == JOBS as usize * round).await, "round {round}");
        cluster.advance(after).await;
        cluster.crash("worker");
        cluster.restart("worker").await.unwrap();
    }
}

async fn time_until_all_succeed(cluster: &TestCluster) -> Duration {
    let began = Instant::now();
    while !(0..JOBS).all(|id| successes(id) == 1) {
        assert!(began.elapsed() < HOUR / 6);
        cluster.advance(SECOND).await;
    }
    println!("all jobs have ended after {:?}", began.elapsed());
    began.elapsed()
}

#[test]
fn after_two_kills_the_jobs_still_run_side_by_side() {
    TestCluster::run(1, |cluster| async move {
        enqueue_all(&open_workshop(&cluster, queue_spec().shards(4), &["worker"]).await, LONG).await;
        kill_repeatedly(&cluster, 2, SECOND).await;
        assert!(time_until_all_succeed(&cluster).await < 90 * SECOND);
    });
}

#[test]
fn after_three_kills_they_are_suspects_and_run_one_at_a_time() {
    TestCluster::run(1, |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec().shards(4), &["worker"]).await;
        enqueue_all(&spare, 15 * SECOND).await;
        kill_repeatedly(&cluster, 3, SECOND).await;
        cluster.advance(10 * SECOND).await;
        assert_eq!((queue(&spare).status().unwrap().suspects, counts(&spare)), (10, [10, 0, 0]));
        assert!(has_finding(&spare, Check::JobsSuspect).await);
        time_until_all_succeed(&cluster).await;
        for pair in all_runs()[30..].windows(2) {
            assert!(pair[0].end.unwrap().0 <= pair[1].began, "{pair:?}");
        }
        cluster.advance(SECOND).await;
        assert!(!has_finding(&spare, Check::JobsSuspect).await);
    });
}

#[test]
fn jobs_without_an_end_outlast_rare_kills_and_with_more_attempts_frequent_ones() {
    for (attempts, after) in [(20, 91 * SECOND), (50, SECOND)] {
        TestCluster::run(1, |cluster| async move {
            let spare = open_workshop(&cluster, queue_spec().max_attempts(attempts), &["worker"]).await;
            enqueue_all(&spare, DAY).await;
            kill_repeatedly(&cluster, 4, after).await;
            cluster.advance(30 * SECOND).await;
            assert_eq!(counts(&spare), [0, 10, 0]);
        });
    }
}

#[test]
fn a_rollout_that_kills_each_worker_within_its_stop_grace_makes_no_suspect() {
    TestCluster::run(1, |cluster| async move {
        let spare = open_workshop(&cluster, queue_spec().stop_grace(HOUR), &["worker"]).await;
        enqueue_all(&spare, 2 * LONG).await;
        for _ in 0..4 {
            cluster.advance(5 * SECOND).await;
            assert!(timeout(30 * SECOND, cluster.node("worker").leave()).await.is_err());
            cluster.crash("worker");
            cluster.restart("worker").await.unwrap();
        }
        assert!(time_until_all_succeed(&cluster).await < 125 * SECOND);
    });
}
