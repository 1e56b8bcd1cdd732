//! [`PendingEffects`]: what the host of a saved entity has to do without a call. It is a part of each version.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::time::{MAX_ACCEPTED_PEER_TIME_MS, Stamp, Timeline, WallTime, exponential_backoff};
use crate::util::text::elide_middle;

/// It has the value `true` for each queue that is paused. No entity type has this table: their names have no `/`.
pub(crate) const PAUSED_QUEUES_TABLE: &str = "entity:jobs/paused";

/// The first and the longest pause after an alarm or a delivery has failed.
const RETRY_BACKOFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(300));
/// The errors of an alarm and a delivery fit into the header of a row.
const MAX_RETRY_ERROR_BYTES: usize = 200;

/// When something is due. Data directories and backups have these variants in this order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Due {
    /// By the time of the cluster.
    At(WallTime),
    /// As a ttl ends: a correction of the time does not count.
    After {
        set: Stamp,
        until: Stamp,
    },
    Never,
}

impl Due {
    /// Before all other times.
    pub(crate) const AT_ONCE: Self = Self::At(WallTime::from_millis(0));

    pub(crate) fn after(now: Stamp, delay: Duration) -> Self {
        let delay_ms = u64::try_from(delay.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX);
        let until_ms = now.as_millis().saturating_add(delay_ms).min(MAX_ACCEPTED_PEER_TIME_MS - 1);
        // A ttl that ends when it begins would be extended by the whole of a skip around it.
        Self::After { set: Stamp::from_millis(now.as_millis().saturating_sub(1)), until: Stamp::from_millis(until_ms) }
    }

    /// The time of the cluster, after all known corrections.
    pub(crate) fn time(self, timeline: &Timeline) -> Option<WallTime> {
        match self {
            Self::At(time) => Some(time),
            // With the lead of its own time, what was due before a step back would lie ahead again.
            Self::After { set, until } => {
                let end_ms = timeline.expiry(set, until).as_millis();
                Some(WallTime::from_millis(end_ms.saturating_sub(timeline.lead_ms(u64::MAX))))
            }
            Self::Never => None,
        }
    }

    /// Whether it is due at this stamp time. For a delay, [`time`](Self::time) may say so too early: a node that has
    /// met another island can know of a step back that its stamp time has not reached.
    pub(crate) fn has_come(self, timeline: &Timeline, now: Stamp) -> bool {
        let is_delay_running = matches!(self, Self::After { set, until } if timeline.is_running(set, until, now));
        !is_delay_running && self.time(timeline).is_some_and(|time| time <= timeline.time_of_day(now))
    }
}

/// Work that is tried until it succeeds. Data directories and backups have these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct RetryState {
    pub(crate) due: Due,
    /// In a row.
    pub(crate) failures: u32,
    /// Of the last failure.
    pub(crate) error: String,
}

impl RetryState {
    pub(crate) fn new(due: Due) -> Self {
        Self { due, failures: 0, error: String::new() }
    }

    /// The alarm of a job that may end its process: it has an error, but no failure.
    pub(crate) fn suspect(due: Due) -> Self {
        Self { due, failures: 0, error: "suspect".to_owned() }
    }

    pub(crate) fn is_suspect(&self) -> bool {
        self.failures == 0 && !self.error.is_empty()
    }

    /// Counts a failure, and lets the next try wait.
    pub(crate) fn postpone(&mut self, now: Stamp, error: &str) {
        self.failures = self.failures.saturating_add(1);
        self.due = Due::after(now, exponential_backoff(RETRY_BACKOFF.0, RETRY_BACKOFF.1, self.failures as usize));
        self.error = elide_middle(error, MAX_RETRY_ERROR_BYTES);
    }
}

/// Data directories and backups have these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PendingEffects {
    pub(crate) alarm: Option<RetryState>,
    /// Set while the version has entries in its outbox.
    pub(crate) delivery: Option<RetryState>,
}

impl PendingEffects {
    /// The alarm or the delivery, if its last try has failed.
    pub(crate) fn failed_work(&self) -> Option<&RetryState> {
        self.alarm.iter().chain(&self.delivery).find(|work| work.failures > 0)
    }
}

