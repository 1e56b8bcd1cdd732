//! Messages between engines, and the bytes around them.
//!
//! The types of the messages are private to the engine. Here, a message is a tuple: the number of its variant, then its
//! fields, in the order of `src/engine/protocol/message.rs`. The engine has to decode the bytes and encode them again.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::BytesMut;
use serde::Serialize;
use unisono::internal::crdt::{CausalContext, DepartureProof, Dot, NodeNamePrecedence, Roster, SupersededReplica};
use unisono::internal::discovery::recode_beacon;
use unisono::internal::driver::split_frames;
use unisono::internal::engine::{WireMessageKind, decode_and_reencode};
use unisono::internal::membership::{MemberRecord, SwimState};
use unisono::internal::roles::Balance;
use unisono::internal::store::{BucketHashes, Digest, StabilityReport, TableName};
use unisono::internal::time::{Instant, Stamp};
use unisono::internal::wire::{self, Envelope, Versions, WirePreamble};

use super::values::{GARY, LARRY, gary, larry, node};
use super::{MISMATCH_ADVICE, Sample};

/// The kinds of datagrams and frames.
pub(super) const SWIM: u8 = 1;
pub(super) const ROWS: u8 = 2;
pub(super) const MESSAGE: u8 = 3;
pub(super) const APP_MESSAGES: u8 = 4;
pub(super) const REPORTS: u8 = 5;

const SENT: Instant = Instant::from_nanos(1_000_000_000);
const VERSIONS: Versions = Versions { low: 1, high: 2 };

pub(super) fn samples() -> Vec<Sample> {
    let mut samples = datagram_messages();
    samples.push(digest());
    samples.extend(stream_messages());
    samples.extend(refusals());
    samples.push(member_info());
    samples.extend(datagrams());
    samples.extend(frames());
    samples.extend(probes());
    samples
}

fn recoded_sample(what: WireMessageKind, name: &str, message: &impl Serialize) -> Sample {
    let bytes = wire::encode(message);
    let again = decode_and_reencode(what, &bytes);
    assert_eq!(
        again,
        Ok((bytes.clone(), true)),
        "{name}: the engine has another type; change the sample.\n{MISMATCH_ADVICE}"
    );
    Sample::new(name, bytes)
}

fn records() -> Vec<MemberRecord> {
    let record = |identity, incarnation, state| MemberRecord { identity, incarnation, state };
    vec![
        record(larry(), 0, SwimState::Alive),
        record(gary(), 4, SwimState::Suspect),
        record(gary(), 5, SwimState::Down),
    ]
}

/// larry, admitted; and gary, who took over the name of an earlier run and was evicted.
fn roster() -> Roster {
    let mut roster = Roster::new();
    let first = NodeNamePrecedence::for_first_holder(LARRY, Stamp(21));
    roster.admit(LARRY, node("larry"), first);
    roster.admit(
        GARY,
        node("gary"),
        first.for_successor(SupersededReplica { run: LARRY, proof: DepartureProof::Silent }, Stamp(22)),
    );
    roster.evict(GARY);
    roster
}

fn context() -> CausalContext {
    let mut context = CausalContext::new();
    for (replica, first, last) in [(LARRY, 1, 300), (LARRY, 305, 306), (GARY, 2, 2)] {
        context.add_range(replica, first, last);
    }
    context
}

