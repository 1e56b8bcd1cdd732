//! The nodes of a trial, their calls, and the check at its end.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use unisono::config::{FoundingConfig, TimingConfig};
use unisono::entity::EntitySpec;
use unisono::error::MessageError;
use unisono::internal::engine::Features;
use unisono::job::QueueStatus;
use unisono::member::Events;
use unisono::role::PartitionPolicy;
use unisono::testkit::{NodeOptions, Rng, TestCluster};
use unisono::{Builder, Cluster};

use super::bystanders::Bystanders;
use super::errands::{Errand, Hurt, HurtKind, Kind, run_errand, runs_by_id};
use super::history::{self, Deposit};
use crate::workloads::jobs::{
    Reminder, Wish, forget_runs, holds_within, queue, queue_spec, reminder, reminder_spec, with_queue,
};
use crate::workloads::saved::site::{FIVE_MINUTES, with_gate};
use crate::workloads::saved::{FIRST_MERGING_KEY, Ledger, Order, kept_deposits, ledger, read};
use crate::workloads::{LONG, SECOND};

pub(super) const NAMES: [&str; 5] = ["n0", "n1", "n2", "n3", "n4"];
pub(super) const EVICT_AFTER: Duration = Duration::from_secs(20);
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const KEYS: [u32; 4] = [1, 2, 3, FIRST_MERGING_KEY];
const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// What has happened in a trial.
pub(super) struct Outcome {
    pub(super) acknowledged: usize,
    pub(super) has_repeated: bool,
    pub(super) has_kept: bool,
    pub(super) has_stopped_all: bool,
    pub(super) has_met_stranger: bool,
    pub(super) errands: usize,
    pub(super) errands_run_again: usize,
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
    /// Whether n0 has the features of release 0.1.2.
    pub(super) has_released_node: bool,
    /// Whether `wait_for_disks` is longer than any start.
    pub(super) is_patient: bool,
}

impl Setup {
    pub(super) fn configure(self, mut builder: Builder, only_joins: bool) -> Builder {
        let mut founding = FoundingConfig::default();
        founding.join_only = only_joins;
        if self.is_patient {
            founding.wait_for_disks = FIVE_MINUTES;
        }
        if self.disks != Disks::None {
            builder = builder.data_dir("/data");
        }
        let timing = TimingConfig { evict_after: Some(EVICT_AFTER), ..TimingConfig::default() };
        self.with_types(with_gate(builder.timing(timing).stall_timeout(STALL_TIMEOUT).founding(founding)))
    }

    fn with_types(self, builder: Builder) -> Builder {
        let mut entities = [EntitySpec::new("ledger").shards(3), reminder_spec().shards(2)];
        let mut jobs = queue_spec().shards(2).concurrency(20);
        if self.needs_majority {
            entities = entities.map(|spec| spec.partition(PartitionPolicy::Majority));
            jobs = jobs.partition(PartitionPolicy::Majority);
        }
        if self.disks == Disks::Awaited {
            entities = entities.map(EntitySpec::wait_for_disk);
            jobs = jobs.wait_for_disk();
        }
        let [ledgers, reminders] = entities;
        with_queue(builder, jobs).saved_entity::<Ledger>(ledgers).saved_entity::<Reminder>(reminders)
    }
}

pub(super) struct World {
    pub(super) cluster: TestCluster,
    pub(super) rng: Rng,
    pub(super) setup: Setup,
    /// For the log. Asking the cluster would run its due events, and so change the trial.
    began: Instant,
    /// The simulated host of each node. It changes when the node moves to another address.
    pub(super) machines: Vec<String>,
    pub(super) has_stopped_all: bool,
    /// The node on each host, and the number of its process.
    pub(super) processes: Vec<Option<(Cluster, u32)>>,
    bystanders: Bystanders,
    pub(super) calls: JoinSet<Deposit>,
    errands: JoinSet<Errand>,
    hurts: Vec<Hurt>,
    /// When nodes that had started without a way to each other got one.
    pub(super) reunions: Vec<Instant>,
    /// The node whose disk was wiped. Its next start only joins, as the guide says.
    pub(super) empty_host: Option<usize>,
    /// The last number of a process or a deposit.
    last_id: u32,
    /// Counts the beginnings and ends of calls.
    clock: Arc<AtomicU64>,
}

impl World {
    pub(super) fn new(cluster: TestCluster) -> Self {
        forget_runs();
        let mut rng = Rng::new(cluster.seed());
        let needs_majority = rng.percent(40);
        let is_within_promise = rng.percent(70);
        let setup = Setup {
            nodes: *rng.pick(if needs_majority { &[3, 3, 4, 5] } else { &[2, 3, 3, 4] }),
            needs_majority,
            disks: *rng.pick(&[Disks::None, Disks::WrittenBehind, Disks::Awaited, Disks::Awaited]),
            is_within_promise,
            has_wrong_clocks: rng.percent(15),
            has_released_node: rng.percent(10),
            is_patient: is_within_promise || rng.percent(50),
        };
        if setup.has_released_node {
            cluster.set_engine_options(NAMES[0], NodeOptions::named(NAMES[0]).features(Features::RELEASE_0_1_2));
        }
        let processes = vec![None; setup.nodes];
        let bystanders = Bystanders::default();
        Self {
            cluster,
            rng,
            setup,
            began: Instant::now(),
            machines: NAMES.iter().take(setup.nodes).map(ToString::to_string).collect(),
            has_stopped_all: false,
            processes,
            bystanders,
            calls: JoinSet::new(),
            errands: JoinSet::new(),
            hurts: Vec::new(),
            reunions: Vec::new(),
            empty_host: None,
            last_id: 0,
            clock: Arc::default(),
        }
    }

