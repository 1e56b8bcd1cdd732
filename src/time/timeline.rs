//! [`Timeline`]: how stamp time relates to elapsed time and to the time of day. `src/time/DESIGN.md` has the rules.
//!
//! ```text
//!   stamp time   ──────┤ skip ├──────────┤ outage ├──────▶    time of day = stamp time − lead
//!   a ttl        ──────        ──────────────────────────▶
//!   a grace      ──────        ──────────          ──────▶
//! ```
//!
//! Stamps cannot go back: collected tombstones and fencing tokens rely on that. So a correction forward skips stamp
//! time, and a correction back raises the lead. Neither changes a row. Gaps count as their union, so two islands that
//! make the same correction extend no ttl twice.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{MAX_ACCEPTED_PEER_TIME_MS, Stamp, WallTime, checked_ms};

/// A clock before the year 2020 has not been set since its host booted.
pub fn is_clock_set(time_of_day_ms: u64) -> bool {
    time_of_day_ms >= 1_577_836_800_000
}

/// A span of stamp time in which the cluster did not run; it may be empty. Rows have these fields in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct TimeGap {
    /// Its end, in milliseconds.
    #[serde(deserialize_with = "checked_ms")]
    pub end_ms: u64,
    /// Its start.
    pub start_ms: u64,
    /// Whether that time has passed while all nodes were off. Otherwise it was skipped.
    pub is_outage: bool,
    /// By how much stamp time is ahead of the time of day from its end on; `None` if that stays.
    pub lead_ms: Option<u64>,
}

impl TimeGap {
    /// The instant at which ttls begin again whose expiries are of a clock that was not set, although their stamps
    /// are. It is an empty outage without a lead, so it changes nothing else.
    pub fn resumption(at_ms: u64) -> Self {
        Self { start_ms: at_ms, end_ms: at_ms, is_outage: true, lead_ms: None }
    }

    /// Its length.
    pub fn length_ms(&self) -> u64 {
        self.end_ms.saturating_sub(self.start_ms)
    }
}

/// All known gaps.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Timeline {
    /// Ordered by their ends.
    gaps: Vec<TimeGap>,
    /// The union of the skips, in order.
    skipped: Vec<Range<u64>>,
    /// The union of all gaps, in order.
    idle: Vec<Range<u64>>,
}

impl Timeline {
    /// The timeline with these gaps.
    pub fn new(mut gaps: Vec<TimeGap>) -> Self {
        gaps.sort_unstable();
        Self { skipped: union(&gaps, false), idle: union(&gaps, true), gaps }
    }

    /// The gaps that end after a stamp time, in the order of their ends.
    pub fn gaps_after(&self, time_ms: u64) -> &[TimeGap] {
        &self.gaps[self.gaps.partition_point(|gap| gap.end_ms <= time_ms)..]
    }

    /// Whether a stamp time lies in a skip.
    pub fn is_skipped(&self, time_ms: u64) -> bool {
        self.skipped.iter().any(|skip| skip.contains(&time_ms))
    }

    /// The lead at a stamp time.
    pub fn lead_ms(&self, time_ms: u64) -> u64 {
        let past = self.gaps.iter().rev().filter(|gap| gap.end_ms <= time_ms);
        past.filter_map(|gap| gap.lead_ms).next().unwrap_or(0).min(time_ms)
    }

    /// The time of day at a stamp.
    pub fn time_of_day(&self, stamp: Stamp) -> WallTime {
        WallTime::from_millis(stamp.as_millis() - self.lead_ms(stamp.as_millis()))
    }

    /// When a row with this stamp and this stored expiry ends. An expiry with a counter is that of a grace.
    pub fn expiry(&self, written: Stamp, stored: Stamp) -> Stamp {
        let end = self.extend_by_gaps(written, stored);
        if is_clock_set(stored.as_millis()) || !is_clock_set(written.as_millis()) {
            return end;
        }
        let later = self.gaps_after(written.as_millis());
        let Some(resumption) = later.iter().rfind(|gap| **gap == TimeGap::resumption(gap.end_ms)) else { return end };
        let resumed = Stamp::from_millis(resumption.end_ms);
        let restarted =
            Stamp(resumed.0.saturating_add(stored.0)).min(Stamp::from_millis(MAX_ACCEPTED_PEER_TIME_MS - 1));
        end.max(self.extend_by_gaps(resumed, restarted))
    }

    /// Whether a delay is still running at `now`, by the gaps that have ended until then.
    pub(crate) fn is_running(&self, set: Stamp, until: Stamp, now: Stamp) -> bool {
        let ended = self.gaps.len() - self.gaps_after(now.as_millis()).len();
        if ended < self.gaps.len() {
            return Self::new(self.gaps[..ended].to_vec()).is_running(set, until, now);
        }
        now < self.expiry(set, until)
    }

