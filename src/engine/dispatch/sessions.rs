//! The effects of repair sessions on roster, membership and joining.

use crate::crdt::{CausalContext, Roster};
use crate::engine::cluster_size;
use crate::engine::lifecycle::confirmation::is_founding_unconfirmed;
use crate::engine::net_context::net;
use crate::engine::protocol::message::StreamPurpose;
use crate::engine::replication::sessions::PullOutcome;
use crate::engine::transport::address_validation::JoinerDissemination;
use crate::engine::transport::stream_table::{JoinRequest, PullMode, PullRequest, StreamPhase};
use crate::engine::{Engine, StreamId};
use crate::id::ReplicaId;
use crate::membership::MemberRecord;
use crate::replication::RepairKind;
use crate::time::Stamp;

impl Engine {
    /// After the responder's welcome: merges its roster and member list, and sends what this node has.
    pub(in crate::engine) fn on_session_welcome(
        &mut self,
        stream: StreamId,
        peer: ReplicaId,
        roster: Option<Roster>,
        members: Option<Vec<MemberRecord>>,
    ) {
        let theirs = roster.as_ref().map(Roster::fingerprint);
        let tells_members = members.is_some();
        if let Some(roster) = roster.as_ref().filter(|_| !self.cx.has_joined_or_founded_cluster()) {
            self.members.forget_evictions_unknown_to_contact_node(&self.cx, roster);
        }
        let members = members.map(|records| self.filter_trusted_member_records(stream, peer, records));
        self.merge_peer_membership(stream, peer, roster, members);
        self.replication.begin_pull(net!(self), stream, peer, theirs, tells_members);
    }

    /// Returns the records of a member list from a stream that are trusted at once. The other processes are pinged,
    /// and enter the member list after their pongs.
    ///
    /// All records are trusted if `peer` is in the member list, and the stream's other end is its host. Neither the
    /// id in a hello nor an entry in the roster is enough: any process can name an id, and one session admits an
    /// unknown sender.
    pub(in crate::engine) fn filter_trusted_member_records(
        &mut self,
        stream: StreamId,
        peer: ReplicaId,
        mut records: Vec<MemberRecord>,
    ) -> Vec<MemberRecord> {
        let Self { cx, members, transport, streams, .. } = self;
        let ends = members.address_of(peer).zip(streams.open.get(&stream));
        let is_at_home =
            ends.is_some_and(|(home, state)| home.ip().to_canonical() == state.address.ip().to_canonical());
        // A joining node has chosen its contact node.
        if !cx.has_joined_or_founded_cluster() || (is_at_home && members.roster.is_admitted(peer)) {
            return records;
        }
        let mut unproved = transport.take_unvalidated_member_records(cx, members, &mut records);
        if let Some(own) = unproved.iter().position(|record| record.identity.replica == peer) {
            transport.add_member_after_validation(cx, members, unproved.remove(own), JoinerDissemination::Gossip);
        }
        unproved
            .into_iter()
            .for_each(|record| transport.validate_gossiped_member(cx, members, record, JoinerDissemination::Gossip));
        records
    }

    /// Merges the roster and the member list of the other side
    /// of a session. Each is `None` if both sides have the same.
    pub(in crate::engine) fn merge_peer_membership(
        &mut self,
        stream: StreamId,
        peer: ReplicaId,
        roster: Option<Roster>,
        members: Option<Vec<MemberRecord>>,
    ) {
        let now = self.cx.now.instant;
        // A member that is Down is confirmed by the list of a node that knew it.
        for record in members.iter().flatten() {
            self.members.mark_verified(record.identity.replica);
        }
        if self.cx.has_joined_or_founded_cluster() {
            self.members.swim.on_push_pull(now, peer, members);
        } else {
            self.members.swim.on_join_push_pull(now, peer, members);
        }
        if let Some(roster) = roster {
            // Only what another island brings is news to the other members. If each node that is behind told all of
            // them what it catches up on, a large cluster under load would fall further behind.
            let (own, coalescer) = (&self.members.roster, &self.cx.coalescer);
            // While many join, a sender that is unknown here is rather a joining node than a node of another island.
            let is_same_cluster = own.len() == 1
                || own.is_admitted(peer)
                || coalescer.are_many_joining(now) && roster.members().any(|member| own.is_admitted(member));
            let is_island = !own.is_admitted(peer) && roster.is_admitted(peer) && !coalescer.are_many_joining(now);
            if is_island && self.cx.has_joined_or_founded_cluster() {
                self.replication.uncompared_members.insert(peer, now);
            }
            let is_known_to_others = cluster_size::is_large(roster.member_count()) && is_same_cluster;
            self.merge_roster_of_session(stream, is_known_to_others.then_some(peer), &roster);
        }
    }

