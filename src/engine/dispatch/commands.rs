//! Commands of the application.

use std::time::Duration;

use crate::engine::lifecycle::leave_stages::LeaveTimeouts;
use crate::engine::placement::parts;
use crate::engine::{Command, Denial, Engine, ImportBatch, MemberKeys, Reply, RequestId, Timing, cluster_size};
use crate::roles::{RoleChange, first_shard_role_name};
use crate::store::ImportCounts;
use crate::values::shares::backup_shares::are_shares_of_one_key;

impl Engine {
    pub(in crate::engine) fn on_command(&mut self, command: Command) {
        match command {
            Command::AwaitConverged { request } => self.queries.add_convergence_waiter(&mut self.cx, request, true),
            Command::AwaitTables { request } => self.queries.add_convergence_waiter(&mut self.cx, request, false),
            Command::WaitReplicated { request, until, who } => {
                self.queries.add_replication_waiter(&mut self.cx, &self.members, &self.view, request, until, who);
            }
            Command::Stats { request } => {
                let reply = Reply::Stats(Box::new(self.stats()));
                self.cx.reply_to_command(request, reply);
            }
            Command::Keys { request } => {
                let members = self.status().other_live_members().map(MemberKeys::without_keys).collect();
                self.cx.reply_after_status(request, Reply::Keys(members));
            }
            Command::Explain { request, role } => {
                self.place_changed_roles();
                self.reporter.on_explain_request(
                    &mut self.cx,
                    &self.system,
                    self.placement.assignment_input(),
                    self.placement.agreement(),
                    request,
                    &role,
                );
            }
            Command::EngineMetrics { request } => {
                self.cx.reply_after_status(request, Reply::EngineMetrics(Box::new(self.engine_metrics())));
            }
            Command::Problems { request } => self.cx.reply_after_status(request, Reply::Problems(self.problems())),
            Command::PendingRollbacks { request } => {
                let pending = self.registry.pending_rollbacks(
                    &self.cx,
                    &self.system,
                    &self.view,
                    &self.voters,
                    self.placement.assignment_input(),
                );
                self.cx.reply_to_command(request, Reply::Problems(Vec::from_iter(pending)));
            }
            Command::WhatIf { request } => {
                self.place_changed_roles();
                self.reporter.on_placement_what_if_request(&mut self.cx, self.placement.assignment_input(), request);
            }
            Command::AskWitnesses { request, term, goal, quorum, replies } => {
                self.witnesses.add_request(&mut self.cx, request, term, (goal, quorum), replies);
            }
            Command::ConfirmWrites { request, confirmation } => {
                self.witnesses.add_confirmation(&self.cx, request, *confirmation);
            }
            Command::SetDiskHealth { request, entity, works } => {
                self.local.set_disk_health(&mut self.cx, &self.members, &mut self.system, entity, works);
                self.cx.reply_to_command(request, Reply::Done);
            }
            Command::Forget { request } => {
                self.queries.cancel_request(request);
                self.witnesses.cancel_request(request);
                self.placement.release_pin(&self.cx, request);
            }
            Command::Pin { request, role, started } => {
                let is_pinned = self.placement.pin_instance(&mut self.cx, parts!(self), &role, started, request);
                self.cx.reply_to_command(request, if is_pinned { Reply::Pinned } else { Reply::Done });
            }
            Command::SetCordoned { request, cordoned } => {
                self.local.set_cordoned(&mut self.cx, &mut self.system, cordoned);
                self.process_pending_changes();
                self.cx.reply_after_status(request, Reply::Done);
            }
            // The doctor has taken them.
            Command::Examine { .. } | Command::RoundTrip { .. } => {}
            Command::SetTiming { request, timing } => {
                let done = timing.validate().map_err(Denial::from).map(|()| self.set_timing(*timing));
                self.reply_with_result(request, done);
            }
            Command::Evict { request, node } => {
                let done = self.evict_node_on_operator_request(&node);
                self.reply_with_result(request, done);
            }
            Command::Leave { request, timeout_ms, stop_grace_ms, deadline_ms } => {
                let timeouts = LeaveTimeouts {
                    hand_over: Duration::from_millis(timeout_ms),
                    stop_grace: Duration::from_millis(stop_grace_ms),
                    deadline: deadline_ms.map(Duration::from_millis),
                };
                let Self { cx, members, placement, replication, leave, .. } = self;
                leave.begin(cx, members, placement, parts!(self), replication, request, timeouts);
            }
            Command::AddRole { request, spec } => {
                let role = spec.name.clone();
                self.change_role(request, &role, |it| it.registry.add_role(&mut it.cx, &mut it.system, *spec));
            }
            Command::RemoveRole { request, role } => {
                self.change_role(request, &role, |it| it.registry.remove_role(&mut it.cx, &mut it.system, &role));
            }
            Command::ResetRole { request, role } => {
                self.change_role(request, &role, |it| it.registry.reset_role(&mut it.cx, &mut it.system, &role));
            }
            Command::RemoveEntityType { request, entity } => {
                self.change_role(request, &first_shard_role_name(&entity), |it| {
                    it.registry.remove_entity_type(&mut it.cx, &mut it.system, it.placement.assignment_input(), &entity)
                });
            }
            Command::Import { request, rows } => {
                let reply = self.import_rows(&rows).map_or_else(Reply::Denied, Reply::Imported);
                self.cx.reply_to_command(request, reply);
            }
        }
    }

