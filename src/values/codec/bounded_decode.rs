//! Decodes a value of the application, with bounds that its encoding does not have. Without them, a deeply nested value
//! overflows the stack of its reader, and a list of items that take no bytes keeps the reader busy without an end.

mod budget;

use std::cell::{Cell, RefCell};
use std::{fmt, io};

use serde::de::{Deserialize, DeserializeOwned, Deserializer};

use self::budget::{DecodeBudget, bounded};
use super::dropped_fields::DroppedFields;
use super::extension::{ExtValue, may_have_extension};
use super::form::Form;
use super::msgpack::is_binary;
use super::value_error::{MAX_DECODE_NESTING_DEPTH, ValueCause, ValueError, too_deep_message};

/// A value may always contain this many items that take no bytes, such as `()`.
const ZERO_SIZED_ITEM_BUDGET: usize = 65_536;

/// Why bytes do not decode.
pub(super) struct ValueDecodeError {
    /// Of a byte of the part that fails; `usize::MAX` if that is not known.
    pub(super) offset: usize,
    pub(super) cause: ValueCause,
}

impl ValueDecodeError {
    #[cold]
    pub(super) fn without_path(self) -> ValueError {
        ValueError { path: String::new(), cause: self.cause }
    }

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
        T::deserialize(bounded(decoder, DecodeBudget { levels: MAX_DECODE_NESTING_DEPTH, state: self }))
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
    names_only_decodable_types(std::any::type_name::<K>())
}

fn names_only_decodable_types(name: &str) -> bool {
    const PRIMITIVE_TYPE_NAMES: &str = "bool char str u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize f32 f64";
    const STD_TYPE_NAMES: [&str; 4] =
        ["alloc::string::String", "alloc::vec::Vec", "alloc::boxed::Box", "core::option::Option"];
    let is_length = |word: &str| word.bytes().all(|byte| byte.is_ascii_digit());
    let is_known = |word: &str| {
        is_length(word) || STD_TYPE_NAMES.contains(&word) || PRIMITIVE_TYPE_NAMES.split(' ').any(|known| known == word)
    };
    // The decoder limits the depth, and the number of parts that take no bytes.
    let is_bounded = name.matches(['<', '(', '[']).count() < MAX_DECODE_NESTING_DEPTH / 2
        && !name.contains("()")
        && !name.contains("; 0]");
    is_bounded && name.split(['<', '>', '(', ')', '[', ']', ',', ';', ' ']).all(is_known)
}

#[cfg(test)]
mod tests {
    use serde::de::IgnoredAny;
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

    /// Debug builds of applications have only the reader.
    #[cfg(feature = "slow-tests")]
    #[test]
    fn the_slice_decoder_and_the_reader_give_the_same_values() {
        use std::collections::BTreeMap;

        use serde_json::{Value, json};

        use crate::values::codec::format::{Format as _, MessagePack};

        #[derive(Deserialize, PartialEq, Debug)]
        struct Patch {
            a: u8,
            b: Option<Option<String>>,
        }
        #[derive(Deserialize, PartialEq, Debug)]
        #[serde(tag = "t")]
        enum Tagged {
            A(Patch),
            B { x: f32 },
        }
        #[derive(Deserialize, PartialEq, Debug)]
        struct Flattened {
            #[serde(flatten)]
            patch: Patch,
            #[serde(flatten)]
            rest: BTreeMap<String, Value>,
        }
        fn check<T: DeserializeOwned + PartialEq + fmt::Debug>(values: &Value) {
            let mut compared = 0;
            for value in values.as_array().unwrap() {
                let bytes = rmp_serde::to_vec_named(value).unwrap();
                if let Some(from_slice) = DecodeState::decode_plain_msgpack::<T>(&bytes) {
                    let state = DecodeState::new(&bytes, Form::Compact);
                    assert_eq!(MessagePack::read::<T>(&bytes, &state).ok(), Some(from_slice), "{value}");
                    assert_eq!(state.offset_of_ignored_field(), None, "{value}");
                    compared += 1;
                }
            }
            assert!(compared > 0);
        }
        let values = json!([
            null, 1, -1, 300, u64::MAX, 1.5, "End", "é", "x".repeat(300), [], [1, null], [[1], "x"], { "a": 1 },
            { "a": 1, "b": "x", "z": [1, { "k": 2 }] }, { "t": "A", "a": 2 }, { "t": "B", "x": 1 }, { "Link": "End" },
        ]);
        check::<Patch>(&values);
        check::<Tagged>(&values);
        check::<Flattened>(&values);
        check::<NestedChain>(&values);
        check::<Value>(&values);
        check::<Option<i16>>(&values);
        check::<Vec<u8>>(&values);
        check::<char>(&values);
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
