//! The timers of the engine, in one table with one next deadline.

use crate::time::Instant;

/// The engine's own timers. Some subsystems have timers of their own.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(usize)]
pub(super) enum EngineTimer {
    /// Try to join, or form a cluster of one. On an unconfirmed node: look for a confirmation.
    Join,
    /// Send another liveness probe to the replica that holds a contested name, or stop waiting for its answer.
    HolderCheck,
    /// Send digests.
    Digest,
    /// Pass on new rows.
    ForwardRows,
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
}

impl Timers {
    /// Sets a timer, and replaces its previous time.
    pub(super) fn set(&mut self, timer: EngineTimer, at: Instant) {
        self.due[timer as usize] = Some(at);
    }

    /// Sets a timer unless it is due earlier.
    pub(super) fn set_if_earlier(&mut self, timer: EngineTimer, at: Instant) {
        let due = &mut self.due[timer as usize];
        *due = Some(due.map_or(at, |before| before.min(at)));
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
