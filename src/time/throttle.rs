//! [`Throttle`]: limits how often the same event or warning is reported.

use std::ops::Add;
use std::time::Duration;

use super::Instant;

/// Maximum number of remembered keys; beyond that, the oldest is forgotten.
const MAX_KEYS: usize = 64;

/// Minimum pause between two reports while [`MAX_KEYS`] keys are remembered. So invented keys cannot fill the log.
const MIN_PAUSE_WHILE_FULL: Duration = Duration::from_secs(60);

/// Allows one report for each key in an interval. Reports that are all alike have the key `()`. `T` is the instant of
/// the caller's monotone clock.
#[derive(Clone, Debug)]
pub(crate) struct Throttle<K, T = Instant> {
    /// The recent reports, sorted.
    reports: Vec<(T, K)>,
}

impl<K, T> Default for Throttle<K, T> {
    fn default() -> Self {
        Self { reports: Vec::new() }
    }
}

impl<K: Ord, T: Copy + Ord + Add<Duration, Output = T>> Throttle<K, T> {
    /// Whether `key` may be reported now, because it was not reported within `interval`. If so, records the report.
    pub(crate) fn try_report(&mut self, now: T, key: K, interval: Duration) -> bool {
        self.reports.retain(|(at, _)| now < *at + interval);
        if self.reports.iter().any(|(_, reported)| *reported == key) {
            return false;
        }
        if self.reports.len() >= MAX_KEYS {
            if self.reports.last().is_some_and(|(at, _)| now < *at + MIN_PAUSE_WHILE_FULL) {
                return false;
            }
            self.reports.remove(0);
        }
        let report = (now, key);
        let index = self.reports.partition_point(|other| *other < report);
        self.reports.insert(index, report);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[test]
    fn each_key_is_reported_once_in_an_interval() {
        let mut throttle: Throttle<u64> = Throttle::default();
        let end = Instant::ZERO + HOUR;
        assert!(throttle.try_report(Instant::ZERO, 0, HOUR));
        assert!(throttle.try_report(Instant::ZERO, 1, HOUR));
        assert!(!throttle.try_report(end - Duration::from_nanos(1), 0, HOUR));
        assert!(throttle.try_report(end, 0, HOUR));
    }

    #[test]
    fn a_full_throttle_forgets_its_oldest_key_once_a_minute() {
        let mut throttle: Throttle<u64> = Throttle::default();
        for key in (0..64).rev() {
            assert!(throttle.try_report(Instant::ZERO, key, HOUR));
        }
        assert!(!throttle.try_report(Instant::ZERO, 64, HOUR));
        let later = Instant::ZERO + MIN_PAUSE_WHILE_FULL;
        assert!(throttle.try_report(later, 64, HOUR));
        assert!(!throttle.try_report(later, 65, HOUR));
        let keys: Vec<u64> = throttle.reports.iter().map(|(_, key)| *key).collect();
        assert_eq!(keys, (1..=64).collect::<Vec<u64>>(), "of equally old keys, the lowest is forgotten");
    }
}
