//! [`World`]: the hosts of a trial, their processes, and the passing of time.

use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use tokio::time::Instant;
use unisono::config::FoundingConfig;
use unisono::internal::testkit::Rng;
use unisono::member::{Events, Phase};
use unisono::testkit::{DiskImage, NodeOptions, RuleGuard, Simulation, TestCluster};
use unisono::{Cluster, Event};

use super::fault_log::{FaultLog, HurtKind};
use super::jobs::TrackedJobs;
use super::ledgers::Ledgers;
use super::named_calls::NamedCalls;
use super::setup::{Program, Setup};
use super::starts::ColdStart;
use super::table_history::{DiskAge, Promises};
use super::table_workload::{TableUser, TableWorkload};
use super::topics_and_timers::TopicsAndTimers;
use super::transfers::Payments;
use super::web_nodes::WebNode;
use crate::known_anomalies;
use crate::workloads::event_mirror::EventMirror;
use crate::workloads::jobs::forget_runs;
use crate::workloads::steady_writes::{BUSY_TABLE, SteadyWrites};
use crate::workloads::{LONG, SECOND};

pub(super) const NAMES: [&str; 5] = ["n0", "n1", "n2", "n3", "n4"];
pub(super) const MS: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(super) struct Host {
    /// The simulated machine. It changes when the node moves to another address.
    pub(super) machine: String,
    pub(super) process: Option<Process>,
    pub(super) promises: Promises,
    /// Whether it has no disk, or an empty one. Beside entities it then only joins, as the guide says.
    pub(super) knows_no_cluster: bool,
    /// Whether its disk is new, and has only met nodes without one. No other disk can name it then.
    pub(super) is_unlisted: bool,
    /// Of its last process.
    program: Program,
    pub(super) has_run: bool,
    pub(super) has_left: bool,
    pub(super) has_disk_fault: bool,
    /// Whether its disk was faulty at the stop of all from which it has just returned.
    pub(super) has_missed_saves: bool,
    /// Whether its disk had a fault until it moved to another address, and has not started since.
    pub(super) has_moved_faulty_disk: bool,
    pub(super) has_wrong_clock: bool,
    /// Whether it had a shard of the ledgers at the last look.
    pub(super) hosts_ledgers: bool,
}

pub(super) struct Process {
    pub(super) node: Cluster,
    pub(super) number: u32,
    pub(super) user: TableUser,
    pub(super) mirror: EventMirror,
    /// Whether it has taken part in the last calm, and has not been hurt since.
    pub(super) holds_all: bool,
    pub(super) pause: Option<Pause>,
}

type TimedEvent = (Instant, Event);

pub(super) enum Pause {
    /// With the numbers of the other processes that it knows.
    Frozen(Vec<u32>),
    Hung,
}

pub(super) struct World {
    pub(super) cluster: TestCluster,
    pub(super) rng: Rng,
    pub(super) setup: Setup,
    pub(super) hosts: Vec<Host>,
    pub(super) web_nodes: Vec<WebNode>,
    pub(super) faults: FaultLog,
    /// The hosts that are cut off from the others.
    pub(super) side: Vec<usize>,
    pub(super) split: Vec<RuleGuard>,
    pub(super) bad_links: Vec<RuleGuard>,
    pub(super) zone_latency: Option<RuleGuard>,
    /// From a stop of all until the next calm of all.
    pub(super) cold_start: Option<ColdStart>,
    pub(super) disk_copy: Option<(DiskImage, Promises)>,
    pub(super) tables: TableWorkload,
    pub(super) ledgers: Ledgers,
    pub(super) jobs: TrackedJobs,
    pub(super) payments: Payments,
    pub(super) named_calls: NamedCalls,
    pub(super) topics_and_timers: TopicsAndTimers,
    /// Whether the entities are called, and their promise limits the nemesis.
    pub(super) checks_entities: bool,
    /// From the last heal on, in a busy trial.
    steady_writes: Option<SteadyWrites>,
    last_id: u32,
    events: (Sender<TimedEvent>, Receiver<TimedEvent>),
    /// For the log. Asking the cluster would run its due events, and so change the trial.
    began: Instant,
}

