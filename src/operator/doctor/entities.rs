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
    let problem = format!("this node hosts {limit} entities of the type {entity}, and may start no more");
    Some(Check::EntitiesFull.finding(Severity::Warning, problem, "raise `max_active`, shorten `idle`, or add nodes"))
}

fn hung_finding(entity: &str, hosted: &HostedEntityType) -> Option<Finding> {
    let hung = hosted.hung_entities();
    if hung.is_empty() {
        return None;
    }
    let mut names = Vec::new();
    for (key, activity) in hung.iter().take(MAX_NAMED_ENTITIES) {
        let place = if activity.state == ReceiverState::Starting { "its start" } else { "a call" };
        let seconds = activity.busy_ms.unwrap_or_default() / 1_000;
        names.push(format!("{} in {place} for {seconds} s", (hosted.describe_key)(key)));
    }
    let problem =
        format!("entities of the type {entity} hang on this node, {} in all: {}", hung.len(), names.join(", "));
    let remedy = "look at what they wait for, and give that a timeout; `unisono end-entity` ends one now";
    Some(Check::EntitiesHang.finding(Severity::Warning, problem, remedy))
}

fn kept_versions_finding(saved: &SavedType) -> Option<Finding> {
    let entity = &saved.name;
    let versions = saved.kept.len();
    if versions == 0 {
        return None;
    }
    let problem = format!("versions of entities of the type {entity} lost a conflict, with their changes: {versions}");
    let remedy = format!("read the table entity:{entity}/kept, repeat what the entities lack, and remove its rows");
    Some(Check::KeptVersions.finding(Severity::Warning, problem, remedy))
}

fn retries_finding(saved: &SavedType) -> Option<Finding> {
    let (key, error) = saved.failures(1).pop()?;
    let key = (saved.describe_key)(&key);
    let count = saved.failure_count();
    let problem = format!("alarms or outboxes of the type {} fail, {count} in all: {key} with {error}", saved.name);
    let remedy = "`unisono entity TYPE` lists them; remove the cause, and they are tried again within five minutes";
    Some(Check::EntitiesRetry.finding(Severity::Warning, problem, remedy))
}

fn failed_jobs_finding(cluster: &Cluster, queue: &str) -> Option<Finding> {
    let jobs = cluster.jobs::<()>(queue).ok()?;
    let oldest = jobs.failed(1).ok()?.pop()?;
    let count = jobs.status().ok()?.failed;
    let problem =
        format!("jobs of the queue {queue} have failed for good, {count} in all, the first with {}", oldest.error);
    let remedy = "list them with `unisono jobs QUEUE`, and `retry` or `discard` them";
    Some(Check::JobsFailed.finding(Severity::Warning, problem, remedy))
}

fn stuck_jobs_finding(cluster: &Cluster, queue: &str, workers: usize) -> Option<Finding> {
    let status = cluster.jobs::<()>(queue).ok()?.status().ok()?;
    if workers == 0 && status.waiting > 0 && !status.is_paused {
        let problem = format!("the queue {queue} has no worker, and waiting jobs: {}", status.waiting);
        let remedy = "start a node that has its handler, and the labels that the queue asks for";
        return Some(Check::NoWorker.finding(Severity::Warning, problem, remedy));
    }
    if status.suspects == 0 {
        return None;
    }
    let problem =
        format!("jobs of the queue {queue} run one at a time, because their workers keep dying: {}", status.suspects);
    let remedy = "find out why the workers died; if no job is the cause, raise `max_attempts`";
    Some(Check::JobsSuspect.finding(Severity::Warning, problem, remedy))
}
