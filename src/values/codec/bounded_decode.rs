//! Decodes a value of the application, with bounds that its encoding does not have. Without them, a deeply nested value
//! overflows the stack of its reader, and a list of items that take no bytes keeps the reader busy without an end.

use std::cell::{Cell, RefCell};
use std::{fmt, io};

use serde::de::{
    Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};

use super::dropped_fields::DroppedFields;
use super::extension::{ExtValue, NestedNull, may_have_extension, visit_byte_list};
use super::form::Form;
use super::msgpack::is_binary;
use super::value_error::{MAX_DECODE_NESTING_DEPTH, ValueCause, too_deep_message};

/// A value may always contain this many items that take no bytes, such as `()`.
const ZERO_SIZED_ITEM_BUDGET: usize = 65_536;

/// Why bytes do not decode.
pub(super) struct ValueDecodeError {
    /// Of a byte of the part that fails; `usize::MAX` if that is not known.
    pub(super) offset: usize,
    pub(super) cause: ValueCause,
}

impl ValueDecodeError {
    /// The reason alone, for a reader.
    #[cold]
    pub(super) fn into_text(self) -> String {
        match self.cause {
            ValueCause::NotDecoded(why) => why,
            ValueCause::TooDeep => too_deep_message(),
            _ => "its type requires the self-describing encoding (field names)".to_owned(),
        }
    }
}

/// The state of one decoding. The offsets stay zero unless the format uses [`Self::msgpack_reader`].
pub(in crate::values) struct DecodeState<'a> {
    bytes: &'a [u8],
    source: Cell<DecodeSource>,
    form: Form,
    parts_left: Cell<usize>,
    pub(super) has_variant: Cell<bool>,
    offset: Cell<usize>,
    offset_of_last_part: Cell<usize>,
    offset_of_last_key: Cell<usize>,
    /// A struct with `#[serde(tag)]` writes its name as a field, and ignores that field.
    last_struct_name: Cell<&'static str>,
    ignored_fields: RefCell<Vec<IgnoredField>>,
    /// Of the innermost part that has failed.
    offset_of_failure: Cell<Option<usize>>,
    /// Of the parts that have asked for the form, if that is readable.
    offsets_that_asked: RefCell<Vec<usize>>,
    /// Of the bytes that may begin a string of bytes, if the form is readable. Such a part is compact all the same.
    binary_offsets: Vec<usize>,
}

/// What the decoder reads from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DecodeSource {
    Postcard,
    MessagePackReader,
    /// It tells no offsets, but copies no names.
    MessagePackSlice,
    /// The same, after an unknown field, whose name is found by its offset.
    MessagePackSliceInVain,
}

/// The offsets of the name and the value of a field that the type does not have.
#[derive(Clone, Copy)]
struct IgnoredField {
    name: usize,
    value: usize,
}

impl<'a> DecodeState<'a> {
    #[inline]
    pub(in crate::values) fn new(bytes: &'a [u8], form: Form) -> Self {
        // A byte belongs to one part on each level.
        let parts = bytes.len().saturating_mul(MAX_DECODE_NESTING_DEPTH).saturating_add(ZERO_SIZED_ITEM_BUDGET);
        let mut binary_offsets = Vec::new();
        if form == Form::Readable {
            binary_offsets.extend((0..bytes.len()).filter(|offset| is_binary(&bytes[*offset..])));
        }
        Self {
            bytes,
            source: Cell::new(DecodeSource::Postcard),
            offset_of_last_key: Cell::new(0),
            last_struct_name: Cell::new(""),
            ignored_fields: RefCell::default(),
            binary_offsets,
            form,
            parts_left: Cell::new(parts),
            has_variant: Cell::new(false),
            offset: Cell::new(0),
            offset_of_last_part: Cell::new(0),
            offset_of_failure: Cell::new(None),
            offsets_that_asked: RefCell::default(),
        }
    }

