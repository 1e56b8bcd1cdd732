//! The envelope in front of every datagram.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::checksum::{CHECKSUM_BYTES, checksum, is_checksum_valid};
use super::{MAX_DATAGRAM_BYTES, MAX_FRAME_BYTES, MAX_PLAINTEXT_BYTES, Malformed, Versions};
use crate::id::ReplicaId;

/// The kind of a beacon. Discovery reads its body, and its envelope ends after the checksum.
pub const DATAGRAM_KIND_BEACON: u8 = 0;

/// Stands for the cluster in the beacon of a doctor, so that no node takes its sender for a joining node.
pub const DIAGNOSTIC_BEACON_CLUSTER_HASH: u64 = u64::from_be_bytes(*b"\xffdoctor\xff");

/// The kind of a message that only names the versions that its sender speaks. It answers a datagram that the sender
/// could not read. It is read in any version, and never answered.
pub const DATAGRAM_KIND_VERSIONS: u8 = 255;

/// The largest body of a datagram of rows: the limit without the envelope.
pub const MAX_DATAGRAM_BODY_BYTES: usize = MAX_PLAINTEXT_BYTES - Envelope::BYTES;

/// The largest body that can be padded.
pub const MAX_PADDED_BODY_BYTES: usize = MAX_DATAGRAM_BODY_BYTES - 2;

const PROTOCOL_MAGIC: [u8; 2] = *b"un";

/// The initial capacity of a datagram, in bytes: as much as most datagrams need.
const INITIAL_DATAGRAM_CAPACITY: usize = 512;

/// Where the checksum begins. It covers everything before it except the magic bytes, and everything after it.
const CHECKSUM_OFFSET: usize = 6;

/// The length of the preamble with its checksum, which is also the length of the shortest envelope.
const PREAMBLE_BYTES: usize = CHECKSUM_OFFSET + CHECKSUM_BYTES;

/// The first bytes of a datagram, and of the first frame that either side sends on a stream. They are the same in all
/// versions permanently, so that any two nodes can at least report that they do not understand each other.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WirePreamble {
    /// The versions that the sender speaks.
    pub versions: Versions,
    /// The version in which the message is written.
    pub version: u8,
    /// The kind of the message.
    pub kind: u8,
}

/// The hash that stands for the name of a cluster, in eight bytes.
pub fn cluster_name_hash(name: &str) -> u64 {
    xxh3_64(name.as_bytes())
}

/// The kind of a datagram of this protocol, in any version.
pub fn datagram_kind(datagram: &[u8]) -> Result<u8, Malformed> {
    match datagram {
        [magic_1, magic_2, _, _, _, kind, ..] if [*magic_1, *magic_2] == PROTOCOL_MAGIC => Ok(*kind),
        _ => Err(Malformed),
    }
}

/// Begins a datagram of a kind, with placeholders for the versions and the checksum. [`finish_datagram_in_version`]
/// fills them in when the datagram is complete.
pub fn begin_datagram(kind: u8) -> Vec<u8> {
    // Most datagrams are much smaller than the maximum, and memory for a few hundred bytes is the cheapest.
    let mut datagram = Vec::with_capacity(INITIAL_DATAGRAM_CAPACITY);
    datagram.extend_from_slice(&encode_preamble(0, Versions { low: 0, high: 0 }, kind));
    datagram
}

/// The bytes of a preamble, with a placeholder for the checksum.
pub fn encode_preamble(version: u8, versions: Versions, kind: u8) -> [u8; PREAMBLE_BYTES] {
    [PROTOCOL_MAGIC[0], PROTOCOL_MAGIC[1], versions.low, versions.high, version, kind, 0, 0, 0, 0]
}

/// Completes a datagram that [`begin_datagram`] began, in one of the versions that its sender speaks.
pub fn finish_datagram_in_version(version: u8, versions: Versions, mut datagram: Vec<u8>) -> Bytes {
    datagram[2..5].copy_from_slice(&[versions.low, versions.high, version]);
    let sum = checksum(checksum_seed(&datagram), &datagram[PREAMBLE_BYTES..]);
    datagram[CHECKSUM_OFFSET..PREAMBLE_BYTES].copy_from_slice(&sum);
    datagram.into()
}

/// Completes a datagram in the lowest version of this build.
pub fn finish_datagram(datagram: Vec<u8>) -> Bytes {
    finish_datagram_in_version(Versions::OURS.low, Versions::OURS, datagram)
}

/// The preamble of a datagram, and the bytes after its checksum. Fails if the checksum is wrong.
pub fn verify_datagram(datagram: &[u8]) -> Result<(WirePreamble, &[u8]), Malformed> {
    if datagram.len() > MAX_DATAGRAM_BYTES { Err(Malformed) } else { verify_first_frame(datagram) }
}

/// As [`verify_datagram`], for the first frame of a stream, which may be longer.
pub fn verify_first_frame(bytes: &[u8]) -> Result<(WirePreamble, &[u8]), Malformed> {
    let kind = datagram_kind(bytes)?;
    let (front, rest) = bytes.split_at_checked(PREAMBLE_BYTES).ok_or(Malformed)?;
    let (versions, version) = (Versions { low: front[2], high: front[3] }, front[4]);
    if bytes.len() <= MAX_FRAME_BYTES
        && versions.has(version)
        && is_checksum_valid(&front[CHECKSUM_OFFSET..], checksum_seed(front), rest)
    {
        Ok((WirePreamble { versions, version, kind }, rest))
    } else {
        Err(Malformed)
    }
}

