//! Handles the timers that are due.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::engine::net_context::net;
use crate::engine::placement::cluster_state;
use crate::engine::timers::EngineTimer;
use crate::engine::{Engine, Event, HOUSEKEEPING_INTERVAL};
use crate::id::ReplicaId;
use crate::util::trial_assert::trial_assert;

/// After this time, reports for stable time leave a silent member out. Each change of the absent members voids all
/// reports, so a joining node that is about to answer does not count.
const ABSENCE_DELAY: Duration = Duration::from_secs(2);

/// The longest interval by which housekeeping stays in step with the probes. It is not shortened for that: a load is
/// published at most once a second, so it would wait for every second round.
const MAX_HOUSEKEEPING_INTERVAL: Duration = HOUSEKEEPING_INTERVAL.saturating_add(Duration::from_millis(50));

impl Engine {
    pub(in crate::engine) fn on_deadline(&mut self) {
        let now = self.cx.now.instant;
        self.cx.timers.take_due(EngineTimer::CoalescedChanges, now);
        self.flush_changes_before_role_deadline();
        self.members.on_swim_deadline(now);
        self.members.watchers.on_deadline(now);
        // The housekeeping below counts the Down members, so report those that were found just now before it.
        self.drain_membership_outputs();
        self.placement.on_deadline(&mut self.cx, &mut self.system, &mut self.voters);
        if self.cx.timers.take_due(EngineTimer::RowExpiry, now) {
            self.cx.store.expire(self.cx.now);
        }
        // The end of the turn polls the holder checks.
        self.cx.timers.take_due(EngineTimer::HolderCheck, now);
        if self.cx.timers.take_due(EngineTimer::Join, now) {
            self.on_join_timer();
        }
        if self.cx.timers.take_due(EngineTimer::AdmitJoiners, now) {
            self.admit_waiting_joiners();
        }
        if self.cx.timers.take_due(EngineTimer::Digest, now) {
            self.replication.send_digests(net!(self));
        }
        if self.cx.timers.take_due(EngineTimer::ForwardRows, now) {
            self.replication.forward_queued_rows(net!(self));
        }
        if self.cx.timers.take_due(EngineTimer::ForwardReports, now) {
            self.replication.forward_queued_reports(net!(self));
        }
        // The end of the turn takes the rows from the outbox.
        self.cx.timers.take_due(EngineTimer::Push, now);
        if self.cx.timers.take_due(EngineTimer::FingerprintReport, now) {
            self.system.invalidate_roles();
        }
        if self.cx.timers.take_due(EngineTimer::GapRepair, now) {
            self.replication.repair_gaps(net!(self));
        }
        if self.cx.timers.take_due(EngineTimer::QueryMembers, now) {
            if self.cx.is_leaving() {
                self.leave.poll_members_for_acks(net!(self), &mut self.replication);
            }
            let Self { placement, replication, messaging, queries, .. } = self;
            queries.request_digests_for_waiters(net!(self), placement, cluster_state!(self), replication, messaging);
        }
        // The end of the turn polls the witnesses.
        self.cx.timers.take_due(EngineTimer::Witnesses, now);
        if self.cx.timers.take_due(EngineTimer::LinkCheck, now) {
            self.messaging.check_links(net!(self));
        }
        if self.cx.timers.take_due(EngineTimer::Housekeeping, now) {
            self.on_housekeeping_tick();
        }
        if self.cx.timers.take_due(EngineTimer::UnreadyTimeout, now) {
            self.local.on_flapping_backoff_expired(&mut self.cx, &self.members, &mut self.system);
        }
        if self.cx.timers.take_due(EngineTimer::LeaveTimeout, now) {
            self.on_leave_timeout();
        }
        if let Some(probe) = self.members.swim.next_probe_at() {
            self.cx.timers.align_with_probe(probe, self.cx.config.timing.membership.probe_period);
        }
    }

