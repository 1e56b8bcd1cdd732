//! [`Jobs`]: enqueues, cancels and retries the jobs of a queue, from any node or as a part of a save.

use std::fmt;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use super::admission::EnqueueLimits;
use super::calls::{JobCall, JobReply, NewJob};
use super::error::JobError;
use super::ids::{new_job_id, new_number};
use super::options::JobOptions;
use super::pause::PausedQueues;
use super::payload::Payload;
use super::record::JobRecord;
use super::spec::{entity_type_of, is_valid_queue_name};
use super::state::JobState;
use super::status::{FailedJob, JobTable, QueueStatus};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{EndpointKind, MessageError, MessageSpan};
use crate::patterns::entity::saved::{SavedContext, SavedEntity};
use crate::values::ValueUsage;
use crate::values::codec::message_encoder::MessageEncoder;
use crate::values::encode_key_for_layout;
use crate::values::entity_state::pending_effects::OutboxEntry;
use crate::values::entity_state::saved::SAVED_LAYOUT;

/// How many failed jobs are retried or discarded at once.
const MAX_CONCURRENT_CHANGES: usize = 64;

/// A handle for enqueueing and managing the jobs of a [job queue](crate::job). Created by [`Cluster::jobs`].
///
/// The async methods are implemented as calls to saved entities, and each call times out after 5 s. The handle does not
/// keep the node alive.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::job::{JobContext, QueueSpec};
///
/// let (outbox, mut sent) = tokio::sync::mpsc::unbounded_channel();
/// let send_mail = move |address: String, _: JobContext| {
///     let outbox = outbox.clone();
///     async move {
///         outbox.send(address)?;
///         Ok(())
///     }
/// };
/// let cluster = builder.job_queue(QueueSpec::new("mail"), send_mail).start().await?;
///
/// let jobs = cluster.jobs::<String>("mail")?;
/// jobs.enqueue(&"ada@example.org".to_owned()).await?;
/// assert_eq!(sent.recv().await.as_deref(), Some("ada@example.org"));
/// # Ok(()) }).unwrap();
/// ```
#[non_exhaustive]
pub struct Jobs<J> {
    cluster: Cluster,
    queue: String,
    entity: String,
    job: PhantomData<fn() -> J>,
}

/// The result of [`Jobs::enqueue`]: the job is in its queue, and safely replicated.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Enqueued {
    /// The job's id.
    pub id: String,
    /// Whether the queue already had a job with the same [key](JobOptions::key). If so, the existing job is unchanged.
    pub is_duplicate: bool,
}

/// The result of [`Jobs::cancel`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum CancelOutcome {
    /// The queue has no such job. The job may have finished, or a saved entity may have enqueued it and not yet
    /// delivered it, so that it runs later.
    NotFound,
    /// The job was waiting or dead-lettered, and has been removed.
    Removed,
    /// The job was running. The attempt is aborted when its worker learns of the cancellation, and may complete any
    /// part of its work before that.
    Aborted,
}

/// # Job queues
impl Cluster {
    /// Returns a handle to the [job queue](crate::job) with the given name. This node need not have registered the
    /// queue.
    ///
    /// `J` is the payload type. [`Jobs`] has an example.
    ///
    /// # Errors
    ///
    /// Returns [`JobError::Name`] unless the name has 1 to 95 bytes and contains neither `|` nor `/`.
    #[doc(alias("queue", "background_job"))]
    pub fn jobs<J: Serialize + DeserializeOwned>(&self, queue: &str) -> Result<Jobs<J>, JobError> {
        let entity = checked_entity_type(queue)?;
        Ok(Jobs { cluster: self.clone_non_owning(), queue: queue.to_owned(), entity, job: PhantomData })
    }
}

