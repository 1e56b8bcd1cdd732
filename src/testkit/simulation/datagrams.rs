//! Simulated datagrams, which may be lost, duplicated, late or damaged.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use rand::RngExt;
use rand::rngs::SmallRng;

use super::{Happening, Simulation};
use crate::engine::{Input, name_of};
use crate::testkit::host::NodeIndex;
use crate::testkit::network::{Carrier, Link, Way};

impl Simulation {
    /// Lets the datagrams of all hosts pass through one queue, in which each takes this long. The more the nodes send,
    /// the later it arrives, as on an overloaded host or link. The default is zero. Streams are not held up.
    pub fn set_datagram_cost(&mut self, cost: Duration) {
        self.bottleneck.cost = cost;
    }

    pub(super) fn datagram(&mut self, from: usize, to: SocketAddr, bytes: Bytes) {
        if let Some(wiretap) = &mut self.wiretap {
            wiretap.sent(&self.hosts[from], to, &bytes);
        }
        if let Some(account) = &mut self.account {
            let (count, length) = account.entry(name_of(&bytes)).or_default();
            (*count, *length) = (*count + 1, *length + bytes.len() as u64);
        }
        let Some(target) = self.at(to) else {
            *self.astray.entry(to).or_default() += bytes.len() as u64;
            return;
        };
        match self.way(Carrier::Datagrams, from, target) {
            Way::Silent => {}
            Way::Rejecting => self.input(from, Duration::ZERO, Input::Unreachable { to }),
            Way::Open => {
                let link = Link { from: NodeIndex(from), to: NodeIndex(target) };
                let copies = self.network.copies(&mut self.random, self.now, link, bytes.len());
                let from = self.hosts[from].address;
                for copy in copies {
                    let bytes = flipped(&mut self.random, bytes.clone(), copy.flips);
                    let input = Input::Datagram { from, bytes };
                    let queued = self.bottleneck.pass(self.now);
                    self.schedule(queued + copy.after, Happening::Packet { host: target, input });
                }
            }
        }
    }

    /// The host with this address.
    pub(super) fn at(&self, address: SocketAddr) -> Option<usize> {
        let SocketAddr::V4(v4) = address else { return None };
        let index = usize::try_from(v4.ip().to_bits() & 0xff_ffff).ok()?.checked_sub(1)?;
        (self.hosts.get(index)?.address == address).then_some(index)
    }
}

/// Flips this many random bits.
pub(super) fn flipped(random: &mut SmallRng, bytes: Bytes, flips: u32) -> Bytes {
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
