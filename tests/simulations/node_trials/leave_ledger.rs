//! Overlapping leaves and joins, under slow links, loss, partitions, freezes, wrong clocks and failing disks. Some
//! nodes speak the protocol of the last release. No node crashes.
//!
//! The ledger has each write that a node has acknowledged. In the end, each must be on a node that stays or on a disk,
//! or the result of some leave must count it. The one exception is a replicated write, if one holder leaves
//! while a partition separates it from another, and that one leaves too.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::task::JoinHandle;
use unisono::error::LeaveError;
use unisono::internal::testkit::Rng;
use unisono::job::{JobContext, QueueSpec};
use unisono::member::Unsaved;
use unisono::testkit::{DiskFault, NetworkRule, NodeOptions, RuleGuard, Skew, TestCluster};
use unisono::{Builder, Cluster, Lww, Table, TableConfig};

use crate::seeds::{Seeds, run_all};
use crate::workloads::sickness::ThinLink;
use crate::workloads::{LONG, SECOND};

const MS: Duration = Duration::from_millis(1);

/// A result names only its first 1,000 rows.
const MAX_WRITES: usize = 600;

type LeaveResult = Result<Unsaved, LeaveError>;

/// The node that has acknowledged each write. The key of a write has its position.
#[derive(Clone, Default)]
struct Ledger(Arc<Mutex<Vec<String>>>);

impl Ledger {
    fn write(&self, node: &Cluster, is_durable: bool, bytes: usize) {
        let mut writes = self.0.lock().unwrap();
        let key = format!("<{}>", writes.len());
        if writes.len() < MAX_WRITES
            && table(node, is_durable).is_some_and(|it| it.insert(&key, &"7".repeat(bytes)).is_ok())
        {
            writes.push(node.node().to_string());
        }
    }
}

/// The values are text: unoptimized, serde takes far longer for a `Vec<u8>`.
fn table(node: &Cluster, is_durable: bool) -> Option<Table<String, Lww<String>>> {
    node.table(if is_durable { TableConfig::new("on-disk").durable() } else { TableConfig::new("in-memory") }).ok()
}

fn position_of(key: &str) -> Option<usize> {
    key.rsplit_once('<')?.1.strip_suffix('>')?.parse().ok()
}

fn positions_on(node: &Cluster, has_disks: bool) -> BTreeSet<usize> {
    let tables = [false, has_disks].into_iter().filter_map(|is_durable| table(node, is_durable));
    tables.flat_map(|table| table.iter()).filter_map(|(key, _)| position_of(&key)).collect()
}

struct Leave {
    node: Cluster,
    task: JoinHandle<LeaveResult>,
    /// The nodes that were cut off from all others during this leave.
    isolated: BTreeSet<String>,
}

/// A node that has left.
struct Departure {
    name: String,
    result: LeaveResult,
    last_rows: BTreeSet<usize>,
    isolated: BTreeSet<String>,
}

impl Departure {
    /// Whether a partition hid this leave from `other`. Each then takes the other for a node that stays.
    fn was_hidden_from(&self, other: &Self) -> bool {
        self.name != other.name && (self.isolated.contains(&self.name) || self.isolated.contains(&other.name))
    }
}

struct Trial {
    cluster: TestCluster,
    rng: Rng,
    ledger: Ledger,
    has_disks: bool,
    has_jobs: bool,
    started: usize,
    staying: Vec<String>,
    leaves: Vec<Leave>,
    /// The nodes that are cut off from all others.
    isolated: BTreeSet<String>,
    bad_links: Vec<RuleGuard>,
    has_faults: bool,
}

impl Trial {
    fn new(cluster: TestCluster, rng: Rng, has_disks: bool, has_jobs: bool) -> Self {
        Self {
            cluster,
            rng,
            ledger: Ledger::default(),
            has_disks,
            has_jobs,
            started: 0,
            staying: Vec::new(),
            leaves: Vec::new(),
            isolated: BTreeSet::new(),
            bad_links: Vec::new(),
            has_faults: false,
        }
    }

    async fn start(&self, name: &str) -> Cluster {
        let (has_disks, has_jobs, ledger) = (self.has_disks, self.has_jobs, self.ledger.clone());
        let set_up = move |mut builder: Builder| {
            if has_disks {
                builder = builder.data_dir("/data");
            }
            let ledger = ledger.clone();
            let work = move |millis: u32, context: JobContext| {
                let ledger = ledger.clone();
                async move {
                    tokio::time::sleep(millis * MS).await;
                    ledger.write(context.cluster(), has_disks, 10);
                    Ok(())
                }
            };
            if has_jobs { builder.job_queue(QueueSpec::new("jobs").shards(2), work) } else { builder }
        };
        self.cluster.start(name, set_up).await.unwrap()
    }

