//! The steps of a trial, and the faults of processes and of the network. A fault may last while the next ones begin.

use std::time::Duration;

use unisono::NodeId;
use unisono::error::LeaveError;
use unisono::testkit::{NetworkRule, NodeIndex, Rng};

use super::fault_log::HurtKind;
use super::hosts::{Host, MS, NAMES, Pause, World};
use super::setup::{Disks, EVICT_AFTER, Focus, STALL_TIMEOUT, Setup};
use crate::excuses;
use crate::workloads::sickness::{ThinLink, write_burst};
use crate::workloads::{LONG, SECOND};

pub(super) const FIRST_SHARD: &str = "entity:ledger/0";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    Stop,
    Start,
    Freeze,
    Hang,
    Deploy,
    Split,
    BadLink,
    Failover,
    WakeBesideNewcomer,
    CrashDuringDeliveries,
    /// Ends the faults of the network, or those of one host.
    Mend,
    Calm,
    Recover,
    Forget,
    StopAll,
    FailDisk,
    ReplaceDisk,
    SetClock,
    RestoreLedgers,
    RestoreArchive,
    DeclareLate,
    KeepAway,
    MinNodes,
    StartCopy,
}

impl Fault {
    /// Each trial lacks some kinds of faults, and has more of others.
    pub(super) fn draw(setup: &Setup, rng: &mut Rng) -> Vec<Self> {
        let entities = usize::from(setup.has_entities);
        let disks = usize::from(setup.disks != Disks::None);
        let tables = usize::from(!setup.kinds.is_empty());
        let weights = [
            (Self::Stop, 4),
            (Self::Start, 3),
            (Self::Freeze, 1 + 2 * entities),
            (Self::Hang, entities),
            (Self::Deploy, 1),
            (Self::Split, 2),
            (Self::BadLink, 2 * entities),
            (Self::Failover, entities),
            (Self::WakeBesideNewcomer, entities),
            (Self::CrashDuringDeliveries, entities),
            (Self::Mend, 2),
            (Self::Calm, 2),
            (Self::Recover, 1),
            (Self::Forget, 1),
            (Self::StopAll, 3 * disks),
            (Self::FailDisk, disks),
            (Self::ReplaceDisk, disks * (2 - entities)),
            (Self::SetClock, usize::from(setup.has_wrong_clocks)),
            (Self::RestoreLedgers, entities),
            (Self::RestoreArchive, tables),
            (Self::DeclareLate, tables),
            // These go so far beyond the promise of entities that none of their checks would be left.
            (Self::KeepAway, 2 * (1 - entities)),
            (Self::MinNodes, 1 - entities),
            (Self::StartCopy, 1 - entities),
        ];
        let mut faults = vec![Self::Stop, Self::Start];
        for (fault, weight) in weights {
            faults.extend(vec![fault; weight * rng.pick(&[0, 1, 1, 4])]);
        }
        faults
    }
}

impl World {
    pub(super) async fn run(&mut self) {
        self.log(format_args!("{:?}", self.setup));
        self.found_cluster().await;
        self.fill_archive().await;
        let noise = self.add_noise();
        let steps = match self.setup.focus.fault() {
            Some(_) => self.rng.between(1, 2),
            None => self.rng.between(3, if self.setup.has_entities { 8 } else { 12 }),
        };
        for _ in 0..steps {
            self.write_some().await;
            self.pass(10 * MS).await;
            self.step().await;
            if self.rng.percent(60) {
                self.wait().await;
            }
        }
        drop(noise);
        self.recover().await;
        self.check_entities().await;
        if !self.setup.kinds.is_empty() {
            self.correct_clocks().await;
            self.check_that_disks_have_all().await;
        }
    }

    /// Loss, reordering and duplication of packets, which must do no harm.
    fn add_noise(&mut self) -> Vec<unisono::testkit::RuleGuard> {
        let mut guards = Vec::new();
        let rules = [NetworkRule::loss(0.05), NetworkRule::reordering(0.2, 50 * MS), NetworkRule::duplication(0.1)];
        for rule in rules {
            if self.setup.has_entities && self.rng.percent(30) {
                guards.push(self.cluster.network().add(rule));
            }
        }
        guards
    }

