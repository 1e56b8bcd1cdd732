//! Every type on the wire decodes to the value that was encoded, and stays within its size limits.
//!
//! ```text
//! cargo +nightly fuzz run roundtrip
//! ```
//!
//! The bytes make values of every type (see `wild`), which are encoded. The target `decoders` goes the other way.

#![no_main]

mod encoded;
mod wild;

use arbitrary::Unstructured;
use libfuzzer_sys::fuzz_target;
use unisono::internal::crdt::CausalContext;
use unisono::internal::wire::{self, Envelope};

use encoded::{comes_back, packs};
use wild::Wild;

fuzz_target!(|data: &[u8]| {
    if let Ok(values) = Unstructured::new(data).arbitrary::<Wild>() {
        encoded(&values);
    }
});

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
