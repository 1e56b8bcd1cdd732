//! The permit of each role. No role waits for the other roles.
//!
//! | A role has | if |
//! |---|---|
//! | the permit of all roles | the members agree on the fingerprint of all roles: the usual case |
//! | the permit that it waits for | all members approve its step, see [`proposals`](super::proposals) |
//! | `Move`, to stop | its spec was removed, or Down members have cost it the majority for `settle` |
//! | none, to start | this node lacks writes of the previous host, see `predecessors` and `failover_catch_up` |
//! | none, to start | it needs a majority, and this node is unconfirmed: an older cluster may run it |
//! | none, to stop | it needs a majority, and joiners in their initial sync would complete it |

use std::collections::BTreeSet;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::parts::PlacementParts;
use crate::engine::placement::system_tables::SystemTables;
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::roles::{AffectedRoles, AllowedRoleActions, Assignment, PartitionPolicy, PlacementInput, SupervisorInput};
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// Whether Down members cost this node's side the majority.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum MajorityLoss {
    #[default]
    None,
    /// They do. Roles that need the majority stop at this time, unless members return.
    Settling(Instant),
    Settled,
}

impl MajorityLoss {
    pub(super) fn poll_timeout(self) -> Option<Instant> {
        if let Self::Settling(until) = self { Some(until) } else { None }
    }
}

fn supervisor_input<'a>(
    system: &'a SystemTables,
    view: &'a View,
    placement: &'a PlacementInput<'a>,
    assignment: &'a Assignment,
    permit: AllowedRoleActions,
    affected: &'a AffectedRoles,
) -> SupervisorInput<'a> {
    SupervisorInput {
        permit,
        placement,
        affected,
        outside: view.live_outside(),
        assignment,
        issued_tokens: system.seen_fencing_tokens(),
    }
}

impl PlacementController {
    /// Lets the supervisor act on the roles that changed, each under its own permit. Returns whether a vote or a
    /// proposal was written.
    pub(super) fn run_supervisor(
        &mut self,
        cx: &mut Context,
        members: &Members,
        parts: &mut PlacementParts<'_>,
    ) -> bool {
        let voted = self.vote_on_proposals(cx, members, parts.system);
        let approved = self.count_votes(cx, parts.system, parts.view);
        let common = self.actions_permitted_for_all_roles();
        let asked = self.input.roles.iter().map(|spec| &spec.name);
        let mut due =
            self.pending.take_due(common, || asked.chain(self.supervisor.hosted_role_names()).cloned().collect());
        due.extend(approved.keys().cloned());
        let mut groups = AllowedRoleActions::ALL.map(|permit| (permit, BTreeSet::new()));
        for role in due {
            self.await_absent_host(cx, parts.system, parts.view, &role);
            let must_wait = if self.supervisor.has_instance(&role) {
                self.awaits_joiners(parts.voters, &role)
            } else {
                self.should_delay_start(cx, &role)
            };
            let permit = if must_wait {
                AllowedRoleActions::Wait
            } else if common < AllowedRoleActions::Move && self.should_stop_without_agreement(parts.system, &role) {
                AllowedRoleActions::Move
            } else {
                approved.get(&role).map_or(common, |approved| common.max(*approved))
            };
            groups[permit as usize].1.insert(role);
        }
        for (permit, roles) in groups.into_iter().filter(|(_, roles)| !roles.is_empty()) {
            let affected = AffectedRoles::Roles(roles);
            self.observe_read_tokens(parts.system);
            let placement = self.input.placement_input();
            let input =
                supervisor_input(parts.system, parts.view, &placement, self.input.assignment(), permit, &affected);
            self.supervisor.reconcile(cx.now, &input, &mut || parts.system.stamp_for_token(cx));
            let AffectedRoles::Roles(roles) = affected else { continue };
            for role in roles {
                let awaited =
                    if permit < AllowedRoleActions::Move { self.permit_awaited_by_role(parts, &role) } else { None };
                self.track_action_awaiting_permit(cx, &role, awaited);
                if awaited.is_some() {
                    self.pending.defer_until_higher_permit(role);
                }
            }
        }
        self.propose_due_role_actions(cx, members, parts) || voted
    }

