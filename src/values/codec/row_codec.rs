//! Encodes and decodes keys and values, and limits their length.
//!
//! The encoding is postcard. It contains no names and no types, so tables compare their [shapes](crate::values::shape).
//! Unlike postcard itself, decoding must use all bytes.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::encoded_bytes::EncodedBytes;
use super::extension::AllowedExtTypes;
use super::form::Form;
use super::format::{Format, Postcard};
use super::round_trip::{encode_as_key, encode_unchecked};
use super::value_error::{ValueCause, ValueError};
use crate::store::{MAX_KEY, MAX_VALUE};
use crate::util::text::Escaped;
use crate::values::shape::TypeMismatch;

/// The error returned when a key or value cannot be stored in a table, or a stored row does not match the table's
/// types.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RowError {
    /// The key serializes to zero bytes, as `()` does.
    #[error("the key encodes to zero bytes; use a key type that holds data, such as `String`")]
    KeyEmpty,
    /// The encoded key exceeds the size limit.
    #[error("the encoded key has {bytes} bytes, which exceeds the limit of {most}; use a shorter key, or a hash of it")]
    KeyTooLong {
        /// The length of the encoded key, in bytes. For a set, this includes the element.
        bytes: usize,
        /// The maximum length, in bytes.
        most: usize,
    },
    /// The encoded value is longer than [`TableConfig::MAX_VALUE`](crate::TableConfig::MAX_VALUE).
    #[error(
        "the encoded value has {bytes} bytes, which exceeds the limit of {MAX_VALUE}; split it across several rows, or \
         store a reference (if a merge made it this large, shrink it below the limit in one write, or remove its key)"
    )]
    ValueTooLong {
        /// The length of the encoded value, in bytes.
        bytes: usize,
    },
    /// The key or value failed to serialize.
    #[error(
        "the {what} cannot be serialized ({why}); change the value, or its `Serialize` implementation",
        why = Escaped(.why)
    )]
    Encode {
        /// The part of the row that failed: `"key"` or `"value"`.
        what: &'static str,
        /// The serializer's error message.
        why: String,
    },
    /// The key or value [does not round-trip](crate::versions#values-that-do-not-round-trip): its encoded bytes do not
    /// deserialize to the original.
    #[error("the {what} does not round-trip through serialization: {why}", why = Escaped(.why))]
    #[doc(alias = "NoRoundTrip")]
    OneWay {
        /// The part of the row that failed: `"key"` or `"value"`.
        what: &'static str,
        /// A description of where in the data the check failed, why, and how to fix it.
        why: String,
    },
    /// The update would drop fields that a newer version of the application wrote to the row.
    #[error(
        "the update would drop fields of the row that this version of the application does not know; run the update on \
         a node with the newer version, or replace the whole row with `insert`"
    )]
    #[doc(alias = "UnknownFields")]
    Unknown,
    /// The node has not finished its initial sync, so it does not know whether the row exists.
    #[error("this node has not joined yet; await `Cluster::wait_ready` before the first read")]
    NotReady,
    /// This program's types would misread the rows of the table, so the rows are hidden and writes fail.
    #[error(transparent)]
    TypesDiffer(#[from] Box<TypeMismatch>),
    /// The stored key or value failed to deserialize as the table's type.
    #[error(
        "the {what} does not match this table's type ({why}), because some node writes a different schema under this \
         table's name; give the new schema its own table",
        why = Escaped(.why)
    )]
    Decode {
        /// The part of the row that failed: `"key"` or `"value"`.
        what: &'static str,
        /// The deserializer's error message.
        why: String,
    },
}

impl RowError {
    /// `what` is `key` or `value`. Only values have a choice of encodings.
    #[cold]
    pub(in crate::values) fn not_written(what: &'static str, error: &ValueError) -> Self {
        let why = error.describe(match what {
            "key" => "keys always use the positional encoding, so use a plain key type, such as a tuple or a `String`",
            _ => "use a table of type `Lww<_, Named>`",
        });
        if matches!(error.cause, ValueCause::NotEncoded(_)) {
            Self::Encode { what, why }
        } else {
            Self::OneWay { what, why }
        }
    }
}

/// Encodes a key into 1 to [`MAX_KEY`] bytes.
///
/// Equal keys must have equal encodings. So a type with a random order of iteration, such as
/// `HashMap`, cannot be a key.
pub fn encode_key<K: Serialize + ?Sized>(key: &K) -> Result<Vec<u8>, RowError> {
    encode_key_inline(key).map(EncodedBytes::into_vec)
}

/// Encodes a value into at most [`MAX_VALUE`] bytes.
pub fn encode_value<V: Serialize + ?Sized>(value: &V) -> Result<Vec<u8>, RowError> {
    encode_value_inline(value).map(EncodedBytes::into_vec)
}

/// Decodes a key.
#[inline]
pub fn decode_key<K: DeserializeOwned>(bytes: &[u8]) -> Result<K, RowError> {
    decode_key_or_value("key", bytes)
}

/// Decodes a value.
#[inline]
pub fn decode_value<V: DeserializeOwned>(bytes: &[u8]) -> Result<V, RowError> {
    decode_key_or_value("value", bytes)
}

