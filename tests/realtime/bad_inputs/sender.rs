//! A raw UDP socket that sends to one node, and seals if it has a key.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::UdpSocket;
use tokio::time::timeout;
use unisono::ReplicaId;
use unisono::internal::encryption::{SealEndpoint, SealEndpointId, SealHeader, SealedPacket, kind};
use unisono::internal::testkit::Rng;
use unisono::internal::time::Now;
use unisono::internal::wire::{self, Envelope};
use unisono::security::Key;

use super::TIMEOUT;
use super::forge::{DatagramForger, MESSAGE, NON_MEMBER, PING, PONG, now};
use super::nodes::Nodes;

/// Number of datagrams that fit the smallest buffer of a socket.
const BATCH: usize = 32;

/// The pause before a ping is repeated.
const PING_RETRY_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct RawSender {
    socket: UdpSocket,
    to: SocketAddr,
    cluster: String,
    /// Only opens answers. Datagrams are sealed by hand, so that any header is possible.
    endpoint: SealEndpoint,
    receiver: SealEndpointId,
    counter: u64,
    /// The number with which the node has asked back last, in the upper half.
    asked: u64,
}

impl RawSender {
    /// A new process that has had an answer from this node.
    pub(super) async fn new(nodes: &Nodes, to: usize) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let random = ReplicaId(Rng::new(now().0).next());
        let endpoint = SealEndpoint::new(Now::default(), random, socket.local_addr().unwrap(), nodes.keys());
        let (to, cluster) = (nodes.all[to].address(), nodes.name.clone());
        let mut sender = Self { socket, to, cluster, endpoint, receiver: SealEndpointId(1), counter: 0, asked: 0 };
        sender.handshake().await;
        sender.ping().await;
        sender
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.socket.local_addr().unwrap()
    }

    /// A header with the next counter.
    pub(super) fn header(&mut self) -> SealHeader {
        self.counter += 1;
        SealHeader { kind: kind::DATA, sender: self.endpoint.id(), receiver: self.receiver, counter: self.counter }
    }

    pub(super) fn seal_with(&mut self, key: &Key, plain: &[u8]) -> Bytes {
        self.header().seal(std::slice::from_ref(key), &self.cluster, &[&[0], plain])
    }

    /// A datagram as a member would send it: sealed if the cluster has a key.
    pub(super) fn seal_if_keyed(&mut self, plain: &Bytes) -> Bytes {
        let key = self.endpoint.keys().keys().first().cloned();
        key.map_or_else(|| plain.clone(), |key| self.seal_with(&key, plain))
    }

    /// Sends datagrams as they are, and waits until the node has handled them.
    pub(super) async fn send_raw(&mut self, datagrams: &[Bytes]) {
        for batch in datagrams.chunks(BATCH) {
            for datagram in batch {
                self.socket.send_to(datagram, self.to).await.unwrap();
            }
            self.ping().await;
        }
    }

    /// Sends datagrams to the engine, and waits until it has handled them.
    pub(super) async fn send(&mut self, datagrams: &[Bytes]) {
        for batch in datagrams.chunks(BATCH) {
            let batch: Vec<_> = batch.iter().map(|plain| self.seal_if_keyed(plain)).collect();
            self.send_raw(&batch).await;
        }
    }

    /// Returns the answer of the engine to a ping, as it was on the wire.
    pub(super) async fn ping(&mut self) -> Bytes {
        let number = self.header().counter | 1 << 31;
        let ping = DatagramForger::new(&self.cluster, NON_MEMBER).message(&(PING, number << 32));
        let ask = async {
            loop {
                let ping = self.seal_if_keyed(&ping);
                self.socket.send_to(&ping, self.to).await.unwrap();
                if let Ok(Some(answer)) = timeout(PING_RETRY_INTERVAL, self.answer(number)).await {
                    return answer;
                }
                self.handshake().await;
            }
        };
        timeout(TIMEOUT, ask).await.expect("the node answers a ping")
    }

    /// Answers the question of the node, so that the address of this socket counts as proved.
    pub(super) async fn prove_address(&mut self) {
        let pong = DatagramForger::new(&self.cluster, NON_MEMBER).message(&(PONG, self.asked));
        self.send(&[pong]).await;
    }

    async fn handshake(&mut self) {
        if !self.endpoint.keys().is_empty() {
            let header = SealHeader { kind: kind::HANDSHAKE, receiver: SealEndpointId::ANY_RECEIVER, ..self.header() };
            let handshake_packet = header.seal(self.endpoint.keys().keys(), &self.cluster, &[&[0; 41]]);
            self.socket.send_to(&handshake_packet, self.to).await.unwrap();
        }
    }

    /// `None` if the node has another seal id than the ping named.
    async fn answer(&mut self, number: u64) -> Option<Bytes> {
        let mut buffer = [0; wire::MAX_DATAGRAM_BYTES];
        loop {
            let (length, from) = self.socket.recv_from(&mut buffer).await.unwrap();
            let bytes = Bytes::copy_from_slice(&buffer[..length]);
            match SealedPacket::parse(&bytes).map(|packet| packet.header) {
                _ if from != self.to => continue,
                Ok(header) if header.sender != self.receiver => {
                    self.receiver = header.sender;
                    return None;
                }
                Ok(header) if header.kind != kind::DATA => continue,
                _ => {}
            }
            if let Some((_, plain)) = self.endpoint.receive(from, bytes.clone())
                && let Ok((Envelope { kind: MESSAGE, .. }, body)) = Envelope::parse_datagram(&plain)
                && let Ok((PONG, pair)) = wire::decode::<(u8, u64)>(body)
                && pair >> 32 == number
            {
                if pair << 32 != 0 {
                    self.asked = pair << 32;
                }
                return Some(bytes);
            }
        }
    }
}
