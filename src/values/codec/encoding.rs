//! The encodings of the values of a table.
//!
//! ```text
//!   Compact   postcard: no names, no types     smallest and fastest; fields and variants can only be appended
//!   Named     MessagePack, fields by name      nodes may know more or fewer fields than others
//! ```

use std::ops::Deref;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::dropped_fields::DroppedFields;
use super::encoded_bytes::EncodedBytes;
use super::extension::AllowedExtTypes;
use super::format::{Format, MessagePack, Postcard};
use super::msgpack::is_byte_permutation;
use super::round_trip::{EncodeRules, ValueUsage, check_key, encode_checked, encode_for_comparison};
use super::row_codec::{RowError, check_value_len, decode_value};
use super::unknown_fields::{UnknownFieldPolicy, keep_unknown_fields};

/// The serialization format of the values in an [`Lww`](crate::values::Lww) table: [`Compact`] or [`Named`].
///
/// This trait is sealed, because all nodes must support the same encodings. Both encodings reject a value that [does
/// not round-trip through serialization](crate::versions#values-that-do-not-round-trip).
pub trait Encoding: sealed::SealedEncoding + 'static {
    /// The suffix of the name of the store table.
    #[doc(hidden)]
    const SUFFIX: Option<&'static str>;

    /// Encodes a value. With `checked`, returns an error if the bytes would not decode to the same value.
    #[doc(hidden)]
    fn bytes<V>(value: &V, checked: bool) -> Result<impl Deref<Target = [u8]>, RowError>
    where
        V: Serialize + DeserializeOwned;

    /// Decodes a value.
    #[doc(hidden)]
    fn value<V: DeserializeOwned>(bytes: &[u8]) -> Result<V, RowError>;

    /// Encodes a value that was made from the one in `old`. Keeps the fields of `old` that `V` does not have.
    #[doc(hidden)]
    fn update<V: Serialize + DeserializeOwned>(old: &[u8], value: &V) -> Result<Vec<u8>, RowError>;
}

/// The default, positional encoding of table values: [postcard](https://postcard.jamesmunns.com).
///
/// The rows contain neither field names nor types. The table records those once, and [refuses a type](crate::versions)
/// that would misread its rows.
///
/// A value that [does not round-trip through serialization](crate::versions#values-that-do-not-round-trip) is rejected
/// with [`RowError::OneWay`]. To check this, every written value is deserialized once, and rejected if that fails or
/// yields a different enum variant. A node's first hundred writes to a table, and one in sixteen after that, are also
/// rejected if the result differs in any other way. `insert` skips the check for types that consist only of numbers,
/// `bool`, `char`, `String`, `Vec`, `Box`, `Option`, tuples and arrays.
#[doc(alias = "postcard")]
#[derive(Debug)]
pub enum Compact {}

/// The self-describing encoding of table values, for schema evolution: [MessagePack](https://msgpack.org) with field
/// names.
///
/// This encoding also supports `#[serde(tag)]`, `untagged`, `flatten` and `serde_json::Value`, with [a few
/// exceptions](crate::versions#values-that-do-not-round-trip). Rows contain the field names, so they are larger than
/// with [`Compact`].
///
/// Two versions of a program can read each other's rows. Unknown fields are ignored. A missing field takes its
/// `#[serde(default)]`, or `None` if it is an `Option`. [`Table::update`](crate::Table::update) preserves the fields
/// that this program does not know, whereas [`Table::insert`](crate::Table::insert) replaces the whole row and drops
/// them.
///
/// A table must use the same encoding on all nodes. To change the encoding, open a table with a new name. Once all
/// nodes use both tables, copy the rows with `new.insert_many(old.iter())`.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use serde::{Deserialize, Serialize};
/// use unisono::{Lww, Table, table::Named};
///
/// #[derive(Serialize, Deserialize)]
/// struct Car {
///     space: u32,
///     // Added in a later version, whose nodes run alongside older ones.
///     #[serde(default, skip_serializing_if = "Option::is_none")]
///     colour: Option<String>,
/// }
///
/// let cars: Table<String, Lww<Car, Named>> = cluster.table("cars")?;
/// cars.insert("B-AB 123", &Car { space: 417, colour: None })?;
/// assert_eq!(cars.get("B-AB 123").unwrap().space, 417);
/// # Ok(()) }).unwrap();
/// ```
#[doc(alias("MessagePack", "msgpack"))]
#[derive(Debug)]
pub enum Named {}

impl Encoding for Compact {
    const SUFFIX: Option<&'static str> = None;

    fn bytes<V>(value: &V, checked: bool) -> Result<impl Deref<Target = [u8]>, RowError>
    where
        V: Serialize + DeserializeOwned,
    {
        encode_and_check::<V, Self>(value, checked)
    }

    #[inline]
    fn value<V: DeserializeOwned>(bytes: &[u8]) -> Result<V, RowError> {
        decode_value(bytes)
    }

    fn update<V: Serialize + DeserializeOwned>(_: &[u8], value: &V) -> Result<Vec<u8>, RowError> {
        encode_compact_checked(value)
    }
}

impl Encoding for Named {
    const SUFFIX: Option<&'static str> = Some("named");

    fn bytes<V>(value: &V, checked: bool) -> Result<impl Deref<Target = [u8]>, RowError>
    where
        V: Serialize + DeserializeOwned,
    {
        encode_and_check::<V, Self>(value, checked)
    }

    fn value<V: DeserializeOwned>(bytes: &[u8]) -> Result<V, RowError> {
        decode_named(bytes, None)
    }

    fn update<V: Serialize + DeserializeOwned>(old: &[u8], value: &V) -> Result<Vec<u8>, RowError> {
        with_unknown_fields::<V>(old, &encode_and_check::<V, Self>(value, true)?, UnknownFieldPolicy::Refuse)
    }
}