    /// Housekeeping, once a second.
    fn on_housekeeping_tick(&mut self) {
        let interval = self.members.swim.whole_probe_periods_in(HOUSEKEEPING_INTERVAL..=MAX_HOUSEKEEPING_INTERVAL);
        let interval = interval.unwrap_or(HOUSEKEEPING_INTERVAL);
        self.cx.timers.set_periodic(EngineTimer::Housekeeping, self.cx.now.instant, interval);
        self.cx.stats.rows_of_unknown += self.replication.pending.clear();
        self.evict_long_down_members();
        self.names.poll_name_conflict(net!(self));
        self.transport.prune_pinged_addresses(&mut self.cx, &self.members);
        self.search_stored_addresses();
        self.transport.prune_peer_versions(&self.members);
        self.close_stalled_streams();
        self.messaging.close_idle_streams(&mut self.cx, &mut self.streams);
        self.replication.stop_pushing_if_idle(&mut self.cx, &mut self.streams);
        self.replication.sent.prune(self.cx.now.instant);
        self.local.update_slow_responder_flag(&mut self.cx, &self.members, &mut self.system);
        self.replication.exchange_member_lists(net!(self));
        self.replication.pull_missed_first_rows(net!(self));
        self.replication.keep_time(&mut self.cx, &self.members);
        self.replication.record_acked_writes(&self.cx, &self.members);
        self.local.publish_load_signals(&mut self.cx, &self.members, &mut self.system, self.placement.agreement());
        self.local.allow_rebalance_if_due(
            &mut self.cx,
            &self.members,
            &mut self.system,
            &self.view,
            self.placement.assignment_input(),
        );
        self.reporter.emit_delayed_availability_events(&mut self.cx);
        self.fold_shares_of_ended_replicas();
        self.members.prune_leavers();
        self.request_digests_from_slow_leavers();
        self.members.prune_down_members();
        self.members.prune_reports();
        self.members.mark_silent_members_missing(&self.cx);
        self.queries.publish_and_compare_schemas(&mut self.cx, &self.members);
        self.queries.sweep_shapes(&self.cx);
        self.registry.compact_role_rows(
            &self.cx,
            &self.members,
            &mut self.system,
            &self.view,
            self.placement.agreement(),
        );
        trial_assert!(
            self.system.matches_store(&self.cx.store),
            "a row of a system table changed, and was not read again"
        );
        if self.cx.is_ready() {
            self.placement.prune_tokens_of_removed_roles(&mut self.cx, &mut self.system, &self.view);
            let (replication, members) = (&self.replication, &self.members);
            let is_roster_shared = || replication.do_all_know_all_admissions(members);
            self.voters.maintain_evicted_voters(
                &mut self.cx,
                members,
                &mut self.system,
                &self.view,
                self.placement.assignment_input(),
                is_roster_shared,
            );
            self.registry.follow_configurations(
                &mut self.cx,
                &mut self.system,
                &self.view,
                &self.voters,
                self.placement.assignment_input(),
            );
            self.report_lasting_problems();
            self.remove_late_initial_rows();
        } else {
            let problems = Vec::from_iter(self.cx.founding.restart_problem(self.cx.now.instant));
            self.lasting_problems.update(&mut self.cx, problems);
        }
        if self.cx.has_joined_or_founded_cluster() {
            self.cx.store.confirm_present_members(self.absent_members());
            self.cx.store.note_down_members(self.cx.now, self.members.silent_since.keys().copied());
            // This node's own report counts, too. If the node is alone, no other node asks for it.
            if self.cx.store.awaits_stable_time() {
                self.cx.store.report(self.cx.now);
            }
            self.tend_disk();
            self.cx.store.compact(self.cx.now);
            self.cx.store.collect(self.cx.now);
            self.replication.prune_departed_replicas(&self.cx, &mut self.members, &self.streams);
            let Self { replication, system, .. } = self;
            replication.request_inherited_timers(net!(self), system);
            replication.request_audit(net!(self));
        }
    }

    fn report_lasting_problems(&mut self) {
        if self.cx.is_leaving() {
            return;
        }
        let mut problems = self.replication.audits.problems(&self.members);
        problems.extend(self.voters.majority_problems(&self.cx, &self.system, self.placement.assignment_input()));
        problems.extend(self.too_old_member_problems());
        self.lasting_problems.update(&mut self.cx, problems);
    }

    pub(super) fn remove_late_initial_rows(&mut self) {
        if self.replication.peers.has_synced && !self.members.live_roster_peers().is_empty() {
            self.cx.store.promote_creation_records(self.cx.now);
        }
        for table in self.cx.store.remove_late_initial_rows(self.cx.now) {
            self.cx.emit_event(Event::TableCreatedTwice { table });
        }
    }

    /// Records the replicas that said goodbye or were proved dead, and folds their shares of counters.
    fn fold_shares_of_ended_replicas(&mut self) {
        let Self { cx, members, system, .. } = self;
        if !cx.is_ready() || cx.is_leaving() {
            return;
        }
        // A goodbye may be forged, so the member must also be Down.
        let left = members.leavers.keys().filter(|leaver| members.down_since.contains_key(leaver));
        let superseded = members.roster.iter().filter_map(|(_, entry)| entry.name_right.supersedes).map(|it| it.run);
        let superseded = superseded.filter(|replica| !members.roster.is_admitted(*replica));
        cx.store.record_ended(cx.now, &mut left.chain(&members.known_dead).copied().chain(superseded));
        if members.roster.members().all(|member| system.has_features_row(member)) {
            cx.store.fold_shares(cx.now);
        }
    }

    /// The members that reports for stable time leave out. There are none while a live member is still joining.
    fn absent_members(&self) -> BTreeSet<ReplicaId> {
        let silent = self.members.silent_since.iter();
        let absent = silent.filter(|(_, since)| self.cx.now.instant.since(**since) >= ABSENCE_DELAY);
        let mut absent: BTreeSet<_> = absent.map(|(member, _)| *member).collect();
        let has_joined = |peer: &ReplicaId| self.system.has_features_row(*peer);
        if !absent.is_empty() && !self.members.live_roster_peers().iter().all(has_joined) {
            absent.clear();
        }
        absent
    }

    /// Requests digests of members that announced that they leave, and are still alive a second later. A goodbye
    /// takes half a second, so the announcement may be forged.
    fn request_digests_from_slow_leavers(&mut self) {
        if !self.cx.has_joined_or_founded_cluster() {
            return;
        }
        let leavers: Vec<_> =
            self.members.leaving_members_still_alive(self.cx.now.instant - HOUSEKEEPING_INTERVAL).collect();
        for leaver in leavers {
            self.replication.request_digest(net!(self), leaver, false);
        }
    }

    /// Processes waiting changes before a deadline of the agreement or
    /// of the roles: these must not act on outdated assignment input.
    fn flush_changes_before_role_deadline(&mut self) {
        let due = self.placement.poll_timeout(&self.voters).is_some_and(|due| due <= self.cx.now.instant);
        if due && !self.cx.coalescer.can_process_now() {
            self.flush_batched_changes();
        }
    }

    /// Processes the changes that wait for the end of a pause.
    pub(super) fn flush_batched_changes(&mut self) {
        if self.has_unprocessed_changes() {
            self.cx.coalescer.skip_pause();
            self.drain_membership_outputs();
            self.send_locally_written_rows();
            self.reconcile_placement();
        }
    }
}
