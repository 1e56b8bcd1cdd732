//! The work of a shard of a queue: it makes a running job due again when its worker is gone.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::calls::JobCall;
use super::hosted::{HostedQueue, HostedQueues};
use super::members::QueueMembers;
use super::record::{FIRST_WAITING_TIME, JobRecord};
use crate::cluster::table::pending_effects_index::{NextDue, WorkKind};
use crate::engine::{Liveness, Status};
use crate::id::ReplicaId;
use crate::patterns::entity::saved::{SavedShard, Wakeup};
use crate::time::WallTime;

/// While no member changes, a shard looks at its running jobs this often: the row of one may have come late.
const RESCUE_INTERVAL: Duration = Duration::from_secs(5);
const MAX_CONCURRENT_RESCUES: usize = 64;

/// Returns when the shard is asked to end.
pub(crate) fn rescue_jobs(shard: Arc<SavedShard>) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(async move {
        let Some(queue) = HostedQueues::of(&shard.context().cluster().node).get(shard.entity()) else { return };
        tokio::select! {
            biased;
            () = shard.context().stopped() => {}
            () = watch_workers(&shard, &queue) => {}
        }
    })
}

/// All of the status that decides whether a job is rescued.
fn outlook(shard: &SavedShard, status: &Status) -> (Vec<ReplicaId>, bool, bool) {
    let present = status.members.iter().filter(|member| member.liveness != Liveness::Down && !member.hung);
    (present.map(|member| member.replica).collect(), status.agreed, shard.has_rival(status))
}

async fn watch_workers(shard: &Arc<SavedShard>, queue: &Arc<HostedQueue>) {
    let statuses = shard.context().cluster().node.status_receiver();
    let wakeup = Arc::new(Wakeup::default());
    let mut has_waited = false;
    loop {
        shard.wait_until_open().await;
        let place = (WorkKind::Alarm, shard.index());
        let next = queue.saved.states.with_pending_effects(|pending_effects| {
            pending_effects.next_due(place, WallTime::default(), &BTreeSet::new(), &wakeup.waker())
        });
        if !matches!(next, NextDue::Now(_)) {
            has_waited = false;
            wakeup.wait().await;
        } else {
            let status = statuses.get();
            if !shard.has_rival(&status) {
                rescue(shard, queue, orphans(shard, queue, &status, has_waited)).await;
            }
            let before = outlook(shard, &status);
            let changed = statuses.wait_for(|latest| outlook(shard, latest) != before);
            match timeout(RESCUE_INTERVAL, changed).await {
                Ok(None) => return,
                outcome => has_waited = outcome.is_err(),
            }
        }
    }
}

fn orphans(shard: &SavedShard, queue: &HostedQueue, status: &Status, has_waited: bool) -> Vec<Arc<[u8]>> {
    let states = &queue.saved.states;
    let members = QueueMembers { status, entity: shard.entity() };
    let mut keys: Vec<_> = states.with_pending_effects(|pending_effects| {
        let all = pending_effects.keys_from((WorkKind::Alarm, shard.index()), WallTime::default());
        all.take_while(|(due, _)| *due < FIRST_WAITING_TIME).map(|(_, key)| Arc::clone(key)).collect()
    });
    keys.retain(|key| match JobRecord::read(states, key).and_then(|record| record.running()) {
        // The rows of another island may arrive before its members.
        Some(running) if members.member(running.worker).is_none() => status.agreed || has_waited,
        Some(running) => members.is_gone(running.worker),
        None => true,
    });
    keys
}

async fn rescue(shard: &Arc<SavedShard>, queue: &Arc<HostedQueue>, keys: Vec<Arc<[u8]>>) {
    let spawner = &shard.context().cluster().node.spawner;
    let mut calls = JoinSet::new();
    for key in keys {
        if calls.len() >= MAX_CONCURRENT_RESCUES {
            calls.join_next().await;
        }
        let shard = Arc::clone(shard);
        let queue = Arc::clone(queue);
        calls.spawn(spawner.attach(async move {
            if let Some(reply) = shard.call::<JobRecord>(&key, JobCall::Rescue).await {
                queue.report_if_given_up(shard.context().cluster(), &reply);
            }
        }));
    }
    while calls.join_next().await.is_some() {}
}
