//! The timers of the cluster, as plain data.

use serde::Serialize;

use super::rows::{TimerKey, TimerProgress, existing_timer_table};
use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::time::WallTime;

/// How far a timer has come: see [`Cluster::timers`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[non_exhaustive]
pub struct TimerStatus {
    /// The role.
    pub role: String,
    /// The name of the timer.
    pub name: String,
    /// The node that the timer belongs to, if the role has several instances.
    pub node: Option<NodeId>,
    /// The newest slot that is done; `None` before the first one.
    pub last_slot: Option<WallTime>,
}

impl Cluster {
    /// The [timers](crate::timer) that the cluster remembers, ordered by role, name and node. These include timers that
    /// no instance has open. Costs n log n for n timers.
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
