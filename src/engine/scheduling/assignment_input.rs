//! The assignment input that every member builds from the same
//! rows, its fingerprint, and the assignment that follows from it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::convergence::Fingerprint;
use crate::engine::QueueHost;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::features::Features;
use crate::engine::protocol::message::MemberInfo;
use crate::engine::scheduling::RoleManager;
use crate::engine::scheduling::fingerprints::PlacementFingerprints;
use crate::engine::scheduling::system_table_cache::SystemTableCache;
use crate::engine::scheduling::view_change::ViewChange;
use crate::engine::{Event, MemberSets};
use crate::id::{MemberSetId, NodeId, ReplicaId};
use crate::membership::SwimState;
use crate::roles::{
    self, AffectedRoles, Assignment, AssignmentComputationInfo, Balance, Candidate, Claim, ClaimWithHolder, Electorate,
    PlacementInput, RoleAssignmentCache, RoleSpec, StartWait, VotingRule, is_worker_kind, queue_of_shard,
};
use crate::time::Instant;
use crate::util::sorted_map::SortedMap;

/// The assignment input of this node, updated role by role.
#[derive(Default)]
pub(in crate::engine) struct RoleAssignmentInput {
    pub(in crate::engine) candidates: Vec<Candidate>,
    /// The candidates as a set.
    pub(in crate::engine) in_view: BTreeSet<ReplicaId>,
    /// Live members that are not in the view and have not left.
    pub(in crate::engine) live_outside_view: BTreeSet<ReplicaId>,
    /// The members of the view whose applications are stalled.
    pub(in crate::engine) stalled: BTreeSet<ReplicaId>,
    pub(in crate::engine) roles: Vec<RoleSpec>,
    pub(in crate::engine) holdings: Vec<ClaimWithHolder>,
    pub(in crate::engine) electorate: Electorate,
    pub(in crate::engine) voting_rule: VotingRule,
    /// The members of the roster that do not vote.
    pub(in crate::engine) non_voters: BTreeSet<ReplicaId>,
    /// The voters whose absence costs this side the majority.
    pub(in crate::engine) missing_voters: Vec<NodeId>,
    /// The members outside the view that belong to another island, and since when that is known.
    pub(in crate::engine) islanders: SortedMap<ReplicaId, Instant>,
    /// Whether the view lacks a majority, but has one with the live members that still pull the rows.
    pub(in crate::engine) has_majority_only_with_newcomers: bool,
    pub(in crate::engine) member_sets: MemberSets,
    /// The members of the view that lack [`Features::MARKED_MESSAGES`], in order.
    pub(in crate::engine) plain_readers: Vec<ReplicaId>,
    /// The features of the members of the view, in order.
    pub(in crate::engine) member_features: Vec<(ReplicaId, Features)>,
    pub(in crate::engine) queue_hosts: Arc<[QueueHost]>,
    pub(in crate::engine) balance: Balance,
    pub(in crate::engine) allows_rebalance: bool,
    pub(in crate::engine) start_wait: StartWait,
    pub(in crate::engine) makes_room: bool,
    /// Whether all members of the view have [`Features::ROLE_AGREEMENT`].
    pub(in crate::engine) has_role_agreement: bool,
    /// The features that all declared members have, Down ones included.
    pub(in crate::engine) roster_features: Features,
    pub(in crate::engine) fingerprint: Fingerprint,
    pub(in crate::engine) cached_assignment: RoleAssignmentCache,
    pub(in crate::engine) fingerprints: PlacementFingerprints,
}