impl<J: Serialize + DeserializeOwned> Jobs<J> {
    /// Enqueues a job that is due immediately. Returns once the job is safely replicated.
    ///
    /// # Errors
    ///
    /// Returns a [`JobError`] if the job is invalid, the queue is full, or the call to the job's shard owner fails. To
    /// retry after a timeout without creating a duplicate, give the job a [key](JobOptions::key).
    ///
    /// Under [overload](crate::error#overload), once calls keep timing out, this node limits how many are in flight to
    /// the queue. A call then waits up to 5 s for its turn, or fails with [`MessageError::Full`]; its timeout starts
    /// when it is sent. If callers use `tokio::time::timeout`, waiting calls are sent newest first. The limit is lifted
    /// when no call has hit it for 10 s.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the job is enqueued once or not at all.
    pub fn enqueue(&self, job: &J) -> impl Future<Output = Result<Enqueued, JobError>> + use<'_, J> {
        self.enqueue_with(job, JobOptions::new())
    }

    /// Enqueues a job like [`enqueue`](Self::enqueue), with a unique key, a delay or a start time. [`JobOptions`] has
    /// an example.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`enqueue`](Self::enqueue), and [`JobError::Encoding`] if the key is too long.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the job is enqueued once or not at all.
    pub fn enqueue_with(
        &self,
        job: &J,
        options: JobOptions,
    ) -> impl Future<Output = Result<Enqueued, JobError>> + use<'_, J> {
        // Outside the future, which would otherwise need `J: Sync`.
        let span = MessageSpan::send(|| EndpointKind::Queue.named(&self.queue));
        let new = new_job(&self.cluster, &self.entity, job, options, &span);
        let enqueued = async move {
            let (id, new) = new?;
            let admission = self.cluster.node.extensions.get_or_default::<EnqueueLimits>();
            let note_overload = || self.cluster.node.router.overloads.note(&self.entity);
            let Some(ticket) = admission.admit(&self.queue, note_overload).await else {
                return Err(MessageError::Full { to: format!("the queue {:?}", self.queue) }.into());
            };
            let reply = self.call(&id, JobCall::Enqueue(new)).await;
            ticket.finish(reply.as_ref().err());
            match reply? {
                JobReply::Full { capacity } => Err(JobError::Full {
                    queue: self.queue.clone(),
                    capacity: capacity.try_into().unwrap_or(usize::MAX),
                }),
                reply => Ok(Enqueued { id, is_duplicate: matches!(reply, JobReply::Unchanged) }),
            }
        };
        async move { span.finish(span.instrument(enqueued).await) }
    }

    /// Cancels and removes a job in any state. If the queue had the job, no further attempt starts.
    ///
    /// # Errors
    ///
    /// Returns [`JobError::Message`] if the call to the job's shard owner fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the job may or may not be cancelled.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # let cluster = builder.job_queue_without_handler(unisono::job::QueueSpec::new("mail")).start().await?;
    /// use unisono::job::{CancelOutcome, JobState};
    ///
    /// let jobs = cluster.jobs::<String>("mail")?; // no worker is running
    /// let id = jobs.enqueue(&"ada@example.org".to_owned()).await?.id;
    /// assert!(matches!(jobs.state(&id).await?, JobState::Waiting { .. }));
    ///
    /// assert_eq!(jobs.cancel(&id).await?, CancelOutcome::Removed);
    /// assert_eq!(jobs.state(&id).await?, JobState::Unknown);
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "discard")]
    pub async fn cancel(&self, id: &str) -> Result<CancelOutcome, JobError> {
        Ok(match self.call(id, JobCall::Cancel).await? {
            JobReply::Done => CancelOutcome::Removed,
            JobReply::Aborted => CancelOutcome::Aborted,
            _ => CancelOutcome::NotFound,
        })
    }

    /// Requeues a dead-lettered job, and resets its attempt count. Returns whether there was such a job.
    ///
    /// # Errors
    ///
    /// Returns [`JobError::Message`] if the call to the job's shard owner fails.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the job is requeued once or not at all.
    pub async fn retry(&self, id: &str) -> Result<bool, JobError> {
        Ok(matches!(self.call(id, JobCall::Retry).await?, JobReply::Done))
    }

    /// [Retries](Self::retry) all dead-lettered jobs in the local replica. Returns the number of retried jobs.
    ///
    /// # Errors
    ///
    /// Returns a [`JobError`] if the queue's table cannot be opened, or a call to a shard owner fails. Some jobs may
    /// already have been retried.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, only some of the jobs may be retried.
    pub async fn retry_failed(&self) -> Result<usize, JobError> {
        call_failed_jobs(&self.cluster, &self.entity, || JobCall::Retry).await
    }

    /// Removes all dead-lettered jobs that the local replica lists. Returns the number of removed jobs.
    ///
    /// # Errors
    ///
    /// Returns a [`JobError`] if the queue's table cannot be opened, or a call to a shard owner fails. Some jobs may
    /// already have been removed.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, only some of the jobs may be removed.
    pub async fn discard_failed(&self) -> Result<usize, JobError> {
        call_failed_jobs(&self.cluster, &self.entity, || JobCall::Discard).await
    }

    /// Returns a job's current state, by asking the node that manages the job (its shard owner).
    ///
    /// # Errors
    ///
    /// Returns a [`JobError`] if the call to the shard owner fails, or the queue's table cannot be opened.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it does not change the job.
    pub async fn state(&self, id: &str) -> Result<JobState, JobError> {
        let shard_owner = self.cluster.saved_entity::<JobRecord>(&self.entity, id)?;
        Ok(match shard_owner.call_idempotent(&JobCall::ReadState).await? {
            JobReply::State(state) => state,
            _ => JobState::Unknown,
        })
    }

    /// Pauses the queue: no worker starts a job until [`resume`](Self::resume). Running jobs continue, and new jobs can
    /// still be enqueued.
    ///
    /// The pause is a table write, which replicates to the workers asynchronously. It is durable if the jobs are.
    ///
    /// # Errors
    ///
    /// Returns [`JobError::Table`] or [`JobError::Write`] if the pause cannot be written.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # let send_mail = |_: String, _: unisono::job::JobContext| async { Ok(()) };
    /// # let cluster = builder.job_queue(unisono::job::QueueSpec::new("mail"), send_mail).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let jobs = cluster.jobs::<String>("mail")?;
    /// jobs.pause()?;
    /// assert!(jobs.status()?.is_paused);
    ///
    /// jobs.resume()?;
    /// assert!(!jobs.status()?.is_paused);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn pause(&self) -> Result<(), JobError> {
        Ok(PausedQueues::open(&self.cluster, false)?.set(&self.queue, true)?)
    }

    /// Resumes a [paused](Self::pause) queue.
    ///
    /// # Errors
    ///
    /// Returns [`JobError::Table`] or [`JobError::Write`] if the change cannot be written.
    pub fn resume(&self) -> Result<(), JobError> {
        Ok(PausedQueues::open(&self.cluster, false)?.set(&self.queue, false)?)
    }

    /// Returns the queue's cluster-wide job counts, read from the local replica.
    ///
    /// # Errors
    ///
    /// Returns [`JobError::Table`] if the queue's table cannot be opened, or this node has not synced yet.
    pub fn status(&self) -> Result<QueueStatus, JobError> {
        Ok(synced_jobs(&self.cluster, &self.entity)?.status())
    }

    /// Returns up to `most` dead-lettered jobs, oldest first, read from the local replica.
    ///
    /// # Errors
    ///
    /// Returns [`JobError::Table`] if the queue's table cannot be opened, or this node has not synced yet.
    pub fn failed(&self, most: usize) -> Result<Vec<FailedJob<J>>, JobError> {
        Ok(synced_jobs(&self.cluster, &self.entity)?.failed_jobs(most, Payload::decode))
    }

    #[cfg(feature = "inspector")]
    pub(crate) fn failed_as_json(&self, most: usize) -> Result<Vec<FailedJob<serde_json::Value>>, JobError> {
        Ok(synced_jobs(&self.cluster, &self.entity)?.failed_jobs(most, Payload::to_json))
    }

    #[cfg(feature = "inspector")]
    pub(crate) fn is_declared(&self) -> bool {
        self.cluster.status().shard_count(&self.entity).is_some()
    }

    /// Whether this node knows a job with this id.
    #[cfg(feature = "inspector")]
    pub(crate) fn contains(&self, id: &str) -> bool {
        JobTable::open(&self.cluster, &self.entity).is_ok_and(|table| table.state(id) != JobState::Unknown)
    }

    async fn call(&self, id: &str, call: JobCall) -> Result<JobReply, MessageError> {
        self.cluster.saved_entity::<JobRecord>(&self.entity, id)?.call(call).await
    }
}

