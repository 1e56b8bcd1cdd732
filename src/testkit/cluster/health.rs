//! What is wrong with the application on some nodes: tasks that have failed, and instances that are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;

use super::problem::{Problem, ProblemKind, name_in_tests};
use super::spawned_panics::SpawnedPanics;
use crate::cluster::Cluster;
use crate::cluster::messaging::{Failure, FailureLog};
use crate::cluster::table::pending_effects_index::WorkKind;
use crate::engine::{RoleStatus, Status, Unplaced};
use crate::id::NodeId;
use crate::operator::doctor::{Check, Finding, Severity, overdue_timer_finding};
use crate::patterns::entity::saved::SavedTypes;
use crate::patterns::job::HostedQueues;
use crate::patterns::timer::OpenTimers;
use crate::roles::ClaimState;
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;

/// A role that has failed within this time may only be between two failures.
const PROBATION: Duration = Duration::from_secs(10);

/// If it has failed before, it must run for twice that interval, up to this.
const MAX_PROBATION: Duration = Duration::from_secs(15 * 60);

/// For `allow_failure`. Nothing tells which role has spawned a task.
const SPAWNED_TASKS_NAME: &str = "tokio::spawn";

/// Each method returns only the problems that the test has not allowed.
#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    /// Also of the processes that have ended.
    logs: Vec<(NodeId, FailureLog)>,
    pub(super) spawned_panics: SpawnedPanics,
    /// The names whose failures the test expects.
    pub(super) allowed: BTreeSet<String>,
    /// The names for which the test expects too few nodes.
    pub(super) allowed_shortfalls: BTreeSet<String>,
}

impl Health {
    /// For nodes whose tasks all run on this thread.
    pub(super) fn of_simulation() -> Self {
        Self { spawned_panics: SpawnedPanics::record_on_this_thread(), ..Self::default() }
    }

    pub(super) fn watch(&mut self, node: &Cluster) {
        self.logs.push((node.node().clone(), node.node.router.failures.clone()));
    }

    pub(super) fn watch_same_nodes_as(&mut self, other: &Self) {
        self.logs.clone_from(&other.logs);
        self.spawned_panics.clone_from(&other.spawned_panics);
    }

    /// Also removes duplicates: all nodes report the same jobs and alarms.
    fn unexpected(&self, problems: impl IntoIterator<Item = Problem>) -> Vec<Problem> {
        let is_expected = |Problem { name, kind, .. }: &Problem| {
            self.allowed.contains(name) || (*kind == ProblemKind::Shortfall && self.allowed_shortfalls.contains(name))
        };
        let problems: BTreeSet<_> = problems.into_iter().filter(|problem| !is_expected(problem)).collect();
        problems.into_iter().collect()
    }

    pub(super) fn panics(&self, nodes: &[Cluster]) -> Vec<Problem> {
        let mut panics = self.logged_failures(|failure| failure.is_panic);
        for node in nodes {
            for table in node.node.context.tables.names_with_panics() {
                let why = "application code panicked on a row, which was then skipped";
                panics.push(Problem::failure(&table, format!("table {table:?} on {}: {why}", node.node())));
            }
        }
        if let Some(why) = self.spawned_panics.first() {
            panics.push(Problem::failure(SPAWNED_TASKS_NAME, format!("a spawned task at {why}{}", socket_hint(why))));
        }
        self.unexpected(panics)
    }

    /// The errors of the roles and servers that are on probation.
    pub(super) fn recent_errors(&self) -> Vec<Problem> {
        let is_recent =
            |failure: &Failure| failure.at.elapsed() < (2 * failure.interval).clamp(PROBATION, MAX_PROBATION);
        self.unexpected(self.logged_failures(is_recent))
    }

    fn logged_failures(&self, is_wanted: impl Fn(&Failure) -> bool) -> Vec<Problem> {
        let mut found = Vec::new();
        for (node, log) in &self.logs {
            for ((sort, name), failure) in log.all().into_iter().filter(|(_, failure)| is_wanted(failure)) {
                let Failure { why, count, is_panic, .. } = failure;
                let times =
                    if count > 1 && !is_panic { format!(" (it has failed {count} times)") } else { String::new() };
                let description = format!("{sort} {name:?} on {node}: {why}{times}{}", socket_hint(&why));
                found.push(Problem::new(ProblemKind::Retried { count }, &name, description));
            }
        }
        found
    }

