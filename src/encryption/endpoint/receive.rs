//! What an endpoint does with a datagram that arrives.
//!
//! | Datagram | Effect |
//! |---|---|
//! | new, authentic, for this process | delivered; an answer to a handshake binds its sender to that address |
//! | authentic, for any or another process | an introduction to its source, never longer than the datagram |
//! | a replay, or under a removed key, of a known process | an introduction to the known address of that process |
//! | a handshake under unknown keys, or plain and refused | a report and a hint |
//! | anything else | counted |

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::{RejectionNotice, SealEndpoint, address_hash, auth_tag_suffix};
use crate::encryption::key::KeyId;
use crate::encryption::output::{NotAuthentic, RekeyReason, SealOutput};
use crate::encryption::packet::{
    SEAL_OVERHEAD_BYTES, SealEndpointId, SealHeader, SealedPacket, finish_with_checksum, kind, split_leading_u64s,
};
use crate::encryption::peer_ciphers::{DecryptFailure, MAX_INTRODUCTION_BYTES};
use crate::wire::{self, Envelope};

/// Minimum pause between two introductions that a process has not asked for.
const MIN_REINTRODUCTION_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum number of reports and hints in a second.
const MAX_REJECTION_NOTICES_PER_SECOND: usize = 64;

/// The last byte of a hint whose sender accepts plain traffic: it has no key, or ([`REJECTION_HINT_PLAINTEXT_OK`])
/// other keys and `Mode::Prefer`.
const REJECTION_HINT_NO_KEY: u8 = 1;
const REJECTION_HINT_PLAINTEXT_OK: u8 = 2;

impl SealEndpoint {
    /// Takes a datagram. Returns what the engine has to handle: the address of the sender, and the plain bytes.
    pub fn receive(&mut self, from: SocketAddr, datagram: Bytes) -> Option<(SocketAddr, Bytes)> {
        match wire::datagram_kind(&datagram) {
            Ok(kind::DATA..=kind::BEACON) => self.on_sealed_datagram(from, &datagram),
            Ok(kind::REJECTION_HINT) => {
                self.on_rejection_hint(from, &datagram);
                None
            }
            _ => (self.keys().is_empty() || self.should_accept_plaintext(from, &datagram)).then_some((from, datagram)),
        }
    }

    fn on_sealed_datagram(&mut self, from: SocketAddr, datagram: &[u8]) -> Option<(SocketAddr, Bytes)> {
        let packet = SealedPacket::parse(datagram).inspect_err(|_| self.stats.malformed += 1).ok()?;
        let SealHeader { kind, sender, receiver, counter } = packet.header;
        let (now, is_mine) = (self.now.instant, receiver == self.id());
        let (pair, key, body) = match self.ciphers.open(now, &packet) {
            Ok(opened) => opened,
            Err(why) => {
                self.on_decrypt_failed(from, &packet, datagram, why);
                return None;
            }
        };
        let fits_answer = datagram.len() >= SEAL_OVERHEAD_BYTES + MAX_INTRODUCTION_BYTES;
        match kind {
            kind::DATA if is_mine => {
                let plain = Bytes::copy_from_slice(body);
                if pair.replica.is_none() {
                    pair.replica = Envelope::parse_datagram(&plain).ok().map(|(envelope, _)| envelope.sender);
                    self.sealed.extend(pair.replica);
                }
                self.stats.opened += 1;
                let Some(route) = self.routes.known.get_mut(&from).filter(|route| route.peer == Some(sender)) else {
                    return Some((self.on_unexpected_source_address(from, sender, true), plain));
                };
                route.last_heard = now;
                if route.is_member {
                    pair.address = Some(from);
                }
                return Some((from, plain));
            }
            kind::INTRODUCTION if is_mine => {
                let ([echo, received, place], _) =
                    split_leading_u64s(body).inspect_err(|_| self.stats.malformed += 1).ok()?;
                if received > pair.sent {
                    self.ciphers.rekey_reason = Some(RekeyReason::Restored);
                }
                // A new id ends all handshakes, and must come before the next datagram is sealed.
                self.rekey_if_needed();
                self.on_introduction(from, sender, if receiver == self.id() { echo } else { 0 }, place);
            }
            kind::HANDSHAKE if fits_answer => self.send_handshake_reply(from, sender, Some(key), counter),
            _ => {
                self.stats.misdirected += 1;
                if kind == kind::DATA && fits_answer {
                    self.resend_introduction(sender, Some((from, key)));
                }
            }
        }
        None
    }

