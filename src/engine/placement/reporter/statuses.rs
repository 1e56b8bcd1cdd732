//! The published status of each role.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::engine::context::Context;
use crate::engine::placement::assignment_input::RoleAssignmentInput;
use crate::engine::placement::reporter::RoleReporter;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::{RoleHost, RoleStatus, Uncompared, Unplaced};
use crate::id::{NodeId, ReplicaId};
use crate::roles::{self, AffectedRoles, Balance, ClaimState, ClaimWithHolder, RoleAssignmentCache, RoleSpec};

impl RoleReporter {
    /// Updates the published status of the affected roles: their specs, and where they run.
    pub(super) fn update_statuses(
        &mut self,
        system: &SystemTables,
        input: &RoleAssignmentInput,
        affected: &AffectedRoles,
    ) {
        rebuild_statuses(&mut self.statuses, input, system, affected);
    }

    /// Updates the one field of a steady role's status that depends on the candidates.
    pub(in crate::engine) fn update_candidate_counts(&mut self, input: &RoleAssignmentInput) {
        let is_alike = |one: &Arc<RoleStatus>, next: &Arc<RoleStatus>| {
            roles::host_requirements(&one.spec) == roles::host_requirements(&next.spec)
        };
        for alike in self.statuses.chunk_by_mut(is_alike) {
            let candidates = input.eligible_host_count(&alike[0].spec);
            for status in alike.iter_mut().filter(|status| status.candidates != candidates) {
                Arc::make_mut(status).candidates = candidates;
            }
        }
    }

    /// Whether the statuses, which were updated role by role, equal new ones.
    pub(in crate::engine) fn are_statuses_current(&self, system: &SystemTables, input: &RoleAssignmentInput) -> bool {
        let mut fresh = Vec::new();
        rebuild_statuses(&mut fresh, input, system, &AffectedRoles::All);
        // What a role on every node lacks is not tracked between changes of the view.
        let is_current =
            |(kept, fresh): (&Arc<RoleStatus>, &Arc<RoleStatus>)| kept == fresh || kept.spec.is_on_every_node();
        fresh.len() == self.statuses.len() && self.statuses.iter().zip(&fresh).all(is_current)
    }

    /// Shows the new spec of a role, or its removal, while the assignment waits for the end of a pause. Until then, the
    /// status has the hosts that the role would get if it were the only one. Nothing acts on these hosts.
    pub(in crate::engine) fn preview_role_status(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        input: &RoleAssignmentInput,
        role: &str,
    ) {
        system.refresh(cx);
        let rows = system.role_rows();
        let effective = rows.effective_row(role).and_then(|((_, origin), row)| Some((row.spec.as_ref()?, origin)));
        let shown = self.statuses.binary_search_by(|status| status.spec.name.as_str().cmp(role)).ok();
        if effective == shown.map(|place| (&self.statuses[place].spec, self.statuses[place].origin)) {
            return;
        }
        let mut alone = RoleAssignmentInput {
            candidates: input.candidates.clone(),
            roles: effective.into_iter().map(|(spec, _)| spec.clone()).collect(),
            holdings: input.claims_of(role).to_vec(),
            roster: input.roster,
            balance: Balance::Off,
            ..RoleAssignmentInput::default()
        };
        let mut assignment = RoleAssignmentCache::default();
        assignment.update(&alone.placement_input(), &AffectedRoles::All, &AffectedRoles::All);
        alone.cached_assignment = assignment;
        rebuild_statuses(&mut self.statuses, &alone, system, &AffectedRoles::Roles([role.to_owned()].into()));
        cx.status.mark_urgent();
    }
}

