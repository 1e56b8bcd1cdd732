//! The encodings of the values of a table.
//!
//! ```text
//!   Compact   postcard: no names, no types     smallest and fastest; all nodes need the same type
//!   Named     MessagePack, fields by name      nodes may know more or fewer fields than others
//! ```

use std::ops::Deref;

use rmpv::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::bounded_encode::EncodeGuard;
use super::row_codec::{EncodedBytes, RowError, decode_key, decode_value, encode_key_inline, guarded_encode_error};
use crate::store::MAX_VALUE;

/// How a table of [`Lww`](super::Lww) rows encodes its values: [`Compact`] or [`Named`].
///
/// Only this crate implements it, because all nodes must use the same encodings. In both, a value may be nested 256
/// levels deep; each struct, enum, list, map and option is one level.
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

/// The default encoding of values: [postcard](https://postcard.jamesmunns.com).
///
/// It contains neither names nor types, so all nodes need the same type. A program whose type has one more
/// field cannot read the rows.
///
/// A value that could not be read again is refused with [`RowError::OneWay`] when it is written. This affects types
/// with `#[serde(tag)]`, `untagged` or `flatten`, types such as `serde_json::Value`, and fields that
/// `skip_serializing_if` leaves out. So every written value is decoded once. The first hundred writes of a node to a
/// table, and one in sixteen after that, are also compared with the result. `insert` needs neither for a type that
/// consists only of numbers, `bool`, `char`, `String`, `Vec`, `Box`, `Option`, tuples and arrays.
#[doc(alias = "postcard")]
#[derive(Debug)]
pub enum Compact {}

/// Values as [MessagePack](https://msgpack.org) with field names, for types that change while the cluster runs.
///
/// It supports everything that serde supports, such as `#[serde(tag)]` and `serde_json::Value`. Rows contain the field
/// names, so they are larger than with [`Compact`].
///
/// Programs of two versions can read each other's rows. Unknown fields are ignored. A missing field takes its
/// `#[serde(default)]`, or `None` if it is an `Option`. [`Table::update`](crate::Table::update) keeps the fields that
/// this program does not know. [`Table::insert`](crate::Table::insert) writes the whole row, without them.
///
/// A table has the same encoding on all nodes. To change the encoding, open a table with another name. When all nodes
/// know both tables, copy the rows: `new.insert_many(old.iter())`.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = unisono::Cluster::builder().name("doc-named").port(0).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// use serde::{Deserialize, Serialize};
/// use unisono::{Lww, Table, table::Named};
///
/// #[derive(Serialize, Deserialize)]
/// struct Car {
///     space: u32,
///     // Came with a later version, whose nodes run beside those of the former.
///     #[serde(default, skip_serializing_if = "Option::is_none")]
///     colour: Option<String>,
/// }
///
/// let cars: Table<String, Lww<Car, Named>> = cluster.table("cars")?;
/// cars.insert("B-AB 123", &Car { space: 417, colour: None })?;
/// assert_eq!(cars.get("B-AB 123").unwrap().space, 417);
/// # Ok(())
/// # }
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
        super::bounded_decode::decode_msgpack(bytes).map_err(|why| RowError::Decode { what: "value", why })
    }

    fn update<V: Serialize + DeserializeOwned>(old: &[u8], value: &V) -> Result<Vec<u8>, RowError> {
        let new = Self::bytes(value, true)?;
        let known = encode_msgpack(&Self::value::<V>(old)?)?;
        if known == old {
            return Ok(new.to_vec());
        }
        let reads_as = |bytes: &[u8], value: &[u8]| {
            Self::value::<V>(bytes)
                .is_ok_and(|read| encode_msgpack(&read).is_ok_and(|read| is_byte_permutation(&read, value)))
        };
        let (mut whole, mut held) = (decode_untyped_msgpack(&new)?, decode_untyped_msgpack(old)?);
        let known_fields = decode_untyped_msgpack(&known)?;
        if let (Value::Map(fields), Value::Map(known_fields)) = (&mut held, &known_fields) {
            let all = fields.clone();
            // Drops the fields that are known by an alias: without such a field, the row decodes to another value.
            fields.retain(|(name, _)| {
                let others = || all.iter().filter(|(other, _)| other != name).cloned().collect();
                find_map_key(known_fields, name).is_some()
                    || encode_untyped_msgpack(&Value::Map(others())).is_ok_and(|others| reads_as(&others, &known))
            });
        }
        copy_unknown_fields(&mut whole, &held, &known_fields)?;
        let bytes = encode_untyped_msgpack(&whole)?;
        if reads_as(&bytes, &new) { check_value_len(bytes) } else { Err(RowError::Unknown) }
    }
}

