//! Durable tables on simulated disks: how the disks of a cluster are merged.

mod acknowledged_changes;
mod bad_disks;
mod changed_types;
mod commit_interval;
mod compaction;
mod returning_disks;
mod unused_files;
mod write_ahead_log;
mod wrong_clocks;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use unisono::config::{Preset, RecorderConfig};
use unisono::testkit::{Skew, TestCluster};
use unisono::{Builder, Cluster, Counter, RoleContext, RoleSpec, Table, TableConfig};

use crate::support::scratch::ScratchDir;
use crate::workloads::durable::{self, flush_and_unplug, settings, start, with_disk, with_disk_alone};
use crate::workloads::folds::{UNTIL_FOLDED, rows};
use crate::workloads::recorder::exercise_store_and_gauges;
use crate::workloads::{LONG, SECOND, sample};

const NAMES: [&str; 3] = ["n1", "n2", "n3"];

/// Leaves all nodes off. The row 0 is 1 on the disk of n3, which is older by `age`, and 2 on the others.
async fn overwrite_a_row_without_n3(cluster: &TestCluster, age: Duration) {
    let [n1, ..] = cluster.start_all(NAMES, with_disk).await.unwrap();
    cluster.assert_converged().await;
    settings(&n1).insert(&0, &1).unwrap();
    cluster.assert_converged().await;
    flush_and_unplug(cluster, &["n3"]).await;
    cluster.advance(age).await;
    settings(&n1).insert(&0, &2).unwrap();
    cluster.settle().await.unwrap();
    flush_and_unplug(cluster, &["n1", "n2"]).await;
}

