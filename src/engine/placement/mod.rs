//! Decides which roles run where. Each part has private fields, and borrows only parts that are listed before it.
//!
//! | Part | Knows |
//! |---|---|
//! | [`SystemTables`] | the decoded system rows, and what has changed in them |
//! | [`View`] | which members take part |
//! | [`Voters`] | who counts for a majority, also evicted voters and listed disks |
//! | [`LocalMember`] | what this node declares about itself |
//! | [`RoleRegistry`] | the roles that this node declares |
//! | [`RoleReporter`] | the statuses, events and problems of roles |
//! | [`PlacementController`] | the assignment, the agreement on it, and the supervisor of this node's instances |
//!
//! The last one drives the others, and lends its `RoleAssignmentInput` to those that read the assignment.

mod assignment_input;
mod controller;
mod fingerprints;
mod local_member;
mod parts;
mod registry;
mod reporter;
mod system_tables;
mod view;
mod voters;

pub(in crate::engine) use controller::PlacementController;
pub(in crate::engine) use local_member::LocalMember;
pub(in crate::engine) use parts::{ClusterState, PlacementParts, cluster_state, parts};
pub(in crate::engine) use registry::RoleRegistry;
pub(crate) use registry::describe_spec_differences;
pub(in crate::engine) use reporter::RoleReporter;
pub(in crate::engine) use system_tables::{SystemTable, SystemTables};
pub(in crate::engine) use view::View;
pub(in crate::engine) use voters::Voters;
pub(in crate::engine) use voters::restart_quorum::{StartedNodes, nodes_awaited_for_restart};
