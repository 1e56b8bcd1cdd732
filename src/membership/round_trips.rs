//! Measures how long members take to answer probes.
//!
//! An answer that comes late shows that the member is alive and that the timers are too short for now. A lost answer
//! gives no sample (RFC 6298 §3), so neither loss nor a dead member changes the estimate.
//!
//! This node's own late timers are samples, too. They show an overloaded host sooner than the few probes do: with 200
//! nodes on two cores, they reduce the false suspicions during the start from thousands to about a hundred.

use std::collections::VecDeque;
use std::time::Duration;

use crate::id::ReplicaId;
use crate::time::{Histogram, Instant};

/// Maximum number of remembered probes without an answer.
const MAX_PENDING_PROBES: usize = 32;

/// Maximum number of samples. Each counts for [`MAX_RTT_SAMPLE_AGE`].
const MAX_RTT_SAMPLES: usize = 32;
const MAX_RTT_SAMPLE_AGE: Duration = Duration::from_secs(5);

/// A node that backs off probes rarely. So this many samples outlive [`MAX_RTT_SAMPLE_AGE`], until there was no new one
/// for [`RTT_ESTIMATE_RESET_TIMEOUT`].
const MIN_RETAINED_RTT_SAMPLES: usize = 4;
const RTT_ESTIMATE_RESET_TIMEOUT: Duration = Duration::from_secs(20);

/// A longer round trip counts as this long, so that the estimate is back soon after a process was suspended.
const MAX_RTT_SAMPLE: Duration = Duration::from_secs(1);

/// A timer that fires later than this shows that the node waits for a processor.
const LATE_TIMER_THRESHOLD: Duration = Duration::from_millis(10);

/// A probed member, and the number of the probe.
pub(super) type ProbeId = (ReplicaId, u8);

/// The last probes of this node, and their round trips.
#[derive(Debug, Default)]
pub(super) struct RttEstimator {
    pending: VecDeque<(ProbeId, Instant)>,
    /// When each sample was taken, the member that answered, and the round trip. The oldest is first.
    samples: VecDeque<(Instant, Option<ReplicaId>, Duration)>,
    estimate: Duration,
    pub(super) histogram: Histogram,
}

impl RttEstimator {
    pub(super) fn on_probe_sent(&mut self, now: Instant, probe: ProbeId) {
        // Numbers are used again, and all pings outside of probes have the number 0.
        self.pending.retain(|(other, _)| *other != probe);
        if self.pending.len() == MAX_PENDING_PROBES {
            self.pending.pop_front();
        }
        if probe.1 != 0 {
            self.pending.push_back((probe, now));
        }
    }

    pub(super) fn on_ack(&mut self, now: Instant, probe: ProbeId) {
        let place = self.pending.iter().rposition(|(other, _)| *other == probe);
        let Some((_, sent)) = place.and_then(|place| self.pending.remove(place)) else { return };
        self.samples.retain(|(_, member, _)| *member != Some(probe.0));
        self.histogram.add(now.since(sent));
        self.add_sample(now, Some(probe.0), now.since(sent));
    }

    /// A timer of this node fired `late` after its deadline. If all hosts are as busy, a round trip is delayed by twice
    /// that.
    pub(super) fn record_timer_lateness(&mut self, now: Instant, late: Duration) {
        if late > LATE_TIMER_THRESHOLD {
            self.add_sample(now, None, late.saturating_mul(2));
        } else if self.samples.back().is_some_and(|(at, ..)| now.since(*at) >= RTT_ESTIMATE_RESET_TIMEOUT) {
            // No member answers any more.
            self.samples.clear();
            self.estimate = Duration::ZERO;
        }
    }

    fn add_sample(&mut self, now: Instant, member: Option<ReplicaId>, round_trip: Duration) {
        while self.samples.len() == MAX_RTT_SAMPLES
            || (self.samples.len() >= MIN_RETAINED_RTT_SAMPLES && now.since(self.samples[0].0) >= MAX_RTT_SAMPLE_AGE)
        {
            self.samples.pop_front();
        }
        self.samples.push_back((now, member, round_trip.min(MAX_RTT_SAMPLE)));
        let (mut longest, mut second) = (Duration::ZERO, Duration::ZERO);
        for (.., sample) in &self.samples {
            second = second.max(longest.min(*sample));
            longest = longest.max(*sample);
        }
        // The estimate falls slowly: answers get fast as soon as the members back off, although work is still waiting.
        self.estimate = second.max(self.estimate / 2);
    }

    /// The longest of the samples and of the times for which probes have been unanswered.
    pub(super) fn longest_wait(&self, now: Instant) -> Duration {
        let unanswered = self.pending.front().map(|(_, sent)| now.since(*sent));
        self.samples.iter().map(|(.., sample)| *sample).chain(unanswered).max().unwrap_or_default()
    }

    /// A slow round trip at present: the second longest, so that one slow member does not count.
    pub(super) fn estimate(&self) -> Duration {
        self.estimate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The estimate after each of these round trips, in milliseconds. One ends in each second.
    fn estimates(round_trips: &[u64]) -> Vec<u128> {
        let mut measured = RttEstimator::default();
        let probe = |(number, millis): (u8, &u64)| {
            let probe = (ReplicaId(number.into()), number);
            let now = Instant::ZERO + Duration::from_secs(number.into());
            measured.on_probe_sent(now - Duration::from_millis(*millis), probe);
            measured.on_ack(now, probe);
            measured.estimate().as_millis()
        };
        (1..).zip(round_trips).map(probe).collect()
    }

    #[test]
    fn one_slow_member_does_not_change_the_estimate() {
        assert_eq!(estimates(&[1, 1, 900, 1]), [0, 1, 1, 1]);
        let mut measured = RttEstimator::default();
        for number in 1..5 {
            measured.on_probe_sent(Instant::ZERO, (ReplicaId(1), number));
            measured.on_ack(Instant::ZERO + MAX_RTT_SAMPLE, (ReplicaId(1), number));
        }
        assert_eq!(measured.estimate(), Duration::ZERO, "however often it is probed");
    }

    #[test]
    fn the_estimate_rises_at_once_and_falls_by_halves() {
        assert_eq!(estimates(&[80, 80, 1, 1, 1, 1, 1]), [0, 80, 80, 80, 80, 40, 20]);
    }

    #[test]
    fn answers_to_forgotten_probes_do_not_count() {
        let mut measured = RttEstimator::default();
        (0..=255).for_each(|number| measured.on_probe_sent(Instant::ZERO, (ReplicaId(1), number)));
        assert_eq!(measured.pending.len(), MAX_PENDING_PROBES);
        for number in [0, 1, 2] {
            measured.on_ack(Instant::ZERO + Duration::from_secs(1), (ReplicaId(1), number));
        }
        assert!(measured.samples.is_empty());
    }

    #[test]
    fn late_timers_count_for_a_while() {
        let mut measured = RttEstimator::default();
        for (second, late, estimate) in [(0, 5, 0), (0, 5, 0), (1, 3_000, 0), (2, 40, 80), (21, 0, 80), (22, 0, 0)] {
            measured.record_timer_lateness(Instant::ZERO + Duration::from_secs(second), Duration::from_millis(late));
            assert_eq!(measured.estimate().as_millis(), estimate, "after {second} s");
        }
    }
}
