//! Counters never count twice.

use super::*;
use crate::workloads::folds::{UNTIL_FOLDED, add_and_leave, passages, rows, start};

/// Backups of a counter: with a share of 30, and on day 11 with 37, when the fold no longer names that share.
fn backups_before_and_after_the_grace() -> [Vec<u8>; 2] {
    TestCluster::run(1, |cluster| async move {
        let larry = start(&cluster, "larry").await;
        add_and_leave(&cluster, "pod", 30).await;
        let old = export(&larry).await;
        cluster.advance(UNTIL_FOLDED).await;
        let folded = export(&larry).await;
        let larry = restart_on_day(&cluster, 11).await;
        import(&larry, &folded).await;
        passages(&larry).add(&0, 7).unwrap();
        cluster.advance(UNTIL_FOLDED).await;
        assert_eq!((import(&larry, &old).await, passages(&larry).get(&0)), ([0, 0, 0, 0, 1], Some(37)));
        [old, export(&larry).await]
    })
}

#[test]
fn a_share_that_was_folded_since_the_export_counts_once() {
    TestCluster::run(1, |cluster| async move {
        let larry = start(&cluster, "larry").await;
        add_and_leave(&cluster, "pod", 30).await;
        passages(&larry).add(&0, 1).unwrap();
        let backup = export(&larry).await;
        passages(&larry).add(&0, 6).unwrap();
        cluster.advance(UNTIL_FOLDED).await;
        assert_eq!(import(&larry, &backup).await, [0, 2, 0, 0, 0]);
        assert_eq!((passages(&larry).get(&0), rows(&larry)), (Some(37), 2));
    });
}

