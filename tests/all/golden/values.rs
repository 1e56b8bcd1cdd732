//! Rows as they travel, and the content of rows: system tables, and the types of application tables.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::internal::agreement::{Fingerprint, ProposalVote, RoleStepsProposal, VotesByProposer};
use unisono::internal::crdt::{Dot, Entry, Value};
use unisono::internal::engine::Features;
use unisono::internal::membership::Identity;
use unisono::internal::replication::{pack_rows_unbounded, unpack_rows};
use unisono::internal::roles::{Claim, ClaimState, FencingToken, Handover, InstanceId, PartitionPolicy, RoleSpec};
use unisono::internal::signals::{self, Part, SignalKind};
use unisono::internal::store::{Row, RowKey, TableName, encode_owner_row_key, split_owner_key};
use unisono::internal::time::Stamp;
use unisono::internal::values::{self, Compact, Counter, Encoding, Named, ReplicaShareAuthor, Set, TableValue};
use unisono::member::WallTime;
use unisono::{NodeId, ReplicaId, internal::wire};

use super::Sample;

/// The replica ids of two nodes: one with all bytes different, and a small one.
pub(super) const LARRY: ReplicaId = ReplicaId(0x0102_0304_0506_0708);
pub(super) const GARY: ReplicaId = ReplicaId(9);

pub(super) fn node(name: &str) -> NodeId {
    NodeId::new(name).unwrap()
}

pub(super) fn larry() -> Identity {
    let address = "10.0.0.1:4871".parse().unwrap();
    Identity { address, node: node("larry"), replica: LARRY, boot: 1_700_000_000_000, renewal: 0 }
}

pub(super) fn gary() -> Identity {
    let address = "[fd00::2]:4872".parse().unwrap();
    Identity { address, node: node("gary"), replica: GARY, boot: 1_700_000_000_001, renewal: 3 }
}

pub(super) fn samples() -> Vec<Sample> {
    let mut samples = vec![rows(), signals()];
    samples.extend(claims());
    samples.extend(system());
    samples.extend(application());
    samples
}

/// A put, a put that expires and has a rank of its own, and a removal by another author.
pub(super) fn some_rows() -> [Row; 3] {
    let row = |table: &str, replica, seq, stamp| Row {
        table: TableName::new(table).unwrap(),
        key: RowKey::from(b"key"),
        entry: Entry {
            dot: Dot { replica, seq },
            stamp: Stamp(stamp),
            rank_time: Stamp(stamp),
            rank_author: replica,
            expires: None,
            value: Some(Value::from(b"value")),
        },
        replaced_seqs: Vec::new(),
    };
    let mut ranked = row("cars", LARRY, 2, 66);
    (ranked.entry.rank_time, ranked.entry.expires) = (Stamp(70), Some(Stamp(80)));
    let mut removal = row("@lamps", GARY, 7, 60);
    (removal.entry.value, removal.replaced_seqs) = (None, vec![3, 300]);
    [row("cars", LARRY, 1, 65), ranked, removal]
}

fn rows() -> Sample {
    let rows = some_rows();
    let bytes = pack_rows_unbounded(&rows, Vec::new());
    assert_eq!(unpack_rows(&bytes), Ok(rows.to_vec()));
    Sample::new("rows", bytes)
}

fn signals() -> Sample {
    let part = |name: &str, kind, value| Part { name: name.into(), kind, weight: 0.5, value };
    let kinds = [SignalKind::Count, SignalKind::Percent, SignalKind::Amount, SignalKind::PreProcessed];
    let parts: Vec<Part> = kinds.into_iter().map(|kind| part(&kind.to_string(), kind, 2.5)).collect();
    let bytes = signals::encode_load_row(17, &parts);
    assert_eq!((signals::load_bucket_of_row(&bytes), signals::decode_load_row(&bytes)), (17, Some(parts)));
    Sample::new("row.signals", bytes)
}

