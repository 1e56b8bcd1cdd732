//! Background jobs: enqueue one on any node, and it runs on some node, with retries, also after a crash.
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use unisono::Cluster;
//! use unisono::job::{JobContext, QueueSpec};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Webhook {
//!     url: String,
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let deliver = |hook: Webhook, job: JobContext| async move {
//!     println!("attempt {} of {}: POST {}", job.attempt(), job.id(), hook.url);
//!     Ok(()) // after an error, it is tried again
//! };
//! let cluster = Cluster::builder().job_queue(QueueSpec::new("webhooks"), deliver)
//! #     .name("doc-job").port(0)
//!     .start().await?;
//!
//! let hook = Webhook { url: "https://example.org/paid".to_owned() };
//! cluster.jobs::<Webhook>("webhooks")?.enqueue(&hook).await?; // safe when this returns
//! # Ok(())
//! # }
//! ```
//!
//! [`JobOptions`] gives a job a delay, a time or a unique key. [`QueueSpec`] sets the retries, the timeout, the
//! concurrency and the capacity. A saved entity can [enqueue a job](crate::entity::SavedContext::enqueue) with its
//! state, so that both are saved or neither. The example `devices` shows all of it.
//!
//! A job is stored with field names, so give a new field `#[serde(default)]`. It may have 60 KiB.
//!
//! # What a queue promises
//!
//! A job is a [saved entity](crate::entity), and is [as safe as its state](crate::entity#what-a-saved-entity-promises).
//! It outlasts a stop of all nodes only with [data directories](crate::storage).
//!
//! - **A job runs at least once**, and not before its time. It has no fixed order among other jobs.
//! - **The jobs of a dead node run again as soon as it is Down.** A job of a live node may run for any time: it is not
//!   run twice, and not ended for balance.
//! - **A job that has failed for good stays**, with its error, until you [retry](Jobs::retry) or
//!   [discard](Jobs::cancel) it. The doctor reports it. An attempt counts before it runs, so a job that ends its
//!   process fails for good too. With one attempt, a job whose node dies just then has failed without running.
//! - **After [`cancel`](Jobs::cancel) has found a job, no attempt begins**, except after the faults below that name a
//!   cancellation. One that has begun is aborted. It does not find a job that is still in the outbox of an entity.
//! - **A node that leaves gives its jobs the [stop grace](QueueSpec::stop_grace).** So does a node that gives away its
//!   shards because its [disk fails](QueueSpec::wait_for_disk). Those that need longer begin anew on another node, and
//!   that attempt does not count. A node that leaves begins no further job.
//!
//! # When a job runs twice
//!
//! Use [`JobContext::id`] as an idempotency key.
//!
//! | Fault | What runs again |
//! |---|---|
//! | its node crashes, or pauses until it is Down | the attempts that had begun; a paused one also goes on later |
//! | a node returns from a pause or a split | its shards have two hosts, and one gives up its attempts: mostly the one that took over |
//! | a split | each job that is due, on each side, also if the other side cancels it; with `Majority`, only begun attempts |
//! | after a stop of all, a disk returns later than [`wait_for_disks`](crate::guide#one-history) | the jobs that only that disk knows to be finished |
//! | an evicted member returns | the jobs that it held, if they were finished or cancelled meanwhile: [`JobsMayRepeat`] reports it |
//! | a power cut of all nodes | the jobs of the last 10 ms, unless the queue [waits for the disk](QueueSpec::wait_for_disk) |
//! | a [restore](crate::Cluster::restore) | all jobs of the backup, also those in outboxes; later jobs are removed |
//! | the last nodes leave, and none is left to confirm | with `require_copy` or `Majority`, the attempts that had begun |
//! | a job passes from an entity to a queue, and one of them is away for 25 s longer than the other | that job, if it was finished or cancelled by then |
//! | members change while its node crashes or is Down | a job with a key, also if it was finished or cancelled on the next node |
//!
//! In the repository, `docs/jobs.md` says how to operate a queue, and how the promise is kept.
//!
//! [`JobsMayRepeat`]: crate::Event::JobsMayRepeat

pub use crate::patterns::{
    CancelOutcome, Enqueued, FailedJob, JobContext, JobOptions, JobState, Jobs, QueueSpec, QueueStatus,
};
