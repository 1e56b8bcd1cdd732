//! The layout of sealed datagrams.
//!
//! ```text
//! front (6) | sum (4) | sender (8) | receiver (8) | counter (8) | n (1) | n × key id (4) | n × (ciphertext | tag (16))
//! ```
//!
//! Everything before the first ciphertext, except the sum, is associated data. All n parts have the same plaintext,
//! each under another key. n is 1 if the sender knows which keys the receiver holds.

use std::net::SocketAddr;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::crypto::DerivedKey;
use super::key::{Key, KeyId, MAX_CLUSTER_KEYS};
use crate::wire::{self, Malformed, Versions};

/// The kinds of this module. They are read in every version of the protocol: another layout needs another kind.
pub mod kind {
    /// A datagram of an engine.
    pub const DATA: u8 = 240;
    /// The handshake datagram: asks which process listens at an address.
    pub const HANDSHAKE: u8 = 241;
    /// Answers a handshake, or announces the keys of the sender.
    pub const INTRODUCTION: u8 = 242;
    /// A beacon.
    pub const BEACON: u8 = 243;
    /// Plain: the sender could not open a datagram.
    pub const REJECTION_HINT: u8 = 244;
    /// The first frame of the side that opens a stream.
    pub const KEY_OFFER: u8 = 245;
    /// The answer to an offer.
    pub const KEY_CHOICE: u8 = 246;
}

/// The length of an authentication tag, in bytes.
pub(super) const AUTH_TAG_BYTES: usize = 16;

const BYTES_BEFORE_CHECKSUM: usize = 6;
/// The offset behind the front and the checksum.
const CHECKSUM_END_OFFSET: usize = BYTES_BEFORE_CHECKSUM + 4;
const SEAL_HEADER_FIELD_BYTES: usize = 3 * 8 + 1;

/// How much longer a datagram under one key is than its plaintext.
pub(super) const SEAL_OVERHEAD_BYTES: usize = CHECKSUM_END_OFFSET + SEAL_HEADER_FIELD_BYTES + 4 + AUTH_TAG_BYTES;

const _: () = assert!(
    SEAL_OVERHEAD_BYTES + 1 == wire::ENCRYPTION_OVERHEAD_BYTES,
    "the plaintext begins with the number of its key ids"
);

/// The name under which a process seals and opens. It is new at each start, and at each change of the address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SealEndpointId(pub u64);

impl SealEndpointId {
    /// The receiver of handshakes and beacons.
    pub const ANY_RECEIVER: Self = Self(0);

    /// Derives an id from `random` and the address. Two copies of a process have the same `random`, but not the same
    /// address.
    pub(super) fn derive(random: u64, address: SocketAddr) -> Self {
        Self(xxh3_64_with_seed(&wire::encode(&address), random).max(1))
    }
}

/// The fields in front of the keys.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SealHeader {
    /// One of [`kind`].
    pub kind: u8,
    /// The process that sealed the datagram.
    pub sender: SealEndpointId,
    /// The process that it is for.
    pub receiver: SealEndpointId,
    /// The nonce. It begins at 1.
    pub counter: u64,
}

impl SealHeader {
    /// The secret of this sender and receiver.
    pub(super) fn derive_key(&self, key: &Key, cluster: &str) -> DerivedKey {
        let label = if self.kind == kind::BEACON { "beacon" } else { "datagram" };
        key.derive(label, cluster, [&self.sender.0.to_be_bytes(), &self.receiver.0.to_be_bytes()])
    }

    /// Seals a plaintext, given in pieces, under each of these keys. The counter must not have been used.
    pub fn seal(&self, keys: &[Key], cluster: &str, text: &[&[u8]]) -> Bytes {
        let secrets: Vec<_> = keys.iter().map(|key| (key.id(), self.derive_key(key, cluster))).collect();
        self.seal_with_derived_keys(&secrets, text)
    }

