//! Endpoints and streams without a network, and an attacker between them.

mod attacks;
mod golden;
mod keys;
mod protocol;
mod streams;

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::*;
use crate::id::ReplicaId;
use crate::time::Now;
use crate::wire::{self, Envelope};

const CLUSTER: &str = "parking";
const SECOND: Duration = Duration::from_secs(1);

/// The indexes of the three endpoints.
const LARRY: usize = 0;
const GARY: usize = 1;
const HARRY: usize = 2;

/// An address without an endpoint.
const UNUSED_ADDRESS: usize = 9;

/// The 32 numbers from this one on.
fn key(first: u8) -> Key {
    let mut numbers = first..;
    Key::from_bytes(&std::array::from_fn(|_| numbers.next().unwrap())).unwrap()
}

fn keys(numbers: &[u8]) -> KeySet {
    KeySet::empty(CLUSTER).with_keys(numbers.iter().copied().map(key).collect()).unwrap()
}

fn address(node: usize) -> SocketAddr {
    ([10, 0, 0, 1], 4_000 + u16::try_from(node).unwrap()).into()
}

/// A datagram of an engine, as long as a ping.
fn plaintext_datagram(sender: usize) -> Bytes {
    let envelope = Envelope { kind: 3, cluster: wire::cluster_name_hash(CLUSTER), sender: ReplicaId(sender as u64) };
    wire::finish_datagram([&envelope.begin_datagram()[..], b"car ABC 123"].concat())
}

/// A datagram after a change, with the right sum.
fn tamper_with(datagram: &[u8], change: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    let mut bytes = datagram.to_vec();
    change(&mut bytes);
    if bytes.len() < 10 {
        return bytes.into();
    }
    wire::finish_datagram_in_version(bytes[4], wire::Versions { low: bytes[2], high: bytes[3] }, bytes)
}

struct EndpointNetwork {
    now: Now,
    nodes: Vec<SealEndpoint>,
    starts: u64,
    /// The outputs that were not datagrams.
    events: Vec<SealOutput>,
}

impl EndpointNetwork {
    /// Endpoints that do not know each other.
    fn new(sets: [KeySet; 3]) -> Self {
        let now = Now::default();
        let start = |(node, keys)| SealEndpoint::new(now, ReplicaId(0), address(node), keys);
        Self { now, nodes: sets.into_iter().enumerate().map(start).collect(), starts: 0, events: Vec::new() }
    }

    /// Members with one key, which have exchanged datagrams.
    fn connected() -> Self {
        let mut net = Self::new([(); 3].map(|()| keys(&[1])));
        for node in 0..3 {
            net.nodes[node].set_members((0..3).filter(|other| *other != node).map(|other| (address(other), true)));
        }
        for (one, other) in [(0, 1), (1, 2), (2, 0)] {
            assert!(net.can_reach(one, other) && net.can_reach(other, one));
        }
        net
    }

    fn restart(&mut self, node: usize, keys: KeySet) {
        self.starts += 1;
        self.nodes[node] = SealEndpoint::new(self.now, ReplicaId(self.starts), address(node), keys);
    }

    fn advance_time(&mut self, span: Duration) {
        self.now.instant = self.now.instant + span;
        self.nodes.iter_mut().for_each(|node| node.set_time(self.now));
    }

    /// Takes what a node has sent off the network.
    fn take_sent(&mut self, node: usize) -> Vec<(SocketAddr, Bytes)> {
        let mut sent = Vec::new();
        while let Some(output) = self.nodes[node].poll_output() {
            match output {
                SealOutput::Send(to, bytes) => sent.push((to, bytes)),
                other => self.events.push(other),
            }
        }
        sent
    }

    /// The first datagram that a node sends for a plain one. It does not arrive.
    fn capture_datagram(&mut self, from: usize, to: usize) -> Bytes {
        self.nodes[from].send(address(to), plaintext_datagram(from));
        self.take_sent(from).remove(0).1
    }

    /// Whether a datagram is delivered.
    fn inject(&mut self, from: usize, to: usize, datagram: &Bytes) -> bool {
        self.nodes[to].set_time(self.now);
        self.nodes[to].receive(address(from), datagram.clone()).is_some()
    }

    /// Carries datagrams until there are no more. Returns how many were delivered.
    fn deliver_all(&mut self) -> usize {
        let mut delivered = 0;
        for from in (0..3).cycle().take(30) {
            for (to, bytes) in self.take_sent(from) {
                let to = (0..3).find(|node| address(*node) == to);
                delivered += usize::from(to.is_some_and(|to| self.inject(from, to, &bytes)));
            }
        }
        assert!((0..3).all(|node| self.take_sent(node).is_empty()), "endpoints answer each other without end");
        delivered
    }

    fn can_reach(&mut self, from: usize, to: usize) -> bool {
        self.nodes[from].set_time(self.now);
        self.nodes[from].send(address(to), plaintext_datagram(from));
        self.deliver_all() > 0
    }

    /// The numbers of processes and addresses that a node keeps.
    fn peer_and_route_counts(&self, node: usize) -> (usize, usize) {
        (self.nodes[node].ciphers.known.len(), self.nodes[node].routes.known.len())
    }
}
