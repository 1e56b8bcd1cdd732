//! [`FaultLog`]: what the nemesis has done, and which calls the manual no longer protects because of that.
//!
//! The nemesis lets faults overlap freely. A *calm* is a moment at which the nodes that run have converged. Faults that
//! go beyond the promise put only the calls of a certain time at *risk*: all others are still checked.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use unisono::internal::testkit::CheckTally;

use super::setup::Setup;
use crate::known_anomalies::{self, KnownAnomaly};

/// Within this time, a disk that works has each row of its node, unless that waits for a commit interval.
const WRITE_BEHIND: Duration = Duration::from_millis(50);

/// A node follows a smaller difference of times at once, and counts it as elapsed.
pub(super) const MIN_STEP: Duration = Duration::from_secs(2);

/// A time in which a node was dead, paused, cut off or leaving.
#[derive(Debug)]
pub(super) struct Hurt {
    pub(super) host: usize,
    pub(super) began: Instant,
    pub(super) ended: Option<Instant>,
    pub(super) kind: HurtKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum HurtKind {
    Crash,
    /// The process goes on afterwards.
    Pause,
    Leave,
}

/// What may happen to the calls at risk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Harm {
    /// A conflict is reported, although no answered change is lost. A type that resolves it may count a call twice.
    FalseConflict,
    /// A job or an alarm that has begun runs again.
    Repetition,
    /// A change is only in a kept version.
    Conflict,
    Loss,
}

impl Harm {
    /// A loss includes all harms, and a conflict all but a loss.
    fn includes(self, other: Self) -> bool {
        self == other || self == Self::Loss || (self == Self::Conflict && other != Self::Loss)
    }
}

#[derive(PartialEq, Eq, Debug)]
struct Risk {
    known_anomaly: KnownAnomaly,
    harm: Harm,
    from: Instant,
    /// `None` until all nodes run and have converged.
    until: Option<Instant>,
}

/// What has happened since the last calm.
#[derive(Debug)]
struct Period {
    began: Instant,
    /// The number of nodes that had converged.
    members: usize,
    /// When nodes were lost to the others, and how.
    losses: Vec<(Instant, HurtKind)>,
    has_new_member: bool,
    /// Whether a node is back that was paused before the calm.
    has_return: bool,
    has_network_fault: bool,
    /// Whether a node has taken a live one for Down.
    is_split: bool,
}

#[derive(Debug)]
pub(super) struct FaultLog {
    needs_majority: bool,
    awaits_disk: bool,
    /// [`WRITE_BEHIND`], and the commit interval if saves wait for it.
    commit_delay: Duration,
    pub(super) hurts: Vec<Hurt>,
    pub(super) crashes_of_ledger_hosts: Vec<(usize, Instant)>,
    /// The host, the time of its crash, and the id of the job.
    pub(super) unreplicated_attempts: Vec<(usize, Instant, String)>,
    /// The number of attempts of each job, by the host that has saved them and the time at which it froze.
    pub(super) attempts_at_freeze: BTreeMap<(usize, Instant), BTreeMap<String, u32>>,
    risks: Vec<Risk>,
    period: Period,
    calms: Vec<Instant>,
    /// No disk is older than this.
    last_calm_of_all: Instant,
    /// When nodes that had started without a way to each other got one.
    pub(super) reunions: Vec<Instant>,
    /// When nodes reported a step of the time of the cluster.
    pub(super) time_steps: Vec<Instant>,
    /// When nodes reported stamps that are ahead, and by how much.
    pub(super) clock_leads: Vec<(Instant, Duration)>,
    /// Whether a node has known of no other member after a fault, not even of one that is Down.
    pub(super) has_had_lone_node: bool,
    /// When nodes reported that an evicted member may have brought finished jobs.
    pub(super) job_warnings: Vec<Instant>,
    pub(super) has_evicted_live_member: bool,
    /// Whether added nodes were seen to make a second majority since the last calm. Its disks list only that side.
    pub(super) has_two_majorities: bool,
    pub(super) tally: RefCell<CheckTally>,
}

impl Period {
    fn new(members: usize) -> Self {
        let began = Instant::now();
        Self {
            began,
            members,
            losses: Vec::new(),
            has_new_member: false,
            has_return: false,
            has_network_fault: false,
            is_split: false,
        }
    }
}

