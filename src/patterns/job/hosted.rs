//! [`HostedQueue`]: what the shards of one queue share on this node.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use super::spec::{QueueSpec, entity_type_of};
use crate::cluster::handle::{Cluster, Events};
use crate::cluster::node::{Extension, Node};
use crate::engine::{Event, EvictionReason};
use crate::patterns::entity::saved::{SavedType, SavedTypes};
use crate::patterns::report_limit::ReportLimit;
use crate::sorted_map::SortedMap;
use crate::sync::IgnorePoison as _;

/// The queues that a node has registered, by the name of their entity type.
#[derive(Default)]
pub(crate) struct HostedQueues(Mutex<SortedMap<String, Arc<HostedQueue>>>);

impl Extension for HostedQueues {}

impl HostedQueues {
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.extensions.get_or_default()
    }

    pub(super) fn get(&self, entity: &str) -> Option<Arc<HostedQueue>> {
        self.0.lock().ignore_poison().get(entity).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<HostedQueue>> {
        self.0.lock().ignore_poison().values().cloned().collect()
    }
}

pub(crate) struct HostedQueue {
    pub(super) spec: QueueSpec,
    pub(super) saved: Arc<SavedType>,
    /// Aborts each attempt that runs here, by its number.
    pub(super) aborts: Mutex<SortedMap<u64, Arc<Notify>>>,
    /// Counted on this node since its start: the attempts that succeeded, failed, and followed one whose host ended.
    pub(crate) succeeded: AtomicU64,
    pub(crate) failed: AtomicU64,
    pub(crate) rescued: AtomicU64,
    pub(super) failure_reports: ReportLimit,
}

impl HostedQueue {
    pub(crate) fn name(&self) -> &str {
        &self.spec.name
    }
}

/// Adds a queue to a node that has just started, and has opened the table of its jobs.
pub(crate) fn host_queue(cluster: &Cluster, spec: &QueueSpec) {
    let entity = entity_type_of(&spec.name);
    let Some(saved) = SavedTypes::of(&cluster.node).get(&entity) else { return };
    let queue = HostedQueue {
        spec: spec.clone(),
        saved: Arc::clone(&saved),
        aborts: Mutex::default(),
        succeeded: AtomicU64::new(0),
        failed: AtomicU64::new(0),
        rescued: AtomicU64::new(0),
        failure_reports: ReportLimit::default(),
    };
    HostedQueues::of(&cluster.node).0.lock().ignore_poison().insert(entity, Arc::new(queue));
    cluster.node.spawner.spawn(report_returning_members(
        cluster.clone_non_owning(),
        cluster.events(),
        spec.name.clone(),
        saved,
    ));
}

/// No row waits for an evicted member, so nothing tells it which of its jobs are finished.
async fn report_returning_members(cluster: Cluster, mut events: Events, queue: String, jobs: Arc<SavedType>) {
    let mut evicted = 0_u32;
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Evicted {
                why: EvictionReason::DownTooLong | EvictionReason::Quota | EvictionReason::Forgotten,
                ..
            }) => {
                evicted = evicted.saturating_add(1);
            }
            Ok(Event::IslandsMerged { resurrected }) if evicted > 0 || resurrected > 0 => {
                evicted = evicted.saturating_sub(1);
                if !jobs.states.is_empty() {
                    cluster.node.emit_event(Event::JobsMayRepeat { queue: queue.clone() });
                }
            }
            _ => {}
        }
    }
}
