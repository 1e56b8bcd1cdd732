//! Joining and leaving: how a node is admitted or founds a cluster, and how it hands over its
//! roles and rows at the end.

pub(super) mod bootstrap_barrier;
pub(super) mod confirmation;
mod goodbye;
pub(super) mod join;
mod join_answers;
mod join_backoff;
pub(super) mod leave;
pub(super) mod leave_stages;
#[cfg(test)]
mod leave_tests;
pub(super) mod recovered;
pub(super) mod restart;
mod row_handover;
mod saving_rows;
mod unsaved_rows;
mod yield_name;
