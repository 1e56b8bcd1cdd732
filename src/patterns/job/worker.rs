//! The task of a node that has the handler of a queue: it makes an attempt for each free permit.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, sleep};

use super::attempt::{release_job, run_attempt};
use super::backlog::Backlog;
use super::due_job::PermittedJob;
use super::hosted::{JobHandler, Worker, host_queue};
use super::record::{FIRST_WAITING_TIME, JobRecord};
use super::spec::QueueSpec;
use crate::cluster::handle::Cluster;
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::util::sync::IgnorePoison as _;

/// How often a worker looks for jobs that run here only by their rows.
const STRAY_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// While so many keys rest, the worker takes no job: its rows are far behind, or it understands too few jobs.
const MAX_RESTING_JOBS: usize = 1_024;

/// Adds a queue to a node that has just started, and has opened the table of its jobs.
pub(crate) fn open_queue(cluster: &Cluster, spec: &QueueSpec, is_durable: bool, handler: Option<Arc<JobHandler>>) {
    let Some(queue) = host_queue(cluster, spec, is_durable) else { return };
    let Some(handler) = handler else { return };
    queue.is_working.set(true);
    let (sender, direct_starts) = mpsc::unbounded_channel();
    let worker = Arc::new(Worker::new(cluster, queue, handler, sender));
    worker.queue.worker.get_or_init(|| Arc::downgrade(&worker));
    // This is the application's runtime, so a handler that blocks does not stop the node.
    tokio::spawn(cluster.node.spawner.attach(async move {
        let gone = worker.cluster.node.context.node_gone_signal();
        tokio::select! {
            biased;
            _ = gone.wait_for(|gone| *gone) => {}
            () = work_until_leave(&worker, direct_starts) => {}
        }
        worker.queue.is_working.set(false);
    }));
}

async fn work_until_leave(worker: &Arc<Worker>, mut direct_starts: mpsc::UnboundedReceiver<PermittedJob>) {
    let node = &worker.cluster.node;
    let is_leaving = node.is_leaving.subscribe();
    let mut backlog = Backlog::new(worker);
    // Each task returns its key, and for how long that rests.
    let mut attempts = JoinSet::<(Arc<[u8]>, Duration)>::new();
    let mut resting = JoinSet::new();
    let mut stray_checks = interval(STRAY_CHECK_INTERVAL);
    stray_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            Some((job, permit)) = direct_starts.recv() => {
                attempts.spawn(node.spawner.attach(run_attempt(Arc::clone(worker), job, permit)));
            }
            _ = is_leaving.wait_for(|is_leaving| *is_leaving) => break,
            Some(Ok((key, rest))) = attempts.join_next() => {
                if rest.is_zero() {
                    worker.taken.lock().ignore_poison().remove(&key);
                } else {
                    resting.spawn(node.spawner.log_scope().attach(async move { sleep(rest).await; (key, rest) }));
                }
            }
            Some(Ok((key, _))) = resting.join_next() => {
                worker.taken.lock().ignore_poison().remove(&key);
            }
            _ = stray_checks.tick() => {
                for (key, run) in take_stray_jobs(worker) {
                    attempts.spawn(node.spawner.attach(release_job(Arc::clone(worker), key, run)));
                }
            }
            Some((job, permit)) = backlog.next(), if resting.len() < MAX_RESTING_JOBS => {
                attempts.spawn(node.spawner.attach(run_attempt(Arc::clone(worker), job, permit)));
            }
        }
    }
    direct_starts.close();
    while let Some((job, permit)) = direct_starts.recv().await {
        attempts.spawn(node.spawner.attach(run_attempt(Arc::clone(worker), job, permit)));
    }
    while attempts.join_next().await.is_some() {}
}

/// The jobs whose rows name this worker, although it has no attempt: the answer was lost, or a backup was restored.
fn take_stray_jobs(worker: &Worker) -> Vec<(Arc<[u8]>, u64)> {
    let states = &worker.queue.saved.states;
    let own = worker.cluster.replica();
    let mut strays = Vec::new();
    for key in states.with_pending_effects(|pending_effects| {
        pending_effects.keys_before(WorkKind::Alarm, FIRST_WAITING_TIME).cloned().collect::<Vec<_>>()
    }) {
        let running = JobRecord::read(states, &key).and_then(|record| record.running());
        if let Some(assignment) = running.filter(|assignment| assignment.worker == own)
            && worker.taken.lock().ignore_poison().insert(Arc::clone(&key))
        {
            strays.push((key, assignment.run));
        }
    }
    strays
}
