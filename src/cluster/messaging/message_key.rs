//! [`MessageKey`]: the encoded key of an entity, and its place in a call between nodes.
//!
//! ```text
//!   body of a call to a shard:  length of the key (2 bytes, little endian) │ key │ value
//! ```

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

use super::error::MessageError;
use crate::driver::panic_guard::catch_panic;
use crate::roles::shard_of_hash;
use crate::util::text::excerpt;
use crate::values::codec::message::decode_by_position;
use crate::values::codec::message_encoder::encode_entity_key;
use crate::values::to_json;

/// Maximum length of an encoded key, in bytes.
const MAX_ENTITY_KEY_BYTES: u16 = 1_024;

/// An encoded key. The hash comes first, so that most comparisons do not read the bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MessageKey {
    hash: u64,
    bytes: Bytes,
}

impl MessageKey {
    pub(crate) fn encode<K: Serialize + ?Sized>(key: &K) -> Result<Self, MessageError> {
        let bytes = encode_entity_key(key).map_err(|why| MessageError::NotUnderstood { why })?;
        if bytes.len() > MAX_ENTITY_KEY_BYTES.into() {
            return Err(MessageError::TooLarge { bytes: bytes.len(), limit: MAX_ENTITY_KEY_BYTES.into() });
        }
        Ok(Self::from_encoded(bytes.into()))
    }

    pub(crate) fn from_encoded(bytes: Bytes) -> Self {
        Self { hash: xxh3_64(&bytes), bytes }
    }

    pub(crate) fn encoded(&self) -> &Bytes {
        &self.bytes
    }

    /// The value. Other bytes than those that the value encodes to are refused: they would give it a second entity.
    pub(crate) fn decode<K: Serialize + DeserializeOwned>(&self) -> Result<K, String> {
        let key = decode_by_position(&self.bytes).map_err(|why| format!("invalid entity key: {why}"))?;
        if encode_entity_key(&key)? != self.bytes {
            return Err(format!("the entity key is not the canonical encoding of a {}", std::any::type_name::<K>()));
        }
        Ok(key)
    }

    /// The key for people: as JSON, or else its bytes. This runs code of the application.
    pub(crate) fn describe<K: Serialize + DeserializeOwned>(&self) -> String {
        match catch_panic(|| to_json(&self.decode::<K>()?)) {
            Ok(Ok(json)) => excerpt(&json),
            _ => excerpt(&self.bytes.escape_ascii()),
        }
    }

    /// The index of its shard.
    pub(crate) fn shard(&self, shards: u32) -> u32 {
        shard_of_hash(self.hash, shards)
    }

    /// A copy that does not keep the frame alive in which the key arrived.
    pub(super) fn detached(&self) -> Self {
        Self { hash: self.hash, bytes: Bytes::copy_from_slice(&self.bytes) }
    }

    /// The body of a message with this key.
    pub(super) fn prepend_to(&self, value: &[u8]) -> Bytes {
        let length = u16::try_from(self.bytes.len()).unwrap_or(u16::MAX);
        [&length.to_le_bytes()[..], &self.bytes[..], value].concat().into()
    }

    /// What [`prepend_to`](Self::prepend_to) adds.
    pub(super) fn prefix_len(&self) -> usize {
        2 + self.bytes.len()
    }

    /// Takes the key from the beginning of a body.
    pub(super) fn split_from(body: &mut Bytes) -> Option<Self> {
        let (length, rest) = body.split_first_chunk()?;
        let length = Some(u16::from_le_bytes(*length)).filter(|length| *length <= MAX_ENTITY_KEY_BYTES)?;
        let hash = xxh3_64(rest.get(..length.into())?);
        let mut bytes = body.split_to(2 + usize::from(length));
        bytes::Buf::advance(&mut bytes, 2);
        Some(Self { hash, bytes })
    }
}
