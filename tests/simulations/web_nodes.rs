//! Nodes without a disk beside hosts that must have one history.

use unisono::doctor::Check;
use unisono::error::MessageError;
use unisono::job::QueueSpec;
use unisono::role::{Obstacle, PartitionPolicy};
use unisono::testkit::{DiskFault, NetworkRule, NodeOptions, TestCluster};
use unisono::{Builder, Cluster};

use crate::workloads::jobs::{Work, holds_within, queue, queue_spec, runs, successes, with_queue};
use crate::workloads::saved::rules::Bank;
use crate::workloads::saved::site::{NAMES, Site, with_gate};
use crate::workloads::saved::{Ledger, Order, kept_deposits, ledger, read, spec};
use crate::workloads::{LONG, SECOND};

pub(crate) fn with_one_history(story: impl AsyncFn(&mut Site) + Copy) {
    for seed in 0..3 {
        TestCluster::run(seed, |cluster| async move { story(&mut Site::new(cluster).patient().with_majority()).await });
    }
}

pub(crate) fn non_voter(site: &Site, name: &str) -> Builder {
    let mut founding = site.founding.clone();
    founding.non_voting = true;
    with_gate(site.caller(name).founding(founding).saved_entity::<Ledger>(site.spec.clone()))
}

pub(crate) async fn join(site: &Site, builder: Builder) -> Cluster {
    let node = builder.start().await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    site.cluster.advance(SECOND).await;
    node
}

pub(crate) async fn leave_in_turn(site: &Site, names: &[&str]) {
    for name in names {
        site.cluster.node(name).leave().await.unwrap();
        site.cluster.advance(2 * SECOND).await;
    }
}

pub(crate) async fn finding(node: &Cluster, check: Check) -> String {
    let findings = node.doctor().await.unwrap();
    findings.iter().find(|finding| finding.check == check).map(ToString::to_string).unwrap_or_default()
}

pub(crate) async fn refusal(node: &Cluster) -> MessageError {
    ledger(node, 1).call(Order::Deposit(0)).await.unwrap_err()
}

#[test]
fn the_end_of_the_last_voter_is_a_stop_of_all() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let web = join(site, non_voter(site, "web")).await;
        leave_in_turn(site, &["c", "b", "a"]).await;
        site.start("b").await;
        assert!(refusal(&web).await.to_string().contains("the disks of a; start"));
        // The roster still knows the former processes when the web node has gone.
        leave_in_turn(site, &["web"]).await;
        let c = site.start("c").await;
        assert!(refusal(&c).await.to_string().contains("the disks of a; start"));
        leave_in_turn(site, &["c", "b"]).await;
        for name in NAMES {
            site.start(name).await;
            site.deposit(name).await;
        }
        site.audit("a").await;
    });
}

#[test]
fn a_last_voter_that_has_just_died_does_not_end_the_wait() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let web = join(site, non_voter(site, "web")).await;
        leave_in_turn(site, &["c", "b"]).await;
        site.unplug(&["a"]);
        tokio::join!(site.start("b"), site.start("c"));
        site.cluster.advance(20 * SECOND).await;
        assert!(refusal(&web).await.to_string().contains("the disks of a; start"));
        site.start("a").await;
        site.deposit("web").await;
        site.audit("a").await;
    });
}

#[test]
fn a_voter_that_has_just_died_extends_the_wait_when_it_returns() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let web = join(site, non_voter(site, "web")).await;
        site.unplug(&NAMES);
        site.start("a").await;
        site.cluster.advance(site.founding.wait_for_disks + LONG).await;
        site.start("b").await;
        site.cluster.advance(20 * SECOND).await;
        refusal(&web).await;
        site.start("c").await;
        site.deposit("web").await;
        site.audit("a").await;
    });
}

#[test]
fn a_missing_disk_counts_until_the_new_majority_has_lasted_for_the_time_of_an_eviction() {
    TestCluster::run(1, |cluster| async move {
        let mut site = Site::new(cluster).with_majority();
        site.timing.evict_after = Some(LONG);
        site.open(&NAMES).await;
        let web = join(&site, non_voter(&site, "web")).await;
        site.unplug(&NAMES);
        site.cluster.advance(40 * SECOND).await;
        tokio::join!(site.start("a"), site.start("b"));
        for voters in [3, 2] {
            site.cluster.advance(40 * SECOND).await;
            assert_eq!(web.explain("gate").await.unwrap().roster, voters);
        }
    });
}

/// The voter returns with the same disk in both cases. To drop the unanswered save would also drop the answered one.
#[test]
fn a_save_that_only_a_non_voter_holds_is_kept_after_a_stuck_disk_and_after_an_old_snapshot() {
    for is_stuck in [true, false] {
        with_one_history(async |site| {
            site.open(&["a"]).await;
            let web = join(site, non_voter(site, "web")).await;
            ledger(&web, 1).call(Order::Deposit(1)).await.unwrap();
            let disk = site.cluster.disk("a");
            let snapshot = disk.copy();
            if is_stuck {
                disk.set_fault(DiskFault::Stuck);
            }
            assert_eq!(ledger(&web, 1).call(Order::Deposit(2)).await.is_err(), is_stuck);
            site.unplug(&["a"]);
            disk.repair();
            disk.put_back(&snapshot);
            let a = site.host("a").start().await.unwrap();
            let split = site.cluster.partition(&[&["a"], &["web"]]);
            a.wait_ready(LONG).await.unwrap();
            ledger(&a, 1).call_within(Order::Deposit(3), LONG).await.unwrap();
            split.heal();
            site.cluster.settle().await.unwrap();
            assert_eq!(read(&a, 1).await, [1, 3]);
            assert_eq!(kept_deposits(&a, 1), [1, 2].into());
        });
    }
}

