//! The timers of the cluster, as plain data.

use serde::Serialize;

use super::rows::{TimerKey, TimerProgress, existing_timer_table};
use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::time::WallTime;

/// The progress of one timer. Returned by [`Cluster::timers`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[non_exhaustive]
pub struct TimerStatus {
    /// The name of the role that owns the timer.
    pub role: String,
    /// The name of the timer.
    pub name: String,
    /// The node that the timer belongs to, if the role has several instances.
    pub node: Option<NodeId>,
    /// The scheduled time of the latest completed tick, or `None` if no tick has completed yet.
    pub last_slot: Option<WallTime>,
}

/// # Timers
impl Cluster {
    /// Returns the progress of all [timers](crate::timer) stored in the cluster, ordered by role, name and node.
    ///
    /// The result includes timers that no role instance has open. Takes O(n log n) time for n timers.
    pub fn timers(&self) -> Vec<TimerStatus> {
        self.timer_summary(usize::MAX)
    }

    /// Up to `limit` of the [timers](Self::timers).
    pub(crate) fn timer_summary(&self, limit: usize) -> Vec<TimerStatus> {
        let Some(table) = existing_timer_table(self) else { return Vec::new() };
        let status = |(TimerKey { role, name, node }, progress): (TimerKey, TimerProgress)| TimerStatus {
            role,
            name,
            node,
            last_slot: progress.finished,
        };
        let mut timers: Vec<_> = table.iter().take(limit).map(status).collect();
        timers.sort();
        timers
    }
}
