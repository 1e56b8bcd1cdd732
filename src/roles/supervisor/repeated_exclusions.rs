//! The exclusions that have ended lately. Placement by hash then moves the role back to the node on which it fails, so
//! the next exclusion is twice as long. A role that fails everywhere is not moved, and keeps its short ones.

use std::time::Duration;

use crate::time::Instant;
use crate::util::sorted_map::SortedMap;

/// No exclusion is doubled beyond this, and none is remembered for longer.
pub(super) const MAX_DOUBLED_EXCLUSION: Duration = Duration::from_secs(3_600);

/// For each role, the end and the length of its last exclusion.
#[derive(Clone, Debug, Default)]
pub(super) struct RepeatedExclusions(SortedMap<String, (Instant, Duration)>);

impl RepeatedExclusions {
    pub(super) fn note_end(&mut self, now: Instant, role: &str, length: Duration) {
        if self.0.insert(role.to_owned(), (now, length)).is_none() && self.0.len().is_power_of_two() {
            self.0.retain(|_, (ended, _)| now.since(*ended) < MAX_DOUBLED_EXCLUSION);
        }
    }

    /// Zero if there was none.
    pub(super) fn last(&self, now: Instant, role: &str) -> Duration {
        let recent = self.0.get(role).filter(|(ended, _)| now.since(*ended) < MAX_DOUBLED_EXCLUSION);
        recent.map_or(Duration::ZERO, |(_, length)| *length)
    }
}
