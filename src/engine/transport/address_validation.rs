//! Address validation: a process must answer a ping before it gets more bytes than it sent, and before it is a member.
//!
//! ```text
//!   this node                                       an address that is not validated
//!     Ping, nonce 7 ───────────────────────────────▶
//!            ◀────────────────────────────────────── Pong 7, with its own nonce 9
//!     Pong 9, then the deferred action ────────────▶
//! ```
//!
//! | What names the address | The action that is deferred until the pong |
//! |---|---|
//! | a strategy or a beacon | this node announces itself there, in a datagram of full length |
//! | a datagram of SWIM that says to come from there | it is handled |
//! | gossip, news or the admission by a member | the process comes into the member list |
//! | a ping from there, whose pong carries a nonce of this node | none: the other side has the next step |
//!
//! If several actions are deferred, all of them run, except that this node announces itself only if the process is not
//! listed there by then. The deferred datagram may have been meant for a former process at this node's address.
//!
//! A strategy may name a node by an alias: a virtual IP, or a second address of its host. The announcement goes to the
//! alias. The answer carries the advertised address, which is validated like that of any other datagram of SWIM.
//!
//! Discovery can be wrong, and source addresses, beacons and gossip can be forged. An address that never answers gets
//! only pings. A ping is as long as its answer, and not longer than any datagram that names an address, except that a
//! beacon can be made some bytes shorter. RFC 9000 §8.1 validates addresses for the same reason.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use rand::RngExt;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::protocol::message::{DatagramMessage, kind};
use crate::engine::transport::Transport;
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberRecord, Swim, SwimState};
use crate::time::Instant;
use crate::wire;

/// An address that was not pinged for this long is forgotten. An address also stays validated for this long
/// after its last pong.
const PINGED_ADDRESS_TTL: Duration = Duration::from_secs(30);

/// Maximum number of remembered addresses. With the highest rate of datagrams
/// from unknown senders, an address is remembered for half a second.
const MAX_PINGED_ADDRESSES: usize = 1_024;

/// Minimum interval between two pings to an address that datagrams cause. It is shorter than the first interval
/// between beacons, 40 ms. So the second beacon of a new node repeats a lost ping, before the node founds a
/// cluster.
const MIN_VALIDATION_PING_INTERVAL: Duration = Duration::from_millis(30);

/// `Event::Unanswered` is emitted after this many pings and this
/// much time without an answer from a node that sends beacons.
const MIN_PINGS_BEFORE_UNANSWERED_EVENT: u32 = 4;
const UNANSWERED_PING_EVENT_DELAY: Duration = Duration::from_secs(5);

/// A node that looks for a cluster pings an address this many times before the address counts as tried.
const MAX_DISCOVERY_PINGS_PER_ADDRESS: u32 = 3;

/// How long a node that looks for a cluster waits for a process that has answered a ping to become a member.
const JOIN_AFTER_PONG_TIMEOUT: Duration = Duration::from_secs(1);

/// How the record of a new process reaches the other members, once the process has answered this node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::engine) enum JoinerDissemination {
    /// By gossip.
    Gossip,
    /// The member that named the process notifies all members. This node repeats the record only once.
    BySender,
    /// This node broadcasts it.
    ByThisNode,
}

/// The actions that are deferred until an address has answered a ping.
#[derive(Debug, Default)]
pub(in crate::engine) struct ActionsAfterAddressValidation {
    /// This node announces itself there, whichever process it is.
    pub(in crate::engine) should_announce: bool,
    /// The process that a member named there comes into the member list.
    pub(in crate::engine) member_to_add: Option<(MemberRecord, JoinerDissemination)>,
    /// This datagram of SWIM, which says that this replica sent it from there, is handled.
    pub(in crate::engine) deferred_datagram: Option<(ReplicaId, Bytes)>,
}

/// The state of an address at which no live member is known.
#[derive(Debug)]
struct PingedAddressState {
    /// The nonce that the pong must repeat, from the first ping until the pong.
    nonce: Option<u32>,
    since: Instant,
    /// When the address was last pinged.
    last_ping_at: Instant,
    pings: u32,
    last_pong_at: Option<Instant>,
    /// The process that sent the last pong.
    answered_by: Option<ReplicaId>,
    deferred: ActionsAfterAddressValidation,
    /// Whether discovery found this address, and not only a datagram.
    is_discovered: bool,
    /// Whether a beacon named it.
    is_from_beacon: bool,
    /// Whether a strategy named it.
    is_from_strategy: bool,
    /// When a running strategy last named it. A stored or former address does not count.
    named_at: Option<Instant>,
    is_reported: bool,
}