    #[inline]
    pub(in crate::values) fn decode<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        &self,
        decoder: D,
    ) -> Result<T, D::Error> {
        T::deserialize(WithDecodeBudget(decoder, DecodeBudget { levels: MAX_DECODE_NESTING_DEPTH, state: self }))
    }

    /// Decodes the compact form of MessagePack in two thirds of the time, unless it has an error or an unknown field,
    /// or may have an extension. Those need [`Self::msgpack_reader`].
    #[inline]
    pub(super) fn decode_plain_msgpack<T: DeserializeOwned>(bytes: &'a [u8]) -> Option<T> {
        if may_have_extension(bytes) {
            return None;
        }
        let state = Self::new(bytes, Form::Compact);
        state.source.set(DecodeSource::MessagePackSlice);
        let mut decoder = rmp_serde::Deserializer::from_read_ref(bytes);
        let value = state.decode(&mut decoder).ok()?;
        let is_at_end = matches!(bool::deserialize(&mut decoder), Err(rmp_serde::decode::Error::InvalidMarkerRead(_)));
        (is_at_end && state.source.get() == DecodeSource::MessagePackSlice).then_some(value)
    }

    fn has_offsets(&self) -> bool {
        self.source.get() == DecodeSource::MessagePackReader
    }

    pub(super) fn msgpack_reader(&self) -> CountingReader<'_> {
        self.source.set(DecodeSource::MessagePackReader);
        CountingReader { rest: self.bytes, offset: &self.offset }
    }

    /// The current part, if it is an extension, and its end.
    #[inline]
    fn extension(&self) -> Option<(ExtValue<'a>, usize)> {
        let start = self.offset_of_last_part.get();
        let (extension, len) = ExtValue::parse(self.bytes.get(start..).filter(|_| self.has_offsets())?)?;
        Some((extension, start + len))
    }

    /// The string at an offset, and its end.
    fn string_at(&self, offset: usize) -> Option<(&'a str, usize)> {
        let mut rest = self.bytes.get(offset..)?;
        let rmpv::ValueRef::String(text) = rmpv::decode::read_value_ref(&mut rest).ok()? else { return None };
        Some((text.into_str()?, self.bytes.len() - rest.len()))
    }

    /// The current part, if it is the value of a field.
    #[cold]
    fn current_field(&self) -> Option<IgnoredField> {
        let field = IgnoredField { name: self.offset_of_last_key.get(), value: self.offset_of_last_part.get() };
        let is_value = self.has_offsets() && field.name < field.value && self.string_at(field.name)?.1 == field.value;
        let name = self.last_struct_name.get();
        // A longer string is no name, and a container would be read whole.
        let is_tag = matches!(self.bytes.get(field.value), Some(0xa0..=0xbf | 0xd9))
            && self.string_at(field.value).is_some_and(|(text, _)| text == name);
        (is_value && !is_tag).then_some(field)
    }

    pub(super) fn offset_of_ignored_field(&self) -> Option<usize> {
        self.ignored_fields.borrow().first().map(|field| field.value)
    }

    /// Adds the fields that the type has ignored, unless they are nil.
    #[inline]
    pub(super) fn add_dropped_fields(&self, dropped: &mut DroppedFields) {
        for field in self.ignored_fields.borrow().iter().filter(|field| self.bytes.get(field.value) != Some(&0xc0)) {
            dropped.add(self.string_at(field.name).map_or("", |(name, _)| name));
        }
    }

    pub(super) fn offset(&self) -> usize {
        self.offset.get()
    }

    /// postcard drops the text of an error, so the spent budget tells the cause.
    #[cold]
    pub(super) fn failure(&self, error: &dyn fmt::Display) -> ValueDecodeError {
        let is_spent = self.parts_left.get() == 0;
        let cause = if is_spent { ValueCause::TooDeep } else { ValueCause::NotDecoded(error.to_string()) };
        ValueDecodeError { offset: self.offset_of_failure.get().unwrap_or(usize::MAX), cause }
    }

    pub(super) fn into_offsets_that_asked(self) -> Vec<usize> {
        self.offsets_that_asked.into_inner()
    }
}

pub(super) struct CountingReader<'a> {
    rest: &'a [u8],
    offset: &'a Cell<usize>,
}

impl io::Read for CountingReader<'_> {
    #[inline]
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.rest.read(buffer)?;
        self.offset.update(|offset| offset + count);
        Ok(count)
    }

    #[inline]
    fn read_exact(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        self.rest.read_exact(buffer)?;
        self.offset.update(|offset| offset + buffer.len());
        Ok(())
    }
}

/// Whether a type consists only of standard types that can always be decoded. A name that is not known here gives
/// `false`, so a compiler that names types differently only causes checks that are not needed.
pub(crate) fn is_always_decodable<K>() -> bool {
    const PRIMITIVE_TYPE_NAMES: &str = "bool char str u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize f32 f64";
    const STD_TYPE_NAMES: [&str; 4] =
        ["alloc::string::String", "alloc::vec::Vec", "alloc::boxed::Box", "core::option::Option"];
    let is_length = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit());
    let is_known = |word: &str| {
        is_length(word) || STD_TYPE_NAMES.contains(&word) || PRIMITIVE_TYPE_NAMES.split(' ').any(|known| known == word)
    };
    let name = std::any::type_name::<K>();
    // The decoder limits the depth, and the number of parts that take no bytes.
    let is_bounded = name.matches(['<', '(', '[']).count() < MAX_DECODE_NESTING_DEPTH / 2
        && !name.contains("()")
        && !name.contains("; 0]");
    is_bounded && name.split(['<', '>', '(', ')', '[', ']', ',', ';', ' ']).all(is_known)
}

