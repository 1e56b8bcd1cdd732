//! For each rule of a start from disks, the shortest history that has two histories without it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::task::JoinHandle;
use unisono::config::{FoundingConfig, TimingConfig};
use unisono::entity::EntitySpec;
use unisono::job::JobOptions;
use unisono::role::PartitionPolicy;
use unisono::testkit::{DiskFault, NetworkRule, TestCluster};
use unisono::{Builder, Cluster, RoleContext};

use super::{Ledger, Order, kept_deposits, ledger, read, spec};
use crate::workloads::jobs::{Work, forget_runs, holds_within, queue, queue_spec, successes, with_queue};
use crate::workloads::majority::gate;
use crate::workloads::{LONG, SECOND};

const MS: Duration = Duration::from_millis(1);
const KEY: u32 = 7;
pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];
/// What the production checklist chooses.
pub(crate) const FIVE_MINUTES: Duration = Duration::from_secs(300);

/// Nodes with disks, a ledger, a queue, and a role that needs a majority.
pub(crate) struct Site {
    pub(crate) cluster: TestCluster,
    pub(crate) spec: EntitySpec,
    pub(crate) founding: FoundingConfig,
    pub(crate) timing: TimingConfig,
    last_deposit: Cell<u32>,
    /// Each returns its deposit if that was acknowledged.
    calls: RefCell<Vec<JoinHandle<Option<u32>>>>,
}

/// Adds the role `gate`, which needs a majority.
pub(crate) fn with_gate(builder: Builder) -> Builder {
    let hold = |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    };
    builder.role_kind("gate", hold).role(gate())
}

impl Site {
    pub(crate) fn new(cluster: TestCluster) -> Self {
        forget_runs();
        let spec = spec().wait_for_disk();
        Self {
            cluster,
            spec,
            founding: FoundingConfig::default(),
            timing: TimingConfig::default(),
            last_deposit: Cell::new(0),
            calls: RefCell::default(),
        }
    }

    pub(crate) fn patient(mut self) -> Self {
        self.founding.wait_for_disks = FIVE_MINUTES;
        self
    }

    pub(crate) fn quick_to_evict(mut self) -> Self {
        self.timing.evict_after = Some(10 * SECOND);
        self
    }

    pub(crate) fn with_majority(mut self) -> Self {
        self.spec = self.spec.partition(PartitionPolicy::Majority);
        self
    }

    /// A node that only calls.
    pub(crate) fn caller(&self, name: &str) -> Builder {
        self.cluster.builder(name).founding(self.founding.clone()).timing(self.timing)
    }

    pub(crate) fn host(&self, name: &str) -> Builder {
        let builder = self.caller(name).data_dir("/data").saved_entity::<Ledger>(self.spec.clone());
        with_gate(with_queue(builder, queue_spec().shards(3).concurrency(2)))
    }

    pub(crate) async fn start(&self, name: &str) -> Cluster {
        let node = self.host(name).start().await.unwrap();
        node.wait_ready(LONG).await.unwrap();
        node
    }

    /// Starts the nodes of a new cluster, and makes a deposit.
    pub(crate) async fn open(&self, names: &[&str]) {
        for name in names {
            self.start(name).await;
        }
        self.cluster.settle().await.unwrap();
        self.deposit(names[0]).await;
        self.cluster.advance(2 * SECOND).await;
    }

    pub(crate) fn unplug(&self, names: &[&str]) {
        for name in names {
            self.cluster.unplug(name);
        }
    }

    pub(crate) fn begin_deposit(&self, node: &str) {
        let id = self.last_deposit.replace(self.last_deposit.get() + 1);
        let ledger = ledger(&self.cluster.node(node), KEY);
        let call = async move { ledger.call_within(Order::Deposit(id), FIVE_MINUTES).await.ok().map(|_| id) };
        self.calls.borrow_mut().push(tokio::spawn(call));
    }

    pub(crate) async fn deposit(&self, node: &str) {
        let id = self.last_deposit.replace(self.last_deposit.get() + 1);
        ledger(&self.cluster.node(node), KEY).call_within(Order::Deposit(id), LONG).await.unwrap();
        self.calls.borrow_mut().push(tokio::spawn(async move { Some(id) }));
    }

    /// Starts a node, and lets a deposit on it wait for this long.
    pub(crate) async fn start_and_tempt(&self, name: &str, span: Duration) {
        self.start(name).await;
        self.begin_deposit(name);
        self.cluster.advance(span).await;
    }

    /// Requires that the ledger has all acknowledged deposits. Returns those of its kept versions.
    async fn check_deposits(&self, node: &str) -> BTreeSet<u32> {
        self.cluster.heal();
        let mut acknowledged = Vec::new();
        for call in self.calls.take() {
            acknowledged.extend(call.await.unwrap());
        }
        self.cluster.advance(15 * SECOND).await;
        let held = read(&self.cluster.node(node), KEY).await;
        for id in acknowledged {
            assert!(held.contains(&id), "deposit {id} is lost: {held:?}");
        }
        kept_deposits(&self.cluster.node(node), KEY)
    }

    pub(crate) async fn audit(&self, node: &str) {
        assert_eq!(self.check_deposits(node).await, BTreeSet::new(), "a conflict is reported");
    }

    pub(crate) fn gate_hosts(&self) -> Vec<String> {
        self.cluster.running("gate").iter().map(ToString::to_string).collect()
    }