/// The addresses that were pinged, and at which no live member is known yet.
#[derive(Debug, Default)]
pub(in crate::engine) struct PingedAddresses(BTreeMap<SocketAddr, PingedAddressState>);

impl ActionsAfterAddressValidation {
    /// Adds later actions. A later datagram replaces the deferred one, but only another announcement replaces an
    /// announcement of the same sender.
    ///
    /// A member that has not noticed a restart announces itself once, and then sends datagrams for the former
    /// process. Only the announcement makes the member known to the new process, which would otherwise found a
    /// cluster beside it.
    fn merge(&mut self, later: Self) {
        self.should_announce |= later.should_announce;
        let announces = |heard: &(ReplicaId, Bytes)| Swim::is_announcement(&heard.1);
        self.deferred_datagram = match (self.deferred_datagram.take(), later.deferred_datagram) {
            (Some(former), Some(next)) if former.0 == next.0 && announces(&former) && !announces(&next) => Some(former),
            (former, next) => next.or(former),
        };
        if let Some((record, spread)) = later.member_to_add {
            let former =
                self.member_to_add.take().filter(|(former, _)| former.identity.replica == record.identity.replica);
            self.member_to_add = Some((record, former.map_or(spread, |(_, former)| former.max(spread))));
        }
    }

    /// Removes the actions that are about another process than `replica`, which has answered.
    fn retain_for_replica(self, replica: ReplicaId) -> Self {
        Self {
            member_to_add: self.member_to_add.filter(|(record, _)| record.identity.replica == replica),
            deferred_datagram: self.deferred_datagram.filter(|(source, _)| *source == replica),
            ..self
        }
    }
}

impl PingedAddresses {
    /// The state of an address. If there are too many, the one that was asked longest ago is forgotten. Those that
    /// discovery found are forgotten last, because a flood of datagrams cannot add any.
    fn get_or_insert(&mut self, now: Instant, address: SocketAddr) -> &mut PingedAddressState {
        if self.0.len() >= MAX_PINGED_ADDRESSES && !self.0.contains_key(&address) {
            let oldest = self
                .0
                .iter()
                .min_by_key(|(_, contact)| (contact.is_discovered, contact.last_ping_at))
                .map(|(address, _)| *address);
            oldest.map(|oldest| self.0.remove(&oldest));
        }
        self.0.entry(address).or_insert_with(|| PingedAddressState {
            nonce: None,
            since: now,
            last_ping_at: now,
            pings: 0,
            last_pong_at: None,
            answered_by: None,
            deferred: ActionsAfterAddressValidation::default(),
            is_discovered: false,
            is_from_beacon: false,
            is_from_strategy: false,
            named_at: None,
            is_reported: false,
        })
    }

    fn has_answered(&self, now: Instant, address: SocketAddr) -> bool {
        let answered = self.0.get(&address).and_then(|contact| contact.last_pong_at);
        answered.is_some_and(|answered| now.since(answered) < PINGED_ADDRESS_TTL)
    }
}

impl Transport {
    /// Whether the process at an address has proved that it receives there: it answered a
    /// ping lately, or it is a member that is alive, or was alive a moment ago.
    pub(in crate::engine) fn is_address_validated(&self, cx: &Context, members: &Members, address: SocketAddr) -> bool {
        let now = cx.now.instant;
        let down_since = |identity: &Identity| members.down_since.get(&identity.replica);
        let is_member = |(identity, liveness): (&Identity, SwimState)| {
            liveness != SwimState::Down
                || down_since(identity).is_some_and(|since| now.since(*since) < PINGED_ADDRESS_TTL)
        };
        members.swim.member_at_address(address).is_some_and(is_member) || self.contacts.has_answered(now, address)
    }

    /// Whether this node may send a datagram of any length to an address on its own accord: a process there has
    /// answered, lately or long ago.
    pub(in crate::engine) fn was_ever_validated(&self, cx: &Context, members: &Members, address: SocketAddr) -> bool {
        members.swim.member_at_address(address).is_some() || self.contacts.has_answered(cx.now.instant, address)
    }

