//! [`WaitLimit`]: the timeout of a wait for convergence.

use std::time::Duration;

use super::health::Health;
use crate::cluster::Cluster;

/// A default timeout grows to at most this multiple.
const MAX_PERIODS: u32 = 20;
/// While balancing goes on, an instance starts at least this often: a start holds up the next move for a minute.
const MAX_TIME_BETWEEN_MOVES: Duration = Duration::from_secs(100);

/// Roles that start slowly move one after the other, which can take longer than any fixed time. So a default timeout is
/// extended while the cluster makes progress. One that the test has chosen is not.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitLimit {
    period: Duration,
    periods: u32,
    max_periods: u32,
}

impl WaitLimit {
    pub(super) fn fixed(timeout: Duration) -> Self {
        Self { period: timeout, periods: 1, max_periods: 1 }
    }

    pub(super) fn extensible(timeout: Duration) -> Self {
        Self { max_periods: MAX_PERIODS, ..Self::fixed(timeout) }
    }

    pub(super) fn timeout(self) -> Duration {
        self.period * self.periods
    }

    /// Returns whether the wait may go on.
    pub(super) fn extend(&mut self) -> bool {
        if self.periods == self.max_periods {
            return false;
        }
        self.periods += 1;
        true
    }
}

/// Whether an instance was started lately, and not because one has failed.
pub(super) fn are_roles_moving(node: &Cluster, health: &Health) -> bool {
    let status = node.status();
    let newest = status.roles.iter().flat_map(|role| &role.hosts).map(|host| host.started.stamp).max();
    let Some(newest) = newest else { return false };
    let age = Duration::from_millis(node.node.stamp_time().as_millis().saturating_sub(newest.as_millis()));
    age < MAX_TIME_BETWEEN_MOVES && health.recent_errors().is_empty()
}
