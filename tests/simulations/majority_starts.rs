//! Starts that must neither cost a majority nor make a second one.

use unisono::doctor::Check;
use unisono::error::MessageError;
use unisono::member::Member;
use unisono::testkit::{DiskFault, NetworkRule, TestCluster};
use unisono::{Builder, Cluster, Lww};

use crate::web_nodes::{finding, join, leave_in_turn, non_voter, refusal, with_one_history};
use crate::workloads::saved::site::{NAMES, Site};
use crate::workloads::saved::{Order, kept_deposits, ledger, read};
use crate::workloads::steady_writes::SteadyWrites;
use crate::workloads::{LONG, SECOND};

pub(crate) async fn voters(site: &Site, name: &str) -> usize {
    site.cluster.node(name).explain("gate").await.unwrap().roster
}

async fn crash_during_initial_sync(site: &Site, name: &str, is_voter: bool) {
    site.cluster.node("a").table::<u32, Lww<String>>("rows").unwrap().insert(&0, &"x".repeat(50_000)).unwrap();
    site.cluster.advance(SECOND).await;
    let builder = if is_voter { site.caller(name) } else { non_voter(site, name) };
    let node = builder.start().await.unwrap();
    let _slow = site.cluster.network().add(NetworkRule::slow_streams(5_000).to(&[site.cluster.index(name)]));
    site.cluster.advance(2 * SECOND).await;
    assert!(!node.is_ready());
    site.cluster.crash(name);
}

pub(crate) async fn start_with_volume_of(site: &Site, former: &str, name: &str) -> Cluster {
    site.cluster.disk(name).put_back(&site.cluster.disk(former).copy());
    site.host(name).start().await.unwrap()
}

#[test]
fn a_non_voter_that_dies_during_its_initial_sync_does_not_count_and_a_voter_does() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        for name in ["w1", "w2", "w3"] {
            crash_during_initial_sync(site, name, false).await;
        }
        join(site, non_voter(site, "w4")).await;
        site.cluster.advance(10 * SECOND).await;
        site.deposit("w4").await;
        assert_eq!((voters(site, "a").await, site.gate_hosts().len()), (3, 1));
        crash_during_initial_sync(site, "d", true).await;
        assert_eq!(voters(site, "a").await, 4);
        site.audit("a").await;
    });
}

#[test]
fn calls_go_on_while_six_non_voters_copy_fifty_megabytes() {
    TestCluster::run(1, |cluster| async move {
        let site = Site::new(cluster).with_majority();
        site.open(&NAMES).await;
        let host = site.cluster.node("a");
        let rows = host.table::<u32, Lww<String>>("rows").unwrap();
        for key in 0..1_000 {
            rows.insert(&key, &"x".repeat(50_000)).unwrap();
        }
        site.cluster.settle().await.unwrap();
        let mut joining = Vec::new();
        for name in ["w1", "w2", "w3", "w4", "w5", "w6"] {
            let node = non_voter(&site, name).start().await.unwrap();
            let link = NetworkRule::slow_streams(5_000_000).to(&[site.cluster.index(name)]);
            joining.push((node, site.cluster.network().add(link)));
        }
        let mut calls = 0;
        while !joining.iter().all(|(node, _)| node.is_ready()) {
            ledger(&host, 1).call_within(Order::Deposit(calls), SECOND).await.unwrap();
            assert_eq!(site.gate_hosts().len(), 1);
            site.cluster.advance(SECOND / 5).await;
            calls += 1;
            assert!(calls < 1_000, "the web nodes do not join");
        }
        assert!(calls >= 45, "{calls}");
    });
}

