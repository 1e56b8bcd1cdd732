//! A sender that is no node and has no key. It knows the name of the cluster, the format of datagrams and the ids of
//! members, and can forge every source address.
//!
//! ```text
//!   Attacker ── any datagram, in any name, from any address ──▶ a node
//!            ◀── what nodes send to an address without a host: only counted
//! ```

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;

use super::{Simulation, SimulationEvent};
use crate::engine::Input;
use crate::id::ReplicaId;
use crate::replication;
use crate::store::Row;
use crate::testkit::host::NodeIndex;
use crate::wire::{self, Envelope};

/// The kinds of datagrams, as in `src/engine/protocol/message.rs`.
const DATAGRAM_KIND_MEMBERSHIP: u8 = 1;
const DATAGRAM_KIND_ROWS: u8 = 2;
const DATAGRAM_KIND_MESSAGE: u8 = 3;

/// Forges datagrams. Each arrives at once, whatever the rules of the network are.
#[derive(Clone, Copy, Debug)]
pub struct Attacker {
    address: SocketAddr,
    replica: ReplicaId,
    cluster: u64,
}

impl Attacker {
    /// Claims to be the process of this node, and sends from its address.
    pub fn in_name_of(simulation: &Simulation, node: NodeIndex) -> Self {
        let host = &simulation.hosts[node.0];
        let cluster = wire::cluster_name_hash(&host.options.engine.cluster);
        Self { address: host.address, replica: host.store.replica(), cluster }
    }

    /// Sends from another address.
    #[must_use]
    pub fn at(self, address: SocketAddr) -> Self {
        Self { address, ..self }
    }

    /// Claims to be another replica.
    #[must_use]
    pub fn named(self, replica: ReplicaId) -> Self {
        Self { replica, ..self }
    }

    /// Sends a message between engines: a tuple of the number of its variant in `DatagramMessage` and of its fields.
    pub fn says(&self, simulation: &mut Simulation, to: NodeIndex, message: &impl Serialize) {
        self.sends(
            simulation,
            to,
            wire::finish_datagram(wire::encode_append(self.envelope(DATAGRAM_KIND_MESSAGE).begin_datagram(), message)),
        );
    }

    /// Sends rows, in as many datagrams as they need. Rows that fit none are left out.
    pub fn pushes(&self, simulation: &mut Simulation, to: NodeIndex, rows: &[Row]) {
        let packed = replication::pack_rows(rows, wire::MAX_DATAGRAM_BODY_BYTES, || {
            self.envelope(DATAGRAM_KIND_ROWS).begin_datagram()
        });
        packed.bodies.into_iter().for_each(|body| self.sends(simulation, to, wire::finish_datagram(body)));
    }

    /// Sends a datagram of SWIM, given without its envelope.
    pub fn gossips(&self, simulation: &mut Simulation, to: NodeIndex, swim: &[u8]) {
        let mut datagram = self.envelope(DATAGRAM_KIND_MEMBERSHIP).begin_datagram();
        wire::append_padded_body(&mut datagram, swim, false);
        self.sends(simulation, to, wire::finish_datagram(datagram));
    }

    /// Sends any bytes.
    pub fn sends(&self, simulation: &mut Simulation, to: NodeIndex, datagram: Bytes) {
        let input = Input::Datagram { from: self.address, bytes: datagram };
        simulation.schedule(Duration::ZERO, SimulationEvent::Packet { host: to.0, input });
    }

    /// The number of bytes that nodes have sent to its address. This is 0 if the address belongs to a host.
    pub fn received(&self, simulation: &Simulation) -> u64 {
        simulation.bytes_to_unknown_addresses.get(&self.address).copied().unwrap_or_default()
    }

    fn envelope(&self, kind: u8) -> Envelope {
        Envelope { kind, cluster: self.cluster, sender: self.replica }
    }
}
