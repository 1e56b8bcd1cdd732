//! A datagram makes this node send no more bytes than it has to addresses that are not validated, whatever it says, and
//! whichever source it claims.
//!
//! ```text
//!   forged source 10.9.9.9 ── datagram that names 10.8.8.8 ──▶ larry ──▶ gary, a live member: not counted
//!                                                                ├──▶ 10.9.9.9: answers and pings ─┐ together at most
//!                                                                └──▶ 10.8.8.8: pings ─────────────┘ as long as it
//! ```
//!
//! `cargo test --all-features --lib amplification -- --nocapture --test-threads 1` prints the measured bytes.

#![allow(clippy::print_stdout, reason = "the figures are for the reader")]

use crate::engine::protocol::witness::{QueryId, WitnessAnswer, WitnessQuery};
use std::collections::BTreeSet;
use std::net::SocketAddr;

use foca::{Header, Message};
use serde::Serialize;

use super::*;
use crate::crdt::{NodeNamePrecedence, Roster};
use crate::engine::protocol::message::{DatagramMessage, DigestMessage};
use crate::engine::protocol::probe::{DoctorMessage, DoctorProbeRequest, RttMeasurementEndpoints, RttMeasurementStep};
use crate::replication;
use crate::wire::{Envelope, Versions};

const MESSAGE_SOURCE_CODE: &str = include_str!("../protocol/message.rs");

fn forged_source() -> SocketAddr {
    ([10, 9, 9, 9], 9).into()
}

/// A process that does not exist, at this address.
fn phantom_at(address: SocketAddr) -> Identity {
    Identity { address, ..identity("harry", OUTSIDER, 9) }
}

/// Harry, at an address that only the datagrams name.
fn phantom_named_in_datagram() -> Identity {
    phantom_at(([10, 8, 8, 8], 9).into())
}

pub(super) fn datagram(kind: u8, sender: ReplicaId, body: &[u8]) -> Bytes {
    let envelope = Envelope { kind, cluster: wire::cluster_name_hash("parking"), sender };
    wire::finish_datagram([&envelope.begin_datagram()[..], body].concat())
}

/// The lengths of the datagrams that this one causes within ten seconds, to all addresses but gary's.
fn triggered_datagram_lengths(bytes: &Bytes) -> Vec<usize> {
    let mut engine = engine(true);
    engine.members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
    engine.handle(NOW, Input::StoreChanged);
    while engine.poll_output().is_some() {}
    engine.handle(NOW, Input::Datagram { from: forged_source(), bytes: bytes.clone() });
    let (mut now, mut caused) = (NOW, Vec::new());
    loop {
        while let Some(output) = engine.poll_output() {
            match output {
                Output::Connect { to, .. } => assert_eq!(to, gary().address),
                Output::Datagram { to, bytes } if to != gary().address => {
                    assert!(to == forged_source() || is_ping(&bytes), "{to} gets {bytes:?}");
                    caused.push(bytes.len());
                }
                _ => {}
            }
        }
        let due = engine.poll_timeout().unwrap().max(now.instant + HOUSEKEEPING_INTERVAL / 1_000);
        if due >= NOW.instant + 10 * HOUSEKEEPING_INTERVAL {
            return caused;
        }
        now.instant = due;
        engine.handle(now, Input::Deadline);
    }
}

fn is_ping(bytes: &Bytes) -> bool {
    let (envelope, body) = Envelope::parse_datagram(bytes).unwrap();
    envelope.kind == kind::MESSAGE && matches!(wire::decode(body), Ok(DatagramMessage::Ping(_)))
}

/// Prints one line of the figures.
fn print_figures(what: &str, sent: usize, caused: usize) {
    println!("{what:<48} {sent:>5} B cause {caused:>5} B  ×{:.2}", caused as f64 / sent as f64);
}

/// The name of a variant, without its fields.
fn variant_name(variant: &impl std::fmt::Debug) -> String {
    format!("{variant:?}").chars().take_while(|c| c.is_alphanumeric()).collect()
}

/// Sends a body in the name of an unknown replica and of gary. Returns how many datagrams were caused.
fn assert_no_amplification(what: &str, kind: u8, body: &[u8]) -> usize {
    let (mut count, mut most) = (0, 0);
    for sender in [OUTSIDER, PEER] {
        let bytes = datagram(kind, sender, body);
        let caused = triggered_datagram_lengths(&bytes);
        assert!(caused.iter().sum::<usize>() <= bytes.len(), "{what} of {} bytes causes {caused:?}", bytes.len());
        count += caused.len();
        most = most.max(caused.iter().sum());
    }
    if most > 0 || !body.is_empty() {
        print_figures(what, Envelope::BYTES + body.len(), most);
    }
    count
}

