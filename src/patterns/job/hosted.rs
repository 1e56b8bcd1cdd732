//! [`HostedQueue`]: what the shards and the worker of one queue share on this node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

use super::calls::JobReply;
use super::context::JobContext;
use super::due_job::PermittedJob;
use super::members::QueueMembers;
use super::pause::PausedQueues;
use super::payload::Payload;
use super::spec::{QueueSpec, entity_type_of};
use crate::cluster::handle::{Cluster, Events};
use crate::cluster::messaging::EndpointKind;
use crate::cluster::node::{Extension, LeaveFuture, LeaveLimits, Node};
use crate::cluster::role::RoleResult;
use crate::driver::WatchSender;
use crate::engine::{Event, EvictionReason};
use crate::patterns::entity::saved::{SavedType, SavedTypes, Wakeup};
use crate::patterns::report_limit::ReportLimit;
use crate::util::log::log;
use crate::util::sync::IgnorePoison as _;
use crate::util::text::Escaped;
use crate::values::RowError;
use crate::values::codec::dropped_fields::DroppedFields;

/// The part of a stop grace that is kept for saving that an attempt was interrupted.
const TIME_TO_SAVE_END: Duration = Duration::from_millis(1_500);

/// Most evicted processes never return.
const MAX_REMEMBERED_EVICTIONS: usize = 1_024;

/// The queues that a node has registered, by the name of their entity type.
#[derive(Default)]
pub(crate) struct HostedQueues(Mutex<BTreeMap<String, Arc<HostedQueue>>>);

/// Jobs end before any role moves. So their ends can be saved also if no other node stays to keep the queue.
impl Extension for HostedQueues {
    fn before_leave(self: Arc<Self>, limits: LeaveLimits) -> Option<LeaveFuture> {
        let for_roles = (limits.deadline / 2).min(limits.stop_grace.saturating_mul(2));
        let grace_of = move |queue: &HostedQueue| {
            queue.spec.stop_grace.unwrap_or(limits.stop_grace).min(limits.deadline.saturating_sub(for_roles))
        };
        let mut queues = self.all();
        queues.sort_by_key(|queue| grace_of(queue));
        Some(Box::pin(async move {
            let began = limits.began;
            for queue in &queues {
                let for_handlers = grace_of(queue).saturating_sub(TIME_TO_SAVE_END).max(grace_of(queue) / 2);
                queue.wait_for_worker(for_handlers.saturating_sub(began.elapsed())).await;
                queue.interrupt_jobs();
            }
            for queue in &queues {
                queue.wait_for_worker(grace_of(queue).saturating_sub(began.elapsed())).await;
            }
            Vec::new()
        }))
    }

    #[cfg(feature = "clouds")]
    fn own_stop_grace(&self) -> Option<Duration> {
        self.all().iter().filter_map(|queue| queue.spec.stop_grace).max()
    }
}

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
    paused: PausedQueues,
    pub(super) worker: OnceLock<Weak<Worker>>,
    /// Whether the task of the worker runs.
    pub(super) is_working: WatchSender<bool>,
    /// Aborts the attempts of a node that leaves.
    pub(super) is_grace_over: WatchSender<bool>,
    /// Counted on this node since its start: the attempts that succeeded, failed, and followed one whose host ended.
    pub(crate) succeeded: AtomicU64,
    pub(crate) failed: AtomicU64,
    pub(crate) rescued: AtomicU64,
    /// How often the worker has asked for a job in vain.
    pub(crate) refused: AtomicU64,
    failure_reports: ReportLimit,
    pub(super) refusal_reports: ReportLimit,
}

impl HostedQueue {
    pub(crate) fn name(&self) -> &str {
        &self.spec.name
    }

    pub(crate) fn worker_count(&self, cluster: &Cluster) -> usize {
        QueueMembers { status: &cluster.status(), entity: &self.saved.name }.workers().len()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.paused.contains(self.name())
    }

    pub(super) fn report_if_given_up(&self, cluster: &Cluster, reply: &JobReply) {
        if let JobReply::GaveUp(why) = reply
            && self.failure_reports.is_due()
        {
            cluster.node.emit_event(Event::JobFailed { queue: self.spec.name.clone(), why: why.clone() });
        }
    }

    /// Ends the shutdown grace period. A handler that blocks its thread could not report that itself.
    fn interrupt_jobs(&self) {
        if let Some(worker) = self.worker.get().and_then(Weak::upgrade) {
            let running = std::mem::take(&mut *worker.running.lock().ignore_poison());
            for id in running.into_values() {
                worker.cluster.node.emit_event(Event::JobInterrupted { queue: self.spec.name.clone(), id });
            }
        }
        self.is_grace_over.set(true);
    }

    async fn wait_for_worker(&self, limit: Duration) {
        let _ = timeout(limit, self.is_working.subscribe().wait_for(|is_working| !is_working)).await;
    }
}

/// Decodes a job, and calls the handler of the application.
pub(crate) type JobHandler =
    dyn Fn(&Payload, JobContext) -> Result<Pin<Box<dyn Future<Output = RoleResult> + Send>>, RowError> + Send + Sync;

