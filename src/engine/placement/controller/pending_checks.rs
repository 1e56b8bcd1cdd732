//! Roles that changed, and that some parts have not checked since.

use std::collections::BTreeSet;

use crate::roles::{AffectedRoles, AllowedRoleActions, RoleSpec};

/// Maximum number of roles that the supervisor checks at a time. While it does so, the node answers no other node.
const ROLE_CHECK_BATCH: usize = 2_048;

/// Maximum number of names that wait for one part. Roles with ever new names would let them grow without end.
const MAX_PENDING_ROLE_CHECKS: usize = 2 * RoleSpec::MAX_ROLES;

/// The roles that each part has to check. At the beginning, these are all roles.
#[derive(Debug)]
pub(in crate::engine) struct PendingRoleChecks {
    /// The supervisor has not checked these since they changed.
    for_supervisor: AffectedRoles,
    /// These roles wait for a higher permit. The supervisor checks them again when its permit rises.
    awaiting_permit: BTreeSet<String>,
    permit: AllowedRoleActions,
    /// Tokens of these may have become obsolete.
    pub(in crate::engine) for_token_cleanup: AffectedRoles,
    /// It is not known whether these run where they should.
    pub(in crate::engine) for_settled_check: AffectedRoles,
}

impl Default for PendingRoleChecks {
    fn default() -> Self {
        let [fresh, tokens, unchecked] = [const { AffectedRoles::All }; 3];
        Self {
            for_supervisor: fresh,
            awaiting_permit: BTreeSet::new(),
            permit: AllowedRoleActions::Wait,
            for_token_cleanup: tokens,
            for_settled_check: unchecked,
        }
    }
}

impl PendingRoleChecks {
    /// Marks changed roles as pending for every part.
    pub(in crate::engine) fn add(&mut self, affected: &AffectedRoles) {
        for roles in [&mut self.for_supervisor, &mut self.for_token_cleanup, &mut self.for_settled_check] {
            roles.merge(affected);
            roles.widen_to_all_if_more_than(MAX_PENDING_ROLE_CHECKS);
        }
    }

    /// Limits the names that wait for a caller who may never come. Above twice the number of `roles` that exist, most
    /// of them are of removed roles, and it is cheaper to check all roles.
    pub(in crate::engine) fn limit_settled_checks(&mut self, roles: usize) {
        self.for_settled_check.widen_to_all_if_more_than(2 * roles);
    }

    /// Takes the roles that the supervisor has to check under this
    /// permit, at most [`ROLE_CHECK_BATCH`]. `all` returns the names of all roles.
    pub(in crate::engine) fn take_due(
        &mut self,
        permit: AllowedRoleActions,
        all: impl FnOnce() -> BTreeSet<String>,
    ) -> BTreeSet<String> {
        if permit > self.permit {
            self.for_supervisor.merge(&AffectedRoles::Roles(std::mem::take(&mut self.awaiting_permit)));
        }
        self.permit = permit;
        let mut due = match std::mem::take(&mut self.for_supervisor) {
            AffectedRoles::All => all(),
            AffectedRoles::Roles(roles) => roles,
        };
        if let Some(first) = due.iter().nth(ROLE_CHECK_BATCH).cloned() {
            self.for_supervisor = AffectedRoles::Roles(due.split_off(&first));
        }
        for role in &due {
            self.awaiting_permit.remove(role);
        }
        due
    }

    /// Defers a role that [`Self::take_due`] returned until the permit rises.
    pub(in crate::engine) fn defer_until_higher_permit(&mut self, role: String) {
        self.awaiting_permit.insert(role);
    }

    /// Whether there are more roles for the supervisor to check.
    pub(in crate::engine) fn has_more(&self) -> bool {
        !self.for_supervisor.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_checked_again_when_the_supervisor_may_do_more() {
        let roles = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
        let mut pending = PendingRoleChecks::default();
        assert_eq!(pending.take_due(AllowedRoleActions::Move, || ["x".to_owned()].into()), roles(&["x"]));
        let steps: [(&[&str], AllowedRoleActions, &[&str]); 8] = [
            (&["a"], AllowedRoleActions::Wait, &["a"]),
            (&["b"], AllowedRoleActions::Wait, &["b"]),
            (&[], AllowedRoleActions::Start, &["a", "b"]),
            (&["c"], AllowedRoleActions::Start, &["c"]),
            (&[], AllowedRoleActions::Wait, &[]),
            (&[], AllowedRoleActions::Move, &["a", "b", "c"]),
            (&["d"], AllowedRoleActions::Move, &["d"]),
            (&[], AllowedRoleActions::Move, &[]),
        ];
        for (changed, permit, due) in steps {
            pending.add(&AffectedRoles::Roles(roles(changed)));
            assert_eq!(pending.take_due(permit, BTreeSet::new), roles(due), "{changed:?} {permit:?}");
            roles(due)
                .into_iter()
                .filter(|_| permit < AllowedRoleActions::Move)
                .for_each(|role| pending.defer_until_higher_permit(role));
        }
    }

    #[test]
    fn the_number_of_pending_role_names_is_bounded() {
        let mut pending =
            PendingRoleChecks { for_settled_check: AffectedRoles::default(), ..PendingRoleChecks::default() };
        pending
            .add(&AffectedRoles::Roles((0..MAX_PENDING_ROLE_CHECKS).map(|number| format!("job-{number}")).collect()));
        assert_ne!(pending.for_settled_check, AffectedRoles::All);
        pending.add(&AffectedRoles::Roles(["another".to_owned()].into()));
        assert_eq!(pending.for_settled_check, AffectedRoles::All);
    }

    #[test]
    fn names_of_removed_roles_do_not_wait_for_a_caller() {
        let mut pending =
            PendingRoleChecks { for_settled_check: AffectedRoles::default(), ..PendingRoleChecks::default() };
        for number in 1..=7 {
            pending.add(&AffectedRoles::Roles([format!("job-{number}")].into()));
            pending.limit_settled_checks(3);
            assert_eq!(pending.for_settled_check == AffectedRoles::All, number == 7);
        }
    }

    #[test]
    fn many_roles_are_checked_in_several_steps() {
        let mut pending = PendingRoleChecks::default();
        let all = || (0..2 * ROLE_CHECK_BATCH + 1).map(|number| format!("{number:05}")).collect::<BTreeSet<_>>();
        let mut seen = BTreeSet::new();
        for left in [true, true, false] {
            let due = pending.take_due(AllowedRoleActions::Move, all);
            assert!(due.len() <= ROLE_CHECK_BATCH);
            seen.extend(due);
            assert_eq!(pending.has_more(), left);
        }
        assert_eq!(seen, all());
    }
}
