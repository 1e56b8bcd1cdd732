//! Boots with wrong clocks, and their corrections.

use std::io::Cursor;

use unisono::config::RecorderConfig;
use unisono::testkit::{Skew, TestCluster};

use crate::support::scratch::ScratchDir;
use crate::workloads::backups::export;
use crate::workloads::durable::{flush_and_unplug, settings, start, with_disk};
use crate::workloads::wrong_clocks::*;
use crate::workloads::{LONG, SECOND, sample};

#[cfg(feature = "slow-tests")]
#[test]
fn a_founder_that_boots_in_1970_loses_no_row() {
    for seed in sample(1..9) {
        assert_eq!(founder_boots_in_1970(seed), Ok(()));
    }
}

#[test]
fn a_device_without_a_battery_keeps_its_ttls() {
    assert_eq!(device_without_a_battery(1), Ok(()));
}

#[cfg(feature = "slow-tests")]
#[test]
fn one_boot_with_a_clock_that_is_ahead_leaves_no_error() {
    for seed in sample(0..6) {
        assert_eq!(one_boot_nine_days_ahead(seed), Ok(()));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_cluster_follows_the_clocks_of_most_members() {
    for seed in sample(0..6) {
        assert_eq!(founder_is_an_hour_off(seed), Ok(()));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_smaller_side_of_a_split_does_not_follow_its_clocks() {
    assert_eq!(wrong_clock_is_cut_off(1), Ok(()));
}

#[cfg(feature = "slow-tests")]
#[test]
fn islands_with_different_times_keep_their_ttls() {
    for seed in sample(0..6) {
        assert_eq!(island_has_another_time(seed), Ok(()));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_member_that_misses_a_correction_keeps_its_ttls() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        cluster.set_skew("away", unset_clock(&cluster));
        let away = start(&cluster, "away").await;
        let [n1, _] = cluster.start_all(["n1", "n2"], with_disk).await.unwrap();
        cluster.assert_converged().await;
        let split = cluster.partition(&[&["away"]]);
        cluster.advance(LONG).await;
        assert_time_is_right(&cluster, &n1);
        settings(&away).insert_for(&0, &0, HOUR).unwrap();
        split.heal();
        cluster.advance(30 * SECOND).await;
        for node in [away, n1] {
            assert_time_is_right(&cluster, &node);
            assert_ttl(&settings(&node), 0, HOUR);
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_time_that_was_never_set_does_not_spread() {
    for seed in sample(0..6) {
        assert_eq!(island_has_no_time(seed), Ok(()));
    }
}

#[cfg(feature = "sabotage")]
#[test]
fn rows_that_a_release_wrote_after_a_boot_without_a_clock_keep_their_ttls() {
    for seed in sample(0..3) {
        assert_eq!(disk_has_unset_expiries(seed), Ok(()));
    }
}

#[test]
fn a_backup_keeps_its_ttls_between_a_set_clock_and_one_that_is_not() {
    for seed in 0..4 {
        assert_eq!(backup_meets_an_unset_clock(seed), Ok(()));
    }
}

#[test]
fn a_recording_with_corrections_replays() {
    let scratch = ScratchDir::new("corrected-replay");
    let recorder = RecorderConfig { file: Some(scratch.join("n1")), ..Default::default() };
    TestCluster::run(1, |cluster| async move {
        settings(&start(&cluster, "n1").await).insert_for(&0, &0, HOUR).unwrap();
        flush_and_unplug(&cluster, &["n1"]).await;
        cluster.set_skew("n1", Skew::behind(DAY));
        let node = cluster.start("n1", move |builder| with_disk(builder).recorder(recorder.clone())).await.unwrap();
        node.wait_ready(LONG).await.unwrap();
        for skew in [Skew::ahead(DAY), Skew::default()] {
            cluster.set_skew("n1", skew);
            settings(&node).insert_for(&1, &1, SECOND).unwrap();
            cluster.advance(3 * SECOND).await;
        }
        assert_eq!(settings(&node).len(), 1);
        node.stop_recording().await;
    });
    assert!(unisono::recorder::replay(scratch.join("n1"), |_| {}).unwrap().steps > 10);
}

#[test]
fn a_backup_keeps_its_ttls_between_clusters_with_different_corrections() {
    TestCluster::run(1, |cluster| async move {
        let mut backup = None;
        for (name, skew) in [("n1", Skew::behind(DAY)), ("n2", Skew::ahead(DAY)), ("n3", Skew::ahead(9 * DAY))] {
            cluster.set_skew(name, skew);
            let node = start(&cluster, name).await;
            settings(&node).insert_for(&0, &0, HOUR).unwrap();
            cluster.set_skew(name, Skew::default());
            cluster.advance(2 * SECOND).await;
            if let Some(backup) = backup {
                node.restore(Cursor::new(backup), &[]).await.unwrap();
            }
            assert_ttl(&settings(&node), 0, HOUR);
            backup = Some(export(&node).await);
            node.leave().await.unwrap();
        }
        let node = start(&cluster, "n4").await;
        node.import(Cursor::new(backup.unwrap())).await.unwrap();
        assert_ttl(&settings(&node), 0, HOUR);
    });
}
