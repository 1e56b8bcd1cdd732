//! Handles received datagrams.

use std::net::SocketAddr;

use crate::engine::Engine;
use crate::engine::admission::member_changes;
use crate::engine::doctor::DoctorIo;
use crate::engine::net_context::net;
use crate::engine::protocol::message::{DatagramMessage, DigestMessage, kind};
use crate::engine::transport::address_validation::ActionsAfterAddressValidation;
use crate::engine::transport::amplification_budget::MAX_AMPLIFICATION_FACTOR;
use crate::engine::transport::rate_limiter::TrafficClass;
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::wire::{self, Envelope};

impl Engine {
    /// Handles a datagram. Returns false if it was dropped because its sender sent too many. Then nothing else is to be
    /// done, so that a flood costs as little as possible.
    pub(in crate::engine) fn on_datagram(&mut self, from: SocketAddr, bytes: &[u8]) -> bool {
        let Ok((front, rest)) = wire::verify_datagram(bytes) else {
            self.cx.stats.malformed += 1;
            return true;
        };
        self.cx.counters.received.add(bytes);
        self.transport.budget.begin_inbound_datagram(from, bytes.len());
        if !self.transport.can_read_version(front) {
            if self.transport.on_unsupported_version_datagram(&mut self.cx, &self.members, from, front) {
                // A beacon can be a little shorter than a ping.
                self.transport.budget.begin_inbound_datagram(from, MAX_AMPLIFICATION_FACTOR * bytes.len());
                member_changes::on_address_discovered(net!(self), from);
            }
            return true;
        }
        let Ok((envelope, body)) = Envelope::parse_after_preamble(front.kind, rest) else {
            self.cx.stats.malformed += 1;
            return true;
        };
        if envelope.cluster != self.cx.cluster_hash {
            self.cx.stats.foreign_cluster += 1;
            self.transport.answer_foreign_cluster_ping(&mut self.cx, &self.members, from, envelope, body);
            self.transport.on_foreign_cluster(&mut self.cx, from, envelope.cluster);
            return true;
        }
        if envelope.sender == self.cx.own_id {
            self.cx.stats.misdirected += 1;
            if from != self.members.swim.identity().address {
                // Two copies of a node that was alone learn of each other only here.
                self.names.probe_for_duplicate_id(net!(self), from);
            }
            return true;
        }
        if !self.check_rate_limit(from, envelope, body) {
            self.cx.stats.over_rate += 1;
            self.transport.budget.end_inbound_datagram();
            return false;
        }
        self.transport.versions.record(from, front.versions);
        self.members.swim.record_heard_from(self.cx.now.instant, envelope.sender);
        let outcome = match envelope.kind {
            kind::SWIM => wire::parse_padded_body(body).and_then(|body| self.on_swim_datagram(envelope.sender, body)),
            kind::ROWS => self.replication.on_deltas(
                &mut self.cx,
                &self.members,
                &mut self.system,
                &self.view,
                envelope.sender,
                body,
            ),
            kind::REPORTS => self.replication.on_reports_to_forward(
                &mut self.cx,
                &self.members,
                &mut self.system,
                &self.view,
                envelope.sender,
                body,
            ),
            kind::MESSAGE => wire::decode(body).map(|message| self.on_datagram_message(from, envelope.sender, message)),
            _ => Err(wire::Malformed),
        };
        if outcome.is_err() {
            self.cx.stats.malformed += 1;
        }
        self.transport.resend_ping_if_due(&mut self.cx, &self.members, from);
        true
    }

    /// Whether the sender of a datagram may send one more now.
    ///
    /// This only decides which token bucket the datagram is charged to. A member's id is random, so an unknown
    /// sender cannot use the member's bucket, unless it can read the traffic. A sender that is admitted but not in
    /// the member list counts as a member: it is a joining node that has not answered yet, or a new process at the
    /// address of a former one. That process has to learn how far the former clock was ahead.
    fn check_rate_limit(&mut self, from: SocketAddr, Envelope { kind, sender, .. }: Envelope, body: &[u8]) -> bool {
        let Self { cx, members, transport, .. } = self;
        let (now, member) = (cx.now.instant, members.swim.member(sender));
        let is_member = match member {
            Some((_, liveness)) => liveness != SwimState::Down,
            None => members.roster.is_admitted(sender),
        };
        let at_home = member.is_some_and(|(identity, _)| identity.address == from);
        if !(is_member && at_home) && transport.is_expected_pong(from, kind, body) {
            return true;
        }
        if is_member {
            let traffic = TrafficClass::classify(kind, body, !members.uses_direct_broadcast());
            return transport.rate_limiter.allow_member_datagram(now, sender, at_home, traffic);
        }
        let has_answered = transport.has_answered_ping(cx, from);
        transport.rate_limiter.allow_non_member_datagram(now, has_answered)
    }

