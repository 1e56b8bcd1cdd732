//! [`JobRecord`]: the saved entity of one job. Its alarm says in which state the job is.
//!
//! | Alarm | The job |
//! |---|---|
//! | at a time | waits |
//! | at once | runs; so it is the first that a successor takes |
//! | never | has failed for good |

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::hosted::{HostedQueue, HostedQueues};
use super::options::JobStart;
use super::payload::Payload;
use crate::cluster::role::RoleError;
use crate::patterns::entity::saved::{SavedContext, SavedEntity};
use crate::sabotage::{Rule, is_broken};
use crate::sync::IgnorePoison as _;
use crate::typed::agenda::{Chore, Due, Lane};

/// Data directories and backups have these names.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct JobRecord {
    /// `None` if there is no such job.
    pub(super) job: Option<Payload>,
    /// Whether the id is a key of the application, which a later job may have too.
    has_key: bool,
    /// With the one that runs.
    pub(super) attempts: u32,
    /// The number of the attempt that runs, which is unique in the cluster.
    run: Option<u64>,
    /// Of the last attempt that failed.
    pub(super) error: Option<String>,
    /// Of the span that has enqueued the job.
    #[serde(skip_serializing_if = "Option::is_none")]
    trace_context: Option<Bytes>,
}

/// Nodes of all releases, and the outboxes in data directories, have these names.
#[derive(Serialize, Deserialize)]
pub(crate) enum JobCall {
    Enqueue(NewJob),
    /// The same from an outbox, which keeps its job if the call fails.
    Post(NewJob),
    Cancel,
    Retry,
    /// This and the next one come from the worker, with the number of its attempt.
    Begin(u64),
    End(u64, AttemptEnd),
}

/// Defaults are left out, since an outbox counts against the size of its state.
#[derive(Serialize, Deserialize)]
pub(crate) struct NewJob {
    pub(super) job: Payload,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) start: JobStart,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) has_key: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) trace_context: Option<Bytes>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum AttemptEnd {
    Succeeded,
    /// It does not count.
    Interrupted,
    /// With the pause before the next attempt, if there is one.
    Failed(String, Option<Duration>),
}

#[derive(Serialize, Deserialize)]
pub(crate) enum JobReply {
    Done,
    /// There was nothing to do.
    Unchanged,
    Full {
        capacity: u64,
    },
    /// The job was cancelled while it ran.
    Aborted,
    Begun {
        job: Payload,
        attempt: u32,
        is_rescue: bool,
        trace_context: Option<Bytes>,
    },
    /// The job has no attempt left, with this error.
    GaveUp(String),
}

impl SavedEntity for JobRecord {
    type Key = String;
    type Call = JobCall;
    type Reply = JobReply;

    async fn call(&mut self, call: JobCall, context: &mut SavedContext<Self>) -> Result<JobReply, RoleError> {
        let queue = HostedQueues::of(&context.cluster().node).get(&context.entity).ok_or("this queue is not open")?;
        Ok(match call {
            JobCall::Enqueue(new) => self.enqueue(new, &queue, context),
            JobCall::Post(new) => match self.enqueue(new, &queue, context) {
                JobReply::Full { capacity } => return Err(format!("the queue holds {capacity} jobs").into()),
                reply => reply,
            },
            JobCall::Cancel => self.cancel(&queue, context),
            JobCall::Retry => self.retry(context),
            JobCall::Begin(run) => self.begin(run, queue.spec.max_attempts, context),
            JobCall::End(run, end) => self.end(run, end, context),
        })
    }

    /// A job that was finished or cancelled anywhere stays so, unless the other version may be a later job. Of two
    /// different jobs with one key, one is kept for an operator.
    fn resolve(versions: Vec<Self>) -> Option<Self> {
        let has_ended = versions.iter().any(|version| version.job.is_none());
        let mut live = versions.into_iter().filter(|version| version.job.is_some() && (version.has_key || !has_ended));
        let first = live.next().unwrap_or_default();
        live.all(|other| other.job == first.job).then_some(first)
    }
}

impl JobRecord {
    fn enqueue(&mut self, new: NewJob, queue: &HostedQueue, context: &mut SavedContext<Self>) -> JobReply {
        if self.job.is_some() {
            context.changes.must_save = true;
            return JobReply::Unchanged;
        }
        let capacity = queue.spec.capacity;
        if queue.saved.states.with_agenda(|agenda| agenda.len(Lane::Alarm) + agenda.len(Lane::Failed)) >= capacity {
            return JobReply::Full { capacity: capacity as u64 };
        }
        *self = Self { job: Some(new.job), has_key: new.has_key, trace_context: new.trace_context, ..Self::default() };
        match new.start {
            JobStart::After(delay) => context.set_alarm(delay),
            JobStart::At(time) if time > context.cluster().now() => context.set_alarm_at(time),
            JobStart::At(_) | JobStart::AtOnce => context.set_alarm(Duration::ZERO),
        }
        JobReply::Done
    }

