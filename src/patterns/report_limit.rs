//! [`ReportLimit`]: at most one warning a second for something that may happen thousands of times.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::time::Throttle;
use crate::util::sync::IgnorePoison as _;

const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A [`Throttle`] that tasks share, on the clock of their runtime.
#[derive(Default)]
pub(super) struct ReportLimit(Mutex<Throttle<(), Instant>>);

impl ReportLimit {
    /// After `true`, the caller makes its report.
    pub(super) fn is_due(&self) -> bool {
        self.0.lock().ignore_poison().try_report(Instant::now(), (), REPORT_INTERVAL)
    }
}