    /// Handles an introduction. The address comes from the handshake that it echoes, not from its source.
    fn on_introduction(&mut self, from: SocketAddr, peer: SealEndpointId, echo: u64, at: u64) {
        let now = self.now.instant;
        if let Some(handshake_packet) = self.routes.pending_handshake(now, echo) {
            // Another process may answer a copy of the handshake, or stand behind the address of a service. The answer
            // of the process that advertises the address is final. At the address of a member, no other answer counts.
            if at == address_hash(handshake_packet.to) {
                self.routes.close_handshakes_up_to(now, handshake_packet.to, self.ciphers.handshake_counter);
            } else if self.routes.get_or_insert(now, handshake_packet.to).is_member {
                return;
            }
            self.bind_peer_to_address(handshake_packet.to, peer);
        } else if self.routes.known.get(&from).is_some_and(|route| route.peer != Some(peer)) {
            self.on_unexpected_source_address(from, peer, false);
        }
    }

    /// A new datagram of a process came from an address at which it is not known. Returns the address that counts.
    ///
    /// The source is not authenticated. So it does not move a member, and does not replace the process of an address
    /// before a handshake has confirmed that. With `may_bind`, an address without a process and without a member gets
    /// this one, and the engine can answer at once.
    fn on_unexpected_source_address(&mut self, from: SocketAddr, peer: SealEndpointId, may_bind: bool) -> SocketAddr {
        if let Some(home) = self.member_address_of(peer) {
            return home;
        }
        let route = self.routes.get_or_insert(self.now.instant, from);
        if may_bind && route.peer.is_none() && !route.is_member {
            self.bind_peer_to_address(from, peer);
        } else {
            self.verify_address(from);
        }
        from
    }

    /// The address at which a process is a member.
    fn member_address_of(&self, peer: SealEndpointId) -> Option<SocketAddr> {
        self.ciphers.known.get(&peer)?.address.filter(|address| self.routes.is_member_at(*address, peer))
    }

    fn bind_peer_to_address(&mut self, address: SocketAddr, peer: SealEndpointId) {
        let home = self.member_address_of(peer);
        if let Some(pair) = self.ciphers.known.get_mut(&peer) {
            pair.address = home.or(Some(address));
        }
        self.set_route(address, Some(peer));
    }

    fn set_route(&mut self, address: SocketAddr, peer: Option<SealEndpointId>) {
        for datagram in self.routes.get_or_insert(self.now.instant, address).bind_peer(self.now.instant, peer) {
            self.send(address, datagram);
        }
    }

    /// Sends an introduction to `peer`, which seems to be wrong about the id, the keys or the last received counter of
    /// this process. Without `answer`, it goes to the known address of `peer` under all keys.
    fn resend_introduction(&mut self, peer: SealEndpointId, answer: Option<(SocketAddr, KeyId)>) {
        let (now, (source, key)) = (self.now.instant, answer.unzip());
        let Some(pair) = self.ciphers.known.get_mut(&peer) else { return };
        let is_due = pair.last_reintroduced.is_none_or(|reminded| now.since(reminded) >= MIN_REINTRODUCTION_INTERVAL);
        if let Some(to) = source.or(pair.address).filter(|_| is_due) {
            pair.last_reintroduced = Some(now);
            self.send_handshake_reply(to, peer, key, 0);
        }
    }

    fn on_decrypt_failed(&mut self, from: SocketAddr, packet: &SealedPacket<'_>, datagram: &[u8], why: DecryptFailure) {
        let SealHeader { kind, sender, receiver, counter } = packet.header;
        if kind == kind::DATA
            && receiver == self.id()
            && matches!(why, DecryptFailure::Replayed | DecryptFailure::UnknownKey)
        {
            self.resend_introduction(sender, None);
        }
        match why {
            DecryptFailure::Malformed => self.stats.malformed += 1,
            DecryptFailure::Reflected => self.stats.misdirected += 1,
            DecryptFailure::Replayed => self.stats.replayed += 1,
            DecryptFailure::BadTag => {
                self.stats.bad_tag += 1;
                self.report_rejection(from, NotAuthentic::BadTag, None);
            }
            DecryptFailure::UnknownKey => {
                self.stats.unknown_key += 1;
                // Only these name all keys of their sender. Others may have been under way when a key was removed.
                if matches!(kind, kind::HANDSHAKE | kind::BEACON) {
                    let key = packet.key_ids().next().filter(|_| !self.keys().is_empty());
                    let hint = (kind == kind::HANDSHAKE).then(|| [counter, auth_tag_suffix(datagram)]);
                    self.report_rejection(from, key.map_or(NotAuthentic::NoKeyHere, NotAuthentic::UnknownKey), hint);
                }
            }
        }
    }

