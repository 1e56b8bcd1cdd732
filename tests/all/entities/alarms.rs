//! The alarms of saved entities. The suite `simulations` has them in its trials.

use std::io::Cursor;

use unisono::doctor::Check;
use unisono::member::WallTime;
use unisono::testkit::{NetworkRule, Skew};

use super::*;
use crate::workloads::backups::export;
use crate::workloads::jobs::rules::{self, open_office};
use crate::workloads::jobs::{
    Reminder, Wish, Work, all_runs, forget_runs, holds_within, queue_spec, reminder, reminder_spec, runs, successes,
};
use crate::workloads::wrong_clocks::DAY;
use crate::workloads::{LONG, sample};

async fn remind(node: &Cluster, work: Work, delay: Duration) {
    reminder(node, work.id).call_within(Wish::Remind(work, delay), LONG).await.unwrap();
}

async fn count(node: &Cluster, metric: &str) -> f64 {
    node.metrics().await.unwrap().get(metric, &["reminder"]).unwrap()
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_alarm_runs_once_at_its_time_and_has_no_task_before() {
    TestCluster::run(1, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec().shards(5).idle(SECOND)).await;
        let host = cluster.node("host");
        let began = tokio::time::Instant::now();
        for id in 0..10 {
            remind(&third, Work::new(id), 30 * SECOND).await;
        }
        remind(&third, Work::new(1), 40 * SECOND).await;
        let time = WallTime::from_millis(third.now().as_millis() + 20_000);
        assert_eq!(reminder(&third, 2).call(Wish::RemindAt(Work::new(2), time)).await.unwrap().0, Some(time));
        reminder(&third, 3).call(Wish::Clear).await.unwrap();
        reminder(&third, 4).call(Wish::Delete).await.unwrap();
        cluster.advance(10 * SECOND).await;
        assert_eq!(
            (count(&host, "unisono_entities_active").await, count(&host, "unisono_entity_alarms").await),
            (0.0, 8.0)
        );
        cluster.advance(40 * SECOND).await;
        let seconds = |id| runs(id).iter().map(|run| (run.began - began).as_secs()).collect::<Vec<_>>();
        assert_eq!([0, 1, 2, 3, 4, 9].map(seconds), [vec![30], vec![40], vec![20], vec![], vec![], vec![30]]);
        assert!(all_runs().iter().all(|run| !run.is_early));
        assert_eq!(count(&host, "unisono_entity_alarms").await, 0.0);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_alarm_that_is_set_while_it_runs_stays() {
    TestCluster::run(1, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec()).await;
        reminder(&third, 1).call(Wish::Repeat(Work::new(1), 3)).await.unwrap();
        cluster.advance(10 * SECOND).await;
        assert_eq!(successes(1), 4);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_alarm_that_fails_is_reported_and_tried_again_with_backoff() {
    TestCluster::run(1, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec()).await;
        remind(&third, Work::new(7).failing(4), Duration::ZERO).await;
        cluster.advance(5 * SECOND).await;
        let next = cluster.node("next");
        let finding = next.doctor().await.unwrap().remove(0);
        assert!(finding.check == Check::EntitiesRetry && finding.problem.ends_with("7: out of paper"), "{finding}");
        assert_eq!(count(&next, "unisono_entities_retrying").await, 1.0);
        cluster.advance(15 * SECOND).await;
        let pauses: Vec<_> = runs(7).windows(2).map(|pair| (pair[1].began - pair[0].began).as_secs()).collect();
        assert_eq!((pauses, successes(7)), (vec![1, 2, 4, 8], 1));
        assert!(cluster.node("host").story().to_string().contains("the entity's alarm failed: out of paper"));
        assert_eq!(next.doctor().await.unwrap(), []);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_alarm_outlasts_a_crash_a_move_and_a_stop_of_all() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec().wait_for_disk()).await;
        for (id, seconds) in [(1, 5), (2, 20), (3, 40)] {
            remind(&third, Work::new(id), seconds * SECOND).await;
        }
        cluster.crash("host");
        assert!(holds_within(6 * SECOND, || successes(1) == 1).await);
        cluster.restart("host").await.unwrap();
        cluster.settle().await.unwrap();
        cluster.node("next").leave().await.unwrap();
        assert!(holds_within(20 * SECOND, || successes(2) == 1).await);
        cluster.advance(SECOND).await;
        cluster.unplug("host");
        cluster.unplug("third");
        cluster.advance(LONG).await;
        for name in ["host", "third"] {
            cluster.restart(name).await.unwrap();
        }
        assert!(holds_within(15 * SECOND, || successes(3) == 1).await);
        let runs: Vec<_> = all_runs().into_iter().map(|run| (run.id, run.node, run.is_early)).collect();
        assert_eq!(runs, [(1, "next".into(), false), (2, "host".into(), false), (3, "host".into(), false)]);
    });
}