    async fn step(&mut self) {
        let host = self.pick_victim();
        let any = *self.rng.pick(&self.setup.faults);
        match self.setup.focus.fault().filter(|_| self.rng.percent(85)).unwrap_or(any) {
            Fault::Stop => self.stop_in_any_way(host).await,
            Fault::Start => {
                if let Some(host) = self.pick_host(|host| !host.runs()) {
                    self.start(host).await;
                    self.watch_join(host).await;
                }
            }
            Fault::Freeze => self.freeze_for_a_while(host).await,
            Fault::Hang => self.hang(host).await,
            Fault::Deploy => self.deploy().await,
            Fault::Split => self.split_for_a_while(host).await,
            Fault::BadLink => self.spoil_link(host).await,
            Fault::Failover => self.fail_over_with_bad_links().await,
            Fault::WakeBesideNewcomer => self.wake_beside_newcomer().await,
            Fault::CrashDuringDeliveries => self.crash_during_deliveries(host).await,
            Fault::Mend => self.mend_some(),
            Fault::Calm => _ = self.is_calm_within(10 * SECOND).await,
            Fault::Recover => self.recover().await,
            Fault::Forget => self.forget_stopped_nodes().await,
            Fault::StopAll => self.stop_and_start_all().await,
            Fault::FailDisk => self.fail_disk(host).await,
            Fault::ReplaceDisk => self.replace_disk().await,
            Fault::SetClock => self.set_clock(host, 60),
            Fault::RestoreLedgers => self.restore_ledgers().await,
            Fault::RestoreArchive => self.restore_archive().await,
            Fault::DeclareLate => self.declare_late(host),
            Fault::KeepAway => self.keep_away(host).await,
            Fault::MinNodes => self.restart_with_min_nodes().await,
            Fault::StartCopy => self.start_a_copy().await,
        }
    }

    /// Often the host of a shard.
    fn pick_victim(&mut self) -> usize {
        let any = self.rng.below(self.hosts.len());
        self.healthy_shard_host().filter(|_| self.rng.percent(50)).unwrap_or(any)
    }

    pub(super) fn healthy_shard_host(&self) -> Option<usize> {
        let running = self.cluster.running(FIRST_SHARD);
        let mut hosts = self.hosts_where(Host::is_ready).into_iter();
        hosts.find(|host| running.iter().any(|node| node.as_str() == NAMES[*host]))
    }

    /// Lets a time pass in which the others may or may not notice a fault.
    pub(super) async fn wait(&mut self) {
        if self.checks_entities && self.healthy_shard_host().is_none() && self.rng.percent(40) {
            if let Some(successor) = self.await_successor().await {
                self.call_from(successor);
            }
            let span = *self.rng.pick(&[3 * MS, 30 * MS, 300 * MS]);
            return self.pass(span).await;
        }
        let span = *self.rng.pick(&[3 * MS, 20 * MS, 300 * MS, 2 * SECOND, 4 * SECOND, 7 * SECOND]);
        self.pass(span).await;
    }

    /// Returns the next host of the first shard, as soon as there is one.
    pub(super) async fn await_successor(&mut self) -> Option<usize> {
        for _ in 0..500 {
            if let Some(host) = self.healthy_shard_host() {
                return Some(host);
            }
            self.cluster.advance(20 * MS).await;
        }
        None
    }

    /// Whether a fault ends before the next step.
    fn is_brief(&mut self) -> bool {
        self.rng.percent(60)
    }

    /// Without a node that holds all, nothing would be left to check. With disks, all nodes may stop.
    pub(super) fn may_lose(&self, host: usize, may_stop_all: bool) -> bool {
        let others =
            || self.hosts.iter().enumerate().filter(|(other, _)| *other != host).flat_map(|(_, it)| &it.process);
        let is_last = others().next().is_none() && may_stop_all && self.setup.disks != Disks::None;
        let is_allowed =
            !self.checks_entities || self.cold_start.is_some() || is_last || others().any(|it| it.holds_all);
        self.hosts[host].runs() && is_allowed
    }

