//! Answered probes: their timeouts, and their compact form.

use std::time::Duration;

use bytes::Bytes;
use foca::{Header, Message};

use super::network::{Network, identity};
use crate::membership::{CompactProbe, DownProcess, Identity, Swim, SwimOutput, SwimTiming, raw_datagrams};
use crate::time::Instant;
use crate::wire;

/// Two members at rest, whose datagrams the test carries.
struct Pair {
    now: Instant,
    larry: Swim,
    gary: Swim,
}

impl Pair {
    fn new() -> Self {
        let mut network = Network::with_joined_nodes(2, &SwimTiming::lan(), 1);
        network.run_for(Duration::from_secs(10));
        let [larry, gary] = [0, 1].map(|node| network.nodes[node].take().unwrap());
        Self { now: network.now, larry, gary }
    }

    /// Runs larry until its next probe, and returns the ping.
    fn next_ping(&mut self) -> Bytes {
        let probe = self.larry.next_probe_at().unwrap();
        while self.now < probe {
            drop(sent(&mut self.larry));
            self.now = self.larry.poll_timeout().unwrap();
            self.larry.on_deadline(self.now, |_| DownProcess::Unreachable);
        }
        sent(&mut self.larry).pop().unwrap()
    }

    fn answer(&mut self, ping: &[u8]) -> Bytes {
        self.gary.on_datagram(self.now, ping).unwrap();
        sent(&mut self.gary).pop().unwrap()
    }

    fn compact(&self, ping: &[u8]) -> Option<CompactProbe> {
        self.larry.compact_probe(identity(1).address, ping).map(|bytes| CompactProbe::decode(&bytes).unwrap())
    }
}

fn sent(swim: &mut Swim) -> Vec<Bytes> {
    let datagram = |output| if let SwimOutput::Send { bytes, .. } = output { Some(bytes) } else { None };
    std::iter::from_fn(|| swim.poll_output()).filter_map(datagram).collect()
}

#[test]
fn only_the_ack_of_a_probe_cancels_its_timeout() {
    let mut pair = Pair::new();
    let ping = pair.next_ping();
    let ack = pair.answer(&ping);
    let header = raw_datagrams::decode_header(&ack).unwrap();
    let Message::Ack(number) = header.message else { panic!("{header:?}") };
    let other_number = Header { message: Message::Ack(number.wrapping_sub(1)), ..header.clone() };
    let other_receiver = Header { dst: Identity { boot: 1, ..identity(0) }, ..header };
    let timing = SwimTiming::lan();
    for wrong in [other_number, other_receiver] {
        pair.larry.on_datagram(pair.now, &wire::encode(&wrong)).unwrap();
        assert_eq!(pair.larry.poll_timeout(), Some(pair.now + timing.probe_timeout), "{wrong:?}");
    }
    pair.larry.on_datagram(pair.now, &ack).unwrap();
    assert_eq!(pair.larry.poll_timeout(), Some(pair.now + timing.probe_period));
}

#[test]
fn a_compact_probe_expands_to_the_same_bytes() {
    let mut pair = Pair::new();
    let ping = pair.next_ping();
    let compact = pair.compact(&ping).unwrap();
    assert_eq!(pair.gary.expand_probe(identity(0).replica, compact).unwrap(), ping);
    let ack = pair.answer(&ping);
    let compact = pair.gary.compact_probe(identity(0).address, &ack).unwrap();
    assert_eq!(compact.len(), 11);
    assert_eq!(pair.larry.expand_probe(identity(1).replica, CompactProbe::decode(&compact).unwrap()).unwrap(), ack);
    assert_eq!([&ping[..], &compact[..10], &[&compact[..], &[0]].concat()].map(CompactProbe::decode), [None; 3]);
}

#[test]
fn a_ping_is_compact_only_after_an_ack_in_time() {
    let mut pair = Pair::new();
    let ping = pair.next_ping();
    assert!(pair.compact(&ping).is_some());
    pair.now = pair.larry.poll_timeout().unwrap();
    pair.larry.on_deadline(pair.now, |_| DownProcess::Unreachable);
    assert_eq!(pair.compact(&ping), None, "the probe timed out");
    let late_ack = pair.answer(&ping);
    pair.larry.on_datagram(pair.now, &late_ack).unwrap();
    let ping = pair.next_ping();
    assert_eq!(pair.compact(&ping), None);
    let ack = pair.answer(&ping);
    pair.larry.on_datagram(pair.now, &ack).unwrap();
    assert!(pair.compact(&ping).is_some());
}

#[test]
fn a_change_of_the_member_list_makes_probes_full() {
    let mut pair = Pair::new();
    let ping = pair.next_ping();
    let joiner = Swim::new(identity(2), &SwimTiming::lan(), 1);
    pair.larry.apply_records(pair.now, joiner.member_records());
    assert_eq!(pair.compact(&ping), None);
}

#[test]
fn updates_and_checks_are_never_compact() {
    let pair = Pair::new();
    let own = pair.larry.member_records().pop().unwrap();
    let header = Header { src: identity(0), src_incarnation: 0, dst: identity(1), message: Message::Ping(7) };
    assert_eq!(pair.compact(&wire::encode(&(&header, [0_u8, 1], &own))), None);
    assert_eq!(pair.compact(&raw_datagrams::encode_ping(&own, &identity(1)).unwrap()), None);
    assert!(pair.compact(&wire::encode(&(&header, [0_u8, 0]))).is_some());
}

#[test]
fn a_compact_ping_to_a_former_identity_is_answered_with_the_present_one() {
    let mut pair = Pair::new();
    let ping = pair.next_ping();
    let compact = pair.compact(&ping).unwrap();
    assert_eq!(pair.gary.expand_probe(identity(2).replica, compact), None, "an unknown sender");
    assert!(sent(&mut pair.gary).is_empty());
    pair.gary.change_address(pair.now, identity(9).address);
    drop(sent(&mut pair.gary));
    assert_eq!(pair.gary.expand_probe(identity(0).replica, compact), None);
    let reply = raw_datagrams::decode_header(&sent(&mut pair.gary)[0]).unwrap();
    assert_eq!((&reply.src, reply.message), (pair.gary.identity(), Message::Gossip));
}
