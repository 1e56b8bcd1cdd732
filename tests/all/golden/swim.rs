//! Datagrams of SWIM, in the format of `foca`: sender, its incarnation, receiver, message, and updates about members.
//!
//! ```text
//!   larry ── question ──▶ gary ── answer ──▶ larry or mary
//! ```
//!
//! The answers of a new node have to begin with the pinned bytes. Updates about members may follow.

use std::net::SocketAddr;

use serde::Serialize;
use unisono::internal::membership::{CompactProbe, Identity, MemberRecord, Swim, SwimOutput, SwimState, SwimTiming};
use unisono::internal::time::Instant;
use unisono::{ReplicaId, internal::wire};

use super::Sample;
use super::values::{gary, larry, node};

/// The number of a probe.
const PROBE: u16 = 7;

/// The XXH3 hash of the encoded identities of larry and gary.
const LARRY_TO_GARY: u64 = 0x043f_8ea9_5d98_5010;

struct Exchange {
    question: Sample,
    answer: Sample,
    /// The receiver of the answer.
    to: Identity,
}

pub(super) fn samples() -> Vec<Sample> {
    let exchanges = exchanges().into_iter().flat_map(|exchange| [exchange.question, exchange.answer]);
    exchanges.chain([gossip(), turn_undead(), compact_probe("ping", 2), compact_probe("ack", 3)]).collect()
}

fn mary() -> Identity {
    let address = "10.0.0.3:4871".parse().unwrap();
    Identity { address, node: node("mary"), replica: ReplicaId(300), boot: 1_700_000_000_002, renewal: 0 }
}

/// A datagram without updates. The message is the number of its variant, then its fields.
fn datagram(from: &Identity, to: &Identity, message: impl Serialize) -> Vec<u8> {
    wire::encode(&(from, 0_u16, to, message))
}

fn exchanges() -> [Exchange; 5] {
    fn exchange(name: &str, question: impl Serialize, answer: impl Serialize, to: Identity) -> Exchange {
        let question = Sample::new(format!("swim.{name}"), datagram(&larry(), &gary(), question));
        let answer = Sample::new(format!("swim.{name}.answer"), datagram(&gary(), &to, answer));
        Exchange { question, answer, to }
    }
    [
        exchange("announce", 6_u32, 7_u32, larry()),
        exchange("ping", (0_u32, PROBE), (1_u32, PROBE), larry()),
        exchange("ping_request", (2_u32, mary(), PROBE), (3_u32, larry(), PROBE), mary()),
        exchange("indirect_ping", (3_u32, mary(), PROBE), (4_u32, mary(), PROBE), larry()),
        exchange("indirect_ack", (4_u32, mary(), PROBE), (5_u32, larry(), PROBE), mary()),
    ]
}

/// News of one member, with the number of updates in front.
fn gossip() -> Sample {
    let update = MemberRecord { identity: mary(), incarnation: 4, state: SwimState::Suspect };
    let header = datagram(&larry(), &gary(), 8_u32);
    Sample::new("swim.gossip", [header, 1_u16.to_be_bytes().to_vec(), wire::encode(&update)].concat())
}

/// Tells gary that it is Down.
fn turn_undead() -> Sample {
    Sample::new("swim.turn_undead", datagram(&larry(), &gary(), 10_u32))
}

/// A ping or an ack of larry to gary: its kind, its number, larry's incarnation, and the hash of both identities.
fn compact_probe(name: &str, kind: u8) -> Sample {
    Sample::new(format!("swim.compact_{name}"), wire::encode(&(kind, PROBE, 0_u16, LARRY_TO_GARY.to_be_bytes())))
}

/// A new node, gary, after it received a datagram, and what it sent.
fn node_after_datagram(datagram: &[u8]) -> (Swim, Vec<(SocketAddr, Vec<u8>)>) {
    let mut gary = Swim::new(gary(), &SwimTiming::lan(), 1);
    gary.on_datagram(Instant::from_nanos(1_000_000_000), datagram).unwrap();
    let outputs = std::iter::from_fn(|| gary.poll_output());
    let sent = outputs.filter_map(|output| match output {
        SwimOutput::Send { to, bytes, .. } => Some((to, bytes.to_vec())),
        _ => None,
    });
    let sent = sent.collect();
    (gary, sent)
}

#[test]
fn swim_answers_with_the_pinned_datagrams() {
    for Exchange { question, answer, to } in exchanges() {
        let (_, sent) = node_after_datagram(&question.bytes);
        let is_answer =
            |(receiver, bytes): &(SocketAddr, Vec<u8>)| *receiver == to.address && bytes.starts_with(&answer.bytes);
        assert!(sent.iter().any(is_answer), "{}: {sent:x?}", answer.name);
    }
}

#[test]
fn swim_understands_the_pinned_news() {
    let (swim, _) = node_after_datagram(&gossip().bytes);
    assert_eq!(swim.member(mary().replica), Some((&mary(), SwimState::Suspect)));
    let (swim, _) = node_after_datagram(&turn_undead().bytes);
    assert_eq!(swim.identity().renewal, gary().renewal + 1);
}

#[test]
fn swim_expands_the_pinned_compact_probes() {
    let (mut swim, _) = node_after_datagram(&gossip().bytes);
    for (sample, message) in [(compact_probe("ping", 2), 0_u32), (compact_probe("ack", 3), 1)] {
        let full = swim.expand_probe(larry().replica, CompactProbe::decode(&sample.bytes).unwrap());
        assert_eq!(full, Some([datagram(&larry(), &gary(), (message, PROBE)), vec![0, 0]].concat()));
    }
}
