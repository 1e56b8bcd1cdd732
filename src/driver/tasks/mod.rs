//! The tasks that run beside the event loop: those of roles, of discovery, and of housekeeping.

pub(super) mod discovery_start;
pub(super) mod discovery_tasks;
#[cfg(feature = "testkit")]
mod freezer;
pub(super) mod plumbing;
pub(super) mod role_control;
pub(crate) mod role_task;
pub(super) mod spawner;