    pub(super) async fn stop_in_any_way(&mut self, host: usize) {
        if !self.may_lose(host, true) {
            return;
        }
        let is_well = self.hosts[host].process.as_ref().is_some_and(|it| it.is_ready() && it.pause.is_none());
        match self.rng.below(8) {
            0 | 1 if is_well => self.leave(&[host]).await,
            2 | 3 if is_well && !self.setup.kinds.is_empty() => self.unplug_during_commit(host).await,
            4 | 5 if self.checks_entities => self.crash_behind_silent_links(host).await,
            6 if self.checks_entities && self.rng.percent(50) => self.crash_beside_a_slow_member(host).await,
            _ => self.kill(host),
        }
    }

    pub(super) fn kill(&mut self, host: usize) {
        self.observe();
        if !self.hosts[host].runs() {
            return;
        }
        let has_power = self.rng.percent(50);
        self.log(format_args!("n{host} {}", if has_power { "crashes" } else { "loses its power" }));
        if has_power {
            self.cluster.crash(&self.hosts[host].machine);
        } else {
            self.cluster.unplug(&self.hosts[host].machine);
        }
        self.note_crash(host);
    }

    pub(super) fn note_crash(&mut self, host: usize) {
        self.hosts[host].process = None;
        if self.hosts.iter().any(Host::runs) {
            self.faults.note_loss(host, HurtKind::Crash);
        } else {
            self.faults.note_hurt(host, HurtKind::Crash);
            self.note_stop_of_all(true);
        }
    }

    fn index(&self, host: usize) -> [NodeIndex; 1] {
        [self.cluster.index(&self.hosts[host].machine)]
    }

    /// Some members lack its last rows.
    async fn crash_behind_silent_links(&mut self, host: usize) {
        let mut silent = Vec::new();
        for other in self.hosts_where(Host::runs) {
            if other != host && self.rng.percent(60) {
                self.log(format_args!("n{host} does not reach n{other}"));
                silent.push(
                    self.cluster.network().add(NetworkRule::cut().from(&self.index(host)).to(&self.index(other))),
                );
            }
        }
        self.call_from(host);
        self.pass(50 * MS).await;
        self.kill(host);
    }

    /// The slow member is seconds behind when the host ends.
    async fn crash_beside_a_slow_member(&mut self, host: usize) {
        let [Some(slow), Some(writer)] = [(); 2].map(|()| self.pick_host(Host::is_ready)) else { return };
        self.log(format_args!("the link of n{slow} is slow"));
        let link = ThinLink { bytes_per_second: 125_000, round_trip: 40 * MS };
        let _link = link.attach(&self.cluster, &self.hosts[slow].machine);
        write_burst(&self.node(writer), 400_000);
        self.pass(300 * MS).await;
        self.kill(host);
        self.wait().await;
    }

    /// Lets these nodes leave at the same time.
    pub(super) async fn leave(&mut self, hosts: &[usize]) {
        self.observe();
        let mut leaves = Vec::new();
        for &host in hosts {
            let node = self.node(host);
            self.log(format_args!("n{host} leaves"));
            self.faults.note_loss(host, HurtKind::Leave);
            let is_cut_off =
                !self.bad_links.is_empty() || self.ready_neighbours(host).iter().all(|it| hosts.contains(it));
            leaves.push((host, is_cut_off, tokio::spawn(async move { node.leave().await })));
        }
        if self.checks_entities {
            for _ in 0..4 {
                self.cluster.advance(40 * MS).await;
                let caller = self.rng.below(self.hosts.len());
                self.call_from(caller);
            }
        }
        for (host, is_cut_off, leave) in leaves {
            self.faults.note_check("a leave succeeds", true);
            if let Err(error) = leave.await.unwrap() {
                let excuse = match error {
                    LeaveError::Unsaved { .. } => is_cut_off.then_some(excuses::NO_MEMBER_TAKES_ROWS),
                    LeaveError::Storage { .. } => {
                        self.hosts[host].has_disk_fault.then_some(excuses::DISK_FAILS_IN_LEAVE)
                    }
                    _ => None,
                };
                self.faults.require(excuse, || format!("the leave of n{host} fails: {error}"));
            }
            self.hosts[host].process = None;
            self.hosts[host].has_left = true;
        }
        self.observe();
        if !self.hosts.iter().any(Host::runs) {
            self.note_stop_of_all(hosts.iter().any(|host| self.hosts[*host].has_disk_fault));
        }
        for host in hosts {
            // The writer of a stuck disk ends only now.
            self.repair_disk(*host);
        }
        self.cluster.advance(MS).await;
    }

