//! Jobs whose host crashes, leaves, is frozen or is cut off, and jobs in a backup.

use std::io::Cursor;

use unisono::Builder;
use unisono::config::TimingConfig;
use unisono::testkit::{NetworkRule, Skew};

use super::*;
use crate::workloads::backups::export;

#[cfg(feature = "slow-tests")]
#[test]
fn each_rule_holds_in_its_history() {
    for seed in sample(0..5) {
        rules::host_dies_while_a_job_runs(seed).unwrap();
        rules::job_is_cancelled_while_its_host_is_frozen(seed).unwrap();
        rules::job_is_cancelled_while_its_host_is_evicted(seed).unwrap();
        rules::job_is_finished_while_its_shard_owner_and_a_witness_are_frozen(seed).unwrap();
        rules::shard_owner_is_frozen_before_its_grant_arrives(seed).unwrap();
        for preset in [unisono::config::Preset::Lan, unisono::config::Preset::Local] {
            rules::job_is_enqueued_and_cancelled_while_its_shard_owner_is_frozen(seed, preset).unwrap();
        }
        rules::two_workers_ask_for_one_job(seed).unwrap();
        rules::host_dies_before_it_hears_of_its_delivery(seed).unwrap();
        rules::all_stop_while_a_job_is_delivered(seed, Duration::ZERO).unwrap();
        rules::all_stop_while_a_job_is_delivered(seed, 30 * SECOND).unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_job_that_ends_its_process_fails_for_good() {
    with_office(queue_spec().max_attempts(2), async |cluster, third| {
        queue(&third).enqueue(&Work::new(1).taking(HOUR)).await.unwrap();
        for attempt in 1..=2 {
            assert!(holds_within(SECOND, || runs(1).len() == attempt).await, "at once, not after a guessed time");
            let host = runs(1)[attempt - 1].node.clone();
            cluster.crash(&host);
            cluster.restart(&host).await.unwrap();
            cluster.settle().await.unwrap();
        }
        cluster.advance(10 * SECOND).await;
        assert_eq!(attempts(1), [1, 2]);
        assert_eq!(
            queue(&third).failed(1).unwrap()[0].error,
            "the worker's node stopped or became unreachable during the job's last attempt"
        );
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_leave_lets_short_jobs_finish_and_does_not_count_the_attempt_of_a_long_one() {
    with_office(queue_spec().max_attempts(1), async |cluster, third| {
        for (id, takes) in [(1, 2 * SECOND), (2, 20 * SECOND)] {
            queue(&third).enqueue(&Work::new(id).taking(takes)).await.unwrap();
        }
        cluster.advance(SECOND / 10).await;
        cluster.node("host").leave().await.unwrap();
        assert!(holds_within(LONG, || successes(2) == 1).await);
        assert_eq!((attempts(1), successes(1), attempts(2)), (vec![1], 1, vec![1, 1]));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_leaves_begins_no_job() {
    with_office(queue_spec(), async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1).taking(20 * SECOND), keyed(1).delay(SECOND / 5)).await.unwrap();
        // The shard cannot move before this member agrees.
        cluster.pause("third");
        let host = cluster.node("host");
        let leave = tokio::spawn(async move { host.leave().await });
        cluster.advance(SECOND / 2).await;
        cluster.resume("third");
        leave.await.unwrap().unwrap();
        assert!(holds_within(LONG, || successes(1) == 1).await);
        assert_eq!(attempts(1), [1]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn jobs_that_run_for_long_go_on_while_their_shards_move() {
    // The hour needs the optimizer.
    let takes = sample([3 * LONG, HOUR]).last().unwrap();
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let setup = |builder| with_queue(builder, queue_spec().shards(2));
        let larry = cluster.start("larry", setup).await.unwrap();
        for id in 0..8 {
            queue(&larry).enqueue_with(&Work::new(id).taking(takes), keyed(id)).await.unwrap();
        }
        let gary = cluster.start("gary", setup).await.unwrap();
        cluster.advance(takes - SECOND).await;
        let has_a_shard =
            |status: &unisono::Status| status.roles.iter().flat_map(|it| it.running()).any(|it| it.node == status.node);
        assert!(has_a_shard(&gary.status()));
        cluster.advance(2 * SECOND).await;
        assert!(all_runs().len() == 8 && all_runs().iter().all(Run::has_succeeded), "{:?}", all_runs());
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn after_a_split_a_finished_job_stays_finished_and_a_new_one_with_its_key_runs() {
    with_office(queue_spec(), async |cluster, third| {
        let [host, next] = ["host", "next"].map(|name| cluster.node(name));
        let unique = queue(&third).enqueue_with(&Work::new(1).taking(HOUR), JobOptions::new().delay(15 * SECOND)).await;
        queue(&third).enqueue_with(&Work::new(2), keyed(2).delay(15 * SECOND)).await.unwrap();
        cluster.advance(SECOND).await;
        let split = cluster.partition(&[&["host"], &["next", "third"]]);
        cluster.advance(20 * SECOND).await;
        assert_eq!(queue(&host).cancel(&unique.unwrap().id).await, Ok(CancelOutcome::Aborted));
        queue(&next).enqueue_with(&Work::new(3), keyed(2).delay(30 * SECOND)).await.unwrap();
        split.heal();
        cluster.advance(LONG).await;
        assert_eq!((runs(1).len(), successes(2), successes(3), counts(&third)), (2, 2, 1, [0, 0, 0]));
        assert_eq!(host.doctor().await.unwrap(), []);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_return_of_an_evicted_member_is_reported() {
    // With the first seed, one member evicts mary, and the other one merges with her.
    TestCluster::run_seeds(sample(3..12), |cluster| async move {
        forget_runs();
        let timing = TimingConfig { evict_after: Some(10 * SECOND), ..TimingConfig::default() };
        let setup = move |builder: Builder| with_queue(builder.timing(timing), queue_spec().shards(3));
        let nodes = cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        for id in 0..10 {
            queue(&nodes[0]).enqueue_with(&Work::new(id), JobOptions::new().delay(5 * SECOND)).await.unwrap();
        }
        // A queue without jobs is not reported.
        queue(&nodes[0]).enqueue_with(&Work::new(10), JobOptions::new().delay(10 * LONG)).await.unwrap();
        cluster.advance(SECOND).await;
        cluster.freeze("mary");
        cluster.advance(2 * LONG).await;
        assert_eq!(all_runs().len(), 10);
        cluster.resume("mary");
        cluster.advance(30 * SECOND).await;
        assert!(nodes.iter().any(|node| node.story().to_string().contains("jobs in queue work may run again")));
    });
}

/// The evicted member hosts no shard, so only its rows could make a job run.
#[cfg(feature = "slow-tests")]
#[test]
fn an_evicted_member_brings_no_finished_job_back() {
    return_after_eviction(&[]);
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_evicted_member_brings_no_finished_job_back_after_a_rolling_restart() {
    return_after_eviction(&["larry", "gary"]);
}

fn return_after_eviction(restarted: &'static [&'static str]) {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        forget_runs();
        let timing = TimingConfig { evict_after: Some(10 * SECOND), ..TimingConfig::default() };
        let setup = move |builder: Builder| with_queue(builder.timing(timing), queue_spec().shards(3));
        let hosts = cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.builder("mary").timing(timing).start().await.unwrap();
        cluster.settle().await.unwrap();
        for id in 0..10 {
            queue(&hosts[0]).enqueue_with(&Work::new(id), JobOptions::new().delay(5 * SECOND)).await.unwrap();
        }
        cluster.advance(SECOND).await;
        cluster.freeze("mary");
        cluster.advance(2 * LONG).await;
        for name in restarted {
            cluster.node(name).leave().await.unwrap();
            cluster.start(name, setup).await.unwrap();
            cluster.advance(LONG).await;
        }
        cluster.resume("mary");
        cluster.advance(30 * SECOND).await;
        cluster.assert_converged().await;
        assert_eq!(all_runs().len(), 10);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_restore_runs_the_jobs_of_the_backup_again() {
    with_office(queue_spec(), async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1), JobOptions::new().delay(3 * SECOND)).await.unwrap();
        cluster.advance(SECOND).await;
        let backup = export(&third).await;
        for (restores, pause) in [(1, 5 * SECOND), (2, LONG)] {
            cluster.advance(pause).await;
            queue(&third).enqueue_with(&Work::new(2), JobOptions::new().delay(3 * SECOND)).await.unwrap();
            cluster.advance(SECOND).await;
            third.restore(Cursor::new(backup.clone()), &["entity:jobs:work"]).await.unwrap();
            cluster.advance(5 * SECOND).await;
            assert_eq!((successes(1), successes(2)), (restores + 1, 0));
        }
    });
}

#[test]
fn jobs_that_were_due_before_the_clock_went_back_stay_due() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let node = cluster.start("larry", |builder| with_queue(builder, queue_spec().concurrency(1))).await.unwrap();
        for id in 0..5 {
            queue(&node).enqueue(&Work::new(id).taking(2 * SECOND)).await.unwrap();
        }
        cluster.set_skew("larry", Skew::behind(9 * DAY));
        assert!(holds_within(12 * SECOND, || successes(4) == 1).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn of_two_different_jobs_with_one_key_one_runs_and_one_is_kept() {
    with_office(queue_spec(), async |cluster, third| {
        let split = cluster.partition(&[&["host"], &["next", "third"]]);
        cluster.advance(10 * SECOND).await;
        for (id, node) in [(1, cluster.node("host")), (2, third)] {
            queue(&node).enqueue_with(&Work::new(id), keyed(0).delay(20 * SECOND)).await.unwrap();
        }
        split.heal();
        cluster.advance(30 * SECOND).await;
        assert_eq!(all_runs().len(), 1);
        assert_eq!(cluster.node("next").doctor().await.unwrap()[0].check, Check::KeptVersions);
    });
}

/// The paused host carries out the first attempt of the call when it wakes. Members have changed, so no takeover rules
/// that version out, and its outbox is delivered.
#[cfg(feature = "slow-tests")]
#[test]
fn a_call_that_two_hosts_carry_out_enqueues_its_keyed_job_once() {
    use crate::workloads::jobs::{Wish, reminder};

    with_office(queue_spec(), async |cluster, third| {
        cluster.start("fourth", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        reminder(&third, 1).call(Wish::Clear).await.unwrap();
        cluster.freeze("host");
        cluster.crash("fourth");
        reminder(&third, 1).call_within(Wish::Post(Work::new(1), Duration::ZERO), LONG).await.unwrap();
        assert!(holds_within(SECOND, || successes(1) == 1).await);
        cluster.resume("host");
        cluster.advance(10 * SECOND).await;
        assert_eq!(successes(1), 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_job_runs_on_a_survivor_that_has_missed_a_step_of_the_time() {
    with_office(queue_spec(), async |cluster, third| {
        cluster.freeze("next");
        let apart = cluster.partition(&[&["next"]]);
        cluster.set_skew("host", Skew::ahead(9 * DAY));
        cluster.set_skew("third", Skew::ahead(9 * DAY));
        cluster.advance(200 * SECOND).await;
        queue(&third).enqueue_with(&Work::new(1), JobOptions::new().delay(10 * SECOND)).await.unwrap();
        apart.heal();
        cluster.resume("next");
        assert!(holds_within(3 * SECOND, || counts(&cluster.node("next"))[0] == 1).await);
        cluster.crash("host");
        cluster.crash("third");
        assert!(holds_within(30 * SECOND, || successes(1) == 1).await);
    });
}

#[test]
fn a_job_that_can_begin_at_once_waits_until_it_is_safe() {
    with_office(queue_spec(), async |cluster, _| {
        let jobs = queue(&cluster.node("host"));
        jobs.enqueue(&Work::new(1)).await.unwrap();
        assert!(holds_within(SECOND, || successes(1) == 1).await);
        cluster.advance(SECOND).await;
        let no_witness = cluster.network().add(NetworkRule::no_datagrams().from(&[cluster.index("host")]));
        let enqueued = tokio::spawn(async move { jobs.enqueue(&Work::new(2)).await });
        cluster.advance(SECOND / 5).await;
        assert_eq!(counts(&cluster.node("host")), [0, 1, 0], "the first save has counted the attempt");
        assert!(runs(2).is_empty(), "it runs before it is safe");
        no_witness.heal();
        enqueued.await.unwrap().unwrap();
        assert!(holds_within(SECOND, || successes(2) == 1).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_job_that_arrives_while_its_worker_leaves_loses_no_attempt() {
    for task_switches in 0..12 {
        with_office(queue_spec().max_attempts(1), async |cluster, _| {
            let host = cluster.node("host");
            let jobs = queue(&host);
            let enqueued = tokio::spawn(async move { jobs.enqueue(&Work::new(1)).await });
            for _ in 0..task_switches {
                tokio::task::yield_now().await;
            }
            host.leave().await.unwrap();
            enqueued.await.unwrap().unwrap();
            assert!(holds_within(5 * SECOND, || successes(1) == 1).await, "after {task_switches}");
            assert_eq!(attempts(1), [1], "after {task_switches}");
        });
    }
}

/// Seed 3706 of the trials. Only while its node is a member does the finished job keep a row that outranks that save.
#[cfg(feature = "slow-tests")]
#[test]
fn an_attempt_that_only_a_crashed_shard_owner_has_saved_repeats_its_job_only_after_an_eviction() {
    for (is_evicted, expected_attempts) in [(false, &[1][..]), (true, &[1, 2])] {
        TestCluster::run(1, |cluster| async move {
            let third = open_office(&cluster, queue_spec(), reminder_spec()).await;
            queue(&third).enqueue_with(&Work::new(1), keyed(1).delay(SECOND / 10)).await.unwrap();
            let partition = cluster.partition(&[&["host"]]);
            cluster.advance(SECOND / 4).await;
            cluster.unplug("host");
            assert!(holds_within(20 * SECOND, || successes(1) == 1).await);
            if is_evicted {
                third.forget(&"host".parse().unwrap()).await.unwrap();
            }
            cluster.advance(LONG).await;
            partition.heal();
            cluster.restart("host").await.unwrap();
            cluster.advance(15 * SECOND).await;
            let attempts: Vec<_> = runs(1).iter().map(|run| run.attempt).collect();
            assert_eq!(attempts, expected_attempts);
        });
    }
}
