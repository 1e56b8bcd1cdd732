//! A job that can begin at once on the node of its shard owner. The save that enqueues or rescues it also counts the
//! attempt.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::sync::OwnedSemaphorePermit;

use super::due_job::{DirectStart, DueJob};
use super::hosted::{HostedQueue, Worker};
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;
use crate::values::encode_key_for_layout;
use crate::values::entity_state::saved::SAVED_LAYOUT;

/// A free place of this node's worker, which is held for the job with this key.
pub(super) struct Reservation {
    worker: Arc<Worker>,
    key: Arc<[u8]>,
    permit: OwnedSemaphorePermit,
}

impl Reservation {
    /// Returns `false` if the worker has just begun to leave.
    pub(super) fn try_start(self, start: DirectStart) -> bool {
        let Self { worker, key, permit } = self;
        let shard = worker.queue.saved.states.with_pending_effects(|pending_effects| pending_effects.shard_of(&key));
        let job = DueJob { shard, due: WallTime::default(), key, direct_start: Some(start) };
        worker.direct_starts.send((job, permit)).is_ok()
    }
}

/// `None` if another job may be waiting, or if the worker cannot run this one now.
pub(super) fn reserve_worker(queue: &HostedQueue, id: &str) -> Option<Reservation> {
    let worker = queue.worker.get()?.upgrade()?;
    if !worker.is_idle.load(Ordering::Relaxed) || worker.cluster.node.is_leaving.get() || queue.is_paused() {
        return None;
    }
    let permit = Arc::clone(&worker.permits).try_acquire_owned().ok()?;
    let key: Arc<[u8]> = Arc::from(&*encode_key_for_layout(id, Some(SAVED_LAYOUT)).ok()?);
    let is_new = worker.taken.lock().ignore_poison().insert(Arc::clone(&key));
    is_new.then_some(Reservation { worker, key, permit })
}