impl FaultLog {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            needs_majority: setup.needs_majority,
            awaits_disk: setup.waits_for_disk(),
            commit_delay: WRITE_BEHIND + if setup.waits_for_disk() { Duration::ZERO } else { setup.commit_interval },
            hurts: Vec::new(),
            crashes_of_ledger_hosts: Vec::new(),
            unreplicated_attempts: Vec::new(),
            attempts_at_freeze: BTreeMap::new(),
            risks: Vec::new(),
            period: Period::new(0),
            calms: Vec::new(),
            last_calm_of_all: Instant::now(),
            reunions: Vec::new(),
            time_steps: Vec::new(),
            clock_leads: Vec::new(),
            has_had_lone_node: false,
            job_warnings: Vec::new(),
            has_evicted_live_member: false,
            has_two_majorities: false,
            tally: RefCell::new(CheckTally::of_one_trial()),
        }
    }

    pub(super) fn note_check(&self, check: &'static str, is_on: bool) {
        self.tally.borrow_mut().note_check(check, is_on);
    }

    /// A check has failed. Counts the known anomaly, or panics without one.
    #[track_caller]
    pub(super) fn require(&self, known_anomaly: Option<KnownAnomaly>, failure: impl FnOnce() -> String) {
        let Some(known_anomaly) = known_anomaly else { panic!("{}", failure()) };
        self.tally.borrow_mut().note_excuse(known_anomaly.name);
    }

    /// Why something that was under way at some moment of this time may come to this harm.
    pub(super) fn risk(&self, harm: Harm, began: Instant, ended: Instant) -> Option<KnownAnomaly> {
        let overlaps = |risk: &Risk| risk.from <= ended && risk.until.is_none_or(|until| began <= until);
        self.risks.iter().find(|risk| risk.harm.includes(harm) && overlaps(risk)).map(|risk| risk.known_anomaly)
    }

    pub(super) fn any_risk(&self, harm: Harm) -> Option<KnownAnomaly> {
        self.risks.iter().find(|risk| risk.harm.includes(harm)).map(|risk| risk.known_anomaly)
    }

    pub(super) fn has_new_member_in_split(&self) -> bool {
        self.period.is_split && self.period.has_new_member
    }

    /// From then on, all that was written before this moment is on all nodes.
    pub(super) fn calm_after(&self, moment: Instant) -> Instant {
        self.calms.iter().copied().find(|calm| *calm > moment).unwrap_or_else(Instant::now)
    }

    pub(super) fn note_calm(&mut self, members: usize, is_of_all: bool) {
        let now = Instant::now();
        self.calms.push(now);
        self.has_two_majorities = false;
        self.period = Period::new(members);
        if is_of_all {
            self.last_calm_of_all = now - self.commit_delay;
            for risk in &mut self.risks {
                risk.until.get_or_insert(now);
            }
        }
    }

    /// The others notice nothing, or they have stopped too.
    pub(super) fn note_hurt(&mut self, host: usize, kind: HurtKind) {
        self.hurts.push(Hurt { host, began: Instant::now(), ended: None, kind });
    }

    /// The others go on without this node, and without the copies that it holds.
    pub(super) fn note_loss(&mut self, host: usize, kind: HurtKind) {
        self.note_hurt(host, kind);
        self.period.losses.push((Instant::now(), kind));
        if kind != HurtKind::Pause {
            self.note_end_of_lone_copies();
        }
        self.assess();
    }

    pub(super) fn note_recovery(&mut self, host: usize) {
        for hurt in self.hurts.iter_mut().filter(|hurt| hurt.host == host) {
            hurt.ended.get_or_insert_with(Instant::now);
        }
    }

    /// A process has started, or a side has stopped counting one.
    pub(super) fn note_new_members(&mut self) {
        self.period.has_new_member = true;
        self.assess();
    }

    /// A node is back that the others have still counted.
    pub(super) fn note_return(&mut self) {
        self.period.has_return = true;
        self.assess();
    }

    /// A frozen node goes on.
    pub(super) fn note_wake(&mut self, host: usize) {
        let is_earlier = |hurt: &Hurt| hurt.host == host && hurt.ended.is_none() && hurt.began < self.period.began;
        self.period.has_return |= self.hurts.iter().any(is_earlier);
        self.note_recovery(host);
        self.assess();
    }

    pub(super) fn note_network_fault(&mut self) {
        self.period.has_network_fault = true;
    }

    /// Without a fault of the network, that is no known anomaly.
    pub(super) fn note_live_member_down(&mut self) {
        self.period.is_split |= self.period.has_network_fault;
        self.assess();
    }

    /// The last process has ended. A disk that is behind loses the writes since then.
    pub(super) fn note_stop_of_all(&mut self, disks_are_behind: bool, is_power_cut: bool) {
        let now = Instant::now();
        if is_power_cut && !self.awaits_disk {
            let from = if disks_are_behind { self.last_calm_of_all } else { now - self.commit_delay };
            self.risks.push(Risk {
                known_anomaly: known_anomalies::POWER_CUT,
                harm: Harm::Loss,
                from,
                until: Some(now),
            });
        }
        self.note_end_of_lone_copies();
        self.period = Period::new(0);
    }

    pub(super) fn note_crash_of_last_disk(&mut self, at: Instant) {
        if !self.awaits_disk {
            self.risks.push(Risk {
                known_anomaly: known_anomalies::POWER_CUT,
                harm: Harm::Loss,
                from: at - self.commit_delay,
                until: Some(at),
            });
        }
    }

    /// A node may go on from an old state, without those that have a later one.
    pub(super) fn note_old_state(&mut self, known_anomaly: KnownAnomaly) {
        self.open_risk(known_anomaly, Harm::Conflict, self.last_calm_of_all);
    }

    /// A majority may go on without the disk that has the last saves from before a stop of all.
    pub(super) fn note_late_minority(&mut self, stopped: Instant) {
        let risk = Risk {
            known_anomaly: known_anomalies::LATE_DISK,
            harm: Harm::Conflict,
            from: self.last_calm_of_all,
            until: Some(stopped),
        };
        if !self.risks.contains(&risk) {
            self.risks.push(risk);
        }
    }

    /// Members came or went while another one had just failed.
    pub(super) fn note_churn_in_failover(&mut self) {
        self.open_risk(known_anomalies::MEMBERS_CHANGE, Harm::FalseConflict, self.last_calm_of_all);
    }

    /// A call of this time went into a state that a lone node began, and an older state has come back.
    pub(super) fn note_fresh_version(&mut self, from: Instant, until: Instant) {
        if self.has_had_lone_node && self.any_risk(Harm::FalseConflict).is_some() {
            self.risks.push(Risk {
                known_anomaly: known_anomalies::FRESH_VERSION_LOSES,
                harm: Harm::Conflict,
                from,
                until: Some(until),
            });
        }
    }

    /// A call of this time got no answer, and only a kept version has it. If its host crashed, and a second node failed
    /// before that disk was back, the last takeover could not ask all that may have confirmed it.
    pub(super) fn note_unanswered_version(&mut self, from: Instant, until: Instant) {
        let outlasts_another = |crash: &Hurt| {
            self.hurts.iter().any(|hurt| hurt.began > crash.began && crash.ended.is_some_and(|back| hurt.began < back))
        };
        let is_crash_in_call = |hurt: &Hurt| {
            self.crashes_of_ledger_hosts.contains(&(hurt.host, hurt.began)) && (from..=until).contains(&hurt.began)
        };
        if self.hurts.iter().any(|hurt| is_crash_in_call(hurt) && outlasts_another(hurt)) {
            self.note_late_save(from, until);
        }
    }

    /// The save of a call of this time could arrive only after a takeover among other members.
    pub(super) fn note_late_save(&mut self, from: Instant, until: Instant) {
        self.risks.push(Risk {
            known_anomaly: known_anomalies::MEMBERS_CHANGE,
            harm: Harm::FalseConflict,
            from,
            until: Some(until),
        });
    }

    pub(super) fn note_lost_majority(&mut self) {
        self.open_risk(known_anomalies::MAJORITY_IS_LOST, Harm::Repetition, self.period.began);
    }

    fn note_end_of_lone_copies(&mut self) {
        let open = self.risks.iter().filter(|risk| risk.until.is_none() && risk.harm.includes(Harm::Conflict));
        if let Some(from) = open.map(|risk| risk.from).min().filter(|_| !self.awaits_disk) {
            self.open_risk(known_anomalies::ONLY_COPY_DIES, Harm::Loss, from);
        }
    }

    fn open_risk(&mut self, known_anomaly: KnownAnomaly, harm: Harm, from: Instant) {
        if !self
            .risks
            .iter()
            .any(|risk| risk.known_anomaly == known_anomaly && risk.until.is_none() && risk.from <= from)
        {
            self.risks.push(Risk { known_anomaly, harm, from, until: None });
        }
    }

    fn assess(&mut self) {
        let Period { began, members, ref losses, has_new_member, has_return, is_split, .. } = self.period;
        let has_failure = losses.iter().any(|(_, kind)| *kind != HurtKind::Leave);
        let has_end = losses.iter().any(|(_, kind)| *kind != HurtKind::Pause);
        // Its last save arrives only when it goes on.
        let is_still_paused = |hurt: &Hurt| hurt.kind == HurtKind::Pause && hurt.began < began && hurt.ended.is_none();
        let has_churn = has_new_member || has_return || losses.len() > 1 || self.hurts.iter().any(is_still_paused);
        let keeps_majority = self.needs_majority && !has_new_member && 2 * losses.len() < members;
        // A call that began after the last loss but one has a copy that outlasts the last.
        if let [.., (last_but_one, _), _] = losses[..]
            && has_failure
            && !keeps_majority
        {
            let harm = if self.awaits_disk { Harm::Conflict } else { Harm::Loss };
            self.risks.push(Risk {
                known_anomaly: known_anomalies::SEVERAL_FAIL,
                harm,
                from: began,
                until: Some(last_but_one),
            });
        }
        if is_split && !self.needs_majority {
            // A node that was paused during the calm may be cut off before it has the saves from that time.
            let apart_since = if has_return { self.last_calm_of_all } else { began };
            self.open_risk(known_anomalies::SPLIT, Harm::Conflict, apart_since);
        } else if is_split && has_new_member {
            self.open_risk(known_anomalies::TWO_MAJORITIES, Harm::Conflict, began);
        } else if is_split {
            self.note_lost_majority();
        }
        if is_split && has_end {
            self.note_end_of_lone_copies();
        }
        if has_churn && (has_failure || is_split) {
            self.note_churn_in_failover();
        }
    }
}
