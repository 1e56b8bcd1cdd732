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

    /// Whether a job is due in a queue that is not paused, and no member can run it.
    pub(crate) fn lacks_worker(&self, cluster: &Cluster) -> bool {
        if self.worker_count(cluster) > 0 || self.is_paused() {
            return false;
        }
        let states = &self.saved.states;
        let first =
            states.with_pending_effects(|index| index.first_keys(WorkKind::Alarm, WallTime::default(), 1).pop());
        first.is_some_and(|(due, _)| due <= cluster.now())
    }

    /// The attempts and the error of a job whose last attempt has failed, and that will be retried.
    pub(crate) fn first_failing_job(&self) -> Option<(u32, String)> {
        self.errors_of(WorkKind::Alarm).find(|(_, error)| !error.starts_with(WRONG_TYPE_ERROR))
    }

    /// Describes a job that has failed, and that no retry will fix.
    pub(crate) fn describe_broken_jobs(&self) -> Option<String> {
        if let Some((_, error)) = self.errors_of(WorkKind::Failed).next() {
            return Some(format!("a job has failed permanently: {error}"));
        }
        let mut errors = self.errors_of(WorkKind::Alarm).map(|(_, error)| error);
        if self.is_paused() {
            return errors.next().map(|error| format!("a job has failed, and the queue is paused: {error}"));
        }
        errors.find(|error| error.starts_with(WRONG_TYPE_ERROR))
    }

    /// Each with the attempts of its job.
    fn errors_of(&self, kind: WorkKind) -> impl Iterator<Item = (u32, String)> {
        let states = &self.saved.states;
        let keys = states.with_pending_effects(|index| index.first_keys(kind, WallTime::default(), usize::MAX));
        let records = keys.into_iter().filter_map(|(_, key)| JobRecord::read(states, &key));
        records.filter_map(|record| Some((record.attempts, record.error?)))
    }
}
