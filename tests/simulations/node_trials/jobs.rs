//! The jobs and alarms of a trial, what their callers were told, and what must follow from that.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use unisono::Cluster;
use unisono::internal::testkit::Rng;
use unisono::job::{CancelOutcome, QueueStatus};

use super::fault_log::{Harm, Hurt, HurtKind, MIN_STEP};
use super::hosts::{Host, MS, NAMES, World};
use super::setup::EVICT_AFTER;
use crate::known_anomalies::{self, KnownAnomaly};
use crate::workloads::jobs::{Run, Wish, Work, all_runs, holds_within, keyed, queue, reminder};
use crate::workloads::{LONG, SECOND};

const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The others have noticed a node that returns after this time.
const RETURN_TIME: Duration = Duration::from_secs(5);
/// A node that wakes has called the handlers of the attempts that had begun within this time.
const WAKE_TIME: Duration = Duration::from_millis(100);
/// For so long, a queue recognizes a job that an outbox delivers again.
const CALL_RETENTION: Duration = Duration::from_secs(25);
/// A call to a shard owner that was lost has timed out after this time.
const MAX_IDLE_TIME: Duration = Duration::from_secs(7);
/// A calm does not wait for messages. Under loss, the end of an attempt takes up to this long to reach its shard owner.
const MAX_REPORT_TIME: Duration = Duration::from_secs(1);
/// How far the times of two members may differ.
const CLOCK_SLACK: Duration = Duration::from_millis(600);

#[derive(Default)]
pub(super) struct TrackedJobs(JoinSet<TrackedJob>);

impl TrackedJobs {
    /// Makes a job by chance, and sometimes cancels it.
    pub(super) fn begin(&mut self, node: &Cluster, id: u32, rng: &mut Rng) {
        let kind = *rng.pick(&[Kind::Job, Kind::Job, Kind::Alarm, Kind::Posted]);
        let delay = *rng.pick(&[Duration::ZERO, Duration::ZERO, 20 * MS, 3 * SECOND, 8 * SECOND]);
        let takes = if kind == Kind::Alarm {
            *rng.pick(&[Duration::ZERO, 20 * MS])
        } else {
            *rng.pick(&[Duration::ZERO, 20 * MS, 2 * SECOND, 6 * SECOND])
        };
        let work = Work::new(id).taking(takes).failing(usize::from(rng.percent(20)));
        let cancel_after = rng.percent(25).then(|| *rng.pick(&[Duration::ZERO, 15 * MS, 2 * SECOND]));
        self.0.spawn(run_job(node.clone(), kind, work, delay, cancel_after));
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Job,
    Alarm,
    /// A job that an entity enqueues with its save.
    Posted,
}

#[derive(Debug)]
struct TrackedJob {
    id: u32,
    kind: Kind,
    asked: Instant,
    answered: Instant,
    delay: Duration,
    is_acknowledged: bool,
    was_cancel_tried: bool,
    /// When a cancellation was acknowledged.
    cancelled: Option<Instant>,
    /// Whether the cancellation has found an attempt.
    is_aborted: bool,
}

async fn run_job(node: Cluster, kind: Kind, work: Work, delay: Duration, cancel_after: Option<Duration>) -> TrackedJob {
    let id = work.id;
    let asked = Instant::now();
    let entity = reminder(&node, id);
    let is_acknowledged = match kind {
        Kind::Job => queue(&node).enqueue_with(&work, keyed(id).delay(delay)).await.is_ok(),
        Kind::Alarm => entity.call_within(Wish::Remind(work, delay), CALL_TIMEOUT).await.is_ok(),
        Kind::Posted => entity.call_within(Wish::Post(work, delay), CALL_TIMEOUT).await.is_ok(),
    };
    let mut tracked = TrackedJob {
        id,
        kind,
        asked,
        answered: Instant::now(),
        delay,
        is_acknowledged,
        was_cancel_tried: false,
        cancelled: None,
        is_aborted: false,
    };
    let Some(pause) = cancel_after.filter(|_| is_acknowledged) else { return tracked };
    sleep(pause).await;
    tracked.was_cancel_tried = true;
    let is_cancelled = match kind {
        Kind::Alarm => entity.call_within(Wish::Clear, CALL_TIMEOUT).await.is_ok(),
        _ => {
            let outcome = queue(&node).cancel(&id.to_string()).await;
            tracked.is_aborted = outcome == Ok(CancelOutcome::Aborted);
            tracked.is_aborted || outcome == Ok(CancelOutcome::Removed)
        }
    };
    tracked.cancelled = is_cancelled.then(Instant::now);
    tracked
}

fn runs_by_id() -> BTreeMap<u32, Vec<Run>> {
    let mut runs = BTreeMap::<_, Vec<_>>::new();
    for run in all_runs() {
        runs.entry(run.id).or_default().push(run);
    }
    runs
}

impl TrackedJob {
    fn is_owed(&self, runs: &BTreeMap<u32, Vec<Run>>) -> bool {
        let has_succeeded = runs.get(&self.id).is_some_and(|runs| runs.iter().any(Run::has_succeeded));
        self.is_acknowledged && !self.was_cancel_tried && !has_succeeded
    }

