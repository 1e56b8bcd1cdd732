//! Background jobs: enqueued on any node, and executed at least once, with retries, even after a crash.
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
//!     Ok(()) // an error causes a retry
//! };
//! let cluster = Cluster::builder().job_queue(QueueSpec::new("webhooks"), deliver)
//! #     .name("doc-job").port(0)
//!     .start().await?;
//!
//! let hook = Webhook { url: "https://example.org/paid".to_owned() };
//! cluster.jobs::<Webhook>("webhooks")?.enqueue(&hook).await?; // safely replicated when this returns
//! # Ok(())
//! # }
//! ```
//!
//! [`JobOptions`] gives a job a delay or a unique key. [`QueueSpec`] sets the retries (with exponential backoff), the
//! timeout and the concurrency. Payloads are limited to 60 KiB and stored with field names; for schema evolution give
//! each new field `#[serde(default)]`. Under overload, `enqueue` waits up to 5 s (backpressure), or fails with `Full`
//! (load shedding).
//!
//! A handler can dead-letter its job with [`JobContext::give_up`], or reschedule it with [`JobContext::snooze`], which
//! does not count as a failure. Use `snooze` for a recurring job: **a job that enqueues its own unique key does not run
//! again**, because the new job is dropped as a duplicate.
//!
//! # Sync the latest change
//!
//! A unique key lets many changes share one job, which reads the latest data when it runs. But a job that is already
//! running may have read the data before your change, and a new job with its key is still a duplicate. So write the
//! change first, and then enqueue another job unless the first one is waiting:
//!
//! ```
//! # use unisono::job::{JobOptions, JobState, Jobs};
//! # async fn f(jobs: Jobs<u64>, user: u64) -> Result<(), unisono::error::JobError> {
//! let enqueued = jobs.enqueue_with(&user, JobOptions::new().key(format!("sync:{user}"))).await?;
//! if enqueued.is_duplicate && !matches!(jobs.state(&enqueued.id).await?, JobState::Waiting { .. }) {
//!     jobs.enqueue(&user).await?; // it may overlap with the running one
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Web nodes and workers
//!
//! A queue is sharded across the nodes that register it, and each job is managed by its *shard owner*. A node that also
//! registers the handler is a *worker*. A worker with spare capacity takes one of the oldest due jobs, from any shard.
//! Register the queue on your web nodes too, so that they can enqueue while no worker is running. If the queue uses
//! `wait_for_disk` or `Majority`, make the web nodes [non-voting members](crate::guide#non-voting-members): they then
//! own no shards, and need no disk.
//!
//! ```no_run
//! # use unisono::{Cluster, job::{JobContext, QueueSpec}, role::RoleResult};
//! # #[derive(serde::Serialize, serde::Deserialize)]
//! # struct Webhook { url: String }
//! # async fn deliver(_: Webhook, _: JobContext) -> RoleResult { Ok(()) }
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let is_worker = std::env::args().any(|argument| argument == "--worker");
//! let builder = Cluster::builder().name("shop"); // for several hosts, see the page `config`
//! let queue = QueueSpec::new("webhooks"); // the same settings on all nodes, except for the concurrency
//! let cluster = if is_worker {
//!     builder.job_queue(queue.concurrency(50), deliver).start().await?
//! } else {
//!     builder.job_queue_without_handler(queue).start().await?
//! };
//! cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//!
//! if !is_worker {
//!     // In a request handler, with a clone of `cluster`:
//!     let hook = Webhook { url: "https://example.org/paid".to_owned() };
//!     let jobs = cluster.jobs::<Webhook>("webhooks")?;
//!     let id = jobs.enqueue(&hook).await?.id;
//!     println!("{:?}", jobs.state(&id).await?); // waiting, running, dead-lettered or unknown
//! }
//! # Ok(())
//! # }
//! ```
//!
//! A handler that blocks its thread also delays the jobs in its node's shards.
//!
//! | Unsupported feature | Use instead |
//! |---|---|
//! | priorities | one queue per priority |
//! | rate limits | a low concurrency, or a saved entity that hands out permits |
//! | job results | a table or saved entity that the handler writes |
//! | workflows | a saved entity that each job calls, and that [enqueues the next step](crate::entity::SavedContext::enqueue) |
//!
//! # Queue guarantees
//!
//! A job has [the same durability as a saved entity](crate::entity#saved-entity-guarantees). Jobs survive a
//! full-cluster shutdown only with [data directories](crate::storage).
//!
//! - **Execution is at-least-once**, and never before the job is due. Jobs run in no guaranteed order.
//! - **A dead worker's jobs are retried as soon as the worker is declared Down.** On a live worker, a job may run
//!   indefinitely, even if its shard owner fails.
//! - **A poison job, which crashes its worker process within 90 s of starting, is dead-lettered after at most four
//!   crashes**, given the default [`max_attempts`](QueueSpec::max_attempts) of 20.
//! - **A retry prefers a worker on which the job has not yet failed**, and waits up to 3 s for one.
//! - **A dead-lettered (permanently failed) job stays stored**, with its error, until you retry or discard it. It
//!   does not block its [unique key](JobOptions::key), of which only the last moved dead letter is kept. A crash
//!   just before the handler starts also counts towards [`max_attempts`](QueueSpec::max_attempts).
//! - **Once [`cancel`](Jobs::cancel) has removed or aborted a job, no new attempt starts**, unless a
//!   [fault such as a partition](#when-a-job-runs-twice) revives the job. A running attempt is aborted when its worker
//!   learns of the cancellation.
//!
//! # When a job runs twice
//!
//! Use [`JobContext::id`] as an idempotency key.
//!
//! | Fault | What runs again |
//! |---|---|
//! | the worker shuts down gracefully | attempts that exceed the shutdown grace period, or whose outcome cannot be saved within it |
//! | the worker crashes, or freezes until it is declared Down | attempts that had started; a frozen attempt also continues when its process resumes |
//! | the network partitions | each side runs every due job, even if the other side cancels it; with `Majority`, only attempts that had started before the partition run again |
//! | an evicted member rejoins, or a node rejoins after a full-cluster restart's `wait_for_disks` timeout | the jobs stored on that node, even if since finished or cancelled |
//! | all nodes lose power | attempts that had started; with [`reply_before_disk`](QueueSpec::reply_before_disk) or a commit interval, also jobs whose completion is not yet on a disk |
//! | you [restore a backup](crate::Cluster::restore) | all jobs in the backup; newer jobs are removed |
//! | an outage interrupts delivery from an entity's outbox to a queue, and one is unavailable 25 s longer than the other | the job, even if finished or cancelled, because deduplication has expired |
//! | the membership changes while the job's shard owner crashes or is Down | a job enqueued with a unique (deduplication) key, even if finished or cancelled |
//!
//! # Operate a queue
//!
//! Point the CLI at the inspector of a node that has registered the queue. If the inspector allows changes, its web
//! page can also pause a queue, and retry or discard jobs. From code, use [`Jobs`].
//!
//! ```sh
//! unisono jobs                         # each queue, with its workers and job counts
//! unisono jobs webhooks                # the dead-lettered jobs, with their errors
//! unisono job webhooks ID              # whether the job is waiting, running or dead-lettered
//! unisono get entity:jobs:webhooks ID  # the whole job
//! unisono retry webhooks ID            # or --all-failed
//! unisono discard webhooks ID          # or --all-failed
//! unisono pause webhooks               # no job starts until `unisono resume webhooks`
//! ```
//!
//! - **Alert** on the metrics `unisono_jobs_failed` and `unisono_jobs_longest_wait_seconds`.
//! - **A paused queue stays paused after a restore from backup**, and after a full-cluster restart if a disk that
//!   recorded the pause rejoins within `wait_for_disks`.
//! - **Give a worker time to shut down gracefully.** A leaving worker starts no new jobs, gives running jobs the
//!   [shutdown grace period](QueueSpec::stop_grace), and only then hands over its roles. An attempt aborted by the
//!   shutdown does not count towards `max_attempts`.
//! - **To drop a queue**, deploy your program without it, and run `unisono remove-entity-type jobs:webhooks`. The
//!   dropped queue's jobs stay stored, and run if you roll the deployment back.

pub use crate::patterns::{
    CancelOutcome, Enqueued, FailedJob, JobContext, JobOptions, JobState, Jobs, QueueSpec, QueueStatus,
};
