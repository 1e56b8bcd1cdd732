//! Who waits for disks and for how long, what the wait says, and how it ends.

use std::time::Duration;

use tokio::time::Instant;
use unisono::config::Settings;
use unisono::doctor::{Check, Severity};
use unisono::error::{MessageError, OperateError};
use unisono::testkit::{DiskFault, TestCluster};
use unisono::{Cluster, Lww};

use crate::workloads::jobs::{Work, holds_within, queue};
use crate::workloads::saved::site::{NAMES, Site, with_gate};
use crate::workloads::saved::{Order, ledger};
use crate::workloads::{LONG, SECOND};

fn at_site(setup: fn(Site) -> Site, story: impl AsyncFnOnce(&mut Site)) {
    TestCluster::run(1, |cluster| async move { story(&mut setup(Site::new(cluster))).await });
}

/// For how long the first call on this node takes.
async fn time_to_answer(node: &Cluster) -> Duration {
    let began = Instant::now();
    ledger(node, 1).call_within(Order::Deposit(0), 10 * LONG).await.unwrap();
    began.elapsed()
}

/// The severity and the text of the finding about the wait.
async fn finding(node: &Cluster) -> Option<(Severity, String)> {
    let finding = node.doctor().await.unwrap().into_iter().find(|it| it.check == Check::DisksAwaited)?;
    Some((finding.severity, finding.to_string()))
}

fn count_in_story(site: &Site, name: &str, words: &str) -> usize {
    site.cluster.node(name).story().to_string().matches(words).count()
}

