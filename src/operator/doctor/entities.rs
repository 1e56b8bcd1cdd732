//! Findings about the entity types and job queues of a node.

use super::finding::{Check, Finding, Severity};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::ReceiverState;
use crate::patterns::entity::saved::{SavedType, SavedTypes};
use crate::patterns::entity::{HostedEntityType, HostedEntityTypes};
use crate::patterns::job::HostedQueues;

/// How many hung entities a finding names.
const MAX_NAMED_ENTITIES: usize = 5;

pub(crate) fn diagnose_entities(cluster: &Cluster) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (entity, hosted) in HostedEntityTypes::of(&cluster.node).all() {
        findings.extend(full_finding(&entity, &hosted));
        findings.extend(hung_finding(&entity, &hosted));
    }
    for saved in SavedTypes::of(&cluster.node).all() {
        findings.extend(kept_versions_finding(&saved));
        findings.extend(retries_finding(&saved));
    }
    for queue in HostedQueues::of(&cluster.node).all() {
        findings.extend(failed_jobs_finding(cluster, queue.name()));
        findings.extend(stuck_jobs_finding(cluster, queue.name(), queue.worker_count(cluster)));
    }
    findings
}

fn full_finding(entity: &str, hosted: &HostedEntityType) -> Option<Finding> {
    let (permits, limit) = &hosted.active;
    if permits.available_permits() > 0 {
        return None;
    }
    let problem = format!("this node has reached its limit of {limit} active entities of type {entity}");
    Some(Check::EntitiesFull.finding(
        Severity::Warning,
        problem,
        "raise `max_active`, shorten the `idle` timeout, or add nodes",
    ))
}

fn hung_finding(entity: &str, hosted: &HostedEntityType) -> Option<Finding> {
    let hung = hosted.hung_entities();
    if hung.is_empty() {
        return None;
    }
    let mut names = Vec::new();
    for (key, activity) in hung.iter().take(MAX_NAMED_ENTITIES) {
        let place = if activity.state == ReceiverState::Starting { "startup" } else { "a call" };
        let seconds = activity.busy_ms.unwrap_or_default() / 1_000;
        names.push(format!("{} in {place} for {seconds} s", (hosted.describe_key)(key)));
    }
    let problem =
        format!("entities of type {entity} are hanging on this node ({} in total): {}", hung.len(), names.join(", "));
    let remedy = "check what they are waiting for and add a timeout; `unisono end-entity` stops an entity immediately";
    Some(Check::EntitiesHang.finding(Severity::Warning, problem, remedy))
}

fn kept_versions_finding(saved: &SavedType) -> Option<Finding> {
    let entity = &saved.name;
    let versions = saved.kept.len();
    if versions == 0 {
        return None;
    }
    let problem = format!(
        "entities of type {entity} have conflicting versions whose changes are missing from the current state \
         ({versions} in total)"
    );
    let remedy = format!("read the table entity:{entity}/kept, reapply any lost updates, then remove its rows");
    Some(Check::KeptVersions.finding(Severity::Warning, problem, remedy))
}

fn retries_finding(saved: &SavedType) -> Option<Finding> {
    let (key, error) = saved.failures(1).pop()?;
    let key = (saved.describe_key)(&key);
    let count = saved.failure_count();
    let problem = format!(
        "alarms or outboxes of entity type {} are failing ({count} in total), such as {key}: {error}",
        saved.name
    );
    let remedy = "list them with `unisono entity TYPE` and fix the cause; they are retried within five minutes";
    Some(Check::EntitiesRetry.finding(Severity::Warning, problem, remedy))
}

fn failed_jobs_finding(cluster: &Cluster, queue: &str) -> Option<Finding> {
    let jobs = cluster.jobs::<()>(queue).ok()?;
    let oldest = jobs.failed(1).ok()?.pop()?;
    let count = jobs.status().ok()?.failed;
    let problem = format!(
        "jobs in queue {queue} failed permanently and were dead-lettered ({count} in total), the first with: {}",
        oldest.error
    );
    let remedy = "list them with `unisono jobs QUEUE`, then `retry` or `discard` them";
    Some(Check::JobsFailed.finding(Severity::Warning, problem, remedy))
}

fn stuck_jobs_finding(cluster: &Cluster, queue: &str, workers: usize) -> Option<Finding> {
    let status = cluster.jobs::<()>(queue).ok()?.status().ok()?;
    if workers == 0 && status.waiting > 0 && !status.is_paused {
        let problem = format!("queue {queue} has waiting jobs ({} in total), but no worker", status.waiting);
        let remedy = "start a node that has the queue's handler and required labels";
        return Some(Check::NoWorker.finding(Severity::Warning, problem, remedy));
    }
    if status.suspects == 0 {
        return None;
    }
    let problem = format!(
        "queue {queue} has suspected poison jobs ({} in total), which run one at a time because their workers keep \
         crashing",
        status.suspects
    );
    let remedy = "find out why the workers crashed; if no job is the cause, raise `max_attempts`";
    Some(Check::JobsSuspect.finding(Severity::Warning, problem, remedy))
}
