//! [`Backlog`]: finds the job that a worker asks for next.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::OwnedSemaphorePermit;
use tokio::time::sleep;

use super::hosted::Worker;
use super::ids::new_number;
use super::members::{QueueMembers, ShardAccess};
use super::record::FIRST_WAITING_TIME;
use crate::engine::Status;
use crate::sync::IgnorePoison as _;
use crate::time::WallTime;
use crate::typed::agenda::Lane;
use crate::typed::agenda_index::AgendaIndex;

/// A worker takes a job of its own shards unless another one is older by this much. That saves round trips.
const OWN_SHARD_LEAD_MS: u64 = 1_000;
/// The longest sleep. The time of the cluster may drift from the clock of the process.
const MAX_IDLE_SLEEP: Duration = Duration::from_secs(10);
const PAUSE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A job that waits, as the rows of this node show it.
pub(super) struct DueJob {
    pub(super) shard: u32,
    /// Whether this node keeps it.
    pub(super) is_own: bool,
    pub(super) due: WallTime,
    pub(super) key: Arc<[u8]>,
}

pub(super) struct Backlog<'a> {
    worker: &'a Worker,
    /// The keys that have an attempt on this node, or rest.
    pub(super) taken: BTreeSet<Arc<[u8]>>,
    /// From which the next two fields were made.
    status: Option<Arc<Status>>,
    shards: Vec<ShardAccess>,
    worker_count: usize,
}

impl<'a> Backlog<'a> {
    pub(super) fn new(worker: &'a Worker) -> Self {
        Self { worker, taken: BTreeSet::new(), status: None, shards: Vec::new(), worker_count: 0 }
    }

    /// Waits for a free permit and a job that is due. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<(DueJob, OwnedSemaphorePermit)> {
        let Worker { cluster, queue, permits, wakeup, .. } = self.worker;
        loop {
            let permit = Arc::clone(permits).acquire_owned().await.ok()?;
            let status = self.follow_status();
            let wait = if queue.is_paused() {
                PAUSE_POLL_INTERVAL
            } else {
                let now = cluster.now();
                let draw = new_number(&cluster.node);
                match queue.saved.states.with_agenda(|agenda| self.choose(agenda, now, draw)) {
                    Ok(job) => return Some((job, permit)),
                    Err(wait) => wait,
                }
            };
            drop(permit);
            let statuses = cluster.node.status_receiver();
            tokio::select! {
                biased;
                () = wakeup.wait() => {}
                Some(_) = statuses.wait_for(|latest| !Arc::ptr_eq(latest, &status)) => {}
                () = sleep(wait) => {}
            }
        }
    }

    fn follow_status(&mut self) -> Arc<Status> {
        let Worker { cluster, queue, .. } = self.worker;
        let status = cluster.status();
        if self.status.as_ref().is_none_or(|known| !Arc::ptr_eq(known, &status)) {
            queue.saved.configure_agenda(cluster);
            let members = QueueMembers { status: &status, entity: &queue.saved.name };
            self.shards = members.open_shards();
            self.worker_count = members.workers().len();
            self.status = Some(Arc::clone(&status));
        }
        status
    }

    /// The error says for how long no job will be due, unless the worker is woken.
    fn choose(&self, agenda: &mut AgendaIndex, now: WallTime, draw: u64) -> Result<DueJob, Duration> {
        let slow_shards = self.worker.slow_shards.lock().ignore_poison();
        let mut wait = MAX_IDLE_SLEEP;
        let mut oldest: Option<(u64, &ShardAccess)> = None;
        for shard in self.shards.iter().filter(|shard| !slow_shards.contains(&shard.index)) {
            let Some((due, _)) = self.waiting(agenda, shard).next() else { continue };
            let turn_ms = due.as_millis().saturating_add(shard.turn_ms);
            if turn_ms > now.as_millis() {
                wait = wait.min(Duration::from_millis(turn_ms - now.as_millis()));
                continue;
            }
            let order = if shard.is_own { turn_ms } else { turn_ms + OWN_SHARD_LEAD_MS };
            if oldest.is_none_or(|(lowest, _)| order < lowest) {
                oldest = Some((order, shard));
            }
        }
        let Some((_, shard)) = oldest else {
            agenda.wake_at_next_alarm(self.worker.wakeup.waker());
            return Err(wait);
        };
        // Other workers may choose the same shard just now.
        let has_turn = |(due, _): &&(WallTime, _)| due.as_millis().saturating_add(shard.turn_ms) <= now.as_millis();
        let choices = if shard.is_own { 1 } else { self.worker_count };
        let choices: Vec<_> = self.waiting(agenda, shard).take(choices).take_while(has_turn).collect();
        let (due, key) = choices[usize::try_from(draw % choices.len() as u64).unwrap_or(0)];
        Ok(DueJob { shard: shard.index, is_own: shard.is_own, due: *due, key: Arc::clone(key) })
    }

    fn waiting<'b>(
        &self,
        agenda: &'b AgendaIndex,
        shard: &ShardAccess,
    ) -> impl Iterator<Item = &'b (WallTime, Arc<[u8]>)> {
        agenda.keys_from((Lane::Alarm, shard.index), FIRST_WAITING_TIME).filter(|(_, key)| !self.taken.contains(key))
    }
}
