//! The secrets, counters and replay windows between this process and each other one. Addresses do not matter here.
//!
//! Two rules hold, whatever is forgotten: no counter is used twice for one receiver, and no counter of one sender is
//! accepted twice. If either would need more memory or higher numbers, the process takes a new id.
//!
//! ```text
//! plaintext      m (1) | m × key id (4) | body         the keys of the sender; m is 0 if they do not fit
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;

use super::crypto::DerivedKey;
use super::key::{Key, KeyId, MAX_CLUSTER_KEYS};
use super::key_set::KeySet;
use super::output::RekeyReason;
use super::packet::{SEAL_OVERHEAD_BYTES, SealEndpointId, SealHeader, SealedPacket, kind};
use super::replay_window::ReplayWindow;
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;
use crate::wire::MIN_MTU_SAFE_DATAGRAM_BYTES;

/// Maximum number of forgotten senders whose last counter is kept.
pub(super) const MAX_RETIRED_SENDER_COUNTERS: usize = 65_536;

/// The counter at which a process takes a new id. Half of all numbers are left then, so it never wraps.
pub(super) const MAX_NONCE_COUNTER: u64 = 1 << 63;

/// The length of the longest plaintext of an introduction. A handshake is padded to it.
pub(super) const MAX_INTRODUCTION_BYTES: usize = 1 + 4 * MAX_CLUSTER_KEYS + 3 * 8;

/// The derived keys, counter and replay window for another process that has shown that it holds a key.
#[derive(Clone)]
pub(super) struct PeerCipher {
    /// The last counter that was used to seal for this peer.
    pub(super) sent: u64,
    pub(super) window: ReplayWindow,
    /// The highest counter of its handshakes.
    highest_handshake: u64,
    /// The keys that it holds, and the counter of the datagram that said so.
    pub(super) keys: Vec<KeyId>,
    keys_counter: u64,
    outgoing: Option<(KeyId, DerivedKey)>,
    incoming: Option<(KeyId, DerivedKey)>,
    /// When its last new datagram for this process arrived, or when it became known.
    pub(super) last_heard: Instant,
    /// When it was last sent an introduction that it had not asked for.
    pub(super) last_reintroduced: Option<Instant>,
    /// Where it receives.
    pub(super) address: Option<SocketAddr>,
    /// The replica that its datagrams name.
    pub(super) replica: Option<ReplicaId>,
}

/// Why a datagram was not opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DecryptFailure {
    UnknownKey,
    Reflected,
    Replayed,
    BadTag,
    Malformed,
}

/// The [`PeerCipher`] of each known process.
#[derive(Clone)]
pub(super) struct PeerCiphers {
    pub(super) own: SealEndpointId,
    pub(super) keys: KeySet,
    /// The ids of the keys, as a plaintext begins with them.
    encoded_key_ids: Vec<u8>,
    pub(super) known: BTreeMap<SealEndpointId, Box<PeerCipher>>,
    /// The highest counters of the senders that were forgotten.
    pub(super) retired: BTreeMap<SealEndpointId, u64>,
    /// No counter that was used for a forgotten receiver is higher.
    floor: u64,
    /// The counter of the last handshake.
    pub(super) handshake_counter: u64,
    /// Why this process needs a new id.
    pub(super) rekey_reason: Option<RekeyReason>,
    /// Whether a key was removed under this id. Its holders could advance any replay window, and so cut members off
    /// permanently.
    has_removed_key: bool,
    buffer: Vec<u8>,
}

impl PeerCiphers {
    pub(super) fn new(own: SealEndpointId, keys: KeySet) -> Self {
        let known = BTreeMap::new();
        let retired = BTreeMap::new();
        let listed = encode_key_ids(&keys);
        Self {
            own,
            keys,
            encoded_key_ids: listed,
            known,
            retired,
            floor: 0,
            handshake_counter: 0,
            rekey_reason: None,
            has_removed_key: false,
            buffer: Vec::new(),
        }
    }