#[test]
fn a_majority_that_has_split_unnoticed_gives_up_no_missing_disk() {
    TestCluster::run(1, |cluster| async move {
        let site = Site::new(cluster).with_majority().quick_to_evict();
        let names = ["a", "b", "c", "d", "e"];
        site.open(&names).await;
        join(&site, non_voter(&site, "web")).await;
        site.unplug(&names);
        site.cluster.advance(5 * SECOND).await;
        tokio::join!(site.start("a"), site.start("b"), site.start("c"));
        site.cluster.advance(10 * SECOND - SECOND / 10).await;
        let _split = site.cluster.partition(&[&["a", "b"]]);
        site.cluster.advance(5 * SECOND).await;
        assert_eq!(site.cluster.node("a").explain("gate").await.unwrap().roster, 5);
        assert!(site.gate_hosts().is_empty());
    });
}

#[test]
fn one_host_and_two_non_voters_are_no_majority() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let web = join(site, non_voter(site, "web-1")).await;
        join(site, non_voter(site, "web-2")).await;
        site.cluster.advance(LONG).await;
        let host = site.cluster.running("entity:ledger/0")[0].to_string();
        let others: Vec<_> = NAMES.into_iter().filter(|name| *name != host).collect();
        site.deposit("web-1").await;
        site.cluster.advance(SECOND).await;
        site.unplug(&others);
        // The host still runs the shard, and one guarded reply would be enough.
        refusal(&web).await;
        site.cluster.advance(10 * SECOND).await;
        assert!(matches!(refusal(&web).await, MessageError::NoMajority { nodes, .. } if nodes.len() == 2));
        assert!(site.gate_hosts().is_empty());
        site.unplug(&[&host, "web-1", "web-2"]);
        for name in &others {
            site.start(name).await;
        }
        site.cluster.advance(5 * LONG).await;
        site.deposit(others[0]).await;
        site.audit(others[0]).await;
    });
}

#[test]
fn a_witness_that_leaves_hands_over_what_it_has_confirmed() {
    for seed in 0..8 {
        TestCluster::run(seed, |cluster| async move {
            if seed % 2 == 1 {
                cluster.set_engine_options("next", NodeOptions::named("next").last_release());
            }
            let bank = Bank::open(cluster, spec(), false).await;
            let _cut = bank.cluster.network().add(NetworkRule::cut().from(&bank.at("host")).to(&bank.at("next")));
            for id in 2..7 {
                bank.deposit("third", id).await;
            }
            bank.cluster.unplug("host");
            bank.node("third").leave().await.unwrap();
            bank.audit().await;
        });
    }
}

#[test]
fn a_witness_that_cannot_hand_over_says_so() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        let _cut = bank.cluster.network().add(NetworkRule::cut().from(&bank.at("host")).to(&bank.at("next")));
        bank.deposit("third", 2).await;
        bank.cluster.unplug("host");
        let _firewall = bank.cluster.network().add(NetworkRule::no_streams());
        let error = bank.node("third").leave().await.unwrap_err();
        assert!(format!("{error:?}").contains("entity:ledger"), "{error:?}");
    });
}

#[test]
fn a_witness_leaves_quickly_under_steady_saves() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec().partition(PartitionPolicy::Majority), false).await;
        let witness = bank.node("third");
        let leave = tokio::spawn(async move { tokio::time::timeout(SECOND, witness.leave()).await });
        for id in (2..).take_while(|_| !leave.is_finished()) {
            bank.begin("host", Order::Deposit(id)).await;
        }
        leave.await.unwrap().unwrap().unwrap();
        bank.audit().await;
    });
}

#[test]
fn crashed_non_voters_cost_no_majority_and_host_nothing_that_needs_one() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        for name in ["web-1", "web-2", "web-3", "web-4"] {
            let web = join(site, non_voter(site, name)).await;
            let explanation = web.explain("gate").await.unwrap();
            let own = explanation.candidates.iter().find(|it| it.node.as_str() == name).unwrap();
            assert_eq!(own.obstacle, Some(Obstacle::NonVoting));
            assert_eq!(finding(&web, Check::NoDataDir).await + &finding(&web, Check::UnwantedVoters).await, "");
            site.deposit(name).await;
            site.cluster.crash(name);
        }
        site.unplug(&["c"]);
        site.cluster.advance(20 * SECOND).await;
        site.deposit("a").await;
        assert_eq!(site.gate_hosts().len(), 1);
        site.audit("a").await;
    });
}