    /// Replaces each node in turn.
    async fn deploy(&mut self) {
        for host in self.shuffled_hosts() {
            let is_well = self.hosts[host].process.as_ref().is_some_and(|it| it.is_ready() && it.pause.is_none());
            let has_heir =
                !self.has_network_fault() && self.cold_start.is_none() && !self.ready_neighbours(host).is_empty();
            if !is_well || !has_heir {
                continue;
            }
            self.leave(&[host]).await;
            self.start(host).await;
            let ready = self.node(host).wait_ready(LONG).await;
            assert!(ready.is_ok() || self.tables.has_copied_disk, "{ready:?}");
            self.pass(30 * MS).await;
        }
        self.is_calm_within(10 * SECOND).await;
    }

    /// Returns whether it may be frozen now.
    pub(super) fn freeze(&mut self, host: usize) -> bool {
        let known = self.hosts_where(Host::is_ready).into_iter().filter(|other| *other != host);
        let known = known.filter_map(|other| Some(self.hosts[other].process.as_ref()?.number)).collect();
        if !self.pause(host, Pause::Frozen(known)) {
            return false;
        }
        self.log(format_args!("n{host} is frozen"));
        self.cluster.freeze(&self.hosts[host].machine);
        self.faults.note_loss(host, HurtKind::Pause);
        true
    }

    async fn freeze_for_a_while(&mut self, host: usize) {
        let is_long = self.setup.focus == Focus::LongFreeze || self.rng.percent(10);
        if is_long && self.checks_entities {
            self.plan_errands(host).await;
        }
        if !self.freeze(host) {
            return;
        }
        self.wait().await;
        if is_long {
            // By then, the rows of cancelled jobs are gone.
            self.pass(EVICT_AFTER + 40 * SECOND).await;
        }
        if self.is_brief() {
            self.resume(host);
        }
    }

    async fn hang(&mut self, host: usize) {
        if !self.pause(host, Pause::Hung) {
            return;
        }
        self.log(format_args!("the application of n{host} hangs"));
        self.cluster.hang(&self.hosts[host].machine);
        self.faults.note_hurt(host, HurtKind::Pause);
        let span = *self.rng.pick(&[2 * SECOND, 7 * SECOND, STALL_TIMEOUT + SECOND]);
        self.pass(span).await;
        if self.is_brief() {
            self.resume(host);
        }
    }

    /// Returns whether this node may be paused now.
    fn pause(&mut self, host: usize, pause: Pause) -> bool {
        self.observe();
        let may_pause = self.may_lose(host, false) && self.cold_start.is_none();
        let Some(process) = self.hosts[host].process.as_mut().filter(|it| may_pause && it.pause.is_none()) else {
            return false;
        };
        process.pause = Some(pause);
        process.holds_all = false;
        true
    }

    /// The node takes a call at the moment of its wake.
    pub(super) fn resume(&mut self, host: usize) {
        self.observe();
        let Some(pause) = self.hosts[host].process.as_mut().and_then(|process| process.pause.take()) else { return };
        if let Pause::Frozen(known) = pause
            && !self.processes().any(|process| known.contains(&process.number) && !process.is_frozen())
        {
            self.faults.note_old_state(excuses::ALONE);
        }
        if self.checks_entities {
            self.call_from(host);
        }
        self.log(format_args!("n{host} goes on"));
        self.cluster.resume(&self.hosts[host].machine);
        self.faults.note_wake(host);
    }

    async fn split_for_a_while(&mut self, host: usize) {
        if !self.side.is_empty() {
            return self.heal_split();
        }
        let size = self.rng.between(1, self.hosts.len() / 2);
        self.split((0..size).map(|step| (host + step) % self.hosts.len()).collect());
        for host in self.side.clone() {
            self.faults.note_hurt(host, HurtKind::Pause);
        }
        self.wait().await;
        if self.rng.percent(40) {
            self.heal_split();
        }
    }

    /// A split outlasts restarts, so nodes also start as islands.
    pub(super) fn split(&mut self, side: Vec<usize>) {
        self.log(format_args!("apart: {side:?}"));
        self.side = side;
        self.faults.note_network_fault();
        self.cut_off_side();
    }

