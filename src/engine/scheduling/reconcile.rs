//! Carries out what the agreement and the supervisor decide, and handles the reports of role tasks.

use super::manager::RoleManagerDirtyFlags;
use crate::convergence::AgreementTransition;
use crate::engine::cluster_size::LARGE_CLUSTER_THRESHOLD;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::features::{Features, PROTOCOL_FEATURES_ROW_KEY};
use crate::engine::protocol::message::MemberInfo;
use crate::engine::scheduling::RoleManager;
use crate::engine::scheduling::report_throttle::FINGERPRINT_INTERVAL_PER_MEMBER;
use crate::engine::timers::EngineTimer;
use crate::engine::{Event, Output, Pulse, StopReason};
use crate::id::ReplicaId;
use crate::roles::{Balance, Claim, ClaimState, InstanceId, RoleReport, SupervisorOutput};
use crate::store::{RowKey, TableName, encode_owner_row_key};
use crate::wire;

impl RoleManager {
    /// Declares that this node is ready, and the roles of its configuration.
    pub(in crate::engine) fn publish_initial_rows(&mut self, cx: &mut Context, members: &mut Members) {
        // Rows that arrived while this node joined were not noted.
        self.invalidate_system_tables();
        if members.is_large_cluster() {
            // The rows below leave before there is a view, and a hub without the feature would refuse them.
            self.refresh_system_tables(cx);
            let common = self.system.common_protocol_features(self.system.members().keys());
            members.common_features = members.common_features.intersection(common);
        }
        if cx.config.features != Features::NONE {
            self.publish_features(cx);
        }
        self.publish_hashes_of_configured_roles(cx);
        self.publish_member_info(cx, members);
        self.publish_configured_roles(cx);
    }

    pub(super) fn publish_features(&mut self, cx: &mut Context) {
        let value = wire::encode(&cx.config.features);
        self.write_own_system_row(cx, self.system.tables.members.clone(), PROTOCOL_FEATURES_ROW_KEY, &value);
    }

    /// Declares the name of this node, the role kinds that it can build, and its state.
    pub(in crate::engine) fn publish_member_info(&mut self, cx: &mut Context, members: &Members) {
        let info = MemberInfo {
            node: members.swim.identity().node.clone(),
            kinds: cx.config.kinds.difference(&self.failing_disk.withdrawn_kinds).cloned().collect(),
            labels: cx.config.labels.clone(),
            balance: cx.config.balance.min(Balance::Even),
            allows_rebalance: self.rebalance_delay.is_declared,
            unready: self.flapping.should_avoid_hosting_roles(),
            is_leaving: cx.is_leaving(),
            late: self.flapping.is_responding_too_slowly() || self.pulse == Pulse::Hung,
            stalled: self.pulse != Pulse::Turns,
        };
        self.write_own_system_row(cx, self.system.tables.members.clone(), &[], &wire::encode(&info));
        self.invalidate_members();
    }

    /// Writes a row of this node's own into a system table. Returns whether the store took it.
    pub(in crate::engine) fn write_own_system_row(
        &mut self,
        cx: &mut Context,
        table: TableName,
        name: &[u8],
        value: &[u8],
    ) -> bool {
        self.system.invalidate_row(&table, &RowKey::from(encode_owner_row_key(cx.own_id, name)));
        let taken = cx.store.put_own(cx.now, &table, name, value).is_ok();
        cx.stats.own_writes_refused += u64::from(!taken);
        taken
    }

