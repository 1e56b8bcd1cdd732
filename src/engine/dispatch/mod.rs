//! Passes inputs and results between the parts of the engine.
//!
//! A part knows only the parts that it borrows. This module and `engine/mod.rs` contain the only methods on
//! the whole engine. Each of them passes on an input, or what a part returned, and decides nothing itself.

mod commands;
mod contact_node;
mod datagrams;
mod deadlines;
pub(super) mod doctor;
mod engine_metrics;
mod foreign_evictions;
mod hello;
mod lifecycle;
mod members;
mod new_replica_id;
mod old_members;
pub(super) mod pauses;
mod probes;
mod restore;
mod roster;
mod sessions;
mod status;
mod streams;
