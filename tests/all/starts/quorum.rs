//! Which disks a restart needs before a node is ready, what the wait says, and how it ends.

use std::time::Duration;

use unisono::doctor::{Check, Severity};
use unisono::testkit::TestCluster;
use unisono::{Cluster, Lww, Table, TableConfig};

use crate::workloads::saved::site::{DEFAULT_WAIT, NAMES, Site};
use crate::workloads::{LONG, SECOND};

/// Within this time, the members have found an unplugged one Down, and their disks know that.
const UNTIL_DOWN: Duration = Duration::from_secs(8);

fn at_site(story: impl AsyncFnOnce(&mut Site)) {
    TestCluster::run(1, |cluster| async move { story(&mut Site::new(cluster)).await });
}

fn limits(node: &Cluster) -> Table<u8, Lww<u8>> {
    node.table(TableConfig::new("limits").durable()).unwrap()
}

/// Leaves all hosts off, and starts "a", whose disk is the oldest.
async fn start_old_disk(site: &Site) -> Cluster {
    site.open(&NAMES).await;
    site.unplug(&["a"]);
    site.deposit("b").await;
    site.unplug(&["b", "c"]);
    site.host("a").start().await.unwrap()
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_old_disk_is_not_ready_alone_and_names_the_hosts_that_it_waits_for() {
    at_site(async |site| {
        let a = start_old_disk(site).await;
        let error = a.wait_ready(LONG).await.unwrap_err();
        let finding = a.doctor().await.unwrap().into_iter().find(|it| it.check == Check::DisksAwaited).unwrap();
        assert_eq!(finding.severity, Severity::Error);
        for text in [error.to_string(), finding.to_string(), a.story().to_string()] {
            for part in ["waits for the disks of b, c,", "`unisono forget NAME`", "`founding.wait_for_disks"] {
                assert!(text.contains(part), "{text}");
            }
        }
        site.start("b").await;
        a.wait_ready(SECOND).await.expect("one dead host of three blocks no restart");
        site.audit("a").await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_first_two_hosts_to_leave_wait_for_the_last_one() {
    at_site(async |site| {
        site.open(&NAMES).await;
        for (limit, name) in (0..).zip(NAMES) {
            limits(&site.cluster.node(name)).insert(&0, &limit).unwrap();
            site.deposit(name).await;
            site.cluster.node(name).leave().await.unwrap();
        }
        let a = site.start("a").await;
        site.start("b").await;
        let error = a.wait_ready(30 * SECOND).await.unwrap_err();
        assert!(error.to_string().contains("waits for the disks of c,"), "{error}");
        site.start("c").await;
        a.wait_ready(SECOND).await.unwrap();
        assert_eq!(limits(&a).get(&0), Some(2));
        site.audit("a").await;
    });
}

#[test]
fn the_survivor_of_two_hosts_restarts_alone() {
    at_site(async |site| {
        site.open(&["a", "b"]).await;
        site.unplug(&["b"]);
        site.cluster.advance(UNTIL_DOWN).await;
        for _ in 0..2 {
            site.unplug(&["a"]);
            assert!(site.start("a").await.is_ready());
        }
        site.unplug(&["a"]);
        assert!(!site.start("b").await.is_ready(), "b had not seen a Down");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_minority_restarts_within_its_partition_but_runs_no_majority_role() {
    at_site(async |site| {
        site.open(&NAMES).await;
        let _cut = site.cluster.partition(&[&["a"]]);
        site.cluster.advance(UNTIL_DOWN).await;
        site.unplug(&["a"]);
        assert!(site.start("a").await.is_ready());
        site.cluster.advance(DEFAULT_WAIT + SECOND).await;
        assert!(!site.gate_hosts().contains(&"a".to_owned()));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn forgetting_the_lost_hosts_ends_the_wait() {
    at_site(async |site| {
        let a = start_old_disk(site).await;
        a.forget(&"b".parse().unwrap()).await.unwrap();
        a.wait_ready(10 * SECOND).await.unwrap_err();
        a.forget(&"c".parse().unwrap()).await.unwrap();
        a.wait_ready(SECOND).await.unwrap();
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn replacements_with_the_same_names_end_the_wait() {
    at_site(async |site| {
        let a = start_old_disk(site).await;
        for name in ["b", "c"] {
            assert!(!a.is_ready());
            site.cluster.disk(name).wipe();
            site.start(name).await;
        }
        a.wait_ready(SECOND).await.unwrap();
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_explicit_bound_limits_the_whole_wait() {
    at_site(async |site| {
        site.founding.wait_for_disks = 20 * SECOND;
        let a = start_old_disk(site).await;
        a.wait_ready(19 * SECOND).await.unwrap_err();
        a.wait_ready(2 * SECOND).await.unwrap();
        let began = site.cluster.elapsed();
        site.deposit("a").await;
        assert!(site.cluster.elapsed() - began < SECOND, "the entities wait once more");
        let story = a.story().to_string();
        assert!(story.contains("resumes without the disks of b, c, which did not rejoin within 20s"), "{story}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn min_nodes_applies_on_top_of_the_quorum() {
    at_site(async |site| {
        site.open(&NAMES).await;
        for name in NAMES {
            site.cluster.node(name).leave().await.unwrap();
        }
        site.founding.min_nodes = 2;
        let c = site.host("c").start().await.unwrap();
        c.wait_ready(10 * SECOND).await.unwrap_err();
        site.start("a").await;
        c.wait_ready(SECOND).await.unwrap();
    });
}
