//! Carries out what the agreement and the supervisor decide, and handles the reports of role tasks.

use crate::agreement::AgreementTransition;
use crate::engine::cluster_size::LARGE_CLUSTER_THRESHOLD;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::controller::PlacementController;
use crate::engine::placement::controller::fencing_tokens::publish_fencing_token;
use crate::engine::placement::controller::report_throttle::FINGERPRINT_INTERVAL_PER_MEMBER;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::parts::PlacementParts;
use crate::engine::placement::system_tables::{PlacementDirtyLevel, SystemTable, SystemTables};
use crate::engine::placement::view::View;
use crate::engine::placement::voters::Voters;
use crate::engine::timers::EngineTimer;
use crate::engine::{Event, Output, RequestId, StopReason};
use crate::id::ReplicaId;
use crate::roles::{Claim, ClaimState, InstanceId, RoleReport, SupervisorOutput};
use crate::util::trial_assert::trial_assert;
use crate::wire;

impl PlacementController {
    pub(in crate::engine) fn on_deadline(&mut self, cx: &mut Context, system: &mut SystemTables, voters: &mut Voters) {
        let edge = self.agreement.on_deadline(cx.now.instant);
        self.on_agreement_transition(cx, edge);
        let now = cx.now;
        self.observe_read_tokens(system);
        self.supervisor.on_deadline(now, &mut || system.stamp_for_token(cx));
        self.on_majority_loss_timeout(system, now.instant);
        voters.on_disk_wait_timeout(system, now.instant);
        if self.proposals.due.take_if(|due| *due <= now.instant).is_some() || edge.is_some() {
            system.invalidate_agreement();
        }
    }

    pub(in crate::engine) fn on_role_task_report(&mut self, cx: &mut Context, report: RoleReport) {
        let told = match &report {
            RoleReport::Running { role, started } => {
                // An unknown instance is an old one, and needs no report.
                let Some(token) = self.supervisor.fencing_token_of(role, *started) else { return };
                Event::RoleStarted { role: role.clone(), token }
            }
            RoleReport::Stopped { role, aborted_after: Some(after), .. } => {
                Event::RoleAborted { role: role.clone(), after: *after }
            }
            RoleReport::Stopped { role, .. } => Event::RoleStopped { role: role.clone(), why: StopReason::Asked },
            RoleReport::Stays { role, .. } => Event::RoleStays { role: role.clone() },
            RoleReport::Failed { role, why, .. } => {
                Event::RoleStopped { role: role.clone(), why: StopReason::Failed { message: why.clone() } }
            }
        };
        cx.emit_event(told);
        self.supervisor.on_task_report(cx.now, &report, &self.input.placement_input());
    }

    /// Returns whether the instance is pinned now. Its claim is written first, so no later plan moves it for balance.
    pub(in crate::engine) fn pin_instance(
        &mut self,
        cx: &mut Context,
        parts: &mut PlacementParts<'_>,
        role: &str,
        started: InstanceId,
        request: RequestId,
    ) -> bool {
        let is_pinned = self.supervisor.add_pin(role, started, request.0);
        self.execute_supervisor_outputs(cx, parts.system, parts.local);
        is_pinned
    }

    /// Releases the pin of a request, if it has one.
    pub(in crate::engine) fn release_pin(&mut self, cx: &Context, request: RequestId) {
        self.supervisor.remove_pin(cx.now, request.0);
    }

    /// If something changed: updates the assignment input, reports its fingerprint, and lets
    /// the supervisor act on it. Returns whether a row was written or an action requested.
    pub(in crate::engine) fn reconcile(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        parts: &mut PlacementParts<'_>,
    ) -> bool {
        self.observe_read_tokens(parts.system);
        self.poll_previous_hosts(cx, members, parts.system);
        self.expire_failover_catch_up(cx, parts.system);
        if !cx.is_ready() {
            return false;
        }
        let mut moved = false;
        let mut dirty = PlacementDirtyLevel::Nothing;
        if cx.coalescer.can_process_now() {
            dirty = parts.system.take_dirty_level();
        }
        let reads_loads = dirty > PlacementDirtyLevel::Nothing && parts.system.take_stale_loads();
        if reads_loads && dirty < PlacementDirtyLevel::Members && self.refresh_member_loads(cx, parts.system) {
            dirty = PlacementDirtyLevel::Roles;
        }
        if dirty >= PlacementDirtyLevel::Roles {
            moved |= self.plan_and_report(cx, members, parts, dirty == PlacementDirtyLevel::Members);
        }
        if dirty >= PlacementDirtyLevel::Agreement {
            moved |= self.agree_and_supervise(cx, members, parts);
        }
        moved | self.execute_supervisor_outputs(cx, parts.system, parts.local)
    }

