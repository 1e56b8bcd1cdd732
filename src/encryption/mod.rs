//! The keyed wire: only processes that hold a key of the cluster can read or write its traffic.
//!
//! ```text
//!   Key ─▶ KeySet ─┬─▶ SealEndpoint     datagrams: handshakes, keys for each peer, counters, replay windows
//!                  ├─▶ BeaconCipher     beacons
//!                  └─▶ HandshakeInitiator, HandshakeResponder ─▶ SealedStream     streams: Noise, then records
//! ```
//!
//! Plain bytes and the time come in, sealed bytes go out, and the reverse. This module has no socket and no clock, and
//! does not know what the bytes mean. Datagrams and beacons need no randomness either, so the simulator runs this code.
//! `src/encryption/DESIGN.md` has the whole protocol.

mod beacons;
#[cfg_attr(not(feature = "encryption"), path = "crypto_absent.rs")]
mod crypto;
mod endpoint;
mod key;
mod key_set;
mod output;
mod packet;
mod peer_ciphers;
mod replay_window;
mod routes;
mod stream_handshake;
mod stream_records;
#[cfg(test)]
#[cfg(feature = "encryption")]
mod tests;

pub use beacons::{BeaconCipher, OpenedBeacon};
pub use endpoint::SealEndpoint;
pub use key::{Key, KeyError, KeyId};
pub use key_set::{KeySet, Mode, Protection};
pub use output::{NotAuthentic, RekeyReason, SealOutput, SealStats};
pub use packet::{SealEndpointId, SealHeader, SealedPacket, kind};
pub use stream_handshake::{HandshakeAcceptOutcome, HandshakeInitiator, HandshakeResponder, accept_handshake};
pub use stream_records::{
    MAX_SEALED_RECORD_BYTES, SealedStream, SealedStreamError, StreamRecordDecryptor, StreamRecordEncryptor,
};
