//! For each rule of a start from disks, the shortest history that has two histories without it.

use std::collections::BTreeSet;

#[cfg(feature = "sabotage")]
use unisono::internal::sabotage::{Rule, break_rules};
use unisono::testkit::{DiskFault, TestCluster};

use super::site::{KEY, NAMES, Site};
use super::{Ledger, Order, ledger};
use crate::workloads::{LONG, MS, SECOND};

#[expect(clippy::unnecessary_wraps, reason = "the signature of a scenario")]
pub(super) fn at_site(seed: u64, setup: fn(Site) -> Site, story: impl AsyncFnOnce(&Site)) -> Result<(), String> {
    TestCluster::run(seed, |cluster| async move { story(&setup(Site::new(cluster))).await });
    Ok(())
}

/// Lets a node found a cluster without a quorum of disks, as the last release does, and a node without a disk that is
/// the first to start. Only the wait of saved entities and jobs then protects them. This needs the feature
/// `sabotage`; otherwise the scenario runs with the quorum.
pub(super) fn without_restart_quorum() -> impl Sized {
    #[cfg(feature = "sabotage")]
    break_rules(&[Rule::RestartWithoutQuorum])
}

/// The deposit of the stranger is no part of the long history.
async fn deposit_as_stranger(site: &Site, node: &str) {
    ledger(&site.cluster.node(node), KEY).call_within(Order::Deposit(1_000), LONG).await.unwrap();
}

pub fn joiner_is_behind_a_firewall(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.open(&NAMES).await;
        // In every other seed, the long history has had one host only, which began alone.
        if seed % 2 == 1 {
            site.cluster.crash(site.cluster.running("entity:ledger/0")[0].as_str());
            site.cluster.settle().await.unwrap();
        }
        let survivor = site.cluster.running("entity:ledger/0")[0].to_string();
        site.deposit(&survivor).await;
        site.host("d").start().await.unwrap();
        let _firewall = site.cluster.partition(&[&["d"]]);
        deposit_as_stranger(site, "d").await;
        assert_eq!(site.check_deposits("d").await, BTreeSet::from([1_000]));
    })
}

pub fn empty_disk_starts_first(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        site.cluster.disk("c").wipe();
        site.start("c").await;
        deposit_as_stranger(site, "c").await;
        site.start("a").await;
        site.start("b").await;
        assert_eq!(site.check_deposits("c").await, BTreeSet::from([1_000]));
    })
}

/// Both versions are fresh, and the one with the lower token was never answered.
pub fn founder_is_frozen_before_the_first_save(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.start("a").await;
        site.cluster.settle().await.unwrap();
        site.caller("b").data_dir("/data").saved_entity::<Ledger>(site.spec.clone()).start().await.unwrap();
        site.cluster.settle().await.unwrap();
        ledger(&site.cluster.node("a"), KEY + 1).call(Order::Deposit(0)).await.unwrap();
        site.cluster.freeze("a");
        site.deposit("b").await;
        site.cluster.resume("a");
        ledger(&site.cluster.node("a"), KEY).call_within(Order::Deposit(1_000), 2 * MS).await.unwrap_err();
        site.audit("b").await;
    })
}

pub fn old_disk_starts_long_before_the_others(seed: u64) -> Result<(), String> {
    at_site(seed, Site::with_majority, async |site| {
        site.open(&NAMES).await;
        site.unplug(&["a"]);
        site.deposit("b").await;
        site.unplug(&["b", "c"]);
        site.start_and_tempt("a", 15 * SECOND).await;
        site.start("b").await;
        site.start("c").await;
        site.audit("a").await;
    })
}

/// Only the disk of the host has the last deposit: its witness has confirmed it from memory.
pub fn last_disk_follows_the_majority(seed: u64) -> Result<(), String> {
    let _no_quorum = without_restart_quorum();
    at_site(seed, Site::with_majority, async |site| {
        site.open(&NAMES).await;
        site.cluster.advance(15 * SECOND).await;
        let host = site.cluster.running("entity:ledger/0")[0].to_string();
        let others: Vec<_> = NAMES.into_iter().filter(|name| *name != host).collect();
        for name in &others {
            site.cluster.disk(name).set_fault(DiskFault::Stuck);
        }
        site.deposit(&host).await;
        site.unplug(&NAMES);
        for (name, head_start) in others.into_iter().zip([15 * SECOND, 5 * SECOND]) {
            site.cluster.disk(name).repair();
            site.start_and_tempt(name, head_start).await;
        }
        site.start(&host).await;
        site.audit("a").await;
    })
}