#[test]
fn containers_return_with_their_volumes_under_new_names() {
    for is_silent in [false, true] {
        with_one_history(async |site| {
            site.open(&NAMES).await;
            let web = join(site, non_voter(site, "web")).await;
            let writes = SteadyWrites::start(&site.cluster, SECOND / 25, &[web]);
            for (former, name) in NAMES.into_iter().zip(["x", "y", "z"]) {
                if is_silent {
                    site.cluster.unplug(former);
                } else {
                    site.cluster.crash(former);
                }
                site.begin_deposit("web");
                start_with_volume_of(site, former, name).await;
                site.cluster.advance(6 * SECOND).await;
            }
            assert_eq!((voters(site, "web").await, site.gate_hosts().len()), (3, 1));
            drop(writes);
            site.audit("x").await;
            // The disks are still listed, under their new names.
            site.unplug(&["x", "y", "z", "web"]);
            assert!(refusal(&site.start("x").await).await.to_string().contains("the disks of y, z; start"));
        });
    }
}

#[test]
fn a_copied_volume_gives_a_minority_no_majority() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let _first = site.cluster.partition(&[&["a", "b"], &["c"]]);
        site.cluster.advance(10 * SECOND).await;
        let copy = start_with_volume_of(site, "a", "copy").await;
        let _second = site.cluster.partition(&[&["a", "b"], &["c", "copy"]]);
        site.cluster.advance(LONG).await;
        assert_eq!((copy.active_nodes().len(), voters(site, "c").await), (2, 4));
        assert!(matches!(&site.gate_hosts()[..], [host] if host == "a" || host == "b"));
        refusal(&copy).await;
    });
}

#[test]
fn a_non_voter_names_the_disk_for_which_the_hosts_wait() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let web = join(site, non_voter(site, "web")).await;
        site.unplug(&NAMES);
        tokio::join!(site.start("a"), site.start("b"));
        site.cluster.advance(20 * SECOND).await;
        let error = refusal(&web).await;
        assert!(
            matches!(&error, MessageError::AwaitsDisks { nodes, .. } if *nodes == ["c".parse().unwrap()]),
            "{error}"
        );
        assert!(finding(&web, Check::DisksAwaited).await.contains("the disks of c"));
        site.cluster.advance(site.founding.wait_for_disks).await;
        site.deposit("web").await;
        assert_eq!(finding(&web, Check::DisksAwaited).await, "");
    });
}

/// Seed 52840128 of the trials with web nodes. The sole voter cannot know of the save, and may go on alone.
#[test]
fn a_save_that_a_stuck_disk_has_missed_is_kept_if_a_split_begins_during_the_restart() {
    with_one_history(async |site| {
        site.open(&["a", "b"]).await;
        let web = join(site, non_voter(site, "web")).await;
        leave_in_turn(site, &["b"]).await;
        ledger(&web, 1).call(Order::Deposit(1)).await.unwrap();
        site.cluster.disk("a").set_fault(DiskFault::Stuck);
        assert!(!ledger(&web, 1).call(Order::Deposit(2)).await.unwrap_err().is_safe_to_retry());
        site.unplug(&["a"]);
        site.cluster.advance(LONG).await;
        join(site, site.host("b")).await;
        site.unplug(&["web"]);
        site.cluster.disk("a").repair();
        let a = site.host("a").start().await.unwrap();
        let split = site.cluster.partition(&[&["a"], &["b"]]);
        a.wait_ready(LONG).await.unwrap();
        ledger(&a, 1).call_within(Order::Deposit(3), LONG).await.unwrap();
        refusal(&site.cluster.node("b")).await;
        split.heal();
        site.cluster.settle().await.unwrap();
        assert_eq!(read(&a, 1).await, [1, 3]);
        assert_eq!(kept_deposits(&a, 1), [1, 2].into());
    });
}

