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

/// The reason why traffic from another process failed authentication and was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[doc(alias = "AuthenticationFailure")]
pub enum NotAuthentic {
    /// The traffic is encrypted with the key that has this id, which this node does not hold.
    UnknownKey(KeyId),
    /// The traffic names one of this node's keys, but fails to decrypt with it. The traffic is forged, or comes from
    /// another cluster that uses the same key.
    BadTag,
    /// The traffic is unencrypted, but this node requires the sender to use a key.
    PlainHere,
    /// The traffic is encrypted, but this node has no cluster key.
    NoKeyHere,
}

/// The reason why a node derived new encryption keys for its datagrams.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RekeyReason {
    /// A counter that numbers the encrypted datagrams (the nonce) reached 2⁶³.
    CounterExhausted,
    /// Replay protection reached its limit: the node remembers the last datagram counters of 65,536 former senders.
    TooManySenders,
    /// A member has received more datagrams than this node has sent, so this machine was restored from a memory
    /// snapshot. Some datagrams were encrypted with reused counters (nonces), which exposes their content.
    Restored,
    /// An authentic datagram looked like a replay after a key was removed, so a holder of that key may have advanced
    /// the replay windows. Occurs at most once per key removal.
    KeyRemoved,
}

/// Counters of encrypted and rejected datagrams since the node started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SealStats {
    /// The number of datagrams encrypted and sent, excluding handshakes and handshake replies.
    pub sealed: u64,
    /// The number of datagrams decrypted and processed.
    pub opened: u64,
    /// The number of handshake datagrams sent, to learn which process listens at an address and which keys it holds.
    #[doc(alias = "handshakes")]
    pub greetings: u64,
    /// The number of handshake replies and announcements of this node's keys that were sent.
    #[doc(alias = "handshake_replies")]
    pub introductions: u64,
    /// The number of datagrams that could not be sent immediately, because the recipient had not answered a handshake.
    pub held: u64,
    /// The number of datagrams rejected for an invalid length, checksum or layout.
    pub malformed: u64,
    /// The number of datagrams rejected because this node holds none of their keys.
    pub unknown_key: u64,
    /// The number of datagrams rejected because they failed to decrypt.
    pub bad_tag: u64,
    /// The number of datagrams rejected as replays: duplicates, or overtaken by more than 2,048 later datagrams.
    pub replayed: u64,
    /// The number of datagrams rejected because this node itself sent them, or they were addressed to another process.
    pub misdirected: u64,
    /// The number of datagrams rejected because they were unencrypted.
    pub plain_refused: u64,
    /// The number of unencrypted notices received in which a peer reports that it could not decrypt a datagram from
    /// this node.
    pub hints: u64,
}