#[test]
fn a_newer_value_wins_although_an_old_disk_starts_first() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        overwrite_a_row_without_n3(&cluster, SECOND).await;
        let n3 = start(&cluster, "n3").await;
        assert_eq!(settings(&n3).get(&0), Some(1));
        start(&cluster, "n1").await;
        start(&cluster, "n2").await;
        cluster.assert_converged().await;
        assert_eq!(settings(&n3).get(&0), Some(2));
        flush_and_unplug(&cluster, &NAMES).await;
        assert_eq!(settings(&start(&cluster, "n3").await).get(&0), Some(2), "its disk has caught up");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn of_nodes_that_start_together_the_newest_disk_founds() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        overwrite_a_row_without_n3(&cluster, 30 * SECOND).await;
        for node in cluster.start_all(["n3", "empty", "n1"], with_disk).await.unwrap() {
            node.wait_ready(LONG).await.unwrap();
            assert_eq!(settings(&node).get(&0), Some(2), "{} was ready without the newest disk", node.node());
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_removed_row_stays_away_however_the_disks_meet() {
    for scenario in [
        durable::old_disk_joins,
        durable::old_disk_founds,
        durable::author_is_forgotten,
        durable::disks_meet_as_islands,
        durable::old_disk_hides_a_value,
        durable::only_a_disk_has_a_removed_share,
        durable::all_stop_while_islands_merge,
    ] {
        assert_eq!(scenario(1), Ok(()));
    }
}

#[test]
fn rows_of_an_author_that_is_being_forgotten_are_not_taken_for_removed() {
    for seed in sample(0..8) {
        assert_eq!(durable::disk_brings_a_row_of_a_marked_author(seed), Ok(()));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_removed_row_stays_away_after_two_disks_forgot_its_author_separately() {
    assert_eq!(durable::author_is_forgotten_twice(1), Ok(()));
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_disk_does_not_judge_rows_that_it_never_stored() {
    assert_eq!([0, 1].map(durable::island_has_lost_its_memory), [Ok(()), Ok(())]);
}

fn with_jobs(builder: Builder) -> Builder {
    with_disk_alone(builder).role_kind("job", |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    })
}

fn role_names(node: &Cluster) -> Vec<String> {
    node.roles().iter().map(|role| role.spec.name.clone()).collect()
}

async fn restart(cluster: &TestCluster, name: &str) -> Cluster {
    let node = cluster.restart(name).await.unwrap();
    cluster.assert_converged().await;
    node
}

#[test]
fn roles_that_were_changed_at_run_time_stay_so_on_a_disk_that_joins_an_older_one() {
    TestCluster::run(1, |cluster| async move {
        let [n1, _] = cluster.start_all(["n1", "n2"], with_jobs).await.unwrap();
        cluster.assert_converged().await;
        n1.add_role(RoleSpec::new("removed").kind("job")).await.unwrap();
        cluster.assert_converged().await;
        flush_and_unplug(&cluster, &["n2"]).await;
        n1.remove_role("removed").await.unwrap();
        n1.add_role(RoleSpec::new("added").kind("job")).await.unwrap();
        flush_and_unplug(&cluster, &["n1"]).await;
        assert_eq!(role_names(&restart(&cluster, "n2").await), ["removed"]);
        assert_eq!(role_names(&restart(&cluster, "n1").await), ["added"]);
        flush_and_unplug(&cluster, &["n1", "n2"]).await;
        assert_eq!(role_names(&restart(&cluster, "n1").await), ["added"]);
        assert_eq!(cluster.running("added").len(), 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn tokens_rise_across_a_stop_of_all_also_if_the_clocks_are_set_back() {
    TestCluster::run(1, |cluster| async move {
        let tokens = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&tokens);
        let gate = move |context: RoleContext| {
            seen.lock().unwrap().push(context.token());
            async move {
                context.stopped().await;
                Ok(())
            }
        };
        let setup = move |builder| with_disk(builder).role_kind("gate", gate.clone()).role(RoleSpec::new("gate"));
        cluster.start_all(NAMES, setup).await.unwrap();
        for hours in [0, 1, 48] {
            cluster.assert_converged().await;
            for name in NAMES {
                cluster.node(name).wait_durable(LONG).await.unwrap();
            }
            for name in NAMES {
                cluster.set_skew(name, Skew::behind(hours * 3_600 * SECOND));
                cluster.unplug(name);
            }
            for name in NAMES {
                cluster.restart(name).await.unwrap();
            }
        }
        cluster.assert_converged().await;
        let tokens = tokens.lock().unwrap();
        assert!(tokens.len() >= 4 && tokens.is_sorted_by(|one, next| one < next), "{tokens:?}");
    });
}

#[test]
fn a_member_without_a_disk_shares_a_durable_table() {
    TestCluster::run(1, |cluster| async move {
        let diskless = cluster.start("diskless", |builder| builder).await.unwrap();
        let plain = |node: &Cluster| node.table::<u32, unisono::Lww<u32>>("settings").unwrap();
        let n1 = start(&cluster, "n1").await;
        settings(&n1).insert(&0, &0).unwrap();
        cluster.assert_converged().await;
        plain(&diskless).insert(&1, &1).unwrap();
        cluster.assert_converged().await;
        flush_and_unplug(&cluster, &["n1"]).await;
        cluster.unplug("diskless");
        let diskless = restart(&cluster, "diskless").await;
        assert!(plain(&diskless).is_empty());
        restart(&cluster, "n1").await;
        assert_eq!([0, 1].map(|key| plain(&diskless).get(&key)), [Some(0), Some(1)]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_recording_of_a_node_with_a_disk_replays() {
    let scratch = ScratchDir::new("durable-replay");
    let recorder = RecorderConfig { file: Some(scratch.join("{node}")), ..Default::default() };
    TestCluster::run(1, |cluster| async move {
        overwrite_a_row_without_n3(&cluster, SECOND).await;
        let mut nodes = Vec::new();
        for name in ["n3", "n1"] {
            let recorder = recorder.clone();
            let node =
                cluster.start(name, move |builder| with_disk_alone(builder).recorder(recorder.clone())).await.unwrap();
            node.table::<u32, Counter>(TableConfig::new("declared early").durable()).unwrap();
            node.wait_ready(LONG).await.unwrap();
            settings(&node).remove(&0).unwrap();
            node.table::<u32, Counter>(TableConfig::new("mine").local().durable()).unwrap().add(&0, 1).unwrap();
            exercise_store_and_gauges(&node, 0);
            node.wait_durable(LONG).await.unwrap();
            nodes.push(node);
        }
        cluster.advance(10 * SECOND).await;
        for node in nodes {
            node.stop_recording().await;
        }
    });
    for file in ["n3", "n1"] {
        assert!(unisono::recorder::replay(scratch.join(file), |_| {}).unwrap().steps > 50);
    }
}

fn passages(node: &Cluster) -> Table<u8, Counter> {
    node.table(TableConfig::new("passages").durable()).unwrap()
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_removed_counter_stays_away_although_an_old_disk_has_folded_it() {
    TestCluster::run(1, |cluster| async move {
        let [_, old] = cluster.start_all(["new", "old"], |it| with_disk_alone(it).preset(Preset::Wan)).await.unwrap();
        cluster.assert_converged().await;
        passages(&old).add(&0, 7).unwrap();
        cluster.assert_converged().await;
        flush_and_unplug(&cluster, &["new", "old"]).await;
        let new = restart(&cluster, "new").await;
        assert_eq!(passages(&new).remove(&0).unwrap(), Some(7));
        passages(&new).add(&0, 30).unwrap();
        cluster.advance(LONG).await;
        flush_and_unplug(&cluster, &["new"]).await;
        let old = passages(&restart(&cluster, "old").await);
        let before = old.digest();
        cluster.advance(UNTIL_FOLDED).await;
        assert!(old.get(&0) == Some(7) && old.digest() != before, "a fold has replaced the share");
        let new = passages(&restart(&cluster, "new").await);
        assert_eq!([old.get(&0), new.get(&0)], [Some(30); 2]);
        cluster.advance(2 * UNTIL_FOLDED).await;
        flush_and_unplug(&cluster, &["new", "old"]).await;
        cluster.advance(11 * 86_400 * SECOND).await;
        let new = start(&cluster, "new").await;
        let table = passages(&new);
        cluster.advance(20 * SECOND).await;
        assert_eq!((table.get(&0), rows(&new)), (Some(30), 2), "a stop does not end the record of the removal");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn counters_are_folded_across_stops_of_all_and_never_count_twice() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder| with_disk(builder).preset(Preset::Wan);
        let mut sum = 0;
        for round in 0..8 {
            // In some rounds a disk stays off, and misses a fold.
            let names = &NAMES[..2 + round % 2];
            for name in names.iter().cycle().skip(round).take(names.len()) {
                passages(&cluster.start(name, setup).await.unwrap());
            }
            cluster.assert_converged().await;
            for name in names {
                passages(&cluster.node(name)).add(&0, 1).unwrap();
                sum += 1;
            }
            cluster.assert_converged().await;
            if round % 3 == 1 {
                cluster.advance(UNTIL_FOLDED).await;
                assert_eq!(rows(&cluster.node("n1")), 4, "one share of each node, and one fold");
            }
            assert!(names.iter().all(|name| passages(&cluster.node(name)).get(&0) == Some(sum)), "round {round}");
            flush_and_unplug(&cluster, names).await;
        }
    });
}

/// Only a replicated counter needs a record of the totals that its removal saw.
#[test]
fn the_removal_of_a_local_counter_leaves_no_record() {
    TestCluster::run(1, |cluster| async move {
        let starts = |node: &Cluster| node.table::<u8, Counter>(TableConfig::new("starts").local().durable()).unwrap();
        let node = start(&cluster, "n1").await;
        starts(&node).add(&0, 1).unwrap();
        node.leave().await.unwrap();
        let node = start(&cluster, "n1").await;
        assert_eq!(starts(&node).add(&0, 1), Ok(2));
        starts(&node).remove(&0).unwrap();
        cluster.advance(LONG).await;
        let mut tables = durable::store_of(&cluster, "n1").unsent().all_tables();
        tables.retain(|table| table.name().as_str() == "starts|counter");
        assert_eq!(Vec::from_iter(tables.iter().map(|table| table.len())), [0]);
    });
}
