//! The keys of simulated nodes.

use bytes::Bytes;

use super::Simulation;
use crate::encryption::{BeaconCipher, Key, KeySet, Mode, OpenedBeacon, SealStats};
use crate::engine::Input;
use crate::testkit::host::NodeIndex;
use crate::time::Now;
use crate::wire;

impl Simulation {
    /// Replaces a node's cluster keys, as an updated key file would. The keys apply immediately if the node is running,
    /// and at its next start.
    ///
    /// # Panics
    ///
    /// Panics in the same cases as [`NodeOptions::keys`](crate::testkit::NodeOptions::keys).
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn set_keys(&mut self, node: NodeIndex, keys: &[Key], mode: Mode) {
        self.reconfigure(node, |options| options.keys(keys, mode));
        self.apply_keys(node.0, self.hosts[node.0].options.keys.clone());
    }

    /// Returns the encryption counters of a node's latest process: what it has encrypted and what it has rejected.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn seal_stats(&self, node: NodeIndex) -> SealStats {
        self.hosts[node.0].encryption.seal_endpoint().stats()
    }

    pub(super) fn apply_keys(&mut self, host: usize, keys: KeySet) {
        let now = self.now_at(NodeIndex(host));
        let there = &mut self.hosts[host];
        if there.engine.is_some() && there.keys != keys {
            there.keys = keys.clone();
            there.encryption.set_keys(now, keys);
            self.close_streams_of_revoked_keys(host);
            self.drain_outputs(host);
        }
    }

    /// Whether the handshake of a stream succeeds.
    pub(super) fn can_handshake(&self, one: usize, other: usize) -> bool {
        let (one, other) = (&self.hosts[one].keys, &self.hosts[other].keys);
        one.seals_with(other) || (one.allows_plain() && other.allows_plain())
    }

    /// Passes an input through the host's encryption layer. Returns the opened input, or `None` if the
    /// encryption layer drops it.
    pub(super) fn unseal_input(&mut self, host: usize, now: Now, input: Input) -> Option<Input> {
        let arrived = match &input {
            Input::Datagram { bytes, .. } if self.wiretap.is_some() => Some(bytes.clone()),
            _ => None,
        };
        let passed = self.hosts[host].encryption.on_input(now, input);
        if let (Some(wiretap), Some(bytes), Some(Input::Datagram { .. })) = (&mut self.wiretap, arrived, &passed) {
            wiretap.on_delivered(&self.hosts[host], &bytes);
        }
        passed
    }

    /// The datagrams of the next beacon of a host. Its body is left out: the simulation knows the sender.
    pub(super) fn seal_beacon(&mut self, host: usize) -> Vec<Bytes> {
        let there = &mut self.hosts[host];
        there.beacons.1 += 1;
        let plain = wire::finish_datagram(wire::begin_datagram(wire::DATAGRAM_KIND_BEACON));
        BeaconCipher::seal(&there.keys, there.store.replica(), there.address, there.beacons.1, plain)
    }

    /// The input that the discovery of `other` makes of one datagram from [`Self::seal_beacon`].
    pub(super) fn open_beacon(&mut self, host: usize, other: usize, datagram: &Bytes) -> Option<Input> {
        let there = &mut self.hosts[other];
        match there.beacons.0.open(&there.keys, datagram) {
            OpenedBeacon::Accepted(_) => Some(self.beacon_to_input(host, other)),
            OpenedBeacon::Repeated => None,
            OpenedBeacon::Refused => Some(Input::Datagram { from: self.hosts[host].address, bytes: datagram.clone() }),
        }
    }
}
