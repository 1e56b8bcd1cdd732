//! Stops of all hosts, and their boots in any order, with a data directory and no other setting. Hosts are late, lose
//! their power, have full disks or a wrong clock, and are restarted by a supervisor while they wait.
//!
//! A model of its own says when the hosts that have booted may be ready, and then requires it. The ledger has each
//! acknowledged deposit. One may be only in a conflicting version if the cluster went on without a host that ran last.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::join_all;
use unisono::Builder;
use unisono::internal::testkit::Rng;
use unisono::job::JobOptions;
use unisono::testkit::{Delay, DiskFault, NetworkRule, Skew, TestCluster};

use super::hosts::{MS, NAMES};
use crate::seeds::{SeedResults, Seeds};
use crate::workloads::durable::settings;
use crate::workloads::jobs::{Work, forget_runs, holds_within, queue, queue_spec, runs, with_queue};
use crate::workloads::saved::{Ledger, Order, kept_deposits, ledger, read, spec};
use crate::workloads::wrong_clocks::{HOUR, time_error, unset_clock};
use crate::workloads::{LONG, SECOND};

const ACCOUNTS: u32 = 3;

/// The keys of two sessions, and the id of a delayed job. One session ends during the stop, the rest an hour after it.
const LIVE_SESSION: u32 = 1;
const ENDED_SESSION: u32 = 2;
const DELAYED_JOB: u32 = 3;

/// Within this time, all members have found an unplugged one Down.
const UNTIL_DOWN: Duration = Duration::from_secs(8);

/// What programs give to `wait_ready`.
const READY_WITHIN: Duration = Duration::from_secs(10);

type Hosts = BTreeSet<usize>;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Stop {
    PowerCut,
    /// After 20 s of full disks.
    FullDisks,
    /// So many hosts lose their power one after another, and then the rest.
    Staged(usize),
    Leaves,
}

/// What the hosts knew when they stopped.
struct Model {
    stop: Stop,
    /// For each host, those that ran beside it at its end, and itself.
    companions: Vec<Hosts>,
    last: Hosts,
}

impl Model {
    fn may_be_ready(&self, booted: &Hosts) -> bool {
        if self.stop == Stop::Leaves {
            return booted.is_superset(&self.last);
        }
        booted.iter().any(|host| 2 * booted.len() > self.companions[*host].union(booted).count())
    }
}

struct Trial {
    cluster: TestCluster,
    rng: Rng,
    size: usize,
    running: Hosts,
    last_deposit: u32,
    acknowledged: Rc<RefCell<BTreeSet<u32>>>,
    /// Whether the cluster has served without a host that ran last.
    has_gone_on: bool,
}

fn with_disk(builder: Builder) -> Builder {
    with_queue(builder.data_dir("/data").saved_entity::<Ledger>(spec().shards(ACCOUNTS)), queue_spec().shards(1))
}

impl Trial {
    fn log(&self, step: std::fmt::Arguments<'_>) {
        if crate::seeds::is_single_seed() {
            println!("{:>10.3} {step}", self.cluster.elapsed().as_secs_f64());
        }
    }

    fn shuffled_hosts(&mut self) -> Vec<usize> {
        let mut hosts = Vec::from_iter(0..self.size);
        hosts.sort_by_cached_key(|_| self.rng.next());
        hosts
    }

    async fn boot(&mut self, host: usize) {
        self.log(format_args!("n{host} boots"));
        self.cluster.disk(NAMES[host]).repair();
        self.cluster.start(NAMES[host], with_disk).await.unwrap();
        self.running.insert(host);
    }

    fn unplug(&mut self, host: usize) {
        self.log(format_args!("n{host} loses its power"));
        self.cluster.unplug(NAMES[host]);
        self.running.remove(&host);
    }

    fn ready_hosts(&self) -> Hosts {
        self.running.iter().copied().filter(|host| self.cluster.node(NAMES[*host]).is_ready()).collect()
    }

