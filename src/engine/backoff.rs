//! Lengthens the timers while the members of a large cluster answer late.
//!
//! ```text
//!   overload ─▶ late answers ─▶ suspicions, repair sessions, new fingerprints ─▶ work for every member ─┐
//!       ▲                     └ backoff: wait longer for answers, and ask less often                    │
//!       └───────────────────────────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! With fixed timers, this loop keeps itself going after its cause is gone (Bronson et al., "Metastable Failures in
//! Distributed Systems", 2021). So the timers follow the measured round trip, as those of TCP do (RFC 6298). A small
//! cluster keeps its timers: a false suspicion costs little there, and its few members are no sample.
//!
//! The price: during an overload, a host that fails silently is found up to 40 s later. A killed process is found by
//! its closed streams, which need no timer.
//!
//! In a very large cluster, a long burst of joins is an overload that is known before answers are late. One
//! false suspicion costs each member as many datagrams as five joins. So members probe less often during such a burst
//! and for up to 12 s after it, and find a host that fails silently up to 8 s later. A joining node that waits for busy
//! contact nodes does the same. Meanwhile the coalescer collects changes for up to a second, unless they are urgent.

use std::time::Duration;

use crate::engine::api::config::Timing;
use crate::engine::cluster_size::{self, VERY_LARGE_CLUSTER_THRESHOLD};
use crate::time::Instant;

/// Maximum lateness of answers to which the timers adapt.
const MAX_TIMER_BACKOFF: Duration = Duration::from_millis(500);

/// A second limit on that lateness, for each member. The work that a false suspicion causes grows with the
/// cluster. And a long backoff takes long to end: with 500 ms, one of a hundred simulated clusters of 25 nodes
/// took more than 10 s to heal.
const MAX_TIMER_BACKOFF_PER_MEMBER: Duration = Duration::from_millis(3);

/// For each this many joins of a burst, probes allow for answers that are [`PROBE_BACKOFF_STEP`] later.
const JOINS_PER_PROBE_BACKOFF_STEP: u32 = 32;
const PROBE_BACKOFF_STEP: Duration = Duration::from_millis(50);

/// After the burst, the lateness lasts for this many times itself, and is then halved: the round of reports follows.
const JOIN_BACKOFF_HOLD_FACTOR: u32 = 12;

/// The configured timers, and by how much answers are later than these allow for.
#[derive(Debug)]
pub(in crate::engine) struct TimerBackoff {
    pub(in crate::engine) configured: Timing,
    delay: Duration,
    /// The lateness that probes allow for because members join.
    join_delay: Duration,
    /// Until then, that lateness does not fall.
    join_delay_until: Instant,
}

impl TimerBackoff {
    pub(in crate::engine) fn new(configured: Timing) -> Self {
        Self { configured, delay: Duration::ZERO, join_delay: Duration::ZERO, join_delay_until: Instant::ZERO }
    }

    /// Adapts to a current slow round trip and to the size of the cluster. Returns whether the timers change.
    pub(in crate::engine) fn update_from_round_trip(&mut self, round_trip: Duration, members: usize) -> bool {
        let longest = MAX_TIMER_BACKOFF.min(MAX_TIMER_BACKOFF_PER_MEMBER * u32::try_from(members).unwrap_or(u32::MAX));
        // The backoff begins before probes fail.
        let delay = round_trip.saturating_sub(self.configured.membership.probe_timeout / 2).min(longest);
        std::mem::replace(&mut self.delay, delay) != delay
    }

    /// Adapts to the number of joins in the current burst. Returns whether the timers change.
    pub(in crate::engine) fn update_from_joins(&mut self, now: Instant, joins: u32, members: usize) -> bool {
        let joins = if members > VERY_LARGE_CLUSTER_THRESHOLD { joins } else { 0 };
        let delay = PROBE_BACKOFF_STEP.saturating_mul(joins / JOINS_PER_PROBE_BACKOFF_STEP).min(MAX_TIMER_BACKOFF);
        if delay < self.join_delay && now < self.join_delay_until {
            return false;
        }
        // A small cluster does not keep what a joining node brought from its wait for admission.
        let is_large = cluster_size::is_large(members);
        let half = Some(self.join_delay / 2).filter(|half| is_large && *half >= PROBE_BACKOFF_STEP);
        let delay = delay.max(half.unwrap_or_default());
        self.join_delay_until = now + delay * JOIN_BACKOFF_HOLD_FACTOR;
        std::mem::replace(&mut self.join_delay, delay) != delay
    }

