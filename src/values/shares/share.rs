//! Shares: the rows that make up a value that several replicas write at the same time.
//!
//! ```text
//!   key of the row     length of K (2) │ K, encoded │ part: nothing, or an element │ replica (8)
//!   value of the row   hash of the node's name (8) │ lineage, where each replica has one share of a key │ payload
//! ```
//!
//! Each replica puts only its own shares, so two replicas never write the same row at the same time. Only an import and
//! a [restore](super::restored_shares) put those of others. Every replica may remove the shares that it has seen. The
//! value of a key is computed from its shares when it is read.

use serde::Serialize;

use crate::id::{NodeId, ReplicaId};
use crate::store::MAX_KEY;
use crate::time::Stamp;

pub use super::share_rows::ReplicaShareRows;
use crate::values::codec::encoded_bytes::EncodedBytes;
use crate::values::codec::row_codec::{RowError, encode_key_inline};

const KEY_LENGTH_PREFIX_BYTES: usize = 2;
const REPLICA_ID_BYTES: usize = 8;

/// Maximum length of a key and a part of its value together, in bytes.
pub const MAX_REPLICA_SHARE_KEY_BYTES: usize = MAX_KEY - KEY_LENGTH_PREFIX_BYTES - REPLICA_ID_BYTES;

const NODE_NAME_HASH_BYTES: usize = 8;

/// What a [removal record](super::removal_record) has in place of the hash of a node's name.
pub(in crate::values) const REMOVAL_RECORD_NODE_HASH: u64 = u64::MAX - 1;

/// What a restored share of a counter has there. Its version does not say how old its amount is.
pub(in crate::values) const RESTORED_NODE_HASH: u64 = u64::MAX - 2;

/// The author of a share: a process and its node. By the hash of the node's name, the next process of the
/// node recognizes the share.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaShareAuthor {
    /// The process.
    pub replica: ReplicaId,
    /// The hash of the node's name. The share of a counter has the id of its run instead.
    pub node: u64,
}

impl ReplicaShareAuthor {
    /// The author for this process of a node.
    pub fn new(replica: ReplicaId, node: &NodeId) -> Self {
        Self { replica, node: xxhash_rust::xxh3::xxh3_64(node.as_str().as_bytes()) }
    }
}

/// How a table stores the shares of a value.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicaShareLayout {
    /// Its suffix in the name of the store table.
    pub table_suffix: &'static str,
    /// Whether each replica has one share of a key, which says which other shares it replaces.
    pub has_lineage: bool,
    /// How many bytes it adds to the key that the application gives.
    pub extra_key_bytes: usize,
}

/// A share, decoded from its row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DecodedReplicaShare<'a> {
    /// Its author.
    pub author: ReplicaShareAuthor,
    /// The part of the value: an element of a set, or the hash of a row of a bag. Empty if each
    /// replica has one share of a key.
    pub part: &'a [u8],
    /// The stamp in its lineage. Zero if it has none, or if that is still a part of `payload`.
    pub version: Stamp,
    /// Its content.
    pub payload: &'a [u8],
}

/// Encodes a key for a table whose values have this layout, or are whole rows (`None`).
///
/// # Errors
/// [`RowError::KeyTooLong`], with the maximum length that the layout allows, or the reason why the key cannot be
/// encoded.
pub fn encode_key_for_layout<K: Serialize + ?Sized>(
    key: &K,
    form: Option<ReplicaShareLayout>,
) -> Result<EncodedBytes, RowError> {
    let Some(form) = form else { return encode_key_inline(key) };
    let most = MAX_REPLICA_SHARE_KEY_BYTES - form.extra_key_bytes;
    match encode_key_inline(key) {
        Ok(key) if key.len() > most => Err(RowError::KeyTooLong { bytes: key.len(), most }),
        Err(RowError::KeyTooLong { bytes, .. }) => Err(RowError::KeyTooLong { bytes, most }),
        key => key,
    }
}

/// The row key of a share.
///
/// # Errors
/// [`RowError::KeyTooLong`]: the part and the replica id need space in addition to the key.
pub fn replica_share_row_key(key: &[u8], part: &[u8], replica: ReplicaId) -> Result<Vec<u8>, RowError> {
    let length = u16::try_from(key.len()).unwrap_or(u16::MAX);
    let row = [&length.to_be_bytes(), key, part, &replica.0.to_be_bytes()].concat();
    let bytes = key.len() + part.len();
    if bytes > MAX_REPLICA_SHARE_KEY_BYTES {
        Err(RowError::KeyTooLong { bytes, most: MAX_REPLICA_SHARE_KEY_BYTES })
    } else {
        Ok(row)
    }
}