    /// Whether a process at an address has answered lately, and is no live member yet.
    pub(in crate::engine) fn has_answered_ping(&self, cx: &Context, address: SocketAddr) -> bool {
        self.contacts.has_answered(cx.now.instant, address)
    }

    /// Whether a datagram is the pong that this node awaits from its sender. A flood of other datagrams must not
    /// keep that pong out, so this looks at one address only.
    pub(in crate::engine) fn is_expected_pong(&self, from: SocketAddr, kind: u8, body: &[u8]) -> bool {
        let awaited = self.contacts.0.get(&from).and_then(|contact| contact.nonce);
        // Longer messages are no answers, and are not decoded here.
        let is_short = kind == kind::MESSAGE && body.len() <= MAX_PONG_BYTES;
        awaited.filter(|_| is_short).is_some_and(|awaited| match wire::decode(body) {
            Ok(DatagramMessage::Pong(number)) => unpack_nonces(number).0 == awaited,
            _ => false,
        })
    }

    /// Whether discovery found this address, and this node knows no live member there yet.
    pub(in crate::engine) fn is_discovered_address(&self, address: SocketAddr) -> bool {
        self.contacts.0.get(&address).is_some_and(|contact| contact.is_discovered)
    }

    /// Whether a strategy named this address, and not a beacon.
    pub(in crate::engine) fn is_from_discovery_strategy(&self, address: SocketAddr) -> bool {
        self.contacts.0.get(&address).is_some_and(|contact| contact.is_from_strategy)
    }

    /// Call this after the address was pinged.
    pub(in crate::engine) fn note_named_by_strategy(&mut self, now: Instant, address: SocketAddr) {
        self.contacts.0.entry(address).and_modify(|contact| contact.named_at = Some(now));
    }

    pub(super) fn last_named_by_strategy(&self, address: SocketAddr) -> Option<Instant> {
        self.contacts.0.get(&address)?.named_at
    }

    /// The addresses that a strategy named, and that lead to a live member which advertises another one.
    pub(in crate::engine) fn member_aliases(&self, members: &Members) -> impl Iterator<Item = SocketAddr> {
        self.contacts.0.iter().filter(|(address, contact)| contact.is_alias(members, **address)).map(|(at, _)| *at)
    }

    /// Pings an address, and announces this node there after the pong. `calls` is set if a beacon named the
    /// address.
    pub(in crate::engine) fn contact_discovered_address(
        &mut self,
        cx: &mut Context,
        members: &Members,
        address: SocketAddr,
        calls: bool,
    ) {
        let contact = self.contacts.get_or_insert(cx.now.instant, address);
        contact.deferred.should_announce = true;
        (contact.is_discovered, contact.is_from_beacon) = (true, contact.is_from_beacon | calls);
        contact.is_from_strategy |= !calls;
        self.send_contact_ping(cx, members, address);
    }

    /// Begins to try all [known addresses](Transport::known_addresses) at which no member is alive, and those of
    /// members that have left and are not Down yet.
    pub(in crate::engine) fn ping_known_addresses(&mut self, cx: &mut Context, members: &Members) {
        let own = members.swim.identity().address;
        let listed = members.swim.members().map(|(identity, _)| identity.address);
        let vacated = listed.filter(|address| departed_member_at(members, *address).is_some());
        let known = self.known_addresses.iter().filter(|address| !members.is_live_address(*address));
        for address in known.chain(vacated).filter(|address| *address != own).collect::<Vec<_>>() {
            let contact = self.contacts.get_or_insert(cx.now.instant, address);
            (contact.pings, contact.last_pong_at) = (0, None);
            // The former process may have ended since it answered.
            contact.answered_by.take_if(|replica| members.roster.is_evicted(*replica));
            self.contact_discovered_address(cx, members, address, false);
        }
    }

