//! Handshakes and records.

use bytes::BytesMut;
use proptest::prelude::*;

use super::*;

fn choose(keys: &KeySet, offer: &[u8]) -> Result<(Answered, Bytes), BadStream> {
    match accept(keys, offer, || true)? {
        Acceptance::Chosen(answered, choice) => Ok((answered, choice)),
        _ => panic!("the stream is plain"),
    }
}

/// The side that connects, and the side that accepts.
fn connect(near: &KeySet, far: &KeySet) -> Result<[SealedStream; 2], BadStream> {
    let (offered, offer) = Offered::new(near).unwrap();
    let (answered, choice) = choose(far, &offer)?;
    let (stream, answer) = offered.finish(&choice)?.unwrap();
    Ok([stream, answered.finish(&answer)?])
}

fn one_way() -> (RecordSealer, RecordOpener, std::sync::Arc<SealedStream>) {
    let [(sealer, ..), (_, opener, far)] = connect(&keys(&[1]), &keys(&[1])).unwrap().map(SealedStream::split);
    (sealer, opener, far)
}

fn open(opener: &mut RecordOpener, records: &[u8], held: &[u8]) -> (Result<(), BadStream>, Vec<u8>) {
    let mut data = BytesMut::new();
    (opener.open(&mut records.into(), &mut data, || keys(held)), data.to_vec())
}

#[test]
fn any_common_key_opens_a_stream_without_a_datagram_before() {
    assert!(connect(&keys(&[1, 2, 3]), &keys(&[4, 3])).is_ok());
    assert_eq!(connect(&keys(&[1]), &keys(&[2])).err(), Some(BadStream::NoCommonKey));
    assert_eq!(connect(&keys(&[1]), &keys(&[1]).with_cluster("billing")).err(), Some(BadStream::NotAuthentic));
}

#[test]
fn an_offer_cannot_be_reduced_to_a_weaker_choice() {
    let (offered, offer) = Offered::new(&keys(&[1, 2])).unwrap();
    let (_, choice) = choose(&keys(&[2, 1]), &changed(&offer, |bytes| bytes.truncate(14))).unwrap();
    assert_eq!(offered.finish(&choice).err(), Some(BadStream::NotAuthentic));
    let Ok(Acceptance::Declined(declined)) = accept(&KeySet::default(), &offer, || true) else {
        panic!("it has no key")
    };
    let goes_on = |mode| Offered::new(&keys(&[1]).with_mode(mode)).unwrap().0.finish(&declined).is_ok();
    assert_eq!([Mode::Require, Mode::Prefer].map(goes_on), [false, true]);
    assert_eq!(accept(&keys(&[1]), &plain(0), || true).err(), Some(BadStream::NoCommonKey));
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
        let (mut sealer, mut opener, _) = one_way();
        let mut records = vec![Vec::new(); 3];
        records.iter_mut().for_each(|record| sealer.seal(&b"frame"[..], record));
        attack(&mut records);
        assert_eq!(open(&mut opener, &records.concat(), &[1]), (Err(BadStream::NotAuthentic), b"frame".to_vec()));
    }
}

#[test]
fn a_stream_lasts_while_its_peer_proves_a_key() {
    let (mut sealer, mut opener, far) = one_way();
    assert_eq!((far.check(&keys(&[2, 1])), far.check(&keys(&[2]))), (Ok(()), Err(BadStream::NoCommonKey)));
    let mut records = Vec::new();
    sealer.prove(&keys(&[1, 2]), &mut records);
    assert_eq!(open(&mut opener, &records, &[1]), (Ok(()), Vec::new()));
    assert_eq!(far.check(&keys(&[2])), Ok(()), "a proof counts for a key that is added after it");
    // The id of a key is public.
    records.clear();
    sealer.record(&[&key(2).id().0[..], &[0; 32], &[1]].concat(), &mut records);
    assert_eq!(open(&mut opener, &records, &[2]).0, Err(BadStream::NoCommonKey));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn data_arrives_however_it_is_cut(lengths in prop::collection::vec(0..40_000_usize, 1..4), piece in 1..20_000_usize) {
        let (mut sealer, mut opener, _) = one_way();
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
