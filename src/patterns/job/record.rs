//! [`JobRecord`]: the saved entity of one job, in the shard that keeps it. Its alarm says in which state the job is.
//!
//! | Alarm | The job |
//! |---|---|
//! | at a time | waits |
//! | at once | runs |
//! | never | has failed for good |

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::calls::{AttemptEnd, DeadLetter, JobAssignment, JobCall, JobReply, NewJob, is_default};
use super::dead_letter::move_dead_letter;
use super::deaths::SUSPECT_TURN_WAIT;
use super::direct_start::reserve_worker;
use super::due_job::DirectStart;
use super::hosted::{HostedQueue, HostedQueues};
use super::ids::new_number;
use super::members::QueueMembers;
use super::options::JobStart;
use super::payload::Payload;
use super::state::JobState;
use crate::cluster::handle::Cluster;
use crate::cluster::role::RoleError;
use crate::cluster::table::SavedTable;
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::id::ReplicaId;
use crate::patterns::entity::saved::{MAX_GRANT_AGE, SavedContext, SavedEntity};
use crate::sabotage::{Rule, is_broken};
use crate::time::WallTime;
use crate::values::entity_state::pending_effects::{Due, RetryState};
use crate::values::{Encoding, Named};

/// The alarm of a job that runs is before this time, and that of any other job is not.
pub(super) const FIRST_WAITING_TIME: WallTime = WallTime::from_millis(1);

/// For so long after a retry is due, it waits for a worker on which it has not failed.
const MAX_WAIT_FOR_OTHER_WORKER: Duration = Duration::from_secs(3);
const MAX_AVOIDED_WORKERS: usize = 8;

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
    /// Of the last attempt that has not reported its end. In a record that release 0.1.2 stored, it may be outdated.
    #[serde(skip_serializing_if = "Option::is_none")]
    assignment: Option<JobAssignment>,
    /// In how many attempts in a row its worker has ended.
    #[serde(skip_serializing_if = "is_default")]
    deaths: u32,
    /// The workers that could not decode it since its last failure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    declined_by: Vec<ReplicaId>,
    /// The workers of its last failures, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    failed_on: Vec<ReplicaId>,
    /// Of a dead letter that was moved. Its handler still sees this id, which it may use as an idempotency key.
    #[serde(skip_serializing_if = "Option::is_none")]
    former_id: Option<String>,
}

type RecordContext = SavedContext<JobRecord>;

impl SavedEntity for JobRecord {
    type Key = String;
    type Call = JobCall;
    type Reply = JobReply;

    async fn call(&mut self, call: JobCall, context: &mut RecordContext) -> Result<JobReply, RoleError> {
        let queue = HostedQueues::of(&context.cluster().node).get(&context.entity).ok_or("this queue is not open")?;
        let mut is_moved = false;
        if matches!(&call, JobCall::Enqueue(new) | JobCall::Post(new) if new.has_key)
            && let Some(letter) = self.movable_dead_letter(&queue, context)
        {
            move_dead_letter::<Self>(context.cluster().clone(), &queue.saved.name, letter).await?;
            *self = Self::default();
            is_moved = true;
        }
        let status = context.cluster().status();
        let members = QueueMembers { status: &status, entity: &queue.saved.name };
        let reply = match call {
            JobCall::Enqueue(new) => self.enqueue(new, is_moved, &queue, context),
            JobCall::Post(new) => match self.enqueue(new, is_moved, &queue, context) {
                JobReply::Full { capacity } => return Err(format!("the queue is full ({capacity} jobs)").into()),
                reply => reply,
            },
            JobCall::Discard if context.alarm().is_some() => JobReply::Unchanged,
            JobCall::Cancel | JobCall::Discard => self.cancel(context),
            JobCall::Retry => self.retry(context),
            JobCall::ReadState => JobReply::State(self.state(context.alarm(), status.replica, context.cluster())),
            JobCall::Take(assignment) => self.take(assignment, &queue, members, context),
            JobCall::Confirm(run) => self.confirm(run, &queue, members, context),
            JobCall::Survived(run) => self.clear_deaths(run, &queue, context),
            JobCall::End(run, end) => self.end(run, end, &queue, members, context),
            JobCall::KeepDeadLetter(letter) => self.keep_dead_letter(letter, context),
            JobCall::Rescue => self.rescue(&queue, members, context),
        };
        // The last grant may be from before a freeze, during which a successor has finished or cancelled this job.
        if let Some(resumed_at) = status.resumed_at.0
            && context.cluster().node.context.now().instant.since(resumed_at) < MAX_GRANT_AGE
        {
            context.changes.needs_recent_grant |= self.has_key;
        }
        Ok(reply)
    }

