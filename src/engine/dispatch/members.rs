//! Handles the findings of foca and of the watchers.

use crate::engine::admission::member_changes;
use crate::engine::admission::name_succession::{FinishedNameHolderCheck, RivalRosterEntriesVerdict};
use crate::engine::net_context::net;
use crate::engine::protocol::message::{DatagramMessage, StreamPurpose};
use crate::engine::timers::EngineTimer;
use crate::engine::{Engine, Event, EvictionReason};
use crate::id::ReplicaId;
use crate::membership::{DownCause, Identity, LivenessWatchOutput, MemberChange, MemberRecord, SwimOutput, SwimState};
use crate::replication::RepairKind;
use crate::sabotage::{Rule, is_broken};

impl Engine {
    /// Carries out the outputs of foca and of the watchers. Returns whether other parts may have to react.
    pub(in crate::engine) fn drain_membership_outputs(&mut self) -> bool {
        let mut changed = Vec::new();
        while let Some(output) = self.members.swim.poll_output() {
            match output {
                SwimOutput::Send { to, bytes } => {
                    let bytes = self.members.swim.compact_probe(to, &bytes).unwrap_or(bytes);
                    self.transport.send_swim(&mut self.cx, &self.members, to, &bytes);
                }
                SwimOutput::AddressConflict { rival, keeps_address: keeps } => {
                    self.names.on_address_conflict(&mut self.cx, &rival, keeps);
                }
                SwimOutput::ProvedDead { down, reporter } => self.on_member_proved_dead(down, reporter),
                SwimOutput::OwnIdAtOtherAddress { address } => {
                    self.names.probe_for_duplicate_id(net!(self), address);
                }
                // A suspected member still takes part in everything.
                SwimOutput::Change(change @ (MemberChange::Suspected(_) | MemberChange::Refuted(_))) => {
                    // Under overload they are many, and a status for each would keep the overload going.
                    let due = self.cx.now.instant + self.backoff.longest_lateness() * 4;
                    self.cx.timers.set_if_earlier(EngineTimer::Suspicions, due);
                    self.on_swim_change(change);
                }
                SwimOutput::Change(change) => {
                    changed.extend(change.affected_replicas());
                    self.on_swim_change(change);
                }
            }
        }
        let mut moved = !changed.is_empty();
        if moved {
            self.on_members_changed(changed);
        } else if self.members.stale && self.cx.coalescer.can_process_now() {
            self.refresh_member_sets();
        }
        while let Some(output) = self.members.watchers.poll() {
            moved = true;
            self.on_watch_ring_output(output);
        }
        moved
    }

    /// Handles a change of the liveness of these replicas, or of their entries in the roster.
    pub(in crate::engine) fn on_members_changed(&mut self, changed: impl IntoIterator<Item = ReplicaId>) {
        self.system.invalidate_members();
        self.cx.status.dirty = true;
        self.members.stale = true;
        if self.cx.coalescer.can_process_now() {
            self.refresh_member_sets();
        } else {
            changed.into_iter().for_each(|replica| self.members.update_derived_sets_for(replica));
        }
    }

    /// Updates everything that is derived from liveness and from the roster.
    pub(in crate::engine) fn refresh_member_sets(&mut self) {
        self.cx.coalescer.mark_processed(self.cx.now.instant);
        self.members.rebuild_derived_sets();
        self.replication.peers.retain_live_clock_offsets(self.members.live_roster_peers());
        let ring = self.members.watch_ring();
        self.members.watchers.set_members(self.cx.now.instant, &ring);
        if !is_broken(Rule::AddressesStoredLate) {
            self.store_addresses();
        }
    }

    fn on_swim_change(&mut self, change: MemberChange) {
        match change {
            MemberChange::Up(identity) => self.on_member_up(identity),
            // Other nodes need not know of a node outside the roster, such as one that was refused for its name.
            MemberChange::Suspected(identity) if !self.members.roster.is_admitted(identity.replica) => {}
            MemberChange::Suspected(identity) => {
                self.cx.status.lacks_suspicion = true;
                self.cx.emit_event(Event::Suspected { node: identity.node, replica: identity.replica });
            }
            MemberChange::Refuted(identity) => {
                self.cx.counters.refuted += 1;
                self.members.watchers.on_suspicion_refuted(self.cx.now.instant, identity.replica);
            }
            MemberChange::Down { identity, reported_by: told_by } => {
                let has_left = told_by == Some(identity.replica);
                let cause = (!has_left).then(|| self.members.down_cause(&self.cx, identity.replica, told_by));
                self.on_member_down(&identity, cause);
            }
            MemberChange::Replaced { old, new } if old.replica != new.replica => {
                self.on_member_down(&old, Some(DownCause::Replaced));
                // Another process listens at its address, so the old one has ended.
                // If this node is leaving, it may have to wait for the successor.
                if self.cx.has_joined_or_founded_cluster() && !self.cx.is_leaving() {
                    self.evict_from_roster(old.replica, EvictionReason::Replaced);
                }
                if self.members.swim.member(new.replica).is_some_and(|(_, liveness)| liveness != SwimState::Down) {
                    self.on_member_up(new);
                }
            }
            MemberChange::Replaced { .. } => {}
            // This node only raised its identity above that of a previous process whose clock was ahead. No member
            // had found it Down.
            MemberChange::Renewed(identity) if identity.replica == self.cx.own_id && identity.renewal == 0 => {}
            MemberChange::Renewed(identity) if identity.replica == self.cx.own_id => {
                self.local.on_self_rejoined(&mut self.cx, &self.members, &mut self.system);
            }
            MemberChange::Renewed(identity) => {
                self.members.watchers.on_suspicion_refuted(self.cx.now.instant, identity.replica);
            }
            MemberChange::Moved(identity) => {
                // Streams to its old address are dead, and no host is left there to reset them.
                self.close_streams_with(identity.replica);
                self.members.watchers.on_suspicion_refuted(self.cx.now.instant, identity.replica);
            }
        }
    }

