//! The routes that list, retry and discard the jobs of a queue, and pause it.

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};

use super::state::{InspectorApiError, InspectorState, InspectorStateExtractor};
use crate::patterns::job::{CancelOutcome, FailedJob, JobState, Jobs};
use crate::util::text::with_json_escapes;

/// The default and the maximum of the parameter `limit`.
const DEFAULT_JOB_LIMIT: usize = 100;
const MAX_JOB_LIMIT: usize = 1_000;

#[derive(Deserialize)]
pub(super) struct JobParameters {
    queue: Option<String>,
    id: Option<String>,
    limit: Option<usize>,
}

type JobQuery = Result<Query<JobParameters>, QueryRejection>;
type JobResult<T = Json<Value>> = Result<T, InspectorApiError>;

impl JobParameters {
    fn queue(&self, shared: &InspectorState) -> JobResult<Jobs<()>> {
        let queue = self.queue.as_deref().ok_or_else(|| InspectorApiError::missing_parameter("queue"))?;
        let jobs = shared.cluster.jobs(queue).map_err(InspectorApiError::bad_request)?;
        if !jobs.is_declared() {
            return Err(InspectorApiError(StatusCode::NOT_FOUND, format!("the cluster has no queue {queue:?}")));
        }
        Ok(jobs)
    }

    /// Call this before the change: a request that fails or is abandoned may still change jobs.
    fn log_request(&self, shared: &InspectorState, what: &str, id: Option<&str>) {
        let queue = self.queue.as_deref().unwrap_or_default();
        shared.log_request(&format!("{what} the queue {queue:?}"), id.map(|id| ("id", id)));
    }

    /// Lists show an unusual id as JSON. That is taken too, unless a job has this very text as its id.
    fn id(&self, queue: &Jobs<()>) -> JobResult<String> {
        let text = self.id.as_deref().ok_or_else(|| InspectorApiError::missing_parameter("id"))?;
        let Ok(unquoted) = serde_json::from_str::<String>(&with_json_escapes(text)) else { return Ok(text.to_owned()) };
        if queue.contains(text) && queue.contains(&unquoted) {
            let why = format!(
                "the job id is ambiguous; pass {} for the id that contains quotes, or omit the quotes for the other \
                 job",
                json!(text)
            );
            return Err(InspectorApiError::bad_request(why));
        }
        Ok(if queue.contains(text) { text.to_owned() } else { unquoted })
    }
}

pub(super) async fn get_failed_jobs(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    shared.check_shows_rows()?;
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    let limit = parameters.limit.unwrap_or(DEFAULT_JOB_LIMIT).min(MAX_JOB_LIMIT);
    let failed = parameters.queue(&shared)?.failed_as_json(limit).map_err(InspectorApiError::bad_request)?;
    Ok(Json(failed.into_iter().map(failed_job_json).collect()))
}

fn failed_job_json(FailedJob { id, job, attempts, error, failed_at }: FailedJob<Value>) -> Value {
    json!({ "id": id, "job": job.ok(), "attempts": attempts, "error": error, "at_ms": failed_at })
}

pub(super) async fn post_retry_job(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    let queue = parameters.queue(&shared)?;
    let id = parameters.id(&queue)?;
    parameters.log_request(&shared, "retry a job of", Some(&id));
    if !queue.retry(&id).await.map_err(InspectorApiError::unavailable)? {
        return Err(InspectorApiError(StatusCode::NOT_FOUND, format!("the queue has no failed job {id:?}")));
    }
    Ok(Json(json!({ "text": format!("the job {id:?} is scheduled for retry") })))
}

pub(super) async fn post_discard_job(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    let queue = parameters.queue(&shared)?;
    let id = parameters.id(&queue)?;
    parameters.log_request(&shared, "discard a job of", Some(&id));
    let text = match queue.cancel(&id).await.map_err(InspectorApiError::unavailable)? {
        CancelOutcome::Removed => format!("the job {id:?} was discarded"),
        CancelOutcome::Aborted => format!("the job {id:?} was running and has been aborted and discarded"),
        CancelOutcome::NotFound => {
            return Err(InspectorApiError(StatusCode::NOT_FOUND, format!("the queue has no job {id:?}")));
        }
    };
    Ok(Json(json!({ "text": text })))
}

pub(super) async fn get_job(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    shared.check_shows_rows()?;
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    let queue = parameters.queue(&shared)?;
    Ok(Json(match queue.state(&parameters.id(&queue)?).await.map_err(InspectorApiError::unavailable)? {
        JobState::Waiting { due, attempts } => json!({ "state": "waiting", "at_ms": due, "attempts": attempts }),
        JobState::Running { node, attempt } => json!({ "state": "running", "node": node, "attempts": attempt }),
        JobState::Failed { error, attempts } => json!({ "state": "failed", "error": error, "attempts": attempts }),
        JobState::Unknown => json!({ "state": "unknown" }),
    }))
}

pub(super) async fn post_retry_failed_jobs(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    let queue = parameters.queue(&shared)?;
    parameters.log_request(&shared, "retry all dead-lettered jobs of", None);
    let jobs = queue.retry_failed().await.map_err(InspectorApiError::unavailable)?;
    Ok(Json(json!({ "text": format!("failed jobs scheduled for retry: {jobs}"), "jobs": jobs })))
}

pub(super) async fn post_discard_failed_jobs(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    let queue = parameters.queue(&shared)?;
    parameters.log_request(&shared, "discard all dead-lettered jobs of", None);
    let jobs = queue.discard_failed().await.map_err(InspectorApiError::unavailable)?;
    Ok(Json(json!({ "text": format!("failed jobs discarded: {jobs}"), "jobs": jobs })))
}

pub(super) async fn post_pause_queue(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    parameters.queue(&shared)?.pause().map_err(InspectorApiError::unavailable)?;
    parameters.log_request(&shared, "pause", None);
    Ok(Json(json!({ "text": "the queue is paused; running jobs continue" })))
}

pub(super) async fn post_resume_queue(shared: InspectorStateExtractor, query: JobQuery) -> JobResult {
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    parameters.queue(&shared)?.resume().map_err(InspectorApiError::unavailable)?;
    parameters.log_request(&shared, "resume", None);
    Ok(Json(json!({ "text": "the queue is resumed" })))
}
