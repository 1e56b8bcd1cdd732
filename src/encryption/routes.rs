//! Which process listens at which address, and the handshakes that ask for it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::packet::SealEndpointId;
use crate::time::Instant;
use crate::wire::MAX_MEMBERS;

/// Maximum number of addresses. Beyond it, those without a live member are forgotten.
pub(super) const MAX_SEAL_ROUTES: usize = MAX_MEMBERS + 2_048;

/// How long an address without a live member, or a process without an address, is remembered in silence.
pub(super) const ROUTE_IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the answer to a handshake is accepted. At most [`MAX_PENDING_HANDSHAKES`] wait for one.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_PENDING_HANDSHAKES: usize = 16_384;

/// How long datagrams wait for the answer to a handshake. At most [`MAX_DATAGRAMS_AWAITING_HANDSHAKE`] wait for one
/// address.
const HANDSHAKE_QUEUE_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_DATAGRAMS_AWAITING_HANDSHAKE: usize = 16;

/// What is known of one address.
#[derive(Clone, Default)]
pub(super) struct SealRoute {
    /// The process that datagrams to this address are sealed for.
    pub(super) peer: Option<SealEndpointId>,
    /// Whether a member that is not Down listens there, and whether it is alive beyond doubt.
    pub(super) is_member: bool,
    pub(super) is_alive: bool,
    /// When the last handshake was sent to the address, or `peer` was set.
    checked: Option<Instant>,
    has_pending_handshake: bool,
    /// Answers to handshakes up to this counter do not count any more.
    confirmed_up_to: u64,
    /// When it became known, or the last datagram of its process came from there.
    pub(super) last_heard: Instant,
    /// The datagrams that wait for a handshake reply: since when, and whether each was already sent to the current
    /// `peer`, or in plain.
    held: VecDeque<(Instant, bool, Bytes)>,
}

impl SealRoute {
    /// Whether [`Self::checked`] is at least `pause` ago.
    pub(super) fn is_handshake_due(&self, now: Instant, pause: Duration) -> bool {
        self.checked.is_none_or(|checked| now.since(checked) >= pause)
    }

    /// Whether the reply to a recent handshake may soon name another process.
    pub(super) fn is_awaiting_handshake_reply(&self, now: Instant) -> bool {
        self.has_pending_handshake && !self.is_handshake_due(now, HANDSHAKE_QUEUE_TIMEOUT)
    }

    /// Keeps an unsealed datagram for the process that the handshake reply will name.
    pub(super) fn queue_until_handshake_reply(&mut self, now: Instant, was_sent: bool, datagram: Bytes) {
        if self.held.len() == MAX_DATAGRAMS_AWAITING_HANDSHAKE {
            self.held.pop_front();
        }
        self.held.push_back((now, was_sent, datagram));
    }

    /// Sets the process, or none for one without a key. Returns the datagrams that it has not been sent yet.
    pub(super) fn bind_peer(&mut self, now: Instant, peer: Option<SealEndpointId>) -> Vec<Bytes> {
        let is_other = std::mem::replace(&mut self.peer, peer) != peer;
        (self.checked, self.has_pending_handshake, self.last_heard) = (Some(now), false, now);
        let is_due = |(since, was_sent, _): &(Instant, bool, Bytes)| {
            (is_other || !was_sent) && now.since(*since) < HANDSHAKE_QUEUE_TIMEOUT
        };
        std::mem::take(&mut self.held).into_iter().filter(is_due).map(|(.., datagram)| datagram).collect()
    }
}

/// A handshake that waits for its answer.
#[derive(Clone, Copy)]
pub(super) struct PendingHandshake {
    pub(super) to: SocketAddr,
    /// The last bytes of its tag, which a hint has to repeat.
    pub(super) tag_suffix: u64,
    pub(super) sent: Instant,
}

/// All addresses that this process sends to.
#[derive(Clone, Default)]
pub(super) struct SealRoutes {
    pub(super) known: BTreeMap<SocketAddr, SealRoute>,
    handshakes: BTreeMap<u64, PendingHandshake>,
}

impl SealRoutes {
    pub(super) fn get_or_insert(&mut self, now: Instant, address: SocketAddr) -> &mut SealRoute {
        if self.known.len() >= MAX_SEAL_ROUTES {
            self.known.retain(|at, route| route.is_member || *at == address);
        }
        self.known.entry(address).or_insert_with(|| SealRoute { last_heard: now, ..SealRoute::default() })
    }

    /// Whether `peer` is the member at `address`.
    pub(super) fn is_member_at(&self, address: SocketAddr, peer: SealEndpointId) -> bool {
        self.known.get(&address).is_some_and(|route| route.is_member && route.peer == Some(peer))
    }

    /// The processes that have an address.
    pub(super) fn peers(&self) -> BTreeSet<SealEndpointId> {
        self.known.values().filter_map(|route| route.peer).collect()
    }

    pub(super) fn on_handshake_sent(&mut self, counter: u64, handshake_packet: PendingHandshake) {
        let route = self.get_or_insert(handshake_packet.sent, handshake_packet.to);
        (route.checked, route.has_pending_handshake) = (Some(handshake_packet.sent), true);
        if self.handshakes.len() == MAX_PENDING_HANDSHAKES {
            self.handshakes.pop_first();
        }
        self.handshakes.insert(counter, handshake_packet);
    }

    /// The handshake with this counter, if an answer to it counts.
    pub(super) fn pending_handshake(&self, now: Instant, counter: u64) -> Option<PendingHandshake> {
        let handshake_packet = *self.handshakes.get(&counter)?;
        let is_open = self.known.get(&handshake_packet.to).is_none_or(|route| counter > route.confirmed_up_to);
        (is_open && now.since(handshake_packet.sent) < HANDSHAKE_TIMEOUT).then_some(handshake_packet)
    }

    /// No more answers count for the handshakes to an address up to this counter.
    pub(super) fn close_handshakes_up_to(&mut self, now: Instant, address: SocketAddr, counter: u64) {
        self.get_or_insert(now, address).confirmed_up_to = counter;
    }

    /// The counters of handshakes begin again.
    pub(super) fn clear_handshakes(&mut self) {
        self.handshakes.clear();
        self.known.values_mut().for_each(|route| route.confirmed_up_to = 0);
    }

    pub(super) fn remove_expired(&mut self, now: Instant) {
        self.handshakes.retain(|_, handshake_packet| now.since(handshake_packet.sent) < HANDSHAKE_TIMEOUT);
        self.known.retain(|_, route| {
            route.held.retain(|(since, ..)| now.since(*since) < HANDSHAKE_QUEUE_TIMEOUT);
            route.is_member || now.since(route.last_heard) < ROUTE_IDLE_TIMEOUT
        });
    }
}
