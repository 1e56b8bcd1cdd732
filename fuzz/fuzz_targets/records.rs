//! Any bytes as each frame of a handshake, as records, and as the plaintext of records. Nothing panics, no handshake
//! succeeds without the key, and the data that comes out is the beginning of what went in.
//!
//! ```text
//! .ci/fuzz records /tmp/corpus
//! ```

#![no_main]

mod keys;

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use unisono::internal::driver::{read_frames, split_frames};
use unisono::internal::encryption::{HandshakeAcceptOutcome, HandshakeInitiator, accept_handshake};

fuzz_target!(|data: &[u8]| {
    let [place, bits, bytes @ ..] = data else { return };
    let keys = keys::keys(*bits);
    let (offered, offer) = HandshakeInitiator::new(&keys).unwrap();
    match place % 5 {
        0 => return drop(accept_handshake(&keys, bytes, || true)),
        1 => return assert!(offered.finish(bytes).is_err()),
        _ => {}
    }
    let Ok(HandshakeAcceptOutcome::Chosen(answered, choice)) = accept_handshake(&keys, &offer, || true) else {
        panic!("they share a key")
    };
    if place % 5 == 2 {
        return assert!(answered.finish(bytes).is_err());
    }
    let (near, answer) = offered.finish(&choice).unwrap().unwrap();
    let ((mut sealer, ..), (_, mut opener, _)) = (near.split(), answered.finish(&answer).unwrap().split());
    let (mut records, mut sent) = (Vec::new(), Vec::new());
    for text in bytes.split(|byte| *byte == 0xff) {
        sealer.append_record(text, &mut records);
        sent.extend(text.strip_suffix(&[0]).unwrap_or_default());
    }
    if place % 5 == 3 {
        records.iter_mut().zip(bytes).for_each(|(byte, mask)| *byte ^= mask);
    }
    if *place >= 128 {
        // The reader of a node opens the records, and cuts the data into frames.
        let (frames, _) = read_frames(&records, usize::from(*place) - 127, true, Some((opener, keys))).unwrap();
        return assert!(split_frames(&mut BytesMut::from(&sent[..])).0.starts_with(&frames));
    }
    let (mut arrived, mut opened) = (BytesMut::new(), BytesMut::new());
    let _ = records.chunks(usize::from(*place) + 1).try_for_each(|piece| {
        arrived.extend_from_slice(piece);
        opener.open(&mut arrived, &mut opened, || keys.clone())
    });
    assert!(sent.starts_with(&opened));
});