    fn due(&self) -> Instant {
        self.asked + self.delay
    }
}

impl World {
    /// Asks for jobs and alarms that are due after the next fault. Another node cancels some of them during it.
    pub(super) async fn plan_jobs(&mut self, victim: usize) {
        let Some(host) = self.ready_neighbours(victim).pop() else { return };
        for kind in [Kind::Job, Kind::Job, Kind::Job, Kind::Alarm, Kind::Alarm] {
            let work = Work::new(self.next_id());
            let cancel_after = self.rng.percent(50).then_some(6 * SECOND);
            let delay = *self.rng.pick(&[8 * SECOND, 25 * SECOND]);
            self.jobs.0.spawn(run_job(self.node(host), kind, work, delay, cancel_after));
        }
        self.cluster.advance(100 * MS).await;
    }

    /// Lets entities hand jobs to their queue. The last ones are under way when it returns.
    pub(super) async fn post_jobs(&mut self, host: usize) {
        let delay = *self.rng.pick(&[Duration::ZERO, 8 * SECOND]);
        for _ in 0..8 {
            let work = Work::new(self.next_id());
            self.jobs.0.spawn(run_job(self.node(host), Kind::Posted, work, delay, None));
            self.cluster.advance(MS).await;
        }
    }

    /// In a calm, each worker reaches each shard owner.
    pub(super) async fn check_no_worker_idles(&mut self) {
        let is_sick = |host: &Host| host.has_disk_fault || host.process.as_ref().is_some_and(|it| it.pause.is_some());
        let Some(node) = self.processes().map(|process| process.node.clone()).next() else { return };
        if !self.checks_entities || self.hosts.iter().any(is_sick) {
            return;
        }
        let places = self.job_workers() * self.setup.job_concurrency;
        let is_idle = || {
            let status = queue(&node).status().unwrap();
            let is_kept = |shard| node.status().role(shard).is_some_and(|role| role.running().count() > 0);
            let is_open = is_kept("entity:jobs:work/0") && is_kept("entity:jobs:work/1");
            is_open && status.longest_wait > SECOND && status.running < places
        };
        self.faults.note_check("no job waits beside a free worker", true);
        let has_ended = holds_within(MAX_IDLE_TIME, || !is_idle()).await;
        assert!(has_ended, "a job waits beside a free worker: {:?}", queue(&node).status());
    }