async fn forget(node: &Cluster, name: &str) -> Result<(), OperateError> {
    node.forget(&name.parse().unwrap()).await
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_error_the_log_and_the_doctor_name_the_missing_nodes() {
    at_site(Site::patient, async |site| {
        site.open(&["a", "b", "c", "d"]).await;
        site.unplug(&["a", "b", "c", "d"]);
        for name in NAMES {
            site.start(name).await;
        }
        let web = site.caller("web").start().await.unwrap();
        let error = ledger(&web, 1).call(Order::Read).await.unwrap_err();
        assert!(matches!(&error, MessageError::AwaitsDisks { nodes, .. } if nodes.len() == 1), "{error:?}");
        let (severity, finding_text) = finding(&web).await.unwrap();
        assert_eq!(severity, Severity::Warning);
        let of_job = queue(&web).enqueue(&Work::new(1)).await.unwrap_err();
        for text in [error.to_string(), of_job.to_string(), finding_text, site.cluster.node("a").story().to_string()] {
            assert!(text.contains("the disks of d; start these nodes, or run `unisono forget NAME`"), "{text}");
        }
        // Only saved entities and jobs wait.
        assert!(web.is_ready() && site.gate_hosts().len() == 1);
        web.table::<u8, Lww<u8>>("cars").unwrap().insert(&1, &1).unwrap();
        site.start("d").await;
        assert!(time_to_answer(&web).await < SECOND);
        assert_eq!(finding(&web).await, None);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_bound_counts_from_the_last_disk_and_its_end_is_a_warning() {
    at_site(std::convert::identity, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        let a = site.start("a").await;
        site.cluster.advance(7 * SECOND).await;
        site.start("b").await;
        let waited = time_to_answer(&a).await;
        assert!((9 * SECOND..11 * SECOND).contains(&waited), "{waited:?}");
        let warning = "resumes without the disks of c, which did not rejoin within 10s";
        assert!(count_in_story(site, "a", warning) + count_in_story(site, "b", warning) > 0);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_keeps_restarting_extends_the_wait_once() {
    at_site(std::convert::identity, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        let a = site.start("a").await;
        for _ in 0..4 {
            site.start("b").await;
            site.cluster.advance(3 * SECOND).await;
            site.cluster.crash("b");
        }
        assert!(time_to_answer(&a).await < 3 * SECOND);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn only_forget_lets_a_minority_of_disks_go_on() {
    at_site(Site::with_majority, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        let a = site.start("a").await;
        site.cluster.advance(2 * LONG).await;
        let error = ledger(&a, 1).call(Order::Read).await.unwrap_err();
        assert!(error.is_safe_to_retry() && error.to_string().contains("the disks of b, c;"), "{error}");
        assert_eq!(finding(&a).await.unwrap().0, Severity::Error);
        forget(&a, "x").await.unwrap_err();
        forget(&a, "b").await.unwrap();
        ledger(&a, 1).call(Order::Read).await.unwrap_err();
        forget(&a, "c").await.unwrap();
        assert!(time_to_answer(&a).await < SECOND);
        site.unplug(&["a"]);
        assert!(time_to_answer(&site.start("a").await).await < SECOND, "the next start waits again");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_is_not_ready_forgets_a_listed_one() {
    at_site(Site::patient, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        site.founding.min_nodes = 2;
        let a = site.host("a").start().await.unwrap();
        site.cluster.advance(10 * SECOND).await;
        assert!(!a.is_ready());
        forget(&a, "x").await.unwrap_err();
        forget(&a, "c").await.unwrap();
        site.start("b").await;
        assert!(time_to_answer(&a).await < SECOND);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_node_that_left_last_waits_for_no_one() {
    at_site(
        |site| site.patient().with_majority(),
        async |site| {
            site.open(&NAMES).await;
            for name in NAMES {
                site.cluster.node(name).leave().await.unwrap();
            }
            assert!(time_to_answer(&site.start("c").await).await < SECOND);
            // The lists of the others name disks that this one has removed.
            site.start("a").await;
            site.cluster.advance(LONG).await;
            site.unplug(&["a", "c"]);
            site.start("a").await;
            assert!(time_to_answer(&site.start("c").await).await < SECOND);
        },
    );
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_disk_leaves_the_list_when_its_node_no_longer_counts() {
    at_site(
        |site| site.patient().quick_to_evict(),
        async |site| {
            site.open(&["a", "b", "c", "d", "e"]).await;
            site.unplug(&["e"]);
            site.cluster.advance(20 * SECOND).await;
            site.unplug(&["a", "b", "c", "d"]);
            for name in NAMES {
                site.start(name).await;
            }
            let error = ledger(&site.cluster.node("a"), 1).call(Order::Read).await.unwrap_err();
            assert!(error.to_string().contains("the disks of d;"), "{error}");
            time_to_answer(&site.cluster.node("a")).await;
            site.cluster.advance(20 * SECOND).await;
            site.unplug(&NAMES);
            for name in NAMES {
                site.start(name).await;
            }
            assert!(time_to_answer(&site.cluster.node("a")).await < SECOND);
        },
    );
}

#[test]
fn a_disk_is_known_under_another_name_and_address() {
    at_site(Site::patient, async |site| {
        site.open(&["a", "b"]).await;
        site.unplug(&["a", "b"]);
        site.cluster.disk("moved").put_back(&site.cluster.disk("b").copy());
        let a = site.start("a").await;
        site.start("moved").await;
        assert!(time_to_answer(&a).await < SECOND);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_empty_disk_ends_the_wait_for_its_name() {
    at_site(
        |site| site.patient().with_majority(),
        async |site| {
            site.open(&NAMES).await;
            site.unplug(&NAMES);
            site.cluster.disk("c").wipe();
            for name in NAMES {
                site.start(name).await;
            }
            assert!(time_to_answer(&site.cluster.node("a")).await < SECOND);
        },
    );
}

#[test]
fn a_detached_copy_waits_for_no_one() {
    at_site(Site::with_majority, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        let mut settings = Settings::default();
        settings.storage.detach = true;
        settings.storage.data_dir = Some("/data".into());
        let copy = site.host("a").settings(settings).start().await.unwrap();
        assert!(time_to_answer(&copy).await < SECOND);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_restart_beside_running_members_waits_for_no_one() {
    at_site(Site::patient, async |site| {
        site.open(&NAMES).await;
        let web = site.caller("web").start().await.unwrap();
        site.cluster.settle().await.unwrap();
        site.unplug(&NAMES);
        site.start("b").await;
        assert!(time_to_answer(&web).await < 10 * SECOND);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_first_node_without_a_disk_does_not_end_the_wait() {
    at_site(Site::patient, async |site| {
        site.open(&NAMES).await;
        site.unplug(&["a"]);
        site.deposit("b").await;
        site.unplug(&["b", "c"]);
        site.caller("web").start().await.unwrap();
        site.cluster.advance(LONG).await;
        site.start_and_tempt("a", LONG).await;
        site.start("b").await;
        site.start("c").await;
        site.audit("web").await;
    });
}

/// The recipe of the guide: empty nodes come first, then an old disk for longer than the bound.
#[cfg(feature = "slow-tests")]
#[test]
fn a_cluster_that_follows_the_guide_has_one_history() {
    at_site(
        |site| site.patient().with_majority(),
        async |site| {
            site.open(&NAMES).await;
            site.unplug(&["a"]);
            site.deposit("b").await;
            site.cluster.advance(SECOND).await;
            site.unplug(&["b", "c"]);
            site.cluster.disk("b").wipe();
            site.founding.join_only = true;
            for builder in [site.host("b"), site.host("new"), site.caller("web")] {
                builder.start().await.unwrap();
            }
            site.founding.join_only = false;
            site.begin_deposit("b");
            site.cluster.advance(LONG).await;
            site.start_and_tempt("a", 4 * LONG).await;
            site.begin_deposit("web");
            site.cluster.advance(2 * LONG).await;
            assert_eq!(site.gate_hosts(), [""; 0]);
            site.start("c").await;
            site.audit("web").await;
        },
    );
}

#[cfg(feature = "slow-tests")]
#[test]
fn dead_nodes_that_only_call_count_towards_a_majority() {
    at_site(Site::with_majority, async |site| {
        let web = ["web1", "web2", "web3"];
        site.open(&NAMES).await;
        for name in web {
            site.caller(name).start().await.unwrap();
        }
        site.cluster.settle().await.unwrap();
        site.unplug(&web);
        site.cluster.advance(10 * SECOND).await;
        let a = site.cluster.node("a");
        ledger(&a, 1).call(Order::Deposit(1)).await.unwrap_err();
        forget(&a, "web1").await.unwrap();
        assert!(time_to_answer(&a).await < SECOND);
    });
}

#[test]
fn the_disk_of_a_minority_does_not_stop_a_running_majority_of_members() {
    at_site(std::convert::identity, async |site| {
        site.open(&["a"]).await;
        for name in ["b", "c"] {
            with_gate(site.caller(name)).start().await.unwrap();
        }
        site.cluster.settle().await.unwrap();
        site.unplug(&["a"]);
        assert!(holds_within(LONG, || site.gate_hosts().len() == 1).await);
    });
}

#[test]
fn a_stuck_disk_holds_up_a_joiner_briefly_and_a_failed_one_not_at_all() {
    for (fault, limit, warnings) in [(DiskFault::Stuck, 2 * SECOND, 1), (DiskFault::Full, SECOND / 2, 0)] {
        at_site(Site::patient, async |site| {
            site.caller("a").data_dir("/data").start().await.unwrap();
            site.cluster.advance(2 * SECOND).await;
            site.cluster.disk("a").set_fault(fault);
            assert!(time_to_answer(&site.start("b").await).await < limit);
            assert_eq!(count_in_story(site, "a", "has not recorded a new member within 1s"), warnings);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_rolling_restart_keeps_the_majority_while_a_disk_is_missing() {
    at_site(Site::with_majority, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        site.start("a").await;
        time_to_answer(&site.start("b").await).await;
        for name in ["a", "b", "a"] {
            site.cluster.node(name).leave().await.unwrap();
            site.cluster.advance(5 * SECOND).await;
            assert!(time_to_answer(&site.start(name).await).await < SECOND);
        }
        site.open(&["d"]).await;
        site.cluster.node("a").leave().await.unwrap();
        assert!(time_to_answer(&site.cluster.node("d")).await < SECOND);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_eviction_of_a_node_that_waited_does_not_end_the_wait() {
    at_site(
        |site| site.patient().quick_to_evict(),
        async |site| {
            site.open(&NAMES).await;
            site.unplug(&NAMES);
            let a = site.start("a").await;
            site.start("b").await;
            site.cluster.advance(SECOND).await;
            site.unplug(&["b"]);
            site.cluster.advance(30 * SECOND).await;
            let error = ledger(&a, 1).call(Order::Read).await.unwrap_err();
            assert!(error.to_string().contains("the disks of c;"), "{error}");
        },
    );
}

#[test]
fn two_members_with_copies_of_one_directory_come_to_rest() {
    at_site(std::convert::identity, async |site| {
        site.open(&["a"]).await;
        site.cluster.disk("copy").put_back(&site.cluster.disk("a").copy());
        site.host("copy").start().await.unwrap();
        let apart = site.cluster.partition(&[&["copy"]]);
        site.cluster.advance(5 * SECOND).await;
        apart.heal();
        site.cluster.settle_within(10 * SECOND).await.unwrap();
        assert_eq!(site.cluster.node("a").active_nodes().len(), 2);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_running_minority_regains_its_majority_by_a_new_node() {
    at_site(
        |site| site.with_majority().quick_to_evict(),
        async |site| {
            site.open(&["a", "b"]).await;
            site.unplug(&["b"]);
            site.cluster.advance(5 * LONG).await;
            assert_eq!(finding(&site.cluster.node("a")).await, None);
            assert!(time_to_answer(&site.start("d").await).await < SECOND);
        },
    );
}
