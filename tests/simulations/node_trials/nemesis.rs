//! The steps of a trial. A fault may last while the next ones begin.

use unisono::NodeId;
use unisono::internal::testkit::Rng;

use super::hosts::{Host, MS, NAMES, World};
use super::setup::{Disks, Setup};
use crate::workloads::SECOND;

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
    WakeBesideJoiner,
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
    TenMinutesAway,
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
            (Self::WakeBesideJoiner, entities),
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
        if self.setup.has_transfers {
            self.open_accounts().await;
        }
        let noise = self.add_noise();
        if self.setup.has_long_split {
            self.split_past_eviction().await;
        }
        let steps = match self.setup.focus.fault() {
            Some(_) => self.rng.between(1, 2),
            None => self.rng.between(3, if self.setup.has_entities { 8 } else { 12 }),
        };
        for _ in 0..steps {
            self.change_web_nodes().await;
            self.overload_sometimes().await;
            self.write_some().await;
            self.pass(10 * MS).await;
            self.step().await;
            if self.rng.percent(60) {
                self.wait().await;
            }
        }
        drop(noise);
        self.faults.note_check("all converge under steady writes", self.setup.is_busy);
        if self.setup.is_busy {
            self.begin_steady_writes();
        }
        self.recover().await;
        self.check_entities().await;
        if !self.setup.kinds.is_empty() {
            self.correct_clocks().await;
            self.check_that_disks_have_all().await;
        }
        self.check_starts_of_majority_roles();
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
                    if self.rng.percent(40) {
                        self.check_that_calls_are_answered().await;
                    }
                }
            }
            Fault::Freeze => self.freeze_for_a_while(host).await,
            Fault::Hang => self.hang(host).await,
            Fault::Deploy => self.deploy().await,
            Fault::Split => self.split_for_a_while(host).await,
            Fault::BadLink => self.spoil_link(host).await,
            Fault::Failover => self.fail_over_with_bad_links().await,
            Fault::WakeBesideJoiner => self.wake_beside_joiner().await,
            Fault::CrashDuringDeliveries => self.crash_during_deliveries(host).await,
            Fault::Mend => self.mend_some(),
            Fault::Calm => {
                self.is_calm_within(10 * SECOND).await;
                self.check_that_calls_are_answered().await;
            }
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
            Fault::TenMinutesAway => self.stay_away_for_ten_minutes(host).await,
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
    pub(super) fn is_brief(&mut self) -> bool {
        self.rng.percent(60)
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
            self.note_change_of_majority();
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
        self.check_jobs().await;
        if self.setup.has_transfers {
            self.check_sum().await;
        }
        self.check_topics_and_timers().await;
        self.named_calls.check(&self.faults, self.processes()).await;
        self.meet_lone_node_sometimes().await;
        self.checks_entities = false;
    }
}
