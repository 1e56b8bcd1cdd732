//! The addresses that discovery named and those of former members. The last holder of rows tries them when it leaves.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use crate::time::Instant;

/// Maximum number of addresses. The one that was noted longest ago is forgotten first.
const MAX_KNOWN_PEER_ADDRESSES: usize = 64;

/// Each address, and when it was noted last.
#[derive(Debug, Default)]
pub(in crate::engine) struct KnownAddresses(BTreeMap<SocketAddr, Instant>);

impl KnownAddresses {
    pub(in crate::engine) fn insert(&mut self, now: Instant, address: SocketAddr) {
        self.0.insert(address, now);
        if self.0.len() > MAX_KNOWN_PEER_ADDRESSES
            && let Some((&oldest, _)) = self.0.iter().min_by_key(|(_, noted)| **noted)
        {
            self.0.remove(&oldest);
        }
    }

    pub(in crate::engine) fn iter(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.0.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_addresses_are_kept() {
        let mut known = KnownAddresses::default();
        for port in (0..1_000_u16).rev() {
            known.insert(Instant::from_nanos(1_000 - u64::from(port)), SocketAddr::from(([10, 0, 0, 1], port)));
        }
        assert!(known.iter().map(|address| usize::from(address.port())).eq(0..MAX_KNOWN_PEER_ADDRESSES));
    }
}