    /// Adapts to the backoff of a node that waits for its admission. Returns whether the timers change.
    pub(in crate::engine) fn update_from_admission_wait(&mut self, backoff: Duration) -> bool {
        let steps = backoff.min(MAX_TIMER_BACKOFF).as_millis() / PROBE_BACKOFF_STEP.as_millis();
        let delay = PROBE_BACKOFF_STEP * u32::try_from(steps).unwrap_or(0);
        std::mem::replace(&mut self.join_delay, delay) != delay
    }

    /// By how much answers are late.
    pub(in crate::engine) fn reply_lateness(&self) -> Duration {
        self.delay
    }

    /// The lateness that probes allow for, measured or expected.
    pub(in crate::engine) fn longest_lateness(&self) -> Duration {
        self.delay.max(self.join_delay)
    }

    /// The timers that apply now.
    pub(in crate::engine) fn effective_timing(&self) -> Timing {
        let mut timing = self.configured.clone();
        let swim = &mut timing.membership;
        // The factors for late answers and for joins. Both keep the relations that `Timing::validate` requires.
        let timers = [
            (&mut swim.probe_timeout, 2, 2),
            (&mut swim.probe_period, 4, 4),
            (&mut swim.gossip_interval, 4, 4),
            (&mut swim.suspicion, 32, 8),
            (&mut swim.forget_down, 320, 80),
            (&mut timing.settle, 8, 0),
            (&mut timing.agreement_timeout, 16, 0),
            (&mut timing.digest_busy, 8, 2),
            (&mut timing.digest_idle, 8, 2),
            (&mut timing.gap_timeout, 8, 2),
            (&mut timing.evict_after, 64, 16),
        ];
        for (timer, if_late, for_joins) in timers {
            *timer = timer.saturating_add((self.delay * if_late).max(self.join_delay * for_joins));
        }
        timing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_stay_valid_and_bounded_and_return_to_the_configured_ones() {
        for preset in [Timing::local(), Timing::lan(), Timing::wan()] {
            let mut backoff = TimerBackoff::new(preset.clone());
            let usual = preset.membership.probe_timeout / 2;
            assert!(!backoff.update_from_round_trip(usual, 200));
            for round_trip in [usual * 2, Duration::MAX] {
                assert!(backoff.update_from_round_trip(round_trip, 200));
                assert_eq!(backoff.effective_timing().validate(), Ok(()));
            }
            assert_eq!(
                backoff.effective_timing().membership.suspicion,
                preset.membership.suspicion + Duration::from_secs(16)
            );
            assert!(backoff.update_from_round_trip(Duration::MAX, 25));
            assert_eq!(backoff.reply_lateness(), Duration::from_millis(75));
            assert!(backoff.update_from_round_trip(usual, 25));
            assert_eq!(backoff.effective_timing(), preset);
        }
    }

    #[test]
    fn a_joiner_to_a_small_cluster_drops_the_backoff_of_its_wait_at_once() {
        for (members, lateness) in [(17, Duration::ZERO), (18, MAX_TIMER_BACKOFF / 2)] {
            let mut backoff = TimerBackoff::new(Timing::local());
            assert!(backoff.update_from_admission_wait(Duration::MAX));
            assert!(backoff.update_from_joins(Instant::ZERO, 0, members));
            assert_eq!(backoff.longest_lateness(), lateness);
        }
    }

    #[test]
    fn only_a_long_burst_of_joins_slows_probes_down() {
        for preset in [Timing::local(), Timing::lan(), Timing::wan()] {
            let mut backoff = TimerBackoff::new(preset.clone());
            let at = |seconds| Instant::ZERO + Duration::from_secs(seconds);
            assert!(!backoff.update_from_joins(at(0), JOINS_PER_PROBE_BACKOFF_STEP - 1, 400));
            assert!(!backoff.update_from_joins(at(0), 4_096, VERY_LARGE_CLUSTER_THRESHOLD));
            assert!(backoff.update_from_joins(at(1), 4_096, 400) && !backoff.update_from_joins(at(6), 0, 400));
            let timing = backoff.effective_timing();
            assert_eq!(timing.validate(), Ok(()));
            assert_eq!(timing.membership.probe_period, preset.membership.probe_period + Duration::from_secs(2));
            assert_eq!(timing.settle, preset.settle);
            assert!(backoff.update_from_joins(at(7), 0, 400));
            assert_eq!(backoff.longest_lateness(), MAX_TIMER_BACKOFF / 2);
            assert!([10, 12, 13].into_iter().all(|second| backoff.update_from_joins(at(second), 0, 400)));
            assert_eq!(backoff.effective_timing(), preset);
        }
    }
}
