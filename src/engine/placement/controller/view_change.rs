//! Which roles a change of the view affects. A rolling deployment changes the view several times for each node, and
//! most roles keep their claims, hosts and tokens meanwhile.

use std::collections::BTreeSet;

use crate::engine::RoleStatus;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::reporter::RoleReporter;
use crate::engine::placement::system_tables::SystemTables;
use crate::id::ReplicaId;
use crate::roles::{AffectedRoles, ClaimState};

/// How an update of the candidates has changed the assignment input.
#[derive(Debug)]
pub(super) enum ViewChange {
    /// Nothing but loads has changed.
    None,
    Members {
        /// Those that have entered or left the view, or the set of live members outside it.
        changed: BTreeSet<ReplicaId>,
        /// Whether the planner reads anything that has changed.
        affects_planner: bool,
    },
    /// A rule has changed that applies to every role.
    Rules,
}

impl PlacementController {
    /// The roles that need a check after these members have changed, even if their claims and hosts stay: those that
    /// are not steady, those of this node, and those with a token of such a member, whose instance may have ended.
    pub(super) fn roles_sensitive_to(
        &self,
        members: &BTreeSet<ReplicaId>,
        system: &SystemTables,
        reporter: &RoleReporter,
    ) -> AffectedRoles {
        let mut roles = AffectedRoles::Roles(self.supervisor.hosted_role_names().cloned().collect());
        for status in reporter.statuses().iter().filter(|status| !is_steady(status)) {
            roles.add(&status.spec.name);
        }
        for role in system.seen_fencing_tokens().roles_with_tokens_of(members) {
            roles.add(role);
        }
        roles
    }
}

/// The roles that one of these members claims.
pub(super) fn roles_claimed_by(members: &BTreeSet<ReplicaId>, system: &SystemTables) -> AffectedRoles {
    let claims = system.claims().keys().filter(|(_, holder)| members.contains(holder));
    AffectedRoles::Roles(claims.map(|(role, _)| role.clone()).collect())
}

/// Whether a role runs at its count on exactly its assigned hosts.
fn is_steady(status: &RoleStatus) -> bool {
    status.unplaced.is_none()
        && !status.spec.is_on_every_node()
        && status.assigned.len() == status.wanted as usize
        && status.hosts.iter().map(|host| &host.node).eq(&status.assigned)
        && status.hosts.iter().all(|host| host.state == ClaimState::Running)
}