    pub(super) async fn check_jobs(&mut self) {
        let jobs = std::mem::take(&mut self.jobs.0).join_all().await;
        let node = self.node(0);
        let risk = |tracked: &TrackedJob| self.faults.risk(Harm::Loss, tracked.asked, tracked.answered);
        let last_due = jobs.iter().map(TrackedJob::due).max().unwrap_or_else(Instant::now);
        let is_done = || {
            let runs = runs_by_id();
            let is_awaited = |tracked: &TrackedJob| risk(tracked).is_none() || Instant::now() < last_due + RETURN_TIME;
            let is_any_owed = jobs.iter().any(|tracked| tracked.is_owed(&runs) && is_awaited(tracked));
            !is_any_owed && queue(&node).status().unwrap() == QueueStatus::default()
        };
        holds_within(3 * LONG, is_done).await;
        self.observe();
        let runs = runs_by_id();
        for tracked in &jobs {
            let risk = self.faults.risk(Harm::Loss, tracked.asked, tracked.answered);
            self.faults.note_check("a job or an alarm runs", tracked.is_acknowledged && risk.is_none());
            let own_runs = runs.get(&tracked.id).map_or(&[][..], Vec::as_slice);
            if tracked.is_owed(&runs) {
                self.faults.require(risk, || format!("{} is lost", self.describe_job(tracked, own_runs)));
            }
            self.check_not_early(tracked, own_runs);
            self.check_not_too_often(tracked, own_runs);
            if tracked.kind == Kind::Posted && !own_runs.is_empty() {
                let (_, posted) = reminder(&node, tracked.id).call_within(Wish::Read, LONG).await.unwrap();
                if posted != [tracked.id] {
                    let risk = self.faults.risk(Harm::Conflict, tracked.asked, tracked.answered);
                    self.faults.require(risk, || format!("{} lacks its save", self.describe_job(tracked, own_runs)));
                }
            }
        }
        // An outbox whose caller got no answer may deliver its job only now.
        let is_empty = || queue(&node).status().unwrap() == QueueStatus::default();
        assert!(holds_within(LONG, is_empty).await, "the queue is stuck: {:?}", queue(&node).status());
    }

    fn describe_job(&self, tracked: &TrackedJob, runs: &[Run]) -> String {
        let TrackedJob { id, kind, delay, .. } = tracked;
        let cancelled = tracked.cancelled.map(|at| self.time_of(at));
        let mut text =
            format!("{kind:?} {id} of {:.3} + {delay:?}, cancelled {cancelled:?}", self.time_of(tracked.asked));
        for run in runs {
            let end = run.end.map(|(at, has_succeeded)| (self.time_of(at), has_succeeded));
            text +=
                &format!(", attempt {} on {} from {:.3} to {end:?}", run.attempt, run.node, self.time_of(run.began));
        }
        text
    }

    /// A delay is elapsed time, whatever steps the time of the cluster makes.
    fn check_not_early(&self, tracked: &TrackedJob, runs: &[Run]) {
        let has_had_wrong_time = self.tables.history.has_had_wrong_time();
        for run in runs {
            let failure = || format!("{} is early", self.describe_job(tracked, runs));
            assert!(!run.is_early || has_had_wrong_time, "{}", failure());
            let is_stop = |hurt: &Hurt| hurt.kind != HurtKind::Pause && hurt.ended.is_none_or(|at| at >= tracked.asked);
            let may_have_founded = self.faults.hurts.iter().any(|hurt| is_stop(hurt) && hurt.began <= run.began);
            let steps_soon = |step: &Instant| run.began <= *step && *step <= run.began + RETURN_TIME;
            let has_met = self.faults.reunions.iter().any(|at| *at <= run.began && run.began <= *at + RETURN_TIME);
            // All may stop before the step. And a node follows a small lead a moment after it has reported it.
            let explains_run = |(at, lead): &(Instant, Duration)| {
                let counts_from = if *lead < MIN_STEP { tracked.asked } else { run.began };
                let is_recent = *at < run.began && counts_from <= *at + SECOND;
                is_recent && (has_met || *lead < MIN_STEP) && run.began + *lead + CLOCK_SLACK >= tracked.due()
            };
            let is_ahead = (has_met && self.faults.time_steps.iter().any(steps_soon))
                || self.faults.clock_leads.iter().any(explains_run);
            let known_anomaly = (has_had_wrong_time && may_have_founded).then_some(known_anomalies::FOUNDER_IS_AHEAD);
            let known_anomaly = known_anomaly.or(is_ahead.then_some(known_anomalies::SIDE_IS_AHEAD));
            self.faults.note_check("no job or alarm is early", known_anomaly.is_none());
            if run.began + CLOCK_SLACK < tracked.due() {
                self.faults.require(known_anomaly, failure);
            }
        }
    }

