//! [`QueueSummary`]: a queue in numbers, for the metrics and the inspector.

use std::sync::atomic::Ordering;

use serde::Serialize;

use super::hosted::HostedQueues;
use super::status::JobTable;
use crate::cluster::handle::Cluster;
use crate::time::span::saturating_millis;

/// The jobs of a queue in the cluster, and the attempts on this node since its start.
#[derive(Serialize)]
pub(crate) struct QueueSummary {
    pub(crate) name: String,
    pub(crate) capacity: usize,
    pub(crate) workers: usize,
    pub(crate) is_paused: bool,
    pub(crate) waiting: usize,
    pub(crate) running: usize,
    pub(crate) failed: usize,
    pub(crate) suspects: usize,
    pub(crate) longest_wait_ms: u64,
    pub(crate) successes: u64,
    pub(crate) failures: u64,
    pub(crate) rescues: u64,
    pub(crate) refusals: u64,
}

/// One entry for each queue that this node has registered, ordered by name.
pub(crate) fn queue_summaries(cluster: &Cluster) -> Vec<QueueSummary> {
    let mut summaries = Vec::new();
    for queue in HostedQueues::of(&cluster.node).all() {
        let Ok(table) = JobTable::open(cluster, &queue.saved.name) else { continue };
        let status = table.status();
        summaries.push(QueueSummary {
            name: queue.spec.name.clone(),
            capacity: queue.spec.capacity,
            workers: queue.worker_count(cluster),
            is_paused: status.is_paused,
            waiting: status.waiting,
            running: status.running,
            failed: status.failed,
            suspects: status.suspects,
            longest_wait_ms: saturating_millis(status.longest_wait),
            successes: queue.succeeded.load(Ordering::Relaxed),
            failures: queue.failed.load(Ordering::Relaxed),
            rescues: queue.rescued.load(Ordering::Relaxed),
            refusals: queue.refused.load(Ordering::Relaxed),
        });
    }
    summaries
}