impl Process {
    fn hosts_ledgers(&self) -> bool {
        let status = self.node.status();
        let shards = status.roles.iter().filter(|role| role.spec.name.starts_with("entity:ledger/"));
        shards.flat_map(|shard| &shard.hosts).any(|host| host.replica == status.replica)
    }

    pub(super) fn is_frozen(&self) -> bool {
        matches!(self.pause, Some(Pause::Frozen(_)))
    }

    pub(super) fn is_ready(&self) -> bool {
        matches!(self.node.status().phase, Phase::Standalone | Phase::Clustered) && !self.is_frozen()
    }
}

impl Host {
    pub(super) fn runs(&self) -> bool {
        self.process.is_some()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.process.as_ref().is_some_and(Process::is_ready)
    }
}

impl World {
    pub(super) fn new(cluster: TestCluster, setup: Setup, rng: Rng) -> Self {
        forget_runs();
        cluster.with_simulation(Simulation::count_voters);
        let mut hosts = Vec::new();
        for (host, name) in NAMES[..setup.nodes].iter().enumerate() {
            hosts.push(Host {
                machine: (*name).to_owned(),
                knows_no_cluster: host >= setup.founders,
                ..Host::default()
            });
        }
        Self {
            faults: FaultLog::new(&setup),
            checks_entities: setup.has_entities,
            cluster,
            rng,
            setup,
            hosts,
            web_nodes: Vec::new(),
            side: Vec::new(),
            split: Vec::new(),
            bad_links: Vec::new(),
            zone_latency: None,
            cold_start: None,
            disk_copy: None,
            tables: TableWorkload::default(),
            ledgers: Ledgers::default(),
            jobs: TrackedJobs::default(),
            payments: Payments::default(),
            named_calls: NamedCalls::default(),
            topics_and_timers: TopicsAndTimers::default(),
            steady_writes: None,
            last_id: 0,
            events: channel(),
            began: Instant::now(),
        }
    }

    /// Prints a step, if a single seed runs.
    pub(super) fn log(&self, step: std::fmt::Arguments<'_>) {
        if crate::seeds::is_single_seed() {
            println!("{:>10.3} {step}", self.time_of(Instant::now()));
        }
    }

    /// In seconds, as in the log.
    pub(super) fn time_of(&self, moment: Instant) -> f64 {
        (moment - self.began).as_secs_f64()
    }

    /// A number for a process or a call.
    pub(super) fn next_id(&mut self) -> u32 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn hosts_where(&self, wanted: impl Fn(&Host) -> bool) -> Vec<usize> {
        (0..self.hosts.len()).filter(|host| wanted(&self.hosts[*host])).collect()
    }

    pub(super) fn pick_host(&mut self, wanted: impl Fn(&Host) -> bool) -> Option<usize> {
        let hosts = self.hosts_where(wanted);
        (!hosts.is_empty()).then(|| *self.rng.pick(&hosts))
    }