/// As [`Encoding::bytes`] of [`Compact`], for the parts of values that consist of shares.
pub fn encode_compact_checked<V: Serialize + DeserializeOwned>(value: &V) -> Result<Vec<u8>, RowError> {
    Ok(Compact::bytes(value, true)?.to_vec())
}

fn encode_and_check<V, E>(value: &V, checked: bool) -> Result<EncodedBytes, RowError>
where
    V: Serialize + DeserializeOwned,
    E: Encoding,
{
    let bytes = encode_unchecked::<V, E>(value)?;
    check_value_round_trip::<V, E>(&bytes, checked)?;
    Ok(bytes)
}

fn encode_unchecked<V: Serialize, E: Encoding>(value: &V) -> Result<EncodedBytes, RowError> {
    let mut bytes = EncodedBytes::new();
    E::encode_into(value, &mut bytes)?;
    Ok(bytes)
}

/// Checks that an encoded value can be decoded and, with `checked`, that the result is the same value.
///
/// Only decoding shows this. A `Deserialize` may refuse what its `Serialize` has written, as `try_from` does, and the
/// value decides: `None` comes back, and `Some` of a `serde_json::Value` does not.
#[inline]
pub(crate) fn check_value_round_trip<V, E>(bytes: &[u8], checked: bool) -> Result<(), RowError>
where
    V: Serialize + DeserializeOwned,
    E: Encoding,
{
    if checked || E::value::<V>(bytes).is_err() {
        check_round_trip("value", bytes, E::value::<V>, encode_unchecked::<V, E>)?;
    }
    Ok(())
}

/// Checks that an encoded key can be decoded and, with `checked`, that the result is the same key.
#[inline]
pub(crate) fn check_key_round_trip<K: Serialize + DeserializeOwned>(
    bytes: &[u8],
    checked: bool,
) -> Result<(), RowError> {
    if checked || decode_key::<K>(bytes).is_err() {
        check_round_trip("key", bytes, decode_key::<K>, encode_key_inline::<K>)?;
    }
    Ok(())
}

fn encode_msgpack<V: Serialize>(value: &V) -> Result<Vec<u8>, RowError> {
    let guard = EncodeGuard::named();
    let bytes = rmp_serde::to_vec_named(&guard.wrap(value));
    check_value_len(bytes.map_err(|error| guarded_encode_error("value", &guard, &error))?)
}

pub(super) fn decode_untyped_msgpack(mut bytes: &[u8]) -> Result<Value, RowError> {
    rmpv::decode::read_value(&mut bytes).map_err(|error| RowError::Decode { what: "value", why: error.to_string() })
}

fn encode_untyped_msgpack(value: &Value) -> Result<Vec<u8>, RowError> {
    let mut bytes = Vec::new();
    rmpv::encode::write_value(&mut bytes, value)
        .map_err(|error| RowError::Encode { what: "value", why: error.to_string() })?;
    Ok(bytes)
}

fn check_value_len(bytes: Vec<u8>) -> Result<Vec<u8>, RowError> {
    if bytes.len() > MAX_VALUE { Err(RowError::ValueTooLong { bytes: bytes.len() }) } else { Ok(bytes) }
}

