//! For each rule of `src/patterns/job/DESIGN.md`, a short history that goes wrong without it.

use std::time::Duration;

use unisono::config::{Preset, TimingConfig};
use unisono::entity::EntitySpec;
use unisono::job::{CancelOutcome, QueueSpec};
use unisono::testkit::{Delay, NetworkRule, TestCluster};
use unisono::{Builder, Cluster};

use super::{
    Reminder, Wish, Work, forget_runs, holds_within, keyed, queue, queue_spec, reminder, reminder_spec, runs,
    successes, with_queue,
};
use crate::workloads::{LONG, SECOND};

/// Starts `host`, which runs all shards, and `next`, which can take them over. Returns `third`, a mere witness.
pub async fn open_office(cluster: &TestCluster, jobs: QueueSpec, reminders: EntitySpec) -> Cluster {
    forget_runs();
    for name in ["host", "next", "third"] {
        let (jobs, reminders) = (jobs.clone(), reminders.clone());
        let setup = move |builder: Builder| {
            let builder = builder.data_dir("/data").balance(unisono::role::Balance::Off);
            if name == "third" {
                builder
            } else {
                with_queue(builder, jobs.clone()).saved_entity::<Reminder>(reminders.clone())
            }
        };
        cluster.start(name, setup).await.unwrap();
        cluster.settle().await.unwrap();
    }
    cluster.node("third")
}

#[expect(clippy::unnecessary_wraps, reason = "the signature of a scenario")]
fn in_office(seed: u64, story: impl AsyncFnOnce(&TestCluster, Cluster)) -> Result<(), String> {
    TestCluster::run(seed, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec()).await;
        story(&cluster, third).await;
    });
    Ok(())
}

pub fn alarm_is_cleared_while_its_host_is_frozen(seed: u64) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        reminder(&third, 1).call(Wish::Remind(Work::new(1), 20 * SECOND)).await.unwrap();
        cluster.freeze("host");
        let deaf = cluster.network().add(NetworkRule::cut().to(&[cluster.index("host")]));
        reminder(&third, 1).call_within(Wish::Clear, LONG).await.unwrap();
        cluster.advance(20 * SECOND).await;
        cluster.resume("host");
        cluster.advance(SECOND / 10).await;
        deaf.heal();
        cluster.advance(15 * SECOND).await;
        assert!(runs(1).is_empty(), "it runs after its cancellation");
    })
}

pub fn job_is_cancelled_while_its_host_is_frozen(seed: u64) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1), keyed(1).delay(20 * SECOND)).await.unwrap();
        cluster.freeze("host");
        cluster.advance(10 * SECOND).await;
        assert_eq!(queue(&third).cancel("1").await, Ok(CancelOutcome::Removed));
        cluster.advance(20 * SECOND).await;
        cluster.resume("host");
        cluster.advance(15 * SECOND).await;
        assert!(runs(1).is_empty(), "it runs after its cancellation");
    })
}

pub fn job_is_cancelled_while_its_host_is_evicted(seed: u64) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1), keyed(1).delay(20 * SECOND)).await.unwrap();
        cluster.freeze("host");
        cluster.advance(10 * SECOND).await;
        assert_eq!(queue(&third).cancel("1").await, Ok(CancelOutcome::Removed));
        third.forget(cluster.node("host").node()).await.unwrap();
        cluster.advance(LONG).await;
        cluster.resume("host");
        cluster.advance(15 * SECOND).await;
        assert!(runs(1).is_empty(), "it runs after its cancellation");
    })
}

/// The shard owner has asked its witnesses before it counts the attempt, and finds their answers when it wakes.
pub fn shard_owner_is_frozen_before_its_grant_arrives(seed: u64) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1), keyed(1).delay(25 * SECOND)).await.unwrap();
        cluster.advance(24 * SECOND).await;
        let slow = cluster.network().add(NetworkRule::delay(Delay::Fixed(SECOND / 20)).to(&[cluster.index("host")]));
        cluster.advance(SECOND + SECOND / 50).await;
        cluster.freeze("host");
        slow.heal();
        assert!(holds_within(15 * SECOND, || successes(1) == 1).await, "it is lost");
        third.forget(cluster.node("host").node()).await.unwrap();
        cluster.advance(LONG).await;
        cluster.resume("host");
        cluster.advance(15 * SECOND).await;
        assert!(runs(1).len() == 1, "it runs twice: {:?}", runs(1));
    })
}

/// The successor has not asked all members that the shard owner knew, so it rules out no version of the shard owner.
pub fn job_is_finished_while_its_shard_owner_and_a_witness_are_frozen(seed: u64) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1), keyed(1).delay(5 * SECOND)).await.unwrap();
        cluster.advance(SECOND).await;
        cluster.freeze("host");
        cluster.freeze("third");
        assert!(holds_within(15 * SECOND, || successes(1) == 1).await, "it is lost");
        cluster.advance(SECOND).await;
        cluster.resume("host");
        cluster.resume("third");
        cluster.advance(15 * SECOND).await;
        assert!(runs(1).len() == 1, "it runs twice: {:?}", runs(1));
    })
}

