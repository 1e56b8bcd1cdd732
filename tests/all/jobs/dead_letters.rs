//! A new job takes the key of a dead letter.

use unisono::job::JobState;

use super::*;

/// Enqueues a job with the key `sync`, and lets it end. Returns whether it was a duplicate.
async fn enqueue(cluster: &TestCluster, node: &Cluster, work: Work) -> bool {
    let enqueued = queue(node).enqueue_with(&work, JobOptions::new().key("sync")).await.unwrap();
    cluster.advance(SECOND).await;
    enqueued.is_duplicate
}

fn dead_letters(node: &Cluster) -> Vec<(String, u32)> {
    let mut letters: Vec<_> =
        queue(node).failed(9).unwrap().into_iter().map(|it| (it.id, it.job.unwrap().id)).collect();
    letters.sort();
    letters
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_new_job_runs_and_one_dead_letter_of_its_key_is_kept() {
    with_office(queue_spec().max_attempts(1), async |cluster, node| {
        for id in 1..=3 {
            assert!(!enqueue(cluster, &node, Work::new(id).failing(1)).await);
        }
        assert_eq!(dead_letters(&node), [("sync".to_owned(), 3), ("sync#failed".to_owned(), 2)]);
        assert!(!enqueue(cluster, &node, Work::new(4).taking(5 * SECOND)).await);
        assert!(enqueue(cluster, &node, Work::new(5)).await, "the job with this key runs");
        assert_eq!(dead_letters(&node), [("sync#failed".to_owned(), 3)]);
        assert_eq!(queue(&node).cancel("sync#failed").await, Ok(CancelOutcome::Removed));
        cluster.advance(5 * SECOND).await;
        assert_eq!((successes(4), runs(5).len(), counts(&node)), (1, 0, [0; 3]));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_dead_letter_that_is_being_retried_is_not_replaced() {
    with_office(queue_spec().max_attempts(1), async |cluster, node| {
        for id in 1..=2 {
            enqueue(cluster, &node, Work::new(id).failing(1)).await;
        }
        queue(&node).pause().unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(queue(&node).retry("sync#failed").await, Ok(true));
        assert!(!enqueue(cluster, &node, Work::new(3)).await);
        assert!(matches!(queue(&node).state("sync#failed").await, Ok(JobState::Waiting { .. })));
        queue(&node).resume().unwrap();
        cluster.advance(5 * SECOND).await;
        assert_eq!(([1, 3].map(successes), dead_letters(&node)), ([1, 1], vec![("sync#failed-2".to_owned(), 2)]));
    });
}

/// The recipe of `src/facade/job.rs`.
#[test]
fn a_job_starts_after_each_change() {
    with_office(queue_spec(), async |cluster, node| {
        let jobs = queue(&node);
        let work = Work::new(1).taking(SECOND);
        for pause_ms in [0, 300, 300, 390, 10, 2_000, 0] {
            let started = runs(1).len();
            let enqueued = jobs.enqueue_with(&work, JobOptions::new().key("sync")).await.unwrap();
            if enqueued.is_duplicate && !matches!(jobs.state(&enqueued.id).await.unwrap(), JobState::Waiting { .. }) {
                jobs.enqueue(&work).await.unwrap();
            }
            assert!(holds_within(LONG, || runs(1).len() > started).await);
            cluster.advance(Duration::from_millis(pause_ms)).await;
        }
    });
}
