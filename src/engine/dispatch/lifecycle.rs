//! Forming a cluster, becoming ready, and leaving.

use crate::crdt::{DepartureProof, Roster};
use crate::engine::lifecycle::bootstrap_barrier::BootstrapBarrier;
use crate::engine::lifecycle::join::JoinState;
use crate::engine::lifecycle::leave::LeaveStep;
use crate::engine::lifecycle::restart::Restart;
use crate::engine::net_context::net;
use crate::engine::placement::parts;
use crate::engine::protocol::message::DIRECTORY_ROW_KEY;
use crate::engine::replication::pending_rows::FIRST_ROWS_TIMEOUT;
use crate::engine::timers::EngineTimer;
use crate::engine::{Engine, Event, EvictionReason};

impl Engine {
    /// Takes the next step of joining, or of the confirmation after that.
    pub(in crate::engine) fn on_join_timer(&mut self) {
        let Self { cx, system, view, replication, restart, .. } = self;
        if let Some(bootstrap_barrier) = &mut self.bootstrap_barrier {
            if !cx.is_leaving() && bootstrap_barrier.poll(net!(self), system, replication, restart) {
                if let Some(given_up) = bootstrap_barrier.given_up.take() {
                    self.voters.disks_mut().on_restart_timed_out();
                    self.cx.emit_event(given_up);
                }
                self.release_barrier();
            }
        } else if cx.has_joined_or_founded_cluster() {
            self.confirmation.confirm_if_waited_enough(net!(self), system, view, replication);
        } else if let Some(is_unconfirmed) =
            self.recovered.as_ref().and_then(|recovered| recovered.ready_as_unconfirmed)
        {
            self.restore_and_become_ready(is_unconfirmed);
        } else {
            self.join_or_bootstrap();
        }
    }

    fn join_or_bootstrap(&mut self) {
        if !self.join.has_contact_node() {
            self.restart.update(&mut self.cx, &self.members, self.recovered.as_ref());
        }
        if self.join.try_join(net!(self), &self.names) {
            self.bootstrap_new_cluster();
        }
    }

    pub(in crate::engine) fn bootstrap_new_cluster(&mut self) {
        let Self { cx, members, transport, .. } = self;
        let is_in_doubt = cx.founding.unanswered_discovery_lookup().is_some()
            || (cx.founding.waits_for_discovery() && transport.retry_contact_pings(cx, members));
        if let Some(strategy) = cx
            .founding
            .discovery_lookup_with_no_results()
            .filter(|_| members.live_peers_incl_unadmitted().is_empty())
            .cloned()
        {
            cx.emit_event(Event::FoundedAfterEmptyLookup { strategy });
        }
        self.join.cancel_pending_requests(&mut self.cx, &mut self.streams, None);
        if let Some(disk) = self.recovered.as_ref().and_then(|recovered| recovered.replicated.checkpoint.as_ref()) {
            let offset_ms = self.restart.clock_offset_ms(&self.cx, disk.stamp.as_millis());
            self.cx.store.set_clock_offset_ms(self.cx.now, offset_ms);
            self.replication.adopt_time_of_store(&self.cx);
        }
        let identity = self.members.swim.identity().clone();
        self.admit_to_roster(&identity, DepartureProof::Left);
        self.restore_and_become_ready(is_in_doubt);
    }

