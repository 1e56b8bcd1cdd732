//! What is wrong with the application on some nodes: tasks that have failed, and instances that are missing.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::cluster::messaging::FailureLog;
use crate::engine::{RoleStatus, Status};
use crate::id::NodeId;
use crate::roles::{ClaimState, QUEUE_PREFIX, ShardName};

/// A role that has failed within this time may only be between two failures.
const PROBATION: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    /// Also of the processes that have ended.
    logs: Vec<(NodeId, FailureLog)>,
    /// The names whose failures the test expects.
    pub(super) allowed: BTreeSet<String>,
}

impl Health {
    pub(super) fn watch(&mut self, node: &Cluster) {
        self.logs.push((node.node().clone(), node.node.router.failures.clone()));
    }

    fn is_allowed(&self, name: &str) -> bool {
        let entity = ShardName::parse(name).map_or(name, |shard| shard.entity);
        self.allowed.contains(entity.strip_prefix(QUEUE_PREFIX).unwrap_or(entity))
    }

    pub(super) fn panics(&self) -> Vec<String> {
        self.failures(|is_panic, _| is_panic)
    }

    pub(super) fn recent_errors(&self) -> Vec<String> {
        self.failures(|_, age| age < PROBATION)
    }

    fn failures(&self, is_wanted: impl Fn(bool, Duration) -> bool) -> Vec<String> {
        let mut found = Vec::new();
        for (node, log) in &self.logs {
            for ((sort, name), failure) in log.all() {
                if is_wanted(failure.is_panic, failure.at.elapsed()) && !self.is_allowed(&name) {
                    found.push(format!("{sort} {name:?} on {node}: {}", failure.why));
                }
            }
        }
        found
    }

    /// A role that its partition policy holds back wants no instance.
    pub(super) fn missing_instances(&self, status: &Status) -> Vec<String> {
        let roles = status.roles.iter().filter(|role| role.missing() > 0 && !self.is_allowed(&role.spec.name));
        let mut roles = Vec::from_iter(roles);
        // One shard stands for its type.
        roles.dedup_by_key(|role| ShardName::parse(&role.spec.name).map_or(&*role.spec.name, |shard| shard.kind));
        roles.into_iter().map(|role| describe_gap(role)).collect()
    }
}

fn describe_gap(role: &RoleStatus) -> String {
    let mut causes = Vec::new();
    for host in &role.hosts {
        if let ClaimState::Failed { why, .. } = &host.state {
            causes.push(format!("it failed on {}: {why}", host.node));
        }
    }
    if causes.is_empty() {
        let few = || format!("too few nodes can host it (with its kind and labels: {})", role.candidates);
        causes.push(role.unplaced.map_or_else(few, |why| why.to_string()));
        causes.extend(role.meant.iter().map(|meant| format!("did you mean {meant:?} for {:?}?", role.spec.kind)));
        causes.extend(role.spec.requires.iter().map(|(label, value)| format!("it needs {label}={value}")));
    }
    format!(
        "role {:?} has {} of {} instances: {}",
        role.spec.name,
        role.running().count(),
        role.wanted,
        causes.join("; ")
    )
}
