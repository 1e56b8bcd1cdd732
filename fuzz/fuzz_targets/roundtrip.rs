//! Every type on the wire decodes to the value that was encoded, and stays within its size limits.
//!
//! ```text
//! cargo +nightly fuzz run roundtrip
//! ```
//!
//! If the first byte is even, the other bytes are decoded as every type. If it is odd, they make values of every type
//! (see `wild`), which are encoded. Bytes that decode may encode to other bytes, because the keys of a map may be out
//! of order or repeated. The new encoding is never longer, and encoding it again changes nothing. This is harmless: no
//! signature and no hash covers bytes that another node encoded. The bytes are also read as what applications send
//! and store (see `values`).

#![no_main]

mod values;
mod wild;

use std::collections::BTreeMap;
use std::fmt::Debug;

use arbitrary::Unstructured;
use libfuzzer_sys::fuzz_target;
use serde::{Serialize, de::DeserializeOwned};
use unisono::RoleSpec;
use unisono::discovery::recode_beacon;
use unisono::internal::crdt::{Admission, CausalContext, Dot, Entry, Roster};
use unisono::internal::engine::{Spoken, recode};
use unisono::internal::membership::{Identity, MemberRecord};
use unisono::internal::replication::{pack, pack_all, unpack};
use unisono::internal::roles::{Claim, FencingToken, InstanceId};
use unisono::internal::store::{BucketHashes, Digest, Row, StabilityReport, TableName};
use unisono::internal::time::{Instant, Stamp};
use unisono::internal::wire::{self, Envelope};
use unisono::{NodeId, ReplicaId};

use wild::Wild;

fuzz_target!(|data: &[u8]| {
    let Some((first, data)) = data.split_first() else { return };
    if first % 2 == 0 {
        decoded(data);
        values::decode_all(data);
    } else if let Ok(values) = Unstructured::new(data).arbitrary::<Wild>() {
        encoded(&values);
    }
});

/// Decodes the bytes as every type.
fn decoded(bytes: &[u8]) {
    decodes::<Row>(bytes);
    decodes::<Entry>(bytes);
    decodes::<Dot>(bytes);
    decodes::<Vec<MemberRecord>>(bytes);
    decodes::<Identity>(bytes);
    decodes::<RoleSpec>(bytes);
    decodes::<Claim>(bytes);
    decodes::<FencingToken>(bytes);
    decodes::<InstanceId>(bytes);
    decodes::<StabilityReport>(bytes);
    decodes::<Digest>(bytes);
    decodes::<BucketHashes>(bytes);
    decodes::<Admission>(bytes);
    decodes::<(NodeId, TableName)>(bytes);
    // The schemas that a member declares.
    decodes::<BTreeMap<String, String>>(bytes);
    decodes::<(Instant, Stamp, ReplicaId)>(bytes);
    if let Some(context) = decodes::<CausalContext>(bytes) {
        assert!(context.intervals() <= CausalContext::MAX_INTERVALS);
        assert_eq!(context.includes(&context), true);
        let rebuilt = {
            let mut empty = CausalContext::new();
            empty.join(&context);
            empty
        };
        assert_eq!(rebuilt, context, "the normal form is what joining makes");
        assert_eq!(rebuilt.hash_where(|_| true), context.hash_where(|_| true));
    }
    if let Some(roster) = decodes::<Roster>(bytes) {
        assert!(roster.len() <= Roster::MAX_ENTRIES);
        let rebuilt = {
            let mut empty = Roster::new();
            empty.join(&roster);
            empty
        };
        assert_eq!(rebuilt.fingerprint(), roster.fingerprint());
        assert_eq!(rebuilt.member_set(), roster.member_set());
    }
    for what in [Spoken::Message, Spoken::Control, Spoken::MemberInfo, Spoken::Probe] {
        if let Ok((again, same)) = recode(what, bytes) {
            assert!(same, "{what:?} is another after a round trip");
            assert!(again.len() <= bytes.len(), "{what:?} grows");
            assert_eq!(recode(what, &again), Ok((again.clone(), true)));
        }
    }
    if let Some(again) = recode_beacon(bytes) {
        assert!(again.len() <= bytes.len());
        assert_eq!(recode_beacon(&again), Some(again));
    }
    if let Ok((envelope, body)) = Envelope::split(bytes) {
        let again = wire::finish([&envelope.open(), body].concat());
        assert_eq!(Envelope::split(&again), Ok((envelope, body)));
        assert_eq!(again.len(), bytes.len());
    }
    if let Ok(body) = wire::split_padded(bytes) {
        let mut again = Vec::new();
        wire::push_padded(&mut again, body, false);
        assert!(bytes.starts_with(&again));
    }
    if let Ok(rows) = unpack(bytes) {
        packs(&rows);
    }
}

