//! Simulated role tasks for a host without a real application: their configured behaviour and their state.

use std::time::Duration;

use crate::roles::{FencingToken, InstanceId};

/// The behaviour of the mock role tasks in a [`Simulation`](super::Simulation). By default, tasks start immediately,
/// stop within 1 ms and never fail.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[doc(alias("TaskBehaviour", "TaskBehavior"))]
pub struct Habits {
    /// The maximum time that a task takes to start.
    pub start: Duration,
    /// The maximum time that a task takes to exit after a stop request, in addition to a fixed 1 ms.
    pub stop: Duration,
    /// The percentage of started tasks that fail, each within [`Habits::FAILS_WITHIN`].
    pub fails_percent: u64,
}

impl Habits {
    /// The maximum time between a failing task's startup and its failure.
    pub const FAILS_WITHIN: Duration = Duration::from_millis(500);
}

/// The state of a simulated task.
#[derive(Clone, Debug)]
pub(super) struct FakeRoleTask {
    pub(super) started: InstanceId,
    /// The latest fencing token that the task received.
    pub(super) token: FencingToken,
    pub(super) up: bool,
    /// The task has received a stop request.
    pub(super) ending: bool,
}