/// The messages in datagrams, except for the digest.
fn datagram_messages() -> Vec<Sample> {
    fn message(name: &str, fields: &impl Serialize) -> Sample {
        recoded_sample(WireMessageKind::DatagramMessage, &format!("message.{name}"), fields)
    }
    let absent = Some((71_u64, 72_u64));
    let age = std::time::Duration::from_secs;
    vec![
        message("offer", &(1_u32, vec![Dot { replica: LARRY, seq: 300 }])),
        message("roster", &(2_u32, roster())),
        message("news", &(3_u32, records())),
        message("refused", &(4_u32, LARRY)),
        message("look", &(5_u32, LARRY)),
        message("reach", &(6_u32, LARRY)),
        message("reaches", &(7_u32, LARRY)),
        message("leave", &8_u32),
        message("name_conflict", &(9_u32, LARRY, gary())),
        message("knock", &(10_u32, LARRY, GARY, SENT)),
        message("here", &(11_u32, larry(), GARY, SENT, true)),
        message("ping", &(12_u32, 77_u64)),
        message("pong", &(13_u32, 77_u64)),
        message("admitted", &(14_u32, roster(), records().remove(0))),
        message("witness_query", &(16_u32, (LARRY, GARY, 7_u64), 300_u64, vec![("gate", Stamp(43), LARRY)], absent)),
        message("witness_answer", &(17_u32, (LARRY, GARY, 7_u64), vec![0_u8], 400_u64, absent)),
        message("ages_query", &22_u32),
        message("ages", &(23_u32, vec![(LARRY, age(81))], vec![(GARY, age(82))], Some(age(83)), Some(age(84)))),
        message(
            "writes_query",
            &(
                24_u32,
                (LARRY, GARY, 7_u64),
                0_u64,
                vec![("gate", Stamp(43), LARRY)],
                None::<u8>,
                vec![(300_u64, 302_u64)],
                vec![(0_u8, "reply")],
            ),
        ),
    ]
}

fn digest() -> Sample {
    let digest = Digest { context: 31, root: 32, owners: 33, departed: 34 };
    let report = StabilityReport {
        replica: LARRY,
        version: 41,
        seq: 42,
        clock: Stamp(43),
        covered: Stamp(44),
        roster: 45,
        departed: 46,
    };
    let tables = vec![(TableName::new("cars").unwrap(), 51_u64)];
    let answers = Some((GARY, SENT));
    let (wall_ms, known, roster, members, base) = (1_700_000_000_000_u64, 61_u64, 62_u64, 63_u64, Some(64_u64));
    let fields = (SENT, answers, wall_ms, digest, known, roster, members, base, vec![report], tables, true, VERSIONS);
    recoded_sample(WireMessageKind::DatagramMessage, "message.digest", &(0_u32, fields))
}

/// The messages in frames. The third is in [`refusals`].
fn stream_messages() -> Vec<Sample> {
    fn control(name: &str, fields: &impl Serialize) -> Sample {
        recoded_sample(WireMessageKind::StreamMessage, &format!("control.{name}"), fields)
    }
    let purposes = ["watch", "join", "repair", "push", "messaging", "knock"];
    let hello = |(purpose, name): (u32, &str)| {
        let fields = (VERSIONS, "parking", larry(), purpose, 71_u64, 72_u64);
        control(&format!("hello.{name}"), &(0_u32, fields))
    };
    let mut samples: Vec<Sample> = (0..).zip(purposes).map(hello).collect();
    let (have_context, have_buckets) = ((0_u32, context()), (1_u32, BucketHashes::default()));
    let audit = (2_u32, BucketHashes::default());
    // The hash of a key, the rank below which its puts were replaced, and the seconds that are left.
    let note = (78_u64, (Stamp(79), GARY, true), 80_u32);
    samples.extend([
        control("welcome", &(1_u32, gary(), Some(roster()), Some(records()), VERSIONS)),
        control("pull", &(3_u32, Some(roster()), Some(records()), 73_u64, have_context, vec![GARY])),
        control("pull.buckets", &(3_u32, None::<Roster>, None::<Vec<MemberRecord>>, 73_u64, have_buckets, vec![GARY])),
        control("pull.audit", &(3_u32, None::<Roster>, None::<Vec<MemberRecord>>, 73_u64, audit, vec![GARY])),
        control("roster", &(4_u32, roster())),
        control("end", &(5_u32, context(), Stamp(74))),
        control("retained_tombstones", &(6_u32, 75_u64, Stamp(76), Duration::from_secs(77), vec![note])),
    ]);
    samples
}

fn refusals() -> Vec<Sample> {
    fn refusal(name: &str, reason: impl Serialize) -> Sample {
        recoded_sample(WireMessageKind::StreamMessage, &format!("control.refuse.{name}"), &(2_u32, reason))
    }
    vec![
        refusal("not_formed", 0_u32),
        refusal("busy", 1_u32),
        refusal("cluster", (2_u32, "parking")),
        refusal("protocol", (3_u32, VERSIONS, larry().address)),
        refusal("name_taken", (4_u32, gary())),
        refusal("full", 5_u32),
    ]
}

