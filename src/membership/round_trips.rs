//! Measures how long members take to answer probes.
//!
//! An answer that comes late shows that the member is alive and that the timers are too short for now. A lost answer
//! gives no sample (RFC 6298 §3), so neither loss nor a dead member changes the estimate.

use std::collections::VecDeque;
use std::time::Duration;

use crate::id::ReplicaId;
use crate::time::Instant;

/// Maximum number of remembered probes without an answer.
const OPEN: usize = 32;

/// The estimate is the median of this many answers. Members are probed in turn, so two slow members do not change it.
const SAMPLES: usize = 5;

/// A probed member, and the number of the probe.
pub(super) type ProbeId = (ReplicaId, u8);

/// The last probes of this node, and their round trips.
#[derive(Debug, Default)]
pub(super) struct RoundTrips {
    open: VecDeque<(ProbeId, Instant)>,
    samples: [Duration; SAMPLES],
    estimate: Duration,
}

impl RoundTrips {
    pub(super) fn sent(&mut self, now: Instant, probe: ProbeId) {
        // Numbers are used again, and all questions outside of probes have the number 0.
        self.open.retain(|(other, _)| *other != probe);
        if self.open.len() == OPEN {
            self.open.pop_front();
        }
        if probe.1 != 0 {
            self.open.push_back((probe, now));
        }
    }

    pub(super) fn answered(&mut self, now: Instant, probe: ProbeId) {
        let place = self.open.iter().rposition(|(other, _)| *other == probe);
        let Some((_, sent)) = place.and_then(|place| self.open.remove(place)) else { return };
        self.samples.rotate_right(1);
        self.samples[0] = now.since(sent);
        let mut sorted = self.samples;
        sorted.sort_unstable();
        // It falls slowly: answers get fast as soon as the members back off, although work is still waiting.
        self.estimate = sorted[SAMPLES / 2].max(self.estimate / 2);
    }

    /// The usual round trip at present.
    pub(super) fn estimate(&self) -> Duration {
        self.estimate
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The estimate after each of these round trips, in milliseconds.
    fn estimates(round_trips: &[u64]) -> Vec<u128> {
        let mut measured = RoundTrips::default();
        let probe = |(number, millis): (u8, &u64)| {
            let probe = (ReplicaId(number.into()), number);
            measured.sent(Instant::ZERO, probe);
            measured.answered(Instant::ZERO + Duration::from_millis(*millis), probe);
            measured.estimate().as_millis()
        };
        (1..).zip(round_trips).map(probe).collect()
    }

    #[test]
    fn two_slow_members_do_not_change_the_estimate() {
        assert_eq!(estimates(&[1, 1, 1, 900, 900, 1, 1]), [0, 0, 1, 1, 1, 1, 1]);
    }

    #[test]
    fn the_estimate_rises_at_once_and_falls_by_halves() {
        assert_eq!(estimates(&[80, 80, 80, 1, 1, 1, 1]), [0, 0, 80, 80, 80, 40, 20]);
    }

    #[test]
    fn only_the_first_answer_to_a_probe_counts() {
        let mut measured = RoundTrips::default();
        (0..=255).for_each(|number| measured.sent(Instant::ZERO, (ReplicaId(1), number)));
        assert_eq!(measured.open.len(), OPEN);
        for number in [255, 255, 255, 0, 1, 2] {
            measured.answered(Instant::ZERO + Duration::from_secs(1), (ReplicaId(1), number));
        }
        assert_eq!(measured.estimate(), Duration::ZERO);
    }
}
