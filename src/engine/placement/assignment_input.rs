//! The assignment input that every member builds from the same
//! rows, its fingerprint, and the assignment that follows from it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::agreement::Fingerprint;
use crate::engine::QueueHost;
use crate::engine::api::status::Unplaced;
use crate::engine::placement::fingerprints::PlacementFingerprints;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::id::{NodeId, ReplicaId};
use crate::roles::{
    self, AffectedRoles, Assignment, AssignmentComputationInfo, Balance, Candidate, Claim, ClaimState, ClaimWithHolder,
    PartitionPolicy, PlacementInput, RoleAssignmentCache, RoleSpec,
};
use crate::sabotage::{Rule, is_broken};
use crate::util::suggest::closest_name;

/// The assignment input of this node, updated role by role.
#[derive(Default)]
pub(in crate::engine) struct RoleAssignmentInput {
    pub(in crate::engine) candidates: Vec<Candidate>,
    pub(in crate::engine) roles: Vec<RoleSpec>,
    pub(in crate::engine) holdings: Vec<ClaimWithHolder>,
    /// The number of voters, as [`Electorate::protocol_size`](roles::Electorate::protocol_size) gives it.
    pub(in crate::engine) roster: usize,
    pub(in crate::engine) queue_hosts: Arc<[QueueHost]>,
    pub(in crate::engine) balance: Balance,
    pub(in crate::engine) allows_rebalance: bool,
    pub(in crate::engine) fingerprint: Fingerprint,
    pub(in crate::engine) cached_assignment: RoleAssignmentCache,
    pub(in crate::engine) fingerprints: PlacementFingerprints,
}

impl RoleAssignmentInput {
    pub(in crate::engine) fn placement_input(&self) -> PlacementInput<'_> {
        let Self { ref candidates, ref roles, ref holdings, balance, allows_rebalance, .. } = *self;
        let roster = self.roster;
        let makes_room = !is_broken(Rule::NoRoomMade);
        PlacementInput { candidates, roles, holdings, roster, balance, calm: allows_rebalance, makes_room }
    }

    pub(in crate::engine) fn assignment(&self) -> &Assignment {
        self.cached_assignment.assignment()
    }

    /// Updates the specs of the affected roles. If there are too many roles, only the first by name count.
    pub(super) fn refresh_specs(&mut self, system: &SystemTables, affected: &AffectedRoles) {
        let rows = system.role_rows();
        let spec = |role: &str| rows.effective_row(role).and_then(|(_, row)| row.spec.clone()).into_iter().collect();
        let all = || rows.effective_specs().take(RoleSpec::MAX_ROLES).cloned().collect();
        roles::rebuild_affected_role_entries(&mut self.roles, affected, |spec| &spec.name, spec, all);
    }

    /// Updates the claims of members of the view on the affected roles.
    pub(super) fn refresh_claims(&mut self, system: &SystemTables, view: &View, affected: &AffectedRoles) {
        let claims = system.claims();
        let holding = |((role, holder), claim): (&(String, ReplicaId), &Claim)| {
            view.contains(*holder).then(|| ClaimWithHolder {
                role: role.clone(),
                holder: *holder,
                claim: claim.clone(),
            })
        };
        let of = |role: &str| system.claims_on_role(role).filter_map(holding).collect();
        let all = || claims.iter().filter_map(holding).collect();
        roles::rebuild_affected_role_entries(&mut self.holdings, affected, |holding| &holding.role, of, all);
    }

    /// Returns whether the planner reads the same as before, apart from loads.
    pub(super) fn replace_candidates(
        &mut self,
        candidates: Vec<Candidate>,
        roster: usize,
        balance: Balance,
        is_calm: bool,
    ) -> bool {
        let is_same = (!self.has_majority_roles() || self.roster == roster)
            && self.balance == balance
            && self.allows_rebalance == is_calm
            && self.candidates.len() == candidates.len()
            && self.candidates.iter().zip(&candidates).all(|(one, other)| one.is_equal_except_for_load(other));
        if self.candidates.iter().zip(&candidates).any(|(one, other)| one.load != other.load) {
            self.cached_assignment.on_load_changed();
        }
        self.candidates = candidates;
        self.roster = roster;
        self.balance = balance;
        self.allows_rebalance = is_calm;
        is_same
    }

    pub(super) fn on_view_changed(&mut self) {
        let mut fingerprints = std::mem::take(&mut self.fingerprints);
        fingerprints.update_view(&self.placement_input());
        self.fingerprints = fingerprints;
        self.cached_assignment.on_view_changed();
    }

    /// Updates the assignment, and returns the roles whose hosts changed.
    pub(super) fn update_assignment(
        &mut self,
        own: ReplicaId,
        specs: &AffectedRoles,
        affected: &AffectedRoles,
    ) -> AffectedRoles {
        let mut kept = std::mem::take(&mut self.cached_assignment);
        let mut placement_fingerprints = std::mem::take(&mut self.fingerprints);
        let placement_input = self.placement_input();
        placement_fingerprints.update_input(&placement_input, specs, affected);
        let moved = match sabotaged_assignment(&placement_input, own, &mut placement_fingerprints) {
            Some((assignment, notes)) => {
                kept.replace(assignment, notes);
                // On an ineligible host, a role can become unplaced without a move.
                AffectedRoles::All
            }
            None => {
                let moved = kept.update(&placement_input, specs, affected);
                if !moved.is_empty() || *affected == AffectedRoles::All {
                    placement_fingerprints.update_assignment(kept.assignment());
                }
                moved
            }
        };
        self.fingerprint = placement_fingerprints.fingerprint();
        self.fingerprints = placement_fingerprints;
        self.cached_assignment = kept;
        moved
    }
}