    /// The permit that a role waits for. One that waits for the writes of the previous host, or for joining nodes,
    /// needs none yet.
    pub(super) fn permit_awaited_by_role(&self, parts: &PlacementParts<'_>, role: &str) -> Option<AllowedRoleActions> {
        let placement = self.input.placement_input();
        let assignment = self.input.assignment();
        let input = supervisor_input(
            parts.system,
            parts.view,
            &placement,
            assignment,
            AllowedRoleActions::Wait,
            &AffectedRoles::All,
        );
        match self.supervisor.permit_needed_for_next_action(role, &input)? {
            AllowedRoleActions::Start if self.awaits_previous_host(role) => None,
            AllowedRoleActions::Move if self.awaits_joiners(parts.voters, role) => None,
            permit => Some(permit),
        }
    }

    /// Whether a role lacks its majority only until the members that join have pulled the rows.
    fn awaits_joiners(&self, voters: &Voters, role: &str) -> bool {
        voters.has_majority_only_with_joiners() && self.input.needs_majority(role)
    }

    /// Whether a lack of the majority ends work that has begun. That is not so if it may only be due to joining nodes.
    pub(in crate::engine) fn may_stop_for_minority(&self, voters: &Voters) -> bool {
        let is_confirmed = self.majority_loss != MajorityLoss::None || self.is_converged();
        is_confirmed && !voters.has_majority_only_with_joiners()
    }

    fn awaits_previous_host(&self, role: &str) -> bool {
        self.predecessors.is_blocking_start(role) || self.failover_catch_up.is_blocking_start(role)
    }

    /// Whether a role must not start here yet, whatever the other members know.
    fn should_delay_start(&self, cx: &Context, role: &str) -> bool {
        self.awaits_previous_host(role) || (cx.founding.is_unconfirmed && self.input.needs_majority(role))
    }

    /// Whether a role must stop here, whatever the other members know.
    fn should_stop_without_agreement(&self, system: &SystemTables, role: &str) -> bool {
        if is_broken(Rule::AllRolesWait) || !self.supervisor.has_instance(role) {
            return false;
        }
        match self.input.placement_input().spec(role) {
            // Without the row of the removal, the row of a newer spec may be on its way.
            None => system.role_rows().effective_row(role).is_some_and(|(_, row)| row.spec.is_none()),
            Some(spec) => {
                self.majority_loss == MajorityLoss::Settled
                    && spec.partition == PartitionPolicy::Majority
                    && self.input.is_blocked_by_partition_policy(spec)
            }
        }
    }

    /// Checks whether Down members cost the majority. Members that join or leave are not Down.
    pub(super) fn update_majority_loss(
        &mut self,
        cx: &Context,
        members: &Members,
        system: &SystemTables,
        voters: &Voters,
    ) {
        let is_down = |member: &&ReplicaId| {
            members.swim.member(**member).is_some_and(|(_, liveness)| liveness == SwimState::Down)
                && voters.is_voter(**member)
                && !system.member_info(**member).is_some_and(|info| info.is_leaving)
        };
        let lost =
            members.down_or_unknown_roster_peers().iter().filter(is_down).count() + voters.counted_evicted_voters();
        self.majority_loss = match self.majority_loss {
            _ if !voters.electorate().is_blocked_by(lost) || is_broken(Rule::AllRolesWait) => MajorityLoss::None,
            MajorityLoss::None => MajorityLoss::Settling(cx.now.instant + cx.config.timing.settle),
            lasting => lasting,
        };
    }

    /// Checks the roles of this node again when the loss of the majority has lasted for `settle`.
    pub(super) fn on_majority_loss_timeout(&mut self, system: &mut SystemTables, now: Instant) {
        if self.majority_loss.poll_timeout().is_some_and(|until| until <= now) {
            self.majority_loss = MajorityLoss::Settled;
            let is_blocked = |role: &&String| self.input.assignment().is_blocked_by_partition_policy(role);
            self.recheck_roles(
                system,
                &AffectedRoles::Roles(self.supervisor.hosted_role_names().filter(is_blocked).cloned().collect()),
            );
        }
    }
}
