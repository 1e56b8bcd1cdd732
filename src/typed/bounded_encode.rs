//! Serializes a value of the application, but refuses what its encoding cannot carry. A deeply nested value would
//! overflow the stack. And if a field is left out of an encoding without names, the reader takes the next one for it.

use std::cell::Cell;
use std::fmt::Display;

use serde::ser::{
    Error, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};

use super::bounded_decode::{MAX_DECODE_NESTING_DEPTH, too_deep_message};

/// The deepest nesting that is serialized. It only protects the stack: the decoder has the exact bound, and does not
/// count the levels that an encoding leaves out, such as an option within an untagged enum.
const MAX_ENCODE_NESTING_DEPTH: usize = 2 * MAX_DECODE_NESTING_DEPTH;

/// Why a value is not serialized.
#[derive(Clone, Copy)]
enum EncodeRefusal {
    SkippedField(&'static str),
    TooDeep,
    NullInOption,
}

/// Checks one value while it is serialized, and keeps the reason of a refusal: postcard drops the text of an error.
pub(super) struct EncodeGuard {
    allows_skipped_fields: bool,
    /// MessagePack writes `Some(None)` and `Some(())` as it writes `None`.
    refuses_null_in_option: bool,
    refusal: Cell<Option<EncodeRefusal>>,
}

impl EncodeGuard {
    /// For an encoding without field names.
    #[inline]
    pub(super) fn positional() -> Self {
        Self { allows_skipped_fields: false, refuses_null_in_option: false, refusal: Cell::new(None) }
    }

    /// For an encoding with field names.
    pub(super) fn named() -> Self {
        Self { allows_skipped_fields: true, refuses_null_in_option: false, refusal: Cell::new(None) }
    }

    /// For a message with field names. Its type may have had positions, which keep such options apart.
    pub(super) fn named_message() -> Self {
        Self { refuses_null_in_option: true, ..Self::named() }
    }

    /// The value, to pass to the serializer.
    pub(super) fn wrap<'a, T: Serialize + ?Sized>(&'a self, value: &'a T) -> impl Serialize {
        EncodeBudget { levels: MAX_ENCODE_NESTING_DEPTH, refused: Null::Neither, guard: self }.wrap(value)
    }

    /// Why the value could not be read again, if this guard has refused it.
    pub(super) fn refusal(&self) -> Option<String> {
        self.refusal.get().map(|refusal| match refusal {
            EncodeRefusal::SkippedField(field) => format!("`skip_serializing_if` leaves out its field `{field}`"),
            EncodeRefusal::TooDeep => too_deep_message(),
            EncodeRefusal::NullInOption => "`Some(None)` or `Some(())` would arrive as `None`; use an enum".to_owned(),
        })
    }

    fn refuse<E: Error>(&self, refusal: EncodeRefusal) -> E {
        self.refusal.set(Some(refusal));
        E::custom("the value is refused")
    }
}

/// How many more levels may be serialized.
#[derive(Clone, Copy)]
struct EncodeBudget<'a> {
    levels: usize,
    /// What the value must not be, because it is right inside a `Some`.
    refused: Null,
    guard: &'a EncodeGuard,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Null {
    Neither,
    None,
    NoneOrUnit,
}

impl<'a> EncodeBudget<'a> {
    fn wrap<T: ?Sized>(self, value: &'a T) -> GuardedValue<'a, T> {
        GuardedValue { value, budget: Self { refused: Null::Neither, ..self } }
    }
}

struct GuardedValue<'a, T: ?Sized> {
    value: &'a T,
    budget: EncodeBudget<'a>,
}

impl<T: Serialize + ?Sized> Serialize for GuardedValue<'_, T> {
    #[inline]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let budget = self.budget;
        let Some(levels) = budget.levels.checked_sub(1) else {
            return Err(budget.guard.refuse(EncodeRefusal::TooDeep));
        };
        self.value.serialize(GuardedSerializer { inner: serializer, budget: EncodeBudget { levels, ..budget } })
    }
}

/// Passes everything to `inner`, and the budget to each part of the value.
struct GuardedSerializer<'a, S> {
    inner: S,
    budget: EncodeBudget<'a>,
}

macro_rules! plain {
    ($($method:ident: $type:ty),* $(,)?) => { $(
        #[inline]
        fn $method(self, value: $type) -> Result<S::Ok, S::Error> {
            self.inner.$method(value)
        }
    )* };
}

