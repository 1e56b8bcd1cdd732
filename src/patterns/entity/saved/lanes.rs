//! The work of a shard that no call asks for: it takes the keys that are due from the agenda, and gives each a worker.
//!
//! A key stays in the agenda until a version without its chore is written. So a successor finds all that is not done.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::chores::{deliver_outbox, remove_row, settle_conflict};
use super::due_key::{DueKey, KeyWork};
use super::terms::SavedShard;
use crate::engine::Liveness;
use crate::patterns::entity::staleness::has_rival;
use crate::sabotage::{Rule, is_broken};
use crate::typed::agenda::Lane;
use crate::typed::agenda_index::NextDue;

/// The longest sleep. The time of the cluster may drift from the clock of the process.
const MAX_LANE_SLEEP: Duration = Duration::from_secs(10);
/// The pause for a key whose worker has changed nothing, and how many such keys stop their lane.
const REST: Duration = Duration::from_secs(1);
const MAX_RESTING_KEYS: usize = 64;
const RIVAL_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Beyond this number, the rows of deleted entities do not wait for a member that is Down.
const MAX_WAITING_REMOVALS: usize = 100_000;

/// Returns when the shard was asked to end, and all workers have ended.
pub(super) async fn serve_lanes(shard: &Arc<SavedShard>, on_alarm: &KeyWork) {
    let saved = &shard.saved;
    tokio::join!(
        biased;
        ShardLane::new(shard, Lane::Alarm, &saved.alarm_permits).serve(on_alarm),
        ShardLane::new(shard, Lane::Delivery, &saved.delivery_permits).serve(&|due| Box::pin(deliver_outbox(due))),
        ShardLane::new(shard, Lane::Conflict, &saved.settle_permits).serve(&|due| Box::pin(settle_conflict(due))),
        ShardLane::new(shard, Lane::Removal, &saved.settle_permits).serve(&|due| Box::pin(remove_row(due))),
    );
}

struct ShardLane<'a> {
    shard: &'a Arc<SavedShard>,
    lane: Lane,
    /// All shards of the type on this node share them.
    permits: &'a Arc<Semaphore>,
    /// The keys that have a worker, or rest.
    taken: BTreeSet<Arc<[u8]>>,
    earlier_key: Arc<EarlierKey>,
}

/// The agenda has a key that is due before the one that was awaited.
#[derive(Default)]
struct EarlierKey(Notify);

impl Wake for EarlierKey {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

impl<'a> ShardLane<'a> {
    fn new(shard: &'a Arc<SavedShard>, lane: Lane, permits: &'a Arc<Semaphore>) -> Self {
        Self { shard, lane, permits, taken: BTreeSet::new(), earlier_key: Arc::default() }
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
                        resting.spawn(async move { sleep(REST).await; key });
                    } else {
                        self.taken.remove(&key);
                    }
                }
                Some(Ok(key)) = resting.join_next() => {
                    self.taken.remove(&key);
                }
                (key, due) = self.next_key(), if resting.len() < MAX_RESTING_KEYS => {
                    if !is_broken(Rule::RunningChoreTakenAgain) {
                        self.taken.insert(Arc::clone(&key));
                    }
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
                NextDue::Now(_) if self.lane == Lane::Removal && !self.may_remove_rows() => Some(REST),
                NextDue::Now(_) if self.leaves_jobs_to_successor() => Some(REST),
                NextDue::Now(_) if self.has_rival() => Some(RIVAL_POLL_INTERVAL),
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
                NextDue::At(time) => Some(time.since(self.shard.context().cluster().now()).min(MAX_LANE_SLEEP)),
                NextDue::Never => None,
            };
            permit = None;
            match wait {
                Some(wait) => _ = timeout(wait, self.earlier_key.0.notified()).await,
                None => self.earlier_key.0.notified().await,
            }
            // After a split, the rows of the other side may arrive before its claim.
            if self.lane == Lane::Conflict {
                sleep(REST).await;
            }
        }
    }

    fn first_key(&self) -> NextDue {
        let now = self.shard.context().cluster().now();
        let waker = Waker::from(Arc::clone(&self.earlier_key));
        let place = (self.lane, self.shard.running.index);
        self.shard.saved.states.with_agenda(|agenda| agenda.next_due(place, now, &self.taken, &waker))
    }

    /// A node that leaves begins no job: it might have to abort it.
    fn leaves_jobs_to_successor(&self) -> bool {
        self.lane == Lane::Alarm && self.shard.saved.is_queue && self.shard.context().cluster().node.is_leaving.get()
    }

    /// After a pause or a split, another instance may still be at the same work.
    fn has_rival(&self) -> bool {
        has_rival(&self.shard.context().cluster().status(), self.shard.context().role())
    }

    /// A member that is Down may bring a version that only the row of a deleted entity can rule out. The row also
    /// has the log of calls.
    fn may_remove_rows(&self) -> bool {
        let status = self.shard.context().cluster().status();
        let is_any_down = status.members.iter().any(|member| member.liveness == Liveness::Down);
        (self.shard.may_forget_calls() && !is_any_down)
            || self.shard.saved.states.lane_len(Lane::Removal) > MAX_WAITING_REMOVALS
    }
}
