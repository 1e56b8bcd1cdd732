//! [`JobContext`]: what the handler of a job knows and can use.

use std::error::Error;
use std::fmt;
use std::time::Duration;

use crate::cluster::handle::Cluster;
use crate::cluster::role::{RoleError, format_error_chain};

/// The context that a job handler receives for one attempt of a job.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use std::time::Duration;
/// use unisono::job::{JobContext, QueueSpec};
/// use unisono::role::RoleError;
///
/// let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
/// let flaky = move |_: String, job: JobContext| {
///     let report = report.clone();
///     async move {
///         if job.attempt() == 1 {
///             return Err(RoleError::from("the mail server is busy")); // causes a retry
///         }
///         report.send((job.id().to_owned(), job.attempt()))?;
///         Ok(())
///     }
/// };
/// let queue = QueueSpec::new("mail").backoff(Duration::from_millis(10), Duration::from_secs(1));
/// let cluster = builder.job_queue(queue, flaky).start().await?;
///
/// let id = cluster.jobs::<String>("mail")?.enqueue(&"ada@example.org".to_owned()).await?.id;
/// assert_eq!(reports.recv().await, Some((id, 2)));
/// # Ok(()) }).unwrap();
/// ```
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
    /// Returns the job's id. The id is the same in all attempts, so you can use it as an idempotency key.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the number of this attempt, starting at 1.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// Returns a handle to the node that runs this attempt. The handle and its clones do not keep the node alive.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Waits until the job is asked to stop because its node is leaving the cluster.
    ///
    /// The job may still finish within the [shutdown grace period](crate::job::QueueSpec::stop_grace). If it returns an
    /// error or is aborted, it runs again on another node, and this attempt does not count.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only waits.
    pub async fn stopped(&self) {
        self.cluster.node.is_leaving.subscribe().wait_for(|is_leaving| *is_leaving).await;
    }

    /// Creates an error that dead-letters the job when the handler returns it, even if attempts remain.
    #[doc(alias("discard", "permanent"))]
    pub fn give_up(&self, why: impl Into<RoleError>) -> RoleError {
        Box::new(RequestCarrier(HandlerRequest::GiveUp(format_error_chain(why.into().as_ref()))))
    }

    /// Creates an error that reschedules the job when the handler returns it: the job runs again after `delay`, with
    /// its attempt count reset.
    ///
    /// A snooze does not count as a failure, so you can use it for recurring jobs. The error still takes effect if it
    /// is wrapped by `anyhow`, or is the source of another error.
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
