//! One attempt of a worker: it takes a job from its shard owner, runs the handler, and reports the end.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, timeout};

use super::calls::{AttemptEnd, JobAssignment, JobCall, JobReply};
use super::context::{HandlerRequest, JobContext};
use super::deaths::SURVIVAL_TIME;
use super::due_job::{DirectStart, DueJob};
use super::error::WRONG_TYPE_ERROR;
use super::hosted::Worker;
use super::ids::new_number;
use super::members::QueueMembers;
use super::payload::Payload;
use super::record::JobRecord;
use crate::cluster::messaging::{EndpointKind, MessageError, MessageSpan};
use crate::cluster::role::format_error_chain;
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::driver::panic_guard::catch_future_panic;
use crate::engine::Event;
use crate::patterns::entity::saved::{SavedRef, Wakeup};
use crate::time::exponential_backoff;
use crate::util::sync::IgnorePoison as _;
use crate::util::text::elide_middle;
use crate::values::{RowError, decode_key};

/// Maximum length of the stored error of a job. The middle of a longer one is left out.
const MAX_JOB_ERROR_BYTES: usize = 1_024;
/// A shard owner that has not answered within this time holds no permit, and is asked for no further job.
const SLOW_ANSWER: Duration = Duration::from_secs(1);
/// For so long, the job of such a shard owner then waits for a permit. After that it is given back.
const MAX_PERMIT_WAIT: Duration = Duration::from_secs(2);
/// The row of a job may be this much behind the answers of its shard owner, and often is.
const ROW_DELAY: Duration = Duration::from_millis(250);
/// The pause before a worker asks again for a job that it has not understood.
const NOT_UNDERSTOOD_REST: Duration = Duration::from_secs(5);
/// The pause before a call that has failed is made again.
const CALL_RETRY_PAUSE: Duration = Duration::from_millis(100);
/// For so long, a node that leaves tries to report the end of an attempt. That outlasts the failover of a shard owner.
const MAX_REPORT_TIME_IN_LEAVE: Duration = Duration::from_secs(15);

/// Returns the key of the job, and for how long the worker should not ask for it.
pub(super) async fn run_attempt(
    worker: Arc<Worker>,
    mut job: DueJob,
    permit: OwnedSemaphorePermit,
) -> (Arc<[u8]>, Duration) {
    let mut reply = None;
    let start = job.direct_start.take();
    let run = start.as_ref().map_or_else(|| new_number(&worker.cluster.node), |start| start.run);
    if let Some(attempt) = Attempt::new(&worker, &job.key, run) {
        // The future of the handler may panic when it is dropped.
        reply = catch_future_panic(attempt.run(&job, start, permit)).await.ok().flatten();
    }
    let is_row_unchanged = worker.queue.saved.states.with_pending_effects(|pending_effects| {
        pending_effects.contains((WorkKind::Alarm, job.shard), &(job.due, Arc::clone(&job.key)))
    });
    let rest = match reply {
        Some(JobReply::LeftToOthers) => NOT_UNDERSTOOD_REST,
        _ if is_row_unchanged => ROW_DELAY,
        _ => Duration::ZERO,
    };
    (job.key, rest)
}

/// Gives back a job that does not run.
pub(super) async fn release_job(worker: Arc<Worker>, key: Arc<[u8]>, run: u64) -> (Arc<[u8]>, Duration) {
    if let Some(attempt) = Attempt::new(&worker, &key, run) {
        attempt.report(AttemptEnd::Interrupted).await;
    }
    (key, Duration::ZERO)
}

struct Attempt<'a> {
    worker: &'a Worker,
    key: &'a Arc<[u8]>,
    id: String,
    shard_owner: SavedRef<JobRecord>,
    run: u64,
}

impl<'a> Attempt<'a> {
    fn new(worker: &'a Worker, key: &'a Arc<[u8]>, run: u64) -> Option<Self> {
        let id: String = decode_key(key).ok()?;
        let shard_owner = worker.cluster.saved_entity(&worker.queue.saved.name, &id).ok()?;
        Some(Self { worker, key, id, shard_owner, run })
    }

