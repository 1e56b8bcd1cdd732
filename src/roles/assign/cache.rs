//! Caches the current assignment, and computes it again only after a change that can affect it.
//!
//! Most changes of claims move no role: a task has started or restarted. So this module keeps, for each role, a hash of
//! the claim data that the assignment depends on. If a hash or a spec changes, the assignment is computed again: for
//! [only the roles that can change](super::incremental) if that gives the same result, otherwise from scratch. So equal
//! inputs give equal assignments, whatever happened before.

use std::collections::{BTreeMap, BTreeSet};

use xxhash_rust::xxh3::Xxh3;

use super::incremental::{PlanSummary, SummarizedPlan};
use super::{Assignment, AssignmentComputationInfo, PlacementInput, assign_roles_with_info};
use crate::roles::AffectedRoles;

/// The assignment for the last input.
#[derive(Debug, Default)]
pub(crate) struct RoleAssignmentCache {
    assignment: Assignment,
    notes: AssignmentComputationInfo,
    /// `None` if the next computation has to cover all roles.
    summary: Option<PlanSummary>,
    /// Has only roles with a spec or a claim.
    claim_hashes: BTreeMap<String, u128>,
    /// Whether the age of instances can matter for any role: some roles exclude each other, or two processes of one
    /// node are in the view.
    depends_on_age: bool,
    /// Whether the view has changed, or a load that the last plan has read.
    is_outdated: bool,
    /// The sum of the numbers of roles over all runs of the planner.
    planned_roles: usize,
}

impl RoleAssignmentCache {
    pub(crate) fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    pub(crate) fn computation_info(&self) -> AssignmentComputationInfo {
        self.notes
    }

    #[cfg(feature = "internals")]
    pub(crate) fn planned_roles(&self) -> usize {
        self.planned_roles
    }

    #[cfg(feature = "internals")]
    pub(crate) fn role_name_count(&self) -> usize {
        self.claim_hashes.len()
    }

    /// Call this when the load of a candidate changes. Returns whether the assignment needs an update.
    pub(crate) fn on_load_changed(&mut self) -> bool {
        self.is_outdated |= self.notes.uses_loads;
        self.is_outdated
    }

    /// Call this when the candidates, the roster, the balance or `calm` change. The next update plans all roles.
    pub(crate) fn on_view_changed(&mut self) {
        self.is_outdated = true;
        self.summary = None;
    }

    /// Updates the assignment for a new input. `specs` are the roles with new specs, and `affected` the roles with new
    /// claims. Returns the roles whose hosts have changed.
    pub(crate) fn update(
        &mut self,
        input: &PlacementInput<'_>,
        specs: &AffectedRoles,
        affected: &AffectedRoles,
    ) -> AffectedRoles {
        if !self.should_recompute(input, specs, affected) {
            return AffectedRoles::default();
        }
        if let Some(moved) = self.update_unsettled_roles(input, specs, affected) {
            return moved;
        }
        self.count_planned_roles(input.roles.len());
        if self.depends_on_age {
            let (assignment, notes) = assign_roles_with_info(input);
            return self.replace(assignment, notes);
        }
        let plan = SummarizedPlan::of_all_roles(input);
        let moved = self.replace(plan.assignment, plan.info);
        self.summary = Some(plan.summary);
        moved
    }

    /// Plans only the roles that changed or are unsettled. Returns `None` if that is not enough.
    fn update_unsettled_roles(
        &mut self,
        input: &PlacementInput<'_>,
        specs: &AffectedRoles,
        affected: &AffectedRoles,
    ) -> Option<AffectedRoles> {
        let mut last = self.summary.take().filter(|_| !self.depends_on_age)?;
        let (AffectedRoles::Roles(specs), AffectedRoles::Roles(affected)) = (specs, affected) else { return None };
        let mut roles = std::mem::take(&mut last.unsettled);
        roles.extend(specs.union(affected).chain(&last.movable).cloned());
        self.count_planned_roles(roles.len());
        let plan = SummarizedPlan::of_roles(input, &roles, !specs.is_empty(), &self.assignment, last)?;
        (self.notes, self.summary) = (plan.info, Some(plan.summary));
        Some(self.assignment.replace_roles(&roles, plan.assignment))
    }

    fn count_planned_roles(&mut self, roles: usize) {
        self.planned_roles = self.planned_roles.saturating_add(roles);
    }

