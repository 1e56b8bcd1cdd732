//! [`JobState`]: where one job is.

use serde::{Deserialize, Serialize};

use crate::id::NodeId;
use crate::time::WallTime;

/// The state of one job. Returned by [`Jobs::state`](super::Jobs::state).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobState {
    /// The job is waiting for its start time, its next retry, or a free worker.
    #[non_exhaustive]
    Waiting {
        /// The earliest time at which the job may run, in [cluster time](crate::Cluster::now).
        due: WallTime,
        /// The number of attempts so far.
        attempts: u32,
    },
    /// A worker has started an attempt of the job.
    #[non_exhaustive]
    Running {
        /// The node that runs the attempt.
        node: NodeId,
        /// The number of this attempt, starting at 1.
        attempt: u32,
    },
    /// The job is dead-lettered: it has failed permanently, and stays stored until it is retried or discarded.
    #[non_exhaustive]
    Failed {
        /// The error of the job's last attempt.
        error: String,
        /// The number of attempts made.
        attempts: u32,
    },
    /// The queue has no such job. The job may have finished, or a saved entity may have enqueued it and not yet
    /// delivered it.
    Unknown,
}