fn rebuild_statuses(
    statuses: &mut Vec<Arc<RoleStatus>>,
    input: &RoleAssignmentInput,
    system: &SystemTables,
    affected: &AffectedRoles,
) {
    let rows = system.role_rows();
    let host = |holding: &ClaimWithHolder| {
        let (replica, claim) = (holding.holder, &holding.claim);
        let node = input.node_name_of(replica)?.clone();
        let (started, token) = (claim.started, claim.token);
        let (is_pinned_by_task, has_resigned) =
            (Uncompared(claim.is_pinned_by_task()), Uncompared(claim.has_resigned()));
        Some(RoleHost { node, replica, started, token, state: claim.state.clone(), is_pinned_by_task, has_resigned })
    };
    let hosts_of = |role: &str| {
        let mut hosts: Vec<RoleHost> = input.claims_of(role).iter().filter_map(host).collect();
        hosts.sort_by(|one, other| (&one.node, one.replica).cmp(&(&other.node, other.replica)));
        hosts
    };
    // Many roles may share few kinds, and the search reads the kinds of all members. So the results are kept.
    let meant = RefCell::new(BTreeMap::new());
    let meant = |kind: &str| {
        let mut meant = meant.borrow_mut();
        meant.entry(kind.to_owned()).or_insert_with(|| input.most_similar_role_kind_name(kind)).clone()
    };
    let familiar_hosts = familiar_hosts(statuses, input, affected);
    let status = |spec: &RoleSpec| {
        let unplaced = input.unplaced_reason(spec);
        let assigned = input.assignment().hosts(&spec.name);
        Arc::new(RoleStatus {
            spec: spec.clone(),
            origin: rows.effective_row(&spec.name).map(|((_, origin), _)| origin).unwrap_or_default(),
            candidates: input.eligible_host_count(spec),
            wanted: wanted_instances(input, system, spec),
            assigned: assigned.iter().filter_map(|replica| input.node_name_of(*replica).cloned()).collect(),
            unplaced,
            meant: unplaced.filter(|why| *why == Unplaced::NoKind).and_then(|_| meant(&spec.kind)),
            hosts: hosts_of(&spec.name),
            familiar_host: Uncompared(familiar_hosts.get(&spec.name).copied()),
        })
    };
    let one = |role: &str| input.placement_input().spec(role).map(status).into_iter().collect();
    let all = || input.roles.iter().map(status).collect();
    roles::rebuild_affected_role_entries(statuses, affected, |status| &status.spec.name, one, all);
}

/// The host of each affected singleton with duplicates that the former statuses show running, if it still runs.
fn familiar_hosts(
    former: &[Arc<RoleStatus>],
    input: &RoleAssignmentInput,
    affected: &AffectedRoles,
) -> BTreeMap<String, ReplicaId> {
    let mut hosts = BTreeMap::new();
    for status in affected.matching_entries(former, |status| &status.spec.name) {
        let claims = input.claims_of(&status.spec.name);
        if status.spec.count != 1 || claims.len() < 2 {
            continue;
        }
        let runs =
            |host: &ReplicaId| claims.iter().any(|it| it.holder == *host && it.claim.state == ClaimState::Running);
        let candidates = status.familiar_host.0.into_iter().chain(status.running().map(|host| host.replica));
        hosts.extend(candidates.filter(runs).take(1).map(|host| (status.spec.name.clone(), host)));
    }
    hosts
}

/// See [`RoleStatus::wanted`].
fn wanted_instances(input: &RoleAssignmentInput, system: &SystemTables, spec: &RoleSpec) -> u32 {
    if input.is_blocked_by_partition_policy(spec) {
        return 0;
    }
    if !spec.is_on_every_node() {
        return spec.count;
    }
    // A member that is unready or late offers no kinds for a while. Its instance is missing, unlike that of a leaver.
    let (mut withholding, mut offering) = (BTreeSet::<&NodeId>::new(), BTreeSet::new());
    for candidate in input.candidates.iter().filter(|candidate| spec.accepts_labels(&candidate.labels)) {
        let info = || system.members().get(&candidate.replica);
        if candidate.kinds.contains(&spec.kind) {
            offering.insert(&candidate.node);
        } else if info().is_some_and(|info| !info.is_leaving && info.kinds.contains(&spec.kind)) {
            withholding.insert(&candidate.node);
        }
    }
    let nodes = input.assignment().hosts(&spec.name).len() + withholding.difference(&offering).count();
    u32::try_from(nodes).unwrap_or(u32::MAX).saturating_add(input.assignment().missing_of(&spec.name))
}