    fn import_rows(&self, batch: &ImportBatch) -> Result<ImportCounts, Denial> {
        if self.cx.is_leaving() {
            return Err(Denial::Leaving);
        } else if !self.cx.is_ready() {
            return Err(Denial::NotReady);
        }
        let mut counts = ImportCounts::default();
        for rows in batch.rows().chunk_by(are_shares_of_one_key) {
            self.cx.store.import(self.cx.now, rows, &mut counts).map_err(|_| Denial::Leaving)?;
        }
        Ok(counts)
    }

    fn reply_with_result(&mut self, request: RequestId, done: Result<(), Denial>) {
        let reply = done.map_or_else(Reply::Denied, |()| Reply::Done);
        self.cx.reply_after_status(request, reply);
    }

    /// Processes the changes that wait for a pause, so that an answer covers all earlier commands.
    fn place_changed_roles(&mut self) {
        if self.system.has_unprocessed_changes() {
            self.process_pending_changes();
        }
    }

    /// Publishes the status before the answer: the caller may read it on another thread as soon as it has the answer.
    fn change_role(
        &mut self,
        request: RequestId,
        role: &str,
        change: impl FnOnce(&mut Self) -> Result<RoleChange, Denial>,
    ) {
        let done = self.check_can_change_roles().and_then(|()| change(self));
        if done.is_ok() && !self.cx.coalescer.can_process_now() {
            self.reporter.preview_role_status(&mut self.cx, &mut self.system, self.placement.assignment_input(), role);
        }
        self.process_pending_changes();
        let reply = done.map_or_else(Reply::Denied, |change| Reply::Role(Box::new(change)));
        self.cx.reply_to_command(request, reply);
    }

    /// A leave hands the rows over only after the tasks of roles have ended, so these can still change roles.
    fn check_can_change_roles(&self) -> Result<(), Denial> {
        if self.cx.is_leaving() {
            self.placement.locally_running_roles().next().map(drop).ok_or(Denial::Leaving)
        } else {
            self.cx.is_ready().then_some(()).ok_or(Denial::NotReady)
        }
    }

    /// Applies new timers. A probe, a suspicion or the initial wait for other nodes that has already begun keeps
    /// its old deadline.
    fn set_timing(&mut self, timing: Timing) {
        self.backoff.configured = timing;
        self.apply_timing(self.backoff.effective_timing());
        // The current pause between digests may be a long one.
        self.replication.speed_up_digests(&mut self.cx);
    }

    /// Lets the timers of a large cluster follow the time that its members take to answer.
    pub(in crate::engine) fn update_timer_backoff(&mut self) {
        // Down members count, too: the backoff must not end because the overload has cost members.
        let members = self.members.roster.member_count().max(self.members.live_peers_incl_unadmitted().len() + 1);
        let round_trip =
            if cluster_size::is_large(members) { self.members.swim.round_trip_estimate() } else { Duration::ZERO };
        let before = self.backoff.reply_lateness();
        let for_joins = if self.cx.has_joined_or_founded_cluster() {
            self.backoff.update_from_joins(self.cx.now.instant, self.cx.coalescer.joins_in_burst(), members)
        } else {
            self.backoff.update_from_admission_wait(self.join.backoff_delay(&self.cx))
        };
        if self.backoff.update_from_round_trip(round_trip, members) || for_joins {
            self.cx.stats.backoffs += u64::from(self.backoff.reply_lateness() > before);
            self.cx.coalescer.set_lateness(self.backoff.reply_lateness(), self.backoff.longest_lateness());
            self.apply_timing(self.backoff.effective_timing());
            self.members.swim.extend_suspicions();
        }
    }

    fn apply_timing(&mut self, timing: Timing) {
        self.members.swim.set_timing(timing.membership.clone());
        self.replication.scheduler.set_min_mismatch_age(timing.min_digest_spacing());
        self.placement.set_timing(&timing);
        self.cx.config.timing = timing;
    }
}
