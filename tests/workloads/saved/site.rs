//! [`Site`]: nodes with disks that stop and start, and the deposits that must outlast that.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;
use unisono::config::{FoundingConfig, TimingConfig};
use unisono::entity::EntitySpec;
use unisono::role::PartitionPolicy;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster};

use super::{Ledger, Order, kept_deposits, ledger, read, spec};
use crate::workloads::jobs::{forget_runs, holds_within, queue_spec, with_queue};
use crate::workloads::majority::gate;
use crate::workloads::{LONG, SECOND, idle};

pub(super) const KEY: u32 = 7;
pub const NAMES: [&str; 3] = ["a", "b", "c"];
/// What the production checklist chooses.
pub const FIVE_MINUTES: Duration = Duration::from_secs(300);
/// How long saved entities and jobs wait for a missing disk by default.
pub const DEFAULT_WAIT: Duration = Duration::from_secs(10);
/// Within this time, a node that may found a cluster has done so.
const FOUNDING_TIME: Duration = Duration::from_millis(3_500);

/// Nodes with disks, a ledger, a queue, and a role that needs a majority.
pub struct Site {
    pub cluster: TestCluster,
    pub spec: EntitySpec,
    pub founding: FoundingConfig,
    pub timing: TimingConfig,
    last_deposit: Cell<u32>,
    /// Each returns its deposit if that was acknowledged.
    calls: RefCell<Vec<JoinHandle<Option<u32>>>>,
}

/// Adds the role `gate`, which needs a majority.
pub fn with_gate(builder: Builder) -> Builder {
    builder.role_kind("gate", idle).role(gate())
}

/// Returns when the node is ready, or has found no cluster for a while, and waits for other disks.
pub async fn wait_ready_or_for_disks(node: &Cluster) {
    let deadline = Instant::now() + LONG;
    while let Err(error) = node.wait_ready(FOUNDING_TIME).await {
        if error.to_string().contains("waits for the disks of") {
            return;
        }
        assert!(Instant::now() < deadline, "{error}");
    }
}

impl Site {
    pub fn new(cluster: TestCluster) -> Self {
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

    pub fn patient(mut self) -> Self {
        self.founding.wait_for_disks = FIVE_MINUTES;
        self
    }

    pub fn quick_to_evict(mut self) -> Self {
        self.timing.evict_after = Some(10 * SECOND);
        self
    }

    pub fn with_majority(mut self) -> Self {
        self.spec = self.spec.partition(PartitionPolicy::Majority);
        self
    }

    /// A node that only calls.
    pub fn caller(&self, name: &str) -> Builder {
        self.cluster.builder(name).founding(self.founding.clone()).timing(self.timing)
    }

    pub fn host(&self, name: &str) -> Builder {
        let builder = self.caller(name).data_dir("/data").saved_entity::<Ledger>(self.spec.clone());
        with_gate(with_queue(builder, queue_spec().shards(3).concurrency(2)))
    }

    /// Returns when the node is ready, or waits for other disks.
    pub async fn start(&self, name: &str) -> Cluster {
        let node = self.host(name).start().await.unwrap();
        wait_ready_or_for_disks(&node).await;
        node
    }

    /// Starts the nodes of a new cluster, and makes a deposit.
    pub async fn open(&self, names: &[&str]) {
        for name in names {
            self.start(name).await;
        }
        self.cluster.settle().await.unwrap();
        self.deposit(names[0]).await;
        self.cluster.advance(2 * SECOND).await;
    }

    pub fn unplug(&self, names: &[&str]) {
        for name in names {
            self.cluster.unplug(name);
        }
    }

    pub fn begin_deposit(&self, node: &str) {
        let id = self.last_deposit.replace(self.last_deposit.get() + 1);
        let ledger = ledger(&self.cluster.node(node), KEY);
        let call = async move { ledger.call_within(Order::Deposit(id), FIVE_MINUTES).await.ok().map(|_| id) };
        self.calls.borrow_mut().push(tokio::spawn(call));
    }

    pub async fn deposit(&self, node: &str) {
        let id = self.last_deposit.replace(self.last_deposit.get() + 1);
        ledger(&self.cluster.node(node), KEY).call_within(Order::Deposit(id), LONG).await.unwrap();
        self.calls.borrow_mut().push(tokio::spawn(async move { Some(id) }));
    }

    /// Starts a node, and lets a deposit on it wait for this long.
    pub async fn start_and_tempt(&self, name: &str, span: Duration) {
        self.start(name).await;
        self.begin_deposit(name);
        self.cluster.advance(span).await;
    }

    /// Requires that the ledger has all acknowledged deposits. Returns those of its kept versions.
    pub(super) async fn check_deposits(&self, node: &str) -> BTreeSet<u32> {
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

    pub async fn audit(&self, node: &str) {
        assert_eq!(self.check_deposits(node).await, BTreeSet::new(), "a conflict is reported");
    }

    pub fn gate_hosts(&self) -> Vec<String> {
        self.cluster.running("gate").iter().map(ToString::to_string).collect()
    }

    pub(super) async fn assert_meet(&self, names: &[&str], within: Duration) {
        let have_met = || names.iter().all(|name| self.cluster.node(name).active_nodes().len() == names.len());
        assert!(holds_within(within, have_met).await, "{names:?} stay apart");
    }
}
