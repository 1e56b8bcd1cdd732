//! The attempts of jobs that a node has saved when a fault hits it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use unisono::Cluster;
use unisono::entity::{SavedContext, SavedEntity};
use unisono::role::RoleError;

use super::hosts::World;

/// One field of a job's stored record.
#[derive(Default, Serialize, Deserialize)]
struct StoredJob {
    attempts: u32,
}

impl SavedEntity for StoredJob {
    type Key = String;
    type Call = ();
    type Reply = ();

    async fn call(&mut self, (): (), _: &mut SavedContext<Self>) -> Result<(), RoleError> {
        unreachable!("this type is only read")
    }
}

fn attempts_by_job(node: &Cluster) -> BTreeMap<String, u32> {
    let jobs = node.saved_states::<StoredJob>("jobs:work").unwrap_or_default();
    jobs.into_iter().map(|(id, job)| (id, job.unwrap().attempts)).collect()
}

impl World {
    /// Call this just before a host freezes. An attempt has started when it is saved, which precedes its handler.
    pub(super) fn note_started_attempts(&mut self, host: usize) {
        let Some(victim) = &self.hosts[host].process else { return };
        if self.checks_entities && self.hosts_entities(host) {
            self.faults.attempts_at_freeze.insert((host, Instant::now()), attempts_by_job(&victim.node));
        }
    }

    /// Call this just before a host crashes. If its disk returns after its eviction, the finished job has no row left,
    /// and no member has seen that save.
    pub(super) fn note_unreplicated_attempts(&mut self, host: usize) {
        let Some(victim) = &self.hosts[host].process else { return };
        if !self.checks_entities
            || !self.setup.evicts_soon
            || !self.hosts_entities(host)
            || self.processes().count() < 2
        {
            return;
        }
        let mut attempts = attempts_by_job(&victim.node);
        for other in self.processes().filter(|other| other.number != victim.number) {
            let known = attempts_by_job(&other.node);
            attempts.retain(|id, count| known.get(id).is_some_and(|known| known < count));
        }
        for id in attempts.into_keys() {
            self.log(format_args!("only n{host} has saved the last attempt of job {id}"));
            self.faults.unreplicated_attempts.push((host, Instant::now(), id));
        }
    }
}
