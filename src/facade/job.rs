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
//! [`JobOptions`] gives a job a delay or a unique key. [`QueueSpec`] sets the retries, the timeout and the concurrency.
//! A job may have 60 KiB. It is stored with field names, so give each new field `#[serde(default)]`.
//!
//! A handler can [give up](JobContext::give_up), or [snooze](JobContext::snooze) to run again later, which does not
//! count as a failure. Use `snooze` for a job that repeats: **a job that enqueues its own key does not run again**,
//! because the new job is a duplicate.
//!
//! # Web nodes and workers
//!
//! Each node that registers a queue *keeps* a share of its jobs. A node that also has the handler is a *worker*. A free
//! worker takes one of the oldest due jobs, wherever it is kept. Register the queue on your web nodes too, so that they
//! can enqueue while no worker runs. If the queue has `wait_for_disk` or `Majority`, make them
//! [non-voting members](crate::guide#non-voting-members): they then keep no jobs, and need no disk.
//!
//! ```no_run
//! # use unisono::{Cluster, job::{JobContext, QueueSpec}, role::RoleResult};
//! # #[derive(serde::Serialize, serde::Deserialize)]
//! # struct Webhook { url: String }
//! # async fn deliver(_: Webhook, _: JobContext) -> RoleResult { Ok(()) }
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let stop = unisono::shutdown_signal()?;
//! let is_worker = std::env::args().any(|argument| argument == "--worker");
//! let builder = Cluster::builder().name("shop"); // for several hosts, add `.net("10.20.0.0/16")`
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
//!     println!("{:?}", jobs.state(&id).await?); // it waits, runs, has failed, or is unknown
//! }
//!
//! let ended = tokio::select! {
//!     () = stop => Ok(()),
//!     ended = cluster.wait_ended() => ended, // `Ok` after a drain; an error if the node has ended by itself
//! };
//! cluster.leave().await?; // a worker first waits for its running jobs
//! Ok(ended?)
//! # }
//! ```
//!
//! A handler must not block its thread, because that also delays the jobs that its node keeps.
//!
//! | A queue has no | Use instead |
//! |---|---|
//! | priorities | a queue for each priority |
//! | rate limit | a low concurrency, or a saved entity that hands out permits |
//! | results | a table or a saved entity, which the handler writes |
//! | workflows | a saved entity that [enqueues](crate::entity::SavedContext::enqueue) the next step when a job calls it |
//!
//! # What a queue promises
//!
//! A job is [as safe as a saved entity](crate::entity#what-a-saved-entity-promises). It outlasts a stop of all nodes
//! only with [data directories](crate::storage).
//!
//! - **A job runs at least once**, and not before its time. Jobs have no fixed order.
//! - **The jobs of a dead worker run again as soon as it is found Down.** On a live worker, a job may run for any time,
//!   whatever happens to the node that keeps it.
//! - **A job that kills its process within 90 s causes at most four crashes**, with the default
//!   [attempts](QueueSpec::max_attempts). Then it has failed for good.
//! - **A retry prefers a worker on which the job has not failed**, and waits up to 3 s for one.
//! - **A job that has failed for good stays**, with its error, until you retry or discard it. A crash just before the
//!   handler starts also uses up an [attempt](QueueSpec::max_attempts).
//! - **After [`cancel`](Jobs::cancel) has found a job, no attempt begins**, except as the next table says. One that has
//!   begun is aborted when its node hears of that.
//!
//! # When a job runs twice
//!
//! Use [`JobContext::id`] as an idempotency key.
//!
//! | Fault | What runs again |
//! |---|---|
//! | its node leaves | the attempts that outlast the stop grace, or whose end cannot be saved within it |
//! | its node crashes, or pauses until it is Down | the attempts that had begun; a paused one also goes on later |
//! | the network splits | each due job, on each side, even if the other side cancels it; with `Majority`, only begun attempts |
//! | an evicted member returns, or a disk comes too late after a stop of all nodes | the jobs that it holds, even if they were finished or cancelled meanwhile |
//! | all nodes lose power | the jobs that are [not committed yet](crate::storage#what-is-promised), unless the queue [waits for the disk](QueueSpec::wait_for_disk) |
//! | you [restore](crate::Cluster::restore) a backup | all jobs in the backup; later jobs are removed |
//! | a job passes from an entity to a queue, and one of them is away for 25 s longer than the other | that job, even if it was finished or cancelled |
//! | members change while the node that keeps the job crashes or is Down | a job with a key, even if it was finished or cancelled |
//!
//! # Operate a queue
//!
//! Send these commands to the inspector of a node that has registered the queue. If the inspector allows changes, its
//! page also has buttons to pause, retry and discard. A program uses [`Jobs`].
//!
//! ```sh
//! unisono jobs                         # each queue, with its workers and its numbers of jobs
//! unisono jobs webhooks                # the jobs that have failed for good, with their errors
//! unisono job webhooks ID              # whether it waits, runs or has failed
//! unisono get entity:jobs:webhooks ID  # the whole job
//! unisono retry webhooks ID            # or --all-failed
//! unisono discard webhooks ID          # or --all-failed
//! unisono pause webhooks               # no job begins until `unisono resume webhooks`
//! ```
//!
//! - **Alert** on the metrics `unisono_jobs_failed` and `unisono_jobs_longest_wait_seconds`.
//! - **A pause outlasts a restore**, and a stop of all nodes if its disk is back within `wait_for_disks`.
//! - **Give a worker time to leave.** It begins no further job, gives the running ones the
//!   [stop grace](QueueSpec::stop_grace), and only then moves its roles. An attempt that it aborts does not count.
//! - **To drop a queue**, deploy your program without it, and run `unisono remove-entity-type jobs:webhooks`. Its jobs
//!   stay stored, and run after a rollback.

pub use crate::patterns::{
    CancelOutcome, Enqueued, FailedJob, JobContext, JobOptions, JobState, Jobs, QueueSpec, QueueStatus,
};