/// The versions, the version and the kind, as the seed of the checksum.
fn checksum_seed(bytes: &[u8]) -> u64 {
    u64::from(u32::from_be_bytes([bytes[2], bytes[3], bytes[4], bytes[5]]))
}

/// Appends a body of at most [`MAX_PADDED_BODY_BYTES`] bytes, after its length. With `fill`, pads the datagram
/// to [`MAX_PLAINTEXT_BYTES`]: a sender that is not known yet gets no longer answer than it sent.
pub fn append_padded_body(datagram: &mut Vec<u8>, body: &[u8], fill: bool) {
    let length = u16::try_from(body.len()).expect("a body fits a datagram");
    datagram.extend_from_slice(&length.to_be_bytes());
    datagram.extend_from_slice(body);
    if fill {
        datagram.resize(MAX_PLAINTEXT_BYTES, 0);
    }
}

/// The body that [`append_padded_body`] appended.
pub fn parse_padded_body(padded: &[u8]) -> Result<&[u8], Malformed> {
    let (length, rest) = padded.split_first_chunk::<2>().ok_or(Malformed)?;
    rest.get(..usize::from(u16::from_be_bytes(*length))).ok_or(Malformed)
}

/// The envelope in front of the body of a datagram.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Envelope {
    /// The kind of the body.
    pub kind: u8,
    /// The [`cluster_name_hash`] of the sender's cluster.
    pub cluster: u64,
    /// The replica that sends.
    pub sender: ReplicaId,
}

impl Envelope {
    /// The length of an envelope, in bytes.
    pub const BYTES: usize = PREAMBLE_BYTES + 8 + 8;

    /// The bytes of the envelope. Append the body, then call [`finish_datagram_in_version`].
    pub fn begin_datagram(&self) -> Vec<u8> {
        let mut bytes = begin_datagram(self.kind);
        bytes.extend_from_slice(&self.cluster.to_be_bytes());
        bytes.extend_from_slice(&self.sender.0.to_be_bytes());
        bytes
    }

    /// Splits the bytes after the checksum into envelope and body, for a datagram of this kind in a version that is
    /// understood.
    pub fn parse_after_preamble(kind: u8, rest: &[u8]) -> Result<(Self, &[u8]), Malformed> {
        let (cluster, rest) = rest.split_first_chunk().ok_or(Malformed)?;
        let (sender, body) = rest.split_first_chunk().ok_or(Malformed)?;
        let (cluster, sender) = (u64::from_be_bytes(*cluster), ReplicaId(u64::from_be_bytes(*sender)));
        Ok((Self { kind, cluster, sender }, body))
    }

    /// Splits a datagram into envelope and body, if this build speaks its version.
    pub fn parse_datagram(datagram: &[u8]) -> Result<(Self, &[u8]), Malformed> {
        let (front, rest) = verify_datagram(datagram)?;
        if Versions::OURS.has(front.version) { Self::parse_after_preamble(front.kind, rest) } else { Err(Malformed) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parsing_returns_the_envelope_and_body_that_were_written() {
        let envelope = Envelope { kind: 3, cluster: cluster_name_hash("parking"), sender: ReplicaId(42) };
        let mut bytes = envelope.begin_datagram();
        assert_eq!(bytes.len(), Envelope::BYTES);
        bytes.extend_from_slice(b"body");
        let mut bytes = finish_datagram(bytes).to_vec();
        assert_eq!(Envelope::parse_datagram(&bytes), Ok((envelope, &b"body"[..])));
        for short in 0..bytes.len() {
            assert_eq!(Envelope::parse_datagram(&bytes[..short]), Err(Malformed));
        }
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Envelope::parse_datagram(&bytes), Err(Malformed), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        bytes.resize(MAX_DATAGRAM_BYTES + 1, 0);
        assert_eq!(Envelope::parse_datagram(&bytes), Err(Malformed));
    }

    /// No version may ever change these bytes.
    #[test]
    fn the_preamble_is_pinned() {
        let versions = Versions { low: 2, high: 7 };
        let mut datagram = begin_datagram(9);
        datagram.extend_from_slice(b"body");
        let datagram = finish_datagram_in_version(5, versions, datagram);
        let sum = xxhash_rust::xxh3::xxh3_64_with_seed(b"body", 0x0207_0509).to_be_bytes();
        assert_eq!(datagram, [&b"un\x02\x07\x05\x09"[..], &sum[4..], b"body"].concat());
        assert_eq!(verify_datagram(&datagram), Ok((WirePreamble { versions, version: 5, kind: 9 }, &b"body"[..])));
        assert_eq!(Envelope::parse_datagram(&datagram), Err(Malformed), "it is of another version");
        assert_eq!(
            verify_datagram(&finish_datagram_in_version(8, versions, begin_datagram(9))),
            Err(Malformed),
            "none of those that its sender speaks"
        );
    }

    #[test]
    fn padding_is_removed() {
        let mut datagram = Vec::new();
        append_padded_body(&mut datagram, b"announce", true);
        assert_eq!(datagram.len(), MAX_PLAINTEXT_BYTES);
        assert_eq!(parse_padded_body(&datagram), Ok(&b"announce"[..]));
        assert_eq!(parse_padded_body(&datagram[..9]), Err(Malformed));
        assert_eq!(parse_padded_body(&datagram[..1]), Err(Malformed));
    }

    #[test]
    fn cluster_hashes_are_stable() {
        assert_eq!(cluster_name_hash("unisono"), 0x3f8f_d643_eff3_cd3c);
    }
}
