//! The nodes of a trial, their calls, and the check at its end.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use unisono::Cluster;
use unisono::config::TimingConfig;
use unisono::entity::EntitySpec;
use unisono::error::MessageError;
use unisono::role::PartitionPolicy;
use unisono::testkit::{Rng, TestCluster};

use super::bystanders::Bystanders;
use super::history::{self, Deposit};
use crate::workloads::saved::{FIRST_MERGING_KEY, Ledger, Order, kept_deposits, ledger, read};
use crate::workloads::{LONG, SECOND};

pub(super) const NAMES: [&str; 5] = ["n0", "n1", "n2", "n3", "n4"];
pub(super) const EVICT_AFTER: Duration = Duration::from_secs(20);
const KEYS: [u32; 4] = [1, 2, 3, FIRST_MERGING_KEY];
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// What has happened in a trial.
pub(super) struct Outcome {
    pub(super) acknowledged: usize,
    pub(super) has_repeated: bool,
    pub(super) has_kept: bool,
    /// Empty unless the trial kept within the promise.
    pub(super) histories: String,
    pub(super) trace_hash: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Disks {
    None,
    WrittenBehind,
    Awaited,
}

/// What a seed chooses before its first step.
#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    pub(super) nodes: usize,
    pub(super) needs_majority: bool,
    pub(super) disks: Disks,
    /// Whether all faults are such that no loss and no conflict is allowed.
    pub(super) is_within_promise: bool,
    pub(super) has_wrong_clocks: bool,
}

pub(super) struct World {
    pub(super) cluster: TestCluster,
    pub(super) rng: Rng,
    pub(super) setup: Setup,
    /// The node on each host, and the number of its process.
    pub(super) processes: Vec<Option<(Cluster, u32)>>,
    bystanders: Bystanders,
    calls: JoinSet<Deposit>,
    /// The last number of a process or a deposit.
    last_id: u32,
    /// Counts the beginnings and ends of calls.
    clock: Arc<AtomicU64>,
}

impl World {
    pub(super) fn new(cluster: TestCluster) -> Self {
        let mut rng = Rng::new(cluster.seed());
        let needs_majority = rng.percent(40);
        let setup = Setup {
            nodes: *rng.pick(if needs_majority { &[3, 3, 4, 5] } else { &[2, 3, 3, 4] }),
            needs_majority,
            disks: *rng.pick(&[Disks::None, Disks::None, Disks::WrittenBehind, Disks::Awaited]),
            is_within_promise: rng.percent(70),
            has_wrong_clocks: rng.percent(15),
        };
        let processes = vec![None; setup.nodes];
        let bystanders = Bystanders::default();
        Self { cluster, rng, setup, processes, bystanders, calls: JoinSet::new(), last_id: 0, clock: Arc::default() }
    }

    pub(super) fn log(&self, step: std::fmt::Arguments<'_>) {
        if crate::seeds::is_single_seed() {
            println!("{:>10.3} {step}", self.cluster.elapsed().as_secs_f64());
        }
    }

    /// Starts a node, unless one runs there.
    pub(super) async fn start(&mut self, host: usize) {
        if self.processes[host].is_some() {
            return;
        }
        let mut spec = EntitySpec::new("ledger").shards(3);
        if self.setup.needs_majority {
            spec = spec.partition(PartitionPolicy::Majority);
        }
        if self.setup.disks == Disks::Awaited {
            spec = spec.wait_for_disk();
        }
        let timing = TimingConfig { evict_after: Some(EVICT_AFTER), ..TimingConfig::default() };
        let mut builder = self.cluster.builder(NAMES[host]).timing(timing).saved_entity::<Ledger>(spec);
        if self.setup.disks != Disks::None {
            builder = builder.data_dir("/data");
        }
        let node = self.bystanders.with_timer(builder, self.setup.has_wrong_clocks).start().await.unwrap();
        self.log(format_args!("n{host} starts as {}", node.replica()));
        self.last_id += 1;
        self.bystanders.subscribe(&node, self.last_id);
        self.processes[host] = Some((node, self.last_id));
    }