    /// Replaces the assignment with one that was made elsewhere. Returns the roles whose hosts have changed.
    pub(crate) fn replace(&mut self, assignment: Assignment, notes: AssignmentComputationInfo) -> AffectedRoles {
        (self.notes, self.summary) = (notes, None);
        let before = std::mem::replace(&mut self.assignment, assignment);
        self.assignment.roles_moved_since(&before)
    }

    /// Whether the assignment can be different now.
    fn should_recompute(
        &mut self,
        input: &PlacementInput<'_>,
        specs: &AffectedRoles,
        affected: &AffectedRoles,
    ) -> bool {
        let mut matters = std::mem::take(&mut self.is_outdated) || *affected == AffectedRoles::All || !specs.is_empty();
        if matters {
            let one_run_each = input.candidates.is_sorted_by(|one, other| one.node < other.node);
            let by_age = !one_run_each || input.roles.iter().any(|spec| !spec.apart_from.is_empty());
            if std::mem::replace(&mut self.depends_on_age, by_age) != by_age || *affected == AffectedRoles::All {
                let bearing = |role: &str| (role.to_owned(), hash_relevant_claims(input, role, by_age));
                self.claim_hashes.clear();
                self.claim_hashes.extend(input.role_names().into_iter().map(bearing));
                return true;
            }
        }
        let AffectedRoles::Roles(roles) = affected else { return true };
        for role in roles {
            let now = hash_relevant_claims(input, role, self.depends_on_age);
            matters |= if input.spec(role).is_none() && input.claims_on_role(role).is_empty() {
                self.claim_hashes.remove(role).is_some()
            } else {
                self.claim_hashes.insert(role.clone(), now) != Some(now)
            };
        }
        matters
    }
}

impl Assignment {
    /// Takes these roles from `part`, which has no others. Returns those that [moved](Self::roles_moved_since).
    fn replace_roles(&mut self, roles: &BTreeSet<String>, part: Self) -> AffectedRoles {
        let mut before = Self::default();
        for role in roles {
            before.hosts.extend(self.hosts.remove_entry(role));
            before.policy_block.extend(self.policy_block.take(role));
            self.missing.remove(role);
        }
        let moved = part.roles_moved_since(&before);
        self.hosts.extend(part.hosts);
        self.missing.extend(part.missing);
        self.policy_block.extend(part.policy_block);
        self.cap = part.cap;
        moved
    }

    /// The roles whose hosts differ from an earlier assignment, or that are held back in only one of the two.
    fn roles_moved_since(&self, before: &Self) -> AffectedRoles {
        let mut moved = AffectedRoles::default();
        let (mut now, mut then) = (self.hosts.iter().peekable(), before.hosts.iter().peekable());
        while let Some(one) = now.peek().or_else(|| then.peek()).copied() {
            let role = then.peek().map_or(one.0, |other| one.0.min(other.0));
            if now.next_if(|(name, _)| *name == role) != then.next_if(|(name, _)| *name == role) {
                moved.add(role);
            }
        }
        for role in self.awaited.keys().chain(before.awaited.keys()) {
            if self.awaited(role) != before.awaited(role) {
                moved.add(role);
            }
        }
        self.policy_block.symmetric_difference(&before.policy_block).for_each(|role| moved.add(role));
        moved
    }
}

/// A hash of the claim data of a role that the assignment depends on. Instance ids and the pins of tasks matter only
/// if `by_age` is set, if there are too many instances, or if one is being handed over.
fn hash_relevant_claims(input: &PlacementInput<'_>, role: &str, by_age: bool) -> u128 {
    let claims = input.claims_on_role(role);
    let spec = input.spec(role);
    let count = spec.map_or(0, |spec| spec.count as usize);
    let by_age = by_age
        || claims.iter().any(|holding| holding.claim.successor().is_some())
        || claims.iter().filter(|holding| holding.claim.intends_to_keep_role()).count() > count;
    let mut hash = Xxh3::new();
    for holding in claims {
        hash.update(&holding.fingerprint_bytes());
        let start = spec.and_then(|spec| input.awaited_start(spec, &holding.claim));
        hash.update(&[start.map_or(u8::MAX, |age| age as u8)]);
        if by_age {
            hash.update(&[holding.claim.is_pinned_by_task(), holding.claim.delays_displacement()].map(u8::from));
            let started = holding.claim.started;
            hash.update(&started.stamp.0.to_be_bytes());
            hash.update(&started.replica.0.to_be_bytes());
        }
    }
    hash.digest128()
}
