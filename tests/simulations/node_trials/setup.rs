//! [`Setup`]: what a seed chooses before its first step, so that trials differ in kind (swarm testing).

use std::time::Duration;

use unisono::Builder;
use unisono::config::{FoundingConfig, TimingConfig};
use unisono::entity::EntitySpec;
use unisono::internal::testkit::Rng;
use unisono::job::QueueSpec;
use unisono::role::PartitionPolicy;

use super::nemesis::Fault;
use super::tables::Kind;
use crate::transfer_workload::{Account, account_spec, transfer, transfer_spec};
use crate::workloads::jobs::{Reminder, queue_spec, reminder_spec, with_queue};
use crate::workloads::saved::Ledger;
use crate::workloads::saved::site::{FIVE_MINUTES, with_gate};
use crate::workloads::status_readers::with_idle_roles;

pub(super) const EVICT_AFTER: Duration = Duration::from_secs(20);
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Disks {
    None,
    /// Entities and jobs wait for them unless there is a commit interval.
    Default,
    /// With `wait_for_disk`.
    Awaited,
}

/// What a trial is about. One with a focus is short, and most of its steps are of one kind.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Focus {
    Entities,
    Tables,
    WrongClocks,
    Failover,
    Wake,
    LongFreeze,
    Outbox,
    ColdStart,
    MajorityColdStart,
    /// A cold start just after a node has joined.
    Growth,
    /// Three nodes leave one by one, and start again during a split.
    Shutdown,
    OldDisk,
    CopiedDisk,
}

impl Focus {
    const WEIGHTS: [(Self, usize); 13] = [
        (Self::Entities, 6),
        (Self::Tables, 3),
        (Self::Shutdown, 1),
        (Self::WrongClocks, 1),
        (Self::Failover, 2),
        (Self::Wake, 1),
        (Self::LongFreeze, 1),
        (Self::Outbox, 1),
        (Self::ColdStart, 2),
        (Self::MajorityColdStart, 1),
        (Self::Growth, 1),
        (Self::OldDisk, 2),
        (Self::CopiedDisk, 1),
    ];

    pub(crate) fn all() -> impl Iterator<Item = Self> {
        Self::WEIGHTS.into_iter().map(|(focus, _)| focus)
    }

    fn draw(rng: &mut Rng) -> Self {
        let all: Vec<_> = Self::WEIGHTS.into_iter().flat_map(|(focus, weight)| vec![focus; weight]).collect();
        *rng.pick(&all)
    }

    pub(super) fn fault(self) -> Option<Fault> {
        match self {
            Self::Entities | Self::Tables | Self::WrongClocks => None,
            Self::Failover => Some(Fault::Failover),
            Self::Wake => Some(Fault::WakeBesideJoiner),
            Self::LongFreeze => Some(Fault::Freeze),
            Self::Outbox => Some(Fault::CrashDuringDeliveries),
            Self::ColdStart | Self::MajorityColdStart | Self::Growth | Self::Shutdown => Some(Fault::StopAll),
            Self::OldDisk => Some(Fault::KeepAway),
            Self::CopiedDisk => Some(Fault::StartCopy),
        }
    }
}

/// What a process on a host of entities has registered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Program {
    #[default]
    Whole,
    /// It keeps jobs, and runs none.
    WithoutJobHandler,
    /// It has a disk, and hosts no entity.
    WitnessOnly,
}

#[derive(Clone, Debug)]
pub(crate) struct Setup {
    pub(crate) focus: Focus,
    pub(super) nodes: usize,
    /// So many start first. The others join later.
    pub(super) founders: usize,
    /// So many of the last nodes have no disk, and host no entity.
    pub(super) callers: usize,
    pub(super) disks: Disks,
    /// Whether saved entities, alarms and jobs run, beside messages and a timer.
    pub(super) has_entities: bool,
    pub(super) has_transfers: bool,
    /// Whether non-voting nodes run beside the hosts.
    pub(super) has_web_nodes: bool,
    pub(super) needs_majority: bool,
    pub(super) ledger_shards: u32,
    pub(super) job_concurrency: usize,
    /// The tables that are written. With few of them, more authors are left without rows.
    pub(super) kinds: Vec<Kind>,
    pub(super) departed_authors: usize,
    pub(super) has_token_role: bool,
    pub(super) has_wrong_clocks: bool,
    /// Whether n0 runs the last release.
    pub(super) has_released_node: bool,
    /// Whether all nodes write through the last heal and the last checks.
    pub(super) is_busy: bool,
    /// Whether so many roles run that placement is batched.
    has_many_roles: bool,
    /// Of each packet between the zone of the even hosts and that of the odd ones.
    pub(super) zone_latency: Duration,
    /// Whether the first split lasts until the sides have evicted each other.
    pub(super) has_long_split: bool,
    pub(super) commit_interval: Duration,
    /// Whether `wait_for_disks` is longer than any start.
    pub(super) is_patient: bool,
    pub(super) evicts_soon: bool,
    /// Each is as likely as often as it is listed.
    pub(super) faults: Vec<Fault>,
}

