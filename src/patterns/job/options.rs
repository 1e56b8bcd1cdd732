//! [`JobOptions`]: when a job is due, and what makes it unique.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::WallTime;

/// The options of one job: a unique key, and a delay or start time. By default, a job is due immediately and gets a
/// generated id.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// # let cluster = builder.job_queue_without_handler(unisono::job::QueueSpec::new("mail")).start().await?;
/// use std::time::Duration;
/// use unisono::job::JobOptions;
///
/// let jobs = cluster.jobs::<String>("mail")?;
/// let address = "ada@example.org".to_owned();
/// let reminder = JobOptions::new().key("remind-ada").delay(Duration::from_secs(3_600));
///
/// assert_eq!(jobs.enqueue_with(&address, reminder.clone()).await?.id, "remind-ada");
/// assert!(jobs.enqueue_with(&address, reminder).await?.is_duplicate);
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[must_use]
#[non_exhaustive]
pub struct JobOptions {
    pub(super) key: Option<String>,
    pub(super) start: JobStart,
}

/// Nodes of all releases have these names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) enum JobStart {
    #[default]
    AtOnce,
    After(Duration),
    At(WallTime),
}

impl JobOptions {
    /// Creates the default options: no key and no delay.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets a unique key, which becomes the job's id. While a job with this id is waiting or running, another job with
    /// the same key is dropped as a duplicate.
    ///
    /// A dead letter does not hold its key. When a new job takes the key, the dead letter moves to the id `KEY#failed`,
    /// where it replaces the previous dead letter of that key. If you retry it, its handler still sees the key as
    /// its [id](super::JobContext::id).
    ///
    /// A running job therefore cannot enqueue its own key; use [`snooze`](super::JobContext::snooze) to repeat a job.
    #[doc(alias("unique", "id"))]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Delays the job by the given duration. As with [`set_alarm`](crate::entity::SavedContext::set_alarm), time during
    /// a full-cluster shutdown counts towards the delay; clock corrections do not.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.start = JobStart::After(delay);
        self
    }

    /// Schedules the job for the given [cluster time](crate::Cluster::now), replacing any delay.
    pub fn at(mut self, time: WallTime) -> Self {
        self.start = JobStart::At(time);
        self
    }
}
