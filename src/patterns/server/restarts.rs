//! [`DistrServerFailureHistory`]: when a server that failed is started again, and when it gives up.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::config::RestartLimits;
use crate::time::{FailureWindow, Instant, exponential_backoff};

/// The recent failures of a server.
pub(super) struct DistrServerFailureHistory {
    limits: RestartLimits,
    failures: FailureWindow,
    /// Since the server last ran. At the longest backoff, the window holds too few to stay there.
    failed_starts: usize,
    random: SmallRng,
}

impl DistrServerFailureHistory {
    /// The random part of the pauses follows from the seed.
    pub(super) fn new(limits: RestartLimits, seed: u64) -> Self {
        Self { limits, failures: FailureWindow::default(), failed_starts: 0, random: SmallRng::seed_from_u64(seed) }
    }

    pub(super) fn on_running(&mut self) {
        self.failed_starts = 0;
    }

    /// Notes a failure. Returns the pause before the next start, or the number of failures if the server gives up.
    pub(super) fn record_and_get_restart_delay(&mut self, now: Instant) -> Result<Duration, usize> {
        let failures = self.failures.record(now, self.limits.window);
        if self.limits.restarts.is_some_and(|restarts| failures > restarts) {
            return Err(failures);
        }
        self.failed_starts += 1;
        let pause =
            exponential_backoff(self.limits.initial_delay, self.limits.max_delay, failures.max(self.failed_starts));
        // At least half of the pause, so that pauses grow. The rest is random, so that servers that failed together do
        // not restart together.
        Ok(pause.mul_f64(self.random.random_range(0.5..=1.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: RestartLimits = RestartLimits {
        restarts: Some(5),
        window: Duration::from_secs(60),
        initial_delay: Duration::from_millis(100),
        max_delay: Duration::from_millis(1_000),
    };

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn pauses_double_until_the_server_gives_up() {
        let mut restarts = DistrServerFailureHistory::new(LIMITS, 1);
        for full in [100, 200, 400, 800, 1_000].map(Duration::from_millis) {
            let pause = restarts.record_and_get_restart_delay(at(1)).unwrap();
            assert!(pause >= full / 2 && pause <= full, "{pause:?} of {full:?}");
        }
        assert_eq!(restarts.record_and_get_restart_delay(at(1)), Err(6));
    }

    #[test]
    fn failures_outside_the_window_no_longer_count() {
        let mut restarts = DistrServerFailureHistory::new(LIMITS, 1);
        for seconds in 0..100 {
            restarts.on_running();
            let pause = restarts.record_and_get_restart_delay(at(seconds * 61)).unwrap();
            assert!(pause <= LIMITS.initial_delay, "{pause:?}");
        }
        let mut restarts = DistrServerFailureHistory::new(LIMITS, 1);
        assert!((0..5).all(|seconds| restarts.record_and_get_restart_delay(at(seconds)).is_ok()));
        assert!(restarts.record_and_get_restart_delay(at(60)).is_err(), "the first is at the edge of the window");
    }

    #[test]
    fn pauses_are_random_and_repeat_with_the_seed() {
        let pause = |seed| DistrServerFailureHistory::new(LIMITS, seed).record_and_get_restart_delay(at(1)).unwrap();
        let pauses: std::collections::BTreeSet<Duration> = (0..20).map(pause).collect();
        assert_eq!(pauses.len(), 20);
        assert_eq!(pause(7), pause(7));
    }

    #[test]
    fn without_restarts_the_first_failure_is_final() {
        let mut restarts = DistrServerFailureHistory::new(RestartLimits { restarts: Some(0), ..LIMITS }, 1);
        assert_eq!(restarts.record_and_get_restart_delay(at(1)), Err(1));
    }

    #[test]
    fn many_failures_do_not_overflow() {
        let mut restarts = DistrServerFailureHistory::new(RestartLimits { restarts: Some(1_000), ..LIMITS }, 1);
        assert!(
            (0..1_000)
                .all(|_| restarts.record_and_get_restart_delay(at(1)).is_ok_and(|pause| pause <= LIMITS.max_delay))
        );
    }
}