/// The nodes that only call would give the lone disk a majority of the members.
pub fn one_disk_returns_behind_a_cut(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        for name in NAMES {
            site.host(name).start().await.unwrap();
        }
        for name in ["web1", "web2"] {
            site.caller(name).start().await.unwrap();
        }
        let _cut = site.cluster.partition(&[&["a", "web1", "web2"]]);
        for _ in 0..30 {
            site.cluster.advance(SECOND).await;
            assert!(!site.gate_hosts().contains(&"a".to_owned()), "the minority runs the role");
        }
        assert_eq!(site.gate_hosts().len(), 1, "the majority does not run the role");
    })
}

/// Three of five disks are a majority, and two of these three are not.
pub fn majority_splits_again(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        let names = ["a", "b", "c", "d", "e"];
        site.open(&names).await;
        site.unplug(&names);
        for name in NAMES {
            site.start(name).await;
        }
        site.cluster.advance(15 * SECOND).await;
        assert_eq!(site.gate_hosts().len(), 1);
        site.host("d").start().await.unwrap();
        site.host("e").start().await.unwrap();
        let _cut = site.cluster.partition(&[&["a", "b"]]);
        site.cluster.advance(30 * SECOND).await;
        let hosts = site.gate_hosts();
        assert!(hosts.len() == 1 && hosts[0].as_str() >= "c", "the minority runs the role: {hosts:?}");
    })
}

/// Two of the three that have started must not be enough for a save: the third may form a majority with the rest.
pub fn majority_saves_and_splits(seed: u64) -> Result<(), String> {
    at_site(seed, Site::with_majority, async |site| {
        let names = ["a", "b", "c", "d", "e"];
        site.open(&names).await;
        site.unplug(&names);
        for name in NAMES {
            site.start(name).await;
        }
        site.deposit("a").await;
        site.cluster.advance(15 * SECOND).await;
        let host = site.cluster.running("entity:ledger/0")[0].to_string();
        let third = if host == "c" { "b" } else { "c" };
        let _cut = site.cluster.partition(&[&[third, "d", "e"]]);
        site.begin_deposit(&host);
        site.start("d").await;
        site.start("e").await;
        site.deposit(third).await;
        // The unanswered version of the minority names other members than the takeover, so it is kept.
        site.check_deposits("a").await;
    })
}

/// The disk of a names only a and b. That of b also names c, which has the last deposit.
pub fn second_disk_names_a_third(seed: u64) -> Result<(), String> {
    let _no_quorum = without_restart_quorum();
    at_site(seed, Site::patient, async |site| {
        site.open(&["a", "b"]).await;
        site.unplug(&["a"]);
        site.open(&["c"]).await;
        site.unplug(&["b"]);
        site.deposit("c").await;
        site.unplug(&["c"]);
        site.start_and_tempt("a", SECOND).await;
        site.start_and_tempt("b", 15 * SECOND).await;
        site.start("c").await;
        site.audit("a").await;
    })
}

/// The first node hosts nothing at first, so that the joining node makes the deposit at once.
pub fn power_fails_just_after_a_join(seed: u64) -> Result<(), String> {
    at_site(seed, Site::patient, async |site| {
        site.caller("a").data_dir("/data").start().await.unwrap();
        site.cluster.advance(2 * SECOND).await;
        site.cluster.disk("a").set_fault(DiskFault::Stuck);
        site.start("b").await;
        let disk = site.cluster.disk("a");
        let repair = tokio::spawn(async move {
            tokio::time::sleep(700 * MS).await;
            disk.repair();
        });
        site.deposit("b").await;
        site.unplug(&["a", "b"]);
        repair.await.unwrap();
        site.start_and_tempt("a", 15 * SECOND).await;
        site.start("b").await;
        site.audit("a").await;
    })
}

/// The two that wait are a majority for longer than `evict_after`.
pub fn waiting_nodes_restart(seed: u64) -> Result<(), String> {
    at_site(
        seed,
        |site| site.patient().quick_to_evict(),
        async |site| {
            site.open(&NAMES).await;
            site.unplug(&["a", "b"]);
            site.deposit("c").await;
            site.unplug(&["c"]);
            site.start("a").await;
            site.start("b").await;
            site.cluster.advance(15 * SECOND).await;
            site.cluster.node("b").leave().await.unwrap();
            site.cluster.advance(5 * SECOND).await;
            site.cluster.node("a").leave().await.unwrap();
            site.start_and_tempt("a", 15 * SECOND).await;
            site.start("b").await;
            site.start("c").await;
            site.audit("a").await;
        },
    )
}

