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
use super::members::QueueMembers;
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
use crate::values::codec::message::MessageEncoding::Names;
use crate::values::encode_key_for_layout;
use crate::values::entity_state::pending_effects::OutboxEntry;
use crate::values::entity_state::saved::SAVED_LAYOUT;

/// How many failed jobs are retried or discarded at once.
const MAX_CONCURRENT_CHANGES: usize = 64;

/// A handle to a [job queue](crate::job); from [`Cluster::jobs`]. It does not keep the node alive.
///
/// Its asynchronous methods are calls to saved entities: each call has a timeout of 5 s, and is cancel safe.
#[non_exhaustive]
pub struct Jobs<J> {
    cluster: Cluster,
    queue: String,
    entity: String,
    job: PhantomData<fn() -> J>,
}

/// A job that is safe in its queue.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Enqueued {
    /// Its id.
    pub id: String,
    /// Whether the queue had a job with this [key](JobOptions::key) already. That one stays as it is.
    pub is_duplicate: bool,
}

/// What [`Jobs::cancel`] has found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum CancelOutcome {
    /// The queue has no such job. It may have finished, or still be in the outbox of an entity and run later.
    NotFound,
    /// The job waited, or had failed for good.
    Removed,
    /// An attempt had begun, and is aborted when its node hears of this. It may do any part of its work.
    Aborted,
}

impl Cluster {
    /// The [job queue](crate::job) with this name. This node need not have registered it.
    ///
    /// # Errors
    ///
    /// [`JobError::Name`].
    #[doc(alias("queue", "background_job"))]
    pub fn jobs<J: Serialize + DeserializeOwned>(&self, queue: &str) -> Result<Jobs<J>, JobError> {
        let entity = checked_entity_type(queue)?;
        Ok(Jobs { cluster: self.clone_non_owning(), queue: queue.to_owned(), entity, job: PhantomData })
    }
}

impl<J: Serialize + DeserializeOwned> Jobs<J> {
    /// Adds a job that is due at once. It is safe when this returns.
    ///
    /// # Errors
    ///
    /// [`JobError`]. To try again after a timeout without a second job, give it a [key](JobOptions::key).
    /// Under [overload](crate::error#overload), a call first waits up to 5 s for its turn, or fails with
    /// [`MessageError::Full`].
    pub fn enqueue(&self, job: &J) -> impl Future<Output = Result<Enqueued, JobError>> + use<'_, J> {
        self.enqueue_with(job, JobOptions::new())
    }

    /// [`enqueue`](Self::enqueue) with a key, a delay or a time.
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

    /// Removes a job in any state. If the queue had it, no further attempt begins.
    ///
    /// # Errors
    ///
    /// [`JobError::Message`].
    #[doc(alias = "discard")]
    pub async fn cancel(&self, id: &str) -> Result<CancelOutcome, JobError> {
        Ok(match self.call(id, JobCall::Cancel).await? {
            JobReply::Done => CancelOutcome::Removed,
            JobReply::Aborted => CancelOutcome::Aborted,
            _ => CancelOutcome::NotFound,
        })
    }

    /// Gives a job that has failed for good all its attempts again. Returns whether there was such a job.
    ///
    /// # Errors
    ///
    /// [`JobError::Message`].
    pub async fn retry(&self, id: &str) -> Result<bool, JobError> {
        Ok(matches!(self.call(id, JobCall::Retry).await?, JobReply::Done))
    }

    /// [Retries](Self::retry) all jobs that have failed for good, as far as this node knows. Returns their number.
    ///
    /// # Errors
    ///
    /// [`JobError`]. Some of the jobs may have been retried.
    pub async fn retry_failed(&self) -> Result<usize, JobError> {
        call_failed_jobs(&self.cluster, &self.entity, || JobCall::Retry).await
    }

    /// As [`retry_failed`](Self::retry_failed), but removes the jobs.
    pub async fn discard_failed(&self) -> Result<usize, JobError> {
        let call: fn() -> JobCall =
            if self.has_released_shard_owner() { || JobCall::Cancel } else { || JobCall::Discard };
        call_failed_jobs(&self.cluster, &self.entity, call).await
    }

    /// Asks the node that keeps a job for its state.
    ///
    /// # Errors
    ///
    /// [`JobError`].
    pub async fn state(&self, id: &str) -> Result<JobState, JobError> {
        if self.has_released_shard_owner() {
            return Ok(JobTable::open(&self.cluster, &self.entity)?.state(id));
        }
        let shard_owner = self.cluster.saved_entity::<JobRecord>(&self.entity, id)?;
        Ok(match shard_owner.call_idempotent(&JobCall::ReadState).await? {
            JobReply::State(state) => state,
            _ => JobState::Unknown,
        })
    }

    /// Lets no worker begin a job until [`resume`](Self::resume). Jobs that run go on, and new ones are taken in.
    ///
    /// This writes a row, which reaches the workers like any other. It is durable if the jobs are.
    ///
    /// # Errors
    ///
    /// [`JobError`].
    pub fn pause(&self) -> Result<(), JobError> {
        if self.has_released_shard_owner() {
            return Err(JobError::CannotPause { queue: self.queue.clone() });
        }
        Ok(PausedQueues::open(&self.cluster, false)?.set(&self.queue, true)?)
    }

    /// Ends a [`pause`](Self::pause).
    ///
    /// # Errors
    ///
    /// [`JobError`].
    pub fn resume(&self) -> Result<(), JobError> {
        Ok(PausedQueues::open(&self.cluster, false)?.set(&self.queue, false)?)
    }

    /// The numbers of jobs in the cluster, as far as this node knows.
    ///
    /// # Errors
    ///
    /// [`JobError::Table`].
    pub fn status(&self) -> Result<QueueStatus, JobError> {
        Ok(JobTable::open(&self.cluster, &self.entity)?.status())
    }

    /// Up to `most` of the jobs that have failed for good, oldest first, as far as this node knows.
    ///
    /// # Errors
    ///
    /// [`JobError::Table`].
    pub fn failed(&self, most: usize) -> Result<Vec<FailedJob<J>>, JobError> {
        Ok(JobTable::open(&self.cluster, &self.entity)?.failed_jobs(most, Payload::decode))
    }

    #[cfg(feature = "inspector")]
    pub(crate) fn failed_as_json(&self, most: usize) -> Result<Vec<FailedJob<serde_json::Value>>, JobError> {
        Ok(JobTable::open(&self.cluster, &self.entity)?.failed_jobs(most, Payload::to_json))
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

    fn has_released_shard_owner(&self) -> bool {
        QueueMembers { status: &self.cluster.status(), entity: &self.entity }.has_released_shard_owner()
    }

    async fn call(&self, id: &str, call: JobCall) -> Result<JobReply, MessageError> {
        self.cluster.saved_entity::<JobRecord>(&self.entity, id)?.call(call).await
    }
}

