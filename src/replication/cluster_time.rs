//! The stamp time of the cluster, as a correction of this node's wall clock.
//!
//! ```text
//!   founder ── its own clock ──▶ time of the cluster ── stamp of the admission ──▶ joining node
//!                                   ▲           └─ digests announce it, up to 100 ms closer to the host's clock
//!                                   └─ follows their median: by 1 % of the time that passes, or in a step if far off
//! ```
//!
//! Rows expire by this time, so it must not step when members come, go or are cut off. That is why members announce the
//! time that they keep, and not their clocks. The small bias of each announcement towards the host's clock lets the
//! time move to the median of the clocks in the end. A step happens only if most members keep another time, as when
//! islands meet.

use std::time::Duration;

use crate::time::span::saturating_millis;
use crate::time::{Instant, MAX_CLOCK_DRIFT, Now, Stamp};

/// How far the announced time is moved towards the host's clock, in milliseconds. A clock that is closer than this to
/// the time of the cluster is announced as it is.
const MAX_BIAS_TO_HOST_CLOCK_MS: i64 = 100;

/// Two members that keep one time announce times that differ by less than this, in milliseconds.
const MAX_CLOCK_SPREAD_MS: u64 = 250;

/// The time is corrected by one millisecond in this many.
const CLOCK_SLEW_DIVISOR: u64 = 100;

/// The longest elapsed time that counts for one correction.
const MAX_ELAPSED_PER_CLOCK_SLEW: Duration = Duration::from_secs(2);

/// How many members that were not measured yet count as keeping this node's time. A large cluster measures slowly.
const MAX_UNMEASURED_PEERS_IN_MEDIAN: usize = 8;

/// The time of the cluster on one node.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterTime {
    offset_ms: i64,
    /// The offset of a host whose clock is right: see [`Timeline`](crate::time::Timeline).
    lead_ms: i64,
    /// When the median was last followed.
    last_adjusted: Instant,
    /// When this node last asked a contact node that did not know it for admission.
    admission_requested: Instant,
    is_adopted: bool,
}

impl ClusterTime {
    /// The time of the cluster minus the wall clock, in milliseconds.
    pub fn offset_ms(&self) -> i64 {
        self.offset_ms
    }

    /// The time that digests announce.
    pub fn announced_time_ms(&self, now: Now) -> u64 {
        now.wall_ms.saturating_add_signed(self.announced_offset_ms())
    }

    fn announced_offset_ms(&self) -> i64 {
        let error_ms = self.offset_ms.saturating_sub(self.lead_ms);
        self.offset_ms.saturating_sub(error_ms.clamp(-MAX_BIAS_TO_HOST_CLOCK_MS, MAX_BIAS_TO_HOST_CLOCK_MS))
    }

    /// By how much this time is ahead of the time of day, in milliseconds.
    pub fn lead_ms(&self) -> i64 {
        self.lead_ms
    }

    /// Sets the [lead](Self::lead_ms).
    pub fn set_lead_ms(&mut self, lead_ms: u64) {
        self.lead_ms = lead_ms.cast_signed();
    }

    /// Sets the time.
    pub fn set_offset_ms(&mut self, offset_ms: i64) {
        self.offset_ms = offset_ms;
    }

    /// Keeps the time after the wall clock was set by `stepped_ms`.
    pub fn on_wall_clock_step(&mut self, stepped_ms: i64) {
        self.offset_ms = self.offset_ms.saturating_sub(stepped_ms);
    }

    /// Records that this node asks for admission now.
    pub fn record_admission_request_time(&mut self, now: Instant) {
        self.admission_requested = now;
    }

    /// Takes the time from the stamp of this node's admission, once. The contact node drew it between the request and
    /// now. A wall clock that agrees with that stays as it is. Otherwise the time of the cluster is set to the earliest
    /// time that is possible, so that no row expires early.
    pub fn init_from_admission(&mut self, now: Now, admitted: Stamp) {
        if std::mem::replace(&mut self.is_adopted, true) {
            return;
        }
        let least = admitted.as_millis().wrapping_sub(now.wall_ms).cast_signed();
        // Both clocks are rounded to milliseconds.
        let most = least
            .saturating_add_unsigned(saturating_millis(now.instant.since(self.admission_requested)))
            .saturating_add(1);
        self.offset_ms = if (least..=most).contains(&0) { 0 } else { least };
    }

