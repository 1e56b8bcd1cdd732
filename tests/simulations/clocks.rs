//! Wrong clocks, where a test must wait long for the cluster to catch up.

use std::time::Duration;

use unisono::testkit::{NetworkRule, Skew, TestCluster};

use crate::workloads::clocks::{HOUR_MS, an_hour_off};
use crate::workloads::jobs::{Reminder, Wish, Work, all_runs, forget_runs, reminder, reminder_spec};
use crate::workloads::wrong_clocks::{DAY, UNTIL_CORRECTED};
use crate::workloads::{LONG, SECOND};

#[test]
fn a_clock_an_hour_ahead_does_no_lasting_harm() {
    (0..5).for_each(|seed| an_hour_off(seed, HOUR_MS));
}

/// The row with the step needs a stream, so the host learns only from digests that its time is two days behind.
#[test]
fn an_alarm_is_not_early_if_its_host_has_slept_through_a_step_of_the_time() {
    const DELAY: Duration = Duration::from_secs(20);
    TestCluster::run_seeds(0..5, |cluster| async move {
        forget_runs();
        cluster.set_skew("host", Skew::behind(2 * DAY));
        let host = cluster.start("host", |builder| builder.saved_entity::<Reminder>(reminder_spec())).await.unwrap();
        host.wait_ready(LONG).await.unwrap();
        cluster.start_all(["b", "c"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        reminder(&host, 1).call(Wish::Clear).await.unwrap();
        cluster.freeze("host");
        cluster.advance(2 * UNTIL_CORRECTED).await;
        let no_streams = cluster.network().add(NetworkRule::no_streams());
        cluster.resume("host");
        cluster.advance(2 * SECOND).await;
        let asked = tokio::time::Instant::now();
        let set = reminder(&host, 1);
        let set = tokio::spawn(async move { set.call_within(Wish::Remind(Work::new(1), DELAY), LONG).await });
        cluster.advance(SECOND / 2).await;
        drop(no_streams);
        set.await.unwrap().unwrap();
        cluster.advance(2 * DELAY).await;
        let waited = all_runs()[0].began - asked;
        assert!((DELAY - SECOND..DELAY + 5 * SECOND).contains(&waited), "{waited:?}");
    });
}