    /// Each ready host makes a deposit. A call that takes longer than `span` is given up.
    async fn deposit_within(&mut self, span: Duration) {
        let mut calls = Vec::new();
        for host in self.ready_hosts() {
            self.last_deposit += 1;
            let id = self.last_deposit;
            let account = ledger(&self.cluster.node(NAMES[host]), id % ACCOUNTS);
            let acknowledged = Rc::clone(&self.acknowledged);
            calls.push(async move {
                if account.call_within(Order::Deposit(id), span).await.is_ok() {
                    acknowledged.borrow_mut().insert(id);
                }
            });
        }
        join_all(calls).await;
    }

    async fn work_for(&mut self, span: Duration) {
        let until = self.cluster.elapsed() + span;
        while let Some(rest) = until.checked_sub(self.cluster.elapsed()).filter(|rest| !rest.is_zero()) {
            self.cluster.advance(rest.min(SECOND / 2)).await;
            self.deposit_within(SECOND / 2).await;
        }
    }

    async fn stop_all(&mut self) -> Model {
        let staged = Stop::Staged(self.rng.below(self.size));
        let stop = *self.rng.pick(&[Stop::PowerCut, Stop::FullDisks, staged, staged, Stop::Leaves, Stop::Leaves]);
        self.log(format_args!("{stop:?}"));
        let mut companions = vec![Hosts::new(); self.size];
        let early = match stop {
            Stop::Staged(count) => count,
            Stop::Leaves => self.size - 1,
            Stop::PowerCut | Stop::FullDisks => 0,
        };
        for host in self.shuffled_hosts().into_iter().take(early) {
            companions[host].clone_from(&self.running);
            self.stop_one(host, stop).await;
            self.work_for(if stop == Stop::Leaves { SECOND } else { UNTIL_DOWN }).await;
        }
        let last = self.running.clone();
        if stop == Stop::FullDisks {
            for host in &last {
                self.cluster.disk(NAMES[*host]).set_fault(DiskFault::Full);
            }
            self.work_for(20 * SECOND).await;
        }
        // The stop follows the last acknowledgement at once.
        self.deposit_within(SECOND).await;
        for host in &last {
            companions[*host].clone_from(&last);
            self.stop_one(*host, stop).await;
        }
        Model { stop, companions, last }
    }

    async fn stop_one(&mut self, host: usize, stop: Stop) {
        if stop != Stop::Leaves {
            return self.unplug(host);
        }
        self.log(format_args!("n{host} leaves"));
        self.cluster.node(NAMES[host]).leave().await.unwrap();
        self.running.remove(&host);
    }

    /// Returns the hosts that had booted when the model first let them be ready.
    async fn boot_all(&mut self, model: &Model) -> Hosts {
        let mut first_quorum = None;
        for host in self.shuffled_hosts() {
            self.boot(host).await;
            let pause = *self.rng.pick(&[MS, SECOND, 5 * SECOND, 30 * SECOND]);
            if model.may_be_ready(&self.running) {
                first_quorum.get_or_insert(self.running.clone());
                if pause > SECOND {
                    let are_ready = holds_within(READY_WITHIN, || self.ready_hosts() == self.running).await;
                    assert!(are_ready, "{:?} wait in vain", self.running);
                }
                self.has_gone_on |= pause > READY_WITHIN && !self.running.is_superset(&model.last);
                self.work_for(pause).await;
                continue;
            }
            self.cluster.advance(pause).await;
            assert_eq!(self.ready_hosts(), Hosts::new(), "{:?} resume from old disks", self.running);
            if self.rng.percent(30) {
                self.stop_one(host, Stop::Leaves).await;
                self.boot(host).await;
            }
        }
        first_quorum.expect("all disks are a quorum")
    }

    async fn plan_expiries(&mut self, downtime: Duration) {
        let node = self.cluster.node(NAMES[0]);
        settings(&node).insert_for(&LIVE_SESSION, &0, downtime + HOUR).unwrap();
        settings(&node).insert_for(&ENDED_SESSION, &0, downtime / 2).unwrap();
        queue(&node).enqueue_with(&Work::new(DELAYED_JOB), JobOptions::new().delay(downtime + HOUR)).await.unwrap();
        self.work_for(2 * SECOND).await;
    }

