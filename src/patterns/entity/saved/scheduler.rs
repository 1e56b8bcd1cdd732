//! The work of a shard that no call asks for: it takes the keys that are due from the pending effects, and gives each a
//! worker.
//!
//! A key stays in the pending effects until a version without its work is written. So a successor finds all that is not
//! done.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::due_key::DueKey;
use super::due_work::{deliver_outbox, remove_row, run_alarm, settle_conflict};
use super::terms::SavedShard;
use super::wakeup::Wakeup;
use crate::cluster::table::pending_effects_index::{NextDue, WorkKind};
use crate::engine::Liveness;

/// The longest sleep. The time of the cluster may drift from the clock of the process.
const MAX_SCHEDULER_SLEEP: Duration = Duration::from_secs(10);
/// The pause for a key whose worker has changed nothing, and how many such keys stop work of their kind.
const REST: Duration = Duration::from_secs(1);
const MAX_RESTING_KEYS: usize = 64;
const RIVAL_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Beyond this number, the rows of deleted entities do not wait for a member that is Down.
const MAX_WAITING_REMOVALS: usize = 100_000;

/// Makes the future of a worker.
type KeyWork = dyn Fn(DueKey) -> Pin<Box<dyn Future<Output = ()> + Send>> + Send + Sync;

/// What a shard does about the alarms of its keys, until it is asked to end.
pub(crate) type AlarmWork = fn(Arc<SavedShard>) -> Pin<Box<dyn Future<Output = ()> + Send>>;

/// The [`AlarmWork`] of all types but jobs.
pub(crate) fn run_alarms(shard: Arc<SavedShard>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(async move {
        WorkScheduler::new(&shard, WorkKind::Alarm, &shard.saved.alarm_permits)
            .serve(&|due| Box::pin(run_alarm(due)))
            .await;
    })
}

/// Returns when the shard was asked to end, and all workers have ended.
pub(super) async fn schedule_due_work(shard: &Arc<SavedShard>, alarm_work: AlarmWork) {
    let saved = &shard.saved;
    tokio::join!(
        biased;
        alarm_work(Arc::clone(shard)),
        WorkScheduler::new(shard, WorkKind::Delivery, &saved.delivery_permits)
            .serve(&|due| Box::pin(deliver_outbox(due))),
        WorkScheduler::new(shard, WorkKind::Conflict, &saved.settle_permits)
            .serve(&|due| Box::pin(settle_conflict(due))),
        WorkScheduler::new(shard, WorkKind::Removal, &saved.settle_permits).serve(&|due| Box::pin(remove_row(due))),
    );
}

struct WorkScheduler<'a> {
    shard: &'a Arc<SavedShard>,
    kind: WorkKind,
    /// All shards of the type on this node share them.
    permits: &'a Arc<Semaphore>,
    /// The keys that have a worker, or rest.
    taken: BTreeSet<Arc<[u8]>>,
    /// The index of pending effects has a key that is due before the one that was awaited.
    earlier_key: Arc<Wakeup>,
}

impl<'a> WorkScheduler<'a> {
    fn new(shard: &'a Arc<SavedShard>, kind: WorkKind, permits: &'a Arc<Semaphore>) -> Self {
        Self { shard, kind, permits, taken: BTreeSet::new(), earlier_key: Arc::default() }
    }

    async fn serve(mut self, work: &KeyWork) {
        let mut workers = JoinSet::new();
        let mut resting = JoinSet::new();
        loop {
            tokio::select! {
                biased;
                () = self.shard.context().stopped() => break,
                Some(Ok((key, is_unchanged))) = workers.join_next() => {
                    if is_unchanged {
                        let log = self.shard.context().cluster().node.spawner.log_scope();
                        resting.spawn(log.attach(async move { sleep(REST).await; (key, is_unchanged) }));
                    } else {
                        self.taken.remove(&key);
                    }
                }
                Some(Ok((key, _))) = resting.join_next() => {
                    self.taken.remove(&key);
                }
                (key, due) = self.next_key(), if resting.len() < MAX_RESTING_KEYS => {
                    self.taken.insert(Arc::clone(&key));
                    let states = self.shard.saved.states.clone();
                    let before = states.read(&key);
                    let work = work(due);
                    workers.spawn(self.shard.running.task(None, async move {
                        work.await;
                        let is_unchanged = states.is_unchanged(&key, &before);
                        (key, is_unchanged)
                    }));
                }
            }
        }
        while workers.join_next().await.is_some() {}
    }

    /// Waits for a key that is due, and for its turn. Cancel safe.
    async fn next_key(&self) -> (Arc<[u8]>, DueKey) {
        let inbox = &self.shard.running.inbox;
        let mut permit = None;
        loop {
            let wait = match self.first_key() {
                NextDue::Now(_) if self.kind == WorkKind::Removal && !self.may_remove_rows() => Some(REST),
                NextDue::Now(_) if self.shard.has_rival(&self.shard.context().cluster().status()) => {
                    Some(RIVAL_POLL_INTERVAL)
                }
                NextDue::Now(key) => {
                    if let Some(permit) = permit.take()
                        && let Some(work) = inbox.begin_own_work()
                    {
                        let due = DueKey::new(Arc::clone(self.shard), &key, permit, work);
                        return (key, due);
                    }
                    inbox.wait_until_open().await;
                    permit = Arc::clone(self.permits).acquire_owned().await.ok();
                    continue;
                }
                NextDue::At(time) => Some(time.since(self.shard.context().cluster().now()).min(MAX_SCHEDULER_SLEEP)),
                NextDue::Never => None,
            };
            permit = None;
            match wait {
                Some(wait) => _ = timeout(wait, self.earlier_key.wait()).await,
                None => self.earlier_key.wait().await,
            }
            // After a split, the rows of the other side may arrive before its claim.
            if self.kind == WorkKind::Conflict {
                sleep(REST).await;
            }
        }
    }

    fn first_key(&self) -> NextDue {
        let now = self.shard.context().cluster().now();
        let waker = self.earlier_key.waker();
        let place = (self.kind, self.shard.running.index);
        self.shard
            .saved
            .states
            .with_pending_effects(|pending_effects| pending_effects.next_due(place, now, &self.taken, &waker))
    }

    /// A member that is Down may bring a version that only the row of a deleted entity can rule out. The row also
    /// has the log of calls.
    fn may_remove_rows(&self) -> bool {
        let status = self.shard.context().cluster().status();
        let is_any_down = status.members.iter().any(|member| member.liveness == Liveness::Down);
        (self.shard.may_forget_calls() && !is_any_down)
            || self.shard.saved.states.count_keys_with(WorkKind::Removal) > MAX_WAITING_REMOVALS
    }
}