#[test]
fn a_correction_of_the_clock_keeps_the_rest_of_a_delay() {
    for skew in [Skew::ahead(9 * DAY), Skew::behind(9 * DAY)] {
        TestCluster::run(1, |cluster| async move {
            forget_runs();
            let node = cluster.start("larry", |it| it.saved_entity::<Reminder>(reminder_spec())).await.unwrap();
            remind(&node, Work::new(1), 20 * SECOND).await;
            let before = node.now();
            cluster.set_skew("larry", skew);
            cluster.advance(19 * SECOND).await;
            assert!(node.now().as_millis().abs_diff(before.as_millis()) > 86_400_000 && runs(1).is_empty());
            assert!(holds_within(3 * SECOND, || successes(1) == 1).await);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn alarms_that_are_due_together_or_hang_leave_room_for_calls_and_other_alarms() {
    TestCluster::run(1, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec().max_starting(4)).await;
        for id in 0..22 {
            remind(&third, Work::new(id).taking(if id < 2 { DAY } else { SECOND / 10 }), 2 * SECOND).await;
        }
        cluster.advance(3 * SECOND).await;
        assert_eq!(all_runs().len(), 2);
        reminder(&third, 21).call_within(Wish::Read, SECOND / 20).await.unwrap();
        assert!(holds_within(5 * SECOND, || (2..22).all(|id| successes(id) == 1)).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_restore_brings_back_an_alarm_of_an_equal_state() {
    TestCluster::run(1, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec()).await;
        remind(&third, Work::new(1), 5 * SECOND).await;
        cluster.advance(SECOND).await;
        let backup = export(&third).await;
        assert!(holds_within(5 * SECOND, || successes(1) == 1).await);
        cluster.advance(SECOND).await;
        assert_eq!(third.restore(Cursor::new(backup), &["entity:reminder"]).await.unwrap().total().changed, 1);
        assert!(holds_within(SECOND, || successes(1) == 2).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn waiting_alarms_cause_no_traffic() {
    TestCluster::run(1, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec()).await;
        let host = cluster.node("host");
        let sent = async || host.stats().await.map(|stats| stats.datagram_bytes + stats.stream_bytes).unwrap();
        let mut bytes = Vec::new();
        for alarms in [0, 200] {
            for id in 0..alarms {
                remind(&third, Work::new(id), DAY).await;
            }
            cluster.advance(10 * SECOND).await;
            let before = sent().await;
            cluster.advance(30 * SECOND).await;
            bytes.push(sent().await - before);
        }
        assert!(bytes[1] <= bytes[0] + bytes[0] / 10, "{bytes:?}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_replaced_host_runs_no_alarm_that_was_cleared() {
    for seed in sample(0..5) {
        rules::alarm_is_cleared_while_its_host_is_frozen(seed).unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_late_save_of_a_crashed_host_repeats_no_alarm() {
    TestCluster::run_seeds(0..3, |cluster| async move {
        let third = open_office(&cluster, queue_spec(), reminder_spec()).await;
        reminder(&third, 1).call(Wish::Remind(Work::new(1).taking(2 * SECOND), SECOND / 10)).await.unwrap();
        let late = cluster.network().add(NetworkRule::reordering(1.0, SECOND).from(&[cluster.index("host")]));
        let unconfirmed = Wish::Remind(Work::new(1).taking(2 * SECOND), Duration::from_millis(50));
        reminder(&cluster.node("host"), 1).call_within(unconfirmed, Duration::from_millis(2)).await.unwrap_err();
        cluster.crash("host");
        drop(late);
        cluster.advance(10 * SECOND).await;
        assert_eq!(runs(1).len(), 1, "{:?}", runs(1));
    });
}