    /// Pings the silent addresses that strategies named again, as far as that is due. Returns whether any of them may
    /// still turn out to be a node.
    pub(in crate::engine) fn retry_contact_pings(&mut self, cx: &mut Context, members: &Members) -> bool {
        let (now, pause) = (cx.now.instant, cx.contact_ping_interval());
        let (mut due, mut is_trying) = (Vec::new(), false);
        for (address, contact) in &self.contacts.0 {
            if !contact.is_from_strategy
                || contact.pings > MAX_DISCOVERY_PINGS_PER_ADDRESS
                || !contact.may_lead_to_new_process(members, *address)
                || contact.is_alias(members, *address)
            {
                continue;
            }
            let has_stranger_answered = contact.last_pong_at.is_some()
                && contact.answered_by.is_none_or(|replica| !members.leavers.contains_key(&replica));
            let wait = if has_stranger_answered { JOIN_AFTER_PONG_TIMEOUT.max(pause) } else { pause };
            let is_awaited = now.since(contact.last_ping_at) < wait;
            let has_pings_left = contact.pings < MAX_DISCOVERY_PINGS_PER_ADDRESS;
            is_trying |= is_awaited || has_pings_left;
            due.extend((!is_awaited && has_pings_left).then_some(*address));
        }
        due.into_iter().for_each(|address| self.contact_discovered_address(cx, members, address, false));
        is_trying
    }

    /// Defers actions until an address has answered. Pings the address, unless that has just been done.
    pub(super) fn defer_until_address_validated(
        &mut self,
        cx: &mut Context,
        members: &Members,
        address: SocketAddr,
        steps: ActionsAfterAddressValidation,
    ) {
        let now = cx.now.instant;
        let contact = self.contacts.get_or_insert(now, address);
        contact.deferred.merge(steps);
        if contact.nonce.is_none() || now.since(contact.last_ping_at) >= min_ping_interval(cx, members) {
            self.send_contact_ping(cx, members, address);
        }
    }

    /// Pings an address again that has sent something else than the answer: the ping or the answer was lost.
    pub(in crate::engine) fn resend_ping_if_due(&mut self, cx: &mut Context, members: &Members, address: SocketAddr) {
        let now = cx.now.instant;
        let is_due = |contact: &PingedAddressState| {
            contact.nonce.is_some() && now.since(contact.last_ping_at) >= min_ping_interval(cx, members)
        };
        if self.contacts.0.get(&address).is_some_and(is_due) && !cx.has_left_or_been_replaced() {
            self.send_contact_ping(cx, members, address);
        }
    }

    fn send_contact_ping(&mut self, cx: &mut Context, members: &Members, address: SocketAddr) {
        let contact = self.contacts.get_or_insert(cx.now.instant, address);
        contact.pings += 1;
        let number = contact.start_nonce_challenge(cx);
        self.send_to_address(cx, members, address, &DatagramMessage::Ping(pack_nonces(number, 0)));
    }

    /// Answers a ping. If the sender's address is not validated, the pong carries a nonce of this node, so that
    /// three datagrams validate both sides. It carries none while a ping of this node is on its way.
    pub(in crate::engine) fn on_ping(&mut self, cx: &mut Context, members: &Members, from: SocketAddr, number: u64) {
        let (number, now) = (unpack_nonces(number).0, cx.now.instant);
        let asks = if self.is_address_validated(cx, members, from) {
            0
        } else {
            let contact = self.contacts.get_or_insert(now, from);
            let is_asked = contact.nonce.is_some() && now.since(contact.last_ping_at) < min_ping_interval(cx, members);
            if is_asked { 0 } else { contact.start_nonce_challenge(cx) }
        };
        self.send_to_address(cx, members, from, &DatagramMessage::Pong(pack_nonces(number, asks)));
    }

    /// Handles a pong. Returns the address that was pinged, and its deferred actions, which the caller has to run.
    ///
    /// The answer may come from another address than the one that was asked, because a host may have several. It does
    /// not count if it comes from a member that is alive at another address: the ping may have been a broadcast.
    pub(in crate::engine) fn on_pong(
        &mut self,
        cx: &mut Context,
        members: &Members,
        from: SocketAddr,
        sender: ReplicaId,
        number: u64,
    ) -> Option<(SocketAddr, ActionsAfterAddressValidation)> {
        let (number, asks) = unpack_nonces(number);
        let is_asked = |contact: &PingedAddressState| contact.nonce == Some(number);
        let found = if self.contacts.0.get(&from).is_some_and(is_asked) {
            self.contacts.0.get_mut(&from).map(|contact| (&from, contact))
        } else {
            self.contacts.0.iter_mut().find(|(_, contact)| is_asked(contact))
        };
        let Some((&address, contact)) = found else {
            cx.stats.late += 1;
            return None;
        };
        // Each pong releases the actions only once.
        contact.nonce = None;
        let was_alias = contact.is_alias(members, address);
        contact.answered_by = Some(sender);
        cx.status.dirty |= was_alias != contact.is_alias(members, address);
        let steps = std::mem::take(&mut contact.deferred).retain_for_replica(sender);
        let lives_at = members.address_of(sender).filter(|at| members.is_live_address(*at));
        if from != address && lives_at.is_some_and(|at| at != address) {
            return None;
        }
        contact.last_pong_at = Some(cx.now.instant);
        // Only a process that receives at the address knows the nonce: its source address is not forged.
        self.budget.end_inbound_datagram();
        if asks != 0 {
            self.send_to_address(cx, members, address, &DatagramMessage::Pong(pack_nonces(asks, 0)));
        }
        Some((address, steps))
    }