    /// Returns the last reply of the shard owner.
    async fn run(&self, job: &DueJob, start: Option<DirectStart>, permit: OwnedSemaphorePermit) -> Option<JobReply> {
        let Worker { cluster, queue, permits, .. } = self.worker;
        let shard = job.shard;
        let mut permit = Some(permit);
        let reply = match self.take(shard, start, &mut permit).await {
            Ok(reply) => reply,
            Err(error) if error.is_safe_to_retry() => return None,
            // The shard owner may have given it to this worker all the same.
            Err(_) => {
                drop(permit);
                return self.report(AttemptEnd::Interrupted).await;
            }
        };
        let JobReply::Begun { job, attempt, is_rescue, trace_context, former_id } = reply else {
            queue.refused.fetch_add(1, Ordering::Relaxed);
            return Some(reply);
        };
        if permit.is_none() {
            permit = timeout(MAX_PERMIT_WAIT, Arc::clone(permits).acquire_owned()).await.ok().and_then(Result::ok);
        }
        let mut end = AttemptEnd::Interrupted;
        if permit.is_some() && !cluster.node.is_leaving.get() {
            queue.rescued.fetch_add(is_rescue.into(), Ordering::Relaxed);
            let context =
                JobContext { id: former_id.unwrap_or_else(|| self.id.clone()), attempt, cluster: cluster.clone() };
            end = tokio::select! {
                biased;
                end = self.run_in_span(shard, &job, context, trace_context) => end?,
                never = self.report_survival(shard), if is_rescue => match never {},
            };
        }
        drop(permit);
        let is_not_understood = matches!(end, AttemptEnd::NotUnderstood(..));
        let reply = self.report(end).await?;
        if is_not_understood && !matches!(reply, JobReply::LeftToOthers) {
            queue.failed.fetch_add(1, Ordering::Relaxed);
        }
        queue.report_if_given_up(cluster, &reply);
        Some(reply)
    }

    /// Only the worker can say this: the shard owner may have died too, and hears of a leave only after the stop grace.
    async fn report_survival(&self, shard: u32) -> Infallible {
        let Worker { cluster, queue, .. } = self.worker;
        let _ = timeout(SURVIVAL_TIME, cluster.node.is_leaving.subscribe().wait_for(|is_leaving| *is_leaving)).await;
        loop {
            let status = cluster.status();
            let shard_owner = QueueMembers { status: &status, entity: &queue.saved.name }.shard_owner_of(shard);
            if shard_owner.is_some() && Box::pin(self.call(&JobCall::Survived(self.run))).await.is_ok() {
                return std::future::pending().await;
            }
            sleep(SLOW_ANSWER).await;
        }
    }

    /// If the shard owner is slow, the permit is left to other jobs.
    async fn take(
        &self,
        shard: u32,
        start: Option<DirectStart>,
        permit: &mut Option<OwnedSemaphorePermit>,
    ) -> Result<JobReply, MessageError> {
        let Worker { cluster, slow_shards, wakeup, .. } = self.worker;
        let call = JobCall::Take(JobAssignment { run: self.run, worker: cluster.replica() });
        let mut reply = pin!(async {
            if let Some(start) = start
                && timeout(SLOW_ANSWER, start.saved).await == Ok(Ok(()))
            {
                return Ok(start.reply);
            }
            self.call(&call).await
        });
        if let Ok(reply) = timeout(SLOW_ANSWER, &mut reply).await {
            return reply;
        }
        slow_shards.lock().ignore_poison().push(shard);
        *permit = None;
        let reply = reply.await;
        let mut slow_shards = slow_shards.lock().ignore_poison();
        if let Some(place) = slow_shards.iter().position(|slow| *slow == shard) {
            slow_shards.swap_remove(place);
        }
        wakeup.notify();
        reply
    }

    /// `None` if the job was cancelled, or has another attempt.
    async fn run_in_span(
        &self,
        shard: u32,
        job: &Payload,
        context: JobContext,
        trace: Option<Bytes>,
    ) -> Option<AttemptEnd> {
        let endpoint = EndpointKind::Queue.named(self.worker.queue.name());
        let span = trace.map(|context| MessageSpan::process(&context, endpoint)).unwrap_or_default();
        span.set_message_id(&self.id);
        let _listed = RunningJob::list(self);
        let end = tokio::select! {
            biased;
            end = span.instrument(self.run_handler(job, context)) => Some(end),
            () = self.wait_until_interrupted(shard) => Some(AttemptEnd::Interrupted),
            () = self.wait_until_replaced() => None,
        };
        match end {
            Some(AttemptEnd::Succeeded | AttemptEnd::Snoozed(_)) => {}
            Some(AttemptEnd::Failed(..) | AttemptEnd::NotUnderstood(..)) => span.fail("Failed"),
            Some(AttemptEnd::Interrupted) | None => span.fail("Interrupted"),
        }
        end
    }

    async fn run_handler(&self, job: &Payload, context: JobContext) -> AttemptEnd {
        let Worker { queue, handler, .. } = self.worker;
        let attempt = context.attempt;
        let handled = async {
            let error = match handler(job, context) {
                Ok(handled) => handled.await.err(),
                // No other worker would take it.
                Err(why) if queue.spec.is_serial() => return self.ordinary_failure(&job_not_understood(&why), attempt),
                Err(why) => return AttemptEnd::NotUnderstood(job_not_understood(&why), self.next_pause(attempt)),
            };
            let Some(error) = error else {
                queue.succeeded.fetch_add(1, Ordering::Relaxed);
                return AttemptEnd::Succeeded;
            };
            match HandlerRequest::find_in(error.as_ref()) {
                Some(HandlerRequest::Snooze(delay)) => AttemptEnd::Snoozed(*delay),
                Some(HandlerRequest::GiveUp(why)) => self.failure(why, None),
                None => self.ordinary_failure(&format_error_chain(error.as_ref()), attempt),
            }
        };
        match timeout(queue.spec.timeout, catch_future_panic(handled)).await {
            Ok(Ok(end)) => end,
            Ok(Err(panic)) => {
                self.worker.cluster.node.router.failures.note("queue", &queue.spec.name, &panic);
                self.ordinary_failure(&panic, attempt)
            }
            Err(_) => self.ordinary_failure(&format!("the job timed out after {:?}", queue.spec.timeout), attempt),
        }
    }