    /// A job that was finished or cancelled anywhere stays so, unless the other version may be a later job. One that
    /// runs goes on. Of two different jobs with one key, one is kept for an operator.
    fn resolve(mut versions: Vec<Self>) -> Option<Self> {
        let has_ended = versions.iter().any(|version| version.job.is_none());
        versions.sort_by_key(|version| version.run.is_none());
        let mut live = versions.into_iter().filter(|version| version.job.is_some() && (version.has_key || !has_ended));
        let first = live.next().unwrap_or_default();
        live.all(|other| other.job == first.job).then_some(first)
    }
}

impl JobRecord {
    /// The job with this key, as far as this node knows.
    pub(super) fn read(states: &SavedTable, key: &[u8]) -> Option<Self> {
        Named::value(&states.version(key)?.state?).ok()
    }

    /// `None` also in a record that release 0.1.2 stored.
    pub(super) fn running(&self) -> Option<JobAssignment> {
        self.assignment.filter(|assignment| self.run == Some(assignment.run))
    }

    pub(super) fn state(&self, alarm: Option<WallTime>, shard_owner: ReplicaId, cluster: &Cluster) -> JobState {
        let attempts = self.attempts;
        let due = match alarm {
            _ if self.job.is_none() => return JobState::Unknown,
            None => return JobState::Failed { error: self.error.clone().unwrap_or_default(), attempts },
            Some(due) if due >= FIRST_WAITING_TIME => return JobState::Waiting { due, attempts },
            Some(_) => cluster.now(),
        };
        let worker = self.running().map_or(shard_owner, |running| running.worker);
        match cluster.status().members.iter().find(|member| member.replica == worker) {
            Some(member) => JobState::Running { node: member.node.clone(), attempt: attempts },
            None => JobState::Waiting { due, attempts },
        }
    }

    /// A full queue has no room for the new job.
    fn movable_dead_letter(&self, queue: &HostedQueue, context: &RecordContext) -> Option<DeadLetter> {
        let job = self.job.clone().filter(|_| context.alarm().is_none() && !is_full(queue))?;
        let error = self.error.clone().unwrap_or_default();
        Some(DeadLetter {
            key: context.key().clone(),
            job,
            attempts: self.attempts,
            error,
            trace_context: self.trace_context.clone(),
        })
    }

    fn keep_dead_letter(&mut self, letter: DeadLetter, context: &mut RecordContext) -> JobReply {
        if self.job.is_some() && (self.has_key || context.alarm().is_some()) {
            return JobReply::Unchanged;
        }
        let DeadLetter { key, job, attempts, error, trace_context } = letter;
        *self = Self { job: Some(job), attempts, trace_context, former_id: Some(key), ..Self::default() };
        self.give_up(error, context);
        JobReply::Done
    }

