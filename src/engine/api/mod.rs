//! The engine's interface to its driver: configuration, inputs, outputs, events, reasons, statistics and status.

pub(super) mod app_message;
pub(super) mod awaited_writes;
pub(super) mod blocker;
mod blocker_text;
pub(super) mod cast_drops;
pub(super) mod config;
pub(super) mod disk;
pub(super) mod engine_metrics;
pub(super) mod event;
mod event_description;
pub(super) mod event_text;
pub(super) mod founding;
pub(super) mod import;
pub(super) mod input;
pub(super) mod output;
pub(super) mod probe_report;
pub(super) mod reasons;
pub(super) mod shard_events;
pub(super) mod stats;
pub(super) mod status;
pub(super) mod witness;