/// One control message of each variant.
fn sample_messages() -> Vec<DatagramMessage> {
    let mut roster = Roster::new();
    roster.admit(
        OUTSIDER,
        phantom_named_in_datagram().node,
        NodeNamePrecedence::for_first_holder(OUTSIDER, Stamp::from_millis(5)),
    );
    let (who, sent) = (Box::new(phantom_named_in_datagram()), NOW.instant);
    let digest = DigestMessage { wants_table_digests: true, ..digest_message() };
    vec![
        DatagramMessage::Digest(Box::new(digest)),
        DatagramMessage::RowOffer(vec![Dot { replica: PEER, seq: 9 }]),
        DatagramMessage::RosterDelta(roster.clone()),
        DatagramMessage::MemberNews(vec![alive_record(phantom_named_in_datagram())]),
        DatagramMessage::ConnectionRefused(PEER),
        DatagramMessage::CheckMember(PEER),
        DatagramMessage::RelayQuery(PEER),
        DatagramMessage::RelayOffer(PEER),
        DatagramMessage::Leave,
        DatagramMessage::NameConflict { to: OWN, from: who.clone() },
        DatagramMessage::LivenessProbe { target: OWN, requester: OUTSIDER, sent },
        DatagramMessage::LivenessAck { target: who, requester: OWN, sent, stays: true },
        DatagramMessage::Ping(u64::MAX),
        DatagramMessage::Pong(u64::MAX),
        DatagramMessage::JoinerAdmitted(roster.clone(), Box::new(alive_record(phantom_named_in_datagram()))),
        DatagramMessage::JoinersAdmitted(roster.clone(), vec![alive_record(phantom_named_in_datagram())]),
        DatagramMessage::WitnessQuery(Box::new(WitnessQuery {
            id: QueryId { asker: OUTSIDER, witness: OWN, number: 1 },
            writes: 0,
            terms: Vec::new(),
            absent: None,
        })),
        DatagramMessage::WitnessAnswer(Box::new(WitnessAnswer {
            id: QueryId { asker: OWN, witness: PEER, number: 1 },
            superseded: Vec::new(),
            writes: 0,
            absent: None,
        })),
        DatagramMessage::JoinersValidated(roster, vec![alive_record(phantom_named_in_datagram())], 7),
        DatagramMessage::TokenQuery { nonce: 7 },
        DatagramMessage::TokenAnswer { nonce: 7, token: 7 },
        DatagramMessage::GuardedReplies(
            Box::new(WitnessQuery {
                id: QueryId { asker: PEER, witness: OWN, number: 1 },
                writes: 0,
                terms: Vec::new(),
                absent: None,
            }),
            Vec::new(),
        ),
        DatagramMessage::InheritedTimersQuery,
        DatagramMessage::InheritedTimers(Box::default()),
        DatagramMessage::WritesQuery(
            Box::new(WitnessQuery {
                id: QueryId { asker: PEER, witness: OWN, number: 1 },
                writes: 0,
                terms: Vec::new(),
                absent: None,
            }),
            vec![(1, 1)],
            Vec::new(),
        ),
    ]
}

/// The names in the block of `message.rs` that begins with this line.
fn item_names_in_block(block: &str) -> Vec<&'static str> {
    let (_, rest) = MESSAGE_SOURCE_CODE.split_once(block).unwrap();
    let (lines, _) = rest.split_once("\n}").unwrap();
    let items = lines.lines().filter_map(|line| line.strip_prefix("    "));
    let items = items.map(|item| item.strip_prefix("pub(crate) const ").unwrap_or(item));
    let names = items.filter(|item| item.starts_with(|first: char| first.is_ascii_uppercase()));
    names.map(|name| name.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap()).collect()
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_control_message_is_amplified() {
    let mut covered = Vec::new();
    for message in sample_messages() {
        let name = variant_name(&message);
        covered.push(name.clone());
        let count = assert_no_amplification(&name, kind::MESSAGE, &wire::encode(&message));
        let is_answered = matches!(
            message,
            DatagramMessage::Ping(_)
                | DatagramMessage::MemberNews(_)
                | DatagramMessage::JoinerAdmitted(..)
                | DatagramMessage::JoinersAdmitted(..)
                | DatagramMessage::JoinersValidated(..)
        );
        assert_eq!(count > 0, is_answered, "{name}");
    }
    assert_eq!(
        covered,
        item_names_in_block("enum DatagramMessage {\n"),
        "add a sample of each new message to `messages`"
    );
}

