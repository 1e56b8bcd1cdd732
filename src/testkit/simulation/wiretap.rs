//! Sees every datagram: keeps some for an attacker, and checks the promises of sealing from outside.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::Simulation;
use crate::encryption::{SealEndpointId, SealHeader, SealedPacket, kind};
use crate::testkit::host::SimulatedHost;
use crate::wire;

/// Maximum number of datagrams that are kept. Beyond it, every second one is dropped.
const MAX_CAPTURED_DATAGRAMS: usize = 8_192;

/// A datagram that a node has sent.
#[derive(Clone, Debug)]
pub struct Captured {
    /// The address of that node.
    pub from: SocketAddr,
    /// The destination.
    pub to: SocketAddr,
    /// The bytes on the network.
    pub bytes: Bytes,
}

#[derive(Debug, Default)]
pub(super) struct Wiretap {
    captured: Vec<Captured>,
    /// By sender, receiver and counter: the hash of each sealed datagram, until it is delivered.
    sealed: BTreeMap<(SealEndpointId, SealEndpointId, u64), Option<u64>>,
    /// The first promise that was broken.
    breach: Option<String>,
}

impl Wiretap {
    pub(super) fn on_sent(&mut self, host: &SimulatedHost, to: SocketAddr, bytes: &Bytes) {
        if self.captured.len() == MAX_CAPTURED_DATAGRAMS {
            self.captured = self.captured.drain(..).step_by(2).collect();
        }
        self.captured.push(Captured { from: host.address, to, bytes: bytes.clone() });
        if wire::datagram_kind(bytes) != Ok(kind::REJECTION_HINT)
            && let Some(nonce) = self.check_sealing(host, "sent", bytes)
            && self.sealed.insert(nonce, Some(xxh3_64(bytes))).is_some()
        {
            self.record_violation(host, "sent", "with a counter that it had used");
        }
    }

    pub(super) fn on_delivered(&mut self, host: &SimulatedHost, bytes: &[u8]) {
        if let Some(nonce) = self.check_sealing(host, "handled", bytes)
            && self.sealed.get_mut(&nonce).and_then(Option::take) != Some(xxh3_64(bytes))
        {
            self.record_violation(host, "handled", "that was replayed or forged");
        }
    }

    /// Checks that a node may use a datagram. Returns its sender, receiver and counter if it is sealed.
    fn check_sealing(
        &mut self,
        host: &SimulatedHost,
        did: &str,
        bytes: &[u8],
    ) -> Option<(SealEndpointId, SealEndpointId, u64)> {
        let Ok(packet) = SealedPacket::parse(bytes) else {
            if !host.keys.allows_plain() {
                self.record_violation(host, did, "that was not sealed");
            }
            return None;
        };
        if !packet.key_ids().all(|id| host.keys.keys().iter().any(|key| key.id() == id)) {
            self.record_violation(host, did, "under a key that it does not hold");
        }
        let SealHeader { sender, receiver, counter, .. } = packet.header;
        Some((sender, receiver, counter))
    }

    fn record_violation(&mut self, host: &SimulatedHost, did: &str, what: &str) {
        self.breach.get_or_insert_with(|| format!("{} {did} a datagram {what}", host.options.node));
    }
}

impl Simulation {
    /// Starts to watch all datagrams. Call it before the first node is added.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn tap(&mut self) {
        self.wiretap = Some(Wiretap::default());
    }

    /// A sample of the datagrams that were sent, with all recent ones, in order.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn captured(&self) -> &[Captured] {
        self.wiretap.as_ref().map_or(&[], |wiretap| &wiretap.captured)
    }

    /// The first promise of sealing that a node broke.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn breach(&self) -> Option<&str> {
        self.wiretap.as_ref()?.breach.as_deref()
    }

    /// Delivers a datagram at once, whatever the rules of the network are.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn inject(&mut self, Captured { from, to, bytes }: Captured) {
        if let Some(host) = self.host_at_address(to) {
            self.deliver_input(host, crate::engine::Input::Datagram { from, bytes });
        }
    }

    /// The address of a node.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn address(&self, node: crate::testkit::NodeIndex) -> SocketAddr {
        self.hosts[node.0].address
    }
}
