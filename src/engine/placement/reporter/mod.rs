//! [`RoleReporter`]: what applications and operators learn about roles. It writes no row.
//!
//! ```text
//!   RoleAssignmentInput ─▶ report_changes ─┬▶ placement_events: RoleUnplaced, RoleGaveUp, BalanceDiffers
//!                                          ├▶ availability: RoleGap, RoleOverlap
//!                                          └▶ statuses: Status::roles
//!   on request ─▶ problems: for the doctor;  explain: for Cluster::explain and Cluster::what_if
//! ```
//!
//! 1. **It decides nothing.** Placement reads `statuses` only to skip steady roles after a change of the view.
//! 2. **`statuses` is sorted by role name**, and is updated only for `AffectedRoles`.
//! 3. **A leaving node emits no events about roles**, since it sees less and less of them.

mod availability;
mod explain;
mod placement_events;
mod problems;
mod statuses;

use std::sync::Arc;

use crate::engine::RoleStatus;
use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::roles::AffectedRoles;
use crate::util::trial_assert::trial_assert;

#[derive(Debug, Default)]
pub(in crate::engine) struct RoleReporter {
    statuses: Vec<Arc<RoleStatus>>,
    availability: availability::RoleAvailabilityTracker,
    placement_notifier: placement_events::PlacementNotifier,
}

impl RoleReporter {
    /// The roles of the cluster, and where they run.
    pub(in crate::engine) fn statuses(&self) -> &[Arc<RoleStatus>] {
        &self.statuses
    }

    /// Call this after each update of the assignment.
    pub(super) fn report_changes(
        &mut self,
        cx: &mut Context,
        system: &SystemTables,
        view: &View,
        input: &RoleAssignmentInput,
        affected: &AffectedRoles,
    ) {
        if !cx.is_leaving() {
            self.emit_placement_events(cx, system, input, affected);
            self.track_availability(cx, view, input, affected);
        }
        self.update_statuses(system, input, affected);
        trial_assert!(self.statuses.is_sorted_by_key(|status| &status.spec.name), "`Status::role` searches by name");
    }
}