    /// Follows the median of the announced times. `peers` are the announced times of the other live members minus this
    /// node's wall clock, and `unmeasured` is the number of further live members.
    ///
    /// Between two middle values that are close, the time stays. If they are far apart, the lower one counts, so that
    /// two equal islands both take the earlier time, by which no row expires early.
    ///
    /// The times that `counts` refuses are left out, unless it refuses all.
    pub fn adjust_to_median(
        &mut self,
        now: Instant,
        peers: impl Iterator<Item = i64>,
        unmeasured: usize,
        counts: impl Fn(i64) -> bool,
    ) {
        let assumed = std::iter::repeat_n(self.offset_ms, unmeasured.min(MAX_UNMEASURED_PEERS_IN_MEDIAN));
        let mut offsets: Vec<i64> = peers.chain(assumed).chain([self.announced_offset_ms()]).collect();
        if offsets.iter().any(|offset| counts(*offset)) {
            offsets.retain(|offset| counts(*offset));
        }
        offsets.sort_unstable();
        let (low, high) = (offsets[(offsets.len() - 1) / 2], offsets[offsets.len() / 2]);
        let median = if high.abs_diff(low) < MAX_CLOCK_SPREAD_MS { self.offset_ms.clamp(low, high) } else { low };
        let slew = saturating_millis(
            now.since(std::mem::replace(&mut self.last_adjusted, now)).min(MAX_ELAPSED_PER_CLOCK_SLEW),
        ) / CLOCK_SLEW_DIVISOR;
        self.offset_ms = if median.abs_diff(self.offset_ms) > saturating_millis(MAX_CLOCK_DRIFT) {
            median
        } else {
            median.clamp(self.offset_ms.saturating_sub_unsigned(slew), self.offset_ms.saturating_add_unsigned(slew))
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    /// The offset a second after it was `offset_ms`.
    fn offset_after_adjustment(offset_ms: i64, peers: &[i64], unmeasured: usize) -> i64 {
        let mut time = ClusterTime { offset_ms, ..ClusterTime::default() };
        time.adjust_to_median(Instant::ZERO + Duration::from_secs(1), peers.iter().copied(), unmeasured, |_| true);
        time.offset_ms()
    }

    #[test]
    fn one_wrong_clock_among_three_moves_no_other() {
        assert_eq!(offset_after_adjustment(0, &[0, HOUR_MS], 0), 0);
        assert_eq!(offset_after_adjustment(0, &[-HOUR_MS, -HOUR_MS], 0), -HOUR_MS, "the wrong one follows the others");
        assert_eq!(offset_after_adjustment(0, &[-HOUR_MS], 1), 0, "also if its answer is the first");
    }

    #[test]
    fn of_two_nodes_the_one_with_the_later_time_steps_back() {
        assert_eq!([HOUR_MS, -HOUR_MS].map(|peer| offset_after_adjustment(0, &[peer], 0)), [0, -HOUR_MS]);
        assert_eq!(
            [100, -100].map(|peer| offset_after_adjustment(0, &[peer], 0)),
            [0, 0],
            "the pull of a clock moves neither"
        );
    }

    #[test]
    fn a_node_that_is_alone_returns_to_its_clock_slowly() {
        assert_eq!(
            [HOUR_MS, -HOUR_MS, 4].map(|offset| offset_after_adjustment(offset, &[], 0)),
            [HOUR_MS - 10, 10 - HOUR_MS, 0]
        );
    }

    #[test]
    fn a_joiner_keeps_a_clock_that_agrees_with_its_admission() {
        let adopted = |wall_ms| {
            let mut time = ClusterTime::default();
            time.record_admission_request_time(Instant::ZERO + Duration::from_millis(100));
            let now = Now { instant: Instant::ZERO + Duration::from_millis(120), wall_ms };
            time.init_from_admission(now, Stamp::from_millis(50_000));
            time.init_from_admission(now, Stamp::from_millis(90_000));
            time.offset_ms()
        };
        assert_eq!([49_000, 50_000, 50_020, 50_100].map(adopted), [1_000, 0, 0, -100]);
    }
}
