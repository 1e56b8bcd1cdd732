//! Sealed beacons. They are for any receiver, so nothing proves that one is recent. A beacon only causes a handshake.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;

use super::key::KeyId;
use super::key_set::KeySet;
use super::packet::{SealEndpointId, SealHeader, SealedPacket, kind};
use crate::id::ReplicaId;
use crate::wire::{self, MAX_MEMBERS};

/// Opens beacons, each one once.
#[derive(Clone, Debug, Default)]
pub struct BeaconCipher {
    /// The highest counter of each sender under each key. If there are too many, all are forgotten.
    highest_counters: BTreeMap<(KeyId, SealEndpointId), u64>,
    buffer: Vec<u8>,
}

/// The result of opening a received beacon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OpenedBeacon {
    /// The beacon is valid and new. These are its plain bytes.
    Accepted(Bytes),
    /// It has arrived before, or a later one of its sender has.
    Repeated,
    /// It does not open, or it is plain and a key is required.
    Refused,
}

impl BeaconCipher {
    /// The datagrams that carry a beacon: one under all keys, and the plain one if the keys allow that. A process must
    /// never use a counter twice.
    pub fn seal(keys: &KeySet, replica: ReplicaId, address: SocketAddr, counter: u64, plain: Bytes) -> Vec<Bytes> {
        let sender = SealEndpointId::derive(replica.0, address);
        let header = SealHeader { kind: kind::BEACON, sender, receiver: SealEndpointId::ANY_RECEIVER, counter };
        let sealed = (!keys.is_empty()).then(|| header.seal(keys.keys(), keys.cluster_name(), &[&plain]));
        sealed.into_iter().chain(keys.allows_plain().then_some(plain)).collect()
    }

    /// Opens a datagram that may be a beacon.
    pub fn open(&mut self, keys: &KeySet, datagram: &Bytes) -> OpenedBeacon {
        if wire::datagram_kind(datagram) != Ok(kind::BEACON) {
            return if keys.allows_plain() { OpenedBeacon::Accepted(datagram.clone()) } else { OpenedBeacon::Refused };
        }
        self.open_sealed(keys, datagram).unwrap_or(OpenedBeacon::Refused)
    }

    fn open_sealed(&mut self, keys: &KeySet, datagram: &[u8]) -> Option<OpenedBeacon> {
        let packet = SealedPacket::parse(datagram).ok()?;
        let SealHeader { sender, counter, .. } = packet.header;
        let key = keys.preferred_common_key(packet.key_ids())?;
        if self.highest_counters.get(&(key.id(), sender)).is_some_and(|highest| counter <= *highest) {
            return Some(OpenedBeacon::Repeated);
        }
        let plain = packet.open(key.id(), &packet.header.derive_key(key, keys.cluster_name()), &mut self.buffer)?;
        if self.highest_counters.len() >= 2 * MAX_MEMBERS {
            self.highest_counters.clear();
        }
        self.highest_counters.insert((key.id(), sender), counter);
        Some(OpenedBeacon::Accepted(Bytes::copy_from_slice(plain)))
    }
}