    pub(super) fn log(&self, step: std::fmt::Arguments<'_>) {
        if crate::seeds::is_single_seed() {
            println!("{:>10.3} {step}", self.began.elapsed().as_secs_f64());
        }
    }

    pub(super) fn log_events(&self, node: &Cluster) {
        if crate::seeds::is_single_seed() {
            tokio::spawn(print_events(node.node().to_string(), node.events(), self.began));
        }
    }

    pub(super) fn note_hurt(&mut self, host: usize, kind: HurtKind) {
        self.hurts.push(Hurt { node: NAMES[host], began: Instant::now(), ended: None, kind });
    }

    pub(super) fn note_recovery(&mut self, host: usize) {
        for hurt in self.hurts.iter_mut().filter(|hurt| hurt.node == NAMES[host]) {
            hurt.ended.get_or_insert_with(Instant::now);
        }
    }

    /// Starts a node, unless one runs there.
    pub(super) async fn start(&mut self, host: usize) {
        if self.processes[host].is_some() {
            return;
        }
        self.note_recovery(host);
        let setup = self.setup;
        let bystanders = self.bystanders.clone();
        let only_joins = self.empty_host.take_if(|empty| *empty == host).is_some();
        let configure =
            move |builder| bystanders.with_timer(setup.configure(builder, only_joins), setup.has_wrong_clocks);
        let node = self.cluster.start_on(&self.machines[host], NAMES[host], configure).await.unwrap();
        self.log(format_args!("n{host} starts as {}", node.replica()));
        self.log_events(&node);
        self.last_id += 1;
        self.bystanders.subscribe(&node, self.last_id);
        self.processes[host] = Some((node, self.last_id));
    }

    /// Begins a deposit on a node, and publishes a message there. Sometimes it also asks for a job or an alarm.
    pub(super) fn deposit(&mut self, host: usize) {
        let Some((node, process)) = &self.processes[host] else { return };
        self.bystanders.publish(node, *process);
        self.last_id += 1;
        let id = self.last_id;
        if self.rng.percent(35) {
            self.log(format_args!("n{host} asks for errand {id}"));
            self.errands.spawn(run_errand(node, id, &mut self.rng));
        }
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
        let (errands, errands_run_again) = self.check_errands().await;
        let node = self.cluster.node(&self.machines[0]);
        let mut outcome = Outcome {
            acknowledged: deposits.iter().filter(|deposit| deposit.answer.is_ok()).count(),
            has_repeated: self.count("unisono_entity_repeated_calls_total").await > 0.0,
            has_kept: false,
            has_stopped_all: self.has_stopped_all,
            has_met_stranger: false,
            errands,
            errands_run_again,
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
        outcome.has_met_stranger = self.meet_stranger_sometimes().await;
        outcome
    }

    /// Returns how many were acknowledged, and how many of them ran again without having failed.
    async fn check_errands(&mut self) -> (usize, usize) {
        let errands = std::mem::take(&mut self.errands).join_all().await;
        let node = self.cluster.node(&self.machines[0]);
        let owed = || {
            let runs = runs_by_id();
            errands.iter().find(|errand| errand.is_owed(runs.get(&errand.id).map_or(&[], Vec::as_slice)))
        };
        let is_empty = || queue(&node).status().unwrap() == QueueStatus::default();
        holds_within(10 * LONG, || owed().is_none() && is_empty()).await;
        assert!(owed().is_none() && is_empty(), "{:?} is lost, or {:?} is stuck", owed(), queue(&node).status());
        let mut runs = runs_by_id();
        let mut run_again = 0;
        for errand in &errands {
            let runs = runs.remove(&errand.id).unwrap_or_default();
            run_again += usize::from(runs.iter().filter(|run| !run.has_failed()).count() > 1);
            if !self.setup.has_wrong_clocks {
                errand.check_not_early(&runs);
            }
            if !self.setup.is_within_promise || self.setup.has_wrong_clocks {
                continue;
            }
            errand.check_not_too_often(&runs, &self.hurts, &self.reunions);
            if errand.kind == Kind::Posted && !runs.is_empty() {
                let (_, posted) = reminder(&node, errand.id).call_within(Wish::Read, LONG).await.unwrap();
                assert_eq!(posted, [errand.id], "a job has run without its save");
            }
        }
        (errands.iter().filter(|errand| errand.is_acknowledged).count(), run_again)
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

async fn print_events(node: String, mut events: Events, began: Instant) {
    while let Some(event) = events.next().await {
        if let Ok(event) = event {
            println!("{:>10.3}     {node}: {event}", began.elapsed().as_secs_f64());
        }
    }
}
