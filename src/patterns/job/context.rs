//! [`JobContext`]: what the handler of a job knows and can use.

use std::fmt;

use crate::cluster::handle::Cluster;
use crate::cluster::role::RoleContext;

/// What one attempt of a job knows and can use.
#[derive(Clone)]
#[non_exhaustive]
pub struct JobContext {
    pub(super) id: String,
    pub(super) attempt: u32,
    pub(super) shard: RoleContext,
}

impl JobContext {
    /// The id of the job. It is the same in all attempts, so it serves as an idempotency key.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The number of this attempt, from 1.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// The node that this attempt runs on. This handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        self.shard.cluster()
    }

    /// Waits until the job should end, because its node leaves or has lost the shard. Cancel safe.
    ///
    /// The job may still finish within its [stop grace](crate::job::QueueSpec::stop_grace). If it returns an error, or
    /// is aborted, it runs again on another node, and this attempt does not count.
    pub async fn stopped(&self) {
        self.shard.stopped().await;
    }
}

impl fmt::Debug for JobContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobContext").field("id", &self.id).field("attempt", &self.attempt).finish_non_exhaustive()
    }
}