    /// Changes the keys. All counters go on, so a key that comes back repeats no nonce.
    pub(super) fn set_keys(&mut self, mut keys: KeySet) {
        if is_broken(Rule::RemovedKeyStays) {
            let removed = self.keys.keys().iter().filter(|key| !keys.keys().contains(key));
            keys = keys.with_keys(removed.chain(keys.keys()).cloned().collect()).unwrap_or(keys);
        }
        self.has_removed_key |= self.keys.keys().iter().any(|key| !keys.keys().contains(key));
        (self.encoded_key_ids, self.keys) = (encode_key_ids(&keys), keys);
        for pair in self.known.values_mut() {
            (pair.outgoing, pair.incoming, pair.highest_handshake) = (None, None, 0);
            if is_broken(Rule::CounterRepeats) {
                pair.sent = 0;
            }
        }
    }

    /// Takes a new id. All secrets differ from now on, and no earlier datagram is for this process any more.
    pub(super) fn change_seal_id(&mut self, own: SealEndpointId) {
        let known = std::mem::take(&mut self.known);
        *self = Self { known, ..Self::new(own, self.keys.clone()) };
        for pair in self.known.values_mut() {
            (pair.sent, pair.window, pair.keys_counter) = (0, ReplayWindow::starting_above(0), 0);
            (pair.outgoing, pair.incoming) = (None, None);
        }
    }

    /// Forgets the peers that `goes` selects, except for the counters that the two rules of this module need.
    pub(super) fn retire_peers(&mut self, mut goes: impl FnMut(SealEndpointId, &PeerCipher) -> bool) {
        self.known.retain(|id, pair| {
            if !goes(*id, pair) {
                return true;
            }
            self.floor = self.floor.max(pair.sent);
            if pair.window.highest_seen_counter() > 0 {
                self.retired.insert(*id, pair.window.highest_seen_counter());
            }
            false
        });
        if self.retired.len() >= MAX_RETIRED_SENDER_COUNTERS {
            self.rekey_reason = Some(RekeyReason::TooManySenders);
        }
    }

    /// Seals a datagram with the most preferred key that the receiver is known to hold, if there is one.
    pub(super) fn seal(&mut self, receiver: SealEndpointId, body: &[u8]) -> Option<Bytes> {
        let pair = self.known.get_mut(&receiver)?;
        let key = self.keys.preferred_common_key(pair.keys.iter().copied())?;
        let counter = next_nonce_counter(&mut pair.sent, &mut self.rekey_reason);
        let header = SealHeader { kind: kind::DATA, sender: self.own, receiver, counter };
        if pair.outgoing.as_ref().is_none_or(|(id, _)| *id != key.id()) {
            pair.outgoing = Some((key.id(), header.derive_key(key, self.keys.cluster_name())));
        }
        let fits = SEAL_OVERHEAD_BYTES + self.encoded_key_ids.len() + body.len() <= MIN_MTU_SAFE_DATAGRAM_BYTES;
        Some(
            header.seal_with_derived_keys(
                pair.outgoing.as_slice(),
                &[if fits { &self.encoded_key_ids } else { &[0] }, body],
            ),
        )
    }

    /// The next handshake, under all keys.
    pub(super) fn seal_handshake(&mut self) -> Bytes {
        let counter = next_nonce_counter(&mut self.handshake_counter, &mut self.rekey_reason);
        let header =
            SealHeader { kind: kind::HANDSHAKE, sender: self.own, receiver: SealEndpointId::ANY_RECEIVER, counter };
        header.seal(self.keys.keys(), self.keys.cluster_name(), &[&[0; MAX_INTRODUCTION_BYTES]])
    }

    /// An introduction, under one key or under all. `echo` is the counter of the handshake, or 0. `place` is the hash
    /// of the address of this process.
    pub(super) fn seal_introduction(
        &mut self,
        to: SealEndpointId,
        key: Option<KeyId>,
        echo: u64,
        place: u64,
    ) -> Option<Bytes> {
        let pair = self.known.get_mut(&to)?;
        let counter = next_nonce_counter(&mut pair.sent, &mut self.rekey_reason);
        let header = SealHeader { kind: kind::INTRODUCTION, sender: self.own, receiver: to, counter };
        let keys = self.keys.preferred_common_key(key.into_iter()).map_or(self.keys.keys(), std::slice::from_ref);
        let body = [echo, pair.window.highest_seen_counter(), place].map(u64::to_be_bytes);
        Some(header.seal(keys, self.keys.cluster_name(), &[&self.encoded_key_ids, body.as_flattened()]))
    }

