//! The exchange between a host and its application.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::Simulation;
use crate::engine::{Event, Input, MessageEvent, Reply, RequestId, RoleReport, Status};
use crate::roles::{InstanceId, RoleStart};
use crate::testkit::host::{NodeIndex, SimulatedHost};
use crate::testkit::hosted_app::SimulatedAppAction;

impl SimulatedHost {
    /// Updates the set of running tasks from a report.
    fn update_running_tasks(&mut self, report: &RoleReport) {
        match report {
            RoleReport::Running { role, .. } | RoleReport::Stays { role, .. } => self.tasks.insert(role.clone()),
            RoleReport::Stopped { role, .. } | RoleReport::Failed { role, .. } => self.tasks.remove(role),
        };
    }

    /// Starts a role's task, simulated or real. Returns the report for the engine, if there is one already.
    pub(super) fn start_role(&mut self, start: RoleStart) -> Option<RoleReport> {
        let report = match &mut self.app {
            Some(app) => app.start_role(start)?,
            None => RoleReport::Running { role: start.spec.name.clone(), started: start.started },
        };
        self.update_running_tasks(&report);
        Some(report)
    }

    /// Asks a role's task to end. Returns the report for the engine if the task is simulated.
    pub(super) fn stop_role(&mut self, role: String, started: InstanceId, may_decline: bool) -> Option<RoleReport> {
        if let Some(app) = &mut self.app {
            app.stop_role(role, started, may_decline);
            return None;
        }
        self.tasks.remove(&role);
        Some(RoleReport::stopped(role, started))
    }

    pub(super) fn publish_status(&mut self, status: Arc<Status>) {
        if let Some(app) = &mut self.app {
            app.on_status(Arc::clone(&status));
        }
        self.status = Some(status);
    }

    pub(super) fn emit_event(&mut self, event: Event) {
        match &mut self.app {
            Some(app) => app.on_event(event),
            None => self.events.push(event),
        }
    }

    /// Passes an event about application messages to the application, if there is a real one.
    pub(super) fn forward_message_to_app(&mut self, event: MessageEvent) {
        if let Some(app) = &mut self.app {
            app.on_message(event);
        }
    }

    /// Passes on the reply to a command. Returns whether the node has left.
    pub(super) fn deliver_reply(&mut self, request: RequestId, reply: Reply) -> bool {
        let left = reply.is_leave_result();
        if left && !matches!(reply, Reply::LeftWithAborted { .. }) {
            self.role_running_at_leave = self.fake_tasks.keys().next().cloned();
        }
        match self.app.take() {
            None => self.replies.push((request, reply)),
            Some(app) if left => app.on_left(request, reply),
            Some(mut app) => {
                app.on_reply(request, reply);
                self.app = Some(app);
            }
        }
        left
    }
}

impl Simulation {
    pub(in crate::testkit) fn set_application_hanging(&mut self, node: NodeIndex, is_hanging: bool) {
        if let Some(app) = &mut self.hosts[node.0].app {
            app.set_hanging(is_hanging);
        }
    }

    /// Carries out the pending actions of all applications, in the order of
    /// their hosts. Returns whether there were any.
    pub(in crate::testkit) fn poll_apps(&mut self, context: &mut Context<'_>) -> bool {
        let mut acted = false;
        for index in 0..self.hosts.len() {
            while let Some(app) = &mut self.hosts[index].app {
                let Poll::Ready(act) = app.poll_action(context) else { break };
                acted = true;
                match act {
                    SimulatedAppAction::Input(input) => {
                        if let Input::Role(report) = &input {
                            self.hosts[index].update_running_tasks(report);
                        }
                        self.schedule_input(index, Duration::ZERO, input);
                    }
                    SimulatedAppAction::SetKeys(keys) => self.apply_keys(index, keys),
                    SimulatedAppAction::Exit => self.kill(NodeIndex(index)),
                }
            }
        }
        acted
    }
}
