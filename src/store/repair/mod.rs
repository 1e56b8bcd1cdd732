//! The exchange of rows with other replicas.

pub(super) mod bulk;
pub(super) mod deferred_dots;
pub(super) mod delta_limits;
pub(super) mod import;
pub(super) mod joiner;
pub(super) mod merge;
pub(super) mod repair_snapshot;
pub(super) mod replica_id_change;
mod reused_dots;