    pub(super) fn shuffled_hosts(&mut self) -> Vec<usize> {
        let mut hosts = self.hosts_where(|_| true);
        hosts.sort_by_cached_key(|_| self.rng.next());
        hosts
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = &Process> {
        self.hosts.iter().flat_map(|host| &host.process)
    }

    /// The node of a host that runs.
    pub(super) fn node(&self, host: usize) -> Cluster {
        self.cluster.node(&self.hosts[host].machine)
    }

    /// The other nodes that are ready, on the side of this one.
    pub(super) fn ready_neighbours(&self, host: usize) -> Vec<usize> {
        let mut others = self.hosts_where(Host::is_ready);
        others.retain(|other| *other != host && self.side.contains(other) == self.side.contains(&host));
        others
    }

    pub(super) fn hosts_entities(&self, host: usize) -> bool {
        self.hosts[host].runs() && self.hosts[host].program != Program::WitnessOnly && !self.setup.is_caller(host)
    }

    fn running_disks(&self) -> usize {
        self.hosts_where(Host::runs).into_iter().filter(|host| self.setup.has_disk(*host)).count()
    }

    pub(super) fn job_workers(&self) -> usize {
        (0..self.hosts.len())
            .filter(|host| self.hosts_entities(*host) && self.hosts[*host].program == Program::Whole)
            .count()
    }

    /// When all run, one is a worker.
    fn draw_program(&mut self, host: usize) -> Program {
        self.hosts[host].program = Program::Whole;
        let are_all_whole = self.hosts.iter().all(|other| other.program == Program::Whole);
        if self.setup.may_have_witness_only() && self.setup.has_disk(host) && are_all_whole && self.rng.percent(30) {
            Program::WitnessOnly
        } else if self.job_workers() > 0 && self.rng.percent(25) {
            Program::WithoutJobHandler
        } else {
            Program::Whole
        }
    }

    pub(super) fn has_network_fault(&self) -> bool {
        !self.side.is_empty() || !self.bad_links.is_empty()
    }

    /// Starts a node, unless one runs there.
    pub(super) async fn start(&mut self, host: usize) {
        let min_nodes = if !self.setup.has_entities && self.rng.percent(10) { 2 } else { 1 };
        self.start_with_min_nodes(host, min_nodes).await;
    }

    pub(super) async fn start_with_min_nodes(&mut self, host: usize, min_nodes: usize) {
        if self.hosts[host].runs() {
            return;
        }
        self.note_missed_saves(host);
        self.repair_disk(host);
        self.set_clock(host, 25);
        self.note_start(host);
        if !self.setup.has_disk(host) {
            // What its former process knew of the age of the cluster has ended with it.
            self.hosts[host].promises.age = DiskAge::Unknown;
        }
        let mut options = NodeOptions::named(NAMES[host]).departed_authors(self.setup.departed_authors);
        if host == 0 && self.setup.has_released_node {
            options = options.last_release();
        }
        self.cluster.set_engine_options(&self.hosts[host].machine, options);
        let mut founding = FoundingConfig::default();
        founding.min_nodes = min_nodes;
        founding.join_only = self.checks_entities && self.hosts[host].knows_no_cluster;
        let program = self.draw_program(host);
        self.hosts[host].program = program;
        let number = self.next_id();
        let setup = self.setup.clone();
        let tokens = self.tables.tokens.0.clone();
        let topics_and_timers = self.topics_and_timers.clone();
        let named_calls = self.named_calls.clone();
        let configure = move |builder| {
            let builder = setup.configure(builder, host, program, founding.clone());
            let builder = super::table_workload::with_roles(builder, &setup, host, tokens.clone());
            if setup.has_entities {
                named_calls.with_desk(topics_and_timers.with_timer(builder), number)
            } else {
                builder
            }
        };
        let node = self.cluster.start_on(&self.hosts[host].machine, NAMES[host], configure).await.unwrap();
        self.log(format_args!("n{host} starts as {}", node.replica()));
        self.follow_events(&node);
        let mirror = EventMirror::follow(&node);
        if self.setup.has_entities {
            self.topics_and_timers.subscribe(&node, number);
        }
        if let Some(writes) = &mut self.steady_writes {
            writes.add(&node);
        }
        let user = self.open_tables(host, &node);
        self.hosts[host].process = Some(Process { node, number, user, mirror, holds_all: false, pause: None });
        self.hosts[host].has_run = true;
        self.hosts[host].has_left = false;
        self.cut_off_side();
        self.delay_links_between_zones();
    }

    pub(super) fn lacks_majority(&self) -> bool {
        self.setup.needs_majority && 2 * self.processes().filter(|it| it.is_ready()).count() <= self.hosts.len()
    }

    /// A node starts or is forgotten. Without a majority, a failover has waited for that.
    pub(super) fn note_change_of_majority(&mut self) {
        let has_failed_node = self.faults.hurts.iter().any(|hurt| hurt.ended.is_none() && hurt.kind != HurtKind::Leave);
        let is_running = self.cold_start.is_none() && self.processes().any(Process::is_ready);
        if self.lacks_majority() && has_failed_node && is_running {
            self.faults.note_churn_in_failover();
        }
    }

    fn note_start(&mut self, host: usize) {
        self.note_change_of_majority();
        self.faults.note_recovery(host);
        if self.setup.has_disk(host) && !self.tables.is_late_durable {
            self.tables.history.last_start_without_late = self.cluster.elapsed();
        }
        // A disk that is missing since a stop of all counts like a member that is Down.
        let is_awaited = self.cold_start.as_ref().is_some_and(|it| it.awaits(&self.setup, host, &self.hosts[host]));
        if is_awaited && self.setup.needs_majority {
            self.faults.note_return();
        } else {
            self.faults.note_new_members();
        }
        let is_new_disk = self.setup.has_disk(host) && self.hosts[host].knows_no_cluster;
        self.hosts[host].is_unlisted |= is_new_disk && self.running_disks() == 0 && self.processes().count() > 0;
        let may_found = self.ready_neighbours(host).is_empty() || !self.bad_links.is_empty();
        if may_found {
            self.note_founder(host);
        }
        if let Some(cold_start) = &mut self.cold_start {
            cold_start.note_start(host, &self.hosts[host]);
        } else if may_found && !self.hosts[host].knows_no_cluster && self.has_network_fault() {
            self.faults.note_old_state(known_anomalies::LATE_DISK);
        }
    }

    pub(super) fn follow_events(&self, node: &Cluster) {
        tokio::spawn(forward_events(node.node().to_string(), node.events(), self.events.0.clone(), self.began));
    }

    fn read_events(&mut self) {
        while let Ok((at, event)) = self.events.1.try_recv() {
            match event {
                Event::Down { replica, .. }
                    if self.processes().any(|process| process.node.replica() == replica && !process.is_frozen()) =>
                {
                    self.faults.note_live_member_down();
                }
                Event::Evicted { replica, .. } if self.processes().any(|process| process.node.replica() == replica) => {
                    self.faults.has_evicted_live_member = true;
                    self.faults.note_new_members();
                }
                Event::TimeCorrected { .. } | Event::TimerRewound { .. } => self.faults.time_steps.push(at),
                Event::ClockAhead { ahead, .. } => self.faults.clock_leads.push((at, ahead)),
                Event::JobsMayRepeat { .. } => self.faults.job_warnings.push(at),
                _ => {}
            }
        }
    }

    /// Notes what has happened since the last look, and checks what the processes see.
    pub(super) fn observe(&mut self) {
        self.read_events();
        self.check_order_of_events();
        self.observe_clocks();
        self.observe_tables();
        if self.checks_entities {
            self.observe_cold_start();
            for host in &mut self.hosts {
                host.hosts_ledgers = host.process.as_ref().is_some_and(Process::hosts_ledgers);
            }
            let is_any_alone = self.processes().any(|it| it.is_ready() && it.node.status().members.len() == 1);
            self.faults.has_had_lone_node |= is_any_alone && !self.faults.hurts.is_empty();
            if self.lacks_majority() {
                self.faults.note_lost_majority();
            }
        }
    }

    /// Lets time pass, with some calls. The last ones are under way when it returns.
    pub(super) async fn pass(&mut self, span: Duration) {
        if !self.checks_entities {
            self.cluster.advance(span).await;
            return self.observe();
        }
        for _ in 0..3 {
            self.cluster.advance(span / 3).await;
            self.is_calm_within(Duration::ZERO).await;
            for _ in 0..2 {
                let host = self.rng.below(self.hosts.len());
                self.call_from(host);
            }
            self.call_from_web_node();
        }
        let delay = Duration::from_millis(self.rng.below(4) as u64);
        self.cluster.advance(delay).await;
        self.observe();
    }

    /// Calls a ledger and the desk from a node, and publishes a message there. Sometimes it asks for a job or an alarm.
    pub(super) fn call_from(&mut self, host: usize) {
        let id = self.next_id();
        let Some(Process { node, number, .. }) = &self.hosts[host].process else { return };
        let node = node.clone();
        self.topics_and_timers.publish(&node, *number);
        if self.rng.percent(20) {
            self.named_calls.call(&node, *number, id);
        }
        if self.rng.percent(35) {
            self.log(format_args!("n{host} asks for job {id}"));
            self.jobs.begin(&node, id, &mut self.rng);
        }
        if self.setup.has_transfers && self.rng.percent(20) {
            self.pay_from(host);
        }
        self.call_ledger(host, id);
    }

    /// Waits until the nodes that run have converged, unless the network has a fault.
    pub(super) async fn is_calm_within(&mut self, limit: Duration) -> bool {
        self.observe();
        let are_all_there = self.hosts.iter().all(|host| host.process.as_ref().is_some_and(|it| it.pause.is_none()));
        if self.has_network_fault() || !self.hosts.iter().any(Host::is_ready) {
            return false;
        }
        let is_settled = self.cluster.settle_within(limit).await.is_ok();
        self.observe();
        // Each side settles by itself while a crashing node is cut off.
        let awake = || self.processes().filter(|process| !process.is_frozen());
        let sees_all = |process: &Process| {
            process.node.status().members.iter().filter(|it| it.in_view && !it.non_voting).count() >= awake().count()
        };
        let is_settled = is_settled && awake().all(sees_all);
        if !is_settled || (self.checks_entities && self.cold_start.is_some() && !are_all_there) {
            return false;
        }
        self.cold_start = None;
        self.check_members_from_events();
        let are_all_there = are_all_there && !self.hosts.iter().any(|host| host.has_disk_fault);
        let have_disks_met = self.running_disks() > 1;
        for (number, host) in self.hosts.iter_mut().enumerate() {
            if let Some(process) = host.process.as_mut().filter(|process| !process.is_frozen()) {
                host.is_unlisted &= !have_disks_met;
                host.promises.is_damaged = false;
                process.holds_all = process.pause.is_none();
                host.knows_no_cluster &= host.has_disk_fault || !self.setup.has_disk(number);
            }
        }
        self.faults.note_calm(self.processes().count(), are_all_there);
        if are_all_there {
            self.note_one_time();
        }
        self.check_no_worker_idles().await;
        true
    }

    /// From now on, all processes write so often that no digests match.
    pub(super) fn begin_steady_writes(&mut self) {
        self.log(format_args!("all write steadily"));
        let nodes: Vec<_> = self.processes().map(|process| process.node.clone()).collect();
        self.cluster.set_busy_table(Some(BUSY_TABLE));
        self.steady_writes = Some(SteadyWrites::start(&self.cluster, 30 * MS, &nodes));
    }

    /// Ends all faults, starts all nodes, waits until they have converged, and checks their tables.
    pub(super) async fn recover(&mut self) {
        self.log(format_args!("all heals"));
        self.mend_network();
        for host in self.shuffled_hosts() {
            self.resume(host);
            self.repair_disk(host);
            self.start(host).await;
            self.watch_join(host).await;
        }
        let began = Instant::now();
        loop {
            // A copy that is refused ends.
            let step = if self.checks_entities { 2 * LONG } else { SECOND / 2 };
            if self.is_calm_within(step).await && self.hosts.iter().all(Host::runs) {
                break;
            }
            assert!(began.elapsed() < 2 * LONG, "{:?}", self.cluster.settle_within(Duration::ZERO).await);
            self.cluster.advance(SECOND / 10).await;
            if began.elapsed() > LONG {
                self.give_up_on_damaged_disks();
            }
            for host in 0..self.hosts.len() {
                self.start(host).await;
            }
        }
        self.log(format_args!("all agree"));
        self.check_tables().await;
    }
}

async fn forward_events(node: String, mut events: Events, sender: Sender<(Instant, Event)>, began: Instant) {
    let prints = crate::seeds::is_single_seed();
    while let Some(event) = events.next().await {
        let Ok(event) = event else { continue };
        if prints {
            println!("{:>10.3}     {node}: {event}", began.elapsed().as_secs_f64());
        }
        let _ = sender.send((Instant::now(), event));
    }
}
