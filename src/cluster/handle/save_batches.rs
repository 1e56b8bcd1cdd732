//! [`SaveBatches`]: passes the saves of a type of entities to the disk and the engine, many at a time.
//!
//! ```text
//!   entity   writes its row, and wakes no thread ─▶ joins the batch ─────────────────────────────▶ verdict
//!   node     sends the rows, and begins a commit ─▶ the disk has them ─▶ asks the witnesses for all ──┘
//! ```
//!
//! Waking a thread costs more than a save. So only the first save of a batch wakes any, and none does while the
//! previous batch waits for the disk. The task runs on the node's thread, where the engine takes its requests.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Poll;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::Cluster;
use crate::driver::QueuedEngineRequest;
use crate::persistence::DiskRound;
use crate::util::sync::IgnorePoison as _;

/// The requests to witnesses that the engine has not received yet.
#[derive(Default)]
pub(crate) struct SaveBatches {
    /// By the round of the disk that they wait for.
    waiting: Mutex<BTreeMap<Option<DiskRound>, SaveBatch>>,
    has_batch: Notify,
    /// Whether the last batch had several saves. A lone caller has nothing to wait for.
    is_busy: AtomicBool,
}

#[derive(Default)]
struct SaveBatch {
    requests: Vec<QueuedEngineRequest>,
    submitted_at: Arc<OnceLock<Instant>>,
}

/// On drop, wakes the disk writer and the batching task, even if the first save of the batch is cancelled.
struct BatchStart<'a>(&'a SaveBatches, &'a Cluster);

impl Drop for BatchStart<'_> {
    fn drop(&mut self) {
        self.1.begin_awaited_round();
        self.0.has_batch.notify_one();
    }
}

impl SaveBatches {
    /// Adds a request that waits for a round of the disk. The result is set just before the engine receives it.
    pub(super) async fn add(
        &self,
        cluster: &Cluster,
        after: Option<DiskRound>,
        request: QueuedEngineRequest,
    ) -> Arc<OnceLock<Instant>> {
        let (is_first, submitted_at) = {
            let mut waiting = self.waiting.lock().ignore_poison();
            let is_first = waiting.is_empty();
            let batch = waiting.entry(after).or_default();
            batch.requests.push(request);
            (is_first, Arc::clone(&batch.submitted_at))
        };
        if is_first {
            let _start = BatchStart(self, cluster);
            if self.is_busy.load(Ordering::Relaxed) {
                requeue_task().await;
            }
        }
        submitted_at
    }

    /// Returns when the node is gone.
    pub(crate) async fn run(&self, cluster: &Cluster) {
        let gone = cluster.node.context.node_gone_signal();
        tokio::select! {
            biased;
            () = self.submit_batches(cluster) => {}
            _ = gone.wait_for(|gone| *gone) => {}
        }
    }

    async fn submit_batches(&self, cluster: &Cluster) {
        loop {
            // Even without a batch: a save whose query travels during its commit awaits a later round than its batch.
            cluster.begin_awaited_round();
            let first = self.waiting.lock().ignore_poison().keys().next().copied();
            let Some(round) = first else {
                self.has_batch.notified().await;
                continue;
            };
            cluster.node.context.store.wake_engine();
            let is_committed = cluster.wait_for_round(round).await;
            let batch = self.waiting.lock().ignore_poison().remove(&round);
            // A request that is dropped has no verdict.
            let Some(SaveBatch { requests, submitted_at }) = batch.filter(|_| is_committed) else { continue };
            submitted_at.get_or_init(Instant::now);
            self.is_busy.store(requests.len() > 1, Ordering::Relaxed);
            for request in requests.into_iter().filter(QueuedEngineRequest::is_awaited) {
                // After an error, the node is gone.
                let _ = cluster.node.commander.submit(request).await;
            }
        }
    }
}

/// Lets the entities run that have calls already. After `yield_now`, no other worker thread could take this task, and
/// a task of the application that blocks this thread would hold up all saves.
async fn requeue_task() {
    let mut is_requeued = false;
    poll_fn(|context| {
        if std::mem::replace(&mut is_requeued, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
