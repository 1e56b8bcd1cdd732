//! An import is a merge.

use unisono::config::RecorderConfig;
use unisono::error::{Denial, ExportError, ImportError};
use unisono::recorder::replay;
use unisono::table::MultiValue;

use super::*;
use crate::support::scratch::ScratchDir;

#[cfg(feature = "slow-tests")]
#[test]
fn only_rows_that_outrank_the_held_ones_are_taken() {
    for config in [TableConfig::new("cars"), TableConfig::new("cars").durable()] {
        TestCluster::run(1, |cluster| async move {
            let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
            let table = larry.table::<String, Lww<u32>>(config).unwrap();
            table.insert_many(["same", "changed", "collected", "removed"].map(|key| (key.to_owned(), 1))).unwrap();
            table.insert_for("visitor", &1, 5 * SECOND).unwrap();
            let backup = export(&larry).await;
            table.insert("changed", &2).unwrap();
            table.remove("collected").unwrap();
            cluster.advance(LONG).await;
            cars(&gary).remove("removed").unwrap();
            assert_eq!(import(&gary, &backup).await, [1, 2, 1, 1, 0]);
            let digest = cars(&gary).digest();
            assert_eq!((import(&gary, &backup).await, cars(&gary).digest()), ([0, 3, 1, 1, 0], digest));
            cluster.advance(LONG).await;
            cluster.assert_converged().await;
            let values = ["same", "changed", "collected", "removed", "visitor"].map(|key| table.get(key));
            assert_eq!(values, [Some(1), Some(2), Some(1), None, None]);
        });
    }
}

#[test]
fn backups_merge_to_the_newest_rows_in_any_order() {
    let backups = TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        cars(&larry).insert("ABC 123", &1).unwrap();
        let old = export(&larry).await;
        cars(&larry).insert("ABC 123", &2).unwrap();
        [old, export(&larry).await]
    });
    for [first, second] in [[&backups[0], &backups[1]], [&backups[1], &backups[0]]] {
        TestCluster::run(2, |cluster| async move {
            let [mary, gary] = nodes(&cluster, ["mary", "gary"]).await;
            let split = cluster.partition(&[&["mary"], &["gary"]]);
            import(&mary, first).await;
            cluster.advance(SECOND).await;
            import(&gary, second).await;
            split.heal();
            cluster.assert_converged().await;
            assert_eq!([cars(&mary).get("ABC 123"), cars(&gary).get("ABC 123")], [Some(2); 2]);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_imported_row_stays_if_another_member_still_has_its_tombstone() {
    for seed in 0..4 {
        crate::workloads::backups::import_beside_a_tombstone(seed).unwrap();
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_imported_row_stays_if_a_node_returns_that_was_away() {
    use crate::workloads::durable::{flush_and_unplug, settings, start};

    for has_seen_the_removal in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let larry = start(&cluster, "larry").await;
            let gary = start(&cluster, "gary").await;
            settings(&larry).insert(&0, &1).unwrap();
            let backup = export(&larry).await;
            settings(&larry).insert(&0, &2).unwrap();
            cluster.assert_converged().await;
            if has_seen_the_removal {
                settings(&gary).clear().unwrap();
            }
            flush_and_unplug(&cluster, &["gary"]).await;
            settings(&larry).clear().unwrap();
            cluster.advance(LONG).await;
            larry.forget(gary.node()).await.unwrap();
            cluster.advance(LONG).await;
            assert_eq!(import(&larry, &backup).await[0], 1);
            let gary = start(&cluster, "gary").await;
            cluster.advance(LONG).await;
            assert_eq!([settings(&larry).get(&0), settings(&gary).get(&0)], [Some(1); 2]);
        });
    }
}

#[test]
fn an_imported_row_keeps_its_time_so_a_later_backup_replaces_it() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        cars(&larry).insert("ABC 123", &1).unwrap();
        let old = export(&larry).await;
        cars(&larry).insert("ABC 123", &2).unwrap();
        let new = export(&larry).await;
        cars(&larry).clear().unwrap();
        cluster.advance(LONG).await;
        assert_eq!(import(&larry, &old).await[0], 1);
        let old_again = export(&larry).await;
        assert_eq!(import(&larry, &new).await[0], 1);
        assert_eq!(import(&larry, &old_again).await[0], 0);
        assert_eq!(cars(&larry).get("ABC 123"), Some(2));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_replaced_value_does_not_come_back_as_a_sibling() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let prices = |node: &Cluster| node.table::<u8, MultiValue<u32>>("prices").unwrap();
        prices(&larry).insert(&0, &1).unwrap();
        let backup = export(&larry).await;
        for price in [2, 3] {
            cluster.advance(LONG).await;
            prices(&gary).insert(&0, &price).unwrap();
        }
        assert_eq!((import(&gary, &backup).await, prices(&gary).get(&0)), ([0, 1, 0, 0, 0], Some(vec![3])));
    });
}