    /// With `is_moved`, the room for the job was checked before the dead letter of its key was moved.
    fn enqueue(&mut self, new: NewJob, is_moved: bool, queue: &HostedQueue, context: &mut RecordContext) -> JobReply {
        let is_dead_letter = self.job.is_some() && context.alarm().is_none();
        // A dead letter that is still here could not be moved.
        let needs_room = self.job.is_none() || (is_dead_letter && new.has_key);
        if needs_room && !is_moved && is_full(queue) {
            return JobReply::Full { capacity: queue.spec.capacity as u64 };
        } else if self.job.is_some() {
            context.changes.must_save = true;
            context.changes.confirms_state = true;
            return JobReply::Unchanged;
        }
        *self = Self { job: Some(new.job), has_key: new.has_key, trace_context: new.trace_context, ..Self::default() };
        match new.start {
            JobStart::After(delay) => context.set_alarm(delay),
            JobStart::At(time) if time > context.cluster().now() => context.set_alarm_at(time),
            JobStart::At(_) | JobStart::AtOnce => {
                if !self.try_direct_start(queue, context) {
                    context.set_alarm(Duration::ZERO);
                }
            }
        }
        JobReply::Done
    }

    /// Gives the job to the worker on this node, if that is idle.
    fn try_direct_start(&mut self, queue: &HostedQueue, context: &mut RecordContext) -> bool {
        let Some(job) = self.job.clone().filter(|_| self.declined_by.is_empty()) else { return false };
        let Some(reservation) = reserve_worker(queue, context.key()) else { return false };
        let run = new_number(&context.cluster().node);
        let (waiter, saved) = tokio::sync::oneshot::channel();
        if !reservation.try_start(DirectStart { run, reply: self.begun(job, self.attempts + 1), saved }) {
            return false;
        }
        self.attempts += 1;
        self.assignment = Some(JobAssignment { run, worker: context.cluster().replica() });
        self.mark_running(run, queue, context);
        context.changes.save_waiter = Some(waiter);
        true
    }

    fn cancel(&self, context: &mut RecordContext) -> JobReply {
        context.delete();
        context.changes.must_save = true;
        match (&self.job, self.run) {
            (_, Some(_)) => JobReply::Aborted,
            (Some(_), None) => JobReply::Done,
            (None, None) => JobReply::Unchanged,
        }
    }

    fn retry(&mut self, context: &mut RecordContext) -> JobReply {
        if self.job.is_none() || context.alarm().is_some() {
            return JobReply::Unchanged;
        }
        self.attempts = 0;
        self.deaths = 0;
        self.assignment = None;
        context.set_alarm(Duration::ZERO);
        JobReply::Done
    }

    /// An attempt counts before it runs, so a job that ends its process is not run for ever.
    fn take(
        &mut self,
        taker: JobAssignment,
        queue: &HostedQueue,
        members: QueueMembers<'_>,
        context: &mut RecordContext,
    ) -> JobReply {
        let Some(job) = self.job.clone() else {
            context.delete();
            return JobReply::Unchanged;
        };
        if self.run != Some(taker.run) {
            let is_taken = is_running(context) && !is_broken(Rule::SecondWorkerAccepted);
            if is_taken || !context.is_alarm_due() || members.is_gone(taker.worker) {
                return JobReply::Unchanged;
            }
            // The worker may have asked before the disk with the pause was back.
            if queue.is_paused() || self.prefers_other_worker(taker.worker, context) {
                return JobReply::Unchanged;
            }
            if self.declined_by.contains(&taker.worker) && self.has_untried_worker(members) {
                return JobReply::LeftToOthers;
            }
            if queue.spec.is_suspect(self.deaths) && is_any_suspect_running(queue) {
                self.wait_between(SUSPECT_TURN_WAIT, queue, context);
                return JobReply::Unchanged;
            }
            self.attempts = self.attempts.saturating_add(1);
            self.assignment = Some(taker);
            // In a conflict, it would pass for a later job with this key.
            context.changes.needs_recent_grant = self.has_key;
        }
        self.mark_running(taker.run, queue, context);
        self.begun(job, self.attempts)
    }

    fn begun(&self, job: Payload, attempt: u32) -> JobReply {
        let trace_context = self.trace_context.clone();
        JobReply::Begun { job, attempt, is_rescue: self.deaths > 0, trace_context, former_id: self.former_id.clone() }
    }

