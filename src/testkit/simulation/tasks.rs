//! Simulated role tasks, on hosts without a real application. A test sets how fast they are and how often they fail.
//!
//! ```text
//!   StartRole ─▶ builds ── start ─▶ up ─┬─ StopRole ─▶ ending ── stop ─▶ ended, Stopped
//!                            Running    └─ fails ──────────────────────▶ ended, Failed
//! ```
//!
//! A task counts as [running](Simulation::running) from its start until it has ended. It counts
//! as [serving](Simulation::serving) only while it is up and not asked to end. Its durations
//! follow from its start, so that runs repeat.

use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Simulation, SimulationEvent};
use crate::engine::{Input, RoleReport};
use crate::roles::{FencingToken, InstanceId, RoleStart};
use crate::testkit::fake_tasks::{FakeRoleTask, Habits};
use crate::testkit::host::NodeIndex;
use crate::time::span::saturating_millis;

/// The next step of a simulated task.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::testkit) enum FakeTaskStep {
    ComesUp,
    Fails,
    Ends,
}

/// Interval at which the tasks of a paused process check whether it has resumed.
const PAUSED_TASK_POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Simulation {
    /// Starts a role's task, simulated or real.
    pub(super) fn start_task(&mut self, host: usize, start: RoleStart) {
        let (seed, there) = (self.seed, &mut self.hosts[host]);
        if there.app.is_some() {
            if let Some(report) = there.start_role(start) {
                self.schedule_input(host, Duration::ZERO, Input::Role(report));
            }
            return;
        }
        let habits = there.options.habits;
        let role = start.spec.name.clone();
        let started = start.started;
        let task = FakeRoleTask { started, token: start.token, up: false, ending: false };
        there.starts += 1;
        if there.fake_tasks.insert(role.clone(), task).is_some() {
            there.role_started_twice.get_or_insert_with(|| role.clone());
        }
        there.tasks.insert(role.clone());
        let draw = |what: &[u8], below: u64| {
            let hash = xxh3_64_with_seed(&task_seed_bytes(&role, started), seed);
            xxh3_64_with_seed(what, hash) % below
        };
        let after = Duration::from_millis(draw(b"start", saturating_millis(habits.start) + 1));
        if draw(b"fail", 100) < habits.fails_percent {
            let then = Duration::from_millis(draw(b"when", saturating_millis(Habits::FAILS_WITHIN)));
            self.schedule_task_step(host, after + then, role.clone(), started, FakeTaskStep::Fails);
        }
        self.schedule_task_step(host, after, role, started, FakeTaskStep::ComesUp);
    }

    /// Asks a role's task to end.
    pub(super) fn stop_task(&mut self, host: usize, role: String, started: InstanceId, may_decline: bool) {
        let (seed, there) = (self.seed, &mut self.hosts[host]);
        if there.app.is_some() {
            if let Some(report) = there.stop_role(role, started, may_decline) {
                self.schedule_input(host, Duration::from_millis(1), Input::Role(report));
            }
            return;
        }
        // The end of an earlier task was already reported.
        let Some(task) = there.fake_tasks.get_mut(&role).filter(|task| task.started == started) else { return };
        if std::mem::replace(&mut task.ending, true) {
            return;
        }
        let hash = xxh3_64_with_seed(&task_seed_bytes(&role, started), !seed);
        let after = Duration::from_millis(1 + hash % (saturating_millis(there.options.habits.stop) + 1));
        self.schedule_task_step(host, after, role, started, FakeTaskStep::Ends);
    }

    /// Gives a role's task its new fencing token.
    pub(super) fn raise_task_fencing_token(
        &mut self,
        host: usize,
        role: String,
        started: InstanceId,
        token: FencingToken,
    ) {
        let there = &mut self.hosts[host];
        if let Some(app) = &mut there.app {
            app.raise_token(role, started, token);
        } else if let Some(task) = there.fake_tasks.get_mut(&role).filter(|task| task.started == started) {
            task.token = token;
        }
    }

    /// Aborts a role's task that did not end in time.
    pub(super) fn abort_task(&mut self, host: usize, role: String, started: InstanceId) {
        let there = &mut self.hosts[host];
        if let Some(app) = &mut there.app {
            return app.abort_role(role, started);
        }
        if there.fake_tasks.get(&role).is_some_and(|task| task.started == started) {
            there.remove_fake_task(&role);
            let report = RoleReport::Stopped { role, started, handed: None, aborted_after: Some(Duration::ZERO) };
            self.schedule_input(host, Duration::ZERO, Input::Role(report));
        }
    }

    fn schedule_task_step(
        &mut self,
        host: usize,
        after: Duration,
        role: String,
        started: InstanceId,
        turn: FakeTaskStep,
    ) {
        let generation = self.hosts[host].generation;
        self.schedule(after, SimulationEvent::Task { host, generation, task: Box::new((role, started, turn)) });
    }

    /// Runs the next step of a simulated task.
    pub(super) fn run_task_step(&mut self, host: usize, task: Box<(String, InstanceId, FakeTaskStep)>) {
        let there = &mut self.hosts[host];
        if there.paused {
            let generation = there.generation;
            return self.schedule(PAUSED_TASK_POLL_INTERVAL, SimulationEvent::Task { host, generation, task });
        }
        let (role, started, turn) = *task;
        let fails = there.options.habits.fails_percent > 0;
        let Some(found) = there.fake_tasks.get_mut(&role).filter(|found| found.started == started) else { return };
        let report = match turn {
            FakeTaskStep::ComesUp => {
                found.up = true;
                RoleReport::Running { role, started }
            }
            FakeTaskStep::Fails if found.ending || !fails => return,
            FakeTaskStep::Fails => {
                there.failures += 1;
                there.remove_fake_task(&role);
                RoleReport::Failed { role, started, why: "it was drawn so".to_owned() }
            }
            FakeTaskStep::Ends => {
                there.remove_fake_task(&role);
                RoleReport::stopped(role, started)
            }
        };
        self.deliver_input(host, Input::Role(report));
    }

    /// Sets the behaviour of a host's mock role tasks, including running ones. Once `fails_percent` is 0, no more tasks
    /// fail.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn set_habits(&mut self, node: NodeIndex, habits: Habits) {
        self.hosts[node.0].options.habits = habits;
    }

    /// Makes a role's mock task fail on the given host. Does nothing if no such task is running there.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn fail_role(&mut self, node: NodeIndex, role: &str) {
        let host = &mut self.hosts[node.0];
        let Some(started) = host.fake_tasks.get(role).map(|task| task.started) else { return };
        host.failures += 1;
        host.remove_fake_task(role);
        let (role, why) = (role.to_owned(), "it was told to".to_owned());
        self.deliver_input(node.0, Input::Role(RoleReport::Failed { role, started, why }));
    }

    /// Returns the nodes on which a mock task of the given role has finished starting, and has not been asked to stop.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn serving(&self, role: &str) -> Vec<NodeIndex> {
        let serves =
            |index: &usize| self.hosts[*index].fake_tasks.get(role).is_some_and(|task| task.up && !task.ending);
        (0..self.hosts.len()).filter(serves).map(NodeIndex).collect()
    }

    /// The simulated task of a role on a host: its instance, and the latest fencing token that it received.
    pub(crate) fn task_instance_and_token(&self, node: NodeIndex, role: &str) -> Option<(InstanceId, FencingToken)> {
        self.hosts[node.0].fake_tasks.get(role).map(|task| (task.started, task.token))
    }

    /// Returns how many mock role tasks have started, and how many have failed, across all hosts.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn task_counts(&self) -> (u64, u64) {
        self.hosts.iter().fold((0, 0), |(starts, failures), host| (starts + host.starts, failures + host.failures))
    }

    /// Detects a graceful shutdown that finished too early. Returns a role whose task was still running when the node
    /// reported that it had left without aborting any task, or `None` if there was no such role.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn cut_off(&self, node: NodeIndex) -> Option<&str> {
        self.hosts[node.0].role_running_at_leave.as_deref()
    }

    /// A role that a node started while another task of it ran there.
    pub(crate) fn role_started_twice(&self, node: NodeIndex) -> Option<&str> {
        self.hosts[node.0].role_started_twice.as_deref()
    }
}

/// The bytes from which the durations of a task are derived.
fn task_seed_bytes(role: &str, started: InstanceId) -> Vec<u8> {
    [role.as_bytes(), &started.stamp.0.to_be_bytes(), &started.replica.0.to_be_bytes()].concat()
}
