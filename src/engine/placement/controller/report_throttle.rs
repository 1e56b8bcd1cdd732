//! Limits how often a member of a large cluster reports its fingerprint.
//!
//! If many members change at once, each member computes a new fingerprint every few milliseconds,
//! and each report goes to all members. So the pause between successive reports doubles, up to a
//! limit that grows with the cluster. The number of reports that each member receives per second
//! is then the same at any size. After a quiet period, the next report goes out at once.

use std::time::Duration;

use crate::time::Instant;

/// The maximum interval between reports is the minimum interval times the number of members divided by this. So
/// with this many members both are equal, and with twice as many, each member reports half as often.
const MEMBERS_PER_REPORT_BACKOFF_STEP: usize = 50;

/// The minimum interval between reports, for each member. Every member merges the reports of all others, so if
/// they share a host, the time for one round of reports grows with the square of their number.
pub(in crate::engine) const FINGERPRINT_INTERVAL_PER_MEMBER: Duration = Duration::from_micros(200);

/// When this node last reported, and how long it has to wait after that.
#[derive(Debug, Default)]
pub(in crate::engine) struct FingerprintReportThrottle {
    last: Option<Instant>,
    /// The minimum pause after the last report.
    interval: Duration,
}

impl FingerprintReportThrottle {
    /// Records a report that is made now, or returns when it may be made.
    pub(in crate::engine) fn try_acquire(
        &mut self,
        now: Instant,
        shortest: Duration,
        members: usize,
    ) -> Result<(), Instant> {
        let times = u32::try_from(members / MEMBERS_PER_REPORT_BACKOFF_STEP).unwrap_or(u32::MAX).max(1);
        let longest = shortest.saturating_mul(times);
        let pause = self.interval.clamp(shortest, longest);
        let since = self.last.map(|last| now.since(last));
        if let (Some(last), true) = (self.last, since.is_some_and(|since| since < pause)) {
            return Err(last + pause);
        }
        let rested = since.is_none_or(|since| since >= pause * 2);
        self.interval = if rested { shortest } else { (pause * 2).min(longest) };
        self.last = Some(now);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// When reports go out if a node always wants to report, in milliseconds.
    fn report_times(reporting: &mut FingerprintReportThrottle, members: usize, from: u32, to: u32) -> Vec<u32> {
        let wants = |ms: &u32| reporting.try_acquire(Instant::ZERO + MS * *ms, MS * 50, members).is_ok();
        (from..to).filter(wants).collect()
    }

    #[test]
    fn successive_reports_slow_down_with_the_size_of_the_cluster() {
        let few = report_times(&mut FingerprintReportThrottle::default(), 60, 0, 300);
        assert_eq!(few, [0, 50, 100, 150, 200, 250]);
        let many = report_times(&mut FingerprintReportThrottle::default(), 250, 0, 1_300);
        assert_eq!(many, [0, 50, 150, 350, 600, 850, 1_100], "50 · 250 / 50 at the most");
    }

    #[test]
    fn after_a_rest_a_report_goes_out_at_once() {
        let mut reporting = FingerprintReportThrottle::default();
        assert_eq!(report_times(&mut reporting, 250, 0, 500), [0, 50, 150, 350]);
        assert_eq!(report_times(&mut reporting, 250, 1_000, 1_200), [1_000, 1_050, 1_150]);
        let held = reporting.try_acquire(Instant::ZERO + MS * 1_160, MS * 50, 250);
        assert_eq!(held, Err(Instant::ZERO + MS * 1_350), "and says when");
    }
}