impl<'a, S: Serializer> Serializer for GuardedSerializer<'a, S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = GuardedSerializer<'a, S::SerializeSeq>;
    type SerializeTuple = GuardedSerializer<'a, S::SerializeTuple>;
    type SerializeTupleStruct = GuardedSerializer<'a, S::SerializeTupleStruct>;
    type SerializeTupleVariant = GuardedSerializer<'a, S::SerializeTupleVariant>;
    type SerializeMap = GuardedSerializer<'a, S::SerializeMap>;
    type SerializeStruct = GuardedSerializer<'a, S::SerializeStruct>;
    type SerializeStructVariant = GuardedSerializer<'a, S::SerializeStructVariant>;

    plain! {
        serialize_bool: bool,
        serialize_i8: i8,
        serialize_i16: i16,
        serialize_i32: i32,
        serialize_i64: i64,
        serialize_i128: i128,
        serialize_u8: u8,
        serialize_u16: u16,
        serialize_u32: u32,
        serialize_u64: u64,
        serialize_u128: u128,
        serialize_f32: f32,
        serialize_f64: f64,
        serialize_char: char,
        serialize_str: &str,
        serialize_bytes: &[u8],
        serialize_unit_struct: &'static str,
    }

    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        if self.budget.refused != Null::Neither {
            return Err(self.budget.guard.refuse(EncodeRefusal::NullInOption));
        }
        self.inner.serialize_none()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        let mut budget = self.budget;
        if budget.guard.refuses_null_in_option {
            // A unit that has a size is the `null` of a `serde_json::Value`. That becomes `None` in JSON too.
            budget.refused = if size_of_val(value) == 0 { Null::NoneOrUnit } else { Null::None };
        }
        self.inner.serialize_some(&GuardedValue { value, budget })
    }

    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        if self.budget.refused == Null::NoneOrUnit {
            return Err(self.budget.guard.refuse(EncodeRefusal::NullInOption));
        }
        self.inner.serialize_unit()
    }

    fn serialize_unit_variant(self, name: &'static str, at: u32, variant: &'static str) -> Result<S::Ok, S::Error> {
        self.inner.serialize_unit_variant(name, at, variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.serialize_newtype_struct(name, &GuardedValue { value, budget: self.budget })
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        at: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        let value = self.budget.wrap(value);
        self.inner.serialize_newtype_variant(name, at, variant, &value)
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<Self::SerializeSeq, S::Error> {
        let Self { inner, budget } = self;
        Ok(GuardedSerializer { inner: inner.serialize_seq(len)?, budget })
    }

    fn serialize_tuple(self, len: usize) -> Result<Self::SerializeTuple, S::Error> {
        let Self { inner, budget } = self;
        Ok(GuardedSerializer { inner: inner.serialize_tuple(len)?, budget })
    }

    fn serialize_tuple_struct(self, name: &'static str, len: usize) -> Result<Self::SerializeTupleStruct, S::Error> {
        let Self { inner, budget } = self;
        Ok(GuardedSerializer { inner: inner.serialize_tuple_struct(name, len)?, budget })
    }

    fn serialize_tuple_variant(
        self,
        name: &'static str,
        at: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Self::SerializeTupleVariant, S::Error> {
        let Self { inner, budget } = self;
        Ok(GuardedSerializer { inner: inner.serialize_tuple_variant(name, at, variant, len)?, budget })
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Self::SerializeMap, S::Error> {
        let Self { inner, budget } = self;
        Ok(GuardedSerializer { inner: inner.serialize_map(len)?, budget })
    }

    fn serialize_struct(self, name: &'static str, len: usize) -> Result<Self::SerializeStruct, S::Error> {
        let Self { inner, budget } = self;
        Ok(GuardedSerializer { inner: inner.serialize_struct(name, len)?, budget })
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        at: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Self::SerializeStructVariant, S::Error> {
        let Self { inner, budget } = self;
        Ok(GuardedSerializer { inner: inner.serialize_struct_variant(name, at, variant, len)?, budget })
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! elements {
    ($($of:ident :: $method:ident),* $(,)?) => { $(
        impl<S: $of> $of for GuardedSerializer<'_, S> {
            type Ok = S::Ok;
            type Error = S::Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
                let value = self.budget.wrap(value);
                self.inner.$method(&value)
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )* };
}

elements! {
    SerializeSeq::serialize_element,
    SerializeTuple::serialize_element,
    SerializeTupleStruct::serialize_field,
    SerializeTupleVariant::serialize_field,
}

impl<S: SerializeMap> SerializeMap for GuardedSerializer<'_, S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), S::Error> {
        let key = self.budget.wrap(key);
        self.inner.serialize_key(&key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        let value = self.budget.wrap(value);
        self.inner.serialize_value(&value)
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.inner.end()
    }
}

macro_rules! fields {
    ($($of:ident),*) => { $(
        impl<S: $of> $of for GuardedSerializer<'_, S> {
            type Ok = S::Ok;
            type Error = S::Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), S::Error> {
                let value = self.budget.wrap(value);
                self.inner.serialize_field(name, &value)
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), S::Error> {
                if self.budget.guard.allows_skipped_fields {
                    return self.inner.skip_field(name);
                }
                Err(self.budget.guard.refuse(EncodeRefusal::SkippedField(name)))
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )* };
}

fields!(SerializeStruct, SerializeStructVariant);
