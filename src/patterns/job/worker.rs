//! The worker of a job that is due: it saves the beginning of an attempt, runs the handler, and saves the result.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::context::JobContext;
use super::hosted::{HostedQueue, HostedQueues};
use super::ids::new_number;
use super::payload::Payload;
use super::record::{AttemptEnd, JobCall, JobRecord, JobReply};
use super::spec::{QueueSpec, entity_type_of};
use crate::cluster::messaging::{EndpointKind, MessageSpan};
use crate::cluster::role::{RoleContext, RoleResult, format_error_chain};
use crate::driver::panic_guard::catch_future_panic;
use crate::engine::Event;
use crate::patterns::entity::saved::{DueKey, KeyWork, LAST_SAVE_TIMEOUT};
use crate::sync::IgnorePoison as _;
use crate::text::elide_middle;
use crate::time::exponential_backoff;
use crate::typed::RowError;

/// The part of a stop grace that is kept for saving that an attempt was interrupted.
const TIME_TO_SAVE_END: Duration = LAST_SAVE_TIMEOUT.saturating_add(Duration::from_millis(500));
const MAX_JOB_ERROR_BYTES: usize = 1_024;

/// Decodes a job, and calls the handler of the application.
type JobHandler =
    dyn Fn(&Payload, JobContext) -> Result<Pin<Box<dyn Future<Output = RoleResult> + Send>>, RowError> + Send + Sync;

/// The work of the shards of a queue on the keys whose alarm is due.
pub(crate) fn job_worker<J, F, R>(spec: &QueueSpec, handler: F) -> Arc<KeyWork>
where
    J: DeserializeOwned,
    F: Fn(J, JobContext) -> R + Send + Sync + 'static,
    R: Future<Output = RoleResult> + Send + 'static,
{
    let handler: Arc<JobHandler> = Arc::new(move |job, context| Ok(Box::pin(handler(job.decode()?, context))));
    let entity = entity_type_of(&spec.name);
    Arc::new(move |due| {
        let queue = HostedQueues::of(&due.context().cluster().node).get(&entity);
        let handler = Arc::clone(&handler);
        Box::pin(async move {
            if let Some(queue) = queue {
                Attempt::new(&queue, due).run(&*handler).await;
            }
        })
    })
}

struct Attempt<'a> {
    queue: &'a HostedQueue,
    due: DueKey,
    number: u64,
    abort: Arc<Notify>,
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        self.queue.aborts.lock().ignore_poison().remove(&self.number);
    }
}

impl<'a> Attempt<'a> {
    fn new(queue: &'a HostedQueue, due: DueKey) -> Self {
        let number = new_number(&due.context().cluster().node);
        let abort = Arc::new(Notify::new());
        queue.aborts.lock().ignore_poison().insert(number, Arc::clone(&abort));
        Self { queue, due, number, abort }
    }

    async fn run(mut self, handler: &JobHandler) {
        let Ok(id) = self.due.key.decode::<String>() else { return };
        let mut reply = self.due.call::<JobRecord>(JobCall::Begin(self.number)).await;
        if let Some(JobReply::Begun { job, attempt, is_rescue, trace_context }) = reply {
            self.queue.rescued.fetch_add(is_rescue.into(), Ordering::Relaxed);
            let endpoint = EndpointKind::Queue.named(&self.queue.spec.name);
            let span = trace_context.map(|context| MessageSpan::process(&context, endpoint)).unwrap_or_default();
            span.set_message_id(&id);
            let context = JobContext { id, attempt, shard: self.due.context().clone() };
            let end = span.instrument(self.run_handler(handler, &job, context)).await;
            match end {
                AttemptEnd::Succeeded => {}
                AttemptEnd::Interrupted => span.fail("Interrupted"),
                AttemptEnd::Failed(..) => span.fail("Failed"),
            }
            drop(span);
            self.due.permit = None;
            reply = self.due.call::<JobRecord>(JobCall::End(self.number, end)).await;
        }
        if let Some(JobReply::GaveUp(why)) = reply
            && self.queue.failure_reports.is_due()
        {
            self.due.context().cluster().node.emit_event(Event::JobFailed { queue: self.queue.spec.name.clone(), why });
        }
    }

    async fn run_handler(&self, handler: &JobHandler, job: &Payload, context: JobContext) -> AttemptEnd {
        let shard = self.due.context();
        if shard.is_stopped() {
            return AttemptEnd::Interrupted;
        }
        let spec = &self.queue.spec;
        let attempt = context.attempt;
        let handled = async {
            let handled = handler(job, context).map_err(|why| job_not_understood(&why))?;
            handled.await.map_err(|error| format_error_chain(error.as_ref()))
        };
        let outcome = tokio::select! {
            biased;
            () = self.abort.notified() => return AttemptEnd::Interrupted,
            outcome = timeout(spec.timeout, catch_future_panic(handled)) => outcome,
            () = end_of_stop_grace(shard) => return AttemptEnd::Interrupted,
        };
        let error = match outcome {
            Ok(Ok(Ok(()))) => {
                self.queue.succeeded.fetch_add(1, Ordering::Relaxed);
                return AttemptEnd::Succeeded;
            }
            _ if shard.is_stopped() => return AttemptEnd::Interrupted,
            Ok(Ok(Err(error)) | Err(error)) => error,
            Err(_) => format!("it did not finish within {:?}", spec.timeout),
        };
        self.queue.failed.fetch_add(1, Ordering::Relaxed);
        let pause = exponential_backoff(spec.first_backoff, spec.max_backoff, attempt as usize);
        // Jobs that failed together do not return together.
        let pause = pause - pause / 1_024 * u32::from(self.number.to_le_bytes()[0]);
        AttemptEnd::Failed(elide_middle(&error, MAX_JOB_ERROR_BYTES), (attempt < spec.max_attempts).then_some(pause))
    }
}

async fn end_of_stop_grace(shard: &RoleContext) {
    shard.stopped().await;
    let grace = shard.stop_grace();
    sleep(grace.saturating_sub(TIME_TO_SAVE_END).max(grace / 2)).await;
}

fn job_not_understood(why: &RowError) -> String {
    match why {
        RowError::Decode { why, .. } => format!("the job is not of the handler's type: {why}"),
        other => other.to_string(),
    }
}
