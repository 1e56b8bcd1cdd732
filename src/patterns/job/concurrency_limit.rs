//! [`ConcurrencyLimit`]: how many calls of `enqueue` a node may have in flight to one queue.
//!
//! There is no limit until callers give up on calls that a shorter backlog would have answered. Then Little's law gives
//! the number of calls that are answered in half the callers' timeout.

use std::time::Duration;

use tokio::time::Instant;

/// This many late failures without an answer between them set the limit.
const FAILURES_UNTIL_LIMIT: u32 = 3;
/// A call and its row cross the link in opposite directions, so fewer calls would leave it idle.
const MIN_CALLS: usize = 2;
/// The limit ends when no call has waited for this long.
const LIMIT_LIFETIME: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct ConcurrencyLimit {
    last_answer: Option<LatencySample>,
    /// The latency without a backlog.
    fastest: Option<Duration>,
    late_failures: u32,
    answers_in_a_row: usize,
    active: Option<ActiveLimit>,
}

#[derive(Clone, Copy)]
pub(super) struct LatencySample {
    pub(super) latency: Duration,
    /// When the call was sent, with itself.
    pub(super) in_flight: usize,
}

/// After how long a caller has given up.
#[derive(Clone, Copy)]
pub(super) enum CallerTimeout {
    /// The call's own timeout, which starts when it is sent.
    Timeout(Duration),
    /// The future was dropped. This includes the wait for its turn.
    Cancelled(Duration),
}

struct ActiveLimit {
    calls: usize,
    caller_timeout: CallerTimeout,
    last_reached: Instant,
}

impl ConcurrencyLimit {
    pub(super) fn has_answers(&self) -> bool {
        self.last_answer.is_some()
    }

    pub(super) fn outer_timeout(&self) -> Option<Duration> {
        match self.active.as_ref()?.caller_timeout {
            CallerTimeout::Cancelled(after) => Some(after),
            CallerTimeout::Timeout(_) => None,
        }
    }

    /// Whether one more call may be sent.
    pub(super) fn admits(&mut self, in_flight: usize, now: Instant) -> bool {
        self.active.take_if(|limit| now - limit.last_reached > LIMIT_LIFETIME);
        let Some(limit) = self.active.as_mut().filter(|limit| in_flight >= limit.calls) else { return true };
        limit.last_reached = now;
        false
    }

    pub(super) fn on_answer(&mut self, sample: LatencySample) {
        self.late_failures = 0;
        self.answers_in_a_row = self.answers_in_a_row.saturating_add(1);
        self.last_answer = Some(sample);
        // Abandoned calls still occupy the link, although they are not counted.
        let had_no_backlog = sample.in_flight <= MIN_CALLS && self.answers_in_a_row > MIN_CALLS;
        let fastest = match self.fastest {
            Some(fastest) if !had_no_backlog => fastest.min(sample.latency),
            // The route may have become longer.
            _ => sample.latency,
        };
        self.fastest = Some(fastest);
        let Some(limit) = &mut self.active else { return };
        if sample.latency > limit.caller_timeout.duration() {
            // Only some callers were that impatient.
            self.active = None;
        } else {
            // One step for each answer smooths the differences between jobs.
            limit.calls = sample.calls_for(limit.caller_timeout, fastest).clamp(limit.calls - 1, limit.calls + 1);
        }
    }

    /// A call that was sent has ended without an answer.
    pub(super) fn on_failure(&mut self, caller_timeout: CallerTimeout, now: Instant) {
        let (Some(answer), Some(fastest)) = (self.last_answer, self.fastest) else { return };
        // No limit would have helped this caller, or others wait longer.
        if caller_timeout.duration() < fastest * 3 / 2 || caller_timeout.duration() < answer.latency {
            return;
        }
        // Answers get slow before a backlog makes calls fail. In an outage, hanging calls would use up a limit.
        let has_backlog = answer.latency >= (caller_timeout.duration() / 4).max(fastest * 5 / 4);
        if self.active.is_none() && !has_backlog {
            return;
        }
        self.answers_in_a_row = 0;
        self.late_failures += 1;
        if self.late_failures >= FAILURES_UNTIL_LIMIT {
            self.late_failures = 0;
            // Further failures halve the limit, so that the abandoned calls drain.
            let calls = match &self.active {
                Some(limit) => (limit.calls / 2).max(MIN_CALLS),
                None => answer.calls_for(caller_timeout, fastest),
            };
            self.active = Some(ActiveLimit { calls, caller_timeout, last_reached: now });
        }
    }
}

impl CallerTimeout {
    fn duration(self) -> Duration {
        let (Self::Timeout(after) | Self::Cancelled(after)) = self;
        after
    }
}

impl LatencySample {
    fn calls_for(self, caller_timeout: CallerTimeout, fastest: Duration) -> usize {
        // On a long link, a lower target would cost throughput and save no time.
        let target = (caller_timeout.duration() / 2).max(fastest * 5 / 4);
        let calls = (self.in_flight as u128 * target.as_micros()).div_ceil(self.latency.as_micros().max(1));
        (u32::try_from(calls).unwrap_or(u32::MAX / 2) as usize).max(MIN_CALLS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: CallerTimeout = CallerTimeout::Timeout(Duration::from_secs(5));

    fn after(latencies_ms: [u64; 2], failures: u32, caller_timeout: CallerTimeout, now: Instant) -> ConcurrencyLimit {
        let mut limit = ConcurrencyLimit::default();
        for latency in latencies_ms.map(Duration::from_millis) {
            limit.on_answer(LatencySample { latency, in_flight: 100 });
        }
        for _ in 0..failures {
            limit.on_failure(caller_timeout, now);
        }
        limit
    }

    #[test]
    fn timeouts_after_a_late_answer_set_a_limit_that_expires() {
        let now = Instant::now();
        assert!(after([10, 5_000], 2, TIMEOUT, now).admits(1_000, now));
        let mut limit = after([10, 5_000], 3, TIMEOUT, now);
        assert!(limit.admits(49, now) && !limit.admits(50, now));
        assert!(limit.admits(1_000, now + 2 * LIMIT_LIFETIME));
    }

    #[test]
    fn an_outage_and_impatient_callers_set_none() {
        let now = Instant::now();
        let impatient = CallerTimeout::Cancelled(Duration::from_millis(510));
        for (latencies, caller_timeout) in [([10, 20], TIMEOUT), ([350, 500], impatient), ([10, 900], impatient)] {
            assert!(after(latencies, 100, caller_timeout, now).admits(1_000, now));
        }
    }
}