    fn check_expiries(&self) {
        for name in &NAMES[..self.size] {
            let node = self.cluster.node(name);
            assert!(time_error(&self.cluster, &node) < 3 * SECOND, "the time is wrong at {name}");
            assert_eq!(settings(&node).get(&LIVE_SESSION), Some(0), "a session has expired early");
            assert_eq!(settings(&node).get(&ENDED_SESSION), None, "an expired session has returned");
        }
        assert!(runs(DELAYED_JOB).is_empty(), "a delayed job has run early");
    }

    /// Returns the number of acknowledged deposits that only conflicting versions have.
    async fn check_deposits(&self) -> usize {
        let node = self.cluster.node(NAMES[0]);
        let mut missing = self.acknowledged.borrow().clone();
        for account in 0..ACCOUNTS {
            for id in read(&node, account).await {
                missing.remove(&id);
            }
        }
        assert!(missing.is_empty() || self.has_gone_on, "the deposits {missing:?} have left their accounts");
        // A conflict is reported once its entity has been loaded.
        self.cluster.advance(5 * SECOND).await;
        for id in &missing {
            assert!(kept_deposits(&node, id % ACCOUNTS).contains(id), "deposit {id} is lost");
        }
        missing.len()
    }
}

/// Returns how many deposits were acknowledged, and how many of them are only in conflicting versions.
async fn run(cluster: TestCluster) -> (usize, usize) {
    forget_runs();
    let mut rng = Rng::new(cluster.seed());
    let size = *rng.pick(&[1, 2, 3, 3, 3, 4, 5]);
    let _latency = rng.percent(30).then(|| cluster.network().add(NetworkRule::delay(Delay::Fixed(20 * MS))));
    let acknowledged = Rc::default();
    let mut trial =
        Trial { cluster, rng, size, running: Hosts::new(), last_deposit: 0, acknowledged, has_gone_on: false };
    for host in 0..size {
        trial.boot(host).await;
    }
    trial.cluster.settle().await.unwrap();
    let downtime = *trial.rng.pick(&[HOUR / 2, 3 * HOUR / 2]);
    trial.plan_expiries(downtime).await;
    let model = trial.stop_all().await;
    trial.cluster.advance(downtime).await;

    let wrong_host = trial.rng.below(size);
    let skews = [Skew::default(), Skew::ahead(2 * HOUR), Skew::behind(2 * HOUR), unset_clock(&trial.cluster)];
    let skew = *trial.rng.pick(&skews);
    trial.log(format_args!("the clock of n{wrong_host} has {skew:?}"));
    trial.cluster.set_skew(NAMES[wrong_host], skew);
    let first_quorum = trial.boot_all(&model).await;
    trial.cluster.settle_within(LONG).await.unwrap();
    trial.work_for(2 * SECOND).await;
    // A host that needs no other disk has no other clock either.
    if skew == Skew::default() || first_quorum != Hosts::from([wrong_host]) {
        trial.check_expiries();
    }
    let in_conflict = trial.check_deposits().await;
    (trial.acknowledged.take().len(), in_conflict)
}

pub(crate) fn run_trial(seed: u64) {
    TestCluster::run(seed, run);
}

#[test]
fn no_restart_resumes_from_old_disks_or_a_wrong_clock() {
    let run = SeedResults::collect(Seeds { quick: 60, long: 2_000 }, |seed| TestCluster::run(seed, run));
    let counts = run.expect_no_failure();
    let acknowledged: usize = counts.iter().map(|(acknowledged, _)| acknowledged).sum();
    let in_conflict: usize = counts.iter().map(|(_, in_conflict)| in_conflict).sum();
    println!("{acknowledged} acknowledged deposits, {in_conflict} only in conflicting versions");
}
