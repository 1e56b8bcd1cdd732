//! [`FailureWindow`]: a count of recent failures, for the restarts of roles and of servers.

use std::collections::VecDeque;
use std::time::Duration;

use super::Instant;

/// The times of the failures within a sliding window.
#[derive(Clone, Debug, Default)]
pub(crate) struct FailureWindow(VecDeque<Instant>);

impl FailureWindow {
    /// Records a failure. Returns the number of failures within `window`, this one included.
    pub(crate) fn record(&mut self, now: Instant, window: Duration) -> usize {
        self.0.push_back(now);
        while self.0.front().is_some_and(|at| now.since(*at) > window) {
            self.0.pop_front();
        }
        self.0.len()
    }
}