    fn extend_by_gaps(&self, written: Stamp, stored: Stamp) -> Stamp {
        let counter = stored.0 - Stamp::from_millis(stored.as_millis()).0;
        let gaps = if counter == 0 { &self.skipped } else { &self.idle };
        if gaps.is_empty() {
            return stored;
        }
        // The clock of such an author had to stay above earlier stamps, so the stamp does not say when the ttl began.
        let began_ms = if stored <= written { 0 } else { written.as_millis() };
        let mut end_ms = stored.as_millis();
        for gap in &gaps[gaps.partition_point(|gap| gap.end <= written.as_millis())..] {
            if gap.start >= end_ms {
                break;
            }
            end_ms += gap.end - gap.start.max(began_ms);
        }
        Stamp(Stamp::from_millis(end_ms.min(MAX_ACCEPTED_PEER_TIME_MS - 1)).0 + counter).max(stored)
    }

    /// The stamp time since which the cluster has run for `span_ms` at `time_ms`.
    pub fn before_running_for(&self, time_ms: u64, span_ms: u64) -> u64 {
        let mut start_ms = time_ms.saturating_sub(span_ms);
        for gap in self.idle.iter().rev().filter(|gap| gap.start < time_ms) {
            if gap.end <= start_ms {
                break;
            }
            start_ms = start_ms.saturating_sub(gap.end.min(time_ms) - gap.start);
        }
        start_ms
    }
}

fn union(gaps: &[TimeGap], with_outages: bool) -> Vec<Range<u64>> {
    let mut gaps: Vec<_> = gaps.iter().filter(|gap| gap.length_ms() > 0 && (with_outages || !gap.is_outage)).collect();
    gaps.sort_unstable_by_key(|gap| gap.start_ms);
    let mut union: Vec<Range<u64>> = Vec::new();
    for gap in gaps {
        match union.last_mut() {
            Some(last) if gap.start_ms <= last.end => last.end = last.end.max(gap.end_ms),
            _ => union.push(gap.start_ms..gap.end_ms),
        }
    }
    union
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn gaps() -> impl Strategy<Value = Vec<TimeGap>> {
        let gap = (0_u64..200, 0_u64..200, any::<bool>());
        let gap = gap.prop_map(|(start_ms, end_ms, is_outage)| TimeGap { start_ms, end_ms, is_outage, lead_ms: None });
        prop::collection::vec(gap, 0..6)
    }

    fn counted_ms(gaps: &[TimeGap], span: Range<u64>, is_grace: bool) -> u64 {
        let hides = |gap: &TimeGap, ms: &u64| (gap.start_ms..gap.end_ms).contains(ms) && (is_grace || !gap.is_outage);
        span.filter(|ms| !gaps.iter().any(|gap| hides(gap, ms))).count() as u64
    }

    proptest! {
        #[test]
        fn a_ttl_passes_only_outside_the_gaps(gaps in gaps(), at in 0_u64..200, ttl in 1_u64..99, is_grace: bool) {
            let stored = Stamp(Stamp::from_millis(at + ttl).0 + u64::from(is_grace));
            let end = Timeline::new(gaps.clone()).expiry(Stamp::from_millis(at), stored).as_millis();
            prop_assert_eq!(counted_ms(&gaps, at..end, is_grace), ttl);
            prop_assert_eq!(counted_ms(&gaps, at..end - 1, is_grace), ttl - 1);
        }

        #[test]
        fn running_time_leaves_out_all_gaps(gaps in gaps(), at in 0_u64..250, span in 1_u64..99) {
            let start = Timeline::new(gaps.clone()).before_running_for(at, span);
            prop_assert_eq!(counted_ms(&gaps, start..at, true), span.min(counted_ms(&gaps, 0..at, true)));
        }
    }

    #[test]
    fn a_resumption_changes_only_the_expiries_of_a_clock_that_was_not_set() {
        const TODAY_MS: u64 = 1_800_000_000_000;
        let timeline = Timeline::new(vec![TimeGap::resumption(TODAY_MS)]);
        let expiry = |written, stored| timeline.expiry(Stamp::from_millis(written), Stamp::from_millis(stored));
        assert_eq!(expiry(TODAY_MS - 900, 30), Stamp::from_millis(TODAY_MS + 30));
        assert_eq!(expiry(TODAY_MS - 900, TODAY_MS - 870), Stamp::from_millis(TODAY_MS - 870));
        assert_eq!(timeline.before_running_for(TODAY_MS + 10, 100), TODAY_MS - 90, "a stale disk stays stale");
    }

    #[test]
    fn a_row_whose_stamp_was_ahead_keeps_the_rest_of_its_ttl() {
        let skip = TimeGap { start_ms: 100, end_ms: 900, is_outage: false, lead_ms: Some(800) };
        let timeline = Timeline::new(vec![skip]);
        let end = timeline.expiry(Stamp::from_millis(899), Stamp::from_millis(130));
        assert_eq!(end, Stamp::from_millis(930));
        assert_eq!(timeline.time_of_day(end), WallTime::from_millis(130));
    }
}
