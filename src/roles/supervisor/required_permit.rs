//! The permit that a role of this node waits for.

use super::instance::RoleInstancePhase;
use super::{AllowedRoleActions, RoleSupervisor, SupervisorInput};

impl RoleSupervisor {
    /// The lowest permit under which [`Self::reconcile`] would start, stop, move or restart a role, or raise its
    /// token. `None` if there is nothing to do under any permit. Ignores the permit of `scene`.
    pub(crate) fn permit_needed_for_next_action(
        &self,
        role: &str,
        placement_input: &SupervisorInput<'_>,
    ) -> Option<AllowedRoleActions> {
        let SupervisorInput { placement: input, assignment, .. } = *placement_input;
        let Some(instance) = self.instances.get(role) else {
            return self.should_start(role, placement_input).map(|_| AllowedRoleActions::Start);
        };
        let has_other_spec = || input.spec(role).map(|spec| self.own_specs.instead_of(spec)) != Some(&*instance.spec);
        let is_misplaced = || !assignment.wants(role, self.own) || has_other_spec();
        let is_due = match instance.phase {
            RoleInstancePhase::Stopped { to } | RoleInstancePhase::Draining { to: Some(to) } => {
                !assignment.allows_successor(role, to)
            }
            RoleInstancePhase::Yielding { to } => !assignment.wants(role, to),
            RoleInstancePhase::Draining { to: None } => false,
            RoleInstancePhase::Excluded { .. } => has_other_spec(),
            RoleInstancePhase::Backoff { .. } | RoleInstancePhase::Restarting => is_misplaced(),
            RoleInstancePhase::Starting | RoleInstancePhase::Running => {
                is_misplaced() || placement_input.token_to_exceed(role) > Some(instance.token)
            }
        };
        is_due.then_some(AllowedRoleActions::Move)
    }

    /// Whether this node has an instance of a role, in any state.
    pub(crate) fn has_instance(&self, role: &str) -> bool {
        self.instances.contains_key(role)
    }
}
