//! What the test kit checks of the queues that a node has registered.

use super::error::WRONG_TYPE_ERROR;
use super::hosted::HostedQueue;
use super::record::{FIRST_WAITING_TIME, JobRecord};
use crate::cluster::Cluster;
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::time::WallTime;

impl HostedQueue {
    /// Why a job that is running, or is due in a queue that is not paused, has not finished. `None` without such a job.
    pub(crate) fn describe_unfinished_job(&self, cluster: &Cluster) -> Option<String> {
        let states = &self.saved.states;
        // Running jobs come first.
        let (due, key) =
            states.with_pending_effects(|index| index.first_keys(WorkKind::Alarm, WallTime::default(), 1).pop())?;
        if due < FIRST_WAITING_TIME {
            let record = JobRecord::read(states, &key).unwrap_or_default();
            let node = record.running().map(|running| format!(" on {}", cluster.status().name_of(running.worker)));
            let (attempt, node) = (record.attempts, node.unwrap_or_default());
            Some(format!("attempt {attempt} of a job is still running{node}, so its handler may hang"))
        } else if due > cluster.now() || self.is_paused() {
            None
        } else if self.worker_count(cluster) == 0 {
            Some("it has no worker, since no node has its handler and its labels".to_owned())
        } else {
            Some("no worker has taken the next job yet".to_owned())
        }
    }

    /// Describes a job whose last attempt has failed, and that will be retried.
    pub(crate) fn describe_failing_job(&self) -> Option<String> {
        let error = self.errors_of(WorkKind::Alarm).find(|error| !error.starts_with(WRONG_TYPE_ERROR))?;
        Some(format!("a job has failed, and will be retried: {error}"))
    }

    /// Describes a job that has failed permanently, or else one that no retry will decode.
    pub(crate) fn describe_broken_jobs(&self) -> Option<String> {
        match self.errors_of(WorkKind::Failed).next() {
            Some(error) => Some(format!("a job has failed permanently: {error}")),
            None => self.errors_of(WorkKind::Alarm).find(|error| error.starts_with(WRONG_TYPE_ERROR)),
        }
    }

    fn errors_of(&self, kind: WorkKind) -> impl Iterator<Item = String> {
        let states = &self.saved.states;
        let keys = states.with_pending_effects(|index| index.first_keys(kind, WallTime::default(), usize::MAX));
        keys.into_iter().filter_map(|(_, key)| JobRecord::read(states, &key)?.error)
    }
}
