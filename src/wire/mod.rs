//! Bounded, versioned bytes: the envelope of a datagram, the tag of a frame, the codec and the limits.
//!
//! ```text
//! preamble   'u' 'n' low high version kind | checksum (4)         never changes, in any version
//! datagram   preamble | cluster (8) | sender (8) | body           at most MAX_DATAGRAM_BYTES
//! beacon     preamble, of kind 0 | body of its own, see discovery
//! sealed     preamble, of kinds 240 to 246 | see `encryption`
//! versions   preamble, of kind 255                                the only answer to an unreadable version
//! frame      the first of either side: preamble | body            at most MAX_FRAME_BYTES
//!            every other one: kind | checksum (4) | body          at most MAX_FRAME_BYTES
//! ```
//!
//! A message names the versions that its sender speaks, and the version in which it is written. This is the highest
//! version that the sender is known to share with the receiver. If the sender knows nothing of the receiver, it is the
//! lowest version that the sender speaks.
//!
//! This module knows bytes and limits, but not what the bodies mean. Nothing here allocates more than the length of the
//! input, and no input causes a panic: bytes that cannot be decoded are [`Malformed`], to be counted and dropped.

mod checksum;
mod codec;
mod envelope;
mod frame;
mod limits;
mod versions;

pub use codec::{Malformed, decode, decode_and_advance, decode_prefix, encode, encode_append, encoded_len};
pub use envelope::{
    DATAGRAM_KIND_BEACON, DATAGRAM_KIND_VERSIONS, DIAGNOSTIC_BEACON_CLUSTER_HASH, Envelope, MAX_DATAGRAM_BODY_BYTES,
    MAX_PADDED_BODY_BYTES, WirePreamble, append_padded_body, begin_datagram, cluster_name_hash, datagram_kind,
    encode_preamble, finish_datagram, finish_datagram_in_version, parse_padded_body, verify_datagram,
    verify_first_frame,
};
pub use frame::{begin_frame, begin_frame_with_capacity, finish_frame, parse_frame};
pub use limits::{
    ENCRYPTION_OVERHEAD_BYTES, MAX_CONTROL_FRAME_BYTES, MAX_DATAGRAM_BYTES, MAX_FRAME_BYTES, MAX_MEMBERS,
    MAX_PLAINTEXT_BYTES, MIN_MTU_SAFE_DATAGRAM_BYTES,
};
pub use versions::{MAX_PROTOCOL_VERSION, MIN_PROTOCOL_VERSION, Versions};