    fn mark_running(&mut self, run: u64, queue: &HostedQueue, context: &mut RecordContext) {
        self.run = Some(run);
        context.replace_alarm((!is_broken(Rule::RunningJobNotDue)).then(|| self.alarm_at(Due::AT_ONCE, queue)));
    }

    fn alarm_at(&self, due: Due, queue: &HostedQueue) -> RetryState {
        if queue.spec.is_suspect(self.deaths) { RetryState::suspect(due) } else { RetryState::new(due) }
    }

    fn wait_between(&self, wait: Range<Duration>, queue: &HostedQueue, context: &mut RecordContext) {
        let node = &context.cluster().node;
        let delay = wait.start + (wait.end - wait.start) / 10_000 * (new_number(node) % 10_000) as u32;
        let due = Due::after(node.stamp_time(), delay);
        context.replace_alarm(Some(self.alarm_at(due, queue)));
    }

    fn clear_deaths(&mut self, run: u64, queue: &HostedQueue, context: &mut RecordContext) -> JobReply {
        if self.run != Some(run) {
            return JobReply::Unchanged;
        }
        self.deaths = 0;
        self.mark_running(run, queue, context);
        JobReply::Done
    }

    /// Forgets the oldest failures, so that some worker is not avoided.
    fn avoid_worker(&mut self, failed: ReplicaId, workers: &[ReplicaId]) {
        self.failed_on.retain(|worker| *worker != failed && workers.contains(worker));
        self.failed_on.push(failed);
        while self.failed_on.len() > MAX_AVOIDED_WORKERS.min(workers.len().saturating_sub(1)) {
            self.failed_on.remove(0);
        }
    }

    fn prefers_other_worker(&self, taker: ReplicaId, context: &RecordContext) -> bool {
        self.failed_on.contains(&taker)
            && context.alarm().is_some_and(|due| context.cluster().now().since(due) < MAX_WAIT_FOR_OTHER_WORKER)
    }

    /// The assignment of this attempt, unless the job has had a later one. The job may have been rescued from it.
    fn latest_assignment(&self, run: u64) -> Option<JobAssignment> {
        self.assignment.filter(|assignment| assignment.run == run && self.run.is_none_or(|running| running == run))
    }

    /// A worker that was taken for gone keeps a job that no other one has taken.
    fn confirm(
        &mut self,
        run: u64,
        queue: &HostedQueue,
        members: QueueMembers<'_>,
        context: &mut RecordContext,
    ) -> JobReply {
        let Some(assignment) = self.latest_assignment(run) else { return JobReply::Unchanged };
        if self.run.is_none() && !members.is_gone(assignment.worker) {
            self.deaths = self.deaths.saturating_sub(1);
            self.mark_running(run, queue, context);
        }
        JobReply::Done
    }

    fn end(
        &mut self,
        run: u64,
        end: AttemptEnd,
        queue: &HostedQueue,
        members: QueueMembers<'_>,
        context: &mut RecordContext,
    ) -> JobReply {
        let Some(assignment) = self.latest_assignment(run) else { return JobReply::Unchanged };
        if self.run.take().is_none() {
            self.deaths = self.deaths.saturating_sub(1);
        }
        self.assignment = None;
        match end {
            AttemptEnd::Succeeded => context.delete(),
            AttemptEnd::Interrupted => {
                self.attempts = self.attempts.saturating_sub(1);
                self.failed_on.clear();
                put_first(queue, context);
            }
            AttemptEnd::Failed(error, pause) => {
                if !queue.spec.is_serial() {
                    self.avoid_worker(assignment.worker, &members.workers());
                }
                return self.fail(error, pause, context);
            }
            AttemptEnd::NotUnderstood(error, pause) => {
                self.declined_by.retain(|worker| !members.is_gone(*worker));
                self.declined_by.push(assignment.worker);
                if !self.has_untried_worker(members) {
                    return self.fail(error, pause, context);
                }
                self.attempts = self.attempts.saturating_sub(1);
                self.failed_on.clear();
                put_first(queue, context);
                return JobReply::LeftToOthers;
            }
            AttemptEnd::Snoozed(delay) => {
                self.attempts = 0;
                self.deaths = 0;
                self.error = None;
                self.failed_on.clear();
                context.set_alarm(delay);
            }
        }
        JobReply::Done
    }

