//! [`Stopwatch`]: the age of something that may be older than this process.

use std::time::Duration;

use super::Instant;

/// An [`Instant`] cannot lie before the start of the process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch {
    resumed_at: Instant,
    elapsed_before: Duration,
}

impl Stopwatch {
    pub(crate) fn start(now: Instant) -> Self {
        Self::resume(now, Duration::ZERO)
    }

    pub(crate) fn resume(now: Instant, elapsed: Duration) -> Self {
        Self { resumed_at: now, elapsed_before: elapsed }
    }

    pub(crate) fn elapsed(self, now: Instant) -> Duration {
        self.elapsed_before.saturating_add(now.since(self.resumed_at))
    }
}