    /// Makes this node a member: it has pulled everything, or there is nothing to pull. It is ready unless it gathers.
    pub(in crate::engine) fn become_member(&mut self, is_unconfirmed: bool) {
        self.join = JoinState::default();
        self.transport.postponed_lists = None;
        self.cx.timers.stop(EngineTimer::Join);
        // Before the store opens, so that no early write is refused for the lack of a disk.
        self.system.refresh(&self.cx);
        if self.voters.disks().announced_directory().is_some() || self.system.has_met_disk() {
            self.cx.store.note_known_disk();
        }
        self.bootstrap_barrier = BootstrapBarrier::open_store(&mut self.cx, self.restart.needs_barrier);
        self.cx.coalescer.skip_pause();
        // This node's own entry in the roster counts from now on.
        self.merge_and_broadcast_roster(None, &Roster::default());
        self.replication.update_clock_offset(&self.cx);
        // The declarations below go to the members that are known now.
        self.refresh_member_sets();
        let own = self.cx.own_id;
        self.replication.merge_rows_of_newly_admitted(
            &mut self.cx,
            &self.members,
            &mut self.system,
            &self.view,
            &[own],
        );
        if self.members.is_large_cluster() {
            self.cx.coalescer.init_join_burst(self.cx.now.instant, self.members.admission_ages_relative_to(own));
            self.replication.first_rows_check_at = Some(self.cx.now.instant + FIRST_ROWS_TIMEOUT);
        }
        if self.members.is_joiner_announced_by_contact_node() {
            // All that this node has learned so far came from members.
            self.members.swim.stop_gossip_rounds();
        }
        if is_unconfirmed {
            self.confirmation.mark_unconfirmed(&mut self.cx, &mut self.system);
        }
        // Before the declaration, so that no member takes this node for one without a disk.
        if let Some(directory) = self.voters.disks().announced_directory() {
            self.cx.set_member_row(DIRECTORY_ROW_KEY, Some(&directory.to_be_bytes()));
        }
        if self.bootstrap_barrier.is_none() {
            self.become_ready();
        }
        self.replication.speed_up_digests(&mut self.cx);
        if self.members.is_large_cluster() {
            // A few digests are enough to become known and to learn of other members. Their digests do the rest.
            return self.replication.send_digests(net!(self));
        }
        let others: Vec<_> = self.members.swim.members().map(|(identity, _)| identity.replica).collect();
        for other in others {
            self.replication.request_digest(net!(self), other, false);
        }
    }

    /// Makes a gathering node ready: it holds the rows of all disks.
    pub(in crate::engine) fn release_barrier(&mut self) {
        let Some(bootstrap_barrier) = self.bootstrap_barrier.take_if(|_| !self.cx.is_leaving()) else { return };
        bootstrap_barrier.end(&self.cx);
        self.cx.coalescer.skip_pause();
        self.become_ready();
    }

    fn become_ready(&mut self) {
        self.restart = Restart::default();
        self.cx.set_awaited_disks(Vec::new());
        parts!(self).publish_initial_rows(&mut self.cx, &mut self.members);
        self.cx.store.on_opened(self.cx.now);
        // The disk may hold an older creation of a table than the rows of the contact node.
        self.remove_late_initial_rows();
        self.cx.status.mark_urgent();
        self.cx.emit_event(Event::Ready);
    }

    /// Takes the next steps of leaving, as far as they are possible now.
    pub(in crate::engine) fn advance_leave(&mut self) {
        let Self { placement, replication, messaging, witnesses, leave, .. } = self;
        let step = leave.advance(net!(self), placement, parts!(self), replication, witnesses, messaging);
        self.apply_leave_step(step);
    }

    /// Ends the current stage of leaving, because its timeout is over.
    pub(in crate::engine) fn on_leave_timeout(&mut self) {
        let Self { placement, replication, messaging, witnesses, leave, .. } = self;
        let step = leave.on_stage_timeout(net!(self), placement, parts!(self), replication, witnesses, messaging);
        self.apply_leave_step(step);
    }

    fn apply_leave_step(&mut self, step: Option<LeaveStep>) {
        match step {
            Some(LeaveStep::EvictSelf) => {
                self.evict_from_roster(self.cx.own_id, EvictionReason::Leaves);
                self.leave.on_self_evicted(net!(self), &mut self.replication);
                self.advance_leave();
            }
            Some(LeaveStep::Finish { request, reply }) => {
                self.members.swim.leave(self.cx.now.instant);
                self.drain_membership_outputs();
                self.publish_status();
                self.cx.reply_to_command(request, reply);
            }
            Some(LeaveStep::Withdraw(answer)) => {
                self.leave.withdraw_after_being_superseded(&mut self.cx, &mut self.members, &mut self.placement);
                self.drain_membership_outputs();
                if let Some((request, reply)) = answer {
                    self.publish_status();
                    self.cx.reply_to_command(request, reply);
                }
            }
            None => {}
        }
    }
}
