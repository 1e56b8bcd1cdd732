//! Each input at every decoder of the wire, so that one run of this target is a run of each. Nothing panics, and what
//! decodes stays within its limits.
//!
//! ```text
//! .ci/fuzz decoders /tmp/corpus
//! ```
//!
//! Bytes that decode may encode to other bytes, because the keys of a map may be out of order or repeated. The new
//! encoding is never longer, and encoding it again changes nothing. This is harmless: no signature and no hash covers
//! bytes that another node encoded. The bytes are also read as what applications send and store (see `values`), and as
//! the keyed wire (see `keyed`). Other targets test what a node does with what it has decoded.

#![no_main]

mod codec_checks;
mod keyed;
mod keys;
mod values;

use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::BytesMut;
use libfuzzer_sys::fuzz_target;
use serde::{Serialize, de::DeserializeOwned};
use unisono::internal::agreement::{RoleStepsProposal, VotesByProposer};
use unisono::internal::crdt::{CausalContext, Dot, Entry, Roster, RosterEntry};
use unisono::internal::discovery::recode_beacon;
use unisono::internal::driver::split_frames;
use unisono::internal::engine::{Features, WireMessageKind, decode_and_reencode, split_app_messages};
use unisono::internal::membership::{Identity, MemberRecord, SwimDatagram};
use unisono::internal::replication::unpack_rows;
use unisono::internal::roles::{Claim, FencingToken, InstanceId};
use unisono::internal::store::{BucketHashes, Digest, Row, StabilityReport, TableName};
use unisono::internal::time::{Instant, Stamp};
use unisono::internal::wire::{self, Envelope};
use unisono::{NodeId, ReplicaId, RoleSpec};

use codec_checks::{check_round_trip, check_row_packing};

fuzz_target!(|bytes: &[u8]| {
    decode_headers(bytes);
    decode_bodies(bytes);
    decode_message_parts(bytes);
    decode_contexts_and_rosters(bytes);
    values::decode_all(bytes);
    keyed::decode_all(bytes);
});

/// Decodes the bytes as the header of a datagram or a frame: as they are, and with a correct checksum.
fn decode_headers(bytes: &[u8]) {
    let (frames, _) = split_frames(&mut BytesMut::from(bytes));
    assert!(frames.iter().map(|frame| frame.len() + 4).sum::<usize>() <= bytes.len());
    let _ = wire::parse_frame(bytes);
    let _ = wire::verify_first_frame(bytes);
    let summed = |kind| wire::finish_datagram([&wire::begin_datagram(kind), bytes].concat());
    for datagram in [bytes, &summed(wire::DATAGRAM_KIND_BEACON), &summed(1)] {
        if let Some(again) = recode_beacon(datagram) {
            assert!(again.len() <= datagram.len());
            assert_eq!(recode_beacon(&again), Some(again));
        }
        if let Ok((envelope, body)) = Envelope::parse_datagram(datagram) {
            let again = wire::finish_datagram([&envelope.begin_datagram(), body].concat());
            assert_eq!(Envelope::parse_datagram(&again), Ok((envelope, body)));
            assert_eq!(again.len(), datagram.len());
        }
    }
    if let Ok(body) = wire::parse_padded_body(bytes) {
        let mut again = Vec::new();
        wire::append_padded_body(&mut again, body, false);
        assert!(bytes.starts_with(&again));
    }
}

/// The body of each kind of datagram and frame.
fn decode_bodies(bytes: &[u8]) {
    let _ = SwimDatagram::decode(bytes);
    let _ = unisono::internal::membership::CompactProbe::decode(bytes);
    for what in [
        WireMessageKind::DatagramMessage,
        WireMessageKind::StreamMessage,
        WireMessageKind::MemberInfo,
        WireMessageKind::DoctorMessage,
    ] {
        if let Ok((again, same)) = decode_and_reencode(what, bytes) {
            assert!(same, "{what:?} is another after a round trip");
            assert!(again.len() <= bytes.len(), "{what:?} grows");
            assert_eq!(decode_and_reencode(what, &again), Ok((again.clone(), true)));
        }
    }
    if let Ok(rows) = unpack_rows(bytes) {
        check_row_packing(&rows);
    }
    if let Ok(messages) = split_app_messages(bytes) {
        assert!(messages.iter().map(|message| message.len() + 3).sum::<usize>() <= bytes.len());
    }
}

/// The parts of messages, and the values of the tables of the system. The fuzzer reaches them sooner alone.
fn decode_message_parts(bytes: &[u8]) {
    check_decode::<Row>(bytes);
    check_decode::<Entry>(bytes);
    check_decode::<Dot>(bytes);
    check_decode::<Vec<MemberRecord>>(bytes);
    check_decode::<Identity>(bytes);
    check_decode::<RoleSpec>(bytes);
    check_decode::<Claim>(bytes);
    check_decode::<Features>(bytes);
    check_decode::<RoleStepsProposal>(bytes);
    check_decode::<VotesByProposer>(bytes);
    check_decode::<FencingToken>(bytes);
    check_decode::<InstanceId>(bytes);
    check_decode::<StabilityReport>(bytes);
    check_decode::<Digest>(bytes);
    check_decode::<BucketHashes>(bytes);
    check_decode::<RosterEntry>(bytes);
    check_decode::<(NodeId, TableName)>(bytes);
    // The schemas that a member declares.
    check_decode::<BTreeMap<String, String>>(bytes);
    check_decode::<(Instant, Stamp, ReplicaId)>(bytes);
}

fn decode_contexts_and_rosters(bytes: &[u8]) {
    if let Some(context) = check_decode::<CausalContext>(bytes) {
        assert!(context.interval_count() <= CausalContext::MAX_INTERVALS);
        assert_eq!(context.includes(&context), true);
        let rebuilt = {
            let mut empty = CausalContext::new();
            empty.join(&context);
            empty
        };
        assert_eq!(rebuilt, context, "the normal form is what joining makes");
        assert_eq!(rebuilt.hash_where(|_| true), context.hash_where(|_| true));
    }
    if let Some(roster) = check_decode::<Roster>(bytes) {
        assert!(roster.len() <= Roster::MAX_ENTRIES);
        let rebuilt = {
            let mut empty = Roster::new();
            empty.join(&roster);
            empty
        };
        assert_eq!(rebuilt.fingerprint(), roster.fingerprint());
        assert_eq!(rebuilt.member_set(), roster.member_set());
    }
}

fn check_decode<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = wire::decode_prefix::<T>(bytes).ok()?;
    let taken = bytes.len() - rest.len();
    assert_eq!(wire::decode::<T>(bytes).is_ok(), rest.is_empty());
    assert!(check_round_trip(&value).len() <= taken, "{value:?} grows");
    Some(value)
}