/// The two that leave together still name each other, and would be a majority of their list.
pub fn two_leave_together_and_return_first(seed: u64) -> Result<(), String> {
    at_site(seed, Site::with_majority, async |site| {
        // The first hosts all roles, so both leaves take equally long.
        site.open(&["c", "a", "b"]).await;
        let [a, b] = ["a", "b"].map(|name| site.cluster.node(name));
        let (of_a, of_b) = tokio::join!(a.leave(), b.leave());
        assert!(of_a.is_ok() && of_b.is_ok());
        site.deposit("c").await;
        site.unplug(&["c"]);
        site.start("a").await;
        site.start_and_tempt("b", 15 * SECOND).await;
        site.start("c").await;
        site.audit("a").await;
    })
}

/// The old disk and two empty ones, under listed and new names, are no majority.
pub fn old_disk_meets_empty_ones(seed: u64) -> Result<(), String> {
    at_site(seed, Site::with_majority, async |site| {
        site.open(&NAMES).await;
        site.unplug(&["a"]);
        site.deposit("b").await;
        site.cluster.advance(SECOND).await;
        site.unplug(&["b", "c"]);
        site.cluster.disk("b").wipe();
        for name in ["a", "b", "d"] {
            site.start(name).await;
        }
        site.begin_deposit("a");
        site.cluster.advance(15 * SECOND).await;
        site.start("c").await;
        site.audit("a").await;
    })
}

/// The survivor begins the state from nothing, and alone. But it is no joining node.
pub fn two_of_three_fail_before_the_first_save(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        for name in ["founder", "a", "b", "c"] {
            site.start(name).await;
        }
        site.cluster.node("founder").leave().await.unwrap();
        site.cluster.settle().await.unwrap();
        let mut names = NAMES;
        names.sort_by_key(|name| site.cluster.running("entity:ledger/0")[0].as_str() != *name);
        let [host, witness, survivor] = names;
        // After this save, the host writes the next one before it asks.
        ledger(&site.cluster.node(host), KEY + 1).call(Order::Deposit(0)).await.unwrap();
        let _split = site.cluster.partition(&[&[host]]);
        site.begin_deposit(host);
        site.cluster.advance(SECOND / 10).await;
        site.cluster.freeze(host);
        site.unplug(&[witness]);
        site.deposit(survivor).await;
        site.cluster.resume(host);
        site.check_deposits(survivor).await;
    })
}

/// The joining node is the only witness, and has never seen the dead member alive.
pub fn node_joins_beside_a_dead_one(seed: u64) -> Result<(), String> {
    at_site(seed, Site::patient, async |site| {
        site.open(&["a", "b"]).await;
        site.unplug(&["b"]);
        site.cluster.advance(7 * SECOND).await;
        site.start("c").await;
        site.cluster.advance(200 * MS).await;
        let began = site.cluster.elapsed();
        site.deposit("a").await;
        let took = site.cluster.elapsed() - began;
        assert!(took < 50 * MS, "the joining node holds up a save for {took:?}");
        site.unplug(&["a"]);
        site.cluster.advance(5 * SECOND).await;
        site.deposit("c").await;
        site.unplug(&["c"]);
        site.start("b").await;
        site.start_and_tempt("a", 15 * SECOND).await;
        site.start("c").await;
        site.audit("a").await;
    })
}

/// The others have gone on without its disk, and one of them has died since.
pub fn waiting_node_meets_a_cluster_with_a_dead_member(seed: u64) -> Result<(), String> {
    at_site(seed, Site::patient, async |site| {
        site.open(&NAMES).await;
        site.unplug(&["c"]);
        site.cluster.advance(7 * SECOND).await;
        site.unplug(&["b"]);
        site.start("b").await;
        site.cluster.settle().await.unwrap();
        site.unplug(&["b"]);
        let cut = site.cluster.partition(&[&["c"]]);
        site.start("c").await;
        site.cluster.advance(15 * SECOND).await;
        cut.heal();
        site.cluster.advance(10 * SECOND).await;
        site.deposit("c").await;
        site.audit("a").await;
    })
}