    /// Only a fault that the page names lets it run again, or after its cancellation.
    fn check_not_too_often(&self, tracked: &TrackedJob, runs: &[Run]) {
        let has_no_risk = self.faults.risk(Harm::Repetition, tracked.asked, tracked.due()).is_none();
        self.faults.note_check("a job or an alarm runs once", !runs.is_empty() && has_no_risk);
        for (place, later) in runs.iter().enumerate() {
            if let Some(cancelled) = tracked.cancelled.filter(|cancelled| later.began > *cancelled) {
                // The answer of the shard owner was on its way to the worker.
                let had_begun = tracked.is_aborted && runs[..place].iter().all(|run| run.began <= cancelled);
                let known_anomaly = had_begun
                    .then_some(known_anomalies::ABORT_IS_LATE)
                    .or(self.known_anomaly_for_late_run(tracked, later));
                let known_anomaly = known_anomaly.or(self.known_anomaly_for_old_version(tracked, cancelled, later));
                self.faults.require(known_anomaly, || {
                    format!("{} runs after its cancellation", self.describe_job(tracked, runs))
                });
            }
            for earlier in runs[..place].iter().filter(|run| !run.has_failed()) {
                let known_anomaly = self.known_anomaly_for_second_run(tracked, earlier, later);
                self.faults.require(known_anomaly, || format!("{} runs twice", self.describe_job(tracked, runs)));
            }
        }
    }

    fn hurts_of<'a>(&'a self, run: &'a Run) -> impl Iterator<Item = &'a Hurt> {
        self.faults.hurts.iter().filter(|hurt| NAMES[hurt.host] == run.node)
    }

    /// A host may pause when an attempt has begun, and its handler has not been called yet.
    fn known_anomaly_for_late_run(&self, tracked: &TrackedJob, run: &Run) -> Option<KnownAnomaly> {
        let is_late = self.hurts_of(run).any(|hurt| {
            let has_just_woken =
                hurt.began <= run.began && hurt.ended.is_none_or(|ended| run.began <= ended + WAKE_TIME);
            hurt.kind == HurtKind::Pause && hurt.began + CLOCK_SLACK >= tracked.due() && has_just_woken
        });
        is_late.then_some(known_anomalies::PAUSED_HOST_GOES_ON)
    }

    /// Why a host may not know that the job has ended at this moment.
    fn known_anomaly_for_old_version(&self, tracked: &TrackedJob, ended: Instant, later: &Run) -> Option<KnownAnomaly> {
        let is_warned = self.faults.job_warnings.iter().any(|at| *at >= ended);
        let risk = self.faults.risk(Harm::Conflict, tracked.asked, later.began);
        let holds_delivery = |hurt: &Hurt| {
            let is_long = hurt.ended.is_some_and(|woke| woke >= hurt.began + CALL_RETENTION && woke <= later.began);
            let is_during_delivery =
                tracked.asked <= hurt.began && hurt.began <= self.faults.calm_after(tracked.answered);
            hurt.kind == HurtKind::Pause && is_long && is_during_delivery
        };
        let is_delivered_late = tracked.kind == Kind::Posted && self.faults.hurts.iter().any(holds_delivery);
        // The former host has saved the job too, and no takeover could rule that version out.
        let churn = self.faults.risk(Harm::FalseConflict, tracked.asked, tracked.answered);
        // Any worker may run the version that a paused shard owner brings.
        let sleeps_through_end = |hurt: &Hurt| {
            hurt.kind == HurtKind::Pause
                && hurt.began <= ended
                && hurt.ended.is_some_and(|at| (ended..=later.began).contains(&at))
        };
        let has_former_host =
            self.hurts_of(later).any(|it| it.began <= ended) || self.faults.hurts.iter().any(sleeps_through_end);
        let churn = churn.filter(|_| tracked.kind != Kind::Alarm && has_former_host);
        let known_anomaly = risk.or(is_warned.then_some(known_anomalies::EVICTED_MEMBER_HAS_JOBS)).or(churn);
        let brings_unanswered_save = |hurt: &Hurt| {
            let is_evicted = hurt.ended.is_some_and(|back| (hurt.began + EVICT_AFTER..=later.began).contains(&back));
            let is_during_call = (tracked.asked..=tracked.answered).contains(&hurt.began)
                || self.faults.unreplicated_attempts.contains(&(hurt.host, hurt.began, tracked.id.to_string()));
            hurt.kind == HurtKind::Crash && self.setup.has_disk(hurt.host) && is_evicted && is_during_call
        };
        let is_on_old_disk = self.setup.evicts_soon && self.faults.hurts.iter().any(brings_unanswered_save);
        let known_anomaly = known_anomaly.or(is_on_old_disk.then_some(known_anomalies::EVICTED_MEMBER_HAS_JOBS));
        known_anomaly.or(is_delivered_late.then_some(known_anomalies::DELIVERY_IS_LATE))
    }