    fn cancel(&self, queue: &HostedQueue, context: &mut SavedContext<Self>) -> JobReply {
        context.delete();
        context.changes.must_save = true;
        let Some(run) = self.run else {
            return if self.job.is_some() { JobReply::Done } else { JobReply::Unchanged };
        };
        if let Some(abort) = queue.aborts.lock().ignore_poison().get(&run) {
            abort.notify_one();
        }
        JobReply::Aborted
    }

    fn retry(&mut self, context: &mut SavedContext<Self>) -> JobReply {
        if self.job.is_none() || context.alarm().is_some() {
            return JobReply::Unchanged;
        }
        self.attempts = 0;
        context.set_alarm(Duration::ZERO);
        JobReply::Done
    }

    /// An attempt counts before it runs, so a job that ends its process is not run for ever.
    fn begin(&mut self, run: u64, max_attempts: u32, context: &mut SavedContext<Self>) -> JobReply {
        let Some(job) = self.job.clone() else {
            context.delete();
            return JobReply::Unchanged;
        };
        let is_rescue = self.run.is_some_and(|other| other != run);
        if self.run != Some(run) {
            if !context.is_alarm_due() {
                return JobReply::Unchanged;
            }
            if is_rescue && self.attempts >= max_attempts {
                return self.fail("its host ended during its last attempt".to_owned(), None, context);
            }
            self.attempts = self.attempts.saturating_add(1);
            self.run = Some(run);
        }
        context.replace_alarm((!is_broken(Rule::RunningJobNotDue)).then(|| Chore::new(Due::AT_ONCE)));
        JobReply::Begun { job, attempt: self.attempts, is_rescue, trace_context: self.trace_context.clone() }
    }

    fn end(&mut self, run: u64, end: AttemptEnd, context: &mut SavedContext<Self>) -> JobReply {
        if self.run != Some(run) {
            return JobReply::Unchanged;
        }
        match end {
            AttemptEnd::Succeeded => context.delete(),
            AttemptEnd::Interrupted => {
                self.run = None;
                self.attempts = self.attempts.saturating_sub(1);
                context.set_alarm(Duration::ZERO);
            }
            AttemptEnd::Failed(error, pause) => return self.fail(error, pause, context),
        }
        JobReply::Done
    }

    fn fail(&mut self, error: String, pause: Option<Duration>, context: &mut SavedContext<Self>) -> JobReply {
        self.run = None;
        self.error = Some(error.clone());
        if let Some(pause) = pause {
            context.set_alarm(pause);
            return JobReply::Done;
        }
        context.replace_alarm(Some(Chore { failures: 1, ..Chore::new(Due::Never) }));
        JobReply::GaveUp(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::typed::{Encoding, Named, to_json};

    #[test]
    fn the_stored_forms_stay() {
        let job = Payload::encode(&7_u8).unwrap();
        let record =
            JobRecord { job: Some(job.clone()), has_key: true, attempts: 2, run: Some(3), ..JobRecord::default() };
        let stored = b"\x85\xa3job\xc4\x01\x07\xa7has_key\xc3\xa8attempts\x02\xa3run\x03\xa5error\xc0";
        assert_eq!(*Named::bytes(&record, true).unwrap(), *stored);
        assert_eq!(to_json(&record).unwrap()["job"], 7);
        let start = JobStart::After(Duration::from_secs(5));
        let new = NewJob { job, start, has_key: true, trace_context: None };
        let posted =
            b"\x81\xa4Post\x83\xa3job\xc4\x01\x07\xa5start\x81\xa5After\x82\xa4secs\x05\xa5nanos\x00\xa7has_key\xc3";
        assert_eq!(*Named::bytes(&JobCall::Post(new), true).unwrap(), *posted);
        let replies = [JobReply::Done, JobReply::Unchanged, JobReply::Full { capacity: 9 }, JobReply::Aborted];
        let names =
            serde_json::json!([["Cancel", "Retry"], ["Done", "Unchanged", { "Full": { "capacity": 9 } }, "Aborted"]]);
        assert_eq!(to_json(&([JobCall::Cancel, JobCall::Retry], replies)).unwrap(), names);
    }
}
