//! Job queues: a job is a saved entity whose key is its id, and whose alarm is its next attempt.
//!
//! ```text
//!   Jobs ─ Enqueue ─▶ JobRecord ─ its alarm is due ─▶ worker ─ Begin ─▶ handler ─ End ─▶ deleted, due later, or failed
//!   SavedContext ─ outbox ─┘
//! ```
//!
//! The handler runs in the worker, outside the entity, so a job answers calls while it runs. `docs/jobs.md` has the
//! rules.

mod context;
mod error;
mod hosted;
mod ids;
mod options;
mod payload;
mod queue;
mod record;
mod spec;
mod status;
#[cfg(feature = "metrics-data")]
mod summary;
mod worker;

pub use context::JobContext;
pub use error::JobError;
pub(crate) use hosted::{HostedQueues, host_queue};
pub use options::JobOptions;
pub use queue::{CancelOutcome, Enqueued, Jobs};
pub(crate) use record::JobRecord;
pub use spec::QueueSpec;
pub use status::{FailedJob, QueueStatus};
#[cfg(feature = "metrics-data")]
pub(crate) use summary::{QueueSummary, queue_summaries};
pub(crate) use worker::job_worker;
