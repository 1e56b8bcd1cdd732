//! [`JobOptions`]: when a job is due, and what makes it unique.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::WallTime;

/// The settings of one job. By default it is due at once, and gets a new id.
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
    /// The default.
    pub fn new() -> Self {
        Self::default()
    }

    /// Makes this the id of the job. While a job with this id waits, runs or is kept as failed, no other is enqueued.
    /// So a job cannot enqueue its own key: let it [snooze](super::JobContext::snooze) to repeat.
    #[doc(alias("unique", "id"))]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Lets the job wait for this time, as [`set_alarm`](crate::entity::SavedContext::set_alarm) does.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.start = JobStart::After(delay);
        self
    }

    /// Lets the job wait until this [time of the cluster](crate::Cluster::now), in place of a delay.
    pub fn at(mut self, time: WallTime) -> Self {
        self.start = JobStart::At(time);
        self
    }
}