    fn has_untried_worker(&self, members: QueueMembers<'_>) -> bool {
        members.workers().iter().any(|worker| !self.declined_by.contains(worker))
    }

    fn rescue(&mut self, queue: &HostedQueue, members: QueueMembers<'_>, context: &mut RecordContext) -> JobReply {
        if self.job.is_none() {
            context.delete();
            return JobReply::Unchanged;
        }
        if !is_running(context) || self.running().is_some_and(|running| !members.is_gone(running.worker)) {
            return JobReply::Unchanged;
        }
        self.assignment = self.running();
        if self.run.take().is_none() {
            // A conflict or an operator has left only the alarm of an attempt.
            put_first(queue, context);
            return JobReply::Done;
        }
        self.deaths += 1;
        self.failed_on.clear();
        if self.attempts >= queue.spec.max_attempts {
            return self.give_up(
                "the worker's node stopped or became unreachable during the job's last attempt".to_owned(),
                context,
            );
        } else if self.deaths >= queue.spec.deaths_until_failure() {
            return self.give_up(
                format!("the worker's node stopped or became unreachable during {} attempts in a row", self.deaths),
                context,
            );
        } else if let Some(wait) = queue.spec.wait_after_deaths(self.deaths) {
            self.wait_between(wait, queue, context);
        } else if !self.try_direct_start(queue, context) {
            put_first(queue, context);
        }
        JobReply::Done
    }

    fn fail(&mut self, error: String, pause: Option<Duration>, context: &mut RecordContext) -> JobReply {
        self.deaths = 0;
        self.declined_by.clear();
        let Some(pause) = pause else { return self.give_up(error, context) };
        self.error = Some(error);
        context.set_alarm(pause);
        JobReply::Done
    }

    fn give_up(&mut self, error: String, context: &mut RecordContext) -> JobReply {
        self.error = Some(error.clone());
        context.replace_alarm(Some(RetryState { failures: 1, ..RetryState::new(Due::Never) }));
        JobReply::GaveUp(error)
    }
}

fn is_full(queue: &HostedQueue) -> bool {
    let jobs = queue.saved.states.with_pending_effects(|work| work.len(WorkKind::Alarm) + work.len(WorkKind::Failed));
    jobs >= queue.spec.capacity
}

fn is_running(context: &RecordContext) -> bool {
    context.alarm().is_some_and(|due| due < FIRST_WAITING_TIME)
}

/// Makes the job as old as the oldest one that waits.
fn put_first(queue: &HostedQueue, context: &mut RecordContext) {
    let states = &queue.saved.states;
    let oldest = states
        .with_pending_effects(|pending_effects| pending_effects.first_keys(WorkKind::Alarm, FIRST_WAITING_TIME, 1))
        .pop();
    let oldest = oldest.filter(|(due, _)| *due < context.cluster().now());
    let alarm = oldest.and_then(|(_, key)| states.version(&key)?.pending_effects.alarm);
    match alarm.filter(|alarm| ![Due::AT_ONCE, Due::Never].contains(&alarm.due)) {
        Some(alarm) => context.replace_alarm(Some(RetryState::new(alarm.due))),
        None => context.set_alarm(Duration::ZERO),
    }
    // The oldest job may have been given a later time just now.
    if !context.is_alarm_due() {
        context.set_alarm(Duration::ZERO);
    }
}

/// As far as this node knows. Suspects wait for random times, so two rarely begin within one round trip.
fn is_any_suspect_running(queue: &HostedQueue) -> bool {
    queue.saved.states.with_pending_effects(|pending_effects| {
        pending_effects.keys_before(WorkKind::Suspect, FIRST_WAITING_TIME).next().is_some()
    })
}

#[cfg(test)]
mod tests;
