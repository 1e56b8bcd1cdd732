//! What a handler, a caller and an operator can ask of a queue.

use unisono::Builder;
use unisono::job::{JobContext, JobState};

use super::*;

#[test]
fn a_handler_can_give_up_and_can_snooze_without_using_an_attempt() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let run = |work: Work, job: JobContext| async move {
            work.run(job.cluster(), job.attempt()).await?;
            Err(if work.id == 1 { job.give_up("no such address") } else { job.snooze(10 * SECOND) })
        };
        let setup = move |builder: Builder| builder.job_queue(queue_spec().max_attempts(2), run);
        let node = cluster.start("larry", setup).await.unwrap();
        queue(&node).enqueue_with(&Work::new(1), keyed(1)).await.unwrap();
        queue(&node).enqueue_with(&Work::new(2).failing(1), keyed(2)).await.unwrap();
        cluster.advance(45 * SECOND).await;
        assert_eq!((attempts(1), attempts(2)), (vec![1], vec![1, 2, 1, 1, 1, 1]));
        assert_eq!(queue(&node).failed(9).unwrap()[0].error, "no such address");
        assert_eq!(node.metrics().await.unwrap().get("unisono_job_failures_total", &["work"]), Some(2.0));
        assert_eq!(queue(&node).cancel("2").await, Ok(CancelOutcome::Removed));
    });
}

#[test]
fn the_state_of_a_job_is_read_by_its_id() {
    with_office(queue_spec().max_attempts(1), async |cluster, third| {
        let jobs = queue(&third);
        let work = Work::new(1).taking(2 * SECOND).failing(1);
        jobs.enqueue_with(&work, keyed(1).delay(2 * SECOND)).await.unwrap();
        let state = jobs.state("1").await.unwrap();
        assert!(matches!(state, JobState::Waiting { due, attempts: 0, .. } if due > third.now()), "{state:?}");
        cluster.advance(3 * SECOND).await;
        let state = jobs.state("1").await.unwrap();
        assert!(matches!(&state, JobState::Running { node, attempt: 1, .. } if node.as_str() == runs(1)[0].node));
        cluster.advance(2 * SECOND).await;
        assert!(matches!(jobs.state("1").await, Ok(JobState::Failed { error, .. }) if error == "out of paper"));
        jobs.retry("1").await.unwrap();
        cluster.advance(3 * SECOND).await;
        assert_eq!([jobs.state("1").await, jobs.state("2").await], [Ok(JobState::Unknown), Ok(JobState::Unknown)]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_pause_outlasts_a_stop_of_all_and_ends_no_job() {
    with_office(queue_spec(), async |cluster, third| {
        queue(&third).enqueue(&Work::new(1).taking(2 * SECOND)).await.unwrap();
        cluster.advance(SECOND).await;
        queue(&third).pause().unwrap();
        cluster.advance(SECOND / 10).await;
        queue(&third).enqueue(&Work::new(2)).await.unwrap();
        cluster.advance(5 * SECOND).await;
        for name in ["host", "next", "third"] {
            cluster.crash(name);
        }
        for name in ["host", "next", "third"] {
            cluster.restart(name).await.unwrap();
        }
        cluster.advance(20 * SECOND).await;
        let jobs = queue(&cluster.node("third"));
        assert_eq!((successes(1), runs(2).len(), jobs.status().unwrap().is_paused), (1, 0, true));
        jobs.resume().unwrap();
        assert!(holds_within(SECOND / 2, || successes(2) == 1).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn all_failed_jobs_are_retried_or_discarded_and_no_others() {
    with_office(queue_spec().shards(4).max_attempts(1), async |cluster, third| {
        let jobs = queue(&third);
        jobs.enqueue_with(&Work::new(1_000), keyed(1_000).delay(HOUR)).await.unwrap();
        for id in 0..100 {
            jobs.enqueue(&Work::new(id).failing(if id < 97 { 1 } else { 2 })).await.unwrap();
        }
        cluster.advance(SECOND).await;
        assert_eq!(jobs.retry_failed().await, Ok(100));
        cluster.advance(SECOND).await;
        assert_eq!((counts(&third), jobs.discard_failed().await), ([1, 0, 3], Ok(3)));
        cluster.advance(SECOND).await;
        assert_eq!((counts(&third), jobs.discard_failed().await), ([1, 0, 0], Ok(0)));
    });
}

#[test]
fn a_job_that_was_just_retried_is_not_discarded_by_a_node_that_lags() {
    with_office(queue_spec().max_attempts(1), async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1).taking(SECOND).failing(1), keyed(1)).await.unwrap();
        cluster.advance(2 * SECOND).await;
        let host = cluster.node("host");
        let retried = queue(&host);
        let discarded = queue(&third);
        let outcomes = tokio::join!(biased; retried.retry("1"), discarded.discard_failed());
        assert_eq!(outcomes, (Ok(true), Ok(0)));
        assert!(holds_within(2 * SECOND, || successes(1) == 1).await);
    });
}

#[test]
fn an_error_whose_text_panics_fails_its_attempt() {
    #[derive(Debug)]
    struct Unspeakable;
    impl std::error::Error for Unspeakable {}
    impl std::fmt::Display for Unspeakable {
        fn fmt(&self, _: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            panic!("out of words")
        }
    }
    TestCluster::run(1, |cluster| async move {
        let fail = |_: Work, _: JobContext| async { Err(Unspeakable.into()) };
        let setup = move |builder: Builder| builder.job_queue(queue_spec().max_attempts(1), fail);
        let node = cluster.start("larry", setup).await.unwrap();
        queue(&node).enqueue(&Work::new(1)).await.unwrap();
        assert!(holds_within(SECOND, || counts(&node) == [0, 0, 1]).await);
    });
}
