//! [`QueueStatus`] and [`FailedJob`]: what any node can read of a queue without a call.

use std::sync::Arc;
use std::time::Duration;

use super::pause::PausedQueues;
use super::payload::Payload;
use super::record::{FIRST_WAITING_TIME, JobRecord};
use super::state::JobState;
use crate::cluster::handle::Cluster;
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::cluster::table::{SavedTable, TableError};
use crate::patterns::entity::saved::states_table;
use crate::roles::QUEUE_PREFIX;
use crate::time::WallTime;
use crate::values::entity_state::saved::Saved;
use crate::values::{RowError, decode_key, encode_key};

/// The job counts and state of a queue. Returned by [`Jobs::status`](super::Jobs::status).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct QueueStatus {
    /// The number of jobs that are waiting for their start time, their next retry, or a free worker.
    pub waiting: usize,
    /// The number of running jobs.
    pub running: usize,
    /// The number of dead-lettered (permanently failed) jobs.
    pub failed: usize,
    /// How long the oldest waiting job has been due, or zero if no job is due.
    pub longest_wait: Duration,
    /// Whether the queue is [paused](super::Jobs::pause).
    pub is_paused: bool,
    /// The number of suspected poison jobs: waiting or running jobs that will be dead-lettered if
    /// [one more worker crashes](super::QueueSpec::max_attempts) while running them.
    pub suspects: usize,
}

/// A dead-lettered (permanently failed) job. Returned by [`Jobs::failed`](super::Jobs::failed).
#[derive(Debug)]
#[non_exhaustive]
pub struct FailedJob<J> {
    /// The job's id.
    pub id: String,
    /// The job's payload, or an error if the payload failed to deserialize as `J`.
    pub job: Result<J, RowError>,
    /// The number of attempts made.
    pub attempts: u32,
    /// The error of the last attempt.
    pub error: String,
    /// When the last attempt failed, or when a duplicate with the job's key was last enqueued.
    pub failed_at: WallTime,
}

/// The jobs of one queue.
pub(super) struct JobTable<'a> {
    cluster: &'a Cluster,
    states: SavedTable,
    is_paused: bool,
}

impl<'a> JobTable<'a> {
    pub(super) fn open(cluster: &'a Cluster, entity: &str) -> Result<Self, TableError> {
        let states = SavedTable::from(cluster.table::<String, Saved<JobRecord>>(states_table(entity))?.readable());
        if let Some(shards) = cluster.status().shard_count(entity) {
            states.configure_pending_effects(shards);
        }
        let is_paused =
            PausedQueues::open(cluster, false)?.contains(entity.strip_prefix(QUEUE_PREFIX).unwrap_or(entity));
        Ok(Self { cluster, states, is_paused })
    }

    pub(super) fn status(&self) -> QueueStatus {
        let now = self.cluster.now();
        self.states.with_pending_effects(|pending_effects| {
            let running = pending_effects.keys_before(WorkKind::Alarm, FIRST_WAITING_TIME).count();
            let oldest = pending_effects.first_keys(WorkKind::Alarm, FIRST_WAITING_TIME, 1).pop();
            QueueStatus {
                waiting: pending_effects.len(WorkKind::Alarm) - running,
                running,
                failed: pending_effects.len(WorkKind::Failed),
                longest_wait: oldest.map_or(Duration::ZERO, |(due, _)| now.since(due)),
                is_paused: self.is_paused,
                suspects: pending_effects.len(WorkKind::Suspect),
            }
        })
    }

    pub(super) fn state(&self, id: &str) -> JobState {
        let read = || {
            let key = encode_key(id).ok()?;
            let version = self.states.version(&key)?;
            let alarm = version.pending_effects.alarm?.due.time(&self.cluster.node.context.store.timeline());
            Some(JobRecord::read(&self.states, &key)?.state(alarm, version.id?.0, self.cluster))
        };
        read().unwrap_or(JobState::Unknown)
    }

    pub(super) fn failed_ids(&self) -> Vec<String> {
        let keys = self.states.with_pending_effects(|pending_effects| {
            pending_effects.first_keys(WorkKind::Failed, WallTime::default(), usize::MAX)
        });
        keys.into_iter().filter_map(|(_, key)| decode_key(&key).ok()).collect()
    }

    pub(super) fn failed_jobs<J>(&self, most: usize, decode: fn(&Payload) -> Result<J, RowError>) -> Vec<FailedJob<J>> {
        let keys = self.states.with_pending_effects(|pending_effects| {
            pending_effects.first_keys(WorkKind::Failed, WallTime::default(), most)
        });
        let read = |(failed_at, key): (WallTime, Arc<[u8]>)| {
            let JobRecord { job, attempts, error, .. } = JobRecord::read(&self.states, &key)?;
            Some(FailedJob { id: decode_key(&key).ok()?, job: decode(&job?), attempts, error: error?, failed_at })
        };
        keys.into_iter().filter_map(read).collect()
    }
}