/// Checks that encoded bytes decode to the same value.
#[inline(never)]
fn check_round_trip<V, B: Deref<Target = [u8]>>(
    what: &'static str,
    bytes: &[u8],
    decode: impl Fn(&[u8]) -> Result<V, RowError>,
    encode: impl Fn(&V) -> Result<B, RowError>,
) -> Result<(), RowError> {
    let one_way = |why| Err(RowError::OneWay { what, why });
    match decode(bytes) {
        Ok(value) if is_byte_permutation(&encode(&value)?, bytes) => Ok(()),
        Ok(_) => one_way("it comes back as another value".to_owned()),
        Err(RowError::Decode { why, .. }) => one_way(why),
        Err(error) => Err(error),
    }
}

/// Whether two encodings can stand for the same value. Only the order of their bytes may differ, because a
/// `HashMap` has no fixed order.
fn is_byte_permutation(one: &[u8], other: &[u8]) -> bool {
    let sorted = |bytes: &[u8]| {
        let mut bytes = bytes.to_vec();
        bytes.sort_unstable();
        bytes
    };
    one == other || one.len() == other.len() && sorted(one) == sorted(other)
}

/// Copies the parts of the old value that this program does not know into the new value. `known` is what
/// it knows of the old value.
///
/// # Errors
/// [`RowError::Unknown`]: an unknown part lies in a list that the update changed. It is not clear to which element of
/// the new list it belongs.
fn copy_unknown_fields(new: &mut Value, old: &Value, known: &Value) -> Result<(), RowError> {
    if old == known {
        return Ok(());
    }
    if new == known {
        // The update changed nothing here. Copies the old value, which may contain more than this program can read.
        new.clone_from(old);
        return Ok(());
    }
    match (new, old, known) {
        (Value::Map(new), Value::Map(old), Value::Map(known)) => {
            for (key, value) in old {
                match (find_map_key(known, key), find_map_key(new, key)) {
                    (Some(known_at), Some(at)) => copy_unknown_fields(&mut new[at].1, value, &known[known_at].1)?,
                    (None, None) => new.push((key.clone(), value.clone())),
                    // The update removed this field, or wrote it itself.
                    _ => {}
                }
            }
            Ok(())
        }
        (Value::Array(_), Value::Array(_), Value::Array(_)) if has_unknown_fields(old, known) => Err(RowError::Unknown),
        // The update replaced this value as a whole.
        _ => Ok(()),
    }
}

/// Whether a value has any part that `known` does not have.
fn has_unknown_fields(value: &Value, known: &Value) -> bool {
    match (value, known) {
        (Value::Map(value), Value::Map(known)) => value
            .iter()
            .any(|(key, value)| find_map_key(known, key).is_none_or(|at| has_unknown_fields(value, &known[at].1))),
        (Value::Array(value), Value::Array(known)) => {
            let text = |items: &[Value]| {
                let mut texts: Vec<String> = items.iter().map(ToString::to_string).collect();
                texts.sort_unstable();
                texts
            };
            let differs = || value.iter().zip(known).any(|(value, known)| has_unknown_fields(value, known));
            // The elements of a set have no fixed order.
            value.len() > known.len() || differs() && text(value) != text(known)
        }
        _ => false,
    }
}

fn find_map_key(map: &[(Value, Value)], key: &Value) -> Option<usize> {
    map.iter().position(|(other, _)| other == key)
}

mod sealed {
    use super::{EncodedBytes, RowError, Serialize};

    pub trait SealedEncoding {
        /// Replaces `bytes` by the encoding of a value. Does not check that they can be decoded.
        #[doc(hidden)]
        fn encode_into<V: Serialize>(value: &V, bytes: &mut EncodedBytes) -> Result<(), RowError>;
    }

    impl SealedEncoding for super::Compact {
        #[inline]
        fn encode_into<V: Serialize>(value: &V, bytes: &mut EncodedBytes) -> Result<(), RowError> {
            bytes.set_value(value)
        }
    }

    impl SealedEncoding for super::Named {
        fn encode_into<V: Serialize>(value: &V, bytes: &mut EncodedBytes) -> Result<(), RowError> {
            super::encode_msgpack(value).map(|encoded| bytes.set_heap(encoded))
        }
    }
}

#[cfg(test)]
mod tests;
