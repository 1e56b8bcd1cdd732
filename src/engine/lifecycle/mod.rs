//! Joining and leaving: how a node is admitted or founds a cluster, and how it hands over its
//! roles and rows at the end.

mod answers;
pub(super) mod confirmation;
mod give_way;
pub(super) mod join;
pub(super) mod leave;
#[cfg(test)]
mod leave_tests;
pub(super) mod stages;
mod unsaved;