    fn on_member_up(&mut self, identity: Identity) {
        let replica = identity.replica;
        let returns = self.members.mark_up(replica);
        if returns {
            self.local.on_down_members_changed(&mut self.cx, &self.members, &mut self.system);
            self.members.watchers.on_suspicion_refuted(self.cx.now.instant, replica);
        }
        if self.cx.has_joined_or_founded_cluster() {
            // While members keep joining, nearly all digests differ.
            let is_one_of_many = !returns && self.cx.coalescer.join_burst_end(self.cx.now.instant).is_some();
            if !is_one_of_many && self.members.should_respond_by_sampling(&mut self.cx) {
                self.replication.request_digest(net!(self), replica, false);
                if returns && self.members.roster.is_admitted(replica) {
                    // A session exchanges the member lists, and brings the rows that the member missed.
                    self.replication.pull_from(net!(self), replica, RepairKind::Rosters);
                }
            }
        } else {
            self.join.schedule_attempt_now(&mut self.cx);
        }
    }

    /// A member that has left has no `cause`.
    fn on_member_down(&mut self, identity: &Identity, cause: Option<DownCause>) {
        let replica = identity.replica;
        if !self.members.mark_down(replica, self.cx.now.instant, cause.as_ref()) {
            return;
        }
        self.transport.known_addresses.insert(self.cx.now.instant, identity.address);
        self.cx.coalescer.on_urgent_change(self.cx.now.instant);
        self.local.on_down_members_changed(&mut self.cx, &self.members, &mut self.system);
        self.replication.scheduler.forget_peer(replica);
        self.close_streams_with(replica);
        self.members.report_down(&mut self.cx, identity, cause);
    }

    fn on_member_proved_dead(&mut self, down: MemberRecord, reporter: Option<ReplicaId>) {
        let member = down.identity.replica;
        if let Some(reporter) = reporter {
            member_changes::on_member_joined_or_died_news(net!(self), reporter, vec![down], false);
        } else if let Some(record) = self.members.swim.declare_down(self.cx.now.instant, member) {
            net!(self).broadcast(&DatagramMessage::MemberNews(vec![record]), Some(member));
        }
    }

    fn on_watch_ring_output(&mut self, output: LivenessWatchOutput) {
        let now = self.cx.now.instant;
        match output {
            LivenessWatchOutput::Open(identity) => {
                net!(self).open_stream(identity.replica, identity.address, StreamPurpose::Watch);
            }
            LivenessWatchOutput::Close(target) => self.streams.close_watch_stream(&mut self.cx, target),
            LivenessWatchOutput::Suspect(target) => self.members.swim.suspect(now, target),
            LivenessWatchOutput::ReportRefusal { to, about } => {
                net!(self).send_to_member(to, &DatagramMessage::ConnectionRefused(about));
            }
            LivenessWatchOutput::RequestCheck { to, about } => {
                net!(self).send_to_member(to, &DatagramMessage::CheckMember(about));
            }
            LivenessWatchOutput::Down(target) => self.members.swim.check_own_death_proof(now, target),
        }
    }

    /// Yields this node's name to `holder`, another process that has superseded this node in the roster.
    pub(in crate::engine) fn yield_name_to(&mut self, holder: ReplicaId) {
        if self.members.roster.duplicated_replica_ids().any(|run| run == self.cx.own_id) {
            // A copy of this node continues under a new id. Other members may know the dots of this node's last
            // writes from that copy, so this node first needs a new id, too. Under that id, it yields the name.
            return self.names.on_duplicate_id_detected();
        }
        if !self.names.record_name_lost(net!(self), holder) {
            return;
        }
        if self.names.has_changed_replica_id() {
            self.leave.begin_yielding_name(&mut self.cx, &mut self.system, &mut self.placement);
        } else {
            self.leave.withdraw_after_being_superseded(&mut self.cx, &mut self.members, &mut self.placement);
        }
    }

    /// Repeats the liveness probes to replicas whose name another replica wants, and resumes what waited for the
    /// checks that are over. Returns whether any check ended.
    pub(in crate::engine) fn poll_name_holder_checks(&mut self) -> bool {
        if self.names.holder_checks.is_empty() {
            return false;
        }
        let over = self.names.poll_holder_checks(net!(self));
        let ended = !over.is_empty();
        for looked in over {
            let decided = self.names.finish_holder_check(net!(self), looked);
            let Some(FinishedNameHolderCheck { withheld, joiners }) = decided else { continue };
            match withheld {
                RivalRosterEntriesVerdict::Nothing => {}
                RivalRosterEntriesVerdict::Confirmed(roster) => self.merge_roster_if_new(None, &roster),
                RivalRosterEntriesVerdict::Refuted(roster, proof) => self.reclaim_name(&roster, proof),
            }
            for received_hello in joiners {
                if self.streams.is_open(received_hello.stream) {
                    self.on_hello(received_hello, Some(looked));
                }
            }
        }
        self.names.schedule_holder_checks(&mut self.cx);
        ended
    }
}