    /// Computes the assignment, lets the `RoleReporter` show it, and reports its fingerprint. Returns whether that has
    /// made the `SystemTables` dirty again.
    fn plan_and_report(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        parts: &mut PlacementParts<'_>,
        have_members_changed: bool,
    ) -> bool {
        cx.status.dirty = true;
        let former_fingerprint = self.input.fingerprint;
        let former_view = self.input.fingerprints.view_without_roles;
        let affected = self.update_assignment_input(cx, members, parts, have_members_changed);
        if self.input.fingerprint != former_fingerprint {
            self.proposals.changed_at = cx.now.instant;
        }
        if self.input.fingerprints.view_without_roles != former_view {
            self.tokens_wait_since = None;
        }
        if have_members_changed {
            self.update_majority_loss(cx, members, parts.system, parts.voters);
            parts.local.declare_disk_health(cx, members, parts.system, &self.input);
        }
        let is_dirty_again = parts.system.has_unprocessed_changes();
        parts.registry.emit_spec_difference_events(cx, parts.system, &affected);
        parts.reporter.report_changes(cx, parts.system, parts.view, &self.input, &affected);
        parts.system.on_statuses_updated();
        cx.held.on_roles_processed(self.supervisor.has_outputs());
        trial_assert!(
            self.input.fingerprints.view_without_roles == former_view
                || parts.reporter.are_statuses_current(parts.system, &self.input),
            "a change of the view has affected a role that was not checked"
        );
        self.pending.add(&affected);
        self.pending.limit_settled_checks(self.input.roles.len());
        self.report_fingerprint(cx, members, parts.system, parts.view);
        is_dirty_again
    }

    /// Compares the fingerprints of the view, and lets the supervisor do what the result permits. Returns whether a row
    /// was written.
    fn agree_and_supervise(&mut self, cx: &mut Context, members: &Members, parts: &mut PlacementParts<'_>) -> bool {
        cx.coalescer.mark_roles_processed(cx.now.instant, self.role_count_if_batched().is_some());
        self.update_agreement(cx, parts.system, parts.view);
        let mut has_written = parts.voters.maintain_disk_list(cx, members, parts.system, parts.view, &self.agreement);
        let tokens = std::mem::take(&mut parts.system.changed_roles_mut().tokens);
        self.pending.add(&tokens);
        has_written |= self.run_supervisor(cx, members, parts);
        if self.pending.has_more() {
            parts.system.invalidate_agreement();
        }
        has_written | self.remove_obsolete_fencing_tokens(cx, parts.system, parts.view)
    }

    /// Writes claims and tokens, and asks the driver to start and stop tasks. Returns whether there was any output.
    pub(super) fn execute_supervisor_outputs(
        &mut self,
        cx: &mut Context,
        system: &mut SystemTables,
        local: &LocalMember,
    ) -> bool {
        let mut moved = false;
        while let Some(output) = self.supervisor.poll_output() {
            moved = true;
            match output {
                SupervisorOutput::Claim { role, claim } => write_claim(cx, system, &role, claim.as_ref()),
                SupervisorOutput::PublishToken { role, token, started } => {
                    publish_fencing_token(cx, system, &role, token, started);
                }
                SupervisorOutput::Start(start) => cx.output_after_status(Output::StartRole(start)),
                SupervisorOutput::RaiseToken { role, started, token } => {
                    cx.emit_event(Event::RoleTokenRaised { role: role.clone(), token });
                    cx.output_after_status(Output::RaiseToken { role, started, token });
                }
                SupervisorOutput::Stop { role, started } => self.stop_role(cx, local, role, started),
            }
        }
        cx.held.on_claims_written();
        moved
    }