/// How many more levels and parts may be decoded.
#[derive(Clone, Copy)]
struct DecodeBudget<'a> {
    levels: usize,
    state: &'a DecodeState<'a>,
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
struct WithDecodeBudget<'a, T, const BITS: i8 = 0>(T, DecodeBudget<'a>);

#[inline]
fn bounded<T>(inner: T, budget: DecodeBudget<'_>) -> WithDecodeBudget<'_, T> {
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

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::values::{Compact, Encoding, Named};

    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    enum NestedChain {
        End,
        Link(Box<NestedChain>),
    }

    fn nested_chain(links: usize) -> NestedChain {
        (0..links).fold(NestedChain::End, |rest, _| NestedChain::Link(Box::new(rest)))
    }

    #[test]
    fn a_value_that_is_too_deep_to_be_read_is_not_written() {
        fn check<E: Encoding>() {
            let (deepest, deeper) =
                (nested_chain(MAX_DECODE_NESTING_DEPTH), nested_chain(MAX_DECODE_NESTING_DEPTH + 1));
            assert_eq!(E::value::<NestedChain>(&E::bytes(&deepest, false).unwrap()).unwrap(), deepest);
            let error = E::bytes(&deeper, false).err().unwrap().to_string();
            assert!(error.contains("256 levels") && !error.contains("Named"), "{error}");
            let mut chain = nested_chain(100_000);
            assert_eq!(E::bytes(&chain, false).err().unwrap().to_string(), error);
            // Dropping it whole would overflow the stack too.
            while let NestedChain::Link(rest) = chain {
                chain = *rest;
            }
        }
        check::<Compact>();
        check::<Named>();
    }

    #[test]
    fn a_value_that_needs_offsets_is_left_to_the_reader() {
        fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
            DecodeState::decode_plain_msgpack(bytes)
        }
        #[derive(Deserialize, PartialEq, Debug)]
        struct Metres(u8);
        #[derive(Deserialize, PartialEq, Debug)]
        struct Car {
            a: Option<Metres>,
        }
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Buffered {
            Anything(IgnoredAny),
        }
        assert_eq!(decode(b"\x81\xa1a\x07"), Some(Car { a: Some(Metres(7)) }));
        assert_eq!(decode::<Car>(b"\x82\xa1a\x07\xa1b\x01"), None, "an unknown field");
        assert!(decode::<Buffered>(b"\x91\x07").is_some());
        assert!(decode::<Buffered>(b"\x91\xd4\x75\x01").is_none(), "an extension");
        for rest in 0..=u8::MAX {
            assert_eq!(decode::<u8>(&[7, rest]), None, "the trailing byte {rest}");
        }
    }

    #[test]
    fn a_type_sees_no_error_in_a_valid_value() {
        struct Panicking<T>(T);
        impl<'de, T: Deserialize<'de>> Deserialize<'de> for Panicking<T> {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Ok(Self(T::deserialize(deserializer).unwrap()))
            }
        }
        #[derive(Deserialize)]
        struct Car {
            a: u8,
        }
        assert_eq!(Named::value::<Panicking<Car>>(b"\x82\xa1a\x07\xa1b\x01").unwrap().0.a, 7);
        let byte_list = [&b"\xd8\x76"[..], &[9; 16]].concat();
        assert_eq!(Named::value::<Panicking<Vec<u8>>>(&byte_list).unwrap().0, [9; 16]);
    }

    #[test]
    fn names_lend_no_text_whichever_way_they_are_decoded() {
        struct Borrower;
        impl<'de> Deserialize<'de> for Borrower {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <&str>::deserialize(deserializer).map(|_| Self)
            }
        }
        assert!(Named::value::<Borrower>(b"\xa1x").is_err() && Compact::value::<Borrower>(b"\x01x").is_ok());
    }

    #[test]
    fn only_standard_types_are_always_readable() {
        assert!(is_always_decodable::<String>() && is_always_decodable::<(u64, Option<Vec<[u8; 16]>>)>());
        assert!(!is_always_decodable::<NestedChain>() && !is_always_decodable::<(u8, Vec<serde_json::Value>)>());
    }

    #[test]
    fn forged_nesting_is_refused_in_message_pack() {
        let chain = Named::value::<NestedChain>(&b"\x81\xa4Link".repeat(10_000)).unwrap_err();
        assert!(chain.to_string().contains("256 levels"));
        assert!(Named::value::<serde_json::Value>(&[0x91; 60_000]).unwrap_err().to_string().contains("256 levels"));
    }
}
