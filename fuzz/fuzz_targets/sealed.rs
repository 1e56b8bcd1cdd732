//! Sealed datagrams between two endpoints, with an attacker that changes them, and a holder of the key that seals any
//! plaintext. Nothing panics, no counter is used twice, and a datagram is delivered at most once and as it was sealed.
//! The target `datagram` goes on from there, with any bytes at an engine.
//!
//! ```text
//! .ci/fuzz sealed /tmp/corpus
//! ```

#![no_main]

mod keys;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use arbitrary::{Result, Unstructured};
use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use unisono::ReplicaId;
use unisono::internal::encryption::{
    BeaconCipher, SealEndpoint, SealEndpointId, SealHeader, SealOutput, SealedPacket, kind,
};
use unisono::internal::time::Now;

use keys::{CLUSTER, keys};

/// The holder of the key.
const KEY_HOLDER: SealEndpointId = SealEndpointId(7);

fn address(number: usize) -> SocketAddr {
    ([10, 0, 0, number as u8], 4_871).into()
}

fuzz_target!(|data: &[u8]| {
    let _ = run(&mut Unstructured::new(data));
});

fn run(input: &mut Unstructured<'_>) -> Result<()> {
    let mut now = Now::default();
    let mut nodes = [0, 1].map(|node| SealEndpoint::new(now, ReplicaId(0), address(node), keys(1)));
    let (mut wire, mut beacons) = (vec![Bytes::new()], BeaconCipher::default());
    let (mut used, mut delivered) = (BTreeSet::new(), BTreeSet::new());
    for step in 1.. {
        let [action, place, number] = <[u8; 3]>::try_from(input.bytes(3)?).unwrap();
        let (at, other) = (usize::from(place & 1), address(usize::from(place >> 1 & 3)));
        let (node, mut arrives) = (&mut nodes[at], None);
        let recent = &wire[wire.len() - 1 - usize::from(number) % wire.len()];
        node.set_time(now);
        match action % 10 {
            0 => node.send(other, vec![0xaa; usize::from(number)].into()),
            1 => arrives = Some(recent.clone()),
            2 => {
                let mask = input.arbitrary::<&[u8]>()?.iter().chain(std::iter::repeat(&0));
                arrives = Some(recent.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect());
            }
            3 => arrives = Some(Bytes::copy_from_slice(input.arbitrary()?)),
            4 => {
                let receiver = *input.choose(&[node.id(), SealEndpointId::ANY_RECEIVER, KEY_HOLDER])?;
                let header = SealHeader {
                    kind: kind::DATA + number % 4,
                    sender: KEY_HOLDER,
                    receiver,
                    counter: input.arbitrary()?,
                };
                arrives = Some(header.seal(keys(number >> 2).keys(), CLUSTER, &[input.arbitrary()?]));
            }
            5 => node.set_keys(keys(number)),
            6 => node.set_members((number > 0).then_some((other, number > 1)).into_iter()),
            7 => *node = SealEndpoint::new(now, ReplicaId(step), address(at), keys(number)),
            8 => node.rekey(0),
            _ => now.instant = now.instant + Duration::from_millis(u64::from(number).pow(2)),
        }
        if let Some(datagram) = arrives {
            beacons.open(node.keys(), &datagram);
            if let Some((_, plain)) = node.receive(other, datagram.clone()) {
                let header = SealedPacket::parse(&datagram).unwrap().header;
                assert!(header.receiver == node.id() && delivered.insert(header));
                assert!(header.sender == KEY_HOLDER || plain.iter().all(|byte| *byte == 0xaa));
            }
        }
        while let Some(output) = node.poll_output() {
            let SealOutput::Send(_, datagram) = output else { continue };
            match SealedPacket::parse(&datagram) {
                Ok(SealedPacket { header, .. }) => {
                    assert!(used.insert((header.sender, header.receiver, header.counter)))
                }
                Err(_) => assert_eq!(datagram[5], kind::REJECTION_HINT),
            }
            wire.push(datagram);
        }
    }
    Ok(())
}
