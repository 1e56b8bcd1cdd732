//! Job queues: a job is a saved entity whose key is its id, and whose alarm is its next attempt.
//!
//! ```text
//!   Jobs ─ Enqueue ───────▶ JobRecord, in a shard ◀─ Take, End ─ worker, on any node ─▶ handler
//!   SavedContext ─ outbox ─┘        └─ its row says what is due ──▶┘
//! ```
//!
//! The shard owner runs no code of the application, and moves while its jobs run.
//! `src/patterns/job/DESIGN.md` has the rules.

mod admission;
mod attempt;
mod backlog;
mod calls;
#[cfg(feature = "testkit")]
mod checks;
mod concurrency_limit;
mod context;
mod dead_letter;
mod deaths;
mod direct_start;
mod due_job;
mod error;
mod hosted;
mod ids;
mod members;
mod options;
mod pause;
mod payload;
mod queue;
mod record;
mod rescue;
mod spec;
mod state;
mod status;
#[cfg(feature = "metrics-data")]
mod summary;
mod worker;

pub use context::JobContext;
pub use error::JobError;
pub(crate) use hosted::{HostedQueues, JobHandler, job_handler};
pub use options::JobOptions;
pub use queue::{CancelOutcome, Enqueued, Jobs};
pub(crate) use record::JobRecord;
pub(crate) use rescue::rescue_jobs;
pub use spec::QueueSpec;
pub use state::JobState;
pub use status::{FailedJob, QueueStatus};
#[cfg(feature = "metrics-data")]
pub(crate) use summary::{QueueSummary, queue_summaries};
pub(crate) use worker::open_queue;
