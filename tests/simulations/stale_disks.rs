//! Disks without which the cluster has run for eleven days.

use std::path::Path;

use unisono::storage::SetAsideReason;
use unisono::testkit::TestCluster;
use unisono::{Cluster, Lww, TableConfig};

use crate::workloads::LONG;
use crate::workloads::durable::{flush_and_unplug, settings, start, with_disk};
use crate::workloads::folds::rows;
use crate::workloads::returning_disks::{leave_a_disk_behind, run_on, stale_disk_founds_alone};
use crate::workloads::wrong_clocks::DAY;

#[test]
fn a_stale_disk_is_set_aside_and_can_be_adopted() {
    TestCluster::run(1, |cluster| async move {
        let new = leave_a_disk_behind(&cluster).await;
        assert_eq!(rows(&new), 1);
        run_on(&cluster, "new", 11 * DAY).await;
        assert_eq!(rows(&new), 0, "the record of the counter's removal expires");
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
fn the_file_after_a_stale_one_has_its_local_tables_and_the_rows_of_the_cluster() {
    TestCluster::run(1, |cluster| async move {
        let local = |node: &Cluster| node.table::<u8, Lww<u8>>(TableConfig::new("own").local().durable()).unwrap();
        let [new, old] = cluster.start_all(["new", "old"], with_disk).await.unwrap();
        cluster.advance(LONG).await;
        settings(&new).insert(&0, &1).unwrap();
        local(&old).insert(&0, &2).unwrap();
        old.leave().await.unwrap();
        run_on(&cluster, "new", 11 * DAY).await;
        start(&cluster, "old").await;
        flush_and_unplug(&cluster, &["new", "old"]).await;
        let old = start(&cluster, "old").await;
        assert_eq!(old.storage().unwrap().set_aside_files, [Path::new("/data/stale-1.redb")]);
        assert_eq!((settings(&old).get(&0), local(&old).get(&0)), (Some(1), Some(2)));
    });
}

#[test]
fn a_disk_gets_stale_also_at_the_address_of_its_only_peer() {
    TestCluster::run(1, |cluster| async move {
        start(&cluster, "new").await;
        start(&cluster, "old").await;
        cluster.settle().await.unwrap();
        flush_and_unplug(&cluster, &["new", "old"]).await;
        let image = cluster.disk("new").copy();
        cluster.disk("new").put_back(&cluster.disk("old").copy());
        cluster.disk("old").put_back(&image);

        settings(&start(&cluster, "old").await).insert(&1, &1).unwrap();
        flush_and_unplug(&cluster, &["old"]).await;
        start(&cluster, "new").await;
        run_on(&cluster, "new", 11 * DAY).await;
        assert_eq!(settings(&start(&cluster, "old").await).get(&1), None, "the stale disk is merged");
    });
}
