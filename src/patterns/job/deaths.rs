//! What follows when the workers of a job die one after another. The job may be the cause, but mostly is not.

use std::ops::Range;
use std::time::Duration;

use super::spec::QueueSpec;
use crate::time::exponential_backoff;

/// An attempt that has run for this long clears the deaths before it.
pub(super) const SURVIVAL_TIME: Duration = Duration::from_secs(90);

const MIN_DEATHS_UNTIL_FAILURE: u32 = 4;
const ATTEMPTS_PER_DEATH: u32 = 5;

const WAIT_AFTER_SECOND_DEATH: Range<Duration> = Duration::from_secs(15)..Duration::from_secs(25);
const SUSPECT_WAIT: Range<Duration> = Duration::from_secs(60)..Duration::from_secs(90);
/// While another suspect runs.
pub(super) const SUSPECT_TURN_WAIT: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(10);

impl QueueSpec {
    pub(super) fn deaths_until_failure(&self) -> u32 {
        MIN_DEATHS_UNTIL_FAILURE.max(self.max_attempts / ATTEMPTS_PER_DEATH)
    }

    /// One more death fails a suspect. Suspects run one at a time, so that it fails alone.
    pub(super) fn is_suspect(&self, deaths: u32) -> bool {
        deaths >= self.deaths_until_failure() - 1
    }

    pub(super) fn wait_after_deaths(&self, deaths: u32) -> Option<Range<Duration>> {
        if self.is_suspect(deaths) {
            return Some(SUSPECT_WAIT);
        }
        let doubled = |first: Duration| exponential_backoff(first, self.max_backoff.max(first), deaths as usize - 1);
        (deaths >= 2).then(|| doubled(WAIT_AFTER_SECOND_DEATH.start)..doubled(WAIT_AFTER_SECOND_DEATH.end))
    }
}