    async fn assert_meet(&self, names: &[&str], within: Duration) {
        let have_met = || names.iter().all(|name| self.cluster.node(name).active_nodes().len() == names.len());
        assert!(holds_within(within, have_met).await, "{names:?} stay apart");
    }
}

#[expect(clippy::unnecessary_wraps, reason = "the signature of a scenario")]
fn at_site(seed: u64, setup: fn(Site) -> Site, story: impl AsyncFnOnce(&Site)) -> Result<(), String> {
    TestCluster::run(seed, |cluster| async move { story(&setup(Site::new(cluster))).await });
    Ok(())
}

/// The deposit of the stranger is no part of the long history.
async fn deposit_as_stranger(site: &Site, node: &str) {
    ledger(&site.cluster.node(node), KEY).call_within(Order::Deposit(1_000), LONG).await.unwrap();
}

pub(crate) fn newcomer_is_behind_a_firewall(seed: u64) -> Result<(), String> {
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

pub(crate) fn empty_disk_starts_first(seed: u64) -> Result<(), String> {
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
pub(crate) fn founder_is_frozen_before_the_first_save(seed: u64) -> Result<(), String> {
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

pub(crate) fn old_disk_starts_long_before_the_others(seed: u64) -> Result<(), String> {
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
pub(crate) fn last_disk_follows_the_majority(seed: u64) -> Result<(), String> {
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
pub(crate) fn one_disk_returns_behind_a_cut(seed: u64) -> Result<(), String> {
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
pub(crate) fn majority_splits_again(seed: u64) -> Result<(), String> {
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
pub(crate) fn majority_saves_and_splits(seed: u64) -> Result<(), String> {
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

/// The node that left last has finished the jobs, and has long removed their rows.
pub(crate) fn old_disk_waits_behind_a_cut(seed: u64) -> Result<(), String> {
    const JOBS: u32 = 10;
    at_site(seed, Site::patient, async |site| {
        site.open(&["a", "b"]).await;
        for id in 0..JOBS {
            let options = JobOptions::new().delay(5 * SECOND);
            queue(&site.cluster.node("a")).enqueue_with(&Work::new(id), options).await.unwrap();
        }
        site.cluster.node("a").leave().await.unwrap();
        site.cluster.advance(LONG).await;
        site.cluster.node("b").leave().await.unwrap();
        let _cut = site.cluster.partition(&[&["a"]]);
        site.start("a").await;
        site.start("b").await;
        site.audit("a").await;
        assert!((0..JOBS).all(|id| successes(id) == 1), "jobs finish twice");
    })
}

pub(crate) fn nodes_return_in_the_order_of_their_leaves(seed: u64) -> Result<(), String> {
    const JOBS: u32 = 90;
    at_site(seed, Site::patient, async |site| {
        site.open(&NAMES).await;
        for id in 0..JOBS {
            queue(&site.cluster.node("a")).enqueue(&Work::new(id).taking(2 * SECOND)).await.unwrap();
        }
        for name in NAMES {
            site.cluster.advance(10 * SECOND).await;
            site.deposit(name).await;
            site.cluster.node(name).leave().await.unwrap();
        }
        for name in NAMES {
            site.start_and_tempt(name, 30 * SECOND).await;
        }
        assert!(holds_within(LONG, || (0..JOBS).all(|id| successes(id) > 0)).await, "a job is lost");
        let repeated = (0..JOBS).filter(|id| successes(*id) > 1).count();
        assert_eq!(repeated, 0, "jobs finish twice");
        site.audit("a").await;
    })
}

/// The disk of a names only a and b. That of b also names c, which has the last deposit.
pub(crate) fn second_disk_names_a_third(seed: u64) -> Result<(), String> {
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

/// The first node hosts nothing at first, so that the newcomer makes the deposit at once.
pub(crate) fn power_fails_just_after_a_join(seed: u64) -> Result<(), String> {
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
pub(crate) fn waiting_nodes_restart(seed: u64) -> Result<(), String> {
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
pub(crate) fn two_leave_together_and_return_first(seed: u64) -> Result<(), String> {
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
pub(crate) fn old_disk_meets_empty_ones(seed: u64) -> Result<(), String> {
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

/// No node finds another one, except at a stored address.
pub(crate) fn switch_is_up_after_the_hosts(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        let _no_discovery = site.cluster.network().add(NetworkRule::no_broadcast());
        let switch = site.cluster.network().add(NetworkRule::cut());
        site.host("b").start().await.unwrap();
        site.host("c").start().await.unwrap();
        site.cluster.advance([2 * SECOND, 8 * SECOND, FIVE_MINUTES][usize::try_from(seed % 3).unwrap()]).await;
        switch.heal();
        site.assert_meet(&["b", "c"], 3 * SECOND).await;
    })
}

/// The node without a disk is in no list. Only its address leads to it.
pub(crate) fn cluster_stops_just_after_a_join(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.open(&["a"]).await;
        site.caller("web").start().await.unwrap().wait_ready(LONG).await.unwrap();
        site.cluster.advance(50 * MS).await;
        site.unplug(&["a", "web"]);
        let _no_discovery = site.cluster.network().add(NetworkRule::no_broadcast());
        site.start("a").await;
        site.caller("web").start().await.unwrap();
        site.assert_meet(&["a", "web"], 5 * SECOND).await;
    })
}