    fn known_anomaly_for_second_run(&self, tracked: &TrackedJob, earlier: &Run, later: &Run) -> Option<KnownAnomaly> {
        let ended = earlier.end.map_or(later.began, |(ended, _)| ended);
        // Until then, the end of the earlier run may not have been safe.
        let is_unreported = tracked.kind != Kind::Alarm && later.attempt > earlier.attempt;
        let mut safe = self.faults.calm_after(ended);
        if is_unreported {
            // The shard owner may fail before the report arrives. Its successor needs a calm, and then the report.
            safe = self.faults.calm_after(ended + MAX_REPORT_TIME) + MAX_REPORT_TIME;
        } else if tracked.kind == Kind::Alarm {
            // Its end is written only when the save before it is confirmed.
            safe = safe.max(ended + MAX_REPORT_TIME);
        }
        let safe = safe.min(later.began);
        let is_during_run = |hurt: &Hurt| hurt.began <= safe && hurt.ended.is_none_or(|ended| ended >= earlier.began);
        let may_lack_shard_owner =
            self.faults.hurts.iter().any(|hurt| hurt.kind != HurtKind::Leave && is_during_run(hurt));
        for hurt in self.hurts_of(earlier).filter(|hurt| is_during_run(hurt)) {
            if hurt.kind != HurtKind::Leave {
                return Some(known_anomalies::HOST_FAILS);
            } else if earlier.end.is_none() || (is_unreported && may_lack_shard_owner) {
                return Some(known_anomalies::HOST_LEAVES);
            }
        }
        let meets_island = self.faults.reunions.iter().any(|at| earlier.began <= *at + RETURN_TIME && ended >= *at);
        // For the other members, the return of a frozen host is the end of a partition.
        let returns_during_run = |hurt: &Hurt| {
            hurt.kind == HurtKind::Pause && hurt.ended.is_some_and(|woke| (earlier.began..=ended).contains(&woke))
        };
        let has_healed = meets_island || (later.node != earlier.node && self.hurts_of(later).any(returns_during_run));
        // The answer of the shard owner was still on its way when the worker woke.
        let was_paused = self.hurts_of(later).any(|hurt| hurt.kind == HurtKind::Pause && is_during_run(hurt));
        let is_overtaken = was_paused && later.attempt < earlier.attempt;
        let had_started = |hurt: &Hurt| {
            let attempts = self.faults.attempts_at_freeze.get(&(hurt.host, hurt.began));
            let saved = attempts.and_then(|attempts| attempts.get(&tracked.id.to_string()));
            hurt.began <= earlier.began && saved == Some(&earlier.attempt)
        };
        let is_rescued = is_unreported && self.hurts_of(earlier).any(had_started);
        let known_anomalies = [
            is_rescued.then_some(known_anomalies::HOST_FAILS),
            is_overtaken.then_some(known_anomalies::PAUSED_HOST_GOES_ON),
            self.known_anomaly_for_late_run(tracked, later),
            self.known_anomaly_for_late_run(tracked, earlier),
            self.faults.risk(Harm::Repetition, earlier.began, ended),
            self.known_anomaly_for_old_version(tracked, tracked.cancelled.map_or(ended, |it| it.min(ended)), later),
            (tracked.kind == Kind::Alarm && has_healed).then_some(known_anomalies::ISLANDS_MEET_DURING_ALARM),
        ];
        known_anomalies.into_iter().flatten().next()
    }
}