#[test]
fn voters_without_a_disk_are_found_and_a_lost_majority_names_them() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        let a = site.cluster.node("a");
        for name in ["w1", "w2", "w3"] {
            join(site, site.caller(name)).await;
            assert!(finding(&a, Check::UnwantedVoters).await.contains(name));
            site.cluster.crash(name);
        }
        site.cluster.advance(6 * SECOND).await;
        let warning = "no majority without w1, w2, w3; start these nodes, or run `unisono forget NAME` for each one";
        assert_eq!(a.story().to_string().matches(warning).count(), 1, "{}", a.story());
        let error = refusal(&a).await;
        assert!(error.is_safe_to_retry() && error.to_string().contains(warning), "{error}");
        assert!(finding(&a, Check::MajorityLost).await.contains(warning));
        a.forget(&"w1".parse().unwrap()).await.unwrap();
        site.deposit("a").await;
        assert_eq!(finding(&a, Check::MajorityLost).await, "");
    });
}

#[test]
fn a_volume_that_is_not_mounted_is_a_warning_and_a_finding() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        leave_in_turn(site, &["c", "b", "a"]).await;
        let volume = site.cluster.disk("a").copy();
        site.cluster.disk("a").wipe();
        let nodes = tokio::join!(site.start("a"), site.start("b"), site.start("c"));
        site.cluster.advance(20 * SECOND).await;
        for node in [&nodes.0, &nodes.1, &nodes.2] {
            let story = node.story().to_string();
            assert!(story.contains("a rejoined without its previous disk"), "{story}");
            assert!(finding(node, Check::DiskReplaced).await.contains("a rejoined without its previous disk"));
        }
        leave_in_turn(site, &["a"]).await;
        site.cluster.disk("a").put_back(&volume);
        join(site, site.host("a")).await;
        assert_eq!(finding(&nodes.1, Check::DiskReplaced).await, "");
    });
}

fn safe_queue() -> QueueSpec {
    queue_spec().shards(8).wait_for_disk()
}

#[test]
fn a_non_voter_works_on_a_queue_with_the_same_settings_and_keeps_no_shard() {
    with_one_history(async |site| {
        let shard_owner = || site.caller("a").data_dir("/data").job_queue_without_handler(safe_queue());
        join(site, shard_owner()).await;
        let web = join(site, non_voter(site, "web").job_queue_without_handler(safe_queue())).await;
        site.cluster.advance(LONG).await;
        for id in 0..20 {
            queue(&web).enqueue(&Work::new(id)).await.unwrap();
        }
        site.unplug(&["a", "web"]);
        let worker = with_queue(non_voter(site, "web"), safe_queue()).start().await.unwrap();
        assert!(worker.wait_ready(LONG).await.unwrap_err().to_string().contains("founding.non_voting"));
        join(site, shard_owner()).await;
        assert!(holds_within(LONG, || (0..20).all(|id| successes(id) == 1 && runs(id).len() == 1)).await);
    });
}

#[test]
fn a_job_goes_on_if_its_shard_owner_crashes_while_a_voter_joins() {
    with_one_history(async |site| {
        let spec = || queue_spec().shards(1).partition(PartitionPolicy::Majority);
        let shard_owner = join(site, site.caller("a").job_queue_without_handler(spec())).await;
        join(site, site.caller("b").job_queue_without_handler(spec())).await;
        let worker = join(site, with_queue(site.caller("c"), spec())).await;
        queue(&shard_owner).enqueue(&Work::new(1).taking(20 * SECOND)).await.unwrap();
        site.cluster.advance(SECOND).await;
        // A voter counts from its admission.
        let web = site.caller("web").start().await.unwrap();
        let slow_pull = site.cluster.network().add(NetworkRule::slow_streams(200).to(&[site.cluster.index("web")]));
        site.cluster.advance(SECOND).await;
        site.cluster.crash("a");
        site.cluster.advance(SECOND).await;
        assert_eq!((worker.explain("entity:jobs:work/0").await.unwrap().roster, web.is_ready()), (4, false));
        drop(slow_pull);
        assert!(holds_within(2 * LONG, || successes(1) == 1).await);
        assert_eq!(runs(1).len(), 1);
    });
}

#[test]
fn a_non_voter_does_not_count_for_min_nodes() {
    with_one_history(async |site| {
        site.founding.min_nodes = 2;
        let a = site.host("a").start().await.unwrap();
        let web = non_voter(site, "web").start().await.unwrap();
        site.cluster.advance(LONG).await;
        assert!(!a.is_ready() && !web.is_ready());
        site.start("b").await;
        site.deposit("web").await;
    });
}

#[test]
fn the_disk_of_a_voter_that_becomes_a_non_voter_is_not_awaited() {
    with_one_history(async |site| {
        site.open(&NAMES).await;
        site.cluster.crash("c");
        join(site, non_voter(site, "c").data_dir("/data")).await;
        site.cluster.advance(5 * SECOND).await;
        site.unplug(&NAMES);
        tokio::join!(site.start("a"), site.start("b"));
        site.deposit("a").await;
        site.audit("a").await;
    });
}
