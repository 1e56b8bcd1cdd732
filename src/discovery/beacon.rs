//! The bytes of a beacon: kind 0 and the checksum, then the cluster, address and replica id of the sender.

use std::net::SocketAddr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::encryption;
use crate::id::ReplicaId;
use crate::wire::{self, Versions};

/// The beacon of a node, which announces its address.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Beacon {
    /// The hash of the name of its cluster.
    pub(super) cluster: u64,
    /// The address at which the sender listens.
    pub(super) address: SocketAddr,
    /// The replica id of the sender. It lets a node recognise its own beacons.
    pub(super) replica: ReplicaId,
    /// Whether the sender is alone.
    pub(super) alone: bool,
}

/// Whether the datagram is a beacon of an unsupported version.
pub(super) fn is_unsupported_beacon_version(datagram: &[u8]) -> bool {
    let front = wire::verify_datagram(datagram).ok().map(|(front, _)| front);
    front.is_some_and(|front| front.kind == wire::DATAGRAM_KIND_BEACON && !Versions::OURS.has(front.version))
}

/// Whether a datagram is meant for discovery. Does not check its body.
pub(crate) fn is_beacon(datagram: &[u8]) -> bool {
    matches!(wire::datagram_kind(datagram), Ok(wire::DATAGRAM_KIND_BEACON | encryption::kind::BEACON))
}

impl Beacon {
    pub(super) fn encode(&self) -> Bytes {
        // The versions of the receivers are not known yet.
        wire::finish_datagram_in_version(
            Versions::OURS.low,
            Versions::OURS,
            wire::encode_append(wire::begin_datagram(wire::DATAGRAM_KIND_BEACON), self),
        )
    }

    /// `None` if the datagram is not a valid beacon: another kind or version, damaged, a body that is too short or too
    /// long, or an address at which no node can listen.
    pub(super) fn decode(datagram: &[u8]) -> Option<Self> {
        let (front, body) = wire::verify_datagram(datagram).ok()?;
        let beacon: Self = wire::decode(body).ok()?;
        let ip = beacon.address.ip();
        let broadcast = matches!(ip, std::net::IpAddr::V4(v4) if v4.is_broadcast());
        let is_unusable = beacon.address.port() == 0 || ip.is_unspecified() || ip.is_multicast() || broadcast;
        (front.kind == wire::DATAGRAM_KIND_BEACON && Versions::OURS.has(front.version) && !is_unusable)
            .then_some(beacon)
    }
}

/// Decodes a beacon and encodes it again, for tests that nothing is lost.
#[cfg(feature = "internals")]
pub fn recode_beacon(datagram: &[u8]) -> Option<Bytes> {
    Beacon::decode(datagram).map(|beacon| beacon.encode())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn beacon(address: &str) -> Beacon {
        Beacon {
            cluster: wire::cluster_name_hash("parking"),
            address: address.parse().unwrap(),
            replica: ReplicaId(7),
            alone: true,
        }
    }

    #[test]
    fn the_bytes_are_pinned() {
        let mut expected = b"un\x01\x02\x01\x00\xc0\r\xfa\xf3".to_vec();
        // postcard: varint of the hash, variant 0 (IPv4), 4 bytes, varint of the port, varint of the replica, a bool.
        expected.extend(postcard::to_stdvec(&0xebd8_9ff8_c7b4_bc0b_u64).unwrap());
        expected.extend([0, 10, 0, 0, 1, 0x87, 0x26, 7, 1]);
        let pinned = Beacon { cluster: 0xebd8_9ff8_c7b4_bc0b, ..beacon("10.0.0.1:4871") };
        assert_eq!(pinned.encode(), expected);
        assert_eq!(Beacon::decode(&expected), Some(pinned));
        // The 0.1 releases announce only version 1.
        expected[..10].copy_from_slice(b"un\x01\x01\x01\x00\xc7&OL");
        assert_eq!(Beacon::decode(&expected), Some(pinned));
    }

    #[test]
    fn addresses_at_which_no_node_can_listen_are_refused() {
        for address in ["0.0.0.0:4871", "10.0.0.1:0", "224.0.0.1:4871", "255.255.255.255:4871", "[::]:1", "[ff02::1]:1"]
        {
            assert_eq!(Beacon::decode(&beacon(address).encode()), None, "{address}");
        }
    }

    #[test]
    fn damaged_datagrams_and_other_kinds_are_refused() {
        let bytes = beacon("10.0.0.1:4871").encode();
        assert!(Beacon::decode(&bytes).is_some());
        assert_eq!(Beacon::decode(&[&bytes[..], &[0]].concat()), None);
        for bit in 0..bytes.len() * 8 {
            let mut other = bytes.to_vec();
            other[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Beacon::decode(&other), None, "bit {bit}");
        }
        let body = &bytes[10..];
        let other = wire::finish_datagram([&wire::begin_datagram(wire::DATAGRAM_KIND_BEACON + 1), body].concat());
        assert_eq!(Beacon::decode(&other), None);
        let longer = wire::finish_datagram([&wire::begin_datagram(wire::DATAGRAM_KIND_BEACON), body, &[0]].concat());
        assert_eq!(Beacon::decode(&longer), None);
    }

    proptest! {
        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64), headed in any::<bool>()) {
            let sealed = || wire::finish_datagram([&wire::begin_datagram(wire::DATAGRAM_KIND_BEACON)[..], &bytes].concat());
            let bytes = if headed { sealed() } else { bytes.into() };
            let _ = is_beacon(&bytes);
            if let Some(beacon) = Beacon::decode(&bytes) {
                prop_assert_eq!(Beacon::decode(&beacon.encode()), Some(beacon));
            }
        }

        #[test]
        fn beacons_round_trip(cluster: u64, ip: [u8; 4], port in 1..=u16::MAX, replica: u64, alone: bool) {
            prop_assume!(ip[0] != 0 && ip[0] < 224);
            let replica = ReplicaId(replica);
            let beacon = Beacon { cluster, address: SocketAddr::from((ip, port)), replica, alone };
            prop_assert_eq!(Beacon::decode(&beacon.encode()), Some(beacon));
            prop_assert!(is_beacon(&beacon.encode()));
        }
    }
}
