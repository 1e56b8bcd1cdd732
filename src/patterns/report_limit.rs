//! [`ReportLimit`]: at most one warning a second for something that may happen thousands of times.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::sync::IgnorePoison as _;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// When the last report was made.
#[derive(Default)]
pub(super) struct ReportLimit(Mutex<Option<Instant>>);

impl ReportLimit {
    /// After `true`, the caller makes its report.
    pub(super) fn is_due(&self) -> bool {
        let mut reported = self.0.lock().ignore_poison();
        if reported.is_some_and(|reported| reported.elapsed() < REPORT_INTERVAL) {
            return false;
        }
        *reported = Some(Instant::now());
        true
    }
}
