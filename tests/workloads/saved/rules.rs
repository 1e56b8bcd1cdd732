//! For each rule of `src/patterns/entity/saved/DESIGN.md`, the shortest history that loses a deposit without it.

use std::cell::RefCell;

use tokio::task::JoinHandle;
use unisono::entity::EntitySpec;
use unisono::internal::testkit::Rng;
use unisono::testkit::{NetworkRule, NodeIndex, TestCluster};
use unisono::{Cluster, Lww};

use super::starts::without_restart_quorum;
use super::{Ledger, Order, kept_deposits, ledger, read, spec};
use crate::workloads::{LONG, MS, SECOND};

const SHARD: &str = "entity:ledger/0";

/// `host` runs the only shard, `next` can take it over, and `third` is only a witness.
pub struct Bank {
    pub cluster: TestCluster,
    /// Each returns its deposit if that was acknowledged.
    calls: RefCell<Vec<JoinHandle<Option<u32>>>>,
}

impl Bank {
    pub async fn open(cluster: TestCluster, spec: EntitySpec, has_disks: bool) -> Self {
        for name in ["host", "next", "third"] {
            let spec = spec.clone();
            let setup = move |mut builder: unisono::Builder| {
                if has_disks {
                    builder = builder.data_dir("/data");
                }
                if name == "third" { builder } else { builder.saved_entity::<Ledger>(spec.clone()) }
            };
            cluster.start(name, setup).await.unwrap();
            cluster.settle().await.unwrap();
        }
        assert_eq!(cluster.running(SHARD)[0].as_str(), "host");
        let bank = Self { cluster, calls: RefCell::default() };
        bank.deposit("third", 1).await;
        bank
    }

    pub fn node(&self, name: &str) -> Cluster {
        self.cluster.node(name)
    }

    pub fn at(&self, name: &str) -> [NodeIndex; 1] {
        [self.cluster.index(name)]
    }

    /// Begins a deposit.
    pub fn spawn(&self, node: &str, order: Order) {
        let (Order::Deposit(id) | Order::Slow(id, _)) = order else { panic!("{order:?} is no deposit") };
        let ledger = ledger(&self.node(node), 7);
        let call = async move { ledger.call_within(order, LONG).await.ok().map(|_| id) };
        self.calls.borrow_mut().push(tokio::spawn(call));
    }

    /// Begins a deposit, and lets it reach an entity on its own node.
    pub async fn begin(&self, node: &str, order: Order) {
        self.spawn(node, order);
        self.cluster.advance(MS).await;
    }

    /// Makes a deposit, and waits for its answer.
    pub async fn deposit(&self, node: &str, id: u32) {
        ledger(&self.node(node), 7).call_within(Order::Deposit(id), LONG).await.unwrap();
        self.calls.borrow_mut().push(tokio::spawn(async move { Some(id) }));
    }

    pub(super) async fn await_successor(&self) {
        while !self.cluster.running(SHARD).iter().any(|node| node.as_str() == "next") {
            self.cluster.advance(10 * MS).await;
        }
    }

    /// Heals the network. Returns the acknowledged deposits, and those of the entity.
    async fn close(&self) -> (Vec<u32>, Vec<u32>) {
        self.cluster.heal();
        let mut acknowledged = Vec::new();
        for call in self.calls.take() {
            acknowledged.extend(call.await.unwrap());
        }
        self.cluster.advance(15 * SECOND).await;
        (acknowledged, read(&self.node("next"), 7).await)
    }

    /// Requires that the entity has each acknowledged deposit once, and that there was no conflict.
    pub async fn audit(&self) {
        self.audit_deposits().await;
        assert_eq!(kept_deposits(&self.node("next"), 7).len(), 0, "a conflict is reported");
    }

    pub(super) async fn audit_deposits(&self) {
        let (acknowledged, held) = self.close().await;
        for id in acknowledged {
            let count = held.iter().filter(|it| **it == id).count();
            assert!(count > 0, "deposit {id} is lost: {held:?}");
            assert!(count == 1, "deposit {id} counts twice: {held:?}");
        }
    }

    /// Requires that the entity or a kept version has each acknowledged deposit.
    async fn audit_with_kept_versions(&self) {
        let (acknowledged, held) = self.close().await;
        let kept = kept_deposits(&self.node("next"), 7);
        for id in acknowledged {
            assert!(held.contains(&id) || kept.contains(&id), "deposit {id} is lost: {held:?}, {kept:?}");
        }
    }
}