    /// Handles a digest.
    fn on_digest(&mut self, from: SocketAddr, sender: ReplicaId, digest: DigestMessage) {
        if !self.cx.has_joined_or_founded_cluster() {
            self.refuse_copied_directory(sender);
            return self.join.mark_peer_has_cluster(&mut self.cx, sender);
        }
        let asked = digest.in_reply_to.filter(|(asker, _)| *asker == self.cx.own_id).map(|(_, asked)| asked);
        if asked.is_some() && self.members.swim.member(sender).is_some() && self.members.roster.is_admitted(sender) {
            self.messaging.on_digest_answered(&self.cx, sender);
        }
        let stays = digest.contiguous_seq_of_receiver.is_some();
        if stays && asked.is_some_and(|asked| self.members.revoke_forged_goodbye(sender, asked)) {
            self.on_members_changed([sender]);
        }
        if digest.contiguous_seq_of_receiver == Some(0) {
            self.voters.on_foreign_digest(&self.cx, &mut self.system, &self.view, sender);
        }
        if digest.in_reply_to.is_none() {
            self.publish_role_writes_of(sender);
        }
        self.replication.on_digest(net!(self), from, sender, digest);
    }

    fn on_datagram_message(&mut self, from: SocketAddr, sender: ReplicaId, message: DatagramMessage) {
        let Some(message) = self.try_handle_unrestricted_message(from, sender, message) else { return };
        if self.members.roster.is_admitted(sender) {
            self.on_message_from_member(sender, message);
        } else {
            self.cx.stats.outside_roster += 1;
        }
    }

    /// Handles the messages that nodes outside the roster may send, too; returns all others.
    fn try_handle_unrestricted_message(
        &mut self,
        from: SocketAddr,
        sender: ReplicaId,
        message: DatagramMessage,
    ) -> Option<DatagramMessage> {
        let Self { cx, members, transport, replication, names, .. } = self;
        match message {
            DatagramMessage::Digest(digest) => self.on_digest(from, sender, *digest),
            // The news of its eviction may have arrived first.
            DatagramMessage::Leave => self.on_member_leaving(sender),
            DatagramMessage::NameConflict { to, from } => {
                if to == cx.own_id && from.replica == sender {
                    names.on_conflict_notice(cx, members, &from);
                } else {
                    cx.stats.misdirected += 1;
                }
            }
            DatagramMessage::LivenessProbe { target: at, requester: by, sent } => {
                transport.on_liveness_probe(cx, members, from, sender, at, by, sent);
            }
            DatagramMessage::Ping(_) | DatagramMessage::Pong(_) if cx.has_left_or_been_replaced() => {}
            DatagramMessage::Ping(number) => transport.on_ping(cx, members, from, number),
            DatagramMessage::Pong(number) => self.on_pong(from, sender, number),
            // The sender yields its name to another process, and offers the rows that only it has.
            DatagramMessage::RowOffer(dots) if members.is_duplicate_of_live_name(sender) => {
                replication.on_row_offer(net!(self), sender, &dots);
            }
            // A replica that takes this node's name is not in the roster before it has answered.
            DatagramMessage::LivenessAck { target: ref who, requester: by, .. }
                if by == cx.own_id && who.replica == sender =>
            {
                names.on_liveness_ack(net!(self), sender, message);
            }
            other => return Some(other),
        }
        None
    }

