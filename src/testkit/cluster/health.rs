//! What is wrong with the application on some nodes: tasks that have failed, and instances that are missing.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::cluster::messaging::{Failure, FailureLog};
use crate::engine::{RoleStatus, Status};
use crate::id::NodeId;
use crate::roles::{ClaimState, PartitionPolicy, QUEUE_PREFIX, ShardName};

/// A role that has failed within this time may only be between two failures.
const PROBATION: Duration = Duration::from_secs(10);

/// If it has failed before, it must run for twice that interval, up to this.
const MAX_PROBATION: Duration = Duration::from_secs(120);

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
        self.failures(|failure| failure.is_panic)
    }

    pub(super) fn recent_errors(&self) -> Vec<String> {
        self.failures(|failure| failure.at.elapsed() < (2 * failure.interval).clamp(PROBATION, MAX_PROBATION))
    }

    fn failures(&self, is_wanted: impl Fn(&Failure) -> bool) -> Vec<String> {
        let mut found = Vec::new();
        for (node, log) in &self.logs {
            for ((sort, name), failure) in log.all() {
                if is_wanted(&failure) && !self.is_allowed(&name) {
                    found.push(format!("{sort} {name:?} on {node}: {}", failure.why));
                }
            }
        }
        found
    }

    /// Placement by hash moves these roles back when their exclusion ends.
    pub(super) fn exclusions(&self, status: &Status) -> Vec<String> {
        let roles = status.roles.iter().filter(|role| !self.is_allowed(&role.spec.name));
        roles.filter(|role| role.hosts.iter().any(|host| !host.is_running())).map(|role| describe_gap(role)).collect()
    }

    pub(super) fn missing_instances(&self, status: &Status) -> Vec<String> {
        let roles = status.roles.iter().filter(|role| lacks_instances(role) && !self.is_allowed(&role.spec.name));
        let mut roles = Vec::from_iter(roles);
        // One shard stands for its type.
        roles.dedup_by_key(|role| ShardName::parse(&role.spec.name).map_or(&*role.spec.name, |shard| shard.kind));
        roles.into_iter().map(|role| describe_gap(role)).collect()
    }
}

/// A role that its partition policy holds back wants no instance. Nor does a role on every node that fits none.
pub(super) fn lacks_instances(role: &RoleStatus) -> bool {
    role.missing() > 0 || (role.candidates == 0 && role.spec.partition == PartitionPolicy::Overlap)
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
        role.wanted.max(1),
        causes.join("; ")
    )
}
