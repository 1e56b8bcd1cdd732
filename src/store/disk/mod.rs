//! The store's side of a data directory. It does no IO.

pub(super) mod commits;
pub(super) mod durable_rows;
mod list;
pub(super) mod loaded_rows;
pub(super) mod restore;
pub(super) mod stored_types;
pub(super) mod time;
