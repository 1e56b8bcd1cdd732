//! Admits joining nodes as their contact node.
//!
//! Each admission wakes every member, which costs more than the admission itself. So in a large cluster, joining nodes
//! that were welcomed together are admitted together. A joining node that comes alone waits for nothing.

use std::time::Duration;

use crate::crdt::{DepartureProof, Roster};
use crate::engine::Engine;
use crate::engine::admission::{hello_policy, member_changes};
use crate::engine::net_context::net;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::timers::EngineTimer;
use crate::engine::transport::stream_table::StreamPhase;
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberRecord};
use crate::wire::{self, MAX_DATAGRAM_BODY_BYTES};

/// A joining node waits for the requests of others for at most this long for each member.
const MAX_ADMISSION_DELAY_PER_MEMBER: Duration = Duration::from_micros(250);

/// What the admission of a joining node changed in the roster, and its record if its address is validated.
type Admission = (Roster, Option<MemberRecord>);

impl Engine {
    /// Admits the joining nodes that have requested rows, unless the requests of others are about to arrive.
    pub(super) fn admit_joiners_unless_more_follow(&mut self) {
        let is_welcomed = |phase: &StreamPhase| matches!(phase, StreamPhase::AwaitingPull(Some(_)));
        if self.members.is_joiner_announced_by_contact_node()
            && self.streams.open.values().any(|state| is_welcomed(&state.phase))
        {
            let delay = self.cx.coalescer.scale_delay_by_cluster_size(Duration::ZERO, MAX_ADMISSION_DELAY_PER_MEMBER);
            self.cx.timers.set_if_earlier(EngineTimer::AdmitJoiners, self.cx.now.instant + delay);
        } else {
            self.admit_waiting_joiners();
        }
    }

    /// Admits the joining nodes that have requested rows, tells the other members, and then serves the rows.
    pub(super) fn admit_waiting_joiners(&mut self) {
        self.cx.timers.stop(EngineTimer::AdmitJoiners);
        let (mut admissions, mut pulls) = (Vec::new(), Vec::new());
        for (stream, request) in self.streams.take_join_requests() {
            let (joiner, proved) = request.joiner;
            match hello_policy::check_joiner_still_admissible(&self.cx, &self.members, &joiner, proved) {
                Some(proof) => {
                    admissions.push(self.admit_joiner(&joiner, proof));
                    pulls.push((stream, request.pull));
                }
                None => {
                    self.cx.stats.hellos_refused += 1;
                    self.abort_stream(stream, None);
                }
            }
        }
        self.announce_admissions(admissions);
        pulls.into_iter().for_each(|(stream, pull)| self.serve_pull_of_member(stream, &pull));
    }

    fn admit_joiner(&mut self, joiner: &Identity, proof: DepartureProof) -> Admission {
        let admitted = self.members.admission_delta(&self.cx, joiner, proof);
        let delta = self.merge_roster(&admitted).unwrap_or_default();
        (delta, member_changes::mark_joiner_alive(net!(self), joiner))
    }

    /// One datagram tells each member of an admission and where the joining node listens. So a member that misses it
    /// lacks both, and its next digest shows that. A member lists the joining node at once if it knows the token of the
    /// datagram, and otherwise once the joining node has answered a ping of that member.
    fn announce_admissions(&mut self, admissions: Vec<Admission>) {
        // In a small cluster the pings cost little.
        let has_token = !admissions.is_empty() && self.members.is_joiner_announced_by_contact_node();
        let token = if has_token { self.transport.admission_tokens.for_announcement(&mut self.cx) } else { None };
        let are_together =
            (admissions.len() > 1 || token.is_some()) && self.members.is_joiner_announced_by_contact_node();
        let room = MAX_DATAGRAM_BODY_BYTES - token.map_or(0, |token| wire::encoded_len(&token));
        let mut batches: Vec<(Roster, Vec<MemberRecord>)> = Vec::new();
        for (delta, record) in admissions {
            match record {
                Some(record) if are_together && delta.len() == 1 => add_to_batches(&mut batches, room, delta, record),
                record => self.broadcast_roster_delta(None, &delta, record),
            }
        }
        let Self { cx, members, transport, .. } = self;
        for (delta, records) in batches {
            // A joining node that comes alone has nothing to learn.
            let lone_joiner = Some(records[0].identity.replica).filter(|_| token.is_some() && records.len() == 1);
            let message = match token {
                Some(token) => DatagramMessage::JoinersValidated(delta, records, token),
                None => DatagramMessage::JoinersAdmitted(delta, records),
            };
            transport.send_to_members(cx, members, &members.all_targets(lone_joiner), &message);
        }
    }

    /// Asks the contact node of this node for its token, so that the next announcement needs no pings.
    pub(super) fn inherit_admission_token(&mut self, contact_node: ReplicaId) {
        if self.cx.is_ready() && self.members.is_joiner_announced_by_contact_node() {
            self.transport.request_admission_token(&mut self.cx, &self.members, contact_node);
        }
    }
}

/// Adds an admission to the last batch if that still fits into `room` bytes, and otherwise begins a new one.
fn add_to_batches(batches: &mut Vec<(Roster, Vec<MemberRecord>)>, room: usize, delta: Roster, record: MemberRecord) {
    let added = wire::encoded_len(&(&delta, &record));
    match batches.last_mut().filter(|batch| wire::encoded_len(batch) + added < room) {
        Some((roster, records)) => {
            roster.join(&delta);
            records.push(record);
        }
        None => batches.push((delta, vec![record])),
    }
}