    async fn add_node(&mut self) -> String {
        let name = format!("n{}", self.started);
        self.started += 1;
        if self.rng.percent(20) {
            self.cluster.set_skew(&name, Skew::from_millis(*self.rng.pick(&[-7_200_000, -5_000, 5_000, 7_200_000])));
        }
        if self.rng.percent(15) {
            self.cluster.set_engine_options(&name, NodeOptions::named(&name).last_release());
        }
        self.start(&name).await;
        self.staying.push(name.clone());
        name
    }

    fn slow_down(&mut self, name: &str) {
        let bytes_per_second = *self.rng.pick(&[20_000, 125_000, 1_250_000]);
        let link = ThinLink { bytes_per_second, round_trip: *self.rng.pick(&[2, 40, 200]) * MS };
        self.bad_links.extend(link.attach(&self.cluster, name));
        self.has_faults = true;
    }

    fn write_burst(&mut self, node: &Cluster) {
        let (is_durable, bytes) = (self.has_disks && self.rng.percent(60), *self.rng.pick(&[10, 1_000, 8_000]));
        for _ in 0..*self.rng.pick(&[1, 10, 100]) {
            self.ledger.write(node, is_durable, bytes);
        }
        if let Ok(jobs) = node.jobs::<u32>("jobs") {
            let millis = *self.rng.pick(&[0, 30, 150]);
            tokio::spawn(async move { jobs.enqueue(&millis).await });
        }
    }

    fn leave(&mut self, name: &str, node: Cluster) {
        let deadline = self.rng.percent(20).then(|| *self.rng.pick(&[100, 600, 3_000]) * MS);
        self.has_faults |= deadline.is_some();
        self.staying.retain(|other| other != name);
        if self.rng.percent(15) {
            assert!(node.leave().now_or_never().is_none(), "the caller gives up, and calls again");
        }
        let leaver = node.clone();
        let leave = async move {
            match deadline {
                Some(deadline) => leaver.leave_within(deadline).await,
                None => leaver.leave().await,
            }
        };
        self.leaves.push(Leave { node, task: tokio::spawn(leave), isolated: self.isolated.clone() });
    }

    fn isolate(&mut self, name: &str) {
        let running = self.leaves.iter_mut().filter(|leave| !leave.task.is_finished());
        for isolated in running.map(|leave| &mut leave.isolated).chain([&mut self.isolated]) {
            isolated.insert(name.to_owned());
        }
        let host = [self.cluster.index(name)];
        let network = self.cluster.network();
        self.bad_links.extend([NetworkRule::cut().from(&host), NetworkRule::cut().to(&host)].map(|it| network.add(it)));
    }

    async fn freeze(&mut self, name: &str) {
        self.cluster.freeze(name);
        self.cluster.advance(*self.rng.pick(&[300, 2_000, 8_000]) * MS).await;
        self.cluster.resume(name);
    }

    async fn take_step(&mut self, may_hurt: bool) {
        let name = self.rng.pick(&self.staying).clone();
        let node = self.cluster.node(&name);
        let step = self.rng.below(if may_hurt { 15 } else { 9 });
        if crate::seeds::is_single_seed() {
            println!("{:?}: step {step} at {name}", self.cluster.elapsed());
        }
        match step {
            0..3 => self.write_burst(&node),
            3..7 => {
                if self.rng.percent(60) {
                    self.write_burst(&node);
                }
                self.leave(&name, node);
            }
            7..9 => {
                let joiner = self.add_node().await;
                if may_hurt && self.rng.percent(60) {
                    self.slow_down(&joiner);
                }
            }
            9..11 => self.slow_down(&name),
            11 => self.isolate(&name),
            12 if self.has_disks => {
                self.cluster.disk(&name).set_fault(*self.rng.pick(&[DiskFault::Full, DiskFault::Failing]));
            }
            13 => self.freeze(&name).await,
            _ => {
                self.bad_links.clear();
                self.isolated.clear();
            }
        }
        self.has_faults |= step >= 9;
        self.cluster.advance(*self.rng.pick(&[0, 1, 5, 30, 100, 500, 3_000]) * MS).await;
    }

    async fn wait_for_leaves(&mut self) -> Vec<Departure> {
        let mut departures = Vec::new();
        for Leave { node, task, isolated } in std::mem::take(&mut self.leaves) {
            let result = task.await.unwrap();
            let last_rows = positions_on(&node, self.has_disks);
            departures.push(Departure { name: node.node().to_string(), result, last_rows, isolated });
        }
        departures
    }

    /// The positions of the writes that these nodes hold.
    async fn held_by(&self, names: &[String]) -> BTreeSet<usize> {
        let mut held = BTreeSet::new();
        for node in names.iter().map(|name| self.cluster.node(name)) {
            node.wait_ready(10 * LONG).await.unwrap();
            held.extend(positions_on(&node, self.has_disks));
        }
        held
    }

