//! Decides which roles run where: the assignment input, the system tables, and the reports about roles.

mod absent_hosts;
mod absent_nodes;
mod application_stall;
pub(super) mod assignment_input;
pub(super) mod availability;
mod configured_roles;
mod disk_census;
mod disk_list;
mod disk_wait;
mod disks;
mod explain;
mod failing_disk;
pub(super) mod fencing_tokens;
mod fingerprints;
pub(super) mod flapping;
pub(super) mod manager;
mod moved_directories;
mod pending_checks;
mod permits;
pub(super) mod placement_events;
mod predecessors;
mod problems;
mod proposals;
pub(super) mod rebalance_delay;
mod reconcile;
pub(super) mod registry;
pub(super) mod report_throttle;
pub(super) mod role_rows;
pub(super) mod signals;
mod statuses;
pub(super) mod system_table_cache;
mod view_change;
mod voters;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::convergence::FingerprintAgreement;
use crate::engine::{Pulse, RoleStatus};
use crate::id::ReplicaId;
use crate::roles::RoleSupervisor;
use crate::time::Instant;

/// The agreement of the members on the assignment input, and the roles
/// that follow from it: their specs, their hosts and their availability.
pub(in crate::engine) struct RoleManager {
    /// What may have changed since it was last processed.
    stale: manager::RoleManagerDirtyFlags,
    /// Whether any published load may have changed since it was last read.
    are_loads_stale: bool,
    /// The authors of the specs and claims that wait for the end of a pause.
    unprocessed_authors: BTreeSet<ReplicaId>,
    pending: pending_checks::PendingRoleChecks,
    /// The roles that do not run where they should, as far as they were checked.
    unsettled: BTreeSet<String>,
    /// The published status of each role, by name.
    statuses: Vec<Arc<RoleStatus>>,
    report_throttle: report_throttle::FingerprintReportThrottle,
    agreement: FingerprintAgreement,
    proposals: proposals::RoleActionProposals,
    majority_loss: permits::MajorityLoss,
    absent: absent_nodes::EvictedNodesInQuorum,
    predecessors: predecessors::AwaitedPreviousRoleHosts,
    absent_hosts: absent_hosts::AwaitedAbsentHosts,
    supervisor: RoleSupervisor,
    pub(in crate::engine) disks: disks::Disks,
    pub(in crate::engine) input: assignment_input::RoleAssignmentInput,
    pub(in crate::engine) system: system_table_cache::SystemTableCache,
    pub(in crate::engine) rebalance_delay: rebalance_delay::RebalanceDelay,
    pub(in crate::engine) registry: registry::DeclaredRoles,
    configured: configured_roles::ConfiguredRoles,
    pub(in crate::engine) availability: availability::RoleAvailabilityTracker,
    pub(in crate::engine) flapping: flapping::FlapDetector,
    /// Whether the application's runtime responds.
    pulse: Pulse,
    failing_disk: failing_disk::FailingDisk,
    pub(in crate::engine) placement_notifier: placement_events::PlacementNotifier,
    pub(in crate::engine) signals: signals::LoadSignalPublisher,
    /// When this node last looked for tokens of roles without a spec.
    tokens_pruned_at: Instant,
    /// Since when the removal of obsolete tokens has waited for the present view to converge.
    tokens_wait_since: Option<Instant>,
}