impl RoleAssignmentInput {
    pub(in crate::engine) fn needs_majority(&self, role: &str) -> bool {
        self.placement_input().spec(role).is_some_and(|spec| spec.partition == PartitionPolicy::Majority)
    }

    pub(in crate::engine) fn has_majority_roles(&self) -> bool {
        self.roles.iter().any(|role| role.partition == PartitionPolicy::Majority)
    }

    /// The claims on a role.
    pub(in crate::engine) fn claims_of(&self, role: &str) -> &[ClaimWithHolder] {
        roles::claims_for_role(&self.holdings, role)
    }

    /// The name of a member of the view.
    pub(in crate::engine) fn node_name_of(&self, replica: ReplicaId) -> Option<&NodeId> {
        self.candidates.iter().find(|candidate| candidate.replica == replica).map(|candidate| &candidate.node)
    }

    /// How many members of the view can host a role at all.
    pub(in crate::engine) fn eligible_host_count(&self, spec: &RoleSpec) -> usize {
        self.candidates.iter().filter(|candidate| candidate.can_host(spec)).count()
    }

    /// The kind with the most similar name among those that members of the view registered, if one is similar.
    pub(in crate::engine) fn most_similar_role_kind_name(&self, kind: &str) -> Option<String> {
        let kinds: BTreeSet<&str> =
            self.candidates.iter().flat_map(|candidate| candidate.kinds.iter().map(String::as_str)).collect();
        closest_name(kind, kinds).map(str::to_owned)
    }

    /// Why a role has no host, or `None` if it has one.
    pub(in crate::engine) fn unplaced_reason(&self, spec: &RoleSpec) -> Option<Unplaced> {
        let mut able = self.candidates.iter().filter(|candidate| candidate.can_host(spec)).peekable();
        if able.peek().is_none() {
            let mut builders = self.candidates.iter().filter(|candidate| candidate.kinds.contains(&spec.kind));
            let has_builder = builders.clone().next().is_some();
            // Such a member does not vote.
            if builders.any(|candidate| spec.accepts_labels(&candidate.labels)) {
                return Some(Unplaced::Partition);
            }
            return Some(if has_builder { Unplaced::NoLabels } else { Unplaced::NoKind });
        }
        if !self.assignment().hosts(&spec.name).is_empty() {
            return None;
        }
        let failed = |replica| {
            let mut claims = self.claims_of(&spec.name).iter();
            claims.any(|h| h.holder == replica && matches!(h.claim.state, ClaimState::Failed { .. }))
        };
        let all_failed = able.all(|candidate| failed(candidate.replica));
        Some(if self.is_blocked_by_partition_policy(spec) {
            Unplaced::Partition
        } else if all_failed {
            Unplaced::AllFailed
        } else {
            Unplaced::Apart
        })
    }

    /// Whether the partition policy of a role keeps it from running on this side of a partition.
    pub(in crate::engine) fn is_blocked_by_partition_policy(&self, spec: &RoleSpec) -> bool {
        spec.partition != PartitionPolicy::Overlap && self.assignment().is_blocked_by_partition_policy(&spec.name)
    }
}

/// The assignment if a rule of placement is broken on purpose. The fingerprint must not cover what each node
/// computes. Otherwise the nodes would just never agree, and none would act on its wrong assignment.
#[cfg(feature = "sabotage")]
fn sabotaged_assignment(
    placement_input: &PlacementInput<'_>,
    own: ReplicaId,
    placement_fingerprints: &mut PlacementFingerprints,
) -> Option<(Assignment, AssignmentComputationInfo)> {
    let (assignment, notes) = roles::assign_roles_with_injected_bug(placement_input, own)?;
    let nothing = Assignment::default();
    placement_fingerprints.update_assignment(if is_broken(Rule::UnsortedOrphans) { &nothing } else { &assignment });
    Some((assignment, notes))
}

#[cfg(not(feature = "sabotage"))]
fn sabotaged_assignment(
    _: &PlacementInput<'_>,
    _: ReplicaId,
    _: &mut PlacementFingerprints,
) -> Option<(Assignment, AssignmentComputationInfo)> {
    None
}