    /// Whether a node with keys takes a plain datagram.
    fn should_accept_plaintext(&mut self, from: SocketAddr, datagram: &[u8]) -> bool {
        let Ok((front, rest)) = wire::verify_datagram(datagram) else {
            self.stats.malformed += 1;
            return false;
        };
        let envelope =
            Envelope::parse_after_preamble(front.kind, rest).ok().filter(|_| front.kind != wire::DATAGRAM_KIND_BEACON);
        let ours =
            envelope.filter(|(envelope, _)| envelope.cluster == wire::cluster_name_hash(self.keys().cluster_name()));
        if !self.keys().allows_plain()
            || ours.is_some_and(|(envelope, _)| self.has_replica_sent_sealed(envelope.sender))
        {
            self.stats.plain_refused += 1;
            // Plain datagrams of a member that has got a key may still be under way.
            if self.peer_key_ids_at_address(from).is_empty() {
                self.report_rejection(from, NotAuthentic::PlainHere, ours.map(|_| [0, 0]));
            }
            return false;
        }
        self.answers_plain = true;
        if let Some((envelope, _)) = ours {
            self.on_replica_seen_at_address(from, envelope.sender);
        }
        true
    }

    /// Reports a refusal, and sends a hint that echoes the counter and tag suffix in `hint`. A hint for plain traffic
    /// is as long as the shortest envelope.
    fn report_rejection(&mut self, from: SocketAddr, why: NotAuthentic, hint: Option<[u64; 2]>) {
        if self.can_report_rejection(
            from,
            hint.map_or(RejectionNotice::Report, |[counter, _]| RejectionNotice::Hint { echoes: counter > 0 }),
        ) {
            self.outputs.push_back(SealOutput::NotAuthentic(from, why));
            if let Some(echo) = hint {
                let mut hint = wire::begin_datagram(kind::REJECTION_HINT);
                hint.extend_from_slice(echo.map(u64::to_be_bytes).as_flattened());
                match why {
                    NotAuthentic::NoKeyHere => hint.push(REJECTION_HINT_NO_KEY),
                    NotAuthentic::UnknownKey(_) if self.keys().allows_plain() => hint.push(REJECTION_HINT_PLAINTEXT_OK),
                    _ => {}
                }
                self.outputs.push_back(SealOutput::Send(from, finish_with_checksum(hint)));
            }
        }
    }

    fn can_report_rejection(&mut self, address: SocketAddr, complaint: RejectionNotice) -> bool {
        self.rejection_notices.len() < MAX_REJECTION_NOTICES_PER_SECOND
            && self.rejection_notices.insert((address, complaint))
    }

    /// A node with a key believes a hint only if it repeats the tag of a handshake, so its sender has received that.
    fn on_rejection_hint(&mut self, from: SocketAddr, datagram: &[u8]) {
        let Ok(([counter, tail], mode)) =
            wire::verify_datagram(datagram).and_then(|(_, body)| split_leading_u64s(body))
        else {
            self.stats.malformed += 1;
            return;
        };
        self.stats.hints += 1;
        let handshake_packet = self
            .routes
            .pending_handshake(self.now.instant, counter)
            .filter(|handshake_packet| handshake_packet.tag_suffix == tail);
        match (handshake_packet, self.keys().allows_plain(), mode) {
            (Some(handshake_packet), true, [REJECTION_HINT_NO_KEY]) => self.set_route(handshake_packet.to, None),
            (Some(_), true, [REJECTION_HINT_PLAINTEXT_OK]) => {}
            (Some(handshake_packet), ..) => self.outputs.push_back(SealOutput::Refused(handshake_packet.to)),
            (None, ..) => {
                if self.keys().is_empty() && self.can_report_rejection(from, RejectionNotice::Refused) {
                    self.outputs.push_back(SealOutput::Refused(from));
                }
            }
        }
    }
}
