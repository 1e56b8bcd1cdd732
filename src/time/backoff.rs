//! Exponential backoff, without jitter: the caller adds that.

use std::time::Duration;

/// The pause after this many failures: `first` after one, doubled with each further one, at most `max`.
pub(crate) fn exponential_backoff(first: Duration, max: Duration, failures: usize) -> Duration {
    let doublings = u32::try_from(failures.saturating_sub(1)).unwrap_or(u32::MAX);
    first.saturating_mul(1_u32.checked_shl(doublings).unwrap_or(u32::MAX)).min(max)
}

/// Counts failures in a row, and gives their [pauses](exponential_backoff).
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExponentialBackoff {
    first: Duration,
    max: Duration,
    failures: usize,
}

impl ExponentialBackoff {
    pub(crate) const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max, failures: 0 }
    }

    /// Counts a failure, and returns the pause after it.
    pub(crate) fn next_pause(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        exponential_backoff(self.first, self.max, self.failures)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failures > 0
    }

    pub(crate) fn reset(&mut self) {
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_maximum_and_begin_anew_after_a_reset() {
        let mut backoff = ExponentialBackoff::new(Duration::from_secs(1), Duration::from_secs(5));
        let pauses: Vec<_> = (0..100).map(|_| backoff.next_pause().as_secs()).collect();
        assert_eq!(pauses, [&[1, 2, 4][..], &[5; 97]].concat());
        backoff.reset();
        assert!(!backoff.has_failed());
        assert_eq!(backoff.next_pause(), Duration::from_secs(1));
    }
}
