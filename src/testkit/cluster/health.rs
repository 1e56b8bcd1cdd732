//! What is wrong with the application on some nodes: tasks that have failed, and instances that are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::cluster::Cluster;
use crate::cluster::messaging::{Failure, FailureLog};
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::engine::{RoleStatus, Status};
use crate::id::NodeId;
use crate::operator::doctor::{Check, Severity, overdue_timer_finding};
use crate::patterns::entity::saved::SavedTypes;
use crate::patterns::job::HostedQueues;
use crate::patterns::timer::OpenTimers;
use crate::roles::{ClaimState, PartitionPolicy, QUEUE_PREFIX, ShardName};
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;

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
    /// The names for which the test expects too few nodes.
    pub(super) allowed_shortfalls: BTreeSet<String>,
}

impl Health {
    pub(super) fn watch(&mut self, node: &Cluster) {
        self.logs.push((node.node().clone(), node.node.router.failures.clone()));
    }

    fn is_allowed(&self, name: &str) -> bool {
        self.allowed.contains(name_in_tests(name))
    }

    /// A node that has given the role up is a failure, and no shortfall.
    fn may_lack_instances(&self, role: &RoleStatus) -> bool {
        let has_failed = role.hosts.iter().any(|host| matches!(host.state, ClaimState::Failed { .. }));
        let name = &role.spec.name;
        self.is_allowed(name) || (!has_failed && self.allowed_shortfalls.contains(name_in_tests(name)))
    }

    /// What only a strict check fails for.
    pub(super) fn strict_problems(&self, nodes: &[Cluster]) -> Vec<String> {
        // All nodes report the same jobs and alarms.
        let mut problems = BTreeSet::new();
        for (node, log) in &self.logs {
            for ((sort, name), why) in log.unclean_stops() {
                if !self.is_allowed(&name) {
                    problems.insert(format!("{sort} {:?} on {node}: {why}", name_in_tests(&name)));
                }
            }
        }
        for node in nodes {
            for queue in HostedQueues::of(&node.node).all().iter().filter(|queue| !self.is_allowed(queue.name())) {
                problems.extend(queue.describe_broken_jobs().map(|why| format!("queue {:?}: {why}", queue.name())));
            }
            for saved in SavedTypes::of(&node.node).all().iter().filter(|saved| !self.is_allowed(&saved.name)) {
                for (key, why) in saved.failures(1) {
                    let key = (saved.describe_key)(&key);
                    problems.insert(format!("entity {:?}: the alarm or outbox of {key} is failing: {why}", saved.name));
                }
            }
        }
        problems.into_iter().collect()
    }

    /// What a strict check prints, and a pedantic one fails for.
    pub(super) fn pedantic_problems(&self, nodes: &[Cluster]) -> Vec<String> {
        let mut problems = BTreeSet::new();
        let mut add = |name: &str, problem: String| {
            if !self.is_allowed(name) {
                problems.insert(problem);
            }
        };
        for (node, log) in &self.logs {
            for (name, why) in log.failed_entity_cleanups() {
                add(&name, format!("entity {name:?} on {node}: it failed while it was stopping: {why}"));
            }
        }
        let mut first_schemas = BTreeMap::new();
        for node in nodes {
            for queue in HostedQueues::of(&node.node).all() {
                if let Some(why) = queue.describe_failing_job() {
                    add(queue.name(), format!("queue {:?}: {why}", queue.name()));
                }
            }
            for (role, timer, why) in stuck_timers(node) {
                add(&role, format!("role {role:?} on {}: its timer {timer:?} {why}", node.node()));
            }
            for (table, schema) in node.node.context.store.declared_schemas() {
                let (first, expected) = first_schemas.entry(table.clone()).or_insert((node.node(), schema.clone()));
                if *expected != schema {
                    add(&table, format!("table {table:?} is {expected} on {first}, but {schema} on {}", node.node()));
                }
            }
        }
        problems.into_iter().collect()
    }

    /// The doctor's errors, except those that the other checks judge with what the test has allowed.
    pub(super) async fn doctor_errors(&self, nodes: &[Cluster]) -> Vec<String> {
        let may_be_unplaced = !self.allowed.is_empty() || !self.allowed_shortfalls.is_empty();
        let mut errors = Vec::new();
        for node in nodes {
            // A node that is gone fails another check.
            for finding in node.doctor().await.unwrap_or_default() {
                let is_judged =
                    finding.check == Check::SchemaDiffers || (finding.check == Check::RoleUnplaced && may_be_unplaced);
                if finding.severity == Severity::Error && !is_judged {
                    errors.push(format!("the doctor on {}: {finding}", node.node()));
                }
            }
        }
        errors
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
                    found.push(format!("{sort} {name:?} on {node}: {}{}", failure.why, socket_hint(&failure.why)));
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
        let roles = status.roles.iter().filter(|role| lacks_instances(role) && !self.may_lack_instances(role));
        let mut roles = Vec::from_iter(roles);
        // One shard stands for its type.
        roles.dedup_by_key(|role| ShardName::parse(&role.spec.name).map_or(&*role.spec.name, |shard| shard.kind));
        roles.into_iter().map(|role| describe_gap(role)).collect()
    }
}

/// The role and the name of each timer whose tick is not finished, and how that shows.
fn stuck_timers(node: &Cluster) -> Vec<(String, String, &'static str)> {
    let timers = OpenTimers::of(&node.node);
    let abandoned = timers.abandoned.lock().ignore_poison().clone();
    let mut stuck = Vec::new();
    for (timer, owed) in timers.owed.lock().ignore_poison().iter() {
        let (role, name) = timer.clone();
        if abandoned.contains(timer) {
            stuck.push((role, name, "has a tick that was dropped without `done`"));
        } else if overdue_timer_finding(timer, *owed, node.now()).is_some() {
            stuck.push((role, name, "is more than a period behind schedule"));
        }
    }
    stuck
}

/// The name of a role, or of the entity type or queue of a shard.
fn name_in_tests(role: &str) -> &str {
    let entity = ShardName::parse(role).map_or(role, |shard| shard.entity);
    entity.strip_prefix(QUEUE_PREFIX).unwrap_or(entity)
}

/// tokio's panic advises `enable_io`, but virtual time would not wait for the socket.
fn socket_hint(why: &str) -> &'static str {
    if why.contains("`enable_io`") {
        " (A `TestCluster` has no real sockets: use `LoopbackCluster` instead.)"
    } else {
        ""
    }
}

/// The queues with jobs that are due or running, and the entity types that are yet to enqueue some.
pub(super) fn unfinished_jobs(node: &Cluster) -> Vec<String> {
    let mut lags = Vec::new();
    for queue in HostedQueues::of(&node.node).all() {
        let describe = |why| format!("the queue {:?} has jobs that are due or running: {why}", queue.name());
        lags.extend(queue.describe_unfinished_job(node).map(describe));
    }
    for saved in SavedTypes::of(&node.node).all() {
        let next = saved.states.with_pending_effects(|pending_effects| {
            pending_effects.first_keys(WorkKind::Delivery, WallTime::default(), 1).pop()
        });
        if next.is_some_and(|(due, _)| due <= node.now()) {
            lags.push(format!("an entity {:?} has jobs in its outbox", saved.name));
        }
    }
    lags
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
