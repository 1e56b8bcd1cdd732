//! What sealing reports: datagrams to send, reasons, and counters.

use std::net::SocketAddr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::key::KeyId;

/// An output of a [`SealEndpoint`](super::SealEndpoint).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SealOutput {
    /// Send these bytes to this address.
    Send(SocketAddr, Bytes),
    /// A datagram from this address was refused. At most once a second for each address.
    NotAuthentic(SocketAddr, NotAuthentic),
    /// The process at this address says that it shares no key with this node.
    Refused(SocketAddr),
    /// This node has derived new keys for all its peers.
    Rekeyed(RekeyReason),
}

/// Why the traffic of another process is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[doc(alias = "AuthenticationFailure")]
pub enum NotAuthentic {
    /// It is sealed with this key, which this node does not hold.
    UnknownKey(KeyId),
    /// It names a key of this node, and does not open with it. It is forged, or of another cluster with the same key.
    BadTag,
    /// It is plain, and this node requires a key of that process.
    PlainHere,
    /// It is sealed, and this node has no key.
    NoKeyHere,
}

/// Why a node derived new keys for its datagrams.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RekeyReason {
    /// A counter of datagrams reached 2⁶³.
    CounterExhausted,
    /// The node had to remember the last counters of 65,536 former senders.
    TooManySenders,
    /// A member has received more datagrams than this node has sent: the machine was restored from a snapshot of its
    /// memory. Some datagrams were sealed with counters that had been used, which exposes their content.
    Restored,
    /// An authentic datagram looked like a replay after a key was removed. A holder of that key may have moved the
    /// replay windows. At most once for each removal.
    KeyRemoved,
}

/// Counters of sealed and refused datagrams since the start of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SealStats {
    /// Datagrams that were sealed and sent, without handshakes and introductions.
    pub sealed: u64,
    /// Datagrams that were opened and handled.
    pub opened: u64,
    /// Handshake datagrams sent, to find out which process listens at an address and which keys it holds.
    #[doc(alias = "handshakes")]
    pub greetings: u64,
    /// Introductions sent: answers to handshakes, and news of this node's keys.
    #[doc(alias = "handshake_replies")]
    pub introductions: u64,
    /// Datagrams that could not be sent at once, because the receiver had not answered a handshake.
    pub held: u64,
    /// Datagrams refused for their length, sum or layout.
    pub malformed: u64,
    /// Datagrams refused because this node holds none of their keys.
    pub unknown_key: u64,
    /// Datagrams refused because they did not open.
    pub bad_tag: u64,
    /// Datagrams refused because they had arrived before, or were overtaken by more than 2,048.
    pub replayed: u64,
    /// Datagrams refused because they were of this node itself, or for another process.
    pub misdirected: u64,
    /// Datagrams refused because they were plain.
    pub plain_refused: u64,
    /// Plain hints received, which say that a datagram of this node was not opened.
    pub hints: u64,
}
