//! Disks that return after a long time, together, or as copies.

use std::path::Path;

use unisono::internal::engine::Features;
use unisono::storage::SetAsideReason;
use unisono::testkit::{NodeOptions, TestCluster};

use crate::workloads::durable::{settings, start, with_disk};
use crate::workloads::returning_disks::*;
use crate::workloads::wrong_clocks::DAY;
use crate::workloads::{LONG, sample};

#[test]
fn a_cluster_that_was_off_for_a_month_starts_with_its_rows() {
    for seed in 0..3 {
        assert_eq!(all_are_off_for_a_month(seed), Ok(()));
    }
}

#[test]
fn a_stale_disk_is_set_aside_and_can_be_adopted() {
    TestCluster::run(1, |cluster| async move {
        leave_a_disk_behind(&cluster).await;
        run_on(&cluster, "new", 11 * DAY).await;
        let old = start(&cluster, "old").await;
        old.wait_durable(LONG).await.unwrap();
        let (path, reason) = old.storage().unwrap().set_aside.unwrap();
        assert!(matches!(reason, SetAsideReason::Stale { age, .. } if age.abs_diff(11 * DAY) < LONG), "{reason}");
        assert_eq!(path, Path::new("/data/stale-1.redb"));
        assert!(settings(&old).is_empty());
        old.leave().await.unwrap();
        cluster.disk("old").rename(path, "/data/rows.redb");
        let old = cluster.start("old", |builder| with_disk(builder).adopt_stale(true)).await.unwrap();
        old.wait_ready(LONG).await.unwrap();
        assert_eq!(settings(&old).iter().collect::<Vec<_>>(), [(1, 1)]);
        assert_eq!(old.storage().unwrap().set_aside, None);
    });
}

#[test]
fn a_stale_disk_that_has_founded_alone_brings_nothing_back() {
    assert_eq!(stale_disk_founds_alone(1), Ok(()));
}

#[test]
fn with_min_nodes_no_node_writes_or_runs_a_role_before_the_disks_are_merged() {
    for seed in sample(0..18) {
        assert_eq!(disks_start_with_min_nodes(seed), Ok(()));
    }
}

#[test]
fn a_copy_is_refused_while_its_original_runs() {
    for seed in sample(0..4) {
        assert_eq!(copy_starts_beside_its_original(seed), Ok(()));
    }
}

#[test]
fn a_copy_is_refused_beside_an_original_that_announces_no_directory() {
    TestCluster::run(1, |cluster| async move {
        cluster.set_engine_options("n1", NodeOptions::named("n1").features(Features::RELEASE_0_1_1));
        copy_a_disk(&cluster).await;
        assert_copy_is_refused(&cluster).await;
        assert_copy_is_refused(&cluster).await;
    });
}