/// Whether updates about members follow a message of SWIM. A new variant does not compile before it is listed here and
/// in the test below.
fn carries_updates(message: &Message<Identity>) -> bool {
    match message {
        Message::Announce | Message::Broadcast | Message::TurnUndead => false,
        Message::Ping(_) | Message::Ack(_) | Message::Gossip | Message::Feed => true,
        Message::PingReq { .. } | Message::IndirectPing { .. } => true,
        Message::IndirectAck { .. } | Message::ForwardedAck { .. } => true,
    }
}

/// A datagram of SWIM without padding, as an attacker sends it.
pub(super) fn swim_body(source: &Identity, message: &Message<Identity>, updates: &[MemberRecord]) -> Vec<u8> {
    let header = Header { src: source.clone(), src_incarnation: 0, dst: larry(), message: message.clone() };
    let mut bytes = wire::encode(&header);
    if carries_updates(message) {
        bytes.extend_from_slice(&u16::try_from(updates.len()).unwrap().to_be_bytes());
        updates.iter().for_each(|update| bytes.extend_from_slice(&wire::encode(update)));
    }
    let mut body = Vec::new();
    wire::append_padded_body(&mut body, &bytes, false);
    body
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_message_of_swim_is_amplified() {
    let (other, probe_number) = (phantom_named_in_datagram(), 7);
    let messages = [
        Message::Ping(probe_number),
        Message::Ack(probe_number),
        Message::PingReq { target: other.clone(), probe_number },
        Message::IndirectPing { origin: other.clone(), probe_number },
        Message::IndirectAck { target: other.clone(), probe_number },
        Message::ForwardedAck { origin: other.clone(), probe_number },
        Message::Announce,
        Message::Feed,
        Message::Gossip,
        Message::Broadcast,
        Message::TurnUndead,
    ];
    let numbers: BTreeSet<u8> = messages.iter().map(|message| wire::encode(message)[0]).collect();
    assert_eq!(numbers.len(), messages.len());
    for message in &messages {
        for source in [phantom_at(forged_source()), other.clone(), gary()] {
            let body = swim_body(&source, message, &[alive_record(other.clone())]);
            let count = assert_no_amplification(
                &format!("SWIM {} of {}", variant_name(message), source.address),
                kind::SWIM,
                &body,
            );
            assert!(count > 0 || source == gary(), "{message:?} of {source}: a new process is asked for an answer");
        }
    }
}

/// The source is a live member, so the list counts.
#[test]
fn a_list_of_addresses_is_not_amplified() {
    let records: Vec<_> = (0..38).map(|last| alive_record(phantom_at(([10, 8, 8, last], 9).into()))).collect();
    let body = swim_body(&gary(), &Message::Feed, &records);
    let asked = assert_no_amplification("a list", kind::SWIM, &body);
    assert!((2..=2 * records.len()).contains(&asked), "{asked} pings");
    let news = wire::encode(&DatagramMessage::MemberNews(records));
    assert!(assert_no_amplification("a list in news", kind::MESSAGE, &news) > 0);
}

/// The record of a Down member is kept for an hour. Another host may have its address long before that.
#[test]
fn the_address_of_a_down_member_is_proved_for_30_seconds() {
    for (millis, is_answered) in [(29_000, true), (31_000, false)] {
        let mut engine = engine(true);
        engine.members.swim.apply_records(NOW.instant, vec![alive_record(gary())]);
        engine.members.swim.declare_down(NOW.instant, PEER).unwrap();
        engine.handle(NOW, Input::StoreChanged);
        engine.cx.take_outputs();
        let digest = DatagramMessage::Digest(Box::new(DigestMessage { wants_table_digests: true, ..digest_message() }));
        let bytes = datagram(kind::MESSAGE, PEER, &wire::encode(&digest));
        engine.handle(now_plus_millis(millis), Input::Datagram { from: gary().address, bytes: bytes.clone() });
        let length = |output: &Output| if let Output::Datagram { bytes, .. } = output { bytes.len() } else { 0 };
        let caused: usize = engine.cx.take_outputs().iter().map(length).sum();
        print_figures(&format!("Digest of a member that is Down for {millis} ms"), bytes.len(), caused);
        assert_eq!(caused > bytes.len(), is_answered, "after {millis} ms");
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_other_datagram_is_amplified() {
    assert_eq!(
        item_names_in_block("mod kind {\n"),
        ["SWIM", "ROWS", "MESSAGE", "APP_MESSAGES", "REPORTS", "DOCTOR"],
        "cover each new kind here"
    );
    for kind in [kind::ROWS, kind::REPORTS, kind::APP_MESSAGES] {
        for author in [PEER, OUTSIDER] {
            let body = replication::pack_rows_unbounded([&row("cars", author, b"key")], Vec::new());
            assert_eq!(assert_no_amplification(&format!("a row in kind {kind}"), kind, &body), 0);
        }
    }
    for kind in 0..=u8::MAX {
        assert_no_amplification("an empty datagram", kind, &[]);
    }
    // Of another cluster, and of a version that this node does not speak.
    let envelope = Envelope { kind: kind::MESSAGE, cluster: 1, sender: OUTSIDER };
    let foreign =
        wire::finish_datagram(wire::encode_append(envelope.begin_datagram(), &DatagramMessage::Ping(u64::MAX)));
    assert_eq!(triggered_datagram_lengths(&foreign), [foreign.len()]);
    print_figures("Ping of another cluster", foreign.len(), foreign.len());
    let later = Versions { low: 1, high: 9 };
    for (kind, length, most) in [
        (kind::MESSAGE, 0, 1),
        (wire::DATAGRAM_KIND_VERSIONS, 0, 0),
        (wire::DATAGRAM_KIND_BEACON, 0, 3),
        (wire::DATAGRAM_KIND_BEACON, 28, 1),
    ] {
        let bytes = wire::finish_datagram_in_version(9, later, [wire::begin_datagram(kind), vec![0; length]].concat());
        let caused = triggered_datagram_lengths(&bytes).iter().sum::<usize>();
        print_figures(&format!("kind {kind} in another version"), bytes.len(), caused);
        assert!(caused <= most * bytes.len(), "{kind}: {caused} bytes for {}", bytes.len());
    }
}

fn datagram_length(value: &impl Serialize) -> usize {
    datagram(kind::MESSAGE, OWN, &wire::encode(value)).len()
}

/// A beacon can be forged, and is at least 27 bytes long.
#[test]
fn a_beacon_causes_one_ping() {
    let mut engine = engine(true);
    engine.handle(NOW, Input::Beacon { address: forged_source(), replica: OUTSIDER });
    let sent = std::iter::from_fn(|| engine.poll_output()).filter_map(|output| match output {
        Output::Datagram { to, bytes } => Some((to, bytes.len())),
        _ => None,
    });
    let sent: Vec<_> = sent.collect();
    assert_eq!(sent, [(forged_source(), datagram_length(&DatagramMessage::Ping(u64::MAX)))]);
    assert!(sent[0].1 < 2 * 27);
    print_figures("the shortest beacon", 27, sent[0].1);
}

/// The body of a probe whose datagram has at least this length.
fn padded_probe(probe: &DoctorMessage, length: usize) -> Vec<u8> {
    let mut body = Vec::new();
    wire::append_padded_body(&mut body, &wire::encode(probe), false);
    body.resize(body.len().max(length.saturating_sub(Envelope::BYTES)), 0);
    body
}

fn probe_question() -> DoctorMessage {
    let (node, address, sent) = (gary().node, phantom_named_in_datagram().address, Instant::from_nanos(u64::MAX));
    DoctorMessage::Question(DoctorProbeRequest { number: u64::MAX, sent, node, address, call_back: true })
}

#[test]
fn no_probe_of_a_doctor_is_amplified() {
    let trip = RttMeasurementEndpoints { number: 1, asker: OUTSIDER, from: OWN, to: OUTSIDER };
    for (probe, length, answers) in [
        (DoctorMessage::Ping(1), 0, 2),
        (DoctorMessage::Pong(0), 0, 0),
        (probe_question(), 0, 0),
        (probe_question(), 256, 2),
        (probe_question(), 1_344, 2),
        (probe_question(), 1_345, 0),
        (DoctorMessage::Callback(1), 0, 0),
        (DoctorMessage::ClusterName(String::new()), 0, 0),
        (DoctorMessage::RoundTrip(trip, RttMeasurementStep::Start), 0, 0),
        (DoctorMessage::RoundTrip(trip, RttMeasurementStep::Out(NOW.instant)), 0, 0),
    ] {
        let what = format!("doctor {}", variant_name(&probe));
        assert_eq!(assert_no_amplification(&what, kind::DOCTOR, &padded_probe(&probe, length)), answers, "{probe:?}");
    }
}

#[test]
fn the_longest_report_fits_the_shortest_question() {
    let address = SocketAddr::from(([0xffff; 8], u16::MAX));
    let own = Identity { address, ..identity(&"n".repeat(NodeId::MAX_BYTES), OWN, 1) };
    let mut engine = Engine::new(NOW, EngineConfig::new("parking", own, Timing::local(), 1), store());
    let bytes = datagram(kind::DOCTOR, OUTSIDER, &padded_probe(&probe_question(), 256));
    engine.handle(NOW, Input::Datagram { from: address, bytes });
    // The padding leaves room for the address of the holder of a name, and for any time.
    let Some(Output::Datagram { bytes, .. }) = engine.cx.take_outputs().pop() else { panic!("no report") };
    assert!(bytes.len() == 256 && bytes.ends_with(&[0; 32]), "{bytes:?}");
}

#[test]
fn the_beacon_of_a_doctor_causes_less_than_any_other_beacon() {
    let mut engine = engine(true);
    engine
        .handle(NOW, Input::ForeignBeacon { address: forged_source(), cluster: wire::DIAGNOSTIC_BEACON_CLUSTER_HASH });
    let ping = datagram_length(&DatagramMessage::Ping(u64::MAX));
    assert!(matches!(&engine.cx.take_outputs()[..], [Output::Datagram { bytes, .. }] if bytes.len() < ping));
}

#[test]
fn streams_of_doctors_are_bounded_and_cause_none_to_a_third_host() {
    let mut engine = engine(true);
    let bytes = datagram(kind::DOCTOR, OUTSIDER, &padded_probe(&probe_question(), 256));
    for stream in (0..100).map(|number| StreamId(2 * number + 1)) {
        engine.handle(NOW, Input::Accepted { stream, from: forged_source() });
        engine.handle(NOW, Input::Frame { stream, bytes: bytes.clone() });
    }
    let closed = |outputs: &[Output]| outputs.iter().filter(|output| matches!(output, Output::Close { .. })).count();
    let outputs = engine.cx.take_outputs();
    assert!(!outputs.iter().any(|output| matches!(output, Output::Connect { .. })));
    assert_eq!(closed(&outputs), 36);
    engine.handle(now_plus_millis(10_000), Input::Deadline);
    assert_eq!(closed(&engine.cx.take_outputs()), 64);
}

#[test]
fn an_unknown_sender_cannot_aim_the_doctor_at_multicast_or_another_subnet() {
    for (ip, callbacks, liveness_probes_sent) in
        [([127, 0, 0, 9], 1, 2), ([127, 0, 0, 255], 0, 0), ([224, 0, 0, 1], 0, 0), ([10, 8, 8, 8], 0, 0)]
    {
        let (mut engine, address, stream) = (engine(true), SocketAddr::from((ip, 9)), StreamId(1));
        let sent = |engine: &mut Engine| {
            engine
                .cx
                .take_outputs()
                .iter()
                .filter(|it| matches!(it, Output::Datagram { to, .. } if *to == address))
                .count()
        };
        engine.set_subnets(vec!["127.0.0.0/24".parse().unwrap()]);
        let DoctorMessage::Question(question) = probe_question() else { unreachable!() };
        let bytes = datagram(
            kind::DOCTOR,
            OUTSIDER,
            &padded_probe(&DoctorMessage::Question(DoctorProbeRequest { address, ..question }), 256),
        );
        engine.handle(NOW, Input::Accepted { stream, from: forged_source() });
        engine.handle(NOW, Input::Frame { stream, bytes });
        assert_eq!(sent(&mut engine), callbacks, "{address}");
        engine.handle(NOW, Input::ForeignBeacon { address, cluster: wire::cluster_name_hash("garage") });
        let request = crate::engine::RequestId(1);
        engine.handle(NOW, Input::Command(crate::engine::Command::Examine { request, beacons: false }));
        (0..50).for_each(|round| engine.handle(now_plus_millis(100 * round), Input::Deadline));
        assert_eq!(sent(&mut engine), liveness_probes_sent, "{address}");
    }
}

/// A compact probe names no address. At most the member whose id it carries gets an answer.
#[test]
fn a_compact_probe_is_not_amplified() {
    for message in [2, 3] {
        let mut body = Vec::new();
        wire::append_padded_body(&mut body, &wire::encode(&([message, 7, 0_u8], [9_u8; 8])), false);
        assert_eq!(assert_no_amplification("a compact probe", kind::SWIM, &body), 0);
    }
}
