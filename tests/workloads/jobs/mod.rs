//! A queue and an entity with an alarm that note each run, so that each loss and each repetition shows.

pub mod rules;

use std::cell::RefCell;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity, SavedRef};
use unisono::job::{JobContext, JobOptions, Jobs, QueueSpec};
use unisono::member::WallTime;
use unisono::role::{RoleError, RoleResult};
use unisono::{Builder, Cluster};

thread_local! {
    /// All nodes of a test cluster run on the thread of their test.
    static RUNS: RefCell<Vec<Run>> = const { RefCell::new(Vec::new()) };
}

/// One attempt of a job, or one call of an alarm.
#[derive(Clone, Debug)]
pub struct Run {
    pub id: u32,
    pub node: String,
    /// Zero for an alarm.
    pub attempt: u32,
    pub began: Instant,
    /// Whether it began before its time, by the time of the cluster.
    pub is_early: bool,
    /// When it returned, and whether it succeeded.
    pub end: Option<(Instant, bool)>,
}

impl Run {
    pub fn has_succeeded(&self) -> bool {
        matches!(self.end, Some((_, true)))
    }

    pub fn has_failed(&self) -> bool {
        matches!(self.end, Some((_, false)))
    }
}

pub fn forget_runs() {
    RUNS.take();
}

pub fn all_runs() -> Vec<Run> {
    RUNS.with_borrow(Vec::clone)
}

pub fn runs(id: u32) -> Vec<Run> {
    RUNS.with_borrow(|runs| runs.iter().filter(|run| run.id == id).cloned().collect())
}

pub fn successes(id: u32) -> usize {
    runs(id).iter().filter(|run| run.has_succeeded()).count()
}

/// Waits on virtual time. Returns whether the condition held within this time.
pub async fn holds_within(limit: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while !condition() {
        if began.elapsed() > limit {
            return false;
        }
        sleep((began.elapsed() / 16).max(Duration::from_millis(1))).await;
    }
    true
}

/// What a job or an alarm does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Work {
    pub id: u32,
    pub takes: Duration,
    /// So many runs fail before one succeeds. The second failure is a panic.
    pub failures: usize,
    pub not_before: WallTime,
}

impl Work {
    pub fn new(id: u32) -> Self {
        Self { id, ..Self::default() }
    }

    pub fn taking(self, takes: Duration) -> Self {
        Self { takes, ..self }
    }

    pub fn failing(self, failures: usize) -> Self {
        Self { failures, ..self }
    }

    pub async fn run(self, cluster: &Cluster, attempt: u32) -> RoleResult {
        let failures = if self.failures == 0 { 0 } else { runs(self.id).iter().filter(|run| run.has_failed()).count() };
        let is_early = cluster.now() < self.not_before;
        let run =
            Run { id: self.id, node: cluster.node().to_string(), attempt, began: Instant::now(), is_early, end: None };
        let place = RUNS.with_borrow_mut(|runs| {
            runs.push(run);
            runs.len() - 1
        });
        if !self.takes.is_zero() {
            sleep(self.takes).await;
        }
        let succeeds = failures >= self.failures;
        RUNS.with_borrow_mut(|runs| runs[place].end = Some((Instant::now(), succeeds)));
        assert!(succeeds || failures != 1, "out of ink");
        if succeeds { Ok(()) } else { Err("out of paper".into()) }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Reminder {
    work: Work,
    /// How often the alarm sets itself again.
    repeats: u32,
    /// The jobs that were enqueued with this state.
    posted: Vec<u32>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Wish {
    Remind(Work, Duration),
    RemindAt(Work, WallTime),
    /// With a pause of one second.
    Repeat(Work, u32),
    Clear,
    Delete,
    /// Enqueues a job, whose key is its id, with a delay.
    Post(Work, Duration),
    PostAndFail(Work),
    Hang,
    Read,
}

impl SavedEntity for Reminder {
    type Key = u32;
    type Call = Wish;
    /// The alarm, and the jobs that were enqueued.
    type Reply = (Option<WallTime>, Vec<u32>);

    async fn call(&mut self, wish: Wish, context: &mut SavedContext<Self>) -> Result<Self::Reply, RoleError> {
        match wish {
            Wish::Remind(work, delay) => {
                let now = context.cluster().now().as_millis();
                self.work = Work { not_before: WallTime::from_millis(now + u64::try_from(delay.as_millis())?), ..work };
                context.set_alarm(delay);
            }
            Wish::RemindAt(work, time) => {
                self.work = Work { not_before: time, ..work };
                context.set_alarm_at(time);
            }
            Wish::Repeat(work, repeats) => {
                self.work = work;
                self.repeats = repeats;
                context.set_alarm(Duration::ZERO);
            }
            Wish::Clear => context.clear_alarm(),
            Wish::Delete => context.delete(),
            Wish::Post(work, delay) => {
                self.posted.push(work.id);
                context.enqueue_with("work", &work, keyed(work.id).delay(delay))?;
            }
            Wish::PostAndFail(work) => {
                context.enqueue("work", &work)?;
                return Err("changed my mind".into());
            }
            Wish::Hang => std::future::pending().await,
            Wish::Read => {}
        }
        Ok((context.alarm(), self.posted.clone()))
    }

    async fn alarm(&mut self, context: &mut SavedContext<Self>) -> RoleResult {
        if self.repeats > 0 {
            self.repeats -= 1;
            context.set_alarm(Duration::from_secs(1));
        }
        self.work.run(context.cluster(), 0).await
    }
}

pub fn keyed(id: u32) -> JobOptions {
    JobOptions::new().key(id.to_string())
}

pub fn queue_spec() -> QueueSpec {
    QueueSpec::new("work").shards(1).backoff(Duration::from_millis(100), Duration::from_secs(1))
}

pub fn reminder_spec() -> EntitySpec {
    EntitySpec::new("reminder").shards(1)
}

pub fn with_queue(builder: Builder, spec: QueueSpec) -> Builder {
    builder.job_queue(spec, |work: Work, job: JobContext| async move { work.run(job.cluster(), job.attempt()).await })
}

pub fn queue(node: &Cluster) -> Jobs<Work> {
    node.jobs("work").unwrap()
}

pub fn reminder(node: &Cluster, key: u32) -> SavedRef<Reminder> {
    node.saved_entity("reminder", &key).unwrap()
}
