//! What passes between the event loop and other threads. `tests/handoffs` checks the wake-ups.

pub(super) mod app_messages;
pub(super) mod command;
pub(super) mod dropped_casts;
pub(crate) mod end_state;
pub(crate) mod event_channel;
pub(super) mod ordered_watch;
pub(super) mod wake_flag;