fn claims() -> Vec<Sample> {
    let states = [
        ("starting", ClaimState::Starting),
        ("running", ClaimState::Running),
        ("yielding", ClaimState::Yielding { to: GARY }),
        ("draining", ClaimState::Draining { to: Some(GARY) }),
        ("stopped", ClaimState::Stopped { to: None }),
        ("failed", ClaimState::Failed { why: "no power".to_owned(), until: WallTime::from_millis(1_700_000_000_002) }),
        ("backoff", ClaimState::Backoff),
    ];
    let started = InstanceId { stamp: Stamp(11), replica: LARRY };
    let token = FencingToken { stamp: Stamp(12), replica: LARRY };
    let claim = |state| Claim { started, token, state, pinned: true, handed: Some(b"handed".to_vec().into()) };
    let sample = |(name, state): (&str, ClaimState)| Sample::value(format!("row.claim.{name}"), &claim(state));
    states.into_iter().map(sample).collect()
}

/// The other system rows. The engine does not export the type of `row.role`: `traffic` checks it on real rows.
fn system() -> Vec<Sample> {
    let spec = RoleSpec::new("gate-1").kind("gate").arguments("north").count(2).revision(3);
    let spec = spec.only_on("zone", "a").apart_from("gate-2").spread_over("rack");
    let spec = spec.partition(PartitionPolicy::Quorum(2)).handover(Handover::MakeBeforeBreak);
    let spec = spec.stop_grace(Duration::from_secs(5));
    let key = encode_owner_row_key(LARRY, b"gate-1");
    assert_eq!(split_owner_key(&key), Some((LARRY, &b"gate-1"[..])));
    vec![
        Sample::new("key.owner", key),
        Sample::value("row.role", &(Some(spec), Stamp(13), true)),
        Sample::value("row.role.default", &(Some(RoleSpec::new("gate-1")), Stamp(13), true)),
        Sample::value("row.role.removed", &(None::<RoleSpec>, Stamp(14), false)),
        Sample::value("row.token", &Stamp(15)),
        Sample::value("row.fingerprint", &Fingerprint(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10)),
        // Release 0.2.0 refuses a member that lacks one of these bits, or silently falls back to older rules beside it.
        Sample::value("row.features.baseline", &Features::BASELINE),
        Sample::value("row.features", &Features::OURS),
        Sample::value(
            "row.proposal",
            &RoleStepsProposal { number: 3, view: Fingerprint(16), steps: vec![("gate-1".to_owned(), 17)] },
        ),
        Sample::value("row.votes", &VotesByProposer::from([(GARY, ProposalVote { number: 3, refused: vec![0, 4] })])),
    ]
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Car {
    space: u32,
    colour: Option<String>,
}

/// Values in tables of the application. Each replica that writes to a counter or a set has rows of its own.
fn application() -> Vec<Sample> {
    let car = Car { space: 417, colour: Some("red".to_owned()) };
    let compact = Compact::bytes(&car, true).unwrap().to_vec();
    let named = Named::bytes(&car, true).unwrap().to_vec();
    assert_eq!(Compact::value::<Car>(&compact).as_ref(), Ok(&car));
    assert_eq!(Named::value::<Car>(&named).as_ref(), Ok(&car));
    // In front of the number: the version of the share, whether it is gone, and the shares that it replaces.
    let replaced = BTreeMap::from([(GARY, (Stamp(5), Stamp(6)))]);
    let counted = wire::encode(&(Stamp(7), false, replaced, -5_i64));
    let (counter, count) = share::<Counter>("counter", b"", &counted);
    assert_eq!(count, -5);
    let (set, elements) = share::<Set<String>>("set", &wire::encode("blue"), b"");
    assert_eq!(elements, BTreeSet::from(["blue".to_owned()]));
    let rows = [Sample::new("row.compact", compact), Sample::new("row.named", named)];
    rows.into_iter().chain(counter).chain(set).collect()
}

/// The key and the value of a share, and the value of its table.
fn share<T: TableValue>(name: &str, part: &[u8], payload: &[u8]) -> ([Sample; 2], T::Value) {
    let author = ReplicaShareAuthor::new(LARRY, &node("larry"));
    let key = values::replica_share_row_key(&wire::encode("B-AB 123"), part, LARRY).unwrap();
    let row = values::replica_share_row_value(author, payload);
    let group = values::ReplicaShareRows::from_iter([(RowKey::from(&key[..]), Value::from(&row[..]))]);
    let value = values::merge_replica_shares::<T>(&group).unwrap().unwrap();
    ([Sample::new(format!("key.{name}"), key), Sample::new(format!("row.{name}"), row)], value)
}
