//! [`Backlog`]: finds the job that a worker asks for next.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::due_job::{DueJob, PermittedJob};
use super::hosted::Worker;
use super::ids::new_number;
use super::members::{QueueMembers, ShardAccess};
use super::record::FIRST_WAITING_TIME;
use crate::cluster::table::pending_effects_index::{PendingEffectsIndex, WorkKind};
use crate::engine::Status;
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;

/// A worker takes a job of its own shards unless another one is older by this much. That saves round trips.
const OWN_SHARD_LEAD_MS: u64 = 1_000;
/// The longest sleep. The time of the cluster may drift from the clock of the process.
const MAX_IDLE_SLEEP: Duration = Duration::from_secs(10);
const PAUSE_POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Backlog<'a> {
    worker: &'a Worker,
    /// From which the other fields were made.
    status: Option<Arc<Status>>,
    shards: Vec<ShardAccess>,
    worker_count: usize,
}

impl<'a> Backlog<'a> {
    pub(super) fn new(worker: &'a Worker) -> Self {
        Self { worker, status: None, shards: Vec::new(), worker_count: 0 }
    }

    /// Waits for a free permit and a job that is due, and marks its key as taken. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<PermittedJob> {
        let Worker { cluster, queue, permits, wakeup, is_idle, .. } = self.worker;
        loop {
            if permits.available_permits() == 0 {
                is_idle.store(false, Ordering::Relaxed);
            }
            let permit = Arc::clone(permits).acquire_owned().await.ok()?;
            let status = self.follow_status();
            let wait = if queue.is_paused() || self.awaits_former_worker() {
                is_idle.store(false, Ordering::Relaxed);
                PAUSE_POLL_INTERVAL
            } else {
                let now = cluster.now();
                let draw = new_number(&cluster.node);
                let chosen =
                    queue.saved.states.with_pending_effects(|pending_effects| self.choose(pending_effects, now, draw));
                is_idle.store(chosen.is_err() && !self.shards.is_empty(), Ordering::Relaxed);
                match chosen {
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

    /// Whether a job of a serial queue still runs on another node.
    fn awaits_former_worker(&self) -> bool {
        let Worker { queue, taken, .. } = self.worker;
        let has_foreign_job = |pending_effects: &mut PendingEffectsIndex| {
            let taken = taken.lock().ignore_poison();
            pending_effects.keys_before(WorkKind::Alarm, FIRST_WAITING_TIME).any(|key| !taken.contains(key))
        };
        queue.spec.is_serial() && !self.shards.is_empty() && queue.saved.states.with_pending_effects(has_foreign_job)
    }

    fn follow_status(&mut self) -> Arc<Status> {
        let Worker { cluster, queue, .. } = self.worker;
        let status = cluster.status();
        if self.status.as_ref().is_none_or(|known| !Arc::ptr_eq(known, &status)) {
            queue.saved.configure_pending_effects(cluster);
            let members = QueueMembers { status: &status, entity: &queue.saved.name };
            self.shards = members.open_shards();
            self.worker_count = members.workers().len();
            if queue.spec.is_serial() {
                self.shards.retain(|_| members.sole_worker() == Some(status.replica));
                self.worker_count = 1;
            }
            self.status = Some(Arc::clone(&status));
        }
        status
    }

    /// The error says for how long no job will be due, unless the worker is woken.
    fn choose(&self, pending_effects: &mut PendingEffectsIndex, now: WallTime, draw: u64) -> Result<DueJob, Duration> {
        let slow_shards = self.worker.slow_shards.lock().ignore_poison();
        let mut taken = self.worker.taken.lock().ignore_poison();
        let waiting = |shard: u32| {
            pending_effects
                .keys_from((WorkKind::Alarm, shard), FIRST_WAITING_TIME)
                .filter(|(_, key)| !taken.contains(key))
        };
        let mut wait = MAX_IDLE_SLEEP;
        let mut oldest: Option<(u64, &ShardAccess)> = None;
        for shard in self.shards.iter().filter(|shard| !slow_shards.contains(&shard.index)) {
            let Some((due, _)) = waiting(shard.index).next() else { continue };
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
            pending_effects.wake_at_next_alarm(self.worker.wakeup.waker());
            return Err(wait);
        };
        // Other workers may choose the same shard just now.
        let has_turn = |(due, _): &&(WallTime, _)| due.as_millis().saturating_add(shard.turn_ms) <= now.as_millis();
        let choices = if shard.is_own { 1 } else { self.worker_count };
        let choices: Vec<_> = waiting(shard.index).take(choices).take_while(has_turn).collect();
        let (due, key) = choices[usize::try_from(draw % choices.len() as u64).unwrap_or(0)];
        taken.insert(Arc::clone(key));
        Ok(DueJob { shard: shard.index, due: *due, key: Arc::clone(key), direct_start: None })
    }
}