    /// Ends all faults, and compares the ledger with what is held and with what the leaves have reported.
    async fn check(&mut self, founders: &[String], departures: &[Departure]) {
        self.bad_links.clear();
        let left: Vec<_> = departures.iter().map(|departure| departure.name.clone()).collect();
        for name in left.iter().chain(&self.staying).filter(|_| self.has_disks) {
            self.cluster.disk(name).repair();
        }
        self.cluster.advance(SECOND).await;
        // Jobs go on, and their writes are not at stake.
        let writers = self.ledger.0.lock().unwrap().clone();
        let mut held = self.held_by(&self.staying).await;
        if self.has_disks {
            for name in &left {
                self.start(name).await;
            }
            held.extend(self.held_by(&left).await);
        }

        let results: Vec<_> = departures.iter().map(|departure| &departure.result).collect();
        let has_staying_founder = founders.iter().any(|name| self.staying.contains(name));
        for (position, writer) in writers.iter().enumerate().filter(|(position, _)| !held.contains(position)) {
            let counts = |rows: &Unsaved| rows.names.iter().any(|name| position_of(name) == Some(position));
            let is_in_error = results.iter().filter_map(|result| result.as_ref().err()?.unsaved()).any(counts);
            // Only a node without a cluster may lose rows and succeed. A joiner may never have found one.
            let may_succeed = !(has_staying_founder && founders.contains(writer));
            let is_counted = is_in_error || (may_succeed && results.iter().copied().flatten().any(counts));
            let holders = || departures.iter().filter(|departure| departure.last_rows.contains(&position));
            let is_unknowable =
                !has_staying_founder && holders().any(|one| holders().any(|other| one.was_hidden_from(other)));
            assert!(
                is_counted || is_unknowable,
                "write {position} of {writer} is lost, and no result counts it: {left:?} say {results:?}"
            );
        }
        for Departure { name, result, .. } in departures {
            let is_calm = has_staying_founder && !self.has_faults;
            let is_wrong = matches!(result, Err(LeaveError::NoAnswer { .. } | LeaveError::Gone(_)))
                || (is_calm && *result != Ok(Unsaved::default()));
            assert!(!is_wrong, "without a reason, {name} says {result:?}");
        }
    }
}

async fn run(cluster: TestCluster) {
    let mut rng = Rng::new(cluster.seed());
    let (has_disks, has_jobs, may_hurt) = (rng.percent(35), rng.percent(30), rng.percent(80));
    let mut trial = Trial::new(cluster, rng, has_disks, has_jobs);
    for _ in 0..trial.rng.between(2, 4) {
        trial.add_node().await;
    }
    trial.cluster.settle().await.unwrap();
    let founders = trial.staying.clone();
    let loss = if may_hurt { *trial.rng.pick(&[0.0, 0.01, 0.05]) } else { 0.0 };
    let lossy_network = trial.cluster.network().add(NetworkRule::loss(loss));
    for _ in 0..trial.rng.between(4, 14) {
        if !trial.staying.is_empty() {
            trial.take_step(may_hurt).await;
        }
    }
    let departures = trial.wait_for_leaves().await;
    drop(lossy_network);
    trial.has_faults |= loss > 0.0;
    trial.check(&founders, &departures).await;
}

pub(crate) fn run_trial(seed: u64) {
    TestCluster::run(seed, run);
}

#[test]
fn each_acknowledged_write_is_kept_or_counted() {
    run_all(Seeds { quick: 100, long: 5_000 }, run_trial);
}

async fn two_of_three_leave_amid_jobs(cluster: TestCluster) {
    let rng = Rng::new(cluster.seed());
    let mut trial = Trial { has_faults: true, ..Trial::new(cluster, rng, false, true) };
    let founders = [trial.add_node().await, trial.add_node().await, trial.add_node().await];
    trial.cluster.settle().await.unwrap();
    let lossy_network = trial.cluster.network().add(NetworkRule::loss(0.01));
    let jobs = trial.cluster.node(&founders[2]).jobs::<u32>("jobs").unwrap();
    for millis in 100..120 {
        jobs.enqueue(&millis).await.unwrap();
    }
    for name in &founders[..2] {
        trial.cluster.advance(MS * u32::try_from(trial.rng.below(100)).unwrap()).await;
        trial.leave(name, trial.cluster.node(name));
    }
    let departures = trial.wait_for_leaves().await;
    drop(lossy_network);
    trial.check(&founders, &departures).await;
}

#[test]
fn the_writes_of_jobs_survive_two_leaves_at_one_percent_loss() {
    run_all(Seeds { quick: 100, long: 2_000 }, |seed| TestCluster::run(seed, two_of_three_leave_amid_jobs));
}