    /// The failures that no wait can fix.
    pub(super) fn permanent_failures(&self, nodes: &[Cluster]) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut add = |name: &str, description| problems.push(Problem::failure(name, description));
        for (node, log) in &self.logs {
            for ((sort, name), why) in log.unclean_stops() {
                add(&name, format!("{sort} {:?} on {node}: {why}", name_in_tests(&name)));
            }
        }
        let mut first_schemas = BTreeMap::new();
        for node in nodes {
            for queue in HostedQueues::of(&node.node).all() {
                if let Some(why) = queue.describe_broken_jobs() {
                    add(queue.name(), format!("queue {:?}: {why}", queue.name()));
                }
            }
            for (table, schema) in node.node.context.store.declared_schemas() {
                let (first, expected) = first_schemas.entry(table.clone()).or_insert((node.node(), schema.clone()));
                if *expected != schema {
                    add(&table, format!("table {table:?} is {expected} on {first}, but {schema} on {}", node.node()));
                }
            }
        }
        self.unexpected(problems)
    }

    /// The failures from which the application may still recover.
    pub(super) fn pending_failures(&self, nodes: &[Cluster]) -> Vec<Problem> {
        let mut problems = self.recent_errors();
        for node in nodes {
            for queue in HostedQueues::of(&node.node).all() {
                let Some((count, why)) = queue.first_failing_job() else { continue };
                let description = format!("queue {:?}: a job is still failing at attempt {count}: {why}", queue.name());
                problems.push(Problem::new(ProblemKind::Retried { count }, queue.name(), description));
            }
            for saved in SavedTypes::of(&node.node).all() {
                let Some((key, count, why)) = saved.first_failure() else { continue };
                let key = (saved.describe_key)(&key);
                let description = format!("entity {:?}: the alarm or outbox of {key} is failing: {why}", saved.name);
                problems.push(Problem::new(ProblemKind::Retried { count }, &saved.name, description));
            }
            for (role, timer, why) in stuck_timers(node) {
                let description = format!("role {role:?} on {}: its timer {timer:?} {why}", node.node());
                problems.push(Problem::failure(&role, description));
            }
        }
        self.unexpected(problems)
    }

    pub(super) fn dropped_roles(&self, roles: &BTreeSet<String>) -> Vec<Problem> {
        let why = "no member declares it any more, and it stops only after five minutes; use `add_role` to keep it, \
                   advance the time to see it stop, or wait with `settle` instead";
        self.unexpected(roles.iter().map(|role| Problem::failure(role, format!("role {role:?}: {why}"))))
    }

    pub(super) async fn doctor_errors(&self, nodes: &[Cluster]) -> Vec<Problem> {
        let mut errors = Vec::new();
        for (node, findings) in nodes.iter().zip(join_all(nodes.iter().map(diagnose)).await) {
            for finding in findings.into_iter().filter(is_application_error) {
                let description = format!("the doctor on {}: {finding}", node.node());
                errors.push(Problem::failure(&finding.check.to_string(), description));
            }
        }
        self.unexpected(errors)
    }

    /// Placement by hash moves these roles back when their exclusion ends.
    pub(super) fn exclusions(&self, status: &Status) -> Vec<Problem> {
        let roles = status.roles.iter().filter(|role| role.hosts.iter().any(|host| !host.is_running()));
        self.unexpected(roles.map(|role| Problem::failure(&role.spec.name, describe_gap(role))))
    }

    pub(super) fn missing_instances(&self, status: &Status) -> Vec<Problem> {
        let roles = status.roles.iter().filter(|role| lacks_instances(role));
        let mut gaps = self.unexpected(roles.map(|role| {
            let has_failed = role.hosts.iter().any(|host| matches!(host.state, ClaimState::Failed { .. }));
            let kind = if has_failed { ProblemKind::Failure } else { ProblemKind::Shortfall };
            Problem::new(kind, &role.spec.name, describe_gap(role))
        }));
        // One shard stands for its type.
        gaps.dedup_by(|one, other| one.name == other.name);
        gaps
    }

    pub(super) fn missing_workers(&self, nodes: &[Cluster]) -> Vec<Problem> {
        let mut problems = Vec::new();
        for node in nodes {
            for queue in HostedQueues::of(&node.node).all().iter().filter(|queue| queue.lacks_worker(node)) {
                let why = "jobs are due, but it has no worker, since no node has its handler and its labels";
                let description = format!("queue {:?}: {why}", queue.name());
                problems.push(Problem::new(ProblemKind::Shortfall, queue.name(), description));
            }
        }
        self.unexpected(problems)
    }
}

/// Probes of a simulated network would find only the faults that the test has injected.
async fn diagnose(node: &Cluster) -> Vec<Finding> {
    if node.node.is_simulated.load(Ordering::Relaxed) {
        node.diagnose_without_probes().await
    } else {
        // A node that is gone fails another check.
        node.doctor().await.unwrap_or_default()
    }
}

fn is_application_error(finding: &Finding) -> bool {
    // The other checks report these under the name of the table or role.
    let is_checked_elsewhere = matches!(finding.check, Check::SchemaDiffers | Check::RoleUnplaced | Check::ServerDown);
    let is_due_to_absent_nodes =
        matches!(finding.check, Check::MajorityLost | Check::EvictedStillCount | Check::DisksAwaited);
    finding.severity == Severity::Error && !is_checked_elsewhere && !is_due_to_absent_nodes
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
    role.missing() > 0 || role.unplaced.is_some_and(|why| why != Unplaced::Partition)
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
