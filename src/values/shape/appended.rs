//! Reads a positional row whose outermost struct has fewer or more fields than the reader's type.

use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, SeqAccess, Visitor};

use crate::values::codec::bounded_decode::DecodeState;
use crate::values::codec::form::Form;

/// Which lengths the records of a table explain. Any other length is an error: the row may be of another type.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct AppendedFields {
    /// The number of fields of the shortest record, if it is shorter than the reader's type.
    pub(crate) fewest: Option<usize>,
    pub(crate) has_longer_rows: bool,
}

/// A value, and the fields behind it that its type does not have.
type WithTail<'a, T> = (T, &'a [u8]);

/// The error is the index of an appended field without a default, if that is the cause.
pub(crate) fn read_resized<T: DeserializeOwned>(
    row: &[u8],
    appended: AppendedFields,
) -> Result<WithTail<'_, T>, Option<usize>> {
    if appended == AppendedFields::default() {
        return Err(None);
    }
    let mut absent_options = Vec::new();
    loop {
        let fewest = appended.fewest.unwrap_or(usize::MAX);
        let mut fields = Fields { rest: row, next: 0, fewest, absent_options: &absent_options, last_missing: None };
        match (DecodeState::new(row, Form::Compact).decode(&mut fields), fields.last_missing) {
            (Ok(value), _) if fields.rest.is_empty() || appended.has_longer_rows => return Ok((value, fields.rest)),
            // As in the named encoding, a missing `Option` needs no attribute.
            (Err(_), Some(index)) if !absent_options.contains(&index) => absent_options.push(index),
            (_, missing) => return Err(missing),
        }
    }
}

/// The outermost struct of a row.
struct Fields<'a, 'de> {
    rest: &'de [u8],
    next: usize,
    fewest: usize,
    /// The missing fields that have no default, and are tried as `None`.
    absent_options: &'a [usize],
    last_missing: Option<usize>,
}

impl<'de> Deserializer<'de> for &mut Fields<'_, 'de> {
    type Error = postcard::Error;

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> postcard::Result<V::Value> {
        Err(postcard::Error::WontImplement)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> postcard::Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> postcard::Result<V::Value> {
        visitor.visit_seq(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct seq
        tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de> SeqAccess<'de> for &mut Fields<'_, 'de> {
    type Error = postcard::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> postcard::Result<Option<S::Value>> {
        let index = self.next;
        self.next += 1;
        if self.rest.is_empty() && index >= self.fewest {
            self.last_missing = Some(index);
            return self.absent_options.contains(&index).then(|| seed.deserialize(AbsentOption)).transpose();
        }
        let mut decoder = postcard::Deserializer::from_bytes(self.rest);
        let value = seed.deserialize(&mut decoder)?;
        self.rest = decoder.finalize()?;
        Ok(Some(value))
    }
}

/// Is `None` to an option, and an error to all other types.
struct AbsentOption;

impl<'de> Deserializer<'de> for AbsentOption {
    type Error = postcard::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> postcard::Result<V::Value> {
        Err(postcard::Error::DeserializeUnexpectedEnd)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> postcard::Result<V::Value> {
        visitor.visit_none()
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf newtype_struct struct unit
        unit_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
