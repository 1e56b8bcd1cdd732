//! Every type on the wire decodes to the value that was encoded, and stays within its size limits.
//!
//! ```text
//! .ci/fuzz roundtrip /tmp/corpus
//! ```
//!
//! The bytes make values of every type (see `arbitrary_values`), which are encoded. The target `decoders` goes
//! the other way.

#![no_main]

mod arbitrary_values;
mod codec_checks;

use arbitrary::Unstructured;
use libfuzzer_sys::fuzz_target;
use unisono::internal::crdt::CausalContext;
use unisono::internal::wire::{self, Envelope};

use arbitrary_values::ArbitraryValues;
use codec_checks::{check_round_trip, check_row_packing};

fuzz_target!(|data: &[u8]| {
    if let Ok(values) = Unstructured::new(data).arbitrary::<ArbitraryValues>() {
        check_all_round_trips(&values);
    }
});

/// Encodes every value.
fn check_all_round_trips(values: &ArbitraryValues) {
    for row in &values.rows {
        assert!(check_round_trip(row).len() <= row.max_encoded_bytes());
        assert!(row.max_encoded_bytes() < wire::MAX_FRAME_BYTES);
        check_round_trip(&row.entry);
    }
    check_row_packing(&values.rows);
    check_round_trip(&values.records);
    check_round_trip(&values.claims);
    check_round_trip(&values.roles);
    check_round_trip(&values.reports);
    let (one, other) = (&values.contexts.0, &values.contexts.1);
    check_round_trip(one);
    check_context_join(one, other);
    check_round_trip(&values.rosters.0);
    let (mut there, mut back) = (values.rosters.0.clone(), values.rosters.1.clone());
    there.join(&values.rosters.1);
    back.join(&values.rosters.0);
    assert_eq!((there.fingerprint(), there.member_set()), (back.fingerprint(), back.member_set()));
    assert!(!back.join(&there));
    check_round_trip(&there);
    let Envelope { kind, cluster, sender } = values.envelope;
    let bytes = wire::finish_datagram(values.envelope.begin_datagram());
    assert_eq!(bytes.len(), Envelope::BYTES);
    assert_eq!(Envelope::parse_datagram(&bytes), Ok((Envelope { kind, cluster, sender }, &[][..])));
}

fn check_context_join(one: &CausalContext, other: &CausalContext) {
    let (mut there, mut back) = (one.clone(), other.clone());
    let news = there.join(other);
    back.join(one);
    assert_eq!(there, back);
    assert_eq!(news, there != *one);
    assert!(there.includes(one) && there.includes(other) && !there.clone().join(one));
    check_round_trip(&there);
    let least = there.truncated(1);
    assert!(there.includes(&least));
}