    /// Opens a datagram. Returns its sender, the key and the body. Nothing changes unless it is authentic.
    ///
    /// A datagram for another receiver is only authenticated. It may be a replay, so the caller must not deliver it.
    pub(super) fn open(
        &mut self,
        now: Instant,
        packet: &SealedPacket<'_>,
    ) -> Result<(&mut PeerCipher, KeyId, &[u8]), DecryptFailure> {
        let SealHeader { kind, sender, receiver, counter } = packet.header;
        let key = self.keys.preferred_common_key(packet.key_ids()).ok_or(DecryptFailure::UnknownKey)?;
        if sender == self.own {
            return Err(DecryptFailure::Reflected);
        }
        let is_mine = receiver == self.own;
        let known = self.known.get(&sender);
        let is_new = match known {
            Some(pair) if is_mine => pair.window.is_new(counter),
            Some(pair) => kind != kind::HANDSHAKE || counter > pair.highest_handshake,
            None => !is_mine || counter > self.retired.get(&sender).copied().unwrap_or(0),
        };
        if !is_new {
            if is_mine && self.has_removed_key {
                let secret = packet.header.derive_key(key, self.keys.cluster_name());
                packet.open(key.id(), &secret, &mut self.buffer).ok_or(DecryptFailure::BadTag)?;
                self.rekey_reason = Some(RekeyReason::KeyRemoved);
            }
            return Err(DecryptFailure::Replayed);
        }
        let cached = known.and_then(|pair| pair.incoming.as_ref()).filter(|(id, _)| is_mine && *id == key.id());
        let mut derived = None;
        let secret = match cached {
            Some((_, secret)) => secret,
            None => derived.insert(packet.header.derive_key(key, self.keys.cluster_name())),
        };
        let text = packet.open(key.id(), secret, &mut self.buffer).ok_or(DecryptFailure::BadTag)?;
        let (listed, body) = split_key_ids(text).ok_or(DecryptFailure::Malformed)?;
        let new = || PeerCipher::new(now, self.floor, self.retired.remove(&sender).unwrap_or(0));
        let pair = self.known.entry(sender).or_insert_with(new);
        if is_mine {
            pair.on_authentic_datagram(now, counter, key, listed);
            if let Some(secret) = derived {
                pair.incoming = Some((key.id(), secret));
            }
        } else if kind == kind::HANDSHAKE {
            pair.highest_handshake = counter;
        }
        Ok((pair, key.id(), body))
    }
}

impl PeerCipher {
    fn new(heard: Instant, sent: u64, received: u64) -> Box<Self> {
        Box::new(Self {
            sent,
            window: ReplayWindow::starting_above(received),
            highest_handshake: 0,
            keys: Vec::new(),
            keys_counter: 0,
            outgoing: None,
            incoming: None,
            last_heard: heard,
            last_reintroduced: None,
            address: None,
            replica: None,
        })
    }

    /// Notes a new, authentic datagram.
    fn on_authentic_datagram(&mut self, now: Instant, counter: u64, key: &Key, listed: &[u8]) {
        self.window.mark_seen(counter);
        self.last_heard = now;
        if !listed.is_empty() && counter > self.keys_counter {
            self.keys_counter = counter;
            self.keys.clear();
            self.keys.extend(KeyId::parse_list(listed));
        } else if self.keys.is_empty() {
            self.keys.push(key.id());
        }
    }
}

fn next_nonce_counter(counter: &mut u64, spent: &mut Option<RekeyReason>) -> u64 {
    *counter += 1;
    if *counter >= MAX_NONCE_COUNTER {
        *spent = Some(RekeyReason::CounterExhausted);
    }
    *counter
}

fn encode_key_ids(keys: &KeySet) -> Vec<u8> {
    let count = u8::try_from(keys.keys().len()).expect("a node has few keys");
    [count].into_iter().chain(keys.keys().iter().flat_map(|key| key.id().0)).collect()
}

fn split_key_ids(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (count, rest) = text.split_first().filter(|(count, _)| usize::from(**count) <= MAX_CLUSTER_KEYS)?;
    rest.split_at_checked(4 * usize::from(*count))
}