/// Seed 81002381 of the trials with web nodes. The shard owner wakes with the first attempt of an enqueue in its
/// socket. With the preset `local`, the whole freeze lasts less than a second.
pub fn job_is_enqueued_and_cancelled_while_its_shard_owner_is_frozen(seed: u64, preset: Preset) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        for name in ["host", "next", "third"] {
            cluster.node(name).set_timing(preset, &TimingConfig::default()).await.unwrap();
        }
        // This opens the connection to the shard owner, and renews its grant.
        queue(&third).cancel("1").await.unwrap();
        cluster.freeze("host");
        cluster.start("added", move |builder| builder.preset(preset)).await.unwrap();
        queue(&third).enqueue_with(&Work::new(1), keyed(1).delay(3 * SECOND)).await.unwrap();
        assert_eq!(queue(&third).cancel("1").await, Ok(CancelOutcome::Removed));
        cluster.resume("host");
        cluster.advance(15 * SECOND).await;
        assert!(runs(1).is_empty(), "it runs after its cancellation");
    })
}

pub fn alarm_fails_once(seed: u64) -> Result<(), String> {
    in_office(seed, async |_, third| {
        reminder(&third, 1).call(Wish::Remind(Work::new(1).failing(1), SECOND)).await.unwrap();
        assert!(holds_within(10 * SECOND, || successes(1) == 1).await, "it is lost");
    })
}

pub fn host_dies_while_a_job_runs(seed: u64) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        queue(&third).enqueue(&Work::new(1).taking(SECOND)).await.unwrap();
        cluster.advance(SECOND / 2).await;
        cluster.unplug("host");
        assert!(holds_within(20 * SECOND, || successes(1) == 1).await, "it is lost");
        let attempts: Vec<_> = runs(1).into_iter().map(|run| (run.node, run.attempt)).collect();
        assert_eq!(attempts, [("host".to_owned(), 1), ("next".to_owned(), 2)]);
    })
}

/// The shard owner pauses until the turn of the other worker has come.
pub fn two_workers_ask_for_one_job(seed: u64) -> Result<(), String> {
    in_office(seed, async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1).taking(SECOND), keyed(1).delay(SECOND / 10)).await.unwrap();
        cluster.advance(SECOND / 20).await;
        cluster.freeze("host");
        cluster.advance(SECOND / 5).await;
        cluster.resume("host");
        cluster.advance(5 * SECOND).await;
        assert!(runs(1).len() == 1 && successes(1) == 1, "it runs twice: {:?}", runs(1));
    })
}

/// The queue is on `third` here. The host of the entity dies before it hears that the queue has taken its job.
async fn lose_host_during_delivery(cluster: &TestCluster, delay: Duration) {
    forget_runs();
    for name in ["host", "next"] {
        cluster.start(name, |it| it.data_dir("/data").saved_entity::<Reminder>(reminder_spec())).await.unwrap();
        cluster.settle().await.unwrap();
    }
    cluster.start("third", |builder| with_queue(builder.data_dir("/data"), queue_spec())).await.unwrap();
    cluster.settle().await.unwrap();
    let host = cluster.node("host");
    // This opens the stream.
    queue(&host).enqueue(&Work::new(2)).await.unwrap();
    cluster.freeze("third");
    reminder(&host, 1).call(Wish::Post(Work::new(1), delay)).await.unwrap();
    cluster.advance(SECOND / 5).await;
    cluster.unplug("host");
    cluster.resume("third");
}

/// The queue has finished the job when the successor of the entity delivers it again.
pub fn host_dies_before_it_hears_of_its_delivery(seed: u64) -> Result<(), String> {
    TestCluster::run(seed, |cluster| async move {
        lose_host_during_delivery(&cluster, Duration::ZERO).await;
        assert!(holds_within(SECOND, || successes(1) == 1).await);
        cluster.advance(15 * SECOND).await;
        assert_eq!(reminder(&cluster.node("third"), 1).call(Wish::Read).await.unwrap().1, [1]);
        assert_eq!(runs(1).len(), 1, "it runs twice");
    });
    Ok(())
}

/// A job without a delay is finished before the stop.
pub fn all_stop_while_a_job_is_delivered(seed: u64, delay: Duration) -> Result<(), String> {
    TestCluster::run(seed, |cluster| async move {
        lose_host_during_delivery(&cluster, delay).await;
        cluster.advance(SECOND / 5).await;
        assert_eq!(successes(1), usize::from(delay.is_zero()));
        cluster.unplug("next");
        cluster.unplug("third");
        cluster.advance(LONG).await;
        // The queue gives up its wait for the other disks, so it is the first that works.
        let third = cluster.restart("third").await.unwrap();
        cluster.advance(15 * SECOND).await;
        for name in ["host", "next"] {
            cluster.restart(name).await.unwrap();
        }
        cluster.advance(LONG).await;
        assert_eq!(reminder(&third, 1).call(Wish::Read).await.unwrap().1, [1]);
        assert_eq!(runs(1).len(), 1, "it runs twice");
    });
    Ok(())
}