impl EncodedBytes {
    /// Replaces the bytes by those of [`encode_key`].
    #[inline]
    pub(crate) fn set_key<K: Serialize + ?Sized>(&mut self, key: &K) -> Result<(), RowError> {
        encode_as_key(key, self).map_err(|error| RowError::not_written("key", &error))?;
        match self.len() {
            0 => Err(RowError::KeyEmpty),
            bytes if bytes > MAX_KEY => Err(RowError::KeyTooLong { bytes, most: MAX_KEY }),
            _ => Ok(()),
        }
    }

    /// Checks neither the length, nor that the bytes can be decoded.
    #[inline]
    pub(in crate::values) fn set_by_position<T: Serialize + ?Sized>(
        &mut self,
        what: &'static str,
        item: &T,
    ) -> Result<(), RowError> {
        match encode_unchecked::<T, Postcard>(item, Form::Compact, AllowedExtTypes::None, self) {
            Ok(_) => Ok(()),
            Err(error) => Err(RowError::not_written(what, &error)),
        }
    }
}

/// As [`encode_key`], without an allocation for a short key.
#[inline]
pub fn encode_key_inline<K: Serialize + ?Sized>(key: &K) -> Result<EncodedBytes, RowError> {
    let mut bytes = EncodedBytes::new();
    bytes.set_key(key)?;
    Ok(bytes)
}

/// As [`encode_value`], without an allocation for a short value.
#[inline]
pub fn encode_value_inline<V: Serialize + ?Sized>(value: &V) -> Result<EncodedBytes, RowError> {
    let mut bytes = EncodedBytes::new();
    bytes.set_by_position("value", value)?;
    check_value_len(&bytes)?;
    Ok(bytes)
}

#[inline]
pub(in crate::values) fn check_value_len(bytes: &[u8]) -> Result<(), RowError> {
    if bytes.len() > MAX_VALUE { Err(RowError::ValueTooLong { bytes: bytes.len() }) } else { Ok(()) }
}

#[inline]
fn decode_key_or_value<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T, RowError> {
    Postcard::decode(bytes).map_err(|failure| RowError::Decode { what, why: failure.into_text() })
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct ParkingSpace {
        level: u8,
        number: u16,
    }

    struct FailsToSerialize;

    impl Serialize for FailsToSerialize {
        fn serialize<S: serde::Serializer>(&self, _serializer: S) -> Result<S::Ok, S::Error> {
            Err(serde::ser::Error::custom("no"))
        }
    }

    #[test]
    fn keys_and_values_decode_to_what_was_encoded() {
        let key = encode_key("B-417").unwrap();
        assert_eq!(decode_key::<String>(&key).unwrap(), "B-417");
        let space = ParkingSpace { level: 2, number: 417 };
        assert_eq!(decode_value::<ParkingSpace>(&encode_value(&space).unwrap()).unwrap(), space);
        assert_eq!(decode_value::<()>(&encode_value(&()).unwrap()), Ok(()));
    }

    #[test]
    fn bytes_are_the_same_on_the_stack_and_on_the_heap() {
        for length in [0, 1, 126, 127, 128, 129, MAX_VALUE - 3] {
            let text = "x".repeat(length);
            assert_eq!(encode_value(&text).unwrap(), postcard::to_stdvec(&text).unwrap(), "{length}");
        }
        assert!(matches!(encode_value_inline(&FailsToSerialize), Err(RowError::Encode { what: "value", .. })));
    }

    #[test]
    fn keys_have_a_minimum_and_a_maximum_length() {
        // Postcard takes two bytes for the length of such a long text.
        let longest = "k".repeat(MAX_KEY - 2);
        assert_eq!(encode_key(&longest).unwrap().len(), MAX_KEY);
        let error = encode_key(&format!("{longest}k")).unwrap_err();
        assert_eq!(error, RowError::KeyTooLong { bytes: MAX_KEY + 1, most: MAX_KEY });
        assert!(error.to_string().contains("the limit of 1024;"), "{error}");
        assert_eq!(encode_key(&()), Err(RowError::KeyEmpty));
    }

    #[test]
    fn values_have_a_maximum_length() {
        let longest = "v".repeat(MAX_VALUE - 3);
        assert_eq!(encode_value(&longest).unwrap().len(), MAX_VALUE);
        assert_eq!(encode_value(&format!("{longest}v")), Err(RowError::ValueTooLong { bytes: MAX_VALUE + 1 }));
    }

    #[test]
    fn rows_of_another_schema_are_errors_even_with_the_same_start() {
        let longer = encode_value(&(2u8, 417u16, "reserved")).unwrap();
        assert!(matches!(decode_value::<ParkingSpace>(&longer), Err(RowError::Decode { what: "value", .. })));
        let shorter = encode_value(&2u8).unwrap();
        assert!(matches!(decode_value::<ParkingSpace>(&shorter), Err(RowError::Decode { .. })));
        assert!(matches!(decode_key::<String>(&[9]), Err(RowError::Decode { what: "key", .. })));
    }
}