impl<E: SavedEntity> SavedContext<E> {
    /// Enqueues a [job](crate::job) as a part of this save: both happen, or neither. Returns the id of the job.
    ///
    /// The job is stored with the state, and counts against its size, until its queue has taken it. While that queue is
    /// full or missing, the entity tries again, and [reports](crate::Event::EntityRetries) it.
    ///
    /// # Errors
    ///
    /// [`JobError`] if the name of the queue or the job is not valid.
    #[doc(alias = "outbox")]
    pub fn enqueue<J: Serialize + DeserializeOwned>(&mut self, queue: &str, job: &J) -> Result<String, JobError> {
        self.enqueue_with(queue, job, JobOptions::new())
    }

    /// [`enqueue`](Self::enqueue) with a key, a delay or a time. The delay begins when the queue takes the job.
    pub fn enqueue_with<J: Serialize + DeserializeOwned>(
        &mut self,
        queue: &str,
        job: &J,
        options: JobOptions,
    ) -> Result<String, JobError> {
        let entity = checked_entity_type(queue)?;
        let span = MessageSpan::send(|| EndpointKind::Queue.named(queue));
        let (id, new) = span.finish(new_job(self.cluster(), &entity, job, options, &span))?;
        let call = Names.encode_unmarked(&JobCall::Post(new), ValueUsage::Message);
        let call = call.map_err(|why| MessageError::NotUnderstood { why })?.into_vec().into();
        let entry = OutboxEntry { id: new_number(&self.cluster().node), entity, key: id.clone(), call };
        self.changes.outbox.push(entry);
        Ok(id)
    }
}

/// Returns the number of jobs that the call has changed.
async fn call_failed_jobs(cluster: &Cluster, entity: &str, call: fn() -> JobCall) -> Result<usize, JobError> {
    let table = JobTable::open(cluster, entity)?;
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
    let new = NewJob { job: Payload::encode(job)?, start, has_key: key.is_some(), trace_context };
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
