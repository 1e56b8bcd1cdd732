//! A job without faults: its time, its key, its retries, its cancellation, and the bounds of its queue.

use unisono::error::{ConfigError, StartError};
use unisono::internal::store::TableName;
use unisono::member::WallTime;

use super::*;
use crate::workloads::durable::store_of;

#[cfg(feature = "slow-tests")]
#[test]
fn jobs_run_once_at_their_time_and_leave_no_row() {
    with_office(queue_spec().shards(4), async |cluster, third| {
        let jobs = queue(&third);
        let began = tokio::time::Instant::now();
        let time = WallTime::from_millis(third.now().as_millis() + 7_000);
        let options = [
            JobOptions::new(),
            JobOptions::new().delay(3 * SECOND),
            JobOptions::new().at(time),
            JobOptions::new().at(WallTime::default()),
        ];
        let mut ids = std::collections::BTreeSet::new();
        for (id, options) in (0..).zip(options) {
            ids.insert(jobs.enqueue_with(&Work::new(id), options).await.unwrap().id);
        }
        cluster.advance(SECOND).await;
        assert_eq!((ids.len(), counts(&third)), (4, [2, 0, 0]));
        cluster.advance(40 * SECOND).await;
        let seconds = |id| runs(id).iter().map(|run| (run.began - began).as_secs()).collect::<Vec<_>>();
        assert_eq!([0, 1, 2, 3].map(seconds), [[0], [3], [7], [0]]);
        let states = cluster.node("host").metrics().await.unwrap();
        assert_eq!(states.get("unisono_job_successes_total", &["work"]), Some(4.0));
        assert_eq!(store_of(cluster, "third").table(&TableName::new("entity:jobs:work|saved").unwrap()).len(), 0);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_key_is_unique_until_its_job_has_finished() {
    with_office(queue_spec(), async |cluster, third| {
        let jobs = queue(&third);
        let is_duplicate = async |id| {
            jobs.enqueue_with(&Work::new(id).taking(LONG), keyed(0).delay(SECOND)).await.unwrap().is_duplicate
        };
        assert_eq!([is_duplicate(1).await, is_duplicate(2).await], [false, true]);
        cluster.advance(10 * SECOND).await;
        assert!(is_duplicate(3).await);
        cluster.advance(LONG).await;
        assert!(!is_duplicate(4).await);
        cluster.advance(2 * SECOND).await;
        assert_eq!(all_runs().iter().map(|run| run.id).collect::<Vec<_>>(), [1, 4]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_job_that_has_failed_for_good_stays_until_it_is_retried_or_discarded() {
    with_office(queue_spec().max_attempts(3).backoff(SECOND, HOUR), async |cluster, third| {
        let jobs = queue(&third);
        for id in [1, 2] {
            jobs.enqueue_with(&Work::new(id).failing(4), keyed(id)).await.unwrap();
        }
        assert_eq!(jobs.retry("1").await, Ok(false));
        cluster.advance(LONG).await;
        let pauses: Vec<_> = runs(1).windows(2).map(|pair| (pair[1].began - pair[0].began).as_millis()).collect();
        assert!(matches!(pauses[..], [750..1_100, 1_500..2_100]), "{pauses:?}");
        let failed = jobs.failed(10).unwrap().into_iter().find(|job| job.id == "1").unwrap();
        assert_eq!((failed.job, failed.attempts, &*failed.error), (Ok(Work::new(1).failing(4)), 3, "out of paper"));
        assert_eq!(counts(&third), [0, 0, 2]);
        let host = cluster.node("host");
        assert_eq!(host.doctor().await.unwrap()[0].check, Check::JobsFailed);
        assert!(host.story().to_string().contains("queue work failed permanently and was dead-lettered: out of paper"));
        assert_eq!((jobs.retry("1").await, jobs.cancel("2").await), (Ok(true), Ok(CancelOutcome::Removed)));
        cluster.advance(5 * SECOND).await;
        assert_eq!((attempts(1), attempts(2)), (vec![1, 2, 3, 1, 2], vec![1, 2, 3]));
        assert_eq!((counts(&third), host.doctor().await.unwrap()), ([0, 0, 0], Vec::new()));
    });
}

#[test]
fn an_attempt_fails_by_its_timeout_and_if_the_job_has_another_type() {
    with_office(queue_spec().max_attempts(1).timeout(SECOND), async |cluster, third| {
        third.jobs::<String>("work").unwrap().enqueue(&"sweep".to_owned()).await.unwrap();
        queue(&third).enqueue(&Work::new(1).taking(2 * SECOND)).await.unwrap();
        cluster.advance(5 * SECOND).await;
        let failed = queue(&third).failed(10).unwrap();
        assert!(failed[0].job.is_err() && failed[0].error.contains("not of the handler's type"), "{failed:?}");
        assert_eq!((&*failed[1].error, runs(1)[0].end), ("the job timed out after 1s", None));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_cancelled_job_does_not_begin_and_one_that_runs_is_aborted() {
    with_office(queue_spec(), async |cluster, third| {
        let jobs = queue(&third);
        let waits = jobs.enqueue_with(&Work::new(1), JobOptions::new().delay(2 * SECOND)).await.unwrap().id;
        let is_running = jobs.enqueue(&Work::new(2).taking(2 * SECOND)).await.unwrap().id;
        cluster.advance(SECOND).await;
        let outcomes = [jobs.cancel(&waits).await, jobs.cancel(&is_running).await, jobs.cancel(&waits).await];
        assert_eq!(outcomes, [CancelOutcome::Removed, CancelOutcome::Aborted, CancelOutcome::NotFound].map(Ok));
        cluster.advance(10 * SECOND).await;
        assert_eq!((attempts(1), attempts(2), successes(2), counts(&third)), (vec![], vec![1], 0, [0, 0, 0]));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_worker_runs_as_many_jobs_as_its_concurrency_and_a_long_job_holds_up_no_other() {
    with_office(queue_spec().shards(4).concurrency(3), async |cluster, third| {
        cluster.node("next").leave().await.unwrap();
        for id in 0..21 {
            queue(&third).enqueue(&Work::new(id).taking(if id == 0 { HOUR } else { SECOND })).await.unwrap();
        }
        cluster.advance(5 * SECOND + SECOND / 2).await;
        assert_eq!(counts(&third), [8, 3, 0]);
        assert_eq!(queue(&third).status().unwrap().longest_wait.as_secs(), 5);
        cluster.advance(5 * SECOND).await;
        assert_eq!(counts(&third), [0, 1, 0]);
    });
}

#[test]
fn what_does_not_fit_is_refused_with_its_reason() {
    with_office(queue_spec().capacity(2), async |_, third| {
        let later = JobOptions::new().delay(DAY);
        let texts = third.jobs::<String>("work").unwrap();
        texts.enqueue_with(&"x".repeat(60 * 1_024 - 3), later.clone()).await.unwrap();
        let second = texts.enqueue_with(&String::new(), later.clone()).await.unwrap().id;
        let full = JobError::Full { queue: "work".to_owned(), capacity: 2 };
        assert_eq!(texts.enqueue(&String::new()).await, Err(full));
        texts.cancel(&second).await.unwrap();
        for bytes in [60 << 10, 1 << 20] {
            assert!(matches!(texts.enqueue(&"x".repeat(bytes)).await, Err(JobError::TooLarge { .. })));
        }
        let long_key = JobOptions::new().key("k".repeat(2_000));
        assert!(matches!(texts.enqueue_with(&String::new(), long_key).await, Err(JobError::Encoding(_))));
        assert!(matches!(third.jobs::<String>("a/b"), Err(JobError::Name { .. })));
        let unknown = third.jobs::<u8>("rest").unwrap().enqueue(&1).await;
        assert!(matches!(unknown, Err(JobError::Message(MessageError::NoSuchRole { .. }))), "{unknown:?}");
        texts.enqueue_with(&String::new(), later).await.unwrap();
    });
}

#[test]
fn settings_out_of_range_fail_the_start() {
    TestCluster::run(1, |cluster| async move {
        for (spec, setting) in [
            (QueueSpec::new(""), "name"),
            (QueueSpec::new("a|b"), "name"),
            (queue_spec().concurrency(0), "concurrency"),
            (queue_spec().concurrency(usize::MAX), "concurrency"),
            (queue_spec().max_attempts(0), "max_attempts"),
            (queue_spec().backoff(HOUR, SECOND), "backoff"),
            (queue_spec().shards(0), "shards"),
            (queue_spec().wait_for_disk(), "data_dir"),
        ] {
            let error = with_queue(cluster.builder("larry"), spec).start().await.unwrap_err();
            assert!(
                matches!(&error, StartError::Config(ConfigError::Entity { why, .. }) if why.contains(setting)),
                "{error}"
            );
        }
    });
}

#[test]
fn a_job_that_can_begin_at_once_takes_two_saves() {
    with_office(queue_spec(), async |cluster, third| {
        let writes = || store_of(cluster, "host").contiguous_seq(cluster.node("host").replica());
        let before = writes();
        queue(&third).enqueue(&Work::new(1)).await.unwrap();
        assert!(holds_within(SECOND, || successes(1) == 1 && counts(&third) == [0, 0, 0]).await);
        assert_eq!(writes() - before, 2);
    });
}

#[test]
fn a_new_job_overtakes_none_that_waits() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let node = cluster.start("larry", |builder| with_queue(builder, queue_spec().concurrency(1))).await.unwrap();
        let jobs = queue(&node);
        jobs.enqueue(&Work::new(0)).await.unwrap();
        assert!(holds_within(SECOND, || successes(0) == 1).await);
        jobs.pause().unwrap();
        jobs.enqueue(&Work::new(1)).await.unwrap();
        cluster.advance(SECOND / 10).await;
        assert!(runs(1).is_empty(), "it runs in a paused queue");
        // The worker has a free place, and has not noticed the end of the pause yet.
        jobs.resume().unwrap();
        jobs.enqueue(&Work::new(2)).await.unwrap();
        assert!(holds_within(LONG, || all_runs().len() == 3).await);
        assert!(all_runs().is_sorted_by_key(|run| run.id));
    });
}
