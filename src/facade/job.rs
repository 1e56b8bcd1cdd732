//! Jobs.

pub use crate::patterns::{CancelOutcome, Enqueued, FailedJob, JobContext, JobOptions, Jobs, QueueSpec, QueueStatus};