pub(crate) fn job_handler<J, F, R>(queue: &str, handler: F) -> Arc<JobHandler>
where
    J: DeserializeOwned,
    F: Fn(J, JobContext) -> R + Send + Sync + 'static,
    R: Future<Output = RoleResult> + Send + 'static,
{
    let subject = format!("jobs of {}", EndpointKind::Queue.named(queue));
    Arc::new(move |job, context| {
        let mut dropped = DroppedFields::default();
        let job = job.decode_noting_drops(&mut dropped)?;
        if !dropped.is_empty() {
            context.cluster().node.router.report_dropped_fields(subject.clone(), "a producer".to_owned(), dropped);
        }
        Ok(Box::pin(handler(job, context)))
    })
}

/// What the attempts of one queue share on this node.
pub(super) struct Worker {
    pub(super) cluster: Cluster,
    pub(super) queue: Arc<HostedQueue>,
    pub(super) handler: Arc<JobHandler>,
    pub(super) permits: Arc<Semaphore>,
    /// The shard of each job whose shard owner has not answered for long.
    pub(super) slow_shards: Mutex<Vec<u32>>,
    /// There may be a job to take.
    pub(super) wakeup: Arc<Wakeup>,
    /// The keys that have an attempt on this node, or rest.
    pub(super) taken: Mutex<BTreeSet<Arc<[u8]>>>,
    /// The ids of the jobs whose handlers run, by the number of the run.
    pub(super) running: Mutex<BTreeMap<u64, String>>,
    /// Whether it has a free place, and has found no job for it.
    pub(super) is_idle: AtomicBool,
    /// The permits bound its length.
    pub(super) direct_starts: mpsc::UnboundedSender<PermittedJob>,
}

impl Worker {
    pub(super) fn new(
        cluster: &Cluster,
        queue: Arc<HostedQueue>,
        handler: Arc<JobHandler>,
        direct_starts: mpsc::UnboundedSender<PermittedJob>,
    ) -> Self {
        Self {
            cluster: cluster.clone_non_owning(),
            permits: Arc::new(Semaphore::new(queue.spec.concurrency)),
            queue,
            handler,
            slow_shards: Mutex::default(),
            wakeup: Arc::default(),
            taken: Mutex::default(),
            running: Mutex::default(),
            is_idle: AtomicBool::new(false),
            direct_starts,
        }
    }
}

pub(super) fn host_queue(cluster: &Cluster, spec: &QueueSpec, is_durable: bool) -> Option<Arc<HostedQueue>> {
    let entity = entity_type_of(&spec.name);
    let saved = SavedTypes::of(&cluster.node).get(&entity)?;
    let paused = PausedQueues::open(cluster, is_durable)
        .inspect_err(|why| log!(error, "the queue {} cannot run on this node: {}", Escaped(&spec.name), Escaped(why)));
    let queue = Arc::new(HostedQueue {
        spec: spec.clone(),
        saved: Arc::clone(&saved),
        paused: paused.ok()?,
        worker: OnceLock::new(),
        is_working: WatchSender::new(false),
        is_grace_over: WatchSender::new(false),
        succeeded: AtomicU64::new(0),
        failed: AtomicU64::new(0),
        rescued: AtomicU64::new(0),
        refused: AtomicU64::new(0),
        failure_reports: ReportLimit::default(),
        refusal_reports: ReportLimit::default(),
    });
    HostedQueues::of(&cluster.node).0.lock().ignore_poison().insert(entity, Arc::clone(&queue));
    cluster.node.spawner.spawn(report_returning_members(
        cluster.clone_non_owning(),
        cluster.events(),
        spec.name.clone(),
        saved,
    ));
    Some(queue)
}

/// No row waits for an evicted member, so nothing tells it which of its jobs are finished.
async fn report_returning_members(cluster: Cluster, mut events: Events, queue: String, jobs: Arc<SavedType>) {
    // Any member may merge with a process that returns, so the one that evicted it looks for its replica id.
    let mut evicted = VecDeque::new();
    // A node that was restarted while it was apart has a new id. Only a merge shows its return.
    let mut expected_merges = 0_u32;
    while let Some(event) = events.next().await {
        let has_returned = match event {
            Ok(Event::Evicted {
                replica,
                why: EvictionReason::DownTooLong | EvictionReason::Quota | EvictionReason::Forgotten,
            }) => {
                evicted.push_front(replica);
                evicted.truncate(MAX_REMEMBERED_EVICTIONS);
                expected_merges = expected_merges.saturating_add(1);
                false
            }
            Ok(Event::Joined { replica, .. } | Event::Rejoined { replica, .. }) if evicted.contains(&replica) => {
                evicted.retain(|other| *other != replica);
                true
            }
            Ok(Event::IslandsMerged { resurrected }) if expected_merges > 0 || resurrected > 0 => {
                expected_merges = expected_merges.saturating_sub(1);
                true
            }
            _ => false,
        };
        if has_returned && !jobs.states.is_empty() {
            cluster.node.emit_event(Event::JobsMayRepeat { queue: queue.clone() });
        }
    }
}