impl RoleAssignmentInput {
    pub(in crate::engine) fn placement_input(&self) -> PlacementInput<'_> {
        let Self { ref candidates, ref roles, ref holdings, balance, allows_rebalance, start_wait, makes_room, .. } =
            *self;
        let roster = self.electorate.protocol_size();
        PlacementInput { candidates, roles, holdings, roster, balance, calm: allows_rebalance, start_wait, makes_room }
    }

    pub(in crate::engine) fn assignment(&self) -> &Assignment {
        self.cached_assignment.assignment()
    }

    /// Updates the specs of the affected roles. If there are too many roles, only the first by name count.
    fn refresh_specs(&mut self, system: &SystemTableCache, affected: &AffectedRoles) {
        let rows = system.role_rows();
        let spec = |role: &str| rows.effective_row(role).and_then(|(_, row)| row.spec.clone()).into_iter().collect();
        let all = || rows.effective_specs().take(RoleSpec::MAX_ROLES).cloned().collect();
        roles::rebuild_affected_role_entries(&mut self.roles, affected, |spec| &spec.name, spec, all);
    }

    /// Updates the claims of members of the view on the affected roles.
    fn refresh_claims(&mut self, system: &SystemTableCache, affected: &AffectedRoles) {
        let (claims, in_view) = (system.claims(), &self.in_view);
        let holding = |((role, holder), claim): (&(String, ReplicaId), &Claim)| {
            in_view.contains(holder).then(|| ClaimWithHolder {
                role: role.clone(),
                holder: *holder,
                claim: claim.clone(),
            })
        };
        let of = |role: &str| system.claims_on_role(role).filter_map(holding).collect();
        let all = || claims.iter().filter_map(holding).collect();
        roles::rebuild_affected_role_entries(&mut self.holdings, affected, |holding| &holding.role, of, all);
    }

    fn on_view_changed(&mut self) {
        let mut fingerprints = std::mem::take(&mut self.fingerprints);
        fingerprints.update_view(&self.placement_input());
        self.fingerprints = fingerprints;
        self.cached_assignment.on_view_changed();
    }

    /// Updates the assignment, and returns the roles whose hosts changed.
    fn update_assignment(&mut self, own: ReplicaId, specs: &AffectedRoles, affected: &AffectedRoles) -> AffectedRoles {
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

/// The assignment if a rule of placement is broken on purpose. The fingerprint must not cover what each node
/// computes. Otherwise the nodes would just never agree, and none would act on its wrong assignment.
#[cfg(feature = "sabotage")]
fn sabotaged_assignment(
    placement_input: &PlacementInput<'_>,
    own: ReplicaId,
    placement_fingerprints: &mut PlacementFingerprints,
) -> Option<(Assignment, AssignmentComputationInfo)> {
    use crate::sabotage::{Rule, is_broken};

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

impl RoleManager {
    /// Updates the assignment input from the system tables and, if `whole`,
    /// from membership. Returns the roles that changed in any way.
    pub(in crate::engine) fn update_assignment_input(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        whole: bool,
    ) -> AffectedRoles {
        self.refresh_system_tables(cx);
        let touched = self.system.changed_roles_mut();
        let (specs, mut affected) = (std::mem::take(&mut touched.specs), std::mem::take(&mut touched.claims));
        let mut to_check = AffectedRoles::default();
        match if whole { self.update_candidates(cx, members) } else { ViewChange::None } {
            ViewChange::None => {}
            ViewChange::Members { changed, affects_planner } => {
                affected.merge(&self.roles_claimed_by(&changed));
                to_check = self.roles_sensitive_to(&changed);
                if affects_planner {
                    self.input.on_view_changed();
                    self.update_candidate_counts();
                }
            }
            ViewChange::Rules => affected = AffectedRoles::All,
        }
        self.configured.is_stale |= whole || !specs.is_empty();
        self.update_own_arguments(cx, &specs);
        self.input.refresh_specs(&self.system, &specs);
        self.input.refresh_claims(&self.system, &affected);
        affected.merge(&specs);
        let moved = self.input.update_assignment(cx.own_id, &specs, &affected);
        self.rebalance_delay.was_uneven |= self.input.cached_assignment.computation_info().uneven;
        affected.merge(&moved);
        affected.merge(&to_check);
        affected
    }

    /// A digest shows that its sender has a cluster, but none of this node's writes.
    pub(in crate::engine) fn on_foreign_digest(&mut self, cx: &Context, sender: ReplicaId) {
        if self.input.live_outside_view.contains(&sender) {
            self.input.islanders.entry(sender).or_insert(cx.now.instant);
        }
        if self.input.has_majority_only_with_newcomers && self.stays_apart(cx, sender) {
            self.invalidate_members();
        }
    }

    /// Whether a member of another island has had the time to arrive. Its side may run the same roles.
    fn stays_apart(&self, cx: &Context, member: ReplicaId) -> bool {
        let since = self.input.islanders.get(&member);
        since.is_some_and(|since| cx.now.instant.since(*since) >= cx.config.timing.membership.suspicion)
    }

    /// How many of the live members outside the view are on their way into it.
    fn count_newcomers(&self, cx: &Context, members: &Members, outside: &BTreeSet<ReplicaId>) -> usize {
        let admitted = outside.iter().filter(|member| members.roster.is_admitted(**member));
        admitted.filter(|member| self.is_voter(**member) && !self.stays_apart(cx, **member)).count()
    }

    /// A member that leaves or is unready may still keep jobs, but is no candidate for running them. One whose disk
    /// fails may only run them.
    fn queue_host(&self, candidate: &Candidate) -> Option<QueueHost> {
        let registered = &self.system.members().get(&candidate.replica)?.kinds;
        let mut kinds: BTreeSet<_> = registered.iter().filter(|kind| queue_of_shard(kind).is_some()).cloned().collect();
        kinds.extend(candidate.kinds.iter().filter(|kind| is_worker_kind(kind)).cloned());
        if kinds.is_empty() {
            return None;
        }
        let serves_workers = self.system.protocol_features_of(candidate.replica).contains(Features::JOB_WORKERS);
        Some(QueueHost { replica: candidate.replica, serves_workers, kinds, labels: candidate.labels.clone() })
    }

    /// Builds the list of candidates from membership and from what the members declare.
    fn update_candidates(&mut self, cx: &mut Context, members: &mut Members) -> ViewChange {
        self.input.roster_features = self.system.common_protocol_features(self.system.members().keys());
        let alive = |replica: ReplicaId| {
            replica == cx.own_id
                || (members.roster.is_admitted(replica)
                    && !members.leavers.contains_key(&replica)
                    && members.swim.member(replica).is_some_and(|(_, liveness)| liveness != SwimState::Down))
        };
        let in_view: BTreeSet<ReplicaId> = self.system.members().keys().copied().filter(|it| alive(*it)).collect();
        members.withdrawn = self.withdrawn_voters(&in_view);
        self.update_non_voters(members);
        let system = &self.system;
        let living: Vec<(&ReplicaId, &MemberInfo)> =
            system.members().iter().filter(|(owner, _)| in_view.contains(owner)).collect();
        // An unready member builds only the kinds that no other member can build. Only a voter replaces a voter.
        let ready = living.iter().filter(|(_, info)| !info.unready && !info.is_leaving && !info.late);
        let is_offered = |kind: &String, unready: ReplicaId| {
            let mut others = ready.clone().filter(|(other, _)| self.is_voter(**other) || !self.is_voter(unready));
            others.any(|(_, info)| info.kinds.contains(kind))
        };
        let candidate = |(replica, info): &(&ReplicaId, &MemberInfo)| {
            let builds =
                |kind: &&String| !info.is_leaving && !info.late && (!info.unready || !is_offered(kind, **replica));
            let kinds = info.kinds.iter().filter(builds).cloned().collect();
            let (node, labels) = (info.node.clone(), info.labels.clone());
            let load = system.member_load_bucket(**replica);
            Candidate { node, replica: **replica, kinds, labels, load, is_voter: self.is_voter(**replica) }
        };
        let mut candidates: Vec<Candidate> = living.iter().map(candidate).collect();
        candidates.sort_by(|one, other| (&one.node, one.replica).cmp(&(&other.node, other.replica)));
        let balance_of = |(member, info): &(&ReplicaId, &MemberInfo)| {
            let is_by_hash = system.protocol_features_of(**member).contains(Features::PLACES_BY_HASH);
            if is_by_hash { Balance::Rendezvous } else { info.balance }
        };
        // Of all members' settings, the one that moves the least applies.
        let balance = living.iter().map(balance_of).min().unwrap_or(cx.config.balance);
        let first = candidates.first().map(|candidate| candidate.replica);
        let told = first.and_then(|first| system.members().get(&first)).is_some_and(|info| info.allows_rebalance);
        let calm = self.track_view_stability(cx, members, &candidates) && told;
        self.rebalance_delay.ignores_declaration = told && !calm;
        let outside = members.live_members_outside_view(&in_view);
        let common = self.system.common_protocol_features(&in_view);
        let had_role_agreement =
            std::mem::replace(&mut self.input.has_role_agreement, common.contains(Features::ROLE_AGREEMENT));
        members.common_features = common;
        self.take_disk_census(cx, members, &in_view);
        let voters = candidates.iter().filter(|candidate| candidate.is_voter).count();
        self.update_absent_nodes(members);
        let electorate = self.electorate(members, self.absent.counted.len(), voters);
        self.input.islanders.retain(|member, _| outside.contains(member));
        let newcomers = self.count_newcomers(cx, members, &outside);
        let has_majority_only_with_newcomers =
            !electorate.is_majority(voters) && electorate.is_majority(voters + newcomers);
        if in_view != self.input.in_view {
            self.absent_hosts.on_view_changed();
        }
        self.input.member_sets = self.member_sets(members, &in_view);
        self.input.plain_readers = self.system.members_without(Features::MARKED_MESSAGES, &in_view);
        self.input.member_features =
            in_view.iter().map(|member| (*member, self.system.protocol_features_of(*member))).collect();
        self.input.queue_hosts = candidates.iter().filter_map(|candidate| self.queue_host(candidate)).collect();
        // The first member removes the obsolete tokens of all roles.
        let becomes_first = first == Some(cx.own_id) && !self.is_first_in_view(cx);
        let is_roster_read = self.has_majority_roles();
        let input = &mut self.input;
        let start_wait = if common.contains(Features::REVISION_0_1_6) {
            StartWait::Bounded
        } else if common.contains(Features::AWAITS_STARTS) {
            StartWait::Unbounded
        } else {
            StartWait::None
        };
        let makes_room = common.contains(Features::REVISION_0_1_6);
        let has_same_rules = (input.start_wait, input.makes_room) == (start_wait, makes_room)
            && input.has_role_agreement == had_role_agreement
            && input.has_majority_only_with_newcomers == has_majority_only_with_newcomers
            && !becomes_first;
        let has_same_plan = (!is_roster_read || input.electorate.protocol_size() == electorate.protocol_size())
            && (input.balance, input.allows_rebalance) == (balance, calm)
            && input.candidates.len() == candidates.len()
            && input.candidates.iter().zip(&candidates).all(|(one, other)| one.is_equal_except_for_load(other));
        let changed = &(&input.in_view ^ &in_view) | &(&input.live_outside_view ^ &outside);
        if input.candidates.iter().zip(&candidates).any(|(one, other)| one.load != other.load) {
            input.cached_assignment.on_load_changed();
        }
        (input.electorate, input.balance, input.allows_rebalance) = (electorate, balance, calm);
        (input.candidates, input.live_outside_view) = (candidates, outside);
        input.has_majority_only_with_newcomers = has_majority_only_with_newcomers;
        (input.start_wait, input.makes_room) = (start_wait, makes_room);
        let before = std::mem::replace(&mut input.in_view, in_view);
        input.stalled.retain(|replica| input.in_view.contains(replica));
        let system = &self.system;
        for Candidate { node, replica, .. } in &input.candidates {
            let (node, replica) = (node.clone(), *replica);
            if system.is_member_app_stalled(replica) {
                if input.stalled.insert(replica) {
                    cx.emit_event(Event::Stalled { node: node.clone(), replica });
                }
            } else if input.stalled.remove(&replica) {
                cx.emit_event(Event::Resumed { node: node.clone(), replica });
            }
            if replica != cx.own_id {
                members.report_in_view(cx, &node, replica, !before.contains(&replica));
            }
        }
        self.input.missing_voters = self.voters_missing_for_majority(members);
        if !has_same_rules {
            ViewChange::Rules
        } else if has_same_plan && changed.is_empty() {
            ViewChange::None
        } else {
            ViewChange::Members { changed, affects_planner: !has_same_plan }
        }
    }

    fn member_sets(&self, members: &Members, in_view: &BTreeSet<ReplicaId>) -> MemberSets {
        let view = in_view.iter().copied().fold(MemberSetId::default(), MemberSetId::with);
        let mut roster = self.voters(members).fold(MemberSetId::empty_roster(), MemberSetId::with);
        for node in &self.absent.counted {
            roster = roster.with_named(node.as_str().as_bytes());
        }
        MemberSets { view, roster }
    }

    /// Reads the loads that members published. Returns whether the assignment may depend on a
    /// change, so that it has to be computed again. If not, the loads only serve explanations.
    pub(in crate::engine) fn refresh_member_loads(&mut self, cx: &Context) -> bool {
        self.refresh_system_tables(cx);
        let RoleManager { system, input, .. } = self;
        let mut is_outdated = false;
        for candidate in &mut input.candidates {
            let load = system.member_load_bucket(candidate.replica);
            if std::mem::replace(&mut candidate.load, load) != load {
                is_outdated |= input.cached_assignment.on_load_changed();
            }
        }
        is_outdated
    }
}