    /// Forgets addresses that belong to a member now, or that are no longer
    /// pinged. Reports nodes that send beacons and cannot be reached.
    pub(in crate::engine) fn prune_pinged_addresses(&mut self, cx: &mut Context, members: &Members) {
        let now = cx.now.instant;
        self.contacts.0.retain(|address, contact| {
            let is_recent = now.since(contact.last_ping_at) < PINGED_ADDRESS_TTL;
            // The answer of a member that is Down may still be under way.
            (is_recent || contact.is_alias(members, *address)) && contact.may_lead_to_new_process(members, *address)
        });
        // An address that answers is left to `doctor/join_checks.rs`, which finds the cause.
        let is_silent = |contact: &PingedAddressState| {
            contact.is_from_beacon
                && contact.answered_by.is_none()
                && !contact.is_reported
                && contact.pings >= MIN_PINGS_BEFORE_UNANSWERED_EVENT
                && now.since(contact.since) >= UNANSWERED_PING_EVENT_DELAY
        };
        for (&address, contact) in self.contacts.0.iter_mut().filter(|(_, contact)| is_silent(contact)) {
            contact.is_reported = true;
            cx.emit_event(Event::Unanswered { address, answers: false });
        }
    }
}

/// In a large cluster, all members ping a joining node at once, and more pings would only delay its answers further.
fn min_ping_interval(cx: &Context, members: &Members) -> Duration {
    let probe_timeout = cx.config.timing.membership.probe_timeout;
    if members.is_large_cluster() { probe_timeout } else { MIN_VALIDATION_PING_INTERVAL }
}

/// The member at an address, if it has left the roster and is not Down yet. A successor may listen there already.
fn departed_member_at(members: &Members, address: SocketAddr) -> Option<ReplicaId> {
    let (identity, liveness) = members.swim.member_at_address(address)?;
    let has_left = members.roster.is_evicted(identity.replica) && !members.roster.is_superseded(identity.replica);
    (has_left && liveness != SwimState::Down).then_some(identity.replica)
}

impl PingedAddressState {
    /// Whether no member is alive at this address, or only one that has left and has not answered there.
    fn may_lead_to_new_process(&self, members: &Members, address: SocketAddr) -> bool {
        !members.is_live_address(address)
            || departed_member_at(members, address).is_some_and(|departed| self.answered_by != Some(departed))
    }

    /// Whether a strategy named this address, and a live member that advertises another one has answered there.
    fn is_alias(&self, members: &Members, address: SocketAddr) -> bool {
        let is_elsewhere = |replica| members.is_live_replica(replica) && members.address_of(replica) != Some(address);
        self.is_from_strategy && self.answered_by.is_some_and(is_elsewhere)
    }

    /// Records a ping, and returns its nonce. All pings until the pong have the same nonce, because any of them may
    /// be lost.
    fn start_nonce_challenge(&mut self, cx: &mut Context) -> u32 {
        self.last_ping_at = cx.now.instant;
        // The highest bit makes all encoded numbers equally long, and none of them is 0.
        *self.nonce.get_or_insert_with(|| cx.random.random::<u32>() | (1 << 31))
    }
}

/// The length of the longest encoded [`DatagramMessage::Pong`]: its variant, and a number of ten bytes.
const MAX_PONG_BYTES: usize = 11;

/// Packs the nonce of a ping, and the nonce that a pong wants repeated in return (or 0), into one number.
fn pack_nonces(number: u32, asks: u32) -> u64 {
    (u64::from(number) << 32) | u64::from(asks)
}

fn unpack_nonces(pair: u64) -> (u32, u32) {
    let [a, b, c, d, e, f, g, h] = pair.to_be_bytes();
    (u32::from_be_bytes([a, b, c, d]), u32::from_be_bytes([e, f, g, h]))
}
