//! A ping or an ack without updates, in which a hash stands for the identities of sender and receiver.
//!
//! ```text
//!   2 for a ping, 3 for an ack | number of the probe | incarnation of the sender | hash of both identities (8)
//! ```
//!
//! A datagram in `foca`'s format begins with 0 or 1, the family of its sender's address.

use foca::{Header, Message};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Identity;
use crate::wire;

const PING: u8 = 2;
const ACK: u8 = 3;

/// What follows the header of a datagram without updates: their number.
const NO_UPDATES: [u8; 2] = [0, 0];

/// A ping or an ack between two members that know each other's identity.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CompactProbe {
    kind: u8,
    number: u8,
    incarnation: u16,
    /// With eight bytes, the datagram is long enough to be answered by the ping that validates an address.
    identities: [u8; 8],
}

impl CompactProbe {
    /// Decodes a datagram without its envelope. `None` if it is no compact probe.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        matches!(bytes.first(), Some(&(PING | ACK))).then(|| wire::decode(bytes).ok()).flatten()
    }

    /// The compact form of a datagram in `foca`'s format. Pings outside of probes have the number 0, and no such form.
    pub(super) fn of_datagram(bytes: &[u8]) -> Option<Self> {
        let (header, updates): (Header<Identity>, _) = wire::decode_prefix(bytes).ok()?;
        let (kind, number) = match header.message {
            Message::Ping(number @ 1..) if updates == NO_UPDATES => (PING, number),
            Message::Ack(number @ 1..) if updates == NO_UPDATES => (ACK, number),
            _ => return None,
        };
        let identities = hash_identities(&header.src, &header.dst);
        Some(Self { kind, number, incarnation: header.src_incarnation, identities })
    }

    pub(super) fn is_ping(self) -> bool {
        self.kind == PING
    }

    /// The datagram in `foca`'s format, if it was sent from and to these identities.
    pub(super) fn expand(self, from: &Identity, to: &Identity) -> Option<Vec<u8>> {
        (self.identities == hash_identities(from, to)).then(|| {
            let message = if self.is_ping() { Message::Ping(self.number) } else { Message::Ack(self.number) };
            let header = Header { src: from.clone(), src_incarnation: self.incarnation, dst: to.clone(), message };
            wire::encode(&(header, NO_UPDATES))
        })
    }
}

fn hash_identities(from: &Identity, to: &Identity) -> [u8; 8] {
    xxh3_64(&wire::encode(&(from, to))).to_be_bytes()
}