fn decodes<T: Serialize + DeserializeOwned + PartialEq + Debug>(bytes: &[u8]) -> Option<T> {
    let (value, rest) = wire::decode_prefix::<T>(bytes).ok()?;
    let taken = bytes.len() - rest.len();
    assert_eq!(wire::decode::<T>(bytes).is_ok(), rest.is_empty());
    assert!(comes_back(&value).len() <= taken, "{value:?} grows");
    Some(value)
}

fn comes_back<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) -> Vec<u8> {
    let bytes = wire::encode(value);
    let decoded = wire::decode::<T>(&bytes);
    assert_eq!(decoded.as_ref(), Ok(value));
    for short in [0, bytes.len() / 2, bytes.len().saturating_sub(1)] {
        assert!(short == bytes.len() || wire::decode::<T>(&bytes[..short]).is_err(), "a part of it decodes");
    }
    bytes
}

/// Encodes every value.
fn encoded(values: &Wild) {
    for row in &values.rows {
        assert!(comes_back(row).len() <= row.max_size());
        assert!(row.max_size() < wire::MAX_FRAME);
        comes_back(&row.entry);
    }
    packs(&values.rows);
    comes_back(&values.records);
    comes_back(&values.claims);
    comes_back(&values.roles);
    comes_back(&values.reports);
    let (one, other) = (&values.contexts.0, &values.contexts.1);
    comes_back(one);
    joins(one, other);
    comes_back(&values.rosters.0);
    let (mut there, mut back) = (values.rosters.0.clone(), values.rosters.1.clone());
    there.join(&values.rosters.1);
    back.join(&values.rosters.0);
    assert_eq!((there.fingerprint(), there.member_set()), (back.fingerprint(), back.member_set()));
    assert!(!back.join(&there));
    comes_back(&there);
    let Envelope { kind, cluster, sender } = values.envelope;
    let bytes = wire::finish(values.envelope.open());
    assert_eq!(bytes.len(), Envelope::BYTES);
    assert_eq!(Envelope::split(&bytes), Ok((Envelope { kind, cluster, sender }, &[][..])));
}

fn joins(one: &CausalContext, other: &CausalContext) {
    let (mut there, mut back) = (one.clone(), other.clone());
    let news = there.join(other);
    back.join(one);
    assert_eq!(there, back);
    assert_eq!(news, there != *one);
    assert!(there.includes(one) && there.includes(other) && !there.clone().join(one));
    comes_back(&there);
    let least = there.truncated(1);
    assert!(there.includes(&least));
}

/// Packs rows into datagrams: none is too long, none is lost, and the order stays.
fn packs(rows: &[Row]) {
    let packed = pack(rows, wire::MAX_BODY, Vec::new);
    let fits = |row: &&Row| pack_all([*row], Vec::new()).len() <= wire::MAX_BODY;
    let (small, large): (Vec<&Row>, Vec<&Row>) = rows.iter().partition(fits);
    assert!(packed.bodies.iter().all(|body| !body.is_empty() && body.len() <= wire::MAX_BODY));
    let unpacked: Vec<Row> = packed.bodies.iter().flat_map(|body| unpack(body).expect("what was packed")).collect();
    assert!(unpacked.iter().eq(small));
    assert!(packed.too_large.iter().eq(large.iter().map(|row| &row.entry.dot)));
}
