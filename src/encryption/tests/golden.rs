//! Pins the whole bytes of each datagram, frame and record of the keyed wire.

use super::super::crypto::FIXED_EPHEMERALS;
use super::*;

/// A name, and the bytes in hexadecimal, which may go on in the next lines. Nodes with other bytes do not understand
/// nodes with these: see "Release" in `CONTRIBUTING.md` before you change them.
const GOLDEN_BYTES: &str = "
hint.other_key 756e010101f436fb011000000000000000019449a6fb192bc0f8
hint.no_key 756e010101f43883dc7f00000000000000019449a6fb192bc0f801
hint.prefer 756e010101f4ab86f25b00000000000000019449a6fb192bc0f802
hint.plain_refused 756e010101f47babed6200000000000000000000000000000000
greeting 756e010101f1aee6aa1372f5efc91fa7d1a600000000000000000000000000000001
    0232c6ba7aa91d4cfb8176b2d141970d3f17fe07233e29d38486c2609eb5d2e99ad7a0b5538b5e4803d6b85d1a90f859cd53667bb0ccd82b
    decb566c28f4faa01ce8ff0a97805b098244eb2f43fd5c154c684e2161ab2cb768f05d98c3cedd2dfbe421829ad0fdfe01f6aeea026dd3f7
    b6e7899449a6fb192bc0f8
introduction 756e010101f234df50c504bc81624f23d20372f5efc91fa7d1a60000000000000001
    01a91d4cfbc71baff9bf89b0bc8989d26b5c74628f3f3efa47cad6848f056b5890e4ad7cee3136c4e82c3241bc04bac6ac3b
data 756e010101f0af33279272f5efc91fa7d1a604bc81624f23d2030000000000000001
    01a91d4cfbe62ecd6be04efc5244beaf03ccfb04016e04796a538ea229d0a957d5f011b744c5bd8b8fa3bdaa71f8aee3d4ddee730287c742
    1a94eee4825ffcbdfe089a
beacon 756e010101f329d7ddc322ab709fe770462700000000000000000000000000000003
    0232c6ba7aa91d4cfb90e5e667ead5fff6d5bc8e7e9fd978bac09643050af541c2e834fbc3d0e363d962ee1b1839de85869b07e290
offer 756e010101f5e5f2c6a132c6ba7aa91d4cfb
choice.no_key 756e010101f6a687032e
choice 756e010101f61e65ca17a91d4cfba4e09292b651c278b9772c569f5fa9bb13d906b4
    6ab68c9df9dc2b4409f8a209a26143a62ceffb72a00a129a43363c3e
noise_message_2 ce8d3ad1ccb633ec7b70c17814a5c76ecd029685050d344745ba05870e587d59af10200708517b8bda109894e3842ffd
record.proofs 0059855a1673722a712be036043516bb588af6e89002530727fa79c3bab3735785b0
    3719c29a00d63503acb5ab3a15870042be6054b3431baec2841077a64dbf1be9a5b0596ff65061896f9ab7e58439ed14151c8b6d310db3f3
    ac
record.frames 00166bf1fa2c3595a946992ac74e6930df80218bd41b6d8e
record.frames_back 0016fc755c12a2ea9d9026ecaf3588db3879daa37c4735f8
";

fn sample_datagrams() -> Vec<(&'static str, Bytes)> {
    let prefer = keys(&[3]).with_mode(Mode::Prefer);
    let mut net = EndpointNetwork::new([keys(&[1, 2]), keys(&[2]), prefer.clone()]);
    let handshake_packet = net.capture_datagram(LARRY, GARY);
    let mut answer = |from, to, datagram: &Bytes| {
        net.inject(from, to, datagram);
        net.take_sent(to).remove(0).1
    };
    let introduction = answer(LARRY, GARY, &handshake_packet);
    let data = answer(GARY, LARRY, &introduction);
    let mut hint = |keys, datagram: &Bytes| {
        net.restart(HARRY, keys);
        net.inject(LARRY, HARRY, datagram);
        net.take_sent(HARRY).remove(0).1
    };
    vec![
        ("hint.other_key", hint(keys(&[3]), &handshake_packet)),
        ("hint.no_key", hint(KeySet::empty(CLUSTER), &handshake_packet)),
        ("hint.prefer", hint(prefer, &handshake_packet)),
        ("hint.plain_refused", hint(keys(&[3]), &plaintext_datagram(LARRY))),
        ("greeting", handshake_packet),
        ("introduction", introduction),
        ("data", data),
        ("beacon", BeaconCipher::seal(&keys(&[1, 2]), ReplicaId(7), address(LARRY), 3, "beacon".into()).remove(0)),
    ]
}

fn sample_stream_frames() -> Vec<(&'static str, Bytes)> {
    let (near, far) = (keys(&[1, 2]), keys(&[2]));
    let (offered, offer) = HandshakeInitiator::new(&near).unwrap();
    let Ok(HandshakeAcceptOutcome::Declined(declined)) = accept_handshake(&KeySet::default(), &offer, || true) else {
        panic!("no key")
    };
    FIXED_EPHEMERALS.set(true);
    let Ok(HandshakeAcceptOutcome::Chosen(answered, choice)) = accept_handshake(&far, &offer, || true) else {
        panic!("a common key")
    };
    let (connected, answer) = offered.finish(&choice).unwrap().unwrap();
    FIXED_EPHEMERALS.set(false);
    let [mut connected, mut accepted] = [connected, answered.finish(&answer).unwrap()].map(|side| side.split().0);
    let [mut proofs, mut frames, mut back] = [(); 3].map(|()| Vec::new());
    connected.append_key_proofs(&near, &mut proofs);
    connected.seal(&b"frame"[..], &mut frames);
    accepted.seal(&b"frame"[..], &mut back);
    vec![
        ("offer", offer),
        ("choice.no_key", declined),
        ("choice", choice),
        ("noise_message_2", answer),
        ("record.proofs", proofs.into()),
        ("record.frames", frames.into()),
        ("record.frames_back", back.into()),
    ]
}

#[test]
fn every_message_of_the_keyed_wire_has_its_pinned_bytes() {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
    let samples = sample_datagrams().into_iter().chain(sample_stream_frames());
    let now: Vec<_> = samples.map(|(name, bytes)| format!("{name} {}", hex(&bytes))).collect();
    let pinned = GOLDEN_BYTES.trim().replace("\n    ", "");
    assert!(pinned.lines().eq(&now), "the keyed wire has changed to:\n{}\n", now.join("\n"));
}