impl Setup {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        let focus = Focus::draw(rng);
        let has_entities = match focus {
            Focus::Tables | Focus::OldDisk | Focus::CopiedDisk => false,
            Focus::WrongClocks => rng.percent(50),
            _ => true,
        };
        let starts_cold = focus.fault() == Some(Fault::StopAll);
        let needs_majority = focus == Focus::MajorityColdStart || (has_entities && !starts_cold && rng.percent(30));
        let needs_three = needs_majority || matches!(focus, Focus::Failover | Focus::Wake);
        let nodes = *rng.pick(match focus {
            Focus::Growth => &[2, 2, 3, 4],
            Focus::MajorityColdStart => &[3, 3, 4, 5, 5],
            Focus::Shutdown => &[3],
            _ if needs_three => &[3, 3, 4, 5],
            _ => [2, 3, 3, 4].as_slice(),
        });
        let mut disks = if starts_cold { Disks::Awaited } else { Disks::Default };
        if has_entities && !starts_cold {
            disks = *rng.pick(&[Disks::None, Disks::None, Disks::Default, Disks::Awaited]);
        }
        let has_callers = rng.percent(if nodes == 5 || focus == Focus::Growth { 35 } else { 15 });
        let callers = if has_callers { (nodes - usize::from(focus != Focus::Growth)) / 2 } else { 0 };
        let has_tables = !has_entities || (focus == Focus::Entities && rng.percent(40));
        let kinds = if has_tables { draw_kinds(rng) } else { Vec::new() };
        let grows = rng.percent(if focus.fault().is_none() || focus == Focus::ColdStart { 35 } else { 0 });
        let joiners = if grows { rng.between(1, nodes - 1) } else { usize::from(focus == Focus::Growth) };
        let mut setup = Self {
            focus,
            nodes,
            founders: nodes - joiners,
            callers,
            disks,
            has_entities,
            has_transfers: false,
            has_web_nodes: false,
            needs_majority,
            ledger_shards: *rng.pick(&[1, 3]),
            job_concurrency: *rng.pick(&[2, 20]),
            kinds,
            departed_authors: if has_entities { 64 } else { *rng.pick(&[0, 0, 0, 2, 64]) },
            has_token_role: !has_entities && rng.percent(50),
            has_wrong_clocks: focus == Focus::WrongClocks || rng.percent(if focus == Focus::Tables { 40 } else { 10 }),
            has_released_node: rng.percent(25),
            is_patient: rng.percent(if needs_majority { 20 } else { 75 }),
            evicts_soon: rng.percent(if has_entities { 65 } else { 20 }),
            is_busy: false,
            has_many_roles: false,
            zone_latency: Duration::ZERO,
            has_long_split: false,
            commit_interval: Duration::ZERO,
            faults: Vec::new(),
        };
        setup.faults = Fault::draw(&setup, rng);
        setup
    }

    pub(crate) fn draw_with_transfers(rng: &mut Rng) -> Self {
        let mut setup = std::iter::repeat_with(|| Self::draw(rng)).find(|setup| setup.has_entities).unwrap();
        setup.has_transfers = true;
        setup.faults.extend([Fault::TenMinutesAway; 4]);
        setup
    }

    /// The recipe "One history".
    pub(crate) fn draw_with_web_nodes(rng: &mut Rng) -> Self {
        let fits = |setup: &Self| setup.disks == Disks::Awaited && setup.nodes >= 3 && setup.kinds.is_empty();
        let setup = std::iter::repeat_with(|| Self::draw(rng)).find(|it| it.needs_majority && fits(it)).unwrap();
        Self { has_web_nodes: true, callers: 0, ..setup }
    }

    /// These choices go by turns, so that each run has its share of them.
    pub(super) fn with_turn_of(self, seed: u64) -> Self {
        let commit_interval = Duration::from_secs(u64::from(seed.is_multiple_of(3)));
        let has_many_roles = seed % 5 == 1;
        let zone_latency = Duration::from_millis(if seed % 11 >= 8 { 20 } else { 0 });
        let has_long_split = seed % 13 >= 9 && self.evicts_soon && self.focus == Focus::Entities;
        Self { is_busy: seed.is_multiple_of(2), has_many_roles, zone_latency, has_long_split, commit_interval, ..self }
    }

    pub(super) fn is_caller(&self, host: usize) -> bool {
        host + self.callers >= self.nodes
    }

    pub(super) fn has_disk(&self, host: usize) -> bool {
        self.disks != Disks::None && !self.is_caller(host)
    }

    /// Whether a change of an entity or a job is on a disk when it is acknowledged.
    pub(super) fn waits_for_disk(&self) -> bool {
        self.disks == Disks::Awaited || (self.disks == Disks::Default && self.commit_interval.is_zero())
    }

    pub(super) fn has_counters(&self) -> bool {
        self.kinds.contains(&Kind::Counter)
    }

    /// Whether one of the nodes with a disk may start without the entities. Accounts need a host from the beginning.
    pub(super) fn may_have_witness_only(&self) -> bool {
        matches!(self.focus, Focus::ColdStart | Focus::Growth) && self.nodes - self.callers > 1 && !self.has_transfers
    }

    pub(super) fn configure(
        &self,
        mut builder: Builder,
        host: usize,
        program: Program,
        mut founding: FoundingConfig,
    ) -> Builder {
        if self.is_patient {
            founding.wait_for_disks = FIVE_MINUTES;
        }
        if self.has_disk(host) {
            builder = builder.data_dir("/data").commit_interval(self.commit_interval);
        }
        if self.has_entities && !self.is_caller(host) && program != Program::WitnessOnly {
            builder = self.with_entities(with_gate(builder), program);
        }
        if self.has_many_roles {
            builder = with_idle_roles(builder, 20, &Default::default());
        }
        let timing = TimingConfig { evict_after: self.evicts_soon.then_some(EVICT_AFTER), ..TimingConfig::default() };
        builder.timing(timing).stall_timeout(STALL_TIMEOUT).founding(founding)
    }

    pub(super) fn configure_web_node(&self, builder: Builder, founding: FoundingConfig) -> Builder {
        let builder = self.with_entities(with_gate(builder), Program::WithoutJobHandler);
        self.configure(builder, self.nodes, Program::WithoutJobHandler, founding)
    }

    fn with_entities(&self, mut builder: Builder, program: Program) -> Builder {
        // Longer than the slowest deposits.
        let ledgers = EntitySpec::new("ledger").shards(self.ledger_shards).stop_grace(Duration::from_secs(20));
        let mut entities = [ledgers, reminder_spec().shards(2), account_spec()];
        let mut queues = [queue_spec().shards(2).concurrency(self.job_concurrency), transfer_spec()];
        if self.needs_majority {
            entities = entities.map(|spec| spec.partition(PartitionPolicy::Majority));
            queues = queues.map(|spec| spec.partition(PartitionPolicy::Majority));
        }
        if self.disks == Disks::Awaited {
            entities = entities.map(EntitySpec::wait_for_disk);
            queues = queues.map(QueueSpec::wait_for_disk);
        }
        let [ledgers, reminders, accounts] = entities;
        let [jobs, transfers] = queues;
        if self.has_transfers {
            builder = builder.saved_entity::<Account>(accounts).job_queue(transfers, transfer);
        }
        let builder =
            if program == Program::Whole { with_queue(builder, jobs) } else { builder.job_queue_without_handler(jobs) };
        builder.saved_entity::<Ledger>(ledgers).saved_entity::<Reminder>(reminders)
    }
}

fn draw_kinds(rng: &mut Rng) -> Vec<Kind> {
    let percent = *rng.pick(&[0, 25, 100]);
    let first = *rng.pick(&Kind::ALL[..8]);
    Kind::ALL.into_iter().filter(|kind| *kind == first || rng.percent(percent)).collect()
}
