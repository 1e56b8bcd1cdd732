//! The application side of a simulated host.
//!
//! ```text
//!   engine ── roles, status, events, replies ──▶ SimulatedHostApp       replaces the simulated tasks
//!          ◀─ inputs ─ poll_apps ◀─ poll_action ─ SimulatedHostApp
//! ```
//!
//! A host without a [`SimulatedHostApp`] runs simulated role tasks, and only stores events and replies. A
//! `SimulatedHostApp` runs real tasks. The simulation does not know an async runtime: the code that drives the
//! simulation polls the applications, at the time of its own clock.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::encryption::KeySet;
use crate::engine::{Event, Input, MessageEvent, Reply, RequestId, RoleReport, Status};
use crate::roles::{FencingToken, InstanceId, RoleStart};

/// Carries out the requests of an engine to its application, and returns the actions of the
/// application. Dropped when its process ends.
pub(super) trait SimulatedHostApp: fmt::Debug + Send {
    /// Starts the task of a role. Returns the report for the engine, or `None` if the report follows later.
    fn start_role(&mut self, start: RoleStart) -> Option<RoleReport>;

    /// Asks the task of a role to end.
    fn stop_role(&mut self, role: String, started: InstanceId, may_decline: bool);

    /// Gives the task of a role its new fencing token.
    fn raise_token(&mut self, role: String, started: InstanceId, token: FencingToken);

    /// Aborts the task of a role that did not end in time after a stop request.
    fn abort_role(&mut self, role: String, started: InstanceId);

    /// The runtime of the application stops, or goes on.
    fn set_hanging(&mut self, is_hanging: bool);

    /// The status of the node has changed.
    fn on_status(&mut self, status: Arc<Status>);

    /// Receives an event.
    fn on_event(&mut self, event: Event);

    /// Receives application messages, or the news that some were not sent.
    fn on_message(&mut self, event: MessageEvent);

    /// Receives the reply to a command, except for the command to leave.
    fn on_reply(&mut self, request: RequestId, reply: Reply);

    /// The node has left. Receives the reply to the command to leave.
    fn on_left(self: Box<Self>, request: RequestId, reply: Reply);

    /// Returns the next action of the application. Wakes the context's task when there is another one.
    fn poll_action(&mut self, context: &mut Context<'_>) -> Poll<SimulatedAppAction>;
}

/// An action of an application.
#[derive(Debug)]
pub(super) enum SimulatedAppAction {
    /// An input for the engine.
    Input(Input),
    /// The node has other keys.
    SetKeys(KeySet),
    /// The application dropped its last handle. The node ends as in a crash.
    Exit,
}
