//! Hosts that boot with wrong clocks, and get the right time later. Each scenario panics if a row or the time is wrong.

use std::io::Cursor;
use std::time::Duration;

use unisono::doctor::Check;
#[cfg(feature = "sabotage")]
use unisono::internal::sabotage::{Rule, break_rules};
use unisono::testkit::{Skew, TestCluster};
use unisono::timer::Every;
use unisono::{Builder, Cluster, Lww, RoleContext, RoleSpec, Table, TableConfig};

use super::backups::export;
use super::durable::{flush_and_unplug, impatient, settings, start, with_disk};
use super::folds::checked;
use super::{LONG, SECOND};

pub const HOUR: Duration = Duration::from_secs(3_600);
pub const DAY: Duration = Duration::from_secs(86_400);

/// Within this time, a cluster follows the clocks of its members.
pub const UNTIL_CORRECTED: Duration = Duration::from_secs(45);

/// The true time of a simulation, since 1970.
fn true_time(cluster: &TestCluster) -> Duration {
    Duration::from_secs(1_800_000_000) + cluster.elapsed()
}

/// The clock of a host without a battery that has just booted.
pub fn unset_clock(cluster: &TestCluster) -> Skew {
    Skew::behind(true_time(cluster) - 20 * SECOND)
}

pub fn time_error(cluster: &TestCluster, node: &Cluster) -> Duration {
    Duration::from_millis(node.now().as_millis()).abs_diff(true_time(cluster))
}

#[track_caller]
pub fn assert_time_is_right(cluster: &TestCluster, node: &Cluster) {
    assert!(time_error(cluster, node) < 2 * SECOND, "the time is wrong at {}: {}", node.node(), node.now());
}

#[track_caller]
pub fn assert_ttl(table: &Table<u32, Lww<u32>>, key: u32, ttl: Duration) {
    let left = table.expires_in(&key);
    assert!(left.is_some_and(|left| left.abs_diff(ttl) < 3 * LONG), "the ttl is wrong: {left:?} instead of {ttl:?}");
}

pub async fn has_time_finding(node: &Cluster) -> bool {
    node.doctor().await.unwrap().iter().any(|finding| finding.check == Check::ClusterTime)
}

fn last_slot(node: &Cluster) -> Table<u32, Lww<u64>> {
    node.table("last slot").unwrap()
}

fn with_timer(builder: Builder) -> Builder {
    let ticker = |context: RoleContext| async move {
        let mut ticks = context.ticks("tick", Every::new(2 * SECOND))?;
        while let Some(tick) = ticks.next().await {
            last_slot(context.cluster()).insert(&0, &tick.slot().as_millis())?;
            tick.done()?;
        }
        Ok(())
    };
    with_disk(builder).role_kind("ticker", ticker).role(RoleSpec::new("ticker"))
}

#[track_caller]
fn assert_timer_ticks(cluster: &TestCluster, node: &Cluster) {
    let slot = Duration::from_millis(last_slot(node).get(&0).unwrap_or(0));
    assert!(slot.abs_diff(true_time(cluster)) < 4 * SECOND, "the timer is silent or early: {slot:?}");
}

/// The founder boots in 1970 and is corrected, with an odd seed after the others have joined. Then all restart.
pub fn founder_boots_in_1970(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        cluster.set_skew("n1", unset_clock(&cluster));
        let n1 = start(&cluster, "n1").await;
        settings(&n1).insert_many((1..1_000).map(|key| (key, key))).unwrap();
        settings(&n1).insert_for(&0, &0, DAY).unwrap();
        if cluster.seed() % 2 == 0 {
            cluster.set_skew("n1", Skew::default());
        }
        cluster.start_all(["n2", "n3"], with_disk).await.unwrap();
        cluster.assert_converged().await;
        cluster.set_skew("n1", Skew::default());
        cluster.advance(if cluster.seed() % 4 == 3 { SECOND } else { UNTIL_CORRECTED }).await;
        flush_and_unplug(&cluster, &["n1", "n2", "n3"]).await;
        let nodes = cluster.start_all(["n1", "n2", "n3"], with_disk).await.unwrap();
        cluster.assert_converged().await;
        for node in nodes {
            assert_ttl(&settings(&node), 0, DAY);
            assert_eq!(settings(&node).len(), 1_000);
            assert_time_is_right(&cluster, &node);
        }
    })
}

