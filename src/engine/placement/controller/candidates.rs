//! Builds the assignment input from the `SystemTables` and from membership.

use std::collections::BTreeSet;

use crate::engine::QueueHost;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::controller::view_change::{ViewChange, roles_claimed_by};
use crate::engine::placement::parts::PlacementParts;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::engine::protocol::features::Features;
use crate::engine::protocol::message::MemberInfo;
use crate::id::ReplicaId;
use crate::roles::{AffectedRoles, Balance, Candidate, is_worker_kind, queue_of_shard};

impl PlacementController {
    /// Updates the assignment input from the system tables and, if `have_members_changed`,
    /// from membership. Returns the roles that changed in any way.
    pub(in crate::engine) fn update_assignment_input(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        parts: &mut PlacementParts<'_>,
        have_members_changed: bool,
    ) -> AffectedRoles {
        parts.system.refresh(cx);
        let touched = parts.system.changed_roles_mut();
        let (specs, mut affected) = (std::mem::take(&mut touched.specs), std::mem::take(&mut touched.claims));
        let mut to_check = AffectedRoles::default();
        match if have_members_changed { self.update_candidates(cx, members, parts) } else { ViewChange::None } {
            ViewChange::None => {}
            ViewChange::Members { changed, affects_planner } => {
                affected.merge(&roles_claimed_by(&changed, parts.system));
                to_check = self.roles_sensitive_to(&changed, parts.system, parts.reporter);
                if affects_planner {
                    self.input.on_view_changed();
                    parts.reporter.update_candidate_counts(&self.input);
                }
            }
            ViewChange::Rules => affected = AffectedRoles::All,
        }
        if have_members_changed || !specs.is_empty() {
            parts.registry.invalidate_configured_roles();
        }
        for (role, spec) in parts.registry.own_specs(cx, parts.system, &specs) {
            self.supervisor.set_own_spec(role, spec);
        }
        self.input.refresh_specs(parts.system, &specs);
        self.input.refresh_claims(parts.system, parts.view, &affected);
        affected.merge(&specs);
        let moved = self.input.update_assignment(cx.own_id, &specs, &affected);
        parts.local.on_plan_computed(&self.input);
        affected.merge(&moved);
        affected.merge(&to_check);
        affected
    }

    /// Follows a change of the members, in four steps. Until the last one, `parts.view` is the former view: the
    /// `Voters` compare the two, and their events precede `Event::Joined`.
    fn update_candidates(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        parts: &mut PlacementParts<'_>,
    ) -> ViewChange {
        let next = View::of_live_members(cx, members, parts.system);
        if parts.voters.update_non_voters(cx, members, parts.system, &next) {
            parts.local.on_down_members_changed(cx, members, parts.system);
        }
        let had_majority_only_with_joiners = parts.voters.has_majority_only_with_joiners();
        let candidates = build_candidates(parts.system, &next, parts.voters);
        let is_calm = parts.local.is_rebalancing_allowed(cx, members, parts.system, &candidates);
        parts.voters.update_electorate(cx, members, parts.system, parts.view, &next);

        let has_same_rules = parts.voters.has_majority_only_with_joiners() == had_majority_only_with_joiners
            // The first member removes the obsolete tokens of all roles.
            && (!next.is_first(cx) || parts.view.is_first(cx));
        let changed = parts.view.members_that_differ_in(&next);
        if next.member_set() != parts.view.member_set() {
            self.failover_catch_up.on_view_changed();
        }
        self.input.queue_hosts =
            candidates.iter().filter_map(|candidate| queue_host(parts.system, candidate)).collect();
        let roster = parts.voters.electorate().protocol_size();
        let balance = lowest_balance(parts.system, &next).unwrap_or(cx.config.balance);
        let has_same_plan = self.input.replace_candidates(candidates, roster, balance, is_calm);
        parts.view.publish(cx, members, next);

        if !has_same_rules {
            ViewChange::Rules
        } else if has_same_plan && changed.is_empty() {
            ViewChange::None
        } else {
            ViewChange::Members { changed, affects_planner: !has_same_plan }
        }
    }

    /// Reads the loads that members published. Returns whether the assignment may depend on a
    /// change, so that it has to be computed again. If not, the loads only serve explanations.
    pub(super) fn refresh_member_loads(&mut self, cx: &Context, system: &mut SystemTables) -> bool {
        system.refresh(cx);
        let mut is_outdated = false;
        for candidate in &mut self.input.candidates {
            let load = system.member_load_bucket(candidate.replica);
            if std::mem::replace(&mut candidate.load, load) != load {
                is_outdated |= self.input.cached_assignment.on_load_changed();
            }
        }
        is_outdated
    }
}

/// A candidate for each member of the view, in its order.
fn build_candidates(system: &SystemTables, view: &View, voters: &Voters) -> Vec<Candidate> {
    let declared = |member| Some((member, system.member_info(member)?));
    let living: Vec<(ReplicaId, &MemberInfo)> = view.members().filter_map(declared).collect();
    // An unready member builds only the kinds that no other member can build. Only a voter replaces a voter.
    let ready = living.iter().filter(|(_, info)| !info.unready && !info.is_leaving && !info.late);
    let is_offered = |kind: &String, unready: ReplicaId| {
        let mut others = ready.clone().filter(|(other, _)| voters.is_voter(*other) || !voters.is_voter(unready));
        others.any(|(_, info)| info.kinds.contains(kind))
    };
    let candidate = |&(replica, info): &(ReplicaId, &MemberInfo)| {
        let builds = |kind: &&String| !info.is_leaving && !info.late && (!info.unready || !is_offered(kind, replica));
        Candidate {
            node: info.node.clone(),
            replica,
            kinds: info.kinds.iter().filter(builds).cloned().collect(),
            labels: (*info.labels).clone(),
            load: system.member_load_bucket(replica),
            is_voter: voters.is_voter(replica),
            is_cordoned: system.is_member_cordoned(replica),
        }
    };
    living.iter().map(candidate).collect()
}

/// Of all members' settings, the one that moves the least applies.
fn lowest_balance(system: &SystemTables, view: &View) -> Option<Balance> {
    let balance_of = |member| {
        let is_by_hash = system.protocol_features_of(member).contains(Features::PLACES_BY_HASH);
        system.member_info(member).map(|info| if is_by_hash { Balance::Rendezvous } else { info.balance })
    };
    view.members().filter_map(balance_of).min()
}

/// A member that leaves or is unready may still keep jobs, but is no candidate for running them. One whose disk
/// fails may only run them.
fn queue_host(system: &SystemTables, candidate: &Candidate) -> Option<QueueHost> {
    let registered = &system.member_info(candidate.replica)?.kinds;
    let mut kinds: BTreeSet<_> = registered.iter().filter(|kind| queue_of_shard(kind).is_some()).cloned().collect();
    kinds.extend(candidate.kinds.iter().filter(|kind| is_worker_kind(kind)).cloned());
    if kinds.is_empty() {
        return None;
    }
    Some(QueueHost { replica: candidate.replica, kinds, labels: candidate.labels.clone() })
}