    /// A machine has a place in the network only from its first start on.
    pub(super) fn cut_off_side(&mut self) {
        for one in self.hosts_where(Host::runs) {
            for other in self.hosts_where(Host::runs) {
                if self.side.contains(&one) && !self.side.contains(&other) {
                    self.split.push(self.cluster.network().cut(&self.index(one), &self.index(other)));
                }
            }
        }
    }

    pub(super) fn heal_split(&mut self) {
        self.observe();
        self.split.clear();
        if !self.side.is_empty() {
            self.log(format_args!("the split ends"));
            self.faults.reunions.push(tokio::time::Instant::now());
        }
        for host in std::mem::take(&mut self.side) {
            if self.hosts[host].process.as_ref().is_some_and(|it| it.pause.is_none())
                && !self.hosts[host].has_disk_fault
            {
                self.faults.note_recovery(host);
            }
        }
    }

    /// One kind of packets fails between two nodes, or to one from all.
    async fn spoil_link(&mut self, host: usize) {
        let Some(other) = self.pick_host(Host::runs).filter(|_| self.hosts[host].runs()) else { return };
        let rules = [
            NetworkRule::no_streams(),
            NetworkRule::streams_unanswered(),
            NetworkRule::streams_refused(),
            NetworkRule::resets(0.3),
            NetworkRule::no_datagrams(),
            NetworkRule::loss(0.4),
            NetworkRule::cut(),
        ];
        let rule = self.rng.pick(&rules).clone();
        for from in self.hosts_where(Host::runs) {
            if from != other && (from == host || other == host) {
                self.add_bad_link(rule.clone(), from, other);
            }
        }
        self.pass(20 * MS).await;
    }

    pub(super) fn add_bad_link(&mut self, rule: NetworkRule, from: usize, to: usize) {
        let rule = rule.from(&self.index(from)).to(&self.index(to));
        self.log(format_args!("from n{from} to n{to}: {}", effect_of(&rule)));
        self.bad_links.push(self.cluster.network().add(rule));
        self.faults.note_network_fault();
    }

    pub(super) fn mend_network(&mut self) {
        self.heal_split();
        if !self.bad_links.is_empty() {
            self.log(format_args!("all links work"));
        }
        self.bad_links.clear();
    }

    fn mend_some(&mut self) {
        let is_sick = |host: &Host| host.has_disk_fault || host.process.as_ref().is_some_and(|it| it.pause.is_some());
        match self.pick_host(is_sick) {
            Some(host) if self.rng.percent(60) => {
                self.resume(host);
                self.repair_disk(host);
            }
            _ => self.mend_network(),
        }
    }

    /// Evicts the nodes that are off, so that the others collect tombstones without them.
    pub(super) async fn forget_stopped_nodes(&mut self) {
        // The guide lets an operator forget a disk that is awaited only if it is gone for good.
        let may_forget = !self.checks_entities || self.is_calm_within(10 * SECOND).await;
        let Some(host) = self.pick_host(Host::is_ready).filter(|_| may_forget) else { return };
        for stopped in self.hosts_where(|host| !host.runs()) {
            let result = self.node(host).forget(&NodeId::new(NAMES[stopped]).unwrap()).await;
            self.log(format_args!("n{host} forgets n{stopped}: {result:?}"));
        }
    }

    async fn check_entities(&mut self) {
        for check in ["a leave succeeds", "stored addresses lead to the members", "a majority role runs once"] {
            self.faults.note_check(check, false);
        }
        if !self.checks_entities {
            return;
        }
        self.check_ledgers().await;
        self.check_errands().await;
        self.check_bystanders().await;
        self.named_calls.check(&self.faults, self.processes()).await;
        self.meet_stranger_sometimes().await;
        self.checks_entities = false;
    }
}

/// Within this time, a calm cluster collects its tombstones and forgets authors.
pub(super) const UNTIL_COLLECTED: Duration = Duration::from_secs(6);

fn effect_of(rule: &NetworkRule) -> String {
    format!("{rule:?}").split([':', ',']).nth(1).unwrap_or_default().trim().to_owned()
}
