//! The MessagePack extension types for two kinds of values that MessagePack itself would change or inflate.
//!
//! ```text
//!   type 117   one byte n   a `None` or `()` within n times `Some`; plain MessagePack has one nil for all of them
//!   type 118   the bytes    a list of `u8`; a plain list takes two bytes for each number above 127
//! ```
//!
//! Plain binary would not do for the list: under `tag`, `untagged` and `flatten`, serde does not read it as a `Vec`.
//! Saved states and jobs hold type 117, so its form is fixed.

use bytes::Bytes;
use serde::de::value::SeqDeserializer;
use serde::de::{Deserializer, Error, Visitor};
use serde::ser::{Error as _, Serialize, Serializer};

const NESTED_NULL: i8 = 117;
const BYTE_LIST: i8 = 118;

/// A shorter list gains little.
pub(super) const MIN_BYTE_LIST_LEN: usize = 16;

/// Which extension types a writer may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AllowedExtTypes {
    None,
    /// For what is stored.
    NestedNulls,
    /// For messages.
    All,
}

pub(super) fn write_nested_null<S: Serializer>(serializer: S, depth: u8) -> Result<S::Ok, S::Error> {
    write_extension(serializer, NESTED_NULL, vec![depth])
}

/// Each element must be a `u8`, which postcard writes as it is.
pub(super) fn write_byte_list<S: Serializer>(
    serializer: S,
    elements: impl Iterator<Item: Serialize>,
) -> Result<S::Ok, S::Error> {
    let mut bytes = Vec::with_capacity(elements.size_hint().0);
    for element in elements {
        bytes = postcard::to_extend(&element, bytes).map_err(S::Error::custom)?;
    }
    write_extension(serializer, BYTE_LIST, bytes)
}

fn write_extension<S: Serializer>(serializer: S, kind: i8, data: Vec<u8>) -> Result<S::Ok, S::Error> {
    serializer.serialize_newtype_struct(rmp_serde::MSGPACK_EXT_STRUCT_NAME, &(kind, Bytes::from(data)))
}

/// Below 3 for the markers of extensions: `c7` to `c9`, and `d4` to `d8`.
#[inline]
fn distance_to_markers(byte: u8) -> u8 {
    byte.wrapping_sub(0xc7).min(byte.wrapping_sub(0xd4).saturating_sub(2))
}

#[inline]
fn is_extension_marker(byte: u8) -> bool {
    distance_to_markers(byte) < 3
}

/// Any byte counts, even within a number or a text. The compiler vectorizes a minimum, but not a test of each byte.
pub(super) fn may_have_extension(bytes: &[u8]) -> bool {
    bytes.chunks(256).any(|chunk| chunk.iter().copied().map(distance_to_markers).fold(u8::MAX, u8::min) < 3)
}

/// A value of one of the two types.
#[derive(Clone, Copy)]
pub(super) enum ExtValue<'a> {
    NestedNull(u8),
    ByteList(&'a [u8]),
}

impl<'a> ExtValue<'a> {
    /// The extension with which these bytes begin, and its length.
    #[inline]
    pub(super) fn parse(bytes: &'a [u8]) -> Option<(Self, usize)> {
        if !is_extension_marker(*bytes.first()?) {
            return None;
        }
        let mut rest = bytes;
        let rmpv::ValueRef::Ext(kind, data) = rmpv::decode::read_value_ref(&mut rest).ok()? else { return None };
        Some((Self::new(kind, data)?, bytes.len() - rest.len()))
    }

    pub(super) fn new(kind: i8, data: &'a [u8]) -> Option<Self> {
        match (kind, data) {
            (NESTED_NULL, [depth]) => Some(Self::NestedNull(*depth)),
            (BYTE_LIST, _) => Some(Self::ByteList(data)),
            _ => None,
        }
    }
}

pub(super) fn visit_byte_list<'de, V: Visitor<'de>, E: Error>(bytes: &[u8], visitor: V) -> Result<V::Value, E> {
    SeqDeserializer::new(bytes.iter().copied()).deserialize_any(visitor)
}

/// A null within `depth` times `Some`.
pub(super) struct NestedNull<E> {
    depth: u8,
    error: std::marker::PhantomData<E>,
}

impl<E> NestedNull<E> {
    pub(super) fn new(depth: u8) -> Self {
        Self { depth, error: std::marker::PhantomData }
    }
}

impl<'de, E: Error> Deserializer<'de> for NestedNull<E> {
    type Error = E;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        if self.depth == 0 { visitor.visit_unit() } else { self.deserialize_option(visitor) }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        match self.depth.checked_sub(1) {
            Some(depth) => visitor.visit_some(Self::new(depth)),
            None => visitor.visit_none(),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, E> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map struct enum identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_markers_of_extensions_are_found() {
        for byte in 0..=u8::MAX {
            let is_marker = matches!(byte, 0xc7..=0xc9 | 0xd4..=0xd8);
            let bytes = [&[0; 300][..], &[byte, 0xff]].concat();
            assert_eq!([is_extension_marker(byte), may_have_extension(&bytes)], [is_marker; 2], "{byte:x}");
        }
    }
}
