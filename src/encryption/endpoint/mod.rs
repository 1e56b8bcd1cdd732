//! Seals the datagrams of one process, and opens those of others.
//!
//! ```text
//!   this process                                              an address without a known process
//!     handshake: to any, under all keys ─────────────────────▶
//!            ◀──────────────────────────────────────────────── introduction: its id and keys, the counter echoed
//!     the datagrams that waited: to that id, under one key ──▶
//! ```
//!
//! A process has a new id at each start. So a datagram for its id was made after that start, and the window refuses its
//! copies. No other datagram is ever delivered. This needs no clock and nothing on disk.

mod receive;

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::key::KeyId;
use super::key_set::KeySet;
use super::output::{SealOutput, SealStats};
use super::packet::SealEndpointId;
use super::peer_ciphers::PeerCiphers;
use super::routes::{MAX_SEAL_ROUTES, PendingHandshake, ROUTE_IDLE_TIMEOUT, SealRoutes};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Now;

/// Minimum pause between two handshakes to an address that datagrams cannot be sealed for. The engine repeats its first
/// pings no sooner.
const HANDSHAKE_RETRY_INTERVAL: Duration = Duration::from_millis(30);

/// Minimum pause between two handshakes to an address without a member that is alive beyond doubt. Another process may
/// listen there by now, with other keys.
const SUSPECT_PEER_HANDSHAKE_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum pause between two handshakes to a member that has shown no key. If it gets one, it sends handshakes to all
/// members itself.
const PLAINTEXT_PEER_HANDSHAKE_INTERVAL: Duration = Duration::from_secs(10);

/// The interval of [`SealEndpoint::run_maintenance`].
const SEAL_MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of known processes. Beyond it, those without an address are forgotten.
pub(super) const MAX_PEER_CIPHERS: usize = MAX_SEAL_ROUTES + 2_048;

/// What unauthenticated datagrams can cause, each at most once a second for an address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RejectionNotice {
    Report,
    Hint { echoes: bool },
    Refused,
}

/// The datagrams of one process.
///
/// Call [`Self::set_time`] before each input, and at least once a second. Drain [`Self::poll_output`] after each call.
/// A clone repeats nonces until it has [changed its address](Self::change_address): only the simulation of a cloned
/// machine makes one.
#[derive(Clone)]
pub struct SealEndpoint {
    now: Now,
    address: SocketAddr,
    pub(super) ciphers: PeerCiphers,
    pub(super) routes: SealRoutes,
    /// The replicas that have sent sealed datagrams.
    sealed: BTreeSet<ReplicaId>,
    /// The rejection notices for each address since the last maintenance.
    rejection_notices: BTreeSet<(SocketAddr, RejectionNotice)>,
    /// Whether the engine may be answering a plain datagram, whose source may be forged.
    answers_plain: bool,
    last_maintenance: Now,
    outputs: VecDeque<SealOutput>,
    stats: SealStats,
}

impl std::fmt::Debug for SealEndpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoint").field("id", &self.id()).field("keys", self.keys()).finish_non_exhaustive()
    }
}

impl SealEndpoint {
    /// The endpoint of a new process. `replica` must be random, and `address` the advertised one.
    pub fn new(now: Now, replica: ReplicaId, address: SocketAddr, keys: KeySet) -> Self {
        Self {
            now,
            address,
            ciphers: PeerCiphers::new(SealEndpointId::derive(replica.0, address), keys),
            routes: SealRoutes::default(),
            sealed: BTreeSet::new(),
            rejection_notices: BTreeSet::new(),
            answers_plain: false,
            last_maintenance: now,
            outputs: VecDeque::new(),
            stats: SealStats::default(),
        }
    }

    /// The present id of this process.
    pub fn id(&self) -> SealEndpointId {
        self.ciphers.own
    }

    /// The keys of this process.
    pub fn keys(&self) -> &KeySet {
        &self.ciphers.keys
    }

    /// The keys that the process at an address is known to hold, in its order.
    pub fn peer_key_ids_at_address(&self, address: SocketAddr) -> &[KeyId] {
        let peer = self.routes.known.get(&address).and_then(|route| route.peer);
        peer.and_then(|peer| self.ciphers.known.get(&peer)).map_or(&[], |pair| &pair.keys)
    }

