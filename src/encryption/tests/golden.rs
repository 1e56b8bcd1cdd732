//! Pins the whole bytes of each datagram, frame and record of the keyed wire.

use super::super::crypto::FIXED_EPHEMERALS;
use super::*;

/// A name, and the bytes in hexadecimal, which may go on in the next lines. Nodes with other bytes do not understand
/// nodes with these: see "Release" in `CONTRIBUTING.md` before you change them.
const GOLDEN_BYTES: &str = "
hint.other_key 756e010201f4ec07a1f00000000000000001078b973593c7eaca
hint.no_key 756e010201f4d81dca550000000000000001078b973593c7eaca01
hint.prefer 756e010201f44b725b500000000000000001078b973593c7eaca02
hint.plain_refused 756e010201f4a7bb8d0a00000000000000000000000000000000
greeting 756e010201f1de6cb3b072f5efc91fa7d1a600000000000000000000000000000001
    0232c6ba7aa91d4cfb8176b2d141970d3f17fe07233e29d38486c2609eb5d2e99ad7a0b5538b5e4803d6b85d1a90f859cd5301524c3602a1
    c801ac7c274862786055ff0a97805b098244eb2f43fd5c154c684e2161ab2cb768f05d98c3cedd2dfbe421829ad0fdfe01f6ae10a1480c54
    7d6f3e078b973593c7eaca
introduction 756e010201f2798c32ce04bc81624f23d20372f5efc91fa7d1a60000000000000001
    01a91d4cfbc71baff9bf89b0bc8989d26b5c74628f3f3efa47cad6848f056b5890e4b13066b73414bd71a70bf53a72ba5b53
data 756e010201f0747c831a72f5efc91fa7d1a604bc81624f23d2030000000000000001
    01a91d4cfbe62ecd6be04efc5244beaf03cffb047be805b36a538ea229d0a957d5f011b744c5bd8b8fa3bdaa71f8aee3d4ddeeb3b698d73f
    55cf4d035b1e0ad559c529
beacon 756e010201f38059df8a22ab709fe770462700000000000000000000000000000003
    0232c6ba7aa91d4cfb90e5e667ead513975b05adfc66a3393063e1b09970bb41c2e834fbc3f6285a04a0d6905c6435849c3972af63
offer 756e010201f5ad384eda32c6ba7aa91d4cfb
choice.no_key 756e010201f632967f82
choice 756e010201f68b0e4f38a91d4cfba4e09292b651c278b9772c569f5fa9bb13d906b4
    6ab68c9df9dc2b4409f8a209bd10b0f06d34ab2707601e820c3c8ba4
noise_message_2 ce8d3ad1ccb633ec7b70c17814a5c76ecd029685050d344745ba05870e587d599f727ca559ec906fb47ce5bdd47e3d46
record.proofs 0059855a167328edf1611fbd670d3476c2aab910c448338bf1f61e3287973948138b
    50df13f600d635034df67fe18a80fbbabd5e7dce44ce693b94746b31ee42c4e8ba2097a32b46494a6f77ea73013e79d5b05155269e4c1417
    e9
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