    /// On a node that leaves, that may be its cause.
    fn ordinary_failure(&self, error: &str, attempt: u32) -> AttemptEnd {
        if self.worker.cluster.node.is_leaving.get() {
            return AttemptEnd::Interrupted;
        }
        self.failure(error, self.next_pause(attempt))
    }

    fn failure(&self, error: &str, pause: Option<Duration>) -> AttemptEnd {
        self.worker.queue.failed.fetch_add(1, Ordering::Relaxed);
        AttemptEnd::Failed(elide_middle(error, MAX_JOB_ERROR_BYTES), pause)
    }

    /// `None` after the last attempt.
    fn next_pause(&self, attempt: u32) -> Option<Duration> {
        let spec = &self.worker.queue.spec;
        let pause = exponential_backoff(spec.first_backoff, spec.max_backoff, attempt as usize);
        // Jobs that failed together do not return together.
        (attempt < spec.max_attempts).then(|| pause - pause / 1_024 * u32::from(self.run.to_le_bytes()[0]))
    }

    /// Returns at the end of the stop grace, or in a minority.
    async fn wait_until_interrupted(&self, shard: u32) {
        let Worker { cluster, queue, .. } = self.worker;
        let is_grace_over = queue.is_grace_over.subscribe();
        let statuses = cluster.node.status_receiver();
        tokio::select! {
            biased;
            _ = is_grace_over.wait_for(|is_over| *is_over) => {}
            _ = statuses.wait_for(|status| QueueMembers { status, entity: &queue.saved.name }.is_cut_off(shard)) => {}
        }
    }

    /// The row only gives the reason to ask. It may be old, or be the late save of a former shard owner.
    async fn wait_until_replaced(&self) {
        let states = &self.worker.queue.saved.states;
        let changed = Arc::new(Wakeup::default());
        let _watch = states.watch_key(Arc::clone(self.key), changed.waker());
        let is_shown =
            || JobRecord::read(states, self.key).and_then(|it| it.running()).is_some_and(|it| it.run == self.run);
        let first_shown = async {
            while !is_shown() {
                changed.wait().await;
            }
        };
        let _ = timeout(ROW_DELAY, first_shown).await;
        loop {
            while is_shown() {
                changed.wait().await;
            }
            match self.call(&JobCall::Confirm(self.run)).await {
                Ok(JobReply::Unchanged) | Err(MessageError::NotUnderstood { .. }) => return,
                _ => _ = timeout(SLOW_ANSWER, changed.wait()).await,
            }
        }
    }

    /// Repeats the call until it has an answer. Without it, the job would run again.
    async fn report(&self, end: AttemptEnd) -> Option<JobReply> {
        let call = JobCall::End(self.run, end);
        let answered = async {
            loop {
                match self.call(&call).await {
                    Ok(reply) => return Some(reply),
                    Err(
                        MessageError::NoSuchRole { .. }
                        | MessageError::NotUnderstood { .. }
                        | MessageError::Refused { .. },
                    ) => return None,
                    Err(_) => sleep(CALL_RETRY_PAUSE).await,
                }
            }
        };
        let given_up = async {
            self.worker.cluster.node.is_leaving.subscribe().wait_for(|is_leaving| *is_leaving).await;
            sleep(MAX_REPORT_TIME_IN_LEAVE).await;
        };
        tokio::select! {
            biased;
            reply = answered => reply,
            () = given_up => None,
        }
    }

    async fn call(&self, call: &JobCall) -> Result<JobReply, MessageError> {
        let Worker { cluster, queue, .. } = self.worker;
        let reply = self.shard_owner.call_idempotent(call).await;
        if let Err(MessageError::Refused { why }) = &reply
            && queue.refusal_reports.is_due()
        {
            cluster.node.emit_event(Event::EntityRetries { entity: queue.saved.name.to_string(), why: why.clone() });
        }
        reply
    }
}

/// Keeps a job in [`Worker::running`].
struct RunningJob<'a>(&'a Attempt<'a>);

impl<'a> RunningJob<'a> {
    fn list(attempt: &'a Attempt<'a>) -> Self {
        attempt.worker.running.lock().ignore_poison().insert(attempt.run, attempt.id.clone());
        Self(attempt)
    }
}

impl Drop for RunningJob<'_> {
    fn drop(&mut self) {
        self.0.worker.running.lock().ignore_poison().remove(&self.0.run);
    }
}

fn job_not_understood(why: &RowError) -> String {
    let text = match why {
        RowError::Decode { why, .. } => format!("{WRONG_TYPE_ERROR}: {why}"),
        other => other.to_string(),
    };
    elide_middle(&text, MAX_JOB_ERROR_BYTES)
}
