//! Asks a type for the names of the fields of a struct within it, also of those that its values do not show.

use std::cell::Cell;
use std::iter::once;

use serde::de::value::{Error, MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeOwned, Deserializer, Error as _, IntoDeserializer, Visitor};

/// One step into a JSON value.
#[derive(Clone, Copy)]
pub(super) enum Step<'a> {
    Field(&'a str),
    Index(usize),
}

/// Empty if no struct declares its fields there, or if the path leads through a later element of a tuple.
pub(super) fn field_names_at<T: DeserializeOwned>(path: &[Step<'_>]) -> &'static [&'static str] {
    let names = Cell::new(&[][..]);
    // This always fails: it is no whole value.
    let _ = T::deserialize(PathWalker { path, names: &names });
    names.get()
}

/// A value that consists only of this path.
#[derive(Clone, Copy)]
struct PathWalker<'a> {
    path: &'a [Step<'a>],
    names: &'a Cell<&'static [&'static str]>,
}

impl<'a> PathWalker<'a> {
    fn split_first(self) -> Result<(Step<'a>, Self), Error> {
        let (step, path) = self.path.split_first().ok_or_else(|| Error::custom("the end of the path"))?;
        Ok((*step, Self { path, ..self }))
    }
}

impl IntoDeserializer<'_> for PathWalker<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for PathWalker<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.split_first()? {
            (Step::Field(name), rest) => visitor.visit_map(MapDeserializer::new(once((name, rest)))),
            (Step::Index(_), rest) => visitor.visit_seq(SeqDeserializer::new(once(rest))),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if self.path.is_empty() {
            self.names.set(fields);
        }
        self.deserialize_any(visitor)
    }

    /// JSON writes a number as a string if it is a key.
    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.split_first()? {
            (Step::Field(name), rest) => match name.parse::<i64>() {
                Ok(number) => visitor.visit_map(MapDeserializer::new(once((number, rest)))),
                Err(_) => self.deserialize_any(visitor),
            },
            (Step::Index(_), _) => self.deserialize_any(visitor),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Error> {
        let (Step::Field(variant), rest) = self.split_first()? else { return Err(Error::custom("no variant")) };
        visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(once((variant, rest)))))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct identifier ignored_any
    }
}
