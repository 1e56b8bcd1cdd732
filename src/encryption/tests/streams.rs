//! Handshakes and records.

use bytes::BytesMut;
use proptest::prelude::*;

use super::*;

fn accept_offer(keys: &KeySet, offer: &[u8]) -> Result<(HandshakeResponder, Bytes), SealedStreamError> {
    match accept_handshake(keys, offer, || true)? {
        HandshakeAcceptOutcome::Chosen(answered, choice) => Ok((answered, choice)),
        _ => panic!("the stream is plain"),
    }
}

/// The side that connects, and the side that accepts.
fn connect(near: &KeySet, far: &KeySet) -> Result<[SealedStream; 2], SealedStreamError> {
    let (offered, offer) = HandshakeInitiator::new(near).unwrap();
    let (answered, choice) = accept_offer(far, &offer)?;
    let (stream, answer) = offered.finish(&choice)?.unwrap();
    Ok([stream, answered.finish(&answer)?])
}

fn sealer_and_opener() -> (StreamRecordEncryptor, StreamRecordDecryptor, std::sync::Arc<SealedStream>) {
    let [(sealer, ..), (_, opener, far)] = connect(&keys(&[1]), &keys(&[1])).unwrap().map(SealedStream::split);
    (sealer, opener, far)
}

fn open_records(
    opener: &mut StreamRecordDecryptor,
    records: &[u8],
    held: &[u8],
) -> (Result<(), SealedStreamError>, Vec<u8>) {
    let mut data = BytesMut::new();
    (opener.open(&mut records.into(), &mut data, || keys(held)), data.to_vec())
}

#[test]
fn any_common_key_opens_a_stream_without_a_datagram_before() {
    assert!(connect(&keys(&[1, 2, 3]), &keys(&[4, 3])).is_ok());
    assert_eq!(connect(&keys(&[1]), &keys(&[2])).err(), Some(SealedStreamError::NoCommonKey));
    assert_eq!(connect(&keys(&[1]), &keys(&[1]).with_cluster("billing")).err(), Some(SealedStreamError::NotAuthentic));
}

#[test]
fn an_offer_cannot_be_reduced_to_a_weaker_choice() {
    let (offered, offer) = HandshakeInitiator::new(&keys(&[1, 2])).unwrap();
    let (_, choice) = accept_offer(&keys(&[2, 1]), &tamper_with(&offer, |bytes| bytes.truncate(14))).unwrap();
    assert_eq!(offered.finish(&choice).err(), Some(SealedStreamError::NotAuthentic));
    let Ok(HandshakeAcceptOutcome::Declined(declined)) = accept_handshake(&KeySet::default(), &offer, || true) else {
        panic!("it has no key")
    };
    let goes_on = |mode| HandshakeInitiator::new(&keys(&[1]).with_mode(mode)).unwrap().0.finish(&declined).is_ok();
    assert_eq!([Mode::Require, Mode::Prefer].map(goes_on), [false, true]);
    assert_eq!(
        accept_handshake(&keys(&[1]), &plaintext_datagram(0), || true).err(),
        Some(SealedStreamError::NoCommonKey)
    );
}

/// A forged record does not only advance the nonce.
#[test]
fn advisory_db_1866_monorepo_2701_records_that_are_cut_swapped_doubled_or_forged_close_the_stream() {
    let attacks: [fn(&mut Vec<Vec<u8>>); 6] = [
        |records| records[1].truncate(10),
        |records| drop(records.remove(1)),
        |records| records.swap(1, 2),
        |records| records[1] = records[0].clone(),
        |records| records[1][5] ^= 1,
        |records| records[1][0] = 0xff,
    ];
    for attack in attacks {
        let (mut sealer, mut opener, _) = sealer_and_opener();
        let mut records = vec![Vec::new(); 3];
        records.iter_mut().for_each(|record| sealer.seal(&b"frame"[..], record));
        attack(&mut records);
        assert_eq!(
            open_records(&mut opener, &records.concat(), &[1]),
            (Err(SealedStreamError::NotAuthentic), b"frame".to_vec())
        );
    }
}

#[test]
fn a_stream_lasts_while_its_peer_proves_a_key() {
    let (mut sealer, mut opener, far) = sealer_and_opener();
    assert_eq!(
        (far.verify_peer_key(&keys(&[2, 1])), far.verify_peer_key(&keys(&[2]))),
        (Ok(()), Err(SealedStreamError::NoCommonKey))
    );
    let mut records = Vec::new();
    sealer.append_key_proofs(&keys(&[1, 2]), &mut records);
    assert_eq!(open_records(&mut opener, &records, &[1]), (Ok(()), Vec::new()));
    assert_eq!(far.verify_peer_key(&keys(&[2])), Ok(()), "a proof counts for a key that is added after it");
    // The id of a key is public.
    records.clear();
    sealer.append_record(&[&key(2).id().0[..], &[0; 32], &[1]].concat(), &mut records);
    assert_eq!(open_records(&mut opener, &records, &[2]).0, Err(SealedStreamError::NoCommonKey));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn data_arrives_however_it_is_cut(lengths in prop::collection::vec(0..40_000_usize, 1..4), piece in 1..20_000_usize) {
        let (mut sealer, mut opener, _) = sealer_and_opener();
        let frames: Vec<Vec<u8>> = lengths.iter().map(|length| (0..251).cycle().take(*length).collect()).collect();
        let (mut records, mut arrived, mut data) = (Vec::new(), BytesMut::new(), BytesMut::new());
        frames.iter().for_each(|frame| sealer.seal(&frame[..], &mut records));
        for piece in records.chunks(piece) {
            arrived.extend_from_slice(piece);
            opener.open(&mut arrived, &mut data, KeySet::default).unwrap();
        }
        prop_assert!(arrived.is_empty() && data == frames.concat());
    }
}
