//! Wraps a serde deserializer, so that each part of a value spends from the budget of its [`DecodeState`].

use std::fmt;

use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::{DecodeSource, DecodeState};
use crate::values::codec::extension::{ExtValue, NestedNull, visit_byte_list};
use crate::values::codec::form::Form;

/// How many more levels and parts may be decoded.
#[derive(Clone, Copy)]
pub(super) struct DecodeBudget<'a> {
    pub(super) levels: usize,
    pub(super) state: &'a DecodeState<'a>,
}

impl DecodeBudget<'_> {
    /// Accounts for one part, and returns what is left inside it.
    fn enter_level<E: Error>(self) -> Result<Self, E> {
        let left = self.levels.checked_sub(1).zip(self.state.parts_left.take().checked_sub(1));
        let (levels, parts) = left.ok_or_else(|| E::custom("out of bounds"))?;
        self.state.parts_left.set(parts);
        Ok(Self { levels, ..self })
    }
}

/// Wraps each participant in a decoding, so that the bounds reach all levels.
///
/// MessagePack forgets the type of an integer, but a visitor that is written by hand may take only the one that it has
/// asked for. `BITS` is the width of that type, negative if it is signed, and zero for any other request.
pub(super) struct WithDecodeBudget<'a, T, const BITS: i8 = 0>(T, DecodeBudget<'a>);

#[inline]
pub(super) fn bounded<T>(inner: T, budget: DecodeBudget<'_>) -> WithDecodeBudget<'_, T> {
    WithDecodeBudget(inner, budget)
}

macro_rules! simple {
    ($($method:ident)*) => { $(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method(bounded(visitor, self.1))
        }
    )* };
}

macro_rules! integers {
    ($($method:ident $bits:literal)*) => { $(
        #[inline]
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method(WithDecodeBudget::<_, $bits>(visitor, self.1))
        }
    )* };
}

macro_rules! integer_leaves {
    ($($method:ident($type:ty))*) => { $(
        #[inline]
        fn $method<E: Error>(self, value: $type) -> Result<Self::Value, E> {
            // Most visitors have asked for no integer, and so do not compile the rest.
            if const { BITS == 0 } {
                return self.0.$method(value);
            }
            let wide = i128::from(value);
            match (BITS, wide.try_into(), wide.try_into(), wide.try_into(), wide.try_into()) {
                (-8, Ok(value), ..) => return self.0.visit_i8(value),
                (-16, _, Ok(value), ..) => return self.0.visit_i16(value),
                (-32, _, _, Ok(value), _) => return self.0.visit_i32(value),
                (-64, .., Ok(value)) => return self.0.visit_i64(value),
                _ => {}
            }
            match (BITS, wide.try_into(), wide.try_into()) {
                (16, Ok(value), _) => self.0.visit_u16(value),
                (32, _, Ok(value)) => self.0.visit_u32(value),
                // serde passes the others on to `visit_u64`.
                _ => self.0.$method(value),
            }
        }
    )* };
}

macro_rules! nested {
    ($($method:ident($($name:ident: $type:ty),*))*) => { $(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method($($name,)* bounded(visitor, self.1))
        }
    )* };
}

macro_rules! lists {
    ($($method:ident($($name:ident: $type:ty),*))*) => { $(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Self::Error> {
            if let Some((ExtValue::ByteList(bytes), end)) = self.1.state.extension() {
                self.skip_to(end)?;
                return visit_byte_list(bytes, visitor);
            }
            self.0.$method($($name,)* bounded(visitor, self.1))
        }
    )* };
}

macro_rules! leaves {
    ($($method:ident($type:ty))*) => { $(
        fn $method<E: Error>(self, value: $type) -> Result<Self::Value, E> {
            self.0.$method(value)
        }
    )* };
}

type FieldNames = &'static [&'static str];