    /// Handles the answer to a contact ping, and runs the actions that were deferred until then.
    fn on_pong(&mut self, from: SocketAddr, sender: ReplicaId, number: u64) {
        let net = net!(self);
        let Some((address, steps)) = net.transport.on_pong(net.cx, net.members, from, sender, number) else { return };
        let ActionsAfterAddressValidation {
            should_announce: announces,
            member_to_add: lists,
            deferred_datagram: hears,
        } = steps;
        if let Some((record, spread)) = lists {
            member_changes::on_address_validated(net, record, spread);
        }
        if let Some((_, bytes)) = hears {
            net.transport.budget.begin_inbound_datagram(address, bytes.len());
            let heard = net.transport.on_swim_datagram(net.cx, net.members, &bytes);
            net.cx.stats.malformed += u64::from(heard.is_err());
        }
        let is_listed = net.members.address_of(sender) == Some(address) && net.members.is_live_address(address);
        if announces && !is_listed {
            net.transport.budget.end_inbound_datagram();
            net.members.swim.announce(net.cx.now.instant, address);
            self.join.on_peer_contact(net.cx);
            let Self { cx, members, transport, streams, doctor, .. } = self;
            doctor.join_checks.on_announced(&mut DoctorIo { cx, members, transport, streams }, address, sender);
        }
    }

    fn on_message_from_member(&mut self, sender: ReplicaId, message: DatagramMessage) {
        let Self { cx, members, transport, replication, messaging, names, voters, .. } = self;
        let now = cx.now.instant;
        match message {
            DatagramMessage::Digest(_)
            | DatagramMessage::Leave
            | DatagramMessage::NameConflict { .. }
            | DatagramMessage::LivenessProbe { .. } => {}
            DatagramMessage::Ping(_) | DatagramMessage::Pong(_) => {}
            DatagramMessage::LivenessAck { .. } => names.on_liveness_ack(net!(self), sender, message),
            DatagramMessage::RowOffer(dots) => replication.on_row_offer(net!(self), sender, &dots),
            DatagramMessage::RosterDelta(delta) => self.on_roster_delta(sender, &delta, false),
            DatagramMessage::MemberNews(mut records) => {
                members.swim.check_pushed_death_proofs(now, sender, &mut records);
                member_changes::on_member_joined_or_died_news(net!(self), sender, records, false);
            }
            DatagramMessage::JoinerAdmitted(delta, joiner) => {
                self.on_roster_delta(sender, &delta, true);
                member_changes::on_member_joined_or_died_news(net!(self), sender, vec![*joiner], true);
            }
            DatagramMessage::JoinersAdmitted(delta, joiners) => {
                self.on_roster_delta(sender, &delta, true);
                member_changes::on_member_joined_or_died_news(net!(self), sender, joiners, true);
            }
            DatagramMessage::JoinersValidated(delta, joiners, token) => {
                self.on_roster_delta(sender, &delta, true);
                member_changes::on_validated_joiners(net!(self), sender, joiners, token);
            }
            DatagramMessage::TokenQuery { nonce } => transport.on_token_query(cx, members, sender, nonce),
            DatagramMessage::TokenAnswer { nonce, token } => {
                transport.admission_tokens.on_answer(cx, sender, nonce, token);
            }
            DatagramMessage::InheritedTimersQuery => replication.on_inherited_timers_query(net!(self), voters, sender),
            DatagramMessage::InheritedTimers(inherited_timers) => {
                replication.on_inherited_timers(cx, members, voters, &inherited_timers);
            }
            DatagramMessage::ConnectionRefused(about) => members.watchers.on_connect_refusal_report(now, sender, about),
            DatagramMessage::CheckMember(about) => members.watchers.on_liveness_check_request(now, sender, about),
            DatagramMessage::WitnessQuery(query) => self.witnesses.on_query(net!(self), replication, sender, query),
            DatagramMessage::GuardedReplies(query, replies) => {
                self.witnesses.on_guarded_replies(net!(self), replication, sender, *query, replies);
            }
            DatagramMessage::WritesQuery(query, ranges, replies) => {
                self.witnesses.on_writes_query(net!(self), replication, sender, query, ranges, replies);
            }
            DatagramMessage::WitnessAnswer(answer) => self.witnesses.on_answer(net!(self), sender, answer),
            DatagramMessage::RelayQuery(about) => messaging.on_relay_query(net!(self), replication, sender, about),
            DatagramMessage::RelayOffer(about) => messaging.on_relay_offer(net!(self), sender, about),
        }
    }
}