/// The row in which a member declares itself.
fn member_info() -> Sample {
    let labels = BTreeMap::from([("zone", "a")]);
    // Whether it allows a rebalance, and is unready, leaving, late and stalled.
    let flags = (true, false, true, false, true);
    let fields = (node("larry"), vec!["gate", "lamp"], labels, Balance::Sticky, flags);
    recoded_sample(WireMessageKind::MemberInfo, "row.member", &fields)
}

/// The envelopes of datagrams.
fn datagrams() -> Vec<Sample> {
    let cluster = wire::cluster_name_hash("parking");
    let envelope = Envelope { kind: MESSAGE, cluster, sender: LARRY };
    let datagram = wire::finish_datagram([&envelope.begin_datagram()[..], b"body"].concat());
    assert_eq!(Envelope::parse_datagram(&datagram), Ok((envelope, &b"body"[..])));

    let mut padded = Vec::new();
    wire::append_padded_body(&mut padded, b"body", false);
    assert_eq!(wire::parse_padded_body(&padded), Ok(&b"body"[..]));

    let versions = wire::finish_datagram(wire::begin_datagram(wire::DATAGRAM_KIND_VERSIONS));
    let front =
        WirePreamble { versions: Versions::OURS, version: Versions::OURS.low, kind: wire::DATAGRAM_KIND_VERSIONS };
    assert_eq!(wire::verify_datagram(&versions), Ok((front, &[][..])));

    let beacon =
        wire::encode_append(wire::begin_datagram(wire::DATAGRAM_KIND_BEACON), &(cluster, larry().address, LARRY, true));
    let beacon = wire::finish_datagram_in_version(Versions::OURS.low, Versions::OURS, beacon);
    assert_eq!(recode_beacon(&beacon), Some(beacon.clone()));
    vec![
        Sample::new("datagram", datagram),
        Sample::new("datagram.padded", padded),
        Sample::new("datagram.versions", versions),
        Sample::new("datagram.beacon", beacon),
    ]
}

/// The front of a frame, and the bytes of a stream that carries it.
fn frames() -> [Sample; 2] {
    let frame = wire::finish_frame([&wire::begin_frame(ROWS)[..], b"body"].concat());
    assert_eq!(wire::parse_frame(&frame), Ok((ROWS, &b"body"[..])));
    let length = u32::try_from(frame.len()).unwrap();
    let stream = [&length.to_be_bytes()[..], &frame[..]].concat();
    assert_eq!(split_frames(&mut BytesMut::from(&stream[..])), (vec![frame.clone()], false));
    [Sample::new("frame", frame), Sample::new("stream", stream)]
}

/// The messages of the doctor, in the order of `src/engine/protocol/probe.rs`.
fn probes() -> Vec<Sample> {
    fn probe(name: &str, fields: &impl Serialize) -> Sample {
        recoded_sample(WireMessageKind::DoctorMessage, &format!("doctor.{name}"), fields)
    }
    let (sender, other) = ((77_u64, SENT, node("larry"), larry().address), gary().address);
    let trip = (6_u32, 77_u64, LARRY, GARY, LARRY);
    vec![
        probe("knock", &(0_u32, 77_u64)),
        probe("here", &(1_u32, 77_u64)),
        probe("question", &(2_u32, &sender, true)),
        probe("report", &(3_u32, &sender, 5_000_u64, other, 1_344_u16, true, 4_u32, Some(other))),
        probe("callback", &(4_u32, 77_u64)),
        probe("cluster", &(5_u32, "parking")),
        probe("trip.start", &(trip, 0_u32)),
        probe("trip.out", &(trip, 1_u32, SENT)),
        probe("trip.back", &(trip, 2_u32, SENT)),
        probe("trip.took", &(trip, 3_u32, std::time::Duration::from_millis(1_500))),
        Sample::value("doctor.cluster_in_beacon", &wire::DIAGNOSTIC_BEACON_CLUSTER_HASH),
    ]
}