/// A call to another saved entity, which is made when its version is safe. Data directories and backups have these
/// fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct OutboxEntry {
    /// Unique in the cluster.
    pub(crate) id: u64,
    pub(crate) entity: String,
    pub(crate) key: String,
    pub(crate) call: Bytes,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::TimeGap;

    const NOW_MS: u64 = 1_800_000_000_000;
    const DAY_MS: u64 = 86_400_000;

    fn rest_ms(due: Due, gap: TimeGap) -> u64 {
        let timeline = Timeline::new(vec![gap]);
        let now = timeline.time_of_day(Stamp::from_millis(gap.end_ms));
        due.time(&timeline).unwrap().as_millis().saturating_sub(now.as_millis())
    }

    #[test]
    fn a_correction_keeps_the_rest_of_a_delay_and_moves_no_time() {
        let delay = |seconds| Due::after(Stamp::from_millis(NOW_MS), Duration::from_secs(seconds));
        let start_ms = NOW_MS + 2_000;
        let forward = TimeGap { start_ms, end_ms: start_ms + DAY_MS, is_outage: false, lead_ms: Some(0) };
        let back = TimeGap { start_ms, end_ms: start_ms, is_outage: false, lead_ms: Some(DAY_MS) };
        let outage = TimeGap { is_outage: true, ..forward };
        assert_eq!([forward, back, outage].map(|gap| rest_ms(delay(5), gap)), [3_000, 3_000, 0]);
        assert_eq!([forward, back].map(|gap| rest_ms(delay(0), gap)), [0, 0]);
        // It was set on an island whose clock was ahead.
        let around = TimeGap { start_ms: NOW_MS - DAY_MS, end_ms: start_ms, is_outage: false, lead_ms: Some(DAY_MS) };
        assert_eq!(rest_ms(delay(0), around), 1);
        let time = Due::At(WallTime::from_millis(NOW_MS + 5_000));
        assert_eq!([forward, back].map(|gap| rest_ms(time, gap)), [0, DAY_MS + 3_000]);
    }

    #[test]
    fn any_delay_is_at_least_as_long_as_it_was_given() {
        let end_ms =
            |delay| Due::after(Stamp::from_millis(NOW_MS), delay).time(&Timeline::default()).unwrap().as_millis();
        assert_eq!(end_ms(Duration::from_micros(1_001)), NOW_MS + 2);
        assert_eq!(end_ms(Duration::MAX), MAX_ACCEPTED_PEER_TIME_MS - 1);
    }

    #[test]
    fn a_step_back_that_lies_ahead_makes_no_delay_early() {
        let step =
            TimeGap { start_ms: NOW_MS + 7_000, end_ms: NOW_MS + 7_000, is_outage: false, lead_ms: Some(60_000) };
        let timeline = Timeline::new(vec![step]);
        let due = Due::after(Stamp::from_millis(NOW_MS), Duration::from_secs(8));
        let has_come = |elapsed_ms| due.has_come(&timeline, Stamp::from_millis(NOW_MS + elapsed_ms));
        assert_eq!([0, 7_999, 8_000].map(has_come), [false, false, true]);
    }

    #[test]
    fn a_skip_extends_a_delay_also_while_a_step_back_lies_ahead() {
        let skip = TimeGap { start_ms: NOW_MS + 1_000, end_ms: NOW_MS + 6_000, is_outage: false, lead_ms: None };
        let step = TimeGap { start_ms: NOW_MS + 20_000, end_ms: NOW_MS + 20_000, lead_ms: Some(60_000), ..skip };
        let timeline = Timeline::new(vec![skip, step]);
        let due = Due::after(Stamp::from_millis(NOW_MS), Duration::from_secs(8));
        let has_come = |stamp_ms| due.has_come(&timeline, Stamp::from_millis(NOW_MS + stamp_ms));
        assert_eq!([8_000, 12_999, 13_000].map(has_come), [false, false, true]);
    }
}