impl<E: SavedEntity> SavedContext<E> {
    /// Enqueues a [job](crate::job) atomically with the entity's state change (a transactional outbox). Returns the
    /// job's id.
    ///
    /// Until the queue accepts the job, the job is stored with the state and counts towards the state's size limit.
    /// While the queue is full or does not exist, the entity retries the delivery and
    /// [reports](crate::Event::EntityRetries) the failure.
    ///
    /// # Errors
    ///
    /// Returns a [`JobError`] if the queue name is invalid, or the job is too large or fails to serialize.
    #[doc(alias = "outbox")]
    pub fn enqueue<J: Serialize + DeserializeOwned>(&mut self, queue: &str, job: &J) -> Result<String, JobError> {
        self.enqueue_with(queue, job, JobOptions::new())
    }

    /// Enqueues a job like [`enqueue`](Self::enqueue), with a unique key, a delay or a start time. The delay starts
    /// when the queue accepts the job.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`enqueue`](Self::enqueue), and [`JobError::Encoding`] if the key is too long.
    pub fn enqueue_with<J: Serialize + DeserializeOwned>(
        &mut self,
        queue: &str,
        job: &J,
        options: JobOptions,
    ) -> Result<String, JobError> {
        let entity = checked_entity_type(queue)?;
        let span = MessageSpan::send(|| EndpointKind::Queue.named(queue));
        let (id, new) = span.finish(new_job(self.cluster(), &entity, job, options, &span))?;
        let call = MessageEncoder::encode_unmarked(&JobCall::Post(new), ValueUsage::Message);
        let call = call.map_err(|why| MessageError::NotUnderstood { why })?.into();
        let entry = OutboxEntry { id: new_number(&self.cluster().node), entity, key: id.clone(), call };
        self.changes.outbox.push(entry);
        Ok(id)
    }
}

