//! The jobs and alarms of a trial, what their callers were told, and what must follow from that.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use unisono::Cluster;
use unisono::job::CancelOutcome;
use unisono::testkit::Rng;

use crate::workloads::SECOND;
use crate::workloads::jobs::{Run, Wish, Work, all_runs, keyed, queue, reminder};

const MS: Duration = Duration::from_millis(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// A node that returns has taken its shards back after this time.
const RETURN_TIME: Duration = Duration::from_secs(5);
/// A datagram of a node arrives within this time after its crash, or never.
const PACKET_LIFETIME: Duration = Duration::from_millis(100);
/// How far the times of two members may differ.
const CLOCK_SLACK: Duration = Duration::from_millis(600);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Job,
    Alarm,
    /// A job that an entity enqueues with its save.
    Posted,
}

#[derive(Debug)]
pub(super) struct Errand {
    pub(super) id: u32,
    pub(super) kind: Kind,
    asked: Instant,
    delay: Duration,
    pub(super) is_acknowledged: bool,
    was_cancel_tried: bool,
    /// When a cancellation was acknowledged.
    cancelled: Option<Instant>,
}

/// A time in which a node was dead, frozen, cut off or leaving.
#[derive(Debug)]
pub(super) struct Hurt {
    pub(super) node: &'static str,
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

/// Makes an errand by chance, and sometimes cancels it.
pub(super) fn run_errand(node: &Cluster, id: u32, rng: &mut Rng) -> impl Future<Output = Errand> + use<> {
    let kind = *rng.pick(&[Kind::Job, Kind::Job, Kind::Alarm, Kind::Posted]);
    let delay = *rng.pick(&[Duration::ZERO, Duration::ZERO, 20 * MS, 3 * SECOND, 8 * SECOND]);
    let takes = if kind == Kind::Alarm {
        *rng.pick(&[Duration::ZERO, 20 * MS])
    } else {
        *rng.pick(&[Duration::ZERO, 20 * MS, 2 * SECOND, 6 * SECOND])
    };
    let work = Work::new(id).taking(takes).failing(usize::from(rng.percent(20)));
    let cancel_after = rng.percent(25).then(|| *rng.pick(&[Duration::ZERO, 15 * MS, 2 * SECOND]));
    let node = node.clone();
    async move {
        let asked = Instant::now();
        let entity = reminder(&node, id);
        let is_acknowledged = match kind {
            Kind::Job => queue(&node).enqueue_with(&work, keyed(id).delay(delay)).await.is_ok(),
            Kind::Alarm => entity.call_within(Wish::Remind(work, delay), CALL_TIMEOUT).await.is_ok(),
            Kind::Posted => entity.call_within(Wish::Post(work, delay), CALL_TIMEOUT).await.is_ok(),
        };
        let mut errand = Errand { id, kind, asked, delay, is_acknowledged, was_cancel_tried: false, cancelled: None };
        let Some(pause) = cancel_after.filter(|_| is_acknowledged) else { return errand };
        sleep(pause).await;
        errand.was_cancel_tried = true;
        let is_cancelled = match kind {
            Kind::Alarm => entity.call_within(Wish::Clear, CALL_TIMEOUT).await.is_ok(),
            _ => matches!(
                queue(&node).cancel(&id.to_string()).await,
                Ok(CancelOutcome::Removed | CancelOutcome::Aborted)
            ),
        };
        errand.cancelled = is_cancelled.then(Instant::now);
        errand
    }
}

pub(super) fn runs_by_id() -> BTreeMap<u32, Vec<Run>> {
    let mut runs = BTreeMap::<_, Vec<_>>::new();
    for run in all_runs() {
        runs.entry(run.id).or_default().push(run);
    }
    runs
}

impl Errand {
    /// Whether it must still run. This holds under all faults.
    pub(super) fn is_owed(&self, runs: &[Run]) -> bool {
        self.is_acknowledged && !self.was_cancel_tried && !runs.iter().any(Run::has_succeeded)
    }

    /// This and the next check hold where the members agree on the time.
    pub(super) fn check_not_early(&self, runs: &[Run]) {
        for run in runs {
            assert!(!run.is_early && run.began + CLOCK_SLACK >= self.asked + self.delay, "{self:?} is early: {run:?}");
        }
    }

    /// Within the promise, only a fault that the page names lets it run again, or after its cancellation.
    pub(super) fn check_not_too_often(&self, runs: &[Run], hurts: &[Hurt], reunions: &[Instant]) {
        // A host may be hurt when an attempt has begun and its handler has not been called yet.
        let due = self.asked + self.delay;
        let hurts_of = |run: &Run, until: Instant| {
            let node = run.node.clone();
            hurts.iter().filter(move |hurt| hurt.node == node && hurt.began + CLOCK_SLACK >= due && hurt.began <= until)
        };
        let is_late = |run: &Run| hurts_of(run, run.began).any(|hurt| hurt.kind == HurtKind::Pause);
        for (place, later) in runs.iter().enumerate() {
            if self.cancelled.is_some_and(|cancelled| later.began > cancelled) {
                assert!(is_late(later), "{self:?} runs after its cancellation: {runs:?}, {hurts:?}");
            }
            for earlier in runs[..place].iter().filter(|run| !run.has_failed()) {
                let mut hurts_meanwhile =
                    hurts_of(earlier, later.began).filter(|hurt| hurt.ended.is_none_or(|ended| ended >= earlier.began));
                let was_cut_short = hurts_meanwhile.any(|hurt| hurt.kind != HurtKind::Leave || earlier.end.is_none());
                let is_taken_back = hurts.iter().any(|hurt| {
                    let has_just_ended = hurt.ended.is_none_or(|ended| ended + RETURN_TIME >= earlier.began);
                    hurt.kind == HurtKind::Pause
                        && hurt.began <= later.began
                        && has_just_ended
                        && hurt.node != earlier.node
                });
                let is_aborted = self.was_cancel_tried && earlier.end.is_none();
                let is_excused = was_cut_short || is_taken_back || is_aborted || is_late(later) || is_late(earlier);
                assert!(
                    is_excused || self.ran_on_island(earlier, reunions) || self.may_meet_late_save(earlier, hurts),
                    "{self:?} runs twice: {runs:?}, {hurts:?}"
                );
            }
        }
    }

    /// Whether this alarm was under way when islands got a way to each other. Their meeting ends the term of its shard.
    fn ran_on_island(&self, run: &Run, reunions: &[Instant]) -> bool {
        let is_under_way = |reunion: &Instant| {
            run.began <= *reunion + RETURN_TIME && run.end.is_none_or(|(ended, _)| ended >= *reunion)
        };
        self.kind == Kind::Alarm && reunions.iter().any(is_under_way)
    }

    /// Whether a host that has crashed after this alarm was set may still have had a save on its way during the run.
    fn may_meet_late_save(&self, run: &Run, hurts: &[Hurt]) -> bool {
        let has_just_crashed = |hurt: &Hurt| {
            let is_recent = (hurt.began..hurt.began + PACKET_LIFETIME).contains(&run.began);
            hurt.kind == HurtKind::Crash && hurt.began >= self.asked && is_recent
        };
        self.kind == Kind::Alarm && hurts.iter().any(has_just_crashed)
    }
}
