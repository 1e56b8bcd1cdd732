//! Any bytes as each message of the keyed wire: from an attacker, and sealed by a holder of the key.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use unisono::ReplicaId;
use unisono::internal::encryption::{
    BeaconCipher, HandshakeAcceptOutcome, HandshakeInitiator, KeySet, SealEndpoint, SealEndpointId, SealHeader,
    accept_handshake, kind,
};
use unisono::internal::time::Now;
use unisono::internal::wire;

use crate::keys::{CLUSTER, keys};

thread_local!(static KEYS: KeySet = keys(1));

pub(crate) fn decode_all(bytes: &[u8]) {
    KEYS.with(|keys| {
        decode_as_datagrams(keys, bytes);
        let _ = accept_handshake(keys, &with_checksum(kind::KEY_OFFER, bytes), || false);
        let (offered, _) = HandshakeInitiator::new(keys).expect("there is a key");
        assert!(!matches!(offered.finish(&with_checksum(kind::KEY_CHOICE, bytes)), Ok(Some(_))));
        // A key exchange takes longer than all decoders together.
        if bytes.len() % 16 == 2 {
            decode_as_stream(keys, bytes);
        }
    });
}

fn with_checksum(kind: u8, body: &[u8]) -> Bytes {
    wire::finish_datagram([&wire::begin_datagram(kind), body].concat())
}

fn decode_as_datagrams(keys: &KeySet, bytes: &[u8]) {
    let [here, there] = [1, 2].map(|host| SocketAddr::from(([10, 0, 0, host], 4_871)));
    let (mut node, mut beacons) =
        (SealEndpoint::new(Now::default(), ReplicaId(1), here, keys.clone()), BeaconCipher::default());
    assert!(node.receive(there, with_checksum(kind::REJECTION_HINT, bytes)).is_none());
    let kind = kind::DATA + (bytes.len() % 4) as u8;
    let forged = with_checksum(kind, bytes);
    beacons.open(keys, &forged);
    assert!(node.receive(there, forged).is_none());
    let receiver = if kind == kind::BEACON { SealEndpointId::ANY_RECEIVER } else { node.id() };
    let sealed =
        SealHeader { kind, sender: SealEndpointId(7), receiver, counter: 1 }.seal(keys.keys(), CLUSTER, &[bytes]);
    beacons.open(keys, &sealed);
    // The plaintext begins with the key ids of its sender.
    assert!(node.receive(there, sealed).is_none_or(|(_, plain)| bytes.ends_with(&plain)));
}

/// The bytes as the last message of a handshake, as the plaintext of a record, and as records.
fn decode_as_stream(keys: &KeySet, bytes: &[u8]) {
    let (offered, offer) = HandshakeInitiator::new(keys).expect("there is a key");
    let choose = || match accept_handshake(keys, &offer, || true) {
        Ok(HandshakeAcceptOutcome::Chosen(answered, choice)) => (answered, choice),
        _ => panic!("they share a key"),
    };
    assert!(choose().0.finish(bytes).is_err());
    let (answered, choice) = choose();
    let (near, answer) = offered.finish(&choice).unwrap().expect("a sealed stream");
    let ((mut sealer, ..), (_, mut opener, _)) = (near.split(), answered.finish(&answer).unwrap().split());
    let (mut records, mut opened) = (Vec::new(), BytesMut::new());
    sealer.append_record(bytes, &mut records);
    records.extend_from_slice(bytes);
    let _ = opener.open(&mut BytesMut::from(&records[..]), &mut opened, || keys.clone());
    assert!(bytes.starts_with(&opened));
}
