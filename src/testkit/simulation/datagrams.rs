//! Simulated datagrams, which may be lost, duplicated, late or damaged.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use rand::RngExt;
use rand::rngs::SmallRng;

use super::{Simulation, SimulationEvent};
use crate::engine::Input;
#[cfg(feature = "internals")]
use crate::engine::datagram_traffic_label;
use crate::testkit::host::NodeIndex;
use crate::testkit::network::{DirectedLink, NetworkPathState, TransportKind};

impl Simulation {
    /// Routes all hosts' UDP datagrams through one shared queue, in which each datagram takes `cost`. Default: zero.
    ///
    /// The more the nodes send, the later their datagrams arrive, as on an overloaded host or link. TCP connections are
    /// not delayed.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn set_datagram_cost(&mut self, cost: Duration) {
        self.bottleneck.cost = cost;
    }

    pub(super) fn send_datagram(&mut self, from: usize, to: SocketAddr, bytes: Bytes) {
        if let Some(wiretap) = &mut self.wiretap {
            wiretap.on_sent(&self.hosts[from], to, &bytes);
        }
        #[cfg(feature = "internals")]
        if let Some(account) = &mut self.datagram_counts {
            let (count, length) = account.entry(datagram_traffic_label(&bytes)).or_default();
            (*count, *length) = (*count + 1, *length + bytes.len() as u64);
        }
        let Some(target) = self.host_at_address(to) else {
            *self.bytes_to_unknown_addresses.entry(to).or_default() += bytes.len() as u64;
            return;
        };
        match self.path_state(TransportKind::Datagrams, from, target) {
            NetworkPathState::Dropping => {}
            NetworkPathState::Rejecting => self.schedule_input(from, Duration::ZERO, Input::Unreachable { to }),
            NetworkPathState::Open => {
                let link = DirectedLink { from: NodeIndex(from), to: NodeIndex(target) };
                let copies = self.network.datagram_deliveries(&mut self.random, self.now, link, bytes.len());
                let from = self.hosts[from].address;
                for copy in copies {
                    let bytes = flip_bits(&mut self.random, bytes.clone(), copy.bit_flips);
                    let input = Input::Datagram { from, bytes };
                    let queued = self.bottleneck.enqueue(self.now);
                    self.schedule(queued + copy.delay, SimulationEvent::Packet { host: target, input });
                }
            }
        }
    }

    /// The host with this address.
    pub(super) fn host_at_address(&self, address: SocketAddr) -> Option<usize> {
        if let Some(host) = self.aliases.get(&address) {
            return Some(*host);
        }
        let SocketAddr::V4(v4) = address else { return None };
        let index = usize::try_from(v4.ip().to_bits() & 0xff_ffff).ok()?.checked_sub(1)?;
        (self.hosts.get(index)?.address == address).then_some(index)
    }
}

/// Flips this many random bits.
pub(super) fn flip_bits(random: &mut SmallRng, bytes: Bytes, flips: u32) -> Bytes {
    if flips == 0 || bytes.is_empty() {
        return bytes;
    }
    let mut damaged = BytesMut::from(&bytes[..]);
    for _ in 0..flips {
        let bit = random.random_range(0..damaged.len() * 8);
        damaged[bit / 8] ^= 1 << (bit % 8);
    }
    damaged.freeze()
}