    pub(in crate::engine) fn on_deadline(&mut self, cx: &mut Context) {
        let edge = self.agreement.on_deadline(cx.now.instant);
        self.on_agreement_transition(cx, edge);
        let (store, now) = (&cx.store, cx.now);
        self.supervisor.on_deadline(now, &mut || store.tick(now));
        self.on_majority_loss_timeout(now.instant);
        self.on_disk_wait_timeout(now.instant);
        if self.proposals.due.take_if(|due| *due <= now.instant).is_some() || edge.is_some() {
            self.invalidate_agreement();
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

    /// If something changed: updates the assignment input, reports its fingerprint, and lets
    /// the supervisor act on it. Returns whether a row was written or an action requested.
    pub(in crate::engine) fn reconcile(&mut self, cx: &mut Context, members: &mut Members) -> bool {
        self.poll_previous_hosts(cx, members);
        self.expire_wait_for_absent_hosts(cx);
        if !cx.is_ready() {
            return false;
        }
        let mut moved = false;
        let mut stale = if cx.coalescer.can_process_now() {
            std::mem::replace(&mut self.stale, RoleManagerDirtyFlags::Nothing)
        } else {
            RoleManagerDirtyFlags::Nothing
        };
        let reads_loads = stale > RoleManagerDirtyFlags::Nothing && std::mem::take(&mut self.are_loads_stale);
        if reads_loads && stale < RoleManagerDirtyFlags::Members && self.refresh_member_loads(cx) {
            stale = RoleManagerDirtyFlags::Roles;
        }
        if stale >= RoleManagerDirtyFlags::Roles {
            cx.status.dirty = true;
            let before = (self.input.fingerprint, self.input.fingerprints.view_without_roles);
            let affected = self.update_assignment_input(cx, members, stale == RoleManagerDirtyFlags::Members);
            if self.input.fingerprint != before.0 {
                self.proposals.changed_at = cx.now.instant;
            }
            if self.input.fingerprints.view_without_roles != before.1 {
                self.tokens_wait_since = None;
            }
            if stale == RoleManagerDirtyFlags::Members {
                self.update_majority_loss(cx, members);
                self.declare_disk_health(cx, members);
            }
            moved |= self.has_unprocessed_changes();
            self.emit_spec_difference_events(cx, &affected);
            self.emit_placement_events(cx, &affected);
            self.track_availability(cx, &affected);
            self.update_statuses(&affected);
            self.unprocessed_authors.clear();
            cx.held.on_roles_processed(self.supervisor.has_outputs());
            debug_assert!(
                self.input.fingerprints.view_without_roles == before.1 || self.are_statuses_current(),
                "a change of the view has affected a role that was not checked"
            );
            self.pending.add(&affected);
            self.pending.limit_settled_checks(self.input.roles.len());
            self.report_fingerprint(cx, members);
        }
        if stale >= RoleManagerDirtyFlags::Agreement {
            cx.coalescer.mark_roles_processed(cx.now.instant, self.role_count_if_batched().is_some());
            self.update_agreement(cx);
            moved |= self.maintain_disk_list(cx, members);
            let tokens = std::mem::take(&mut self.system.changed_roles_mut().tokens);
            self.pending.add(&tokens);
            moved |= self.run_supervisor(cx, members);
            if self.pending.has_more() {
                self.invalidate_agreement();
            }
            moved |= self.remove_obsolete_fencing_tokens(cx);
        }
        while let Some(output) = self.supervisor.poll_output() {
            moved = true;
            match output {
                SupervisorOutput::Claim { role, claim } => self.write_claim(cx, &role, claim.as_ref()),
                SupervisorOutput::PublishToken { role, token, started } => {
                    self.publish_fencing_token(cx, &role, token, started);
                }
                SupervisorOutput::Start(start) => cx.output_after_status(Output::StartRole(start)),
                SupervisorOutput::RaiseToken { role, started, token } => {
                    cx.emit_event(Event::RoleTokenRaised { role: role.clone(), token });
                    cx.output_after_status(Output::RaiseToken { role, started, token });
                }
                SupervisorOutput::Stop { role, started } => self.stop_role(cx, role, started),
            }
        }
        cx.held.on_claims_written();
        moved
    }

    /// Asks the task of a role to end, and reports where the role goes.
    fn stop_role(&self, cx: &mut Context, role: String, started: InstanceId) {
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
        let lacks_disk = spec.is_some_and(|spec| self.failing_disk.withdrawn_kinds.contains(&spec.kind));
        let may_decline = !is_pinned && !lacks_disk && !cx.is_leaving() && self.supervisor.is_shard_move(&role);
        cx.output_after_start((started, role.clone()), Output::StopRole { role, started, may_decline });
    }

    fn write_claim(&mut self, cx: &mut Context, role: &str, claim: Option<&Claim>) {
        self.invalidate_roles();
        let table = self.system.tables.claims.clone();
        match claim {
            Some(claim) => drop(self.write_own_system_row(cx, table, role.as_bytes(), &wire::encode(claim))),
            None => {
                self.system.invalidate_row(&table, &RowKey::from(encode_owner_row_key(cx.own_id, role.as_bytes())));
                if cx.store.remove_own(cx.now, &table, role.as_bytes()).is_err() {
                    cx.stats.own_writes_refused += 1;
                }
            }
        }
    }

    /// Reads what changed in the system tables.
    pub(in crate::engine) fn refresh_system_tables(&mut self, cx: &Context) {
        if self.system.release_deferred_members(cx) {
            self.invalidate_members();
        }
        let Self { system, supervisor, .. } = self;
        // This includes claims of owners outside the view: every new token has to be above theirs.
        system.refresh(cx, |role, token, started| supervisor.observe_fencing_token(role, token, started));
    }

    /// Reports the fingerprint at once. In a large cluster, frequent reports are delayed, and no member reports
    /// while others keep joining, or have yet to declare themselves: the next one would make the report useless.
    fn report_fingerprint(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now.instant;
        let lacks_declarations = members.roster.member_count() > self.input.candidates.len() + members.down_since.len();
        let members = members.live_roster_peers().len();
        if members > LARGE_CLUSTER_THRESHOLD {
            let declared_by = cx.coalescer.declaration_deadline(now).filter(|_| lacks_declarations);
            let may_wait = cx.coalescer.joins_in_burst() > 0 || declared_by.is_some();
            let has_waiting_role = may_wait && self.unsettled_role_blocker().is_some();
            cx.coalescer.set_has_waiting_role(has_waiting_role);
            let rest = cx.coalescer.join_burst_end(now).or(declared_by.filter(|_| !has_waiting_role));
            if rest.is_some() && !has_waiting_role {
                // No member reports, so the lack of agreement is no reason to start roles without it later.
                self.agreement.restart_timeout(now);
            }
            let shortest =
                cx.coalescer.scale_delay_by_cluster_size(cx.config.timing.settle / 2, FINGERPRINT_INTERVAL_PER_MEMBER);
            let due = rest.map_or_else(|| self.report_throttle.try_acquire(now, shortest, members), Err);
            if let Err(after) = due {
                return cx.timers.set(EngineTimer::FingerprintReport, after);
            }
        }
        let value = wire::encode(&self.input.fingerprint);
        self.write_own_system_row(cx, self.system.tables.agreement.clone(), &[], &value);
    }

    fn update_agreement(&mut self, cx: &mut Context) {
        self.refresh_system_tables(cx);
        let Self { agreement, input, system, .. } = self;
        let edge = agreement.update(cx.now.instant, input.fingerprint, &input.in_view, system.reported_fingerprints());
        self.on_agreement_transition(cx, edge);
    }

    fn on_agreement_transition(&mut self, cx: &mut Context, edge: Option<AgreementTransition>) {
        if edge.is_some() {
            cx.status.mark_urgent();
        }
        if edge.is_some_and(|edge| edge != AgreementTransition::Converged) {
            cx.tally.diverged.get_or_insert(cx.now.instant);
        }
        if edge == Some(AgreementTransition::Converged) {
            let view = self.input.candidates.iter().map(|candidate| candidate.node.clone()).collect();
            cx.emit_event(Event::Converged { view });
        }
    }
}