/// A lone device boots in 1970 each time, and gets the time only in its first run.
pub fn device_without_a_battery(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let tables = |node: &Cluster| [settings(node), node.table(TableConfig::new("own").local().durable()).unwrap()];
        cluster.set_skew("n1", unset_clock(&cluster));
        let node = start(&cluster, "n1").await;
        for table in tables(&node) {
            table.insert_for(&0, &0, DAY).unwrap();
        }
        cluster.set_skew("n1", Skew::default());
        for table in tables(&node) {
            table.insert_for(&1, &1, 30 * DAY).unwrap();
        }
        cluster.advance(2 * SECOND).await;
        assert_time_is_right(&cluster, &node);
        for skew in [Skew::default(), unset_clock(&cluster), Skew::behind(9 * DAY), Skew::default()] {
            for table in tables(&cluster.node("n1")) {
                table.update(&0, |value| value).unwrap();
                table.insert_for(&2, &2, 4 * SECOND).unwrap();
            }
            flush_and_unplug(&cluster, &["n1"]).await;
            cluster.set_skew("n1", skew);
            let node = start(&cluster, "n1").await;
            assert_eq!(tables(&node).map(|table| table.len()), [3; 2], "the ttl is wrong");
            cluster.advance(5 * SECOND).await;
            for table in tables(&node) {
                assert_ttl(&table, 0, DAY);
                assert_ttl(&table, 1, 30 * DAY);
                assert_eq!(table.get(&2), None, "the ttl is wrong");
            }
        }
    })
}

/// One node runs alone with its clock nine days ahead. Then it joins the others, or with an odd seed they join it.
pub fn one_boot_nine_days_ahead(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let setup = |builder| with_timer(builder).founding(impatient());
        let [right, _] = cluster.start_all(["right", "wrong"], setup).await.unwrap();
        cluster.assert_converged().await;
        settings(&right).insert_for(&0, &0, DAY).unwrap();
        cluster.advance(SECOND).await;
        flush_and_unplug(&cluster, &["right", "wrong"]).await;
        cluster.set_skew("wrong", Skew::ahead(9 * DAY));
        let wrong = cluster.restart("wrong").await.unwrap();
        cluster.advance(10 * SECOND).await;
        settings(&wrong).insert(&1, &0).unwrap();
        flush_and_unplug(&cluster, &["wrong"]).await;
        cluster.set_skew("wrong", Skew::default());
        for name in if cluster.seed() % 2 == 0 { ["right", "wrong"] } else { ["wrong", "right"] } {
            cluster.restart(name).await.unwrap().wait_ready(LONG).await.unwrap();
        }
        cluster.advance(10 * SECOND).await;
        let nodes = ["wrong", "right"].map(|name| cluster.node(name));
        let split = cluster.partition(&[&["right"], &["wrong"]]);
        // Many writes, so that stamps that only count up cannot give the right result by chance.
        for _ in 0..100 {
            settings(&nodes[0]).insert(&1, &1).unwrap();
        }
        cluster.advance(SECOND / 2).await;
        settings(&nodes[1]).insert(&1, &2).unwrap();
        split.heal();
        cluster.advance(10 * SECOND).await;
        for node in nodes {
            assert_eq!(settings(&node).get(&1), Some(2), "the earlier write wins");
            assert_ttl(&settings(&node), 0, DAY);
            assert_time_is_right(&cluster, &node);
            assert_timer_ticks(&cluster, &node);
        }
    })
}

/// The founder's clock is an hour ahead, or with an odd seed behind. Three right clocks join, and it leaves.
pub fn founder_is_an_hour_off(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        cluster.set_skew("founder", if cluster.seed() % 2 == 0 { Skew::ahead(HOUR) } else { Skew::behind(HOUR) });
        let founder = cluster.start("founder", with_timer).await.unwrap();
        founder.wait_ready(LONG).await.unwrap();
        settings(&founder).insert_for(&0, &0, HOUR / 2).unwrap();
        let nodes = cluster.start_all(["n1", "n2", "n3"], with_timer).await.unwrap();
        cluster.advance(5 * SECOND).await;
        founder.leave().await.unwrap();
        let was_found = has_time_finding(&nodes[0]).await;
        cluster.advance(UNTIL_CORRECTED).await;
        for node in &nodes {
            assert_time_is_right(&cluster, node);
            assert_ttl(&settings(node), 0, HOUR / 2);
            assert_timer_ticks(&cluster, node);
        }
        let has_rewound = nodes.iter().any(|node| node.story().to_string().contains("may repeat its ticks"));
        assert_eq!(has_rewound, cluster.seed() % 2 == 0, "only a step back repeats slots");
        assert!(was_found && !has_time_finding(&nodes[0]).await);
    })
}