#[test]
fn a_row_from_the_future_is_taken_beyond_the_quota_and_can_be_overwritten() {
    let backup = TestCluster::run(1, |cluster| async move {
        nodes(&cluster, ["larry"]).await;
        let larry = restart_on_day(&cluster, 1).await;
        cars(&larry).insert("ABC 123", &1).unwrap();
        export(&larry).await
    });
    TestCluster::run(2, |cluster| async move {
        let [mary, gary] = nodes(&cluster, ["mary", "gary"]).await;
        let _small = mary.table::<String, Lww<u32>>(TableConfig::new("cars").quota(1)).unwrap();
        let now = async || mary.export(Vec::new(), &[]).await.unwrap().1.at;
        assert!(unisono::storage::check_backup(&backup[..]).unwrap().at.since(now().await) > 900 * LONG);
        assert_eq!(import(&mary, &backup).await, [1, 0, 0, 0, 0]);
        cluster.assert_converged().await;
        cars(&gary).insert("ABC 123", &2).unwrap();
        cluster.assert_converged().await;
        assert_eq!((import(&mary, &backup).await, cars(&mary).get("ABC 123")), ([0, 1, 0, 0, 0], Some(2)));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn more_tables_than_a_node_may_open_reach_the_members() {
    let backups = [0, 1].map(|part| {
        TestCluster::run(1, |cluster| async move {
            let [larry] = nodes(&cluster, ["larry"]).await;
            for number in 0..600 {
                larry.table::<u8, Lww<u8>>(&*format!("{part}-{number}")).unwrap().insert(&0, &0).unwrap();
            }
            export(&larry).await
        })
    });
    TestCluster::run(2, |cluster| async move {
        let [mary, gary] = nodes(&cluster, ["mary", "gary"]).await;
        assert_eq!([import(&mary, &backups[0]).await[0], import(&mary, &backups[1]).await[0]], [600; 2]);
        cluster.assert_converged().await;
        assert_eq!(gary.export(Vec::new(), &[]).await.unwrap().1.tables, 1_200);
    });
}

#[test]
fn a_node_that_is_not_ready_or_has_left_refuses_backups() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let backup = Cursor::new(export(&larry).await);
        let _split = cluster.network().add(unisono::testkit::NetworkRule::cut());
        let gary = cluster.start("gary", |builder| builder).await.unwrap();
        assert!(matches!(gary.export(Vec::new(), &[]).await, Err(ExportError::NotReady)));
        assert!(matches!(gary.import(backup.clone()).await, Err(ImportError::Denied(Denial::NotReady))));
        assert!(matches!(gary.restore(backup.clone(), &[]).await, Err(ImportError::Denied(Denial::NotReady))));
        larry.leave().await.unwrap();
        assert!(matches!(larry.export(Vec::new(), &[]).await, Err(ExportError::Gone(_))));
        assert!(matches!(larry.restore(backup.clone(), &[]).await, Err(ImportError::Gone(_))));
        assert!(matches!(larry.import(backup).await, Err(ImportError::Gone(_))));
    });
}

#[test]
fn an_import_and_a_restore_replay_and_show_no_values() {
    let backup = &TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        larry.table::<String, Lww<String>>("secrets").unwrap().insert("PLATE", &"DRIVER".to_owned()).unwrap();
        export(&larry).await
    });
    let scratch = ScratchDir::new("import-recorded");
    for (file, hash_values) in [("plain", false), ("hashed", true)] {
        let recorder = RecorderConfig { file: Some(scratch.join(file)), hash_values, ..Default::default() };
        TestCluster::run(2, |cluster| async move {
            let mary = cluster.start("mary", move |builder| builder.recorder(recorder.clone())).await.unwrap();
            nodes(&cluster, ["gary"]).await;
            assert_eq!(import(&mary, backup).await[0], 1);
            let counts = mary.table::<u8, unisono::Counter>("counts").unwrap();
            counts.add(&0, 1).unwrap();
            let backup = export(&mary).await;
            counts.add(&1, 1).unwrap();
            assert_eq!(restore(&mary, &backup, &[]).await, [0, 0, 1, 2, 0]);
            cluster.advance(5 * SECOND).await;
            let story = mary.story().to_string();
            assert!(story.contains("the import is complete (rows imported: 1,"), "{story}");
            assert!(!story.contains("PLATE") && !story.contains("DRIVER"), "{story}");
            mary.stop_recording().await;
        });
        assert_eq!(["PLATE", "DRIVER"].map(|text| scratch.contains_text(file, text)), [!hash_values; 2]);
    }
    let mut steps = String::new();
    replay(scratch.join("plain"), |step| steps += &step.what).unwrap();
    assert!(steps.contains("Import") && scratch.contains_text("hashed", "Import"));
}