/// Seed 81002617 of the trials with web nodes. As above, but the caller still waits, and repeats its call.
#[test]
fn a_repeated_call_counts_once_if_only_a_partitioned_non_voter_has_its_first_save() {
    with_one_history(async |site| {
        site.open(&["a"]).await;
        let web = join(site, non_voter(site, "web")).await;
        let account = ledger(&web, 1);
        account.call(Order::Deposit(1)).await.unwrap();
        site.cluster.disk("a").set_fault(DiskFault::Stuck);
        let restart = async {
            site.cluster.advance(SECOND / 10).await;
            site.unplug(&["a"]);
            site.cluster.disk("a").repair();
            let partition = site.cluster.partition(&[&["a"], &["web"]]);
            let a = site.host("a").start().await.unwrap();
            ledger(&a, 1).call_within(Order::Deposit(3), LONG).await.unwrap();
            partition.heal();
        };
        let (answer, ()) = tokio::join!(account.call_within(Order::Deposit(2), LONG), restart);
        answer.unwrap();
        site.cluster.settle().await.unwrap();
        assert_eq!(read(&web, 1).await, [1, 3, 2]);
        assert_eq!(kept_deposits(&web, 1), [1, 2].into());
    });
}

/// Seeds 71000035 and 73000541 of the trials with web nodes. An evicted disk is an added node, and nothing that `c` can
/// see tells this partition from the loss of `a` and `b`. After a restart, each side's disks still say the same.
#[test]
fn two_disks_that_return_beside_a_minority_make_a_second_majority_only_after_their_eviction() {
    const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];
    for (evict_after, majorities) in [(60 * LONG, 1), (20 * SECOND, 2)] {
        with_one_history(async |site| {
            site.founding.wait_for_disks = 10 * SECOND;
            site.timing.evict_after = Some(evict_after);
            site.open(&FIVE).await;
            site.unplug(&FIVE);
            tokio::join!(site.start("a"), site.start("b"), site.start("c"));
            site.cluster.advance(LONG).await;
            let partition = site.cluster.partition(&[&["a", "b"], &["c", "d", "e"]]);
            tokio::join!(site.start("d"), site.start("e"));
            site.cluster.advance(LONG).await;
            assert_eq!(site.gate_hosts().len(), majorities);
            site.unplug(&FIVE);
            for name in FIVE {
                site.start(name).await;
            }
            site.cluster.advance(LONG).await;
            assert_eq!(site.gate_hosts().len(), majorities);
            partition.heal();
            site.cluster.advance(LONG).await;
            assert_eq!(site.gate_hosts().len(), 1);
        });
    }
}

/// Seed 78002498 of the trials with web nodes. A member's declaration overtakes its row of features.
#[test]
fn a_lost_row_of_features_does_not_end_the_wait_for_disks() {
    for is_voter in [false, true] {
        with_one_history(async |site| {
            site.open(&NAMES).await;
            join(site, non_voter(site, "web")).await;
            leave_in_turn(site, &["a", "b"]).await;
            site.cluster.advance(LONG).await;
            leave_in_turn(site, &["c"]).await;
            let a = join(site, site.host("a")).await;
            let _loss = site.cluster.network().add(NetworkRule::loss(0.2));
            for number in 0..20 {
                let name = format!("brief{number}");
                join_and_leave(if is_voter { site.host(&name) } else { non_voter(site, &name) }).await;
                site.cluster.advance(2 * SECOND).await;
                assert_eq!(site.gate_hosts(), [""; 0]);
            }
            assert!(refusal(&a).await.to_string().contains("the disks of c"));
        });
    }
}

#[test]
fn a_lost_row_of_features_gives_no_vote_to_non_voters() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let web = join(site, non_voter(site, "web")).await;
        site.cluster.settle().await.unwrap();
        let _loss = site.cluster.network().add(NetworkRule::loss(0.2));
        let rollout = async {
            for number in 0..40 {
                join_and_leave(non_voter(site, &format!("brief{number}"))).await;
            }
        };
        let votes = |member: &Member| member.replica == web.replica() && !member.non_voting;
        tokio::select! {
            biased;
            status = web.wait_until(|status| status.members.iter().any(votes), 100 * LONG) => panic!("{status:?}"),
            () = rollout => {}
        }
    });
}

/// The leave writes the member row again, in another datagram than the features.
async fn join_and_leave(builder: Builder) {
    let node = builder.start().await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    node.leave().await.unwrap();
}