/// A node with a wrong clock is cut off from two others.
pub fn wrong_clock_is_cut_off(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let nodes = cluster.start_all(["n1", "n2", "wrong"], with_disk).await.unwrap();
        cluster.assert_converged().await;
        let _split = cluster.partition(&[&["wrong"]]);
        cluster.set_skew("wrong", Skew::ahead(DAY));
        cluster.advance(LONG).await;
        for node in &nodes {
            assert_time_is_right(&cluster, node);
        }
    })
}

/// A node founds a cluster with a clock that is a day behind, or with an odd seed ahead, and then meets a larger one.
pub fn island_has_another_time(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        cluster.set_skew("wrong", if cluster.seed() % 2 == 0 { Skew::behind(DAY) } else { Skew::ahead(DAY) });
        let nodes = cluster.start_all(["n1", "n2", "wrong"], with_disk).await.unwrap();
        let split = cluster.partition(&[&["wrong"]]);
        for (key, node) in (0..).zip(&nodes) {
            node.wait_ready(LONG).await.unwrap();
            settings(node).insert_for(&key, &0, HOUR).unwrap();
        }
        split.heal();
        cluster.advance(LONG).await;
        for node in &nodes {
            for key in 0..3 {
                assert_ttl(&settings(node), key, HOUR);
            }
            assert_time_is_right(&cluster, node);
        }
    })
}

/// Nodes without a clock found a cluster, which then meets one node with the right time. With an odd seed they are two.
pub fn island_has_no_time(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        let unset = &["unset-1", "unset-2"][..if cluster.seed() % 2 == 0 { 1 } else { 2 }];
        for name in unset {
            cluster.set_skew(name, unset_clock(&cluster));
        }
        let mut nodes = Vec::new();
        for name in unset.iter().chain(&["right"]) {
            nodes.push(cluster.start(name, with_disk).await.unwrap());
        }
        let split = cluster.partition(&[&["right"]]);
        for (key, node) in (0..).zip(&nodes) {
            node.wait_ready(LONG).await.unwrap();
            settings(node).insert_for(&key, &0, HOUR).unwrap();
        }
        assert!(time_error(&cluster, &nodes[0]) > DAY);
        split.heal();
        cluster.advance(LONG).await;
        for node in &nodes {
            assert_time_is_right(&cluster, node);
            for (key, _) in (0..).zip(&nodes) {
                assert_ttl(&settings(node), key, HOUR);
            }
        }
    })
}

/// After a boot without a clock, release 0.1.1 stored rows with set stamps and expiries in 1970. The seed decides how
/// such a disk is opened: with the right time, without a clock, or beside a node that founds the cluster.
#[cfg(feature = "sabotage")]
pub fn disk_has_unset_expiries(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        settings(&start(&cluster, "n1").await).insert(&1, &1).unwrap();
        flush_and_unplug(&cluster, &["n1"]).await;
        cluster.set_skew("n1", unset_clock(&cluster));
        let old_release = break_rules(&[Rule::BootClockDecides, Rule::StampsStayAhead, Rule::TimeNeverCorrected]);
        settings(&start(&cluster, "n1").await).insert_for(&0, &0, DAY).unwrap();
        flush_and_unplug(&cluster, &["n1"]).await;
        drop(old_release);
        cluster.advance(2 * DAY).await;
        cluster.set_skew("n1", if cluster.seed() % 3 == 1 { unset_clock(&cluster) } else { Skew::default() });
        if cluster.seed() % 3 == 2 {
            start(&cluster, "n2").await;
        }
        for _ in 0..2 {
            let node = start(&cluster, "n1").await;
            cluster.advance(5 * SECOND).await;
            assert_ttl(&settings(&node), 0, DAY);
            flush_and_unplug(&cluster, &["n1"]).await;
        }
    })
}

/// A cluster without a clock exports for one with the right time, or with an odd seed the other way round. Seeds take
/// turns in pairs to restore and to import.
pub fn backup_meets_an_unset_clock(seed: u64) -> Result<(), String> {
    checked(seed, |cluster| async move {
        cluster.set_skew(if cluster.seed() % 2 == 0 { "source" } else { "target" }, unset_clock(&cluster));
        let source = start(&cluster, "source").await;
        settings(&source).insert_for(&0, &0, DAY).unwrap();
        let backup = Cursor::new(export(&source).await);
        source.leave().await.unwrap();
        let target = start(&cluster, "target").await;
        if cluster.seed() % 4 < 2 {
            target.restore(backup, &[]).await.unwrap();
        } else {
            target.import(backup).await.unwrap();
        }
        cluster.set_skew("target", Skew::default());
        cluster.advance(5 * SECOND).await;
        assert_time_is_right(&cluster, &target);
        assert_ttl(&settings(&target), 0, DAY);
    })
}