/// Returns the number of jobs that the call has changed.
async fn call_failed_jobs(cluster: &Cluster, entity: &str, call: fn() -> JobCall) -> Result<usize, JobError> {
    let table = synced_jobs(cluster, entity)?;
    let mut ids = table.failed_ids().into_iter();
    let mut calls = JoinSet::new();
    let mut changed = 0;
    loop {
        while calls.len() < MAX_CONCURRENT_CHANGES
            && let Some(id) = ids.next()
        {
            // It may have been retried meanwhile.
            if matches!(table.state(&id), JobState::Failed { .. }) {
                let shard_owner = cluster.saved_entity::<JobRecord>(entity, &id)?;
                calls.spawn(cluster.node.spawner.attach(async move { shard_owner.call(call()).await }));
            }
        }
        let Some(Ok(reply)) = calls.join_next().await else { return Ok(changed) };
        changed += usize::from(!matches!(reply?, JobReply::Unchanged));
    }
}

fn synced_jobs<'a>(cluster: &'a Cluster, entity: &'a str) -> Result<JobTable<'a>, JobError> {
    cluster.node.context.check_synced()?;
    Ok(JobTable::open(cluster, entity)?)
}

fn checked_entity_type(queue: &str) -> Result<String, JobError> {
    if !is_valid_queue_name(queue) {
        return Err(JobError::Name { queue: queue.to_owned() });
    }
    Ok(entity_type_of(queue))
}

/// The id of a job, and its content.
fn new_job<J: Serialize + DeserializeOwned>(
    cluster: &Cluster,
    entity: &str,
    job: &J,
    options: JobOptions,
    span: &MessageSpan,
) -> Result<(String, NewJob), JobError> {
    let JobOptions { key, start } = options;
    let trace_context = span.context().cloned();
    let job = Payload::encode(job)?;
    let new = NewJob { job, start, has_key: key.is_some(), trace_context };
    let id = key.unwrap_or_else(|| new_job_id(&cluster.node, entity));
    encode_key_for_layout(&id, Some(SAVED_LAYOUT))?;
    span.set_message_id(&id);
    Ok((id, new))
}

impl<J> Clone for Jobs<J> {
    fn clone(&self) -> Self {
        Self { cluster: self.cluster.clone(), queue: self.queue.clone(), entity: self.entity.clone(), job: PhantomData }
    }
}

impl<J> fmt::Debug for Jobs<J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Jobs").field("queue", &self.queue).finish_non_exhaustive()
    }
}
