//! [`JobState`]: where one job is.

use serde::{Deserialize, Serialize};

use crate::id::NodeId;
use crate::time::WallTime;

/// The state of one job; from [`Jobs::state`](super::Jobs::state).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobState {
    /// It waits for its time, for its next attempt, or for a free worker.
    #[non_exhaustive]
    Waiting {
        /// From when it may run, by the [time of the cluster](crate::Cluster::now).
        due: WallTime,
        /// The number of its attempts so far.
        attempts: u32,
    },
    /// An attempt has begun.
    #[non_exhaustive]
    Running {
        /// The worker.
        node: NodeId,
        /// The number of this attempt, from 1.
        attempt: u32,
    },
    /// It has failed for good.
    #[non_exhaustive]
    Failed {
        /// The error of its last attempt.
        error: String,
        /// The number of its attempts.
        attempts: u32,
    },
    /// The queue has no such job. It may have finished, or still be in the outbox of an entity.
    Unknown,
}
