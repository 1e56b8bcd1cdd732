//! [`JobContext`]: what the handler of a job knows and can use.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use crate::cluster::handle::Cluster;
use crate::cluster::role::{RoleError, format_error_chain};

/// What one attempt of a job knows and can use.
#[derive(Clone)]
#[non_exhaustive]
pub struct JobContext {
    pub(super) id: String,
    pub(super) attempt: u32,
    pub(super) cluster: Cluster,
}

/// An error with which a handler decides what follows.
#[derive(Debug, thiserror::Error)]
pub(super) enum HandlerRequest {
    #[error("{0}")]
    GiveUp(String),
    #[error("the job was snoozed for {0:?}")]
    Snooze(Duration),
}

/// `anyhow` hides the type of a boxed error, but not its source.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct RequestCarrier(#[source] HandlerRequest);

/// A chain of sources may have no end.
const MAX_SOURCE_DEPTH: usize = 64;

impl HandlerRequest {
    pub(super) fn find_in<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Self> {
        std::iter::successors(Some(error), |&error| error.source())
            .take(MAX_SOURCE_DEPTH)
            .find_map(|it| it.downcast_ref())
    }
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
        &self.cluster
    }

    /// Waits until the job should end, because its node leaves. Cancel safe.
    ///
    /// The job may still finish within its [stop grace](crate::job::QueueSpec::stop_grace). If it returns an error, or
    /// is aborted, it runs again on another node, and this attempt does not count.
    pub async fn stopped(&self) {
        self.cluster.node.is_leaving.subscribe().wait_for(|is_leaving| *is_leaving).await;
    }

    /// An error for the handler to return: the job fails for good, whatever attempts it has left.
    #[doc(alias("discard", "permanent"))]
    pub fn give_up(&self, why: impl Into<RoleError>) -> RoleError {
        Box::new(RequestCarrier(HandlerRequest::GiveUp(format_error_chain(why.into().as_ref()))))
    }

    /// An error for the handler to return: the job runs again after this time, with all its attempts. That is
    /// no failure, so it also makes a job that repeats. It may pass through `anyhow`, or be the source of another
    /// error.
    #[doc(alias("reschedule", "retry_after", "periodic"))]
    pub fn snooze(&self, delay: Duration) -> RoleError {
        Box::new(RequestCarrier(HandlerRequest::Snooze(delay)))
    }
}

impl fmt::Debug for JobContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JobContext").field("id", &self.id).field("attempt", &self.attempt).finish_non_exhaustive()
    }
}