#[test]
fn an_old_backup_fills_only_counters_without_a_value() {
    let backup = TestCluster::run(1, |cluster| async move {
        let larry = start(&cluster, "larry").await;
        [0, 1].iter().for_each(|key| _ = passages(&larry).add(key, 30).unwrap());
        export(&larry).await
    });
    let backup = &backup;
    for (day, counts, sum) in [(9, [2, 0, 0, 0, 0], 31), (11, [1, 0, 0, 0, 1], 1)] {
        TestCluster::run(2, |cluster| async move {
            start(&cluster, "larry").await;
            let larry = restart_on_day(&cluster, day).await;
            passages(&larry).add(&0, 1).unwrap();
            assert_eq!(import(&larry, backup).await, counts);
            assert_eq!([0, 1].map(|key| passages(&larry).get(&key)), [Some(sum), Some(30)]);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_fresh_backup_does_not_add_its_fold_to_the_shares_of_an_old_one() {
    let [old, fresh] = &backups_before_and_after_the_grace();
    // The clock of this cluster takes neither backup for old.
    for (first, second, sum) in [(old, fresh, 30), (fresh, old, 37)] {
        TestCluster::run(2, |cluster| async move {
            let mary = start(&cluster, "mary").await;
            import(&mary, first).await;
            assert_eq!((import(&mary, second).await, passages(&mary).get(&0)), ([0, 0, 0, 0, 1], Some(sum)));
            passages(&mary).remove(&0).unwrap();
            cluster.advance(LONG).await;
            import(&mary, second).await;
            assert_eq!(passages(&mary).get(&0), Some(30 + 37 - sum), "a removed counter is restored");
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_fold_is_added_to_what_was_counted_after_the_loss() {
    let [_, fresh] = backups_before_and_after_the_grace();
    TestCluster::run(2, |cluster| async move {
        start(&cluster, "larry").await;
        let larry = restart_on_day(&cluster, 12).await;
        passages(&larry).add(&0, 100).unwrap();
        assert_eq!([import(&larry, &fresh).await, import(&larry, &fresh).await], [[2, 0, 0, 0, 0], [0, 2, 0, 0, 0]]);
        cluster.advance(UNTIL_FOLDED).await;
        assert_eq!(passages(&larry).get(&0), Some(137));
    });
}

#[test]
fn a_backup_holds_no_replaced_share() {
    TestCluster::run(1, |cluster| async move {
        let (larry, gary) = (start(&cluster, "larry").await, start(&cluster, "gary").await);
        passages(&gary).add(&0, 30).unwrap();
        cluster.assert_converged().await;
        passages(&larry).remove(&0).unwrap();
        assert_eq!(
            (rows(&larry), larry.export(Vec::new(), &[]).await.unwrap().1.rows),
            (3, 1),
            "only the record is exported"
        );
    });
}

#[test]
fn a_backup_restores_a_durable_counter_that_was_removed() {
    TestCluster::run(1, |cluster| async move {
        let (larry, gary) = (start(&cluster, "larry").await, start(&cluster, "gary").await);
        let counts = larry.table::<u8, unisono::Counter>(TableConfig::new("passages").durable()).unwrap();
        counts.add(&0, 7).unwrap();
        let backup = export(&larry).await;
        counts.clear().unwrap();
        cluster.advance(60 * SECOND).await;
        assert_eq!((rows(&gary), import(&gary, &backup).await), (1, [1, 0, 0, 0, 0]));
        cluster.advance(60 * SECOND).await;
        assert_eq!((counts.get(&0), passages(&gary).get(&0), rows(&larry)), (Some(7), Some(7), 1));
    });
}

#[test]
fn an_import_does_not_remove_a_counter_that_was_removed_before_the_export() {
    let [before, after] = TestCluster::run(1, |cluster| async move {
        let larry = start(&cluster, "larry").await;
        let counts = larry.table::<u8, unisono::Counter>(TableConfig::new("passages").durable()).unwrap();
        counts.add(&0, 7).unwrap();
        let before = export(&larry).await;
        counts.clear().unwrap();
        [before, export(&larry).await]
    });
    TestCluster::run(2, |cluster| async move {
        let mary = start(&cluster, "mary").await;
        import(&mary, &before).await;
        assert_eq!((import(&mary, &after).await[0], passages(&mary).get(&0)), (0, Some(7)));
        assert_eq!((restore(&mary, &after, &[]).await, passages(&mary).get(&0)), ([0, 0, 1, 0, 0], None));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_restore_is_exact_beside_a_fold_that_it_has_not_seen() {
    for is_backup_folded in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let larry = start(&cluster, "larry").await;
            let gary = start(&cluster, "gary").await;
            add_and_leave(&cluster, "pod-1", 30).await;
            if is_backup_folded {
                cluster.advance(UNTIL_FOLDED).await;
            }
            let backup = export(&larry).await;
            add_and_leave(&cluster, "pod-2", 7).await;
            let split = cluster.partition(&[&["larry"], &["gary"]]);
            assert_eq!(restore(&larry, &backup, &[]).await, [0, 1, 0, 0, 0]);
            cluster.advance(UNTIL_FOLDED).await;
            split.heal();
            cluster.advance(UNTIL_FOLDED).await;
            assert_eq!([passages(&larry).get(&0), passages(&gary).get(&0)], [Some(30); 2]);

            add_and_leave(&cluster, "pod-3", 100).await;
            cluster.advance(UNTIL_FOLDED).await;
            assert_eq!(restore(&gary, &export(&larry).await, &[]).await, [0, 0, 0, 1, 0]);
            cluster.advance(LONG).await;
            import(&larry, &backup).await;
            assert_eq!((passages(&larry).get(&0), rows(&larry)), (Some(130), 1));
        });
    }
}

#[test]
fn a_restore_takes_the_counters_that_an_import_skips() {
    let [old, fresh] = &backups_before_and_after_the_grace();
    TestCluster::run(2, |cluster| async move {
        start(&cluster, "larry").await;
        let larry = restart_on_day(&cluster, 12).await;
        restore(&larry, old, &[]).await;
        assert_eq!(import(&larry, fresh).await, [0, 0, 0, 0, 1]);
        for (backup, sum) in [(fresh, 37), (old, 30)] {
            restore(&larry, backup, &[]).await;
            cluster.advance(LONG).await;
            assert_eq!(passages(&larry).get(&0), Some(sum));
        }
    });
}

#[test]
fn a_backup_of_a_removed_counter_does_not_remove_an_imported_one() {
    crate::workloads::backups::import_of_a_removed_counter(0).unwrap();
}