#[expect(clippy::unnecessary_wraps, reason = "the signature of a scenario")]
pub(super) fn in_bank(seed: u64, story: impl AsyncFnOnce(&Bank)) -> Result<(), String> {
    TestCluster::run(seed, |cluster| async move { story(&Bank::open(cluster, spec(), false).await).await });
    Ok(())
}

pub fn host_dies_before_its_row_has_left(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        let _cut = bank.cluster.network().add(NetworkRule::cut().from(&bank.at("host")));
        bank.begin("host", Order::Deposit(2)).await;
        bank.cluster.advance(50 * MS).await;
        bank.cluster.unplug("host");
        bank.audit().await;
    })
}

/// The old instance takes a call at the moment of the wake.
pub fn host_is_frozen(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        bank.cluster.freeze("host");
        bank.deposit("third", 2).await;
        bank.begin("host", Order::Deposit(3)).await;
        bank.cluster.advance(SECOND).await;
        bank.cluster.resume("host");
        bank.audit().await;
    })
}

/// The witness has slept through the takeover too.
pub fn host_and_witness_wake_together(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        bank.cluster.freeze("host");
        bank.cluster.freeze("third");
        bank.deposit("next", 2).await;
        let _late = bank.cluster.network().add(NetworkRule::cut().from(&bank.at("next")));
        bank.begin("host", Order::Deposit(3)).await;
        bank.cluster.resume("third");
        bank.cluster.resume("host");
        bank.cluster.advance(50 * MS).await;
        bank.audit_deposits().await;
    })
}

/// No one repeats the call that the old instance takes, so its version stays the later one.
pub fn caller_of_the_frozen_host_gives_up(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        bank.cluster.freeze("host");
        bank.await_successor().await;
        bank.deposit("next", 2).await;
        bank.cluster.advance(SECOND).await;
        bank.cluster.resume("host");
        ledger(&bank.node("host"), 7).call_within(Order::Deposit(3), 2 * MS).await.unwrap_err();
        bank.audit().await;
    })
}

/// The old instance ends a call when its node has the version of the successor.
pub fn host_is_frozen_within_a_call(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        let rest = MS * u32::try_from(Rng::new(seed).between(1, 1_000)).unwrap();
        bank.begin("host", Order::Slow(2, 15 * SECOND + rest)).await;
        bank.cluster.freeze("host");
        let successor = async {
            bank.await_successor().await;
            bank.deposit("next", 3).await;
        };
        tokio::join!(successor, bank.cluster.advance(15 * SECOND));
        bank.cluster.resume("host");
        bank.audit().await;
    })
}

/// One witness has the only copy. The other one agrees with the successor.
pub fn successor_lacks_the_last_row(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        bank.cluster.start("fourth", |builder| builder).await.unwrap();
        bank.cluster.settle().await.unwrap();
        let network = bank.cluster.network();
        // The successor has pulled from the witness before.
        let lost = network.add(NetworkRule::no_datagrams().from(&bank.at("third")));
        bank.node("third").table::<u32, Lww<u32>>("notes").unwrap().insert(&1, &1).unwrap();
        bank.cluster.advance(2 * MS).await;
        drop(lost);
        bank.cluster.advance(2 * SECOND).await;
        let others = [bank.cluster.index("next"), bank.cluster.index("fourth")];
        let _no_repair = network.add(NetworkRule::no_streams().between(&others, &bank.at("third")));
        let _silent = network.add(NetworkRule::cut().from(&bank.at("host")).to(&others));
        bank.deposit("host", 2).await;
        bank.cluster.crash("host");
        bank.await_successor().await;
        bank.begin("next", Order::Deposit(3)).await;
        bank.cluster.advance(100 * MS).await;
        bank.audit().await;
    })
}

/// Only the successor has the last version, and the third member cannot fetch it for a while.
pub fn successor_dies_after_a_read(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        let network = bank.cluster.network();
        let no_repair = network.add(NetworkRule::streams_unanswered().from(&bank.at("third")).to(&bank.at("next")));
        let _silent = network.add(NetworkRule::cut().from(&bank.at("host")).to(&bank.at("third")));
        bank.deposit("host", 2).await;
        bank.cluster.crash("host");
        bank.await_successor().await;
        let ledger = ledger(&bank.node("next"), 7);
        let is_answered = ledger.call_within(Order::Read, SECOND).await.is_ok();
        drop(no_repair);
        if !is_answered {
            ledger.call_within(Order::Read, LONG).await.unwrap();
        }
        bank.cluster.crash("next");
        bank.cluster.restart("next").await.unwrap();
        bank.audit().await;
    })
}