    /// Like [`Self::seal`], with keys that are already derived.
    pub(super) fn seal_with_derived_keys(&self, secrets: &[(KeyId, DerivedKey)], text: &[&[u8]]) -> Bytes {
        let length: usize = text.iter().map(|piece| piece.len()).sum();
        let mut datagram = Vec::with_capacity(
            CHECKSUM_END_OFFSET + SEAL_HEADER_FIELD_BYTES + secrets.len() * (4 + length + AUTH_TAG_BYTES),
        );
        datagram.extend_from_slice(&wire::encode_preamble(Versions::OURS.low, Versions::OURS, self.kind));
        for field in [self.sender.0, self.receiver.0, self.counter] {
            datagram.extend_from_slice(&field.to_be_bytes());
        }
        datagram.push(u8::try_from(secrets.len()).expect("a node has few keys"));
        secrets.iter().for_each(|(id, _)| datagram.extend_from_slice(&id.0));
        let clear = datagram.len();
        for (_, secret) in secrets {
            let start = datagram.len();
            text.iter().for_each(|piece| datagram.extend_from_slice(piece));
            let (before, part) = datagram.split_at_mut(start);
            let tag = secret.encrypt(self.counter, &before[..clear], part);
            datagram.extend_from_slice(&tag);
        }
        finish_with_checksum(datagram)
    }
}

/// Completes a datagram or frame of this module with its versions and checksum.
pub(super) fn finish_with_checksum(bytes: Vec<u8>) -> Bytes {
    wire::finish_datagram_in_version(Versions::OURS.low, Versions::OURS, bytes)
}

/// A sealed datagram, of which nothing is authenticated yet.
#[derive(Debug)]
pub struct SealedPacket<'a> {
    /// Its fields.
    pub header: SealHeader,
    cleartext_header: &'a [u8],
    ciphertexts: &'a [u8],
}

impl<'a> SealedPacket<'a> {
    /// Checks length, sum and layout.
    pub fn parse(datagram: &'a [u8]) -> Result<Self, Malformed> {
        let (front, rest) = wire::verify_datagram(datagram)?;
        let ([sender, receiver, counter], rest) = split_leading_u64s(rest)?;
        let keys = usize::from(*rest.first().ok_or(Malformed)?);
        let (clear, parts) =
            datagram.split_at_checked(CHECKSUM_END_OFFSET + SEAL_HEADER_FIELD_BYTES + 4 * keys).ok_or(Malformed)?;
        let has_parts =
            (1..=MAX_CLUSTER_KEYS).contains(&keys) && parts.len() % keys == 0 && parts.len() / keys > AUTH_TAG_BYTES;
        let is_addressed = match front.kind {
            kind::DATA | kind::INTRODUCTION => receiver != 0,
            kind::HANDSHAKE | kind::BEACON => receiver == 0,
            _ => false,
        };
        let header = SealHeader {
            kind: front.kind,
            sender: SealEndpointId(sender),
            receiver: SealEndpointId(receiver),
            counter,
        };
        if has_parts && is_addressed && sender != 0 {
            Ok(Self { header, cleartext_header: clear, ciphertexts: parts })
        } else {
            Err(Malformed)
        }
    }

    /// The keys under which it is sealed, at least one.
    pub fn key_ids(&self) -> impl Iterator<Item = KeyId> + Clone + use<'a> {
        KeyId::parse_list(&self.cleartext_header[CHECKSUM_END_OFFSET + SEAL_HEADER_FIELD_BYTES..])
    }

    /// Opens the part of one key. The plaintext is in `buffer`, so a forgery allocates nothing.
    pub(super) fn open<'b>(&self, key: KeyId, secret: &DerivedKey, buffer: &'b mut Vec<u8>) -> Option<&'b [u8]> {
        let length = self.ciphertexts.len() / self.key_ids().count();
        let part = self.ciphertexts.chunks(length).nth(self.key_ids().position(|id| id == key)?)?;
        buffer.clear();
        buffer.extend_from_slice(self.cleartext_header);
        buffer[BYTES_BEFORE_CHECKSUM..CHECKSUM_END_OFFSET].fill(0);
        buffer.extend_from_slice(part);
        let (associated, text) = buffer.split_at_mut(self.cleartext_header.len());
        secret.decrypt(self.header.counter, associated, text).then_some(&text[..length - AUTH_TAG_BYTES])
    }
}

/// Splits off numbers of eight bytes.
pub(super) fn split_leading_u64s<const N: usize>(bytes: &[u8]) -> Result<([u64; N], &[u8]), Malformed> {
    let fields = bytes.as_chunks::<8>().0.first_chunk::<N>().ok_or(Malformed)?;
    Ok((fields.map(u64::from_be_bytes), &bytes[8 * N..]))
}
