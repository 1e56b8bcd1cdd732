//! What callers and workers ask of the shard owner of a job, and what it answers.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::options::JobStart;
use super::payload::Payload;
use super::state::JobState;
use crate::id::ReplicaId;

/// Nodes of all releases, and the outboxes in data directories, have the first four names.
#[derive(Serialize, Deserialize)]
pub(crate) enum JobCall {
    Enqueue(NewJob),
    /// The same from an outbox, which keeps its job if the call fails.
    Post(NewJob),
    Cancel,
    Retry,
    /// Cancels it if it has failed for good.
    Discard,
    ReadState,
    /// This and the next two come from a worker. They may be carried out several times.
    Take(JobAssignment),
    /// Whether the attempt with this number may go on.
    Confirm(u64),
    End(u64, AttemptEnd),
    /// From the shard itself: the worker of the job may be gone.
    Rescue,
    /// From a worker: this attempt has not ended its process.
    Survived(u64),
    /// From the record of a key that has a new job. It replaces a former dead letter of that key, and nothing else.
    KeepDeadLetter(DeadLetter),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct DeadLetter {
    pub(super) key: String,
    pub(super) job: Payload,
    pub(super) attempts: u32,
    pub(super) error: String,
    pub(super) trace_context: Option<Bytes>,
}

/// An attempt and its worker. Data directories and backups have these names.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct JobAssignment {
    /// The number of the attempt, which is unique in the cluster.
    pub(super) run: u64,
    pub(super) worker: ReplicaId,
}

/// Defaults are left out, since an outbox counts against the size of its state.
#[derive(Serialize, Deserialize)]
pub(crate) struct NewJob {
    pub(super) job: Payload,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) start: JobStart,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) has_key: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) trace_context: Option<Bytes>,
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Serialize, Deserialize)]
pub(crate) enum AttemptEnd {
    Succeeded,
    /// It does not count.
    Interrupted,
    /// With the pause before the next attempt, if there is one.
    Failed(String, Option<Duration>),
    /// The same if all workers have said so. Until then, it does not count.
    NotUnderstood(String, Option<Duration>),
    /// The job begins anew after this time.
    Snoozed(Duration),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum JobReply {
    Done,
    /// There was nothing to do.
    Unchanged,
    Full {
        capacity: u64,
    },
    /// The job was cancelled while it ran.
    Aborted,
    Begun {
        job: Payload,
        attempt: u32,
        is_rescue: bool,
        trace_context: Option<Bytes>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        former_id: Option<String>,
    },
    /// The job has no attempt left, with this error.
    GaveUp(String),
    /// The job waits for a worker that may understand it.
    LeftToOthers,
    State(JobState),
}
