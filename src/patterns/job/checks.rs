//! What the test kit checks of the queues that a node has registered.

use super::error::WRONG_TYPE_ERROR;
use super::hosted::HostedQueue;
use super::record::{FIRST_WAITING_TIME, JobRecord};
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::time::WallTime;

impl HostedQueue {
    /// Whether a job is running, or is due in a queue that is not paused.
    pub(crate) fn has_work(&self, now: WallTime) -> bool {
        let states = &self.saved.states;
        // Running jobs come first.
        let first = states.with_pending_effects(|pending_effects| {
            pending_effects.first_keys(WorkKind::Alarm, WallTime::default(), 1).pop()
        });
        first.is_some_and(|(due, _)| due < FIRST_WAITING_TIME || (due <= now && !self.is_paused()))
    }

    /// Describes a job that has failed permanently, or else one that no retry will decode.
    pub(crate) fn describe_broken_jobs(&self) -> Option<String> {
        let states = &self.saved.states;
        let errors_of = |kind| {
            let keys = states.with_pending_effects(|pending_effects| {
                pending_effects.first_keys(kind, WallTime::default(), usize::MAX)
            });
            keys.into_iter().filter_map(|(_, key)| JobRecord::read(states, &key)?.error)
        };
        match errors_of(WorkKind::Failed).next() {
            Some(error) => Some(format!("a job has failed permanently: {error}")),
            None => errors_of(WorkKind::Alarm).find(|error| error.starts_with(WRONG_TYPE_ERROR)),
        }
    }
}
