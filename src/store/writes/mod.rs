//! The writes of this replica.

mod initial_rows;
pub(super) mod journal;
pub(super) mod transaction;
pub(super) mod write;
pub(super) mod write_error;
