//! Whatever simulated nodes send is of a pinned kind, and encodes to the same bytes again.
//!
//! A message or a type of system rows that has no sample yet fails here, if any node of the trials sends it.

use std::collections::BTreeSet;
use std::fmt::Debug;

use serde::{Serialize, de::DeserializeOwned};
use unisono::RoleSpec;
use unisono::internal::agreement::{Fingerprint, RoleStepsProposal, VotesByProposer};
use unisono::internal::engine::{Features, Input, WireMessageKind, decode_and_reencode};
use unisono::internal::replication::{pack_rows_unbounded, unpack_rows};
use unisono::internal::roles::Claim;
use unisono::internal::signals;
use unisono::internal::store::{Row, split_owner_key};
use unisono::internal::testkit::{Trace, TraceStep, Trial};
use unisono::internal::time::Stamp;
use unisono::internal::wire::{self, Envelope};

use super::engine_messages::{self, APP_MESSAGES, MESSAGE, REPORTS, ROWS, SWIM};
use crate::workloads::sample;

/// The numbers of the messages that have a sample.
struct PinnedKinds {
    messages: BTreeSet<u8>,
    controls: BTreeSet<u8>,
}

#[test]
fn simulated_nodes_send_only_what_is_pinned() {
    let samples = engine_messages::samples();
    let numbers = |kind: &str| {
        let of_kind = samples.iter().filter(|sample| sample.name.starts_with(kind));
        of_kind.map(|sample| sample.bytes[0]).collect()
    };
    let pinned = PinnedKinds { messages: numbers("message."), controls: numbers("control.") };
    for seed in sample(0..4) {
        let (_, trace) = Trial::new(seed).record();
        assert!(pinned.check(trace) > 100, "seed {seed}: nearly nothing was sent");
    }
}

impl PinnedKinds {
    /// Checks all datagrams and frames that arrived. Returns how many of them were undamaged.
    fn check(&self, trace: Trace) -> usize {
        let inputs = trace.records.into_iter().filter_map(|record| match record.step {
            TraceStep::Input(input) => Some(input),
            _ => None,
        });
        let is_whole = |input: Input| match input {
            Input::Datagram { bytes, .. } => self.datagram(&bytes),
            Input::Frame { bytes, .. } => self.frame(&bytes),
            _ => false,
        };
        inputs.map(is_whole).filter(|is_whole| *is_whole).count()
    }

    /// Returns whether the datagram is whole: some trials flip bits.
    fn datagram(&self, bytes: &[u8]) -> bool {
        let Ok((front, rest)) = wire::verify_datagram(bytes) else { return false };
        if [wire::DATAGRAM_KIND_BEACON, wire::DATAGRAM_KIND_VERSIONS].contains(&front.kind) {
            return true;
        }
        let (_, body) = Envelope::parse_after_preamble(front.kind, rest).unwrap();
        match front.kind {
            SWIM => assert!(wire::parse_padded_body(body).is_ok()),
            ROWS | REPORTS => rows(body),
            MESSAGE => message(WireMessageKind::DatagramMessage, &self.messages, body),
            kind => panic!("datagrams of kind {kind} are not pinned"),
        }
        true
    }

    fn frame(&self, bytes: &[u8]) -> bool {
        // Only the first frame of each side begins as a datagram does.
        let first = wire::verify_first_frame(bytes).map(|(front, body)| (front.kind, body));
        let Ok((kind, body)) = first.or_else(|_| wire::parse_frame(bytes)) else { return false };
        match kind {
            ROWS => rows(body),
            MESSAGE => message(WireMessageKind::StreamMessage, &self.controls, body),
            APP_MESSAGES | wire::DATAGRAM_KIND_VERSIONS => {}
            kind => panic!("frames of kind {kind} are not pinned"),
        }
        true
    }
}

fn message(what: WireMessageKind, pinned: &BTreeSet<u8>, body: &[u8]) {
    assert!(pinned.contains(&body[0]), "add a sample to `engine_messages` for variant {} of {what:?}", body[0]);
    assert_eq!(decode_and_reencode(what, body), Ok((body.to_vec(), true)));
}

fn rows(body: &[u8]) {
    let rows = unpack_rows(body).unwrap();
    assert_eq!(pack_rows_unbounded(&rows, Vec::new()), body);
    rows.iter().for_each(row);
}

/// The value of a role: its specification, when it was written, and whether a configuration names it.
type RoleRow = (Option<RoleSpec>, Stamp, bool);

/// Checks the rows that only engines write.
fn row(row: &Row) {
    let Some(value) = row.entry.value.as_deref() else { return };
    let name = split_owner_key(&row.key).map(|(_, name)| name);
    match row.table.as_str() {
        "@members" if name == Some(b"features") => assert_reencodes::<Features>(value),
        "@agree" if name == Some(b"proposal") => assert_reencodes::<RoleStepsProposal>(value),
        "@agree" if name == Some(b"votes") => assert_reencodes::<VotesByProposer>(value),
        "@members" if name == Some(b"roles") => assert!(value.len().is_multiple_of(4)),
        "_absent" => assert!(matches!(value, [] | [1])),
        "_ended" => assert!(value.is_empty()),
        "@members" => assert_eq!(decode_and_reencode(WireMessageKind::MemberInfo, value), Ok((value.to_vec(), true))),
        "@claims" => assert_reencodes::<Claim>(value),
        "@agree" => assert_reencodes::<Fingerprint>(value),
        "@signals" => assert!(signals::decode_load_row(value).is_some()),
        "_tokens" => assert_reencodes::<Stamp>(value),
        "_roles" => {
            assert_reencodes::<RoleRow>(value);
            role_key(row, value);
        }
        _ => {}
    }
}

/// The key of a role has its name, its revision, and whether it was changed at run time.
fn role_key(row: &Row, value: &[u8]) {
    if let Ok((Some(spec), ..)) = wire::decode::<RoleRow>(value) {
        let front = [spec.name.as_bytes(), &spec.revision.to_be_bytes()].concat();
        assert!(matches!(row.key.strip_prefix(&front[..]), Some([0 | 1])), "{row:?}");
    }
}

fn assert_reencodes<T: Serialize + DeserializeOwned + Debug>(bytes: &[u8]) {
    let value = wire::decode::<T>(bytes).unwrap();
    assert_eq!(wire::encode(&value), bytes, "{value:?}");
}