    /// Begins a deposit on a node, and publishes a message there.
    pub(super) fn deposit(&mut self, host: usize) {
        let Some((node, process)) = &self.processes[host] else { return };
        self.bystanders.publish(node, *process);
        self.last_id += 1;
        let id = self.last_id;
        let key = *self.rng.pick(&KEYS);
        let order = if self.rng.percent(10) { Order::Slow(id, SECOND / 50) } else { Order::Deposit(id) };
        let ledger = ledger(node, key);
        let clock = Arc::clone(&self.clock);
        self.log(format_args!("n{host} deposits {id} at {key}"));
        self.calls.spawn(async move {
            let began = clock.fetch_add(1, Ordering::Relaxed);
            let answer = ledger.call_within(order, CALL_TIMEOUT).await;
            Deposit { key, id, began, ended: clock.fetch_add(1, Ordering::Relaxed), answer }
        });
    }

    /// Lets time pass, with some deposits. The last ones are under way when it returns.
    pub(super) async fn pass(&mut self, span: Duration) {
        for _ in 0..3 {
            self.cluster.advance(span / 3).await;
            for _ in 0..2 {
                let host = self.rng.below(self.setup.nodes);
                self.deposit(host);
            }
        }
        let delay = Duration::from_millis(self.rng.below(4) as u64);
        self.cluster.advance(delay).await;
    }

    /// Starts all nodes, and waits until they agree.
    pub(super) async fn recover(&mut self) {
        for host in 0..self.setup.nodes {
            self.start(host).await;
        }
        self.cluster.settle_within(2 * LONG).await.unwrap();
        self.log(format_args!("all agree"));
    }

    pub(super) async fn check(mut self) -> Outcome {
        self.cluster.heal();
        self.recover().await;
        let deposits = std::mem::take(&mut self.calls).join_all().await;
        self.check_bystanders().await;
        let node = self.cluster.node(NAMES[0]);
        let mut outcome = Outcome {
            acknowledged: deposits.iter().filter(|deposit| deposit.answer.is_ok()).count(),
            has_repeated: self.count("unisono_entity_repeated_calls_total").await > 0.0,
            has_kept: false,
            histories: String::new(),
            trace_hash: self.cluster.trace_hash(),
        };
        for key in KEYS {
            let held = read(&node, key).await;
            node.wait_tables(LONG).await.unwrap();
            let kept = kept_deposits(&node, key);
            self.log(format_args!("{key} has {held:?}, and keeps {kept:?}"));
            outcome.has_kept |= !kept.is_empty();
            let of_key: Vec<_> = deposits.iter().filter(|deposit| deposit.key == key).collect();
            history::check_nothing_vanished(&of_key, &held, &kept);
            if self.setup.is_within_promise {
                history::check_nothing_lost(&of_key, &held);
                assert!(kept.is_empty(), "{key} has a conflict: {held:?}, {kept:?}");
                outcome.histories += &history::describe(&format!("{} {key}", self.cluster.seed()), &of_key, &held);
            }
        }
        let interrupted = deposits.iter().find(|it| matches!(it.answer, Err(MessageError::Interrupted { .. })));
        assert!(
            interrupted.is_none() || self.setup.has_wrong_clocks || !self.setup.is_within_promise,
            "{interrupted:?}"
        );
        outcome
    }

    async fn check_bystanders(&self) {
        let ticks = self.bystanders.ticks();
        let running: Vec<_> = self.processes.iter().flatten().collect();
        for (node, process) in &running {
            self.bystanders.publish(node, *process);
        }
        self.cluster.advance(3 * SECOND).await;
        assert!(self.bystanders.ticks() > ticks || self.setup.has_wrong_clocks, "the timer is silent");
        self.bystanders.check(&running.iter().map(|(_, process)| *process).collect::<Vec<_>>());
    }

    /// The sum of a metric over the nodes that run.
    async fn count(&self, metric: &str) -> f64 {
        let mut sum = 0.0;
        for (node, _) in self.processes.iter().flatten() {
            sum += node.metrics().await.unwrap().get(metric, &["ledger"]).unwrap();
        }
        sum
    }
}