impl<'de, D: Deserializer<'de>> WithDecodeBudget<'_, D> {
    /// Moves the reader behind the current part, which is an extension.
    fn skip_to(self, end: usize) -> Result<(), D::Error> {
        let state = self.1.state;
        self.0.deserialize_ignored_any(IgnoredAny)?;
        // The parts of the extension are none.
        state.offset_of_last_part.set(usize::MAX);
        if state.offset() == end { Ok(()) } else { Err(D::Error::custom("an extension type is out of place")) }
    }
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for WithDecodeBudget<'_, D> {
    type Error = D::Error;

    simple! {
        deserialize_identifier deserialize_unit deserialize_bool
        deserialize_i128 deserialize_f32 deserialize_u8 deserialize_u64 deserialize_u128 deserialize_f64
        deserialize_char deserialize_str deserialize_string
    }

    integers! {
        deserialize_i8 -8 deserialize_i16 -16 deserialize_i32 -32 deserialize_i64 -64
        deserialize_u16 16 deserialize_u32 32
    }

    nested! {
        deserialize_map()
        deserialize_newtype_struct(name: &'static str) deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_enum(name: &'static str, variants: FieldNames)
    }

    lists! { deserialize_seq() deserialize_tuple(length: usize) deserialize_bytes() deserialize_byte_buf() }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        match self.1.state.extension() {
            Some((ExtValue::ByteList(bytes), end)) => self.skip_to(end).and_then(|()| visit_byte_list(bytes, visitor)),
            Some((ExtValue::NestedNull(_), _)) => self.deserialize_option(visitor),
            None => self.0.deserialize_any(bounded(visitor, self.1)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        let budget = self.1;
        if let Some((ExtValue::NestedNull(depth), end)) = budget.state.extension() {
            self.skip_to(end)?;
            return NestedNull::new(depth).deserialize_option(bounded(visitor, budget));
        }
        self.0.deserialize_option(bounded(visitor, budget))
    }

    fn deserialize_struct<V>(self, name: &'static str, fields: FieldNames, visitor: V) -> Result<V::Value, D::Error>
    where
        V: Visitor<'de>,
    {
        self.1.state.last_struct_name.set(name);
        self.0.deserialize_struct(name, fields, bounded(visitor, self.1))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        let state = self.1.state;
        if state.source.get() == DecodeSource::MessagePackSlice {
            state.source.set(DecodeSource::MessagePackSliceInVain);
        }
        let field = state.current_field();
        let earlier_fields = state.ignored_fields.borrow().len();
        let result = self.0.deserialize_ignored_any(bounded(visitor, self.1));
        // Its parts do not count.
        state.ignored_fields.borrow_mut().splice(earlier_fields.., field);
        result
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, D::Error> {
        self.0.deserialize_unit_struct(name, bounded(visitor, self.1))
    }

    fn is_human_readable(&self) -> bool {
        let state = self.1.state;
        if state.form == Form::Readable {
            state.offsets_that_asked.borrow_mut().push(state.offset_of_last_part.get());
        }
        state.form == Form::Readable && state.binary_offsets.binary_search(&state.offset_of_last_part.get()).is_err()
    }
}

impl<'de, V: Visitor<'de>, const BITS: i8> Visitor<'de> for WithDecodeBudget<'_, V, BITS> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    integer_leaves! {
        visit_i8(i8) visit_i16(i16) visit_i32(i32) visit_i64(i64)
        visit_u8(u8) visit_u16(u16) visit_u32(u32) visit_u64(u64)
    }

    leaves! {
        visit_i128(i128) visit_u128(u128) visit_f32(f32) visit_f64(f64) visit_bool(bool) visit_char(char)
        visit_str(&str) visit_string(String) visit_bytes(&[u8]) visit_byte_buf(Vec<u8>)
    }

    // A type that only borrows must not depend on which source of MessagePack a value needs.
    fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<V::Value, E> {
        if self.1.state.source.get() == DecodeSource::Postcard {
            self.0.visit_borrowed_str(text)
        } else {
            self.0.visit_str(text)
        }
    }

    fn visit_borrowed_bytes<E: Error>(self, bytes: &'de [u8]) -> Result<V::Value, E> {
        if self.1.state.source.get() == DecodeSource::Postcard {
            self.0.visit_borrowed_bytes(bytes)
        } else {
            self.0.visit_bytes(bytes)
        }
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, inner: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(bounded(inner, self.1.enter_level()?))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<V::Value, D::Error> {
        self.0.visit_newtype_struct(bounded(inner, self.1.enter_level()?))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(bounded(inner, self.1))
    }

    fn visit_map<A: MapAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.0.visit_map(bounded(inner, self.1))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.1.state.has_variant.set(true);
        self.0.visit_enum(bounded(inner, self.1))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for WithDecodeBudget<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, inner: D) -> Result<S::Value, D::Error> {
        let state = self.1.state;
        let offset = state.offset();
        state.offset_of_last_part.set(offset);
        let result = self.0.deserialize(bounded(inner, self.1.enter_level()?));
        if result.is_err() {
            state.offset_of_failure.update(|innermost| innermost.or(Some(offset)));
        }
        result
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for WithDecodeBudget<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(bounded(seed, self.1))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for WithDecodeBudget<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.1.state.offset_of_last_key.set(self.1.state.offset());
        self.0.next_key_seed(bounded(seed, self.1))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(bounded(seed, self.1))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'a, 'de, A: EnumAccess<'de>> EnumAccess<'de> for WithDecodeBudget<'a, A> {
    type Error = A::Error;
    type Variant = WithDecodeBudget<'a, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        self.0.variant_seed(seed).map(|(name, variant)| (name, bounded(variant, self.1)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for WithDecodeBudget<'_, A> {
    type Error = A::Error;

    nested! { tuple_variant(length: usize) struct_variant(fields: FieldNames) }

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(bounded(seed, self.1))
    }
}