    /// Whether a replica has sent sealed datagrams, so that plain traffic in its name is refused.
    pub fn has_replica_sent_sealed(&self, replica: ReplicaId) -> bool {
        self.sealed.contains(&replica)
    }

    /// The counters.
    pub fn stats(&self) -> SealStats {
        self.stats
    }

    /// The next output.
    pub fn poll_output(&mut self) -> Option<SealOutput> {
        self.outputs.pop_front()
    }

    /// Begins an input, and runs the maintenance if it is due.
    pub fn set_time(&mut self, now: Now) {
        self.now = now;
        if now.instant.since(self.last_maintenance.instant) >= SEAL_MAINTENANCE_INTERVAL
            || self.ciphers.known.len() >= MAX_PEER_CIPHERS
        {
            self.run_maintenance();
        }
        self.rekey_if_needed();
    }

    /// The engine has sent all that the inputs so far have caused.
    pub fn on_output_flushed(&mut self) {
        self.answers_plain = false;
    }

    /// A beacon or a plain datagram says that a replica listens at an address. If another process is known there, a
    /// handshake checks that, and datagrams are kept for the new one.
    pub fn on_replica_seen_at_address(&mut self, address: SocketAddr, replica: ReplicaId) {
        if !self.has_replica_sent_sealed(replica) && !self.peer_key_ids_at_address(address).is_empty() {
            self.verify_address(address);
        }
    }

    /// Sends a handshake to an address, unless that has just been done.
    fn verify_address(&mut self, address: SocketAddr) {
        let route = self.routes.get_or_insert(self.now.instant, address);
        if !route.is_awaiting_handshake_reply(self.now.instant)
            || route.is_handshake_due(self.now.instant, HANDSHAKE_RETRY_INTERVAL)
        {
            self.send_handshake(address);
        }
    }

    /// Changes the keys, and notifies all members.
    pub fn set_keys(&mut self, keys: KeySet) {
        self.ciphers.set_keys(keys);
        self.announce_keys_to_members();
    }

    /// Sets the addresses of the other members that are not Down, and whether each is alive beyond doubt.
    pub fn set_members(&mut self, members: impl Iterator<Item = (SocketAddr, bool)>) {
        self.routes.known.values_mut().for_each(|route| (route.is_member, route.is_alive) = (false, false));
        for (address, is_alive) in members {
            let route = self.routes.known.entry(address).or_default();
            (route.is_member, route.is_alive) = (true, is_alive);
        }
    }

    /// This process has another address. It may be a copy of one that still runs, so it takes a new id.
    pub fn change_address(&mut self, address: SocketAddr) {
        self.address = address;
        self.rekey(0);
    }

    /// Takes a new id, and so new secrets for all peers. It differs from that of a copy of this process if `random`,
    /// the address or a clock does.
    pub fn rekey(&mut self, random: u64) {
        let differences = [random, self.now.instant.as_nanos(), self.now.wall_ms].map(u64::to_be_bytes);
        let mixed = xxh3_64_with_seed(differences.as_flattened(), self.id().0);
        self.ciphers.change_seal_id(SealEndpointId::derive(mixed, self.address));
        self.routes.clear_handshakes();
        self.announce_keys_to_members();
    }