pub fn host_dies_after_a_read_in_its_next_term(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        let network = bank.cluster.network();
        let host = bank.node("host");
        let _no_repair = network.add(NetworkRule::streams_unanswered().to(&bank.at("host")));
        let dropout = network.add(NetworkRule::no_datagrams().from(&bank.at("host")));
        ledger(&host, 7).call_within(Order::Deposit(2), 5 * MS).await.unwrap_err();
        drop(dropout);
        // These rows displace the lost one from those that a NACK can fetch.
        let ballast = host.table::<u8, Lww<String>>("ballast").unwrap();
        ballast.insert_many((0..10).map(|key| (key, "x".repeat(60_000)))).unwrap();
        // The same number of shards in other words restarts the shard.
        let respelled = host.status().role(SHARD).unwrap().spec.clone().arguments("01").revision(1);
        host.add_role(respelled).await.unwrap();
        bank.cluster.advance(2 * SECOND).await;
        let shown = ledger(&host, 7).call_within(Order::Read, SECOND).await.unwrap_or_default();
        bank.calls.borrow_mut().push(tokio::spawn(async move { shown.last().copied() }));
        bank.cluster.crash("host");
        bank.audit().await;
    })
}

/// The loss may also split the cluster, so conflicts are allowed.
pub fn witness_misses_the_token(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        let network = bank.cluster.network();
        let _no_repair = network.add(NetworkRule::no_streams());
        // The answer to a NACK has to be lost too.
        let _lossy = network.add(NetworkRule::loss(0.6).from(&bank.at("next")).to(&bank.at("third")));
        let _apart = network.add(NetworkRule::cut().between(&bank.at("host"), &bank.at("next")));
        bank.cluster.freeze("host");
        bank.await_successor().await;
        bank.begin("next", Order::Deposit(2)).await;
        bank.cluster.advance(100 * MS).await;
        bank.cluster.resume("host");
        bank.begin("host", Order::Deposit(3)).await;
        bank.cluster.advance(100 * MS).await;
        bank.audit_with_kept_versions().await;
    })
}

pub fn host_dies_before_its_answer_has_left(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        bank.begin("third", Order::Slow(2, 20 * MS)).await;
        bank.cluster.advance(10 * MS).await;
        let _silent = bank.cluster.network().add(NetworkRule::no_streams().from(&bank.at("host")));
        let _unguarded = bank.cluster.network().add(NetworkRule::cut().from(&bank.at("host")).to(&bank.at("third")));
        bank.cluster.advance(30 * MS).await;
        bank.cluster.unplug("host");
        bank.audit().await;
        assert_eq!(read(&bank.node("third"), 7).await, [1, 2]);
    })
}

/// The new process stands for a member that has restarted, and has forgotten its promise.
pub fn joiner_joins_the_replaced_host(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        bank.cluster.freeze("host");
        let apart = bank.cluster.partition(&[&["host"]]);
        bank.deposit("third", 2).await;
        bank.cluster.crash("third");
        bank.cluster.advance(5 * SECOND).await;
        apart.heal();
        let _apart = bank.cluster.partition(&[&["next"]]);
        bank.cluster.resume("host");
        bank.cluster.restart("third").await.unwrap();
        bank.begin("host", Order::Deposit(3)).await;
        bank.cluster.advance(SECOND).await;
        bank.audit().await;
    })
}

pub fn both_sides_answer(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        let _apart = bank.cluster.partition(&[&["host"]]);
        bank.deposit("host", 2).await;
        bank.deposit("third", 3).await;
        bank.audit_with_kept_versions().await;
    })
}

pub fn oldest_disk_starts_first(seed: u64) -> Result<(), String> {
    let _no_quorum = without_restart_quorum();
    TestCluster::run(seed, |cluster| async move {
        let bank = Bank::open(cluster, spec().wait_for_disk(), true).await;
        bank.cluster.advance(2 * SECOND).await;
        bank.cluster.unplug("next");
        bank.deposit("third", 2).await;
        bank.cluster.unplug("host");
        bank.cluster.unplug("third");
        bank.cluster.restart("next").await.unwrap();
        bank.begin("next", Order::Deposit(3)).await;
        bank.cluster.advance(8 * SECOND).await;
        bank.cluster.restart("host").await.unwrap();
        bank.audit().await;
    });
    Ok(())
}