    /// Asks the task of a role to end, and reports where the role goes.
    fn stop_role(&self, cx: &mut Context, local: &LocalMember, role: String, started: InstanceId) {
        let hosts = self.input.assignment().hosts(&role);
        // A host that already ran the role is no successor: then this instance is only one too many.
        let claims = self.input.claims_of(&role);
        let own = claims.iter().find(|holding| holding.holder == cx.own_id).map(|holding| &holding.claim.state);
        let is_successor = |host: &&ReplicaId| match own {
            Some(ClaimState::Yielding { to }) => to == *host,
            _ => !claims.iter().any(|holding| holding.holder == **host && holding.claim.state == ClaimState::Running),
        };
        let to: Vec<_> =
            hosts.iter().filter(is_successor).filter_map(|host| self.input.node_name_of(*host).cloned()).collect();
        if !to.is_empty() && !hosts.contains(&cx.own_id) {
            cx.emit_event(Event::RoleMoves { role: role.clone(), to });
        }
        // Balance moves no role whose claim it knows to be pinned.
        let is_pinned = claims.iter().any(|holding| holding.holder == cx.own_id && holding.claim.pinned);
        let spec = self.input.placement_input().spec(&role);
        let lacks_disk = spec.is_some_and(|spec| local.has_withdrawn_kind(&spec.kind));
        let may_decline = !is_pinned && !lacks_disk && !cx.is_leaving() && self.supervisor.is_shard_move(&role);
        cx.output_after_start((started, role.clone()), Output::StopRole { role, started, may_decline });
    }

    /// Reports the fingerprint at once. In a large cluster, frequent reports are delayed, and no member reports
    /// while others keep joining, or have yet to declare themselves: the next one would make the report useless.
    fn report_fingerprint(&mut self, cx: &mut Context, members: &Members, system: &mut SystemTables, view: &View) {
        let now = cx.now.instant;
        let peers = members.live_roster_peers().len();
        if peers > LARGE_CLUSTER_THRESHOLD {
            let down = members.down_since.keys().filter(|member| cx.counts_member(**member)).count();
            let lacks_declarations = members.counted_members(cx).count() > self.input.candidates.len() + down;
            let declared_by = cx.coalescer.declaration_deadline(now).filter(|_| lacks_declarations);
            let may_wait = cx.coalescer.joins_in_burst() > 0 || declared_by.is_some();
            let has_waiting_role = may_wait && self.unsettled_role_blocker(system, view).is_some();
            cx.coalescer.set_has_waiting_role(has_waiting_role);
            let rest = cx.coalescer.join_burst_end(now).or(declared_by.filter(|_| !has_waiting_role));
            if rest.is_some() && !has_waiting_role {
                // No member reports, so the lack of agreement is no reason to start roles without it later.
                self.agreement.restart_timeout(now);
            }
            let shortest =
                cx.coalescer.scale_delay_by_cluster_size(cx.config.timing.settle / 2, FINGERPRINT_INTERVAL_PER_MEMBER);
            let due = rest.map_or_else(|| self.report_throttle.try_acquire(now, shortest, peers), Err);
            if let Err(after) = due {
                return cx.timers.set(EngineTimer::FingerprintReport, after);
            }
        }
        let value = wire::encode(&self.input.fingerprint);
        system.write_own_row(cx, SystemTable::Agreement, &[], Some(&value));
    }

    fn update_agreement(&mut self, cx: &mut Context, system: &mut SystemTables, view: &View) {
        system.refresh(cx);
        let reports = system.reported_fingerprints();
        let edge = self.agreement.update(cx.now.instant, self.input.fingerprint, view.member_set(), reports);
        self.on_agreement_transition(cx, edge);
    }

    fn on_agreement_transition(&mut self, cx: &mut Context, edge: Option<AgreementTransition>) {
        if edge.is_some() {
            cx.status.mark_urgent();
        }
        if edge.is_some_and(|edge| edge != AgreementTransition::Converged) {
            cx.counters.diverged.get_or_insert(cx.now.instant);
        }
        if edge == Some(AgreementTransition::Converged) {
            let view = self.input.candidates.iter().map(|candidate| candidate.node.clone()).collect();
            cx.emit_event(Event::Converged { view });
        }
    }
}

fn write_claim(cx: &mut Context, system: &mut SystemTables, role: &str, claim: Option<&Claim>) {
    system.invalidate_roles();
    system.write_own_row(cx, SystemTable::Claims, role.as_bytes(), claim.map(wire::encode).as_deref());
}