    /// Ends a session after its last row.
    pub(in crate::engine) fn on_session_end(&mut self, stream: StreamId, context: &CausalContext, floor: Stamp) {
        let evictions = self.streams.open.get_mut(&stream).map(|state| std::mem::take(&mut state.deferred_evictions));
        let ended = self.replication.finish_pull(&mut self.cx, &mut self.streams, stream, context, floor);
        let Some(PullOutcome {
            peer,
            purpose,
            has_duplicate_id: id_is_copied,
            all_rows_accepted: all_taken,
            mode,
            has_rows,
        }) = ended
        else {
            return;
        };
        if id_is_copied {
            self.names.on_duplicate_id_detected();
        }
        if let Some(evictions) = evictions.filter(|_| mode != PullMode::Audit) {
            self.adopt_deferred_evictions(peer, &evictions);
        }
        match purpose {
            // An audit takes no row with an unknown dot, and only a sample of the others.
            _ if mode == PullMode::Audit && has_rows => self.replication.pull_from(net!(self), peer, RepairKind::Rows),
            _ if mode == PullMode::Audit => {}
            StreamPurpose::Join if !all_taken => {
                self.cx.store.start_over();
                self.join.on_join_failed(&mut self.cx, peer, None);
            }
            StreamPurpose::Join => {
                self.cx.store.finish_initial_sync();
                self.restore_and_become_ready(is_founding_unconfirmed(&self.cx, &self.system, peer));
                self.inherit_admission_token(peer);
            }
            StreamPurpose::Repair
            | StreamPurpose::Watch
            | StreamPurpose::Push
            | StreamPurpose::Messaging
            | StreamPurpose::LivenessProbe => {
                self.replication.scheduler.on_session_ended(peer);
                if all_taken {
                    self.confirmation.on_pull_complete(&mut self.cx, &mut self.system, peer);
                }
                if all_taken
                    && let Some(bootstrap_barrier) = &mut self.bootstrap_barrier
                    && bootstrap_barrier.on_pull(&self.cx, &self.replication, peer, context)
                {
                    self.release_barrier();
                }
                self.replication.request_digest(net!(self), peer, false);
            }
        }
        // A row of a bucket may win although its dot was known. All other rows of sessions are noted as they arrive.
        if mode == PullMode::Buckets {
            self.system.invalidate_all();
        }
        self.replication.schedule_gap_repair(&mut self.cx, &self.members);
    }

    /// Handles a requester that has said what it has. A joining node is admitted only now, after it answered a welcome:
    /// its hello may have outlived its process.
    pub(in crate::engine) fn on_pull_request(&mut self, stream: StreamId, pull: PullRequest) {
        let Some(state) = self.streams.open.get_mut(&stream) else { return };
        match std::mem::replace(&mut state.phase, StreamPhase::AwaitingPull(None)) {
            StreamPhase::AwaitingPull(Some(joiner)) => {
                state.phase = StreamPhase::AwaitingAdmission(Box::new(JoinRequest { joiner: *joiner, pull }));
                self.admit_joiners_unless_more_follow();
            }
            _ => self.serve_pull_of_member(stream, &pull),
        }
    }

    /// A node outside the roster is not served. Stable time does not wait for it, so tombstones that it lacks could be
    /// collected while it pulls.
    pub(super) fn serve_pull_of_member(&mut self, stream: StreamId, pull: &PullRequest) {
        let Some(state) = self.streams.open.get(&stream) else { return };
        let is_admitted = state.peer.is_some_and(|peer| self.members.roster.is_admitted(peer));
        if self.cx.has_announced_own_departure() || !is_admitted {
            self.cx.stats.outside_roster += u64::from(!is_admitted);
            return self.abort_stream(stream, None);
        }
        self.replication.serve_pull(net!(self), stream, pull);
    }
}
