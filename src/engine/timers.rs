//! The timers of the engine, in one table with one next deadline.

use std::time::Duration;

use crate::time::Instant;

/// How long a periodic timer may wait for a probe. Each probe begins a little late, and delays all that follow.
const MAX_WAIT_FOR_PROBE: Duration = Duration::from_millis(20);

/// The engine's own timers. Some subsystems have timers of their own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(usize)]
pub(super) enum EngineTimer {
    /// Try to join, or form a cluster of one. On an unconfirmed node: look for a confirmation.
    Join,
    /// Send another liveness probe to the replica that holds a contested name, or stop waiting for its answer.
    HolderCheck,
    /// As a contact node: admit the joining nodes that wait for others.
    AdmitJoiners,
    /// Send digests.
    Digest,
    /// Pass on new rows.
    ForwardRows,
    /// As a hub: pass on the collected reports.
    ForwardReports,
    /// Push the rows that were collected.
    Push,
    /// Report the fingerprint that was held back.
    FingerprintReport,
    /// Process the changes that were collected.
    CoalescedChanges,
    /// Show the suspicions that were collected in the status.
    Suspicions,
    /// Look for holes in the causal context that are old enough to repair.
    GapRepair,
    /// Housekeeping: tombstones, evictions, idle sessions.
    Housekeeping,
    /// Ask the members whose answer is awaited: by a caller that waits for convergence, or by this node if it leaves.
    QueryMembers,
    /// Ask witnesses again.
    Witnesses,
    /// Check message streams that show no sign of life, and broken links.
    LinkCheck,
    /// End the time for which this node is unready after flapping.
    UnreadyTimeout,
    /// Expire the rows that are due.
    RowExpiry,
    /// End the current stage of leaving, because its timeout is over.
    LeaveTimeout,
}

const ENGINE_TIMER_COUNT: usize = EngineTimer::LeaveTimeout as usize + 1;

/// When each timer is due.
#[derive(Debug, Default)]
pub(super) struct Timers {
    due: [Option<Instant>; ENGINE_TIMER_COUNT],
    /// The interval of each timer that was last set by [`Self::set_periodic`].
    intervals: [Option<Duration>; ENGINE_TIMER_COUNT],
}

impl Timers {
    /// Sets a timer, and replaces its previous time.
    pub(super) fn set(&mut self, timer: EngineTimer, at: Instant) {
        self.due[timer as usize] = Some(at);
        self.intervals[timer as usize] = None;
    }

    /// Sets a timer unless it is due earlier.
    pub(super) fn set_if_earlier(&mut self, timer: EngineTimer, at: Instant) {
        self.set(timer, self.due[timer as usize].map_or(at, |before| before.min(at)));
    }

    /// Sets the timer of work that recurs at an interval, and whose exact time does not matter.
    pub(super) fn set_periodic(&mut self, timer: EngineTimer, now: Instant, interval: Duration) {
        self.due[timer as usize] = Some(now + interval);
        self.intervals[timer as usize] = Some(interval);
    }

    /// Moves periodic timers to the next probe if it is the last one before they are due, so that the node wakes once
    /// for both. This shortens one interval, and keeps the following ones. An interval that is no multiple of `period`
    /// would be shortened each time, so its timer stays.
    pub(super) fn align_with_probe(&mut self, probe: Instant, period: Duration) {
        for (due, interval) in self.due.iter_mut().zip(self.intervals) {
            if let (Some(due), Some(interval)) = (due, interval)
                && interval.as_nanos().is_multiple_of(period.as_nanos())
                && (probe..probe + period).contains(&(*due + MAX_WAIT_FOR_PROBE.min(period / 2)))
            {
                *due = probe;
            }
        }
    }

    /// Whether a timer is set.
    pub(super) fn is_set(&self, timer: EngineTimer) -> bool {
        self.due[timer as usize].is_some()
    }

    /// Stops a timer.
    pub(super) fn stop(&mut self, timer: EngineTimer) {
        self.due[timer as usize] = None;
    }

    /// Whether a timer is due. If so, stops it.
    pub(super) fn take_due(&mut self, timer: EngineTimer, now: Instant) -> bool {
        let due = &mut self.due[timer as usize];
        let is_due = due.is_some_and(|at| at <= now);
        if is_due {
            *due = None;
        }
        is_due
    }

    /// The earliest due time.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.due.iter().flatten().min().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// When a timer that was set at 0 is due, if the next probe is at `probe`. All times are in milliseconds.
    fn aligned(set: impl FnOnce(&mut Timers), probe: u32, period: u32) -> u128 {
        let mut timers = Timers::default();
        set(&mut timers);
        timers.align_with_probe(Instant::ZERO + probe * MS, period * MS);
        timers.next_deadline().unwrap().since(Instant::ZERO).as_millis()
    }

    fn each_second(timers: &mut Timers) {
        timers.set_periodic(EngineTimer::Digest, Instant::ZERO, 1_000 * MS);
    }

    #[test]
    fn a_periodic_timer_moves_to_the_last_probe_before_it_or_waits_briefly() {
        let due = [700, 820, 821, 1_000, 1_020, 1_021].map(|probe| aligned(each_second, probe, 200));
        assert_eq!(due, [1_000, 1_000, 821, 1_000, 1_020, 1_000]);
    }

    #[test]
    fn an_interval_that_is_no_multiple_of_the_period_stays() {
        assert_eq!([aligned(each_second, 900, 300), aligned(each_second, 100, 2_000)], [1_000; 2]);
    }

    #[test]
    fn a_timer_that_is_set_for_a_reason_stays() {
        let hurried = |timers: &mut Timers| {
            each_second(timers);
            timers.set_if_earlier(EngineTimer::Digest, Instant::ZERO + 100 * MS);
        };
        assert_eq!(aligned(hurried, 50, 200), 100);
    }
}