/// The row value of a share.
pub fn replica_share_row_value(author: ReplicaShareAuthor, payload: &[u8]) -> Vec<u8> {
    [&author.node.to_be_bytes(), payload].concat()
}

/// The encoded key that a share belongs to; `None` if these bytes are not the row key of a share.
pub(in crate::values) fn user_key_of_row_key(row_key: &[u8]) -> Option<&[u8]> {
    split_replica_share_key(row_key).map(|(key, ..)| key)
}

/// The element of a set, or the hash of a row of a bag; `None` if these bytes are not the row key of a share.
pub(crate) fn part_of_row_key(row_key: &[u8]) -> Option<&[u8]> {
    split_replica_share_key(row_key).map(|(_, part, _)| part)
}

/// The part of the row key of a share that is the same for all authors.
pub(in crate::values) fn row_key_without_replica(row_key: &[u8]) -> &[u8] {
    &row_key[..row_key.len().saturating_sub(REPLICA_ID_BYTES)]
}

fn split_replica_share_key(row_key: &[u8]) -> Option<(&[u8], &[u8], ReplicaId)> {
    let (length, rest) = row_key.split_first_chunk::<KEY_LENGTH_PREFIX_BYTES>()?;
    let (key, rest) = rest.split_at_checked(usize::from(u16::from_be_bytes(*length)))?;
    let (part, replica) = rest.split_last_chunk::<REPLICA_ID_BYTES>()?;
    Some((key, part, ReplicaId(u64::from_be_bytes(*replica))))
}

/// Reads the share in a row.
///
/// # Errors
/// [`RowError::Decode`] if the bytes are not a share.
pub(in crate::values) fn decode_replica_share<'a>(
    row_key: &'a [u8],
    row_value: &'a [u8],
) -> Result<DecodedReplicaShare<'a>, RowError> {
    let foreign = |what| RowError::Decode { what, why: "the row is not a valid CRDT share".to_owned() };
    let (_, part, replica) = split_replica_share_key(row_key).ok_or_else(|| foreign("key"))?;
    let (node, payload) = row_value.split_first_chunk::<NODE_NAME_HASH_BYTES>().ok_or_else(|| foreign("value"))?;
    Ok(DecodedReplicaShare {
        author: ReplicaShareAuthor { replica, node: u64::from_be_bytes(*node) },
        part,
        version: Stamp::default(),
        payload,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_decode_as_encoded_and_prefixes_separate_keys() {
        let author = ReplicaShareAuthor::new(ReplicaId(7), &NodeId::new("larry").unwrap());
        let (key, value) = (
            replica_share_row_key(b"ab", b"part", author.replica).unwrap(),
            replica_share_row_value(author, b"payload"),
        );
        assert_eq!(
            decode_replica_share(&key, &value),
            Ok(DecodedReplicaShare { author, part: b"part", version: Stamp::default(), payload: b"payload" })
        );
        assert_eq!(user_key_of_row_key(&key), Some(&b"ab"[..]));
        assert!(key.starts_with(b"\0\x02ab"));
        assert!(
            !key.starts_with(b"\0\x01a")
                && !replica_share_row_key(b"a", b"b", author.replica).unwrap().starts_with(b"\0\x02ab")
        );
    }

    #[test]
    fn invalid_shares_and_keys_that_are_too_long_are_errors() {
        let author = ReplicaShareAuthor::new(ReplicaId(7), &NodeId::new("larry").unwrap());
        let (key, value) =
            (replica_share_row_key(b"ab", b"", author.replica).unwrap(), replica_share_row_value(author, b""));
        assert_eq!(decode_replica_share(&key, &value).map(|share| share.payload), Ok(&b""[..]));
        for length in 0..key.len() {
            assert!(
                matches!(decode_replica_share(&key[..length], &value), Err(RowError::Decode { what: "key", .. })),
                "{length}"
            );
        }
        assert!(matches!(decode_replica_share(&key, &value[1..]), Err(RowError::Decode { what: "value", .. })));
        let room = MAX_REPLICA_SHARE_KEY_BYTES - 2;
        assert_eq!(replica_share_row_key(b"ab", &vec![0; room], author.replica).unwrap().len(), MAX_KEY);
        assert_eq!(
            replica_share_row_key(b"ab", &vec![0; room + 1], author.replica),
            Err(RowError::KeyTooLong { bytes: MAX_REPLICA_SHARE_KEY_BYTES + 1, most: MAX_REPLICA_SHARE_KEY_BYTES })
        );
    }
}
