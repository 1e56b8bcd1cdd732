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
//! A handler can [give up](JobContext::give_up) at once, or [snooze](JobContext::snooze) to run again later. That also
//! makes a job that repeats: a job that enqueues its own key is a duplicate, and does not run again. A caller can read
//! the [state](Jobs::state) of a job, and [pause](Jobs::pause) the queue.
//!
//! A job is stored with field names, so give a new field `#[serde(default)]`. It may have 60 KiB.
//!
//! # Where jobs wait and run
//!
//! A queue has one backlog. Each node that has registered the queue *keeps* a share of its jobs. Each node with the
//! handler is a *worker*: when it has a free place, it takes one of the oldest jobs that are due, wherever it is kept.
//!
//! An enqueue needs a node that keeps the queue. To enqueue while no worker is there, register the queue on your web
//! nodes with [`job_queue_without_handler`](crate::Builder::job_queue_without_handler). A handler must not block its
//! thread, or the jobs that its node keeps are held up too.
//!
//! | A queue has no | Use instead |
//! |---|---|
//! | priorities | a queue for each, with its own concurrency |
//! | rate limit | a low concurrency, or a saved entity that hands out permits while the job snoozes |
//! | results | a table or a saved entity, which the handler writes |
//! | workflows | a saved entity that enqueues the next step when a job calls it |
//!
//! # What a queue promises
//!
//! A job is a [saved entity](crate::entity), and is [as safe as its state](crate::entity#what-a-saved-entity-promises).
//! It outlasts a stop of all nodes only with [data directories](crate::storage).
//!
//! - **A job runs at least once**, and not before its time. It has no fixed order among other jobs.
//! - **The jobs of a dead worker run again as soon as it is Down.** A job of a live worker may run for any time,
//!   whatever happens to the node that keeps it.
//! - **A job that ends its process costs four crashes at most.** After two deaths of its workers in a row, a job waits
//!   for at least a minute, and such jobs run one at a time. After two more, it has failed for good.
//! - **A job that has failed for good stays**, with its error, until you [retry](Jobs::retry) or
//!   [discard](Jobs::cancel) it. The doctor reports it. An attempt counts before it runs. So with one attempt, a job
//!   whose worker dies just then has failed without running.
//! - **After [`cancel`](Jobs::cancel) has found a job, no attempt begins**, except after the faults below that name a
//!   cancellation. One that has begun is aborted when its node hears of that. It does not find a job that is still in
//!   the outbox of an entity.
//! - **A node that leaves begins no further job**, and gives those that run the [stop grace](QueueSpec::stop_grace).
//!   An attempt that it aborts does not count.
//!
//! # When a job runs twice
//!
//! Use [`JobContext::id`] as an idempotency key.
//!
//! | Fault | What runs again |
//! |---|---|
//! | its node leaves | the attempts that outlast the stop grace, or whose end cannot be saved within it |
//! | its node crashes, or pauses until it is Down | the attempts that had begun; a paused one also goes on later |
//! | a split | each job that is due, on each side, also if the other side cancels it; with `Majority`, only begun attempts |
//! | an evicted member returns, or a disk later than [`wait_for_disks`](crate::guide#one-history) | the jobs that it holds, if they were finished or cancelled meanwhile; [`JobsMayRepeat`] reports a member that kept running |
//! | a power cut of all nodes | the jobs of the last 10 ms, unless the queue [waits for the disk](QueueSpec::wait_for_disk) |
//! | a [restore](crate::Cluster::restore) | all jobs of the backup, also those in outboxes; later jobs are removed |
//! | a job passes from an entity to a queue, and one of them is away for 25 s longer than the other | that job, if it was finished or cancelled by then |
//! | members change while the node that keeps it crashes or is Down | a job with a key, also if it was finished or cancelled on the next node |
//!
//! In the repository, `docs/jobs.md` says how to operate a queue, and how the promise is kept.
//!
//! [`JobsMayRepeat`]: crate::Event::JobsMayRepeat

pub use crate::patterns::{
    CancelOutcome, Enqueued, FailedJob, JobContext, JobOptions, JobState, Jobs, QueueSpec, QueueStatus,
};
