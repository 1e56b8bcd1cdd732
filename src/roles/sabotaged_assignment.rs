//! Breaks placement rules on purpose, for tests: [`assign_roles`](super::assign_roles) gets an input without the data that
//! the rule needs.
//!
//! The nodes still agree with each other. So only a check of where the roles run can detect the error.

use super::assign::assign_roles_with_info;
use super::{
    Assignment, AssignmentComputationInfo, Candidate, ClaimWithHolder, PartitionPolicy, PlacementInput, RoleSpec,
};
use crate::id::{NodeId, ReplicaId};
use crate::sabotage::{Rule, is_broken};

/// The assignment that the node `own` computes while it breaks placement rules; `None` if it breaks none.
pub(crate) fn assign_roles_with_injected_bug(
    input: &PlacementInput<'_>,
    own: ReplicaId,
) -> Option<(Assignment, AssignmentComputationInfo)> {
    let rules = [Rule::UnsortedOrphans, Rule::NoStickiness, Rule::NoBound, Rule::NoPolicy, Rule::NoConstraints];
    if !rules.into_iter().any(is_broken) {
        return None;
    }
    let mut candidates: Vec<Candidate> = input.candidates.to_vec();
    let mut roles: Vec<RoleSpec> = input.roles.to_vec();
    let mut holdings: Vec<ClaimWithHolder> = input.holdings.to_vec();
    for spec in &mut roles {
        if is_broken(Rule::NoPolicy) {
            spec.partition = PartitionPolicy::Overlap;
        }
        if is_broken(Rule::NoConstraints) {
            spec.requires.clear();
            spec.apart_from.clear();
            spec.spread_over = None;
        }
    }
    if is_broken(Rule::UnsortedOrphans) {
        for candidate in &mut candidates {
            // The new names have the same order but other hashes.
            let name = format!("{:x}-{}", own.0, candidate.node);
            candidate.node = NodeId::new(name).expect("nodes that break rules have short names");
        }
    }
    if is_broken(Rule::NoStickiness) {
        holdings.retain(|holding| !holding.claim.intends_to_keep_role());
    }
    for holding in &mut holdings {
        holding.claim.pinned |= is_broken(Rule::NoBound);
    }
    Some(assign_roles_with_info(&PlacementInput {
        candidates: &candidates,
        roles: &roles,
        holdings: &holdings,
        ..*input
    }))
}
