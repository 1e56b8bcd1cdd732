//! Timers across a stop of all nodes.

use unisono::error::{TimerError, WaitError};
use unisono::testkit::DiskFault;

use super::*;
use crate::workloads::durable::{with_disk, with_disk_alone};
use crate::workloads::sample;

/// The last run before all nodes lose power for 32 s, and the first run after that.
async fn runs_around_a_stop_of_all(cluster: &TestCluster, storage: fn(Builder) -> Builder) -> (Run, Run) {
    let reporter = Reporter::every(10 * SECOND);
    let setup = reporter.setup();
    cluster.start_all(NAMES, move |builder| storage(setup(builder))).await.unwrap();
    let last = reporter.next_run(cluster).await;
    cluster.advance(SECOND).await;
    NAMES.iter().for_each(|name| cluster.unplug(name));
    cluster.advance(30 * SECOND).await;
    // A node that never ran the role starts first.
    cluster.restart(NAMES.iter().find(|name| **name != last.node).unwrap()).await.unwrap();
    cluster.advance(25 * SECOND).await;
    (last, reporter.runs()[1].clone())
}

#[test]
fn with_data_directories_a_stop_of_all_keeps_the_last_slot() {
    TestCluster::run_seeds(sample(0..2), |cluster| async move {
        let (last, first) = runs_around_a_stop_of_all(&cluster, with_disk_alone).await;
        assert_eq!((first.slot.since(last.slot), first.missed), (30 * SECOND, 2));
    });
}

#[test]
fn without_data_directories_a_timer_is_not_durable_and_begins_anew() {
    TestCluster::run(1, |cluster| async move {
        let (last, first) = runs_around_a_stop_of_all(&cluster, |builder| builder).await;
        assert_eq!((first.slot.since(last.slot), first.missed), (40 * SECOND, 0));
        let tables = cluster.node(&first.node).snapshot().tables;
        assert!(!tables.is_empty() && tables.iter().all(|table| !table.durable), "{tables:?}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_disk_that_joins_later_brings_the_slot_that_a_new_node_did_not_know_of() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter::every(60 * SECOND);
        let setup = reporter.setup();
        cluster.start("n1", move |builder| with_disk(setup(builder))).await.unwrap();
        let last = reporter.next_run(&cluster).await;
        cluster.advance(SECOND).await;
        cluster.unplug("n1");
        cluster.advance(60 * SECOND).await;
        cluster.start("empty", reporter.setup()).await.unwrap();
        cluster.assert_converged().await;
        cluster.restart("n1").await.unwrap();
        cluster.advance(10 * SECOND).await;
        let slots: Vec<_> = reporter.runs().iter().map(|run| run.slot.since(last.slot)).collect();
        assert_eq!(slots, [Duration::ZERO, reporter.period]);
    });
}

#[test]
fn done_durable_outlasts_a_power_cut_and_reports_a_stuck_disk() {
    TestCluster::run(1, |cluster| async move {
        let (_, context) = lone_context(&cluster, with_disk).await;
        let mut ticks = context.ticks("report", Every::new(SECOND)).unwrap();
        cluster.disk("n1").set_fault(DiskFault::Stuck);
        let stuck = ticks.next().await.unwrap().done_durable(SECOND).await;
        assert!(matches!(stuck, Err(TimerError::Disk(WaitError::Timeout { .. }))), "{stuck:?}");
        cluster.disk("n1").repair();
        let tick = ticks.next().await.unwrap();
        let slot = tick.slot();
        tick.done_durable(SECOND).await.unwrap();
        cluster.unplug("n1");
        let node = cluster.restart("n1").await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(node.timers()[0].last_slot, Some(slot));
    });
}

#[test]
fn done_durable_succeeds_without_a_data_directory() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        let mut ticks = context.ticks("report", Every::new(SECOND)).unwrap();
        ticks.next().await.unwrap().done_durable(SECOND).await.unwrap();
        assert!(node.timers()[0].last_slot.is_some());
    });
}