/// Decodes a value with names, and adds the fields that `V` does not have to `dropped`.
pub(crate) fn decode_named<V: DeserializeOwned>(
    bytes: &[u8],
    dropped: Option<&mut DroppedFields>,
) -> Result<V, RowError> {
    let value = MessagePack::decode_noting_drops(bytes, dropped.unwrap_or(&mut DroppedFields::default()));
    value.map_err(|failure| RowError::Decode { what: "value", why: failure.into_text() })
}

/// Encodes a saved state or a job.
pub(crate) fn encode_state<V: Serialize + DeserializeOwned>(value: &V) -> Result<Vec<u8>, RowError> {
    let extensions = AllowedExtTypes::NestedNulls;
    let mut bytes = EncodedBytes::new();
    encode_row_value::<V, MessagePack>(value, EncodeRules { extensions, ..ValueUsage::Stored.into() }, &mut bytes)?;
    Ok(bytes.into_vec())
}

/// As [`Encoding::update`] of [`Named`], for a state that is encoded. It drops the unknown fields that have no place.
pub(crate) fn update_state<V: Serialize + DeserializeOwned>(old: &[u8], new: &[u8]) -> Result<Vec<u8>, RowError> {
    with_unknown_fields::<V>(old, new, UnknownFieldPolicy::Drop)
}

fn with_unknown_fields<V>(old: &[u8], new: &[u8], policy: UnknownFieldPolicy) -> Result<Vec<u8>, RowError>
where
    V: Serialize + DeserializeOwned,
{
    carry_unknown_fields(old, new, policy, |bytes| {
        encode_for_comparison::<V, MessagePack>(&Named::value(bytes)?, AllowedExtTypes::NestedNulls)
            .map_err(|error| RowError::not_written("value", &error))
    })
}

/// `as_known` decodes a value and encodes it again, which leaves only the fields that its type has.
fn carry_unknown_fields(
    old: &[u8],
    new: &[u8],
    policy: UnknownFieldPolicy,
    as_known: fn(&[u8]) -> Result<EncodedBytes, RowError>,
) -> Result<Vec<u8>, RowError> {
    let known = as_known(old)?;
    if is_byte_permutation(&known, old) {
        return Ok(new.to_vec());
    }
    let reads_as = |bytes: &[u8], value: &[u8]| {
        let Ok(read) = as_known(bytes) else { return false };
        // `value` itself need not come back equal.
        is_byte_permutation(&read, value) || as_known(value).is_ok_and(|value| is_byte_permutation(&read, &value))
    };
    let bytes = keep_unknown_fields(new, old, &known, &reads_as, policy)?;
    check_value_len(&bytes)?;
    Ok(bytes)
}

/// Encodes an element of a set or a bag.
pub(crate) fn encode_element<V: Serialize + DeserializeOwned>(
    element: &V,
    usage: ValueUsage,
) -> Result<EncodedBytes, RowError> {
    let mut bytes = EncodedBytes::new();
    encode_row_value::<V, Postcard>(element, usage.into(), &mut bytes)?;
    Ok(bytes)
}

/// As [`Encoding::bytes`] of [`Compact`], for the parts of values that consist of shares.
pub fn encode_compact_checked<V: Serialize + DeserializeOwned>(value: &V) -> Result<Vec<u8>, RowError> {
    encode_and_check::<V, Compact>(value, true).map(EncodedBytes::into_vec)
}

fn encode_and_check<V, E>(value: &V, is_compared: bool) -> Result<EncodedBytes, RowError>
where
    V: Serialize + DeserializeOwned,
    E: Encoding,
{
    let mut bytes = EncodedBytes::new();
    E::encode_into(value, ValueUsage::stored(is_compared), &mut bytes)?;
    Ok(bytes)
}

#[inline]
fn encode_row_value<V, F>(value: &V, rules: EncodeRules, bytes: &mut EncodedBytes) -> Result<(), RowError>
where
    V: Serialize + DeserializeOwned,
    F: Format,
{
    let encoded = encode_checked::<V, F>(value, rules, bytes);
    encoded.map_err(|error| RowError::not_written("value", &error))?;
    check_value_len(bytes)
}

/// As [`check_key`], with the error of a row.
#[inline]
pub(crate) fn check_key_round_trip<K>(bytes: &[u8], is_compared: bool) -> Result<(), RowError>
where
    K: Serialize + DeserializeOwned,
{
    check_key::<K>(bytes, is_compared).map_err(|error| RowError::not_written("key", &error))
}

mod sealed {
    use super::{
        DeserializeOwned, EncodedBytes, MessagePack, Postcard, RowError, Serialize, ValueUsage, encode_row_value,
    };

    pub trait SealedEncoding {
        /// Replaces `bytes` by the encoding of a value.
        #[doc(hidden)]
        fn encode_into<V>(value: &V, usage: ValueUsage, bytes: &mut EncodedBytes) -> Result<(), RowError>
        where
            V: Serialize + DeserializeOwned;
    }

    impl SealedEncoding for super::Compact {
        #[inline]
        fn encode_into<V>(value: &V, usage: ValueUsage, bytes: &mut EncodedBytes) -> Result<(), RowError>
        where
            V: Serialize + DeserializeOwned,
        {
            encode_row_value::<V, Postcard>(value, usage.into(), bytes)
        }
    }

    impl SealedEncoding for super::Named {
        fn encode_into<V>(value: &V, usage: ValueUsage, bytes: &mut EncodedBytes) -> Result<(), RowError>
        where
            V: Serialize + DeserializeOwned,
        {
            encode_row_value::<V, MessagePack>(value, usage.into(), bytes)
        }
    }
}

#[cfg(test)]
mod tests;