    /// Sends a datagram: sealed, or after a handshake, or plain if the keys allow that.
    pub fn send(&mut self, to: SocketAddr, datagram: Bytes) {
        if self.keys().is_empty() {
            return self.outputs.push_back(SealOutput::Send(to, datagram));
        }
        let now = self.now.instant;
        let (route, outputs) = (self.routes.get_or_insert(now, to), self.outputs.len());
        let is_plain = route.peer.is_none() && self.ciphers.keys.allows_plain();
        let pause = if is_plain || (!route.is_member && is_broken(Rule::UnsealedReply)) {
            self.outputs.push_back(SealOutput::Send(to, datagram.clone()));
            // A handshake is longer than a forged ping.
            let greets = route.is_member || !self.answers_plain;
            greets.then_some(if route.is_alive { PLAINTEXT_PEER_HANDSHAKE_INTERVAL } else { HANDSHAKE_RETRY_INTERVAL })
        } else if let Some(sealed) = route.peer.and_then(|peer| self.ciphers.seal(peer, &datagram)) {
            self.stats.sealed += 1;
            self.outputs.push_back(SealOutput::Send(to, sealed));
            (!route.is_alive).then_some(SUSPECT_PEER_HANDSHAKE_INTERVAL)
        } else {
            self.stats.held += 1;
            Some(HANDSHAKE_RETRY_INTERVAL)
        };
        let greets = pause.is_some_and(|pause| route.is_handshake_due(now, pause));
        if greets || route.is_awaiting_handshake_reply(now) {
            route.queue_until_handshake_reply(now, self.outputs.len() > outputs, datagram);
        }
        if greets {
            self.send_handshake(to);
        }
    }

    fn send_handshake(&mut self, to: SocketAddr) {
        let handshake_packet = self.ciphers.seal_handshake();
        self.routes.on_handshake_sent(
            self.ciphers.handshake_counter,
            PendingHandshake { to, tag_suffix: auth_tag_suffix(&handshake_packet), sent: self.now.instant },
        );
        self.stats.greetings += 1;
        self.outputs.push_back(SealOutput::Send(to, handshake_packet));
    }

    /// Sends an introduction, under one key or under all.
    fn send_handshake_reply(&mut self, to: SocketAddr, peer: SealEndpointId, key: Option<KeyId>, echo: u64) {
        if let Some(introduction) = self.ciphers.seal_introduction(peer, key, echo, address_hash(self.address)) {
            self.stats.introductions += 1;
            self.outputs.push_back(SealOutput::Send(to, introduction));
        }
    }

    /// Sends all members the id and the keys of this process. If that is lost, the next datagram says the same.
    fn announce_keys_to_members(&mut self) {
        let members = self.routes.known.iter().filter(|(_, route)| route.is_member && !self.keys().is_empty());
        for (address, peer) in members.map(|(address, route)| (*address, route.peer)).collect::<Vec<_>>() {
            match peer {
                Some(peer) => self.send_handshake_reply(address, peer, None, 0),
                None => self.send_handshake(address),
            }
        }
    }

    fn rekey_if_needed(&mut self) {
        if let Some(why) = self.ciphers.rekey_reason {
            self.outputs.push_back(SealOutput::Rekeyed(why));
            self.rekey(0);
        }
    }

    fn run_maintenance(&mut self) {
        self.last_maintenance = self.now;
        self.rejection_notices.clear();
        if self.keys().is_empty() {
            return;
        }
        let now = self.now.instant;
        self.routes.remove_expired(now);
        let (placed, is_full) = (self.routes.peers(), self.ciphers.known.len() >= MAX_PEER_CIPHERS);
        self.ciphers.retire_peers(|id, pair| {
            !placed.contains(&id) && (is_full || now.since(pair.last_heard) >= ROUTE_IDLE_TIMEOUT)
        });
        self.sealed = self.ciphers.known.values().filter_map(|pair| pair.replica).collect();
        // An operator needs the keys of all members, also of those that this node seldom sends to.
        let pause = if self.keys().allows_plain() {
            PLAINTEXT_PEER_HANDSHAKE_INTERVAL
        } else {
            SUSPECT_PEER_HANDSHAKE_INTERVAL
        };
        let unknown = self.routes.known.iter().filter(|(_, route)| route.is_member && route.peer.is_none());
        let due: Vec<_> =
            unknown.filter(|(_, route)| route.is_handshake_due(now, pause)).map(|(address, _)| *address).collect();
        due.into_iter().for_each(|address| self.send_handshake(address));
    }
}

/// The hash of an address.
fn address_hash(address: SocketAddr) -> u64 {
    SealEndpointId::derive(0, address).0
}

/// The last eight bytes of a datagram.
fn auth_tag_suffix(datagram: &[u8]) -> u64 {
    datagram.last_chunk().map_or(0, |tail| u64::from_be_bytes(*tail))
}
