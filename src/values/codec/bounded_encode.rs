//! Serializes a value of the application, but refuses what its encoding cannot carry. A deeply nested value would
//! overflow the stack. And if a field is left out of an encoding without names, the reader takes the next one for it.

use std::any::type_name;
use std::cell::Cell;
use std::fmt::Display;

use serde::ser::{
    Error, Serialize, SerializeMap, SerializeSeq, SerializeStruct, SerializeStructVariant, SerializeTuple,
    SerializeTupleStruct, SerializeTupleVariant, Serializer,
};
use xxhash_rust::xxh3::xxh3_64;

use super::extension::{AllowedExtTypes, MIN_BYTE_LIST_LEN, write_byte_list, write_nested_null};
use super::form::Form;
use super::round_trip_cache::{CollectionShape, RoundTripCache, ShapeToken};
use super::to_json::{plain_text, to_json};
use super::value_error::{MAX_DECODE_NESTING_DEPTH, ValueCause, ValueError};
use super::value_path::{PathLink, PathStep, ValuePath};

/// The deepest nesting that is serialized. It only protects the stack: the decoder has the exact bound, and does not
/// count the levels that an encoding leaves out, such as an option within an untagged enum.
const MAX_ENCODE_NESTING_DEPTH: usize = 2 * MAX_DECODE_NESTING_DEPTH;

/// What becomes of a `HashSet` or `HashMap`, with which equal values have different bytes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HashCollections {
    Allowed,
    Logged,
    Refused,
}

/// Watches one value while it is serialized. It keeps the reason of a refusal: postcard drops the text of an error.
pub(super) struct EncodeGuard {
    type_name: &'static str,
    has_names: bool,
    form: Form,
    extensions: AllowedExtTypes,
    /// Without extensions, `Some(None)` and `Some(())` are written as `None` is. Unless that is refused, it is logged.
    pub(super) refuses_null_in_option: bool,
    pub(super) hash_collections: HashCollections,
    pub(super) round_trip_cache: RoundTripCache,
    /// If set, the sum of the hashes of the variants' names.
    pub(super) variants: Option<Cell<u64>>,
    /// How often a part has asked for the form, and how often it has then written a string of bytes.
    form_requests: Cell<usize>,
    byte_forms: Cell<usize>,
    shape_at_form_request: Cell<Option<u64>>,
    has_wide_integer: Cell<bool>,
    pub(super) has_null_in_option: Cell<bool>,
    refusal: Cell<Option<ValueCause>>,
    /// Of the innermost part that has failed.
    failed_path: Cell<Option<String>>,
}

impl EncodeGuard {
    #[inline]
    pub(super) fn new(type_name: &'static str, has_names: bool, form: Form, extensions: AllowedExtTypes) -> Self {
        Self {
            type_name,
            has_names,
            form,
            extensions: if has_names { extensions } else { AllowedExtTypes::None },
            refuses_null_in_option: false,
            hash_collections: HashCollections::Allowed,
            round_trip_cache: RoundTripCache::default(),
            variants: None,
            form_requests: Cell::new(0),
            byte_forms: Cell::new(0),
            shape_at_form_request: Cell::new(None),
            has_wide_integer: Cell::new(false),
            has_null_in_option: Cell::new(false),
            refusal: Cell::new(None),
            failed_path: Cell::new(None),
        }
    }

    #[inline]
    pub(super) fn track_shapes(&mut self) {
        self.round_trip_cache = RoundTripCache::tracked(self.type_name);
        if self.has_names {
            self.round_trip_cache.add(ShapeToken::WithNames);
        }
    }

    /// The value, to pass to the serializer.
    pub(super) fn wrap<'a, T: Serialize + ?Sized>(&'a self, value: &'a T) -> impl Serialize {
        let path = ValuePath::default();
        let budget = EncodeBudget { levels: MAX_ENCODE_NESTING_DEPTH, in_option: InOption::NO, path, guard: self };
        GuardedValue { value, budget }
    }

    /// Makes an attempt that may fail at no cost, and leaves no trace then.
    #[inline]
    pub(super) fn attempt(&self, serialize: impl FnOnce() -> bool) -> bool {
        let first_shape = self.round_trip_cache.current();
        self.failed_path.set(Some(String::new()));
        let has_succeeded = serialize();
        if !has_succeeded {
            self.round_trip_cache.rewind(first_shape);
            if let Some(sum) = &self.variants {
                sum.set(0);
            }
            self.failed_path.take();
        }
        has_succeeded
    }

    /// The error of a serializer that has failed with this text.
    pub(super) fn error(&self, text: String) -> ValueError {
        let cause = self.refusal.take().unwrap_or(ValueCause::NotEncoded(text));
        ValueError { path: self.failed_path.take().unwrap_or_default(), cause }
    }

    pub(super) fn has_two_forms(&self) -> bool {
        self.form_requests.get() > 0
    }

    pub(super) fn has_structured_compact_form(&self) -> bool {
        self.form_requests.get() > self.byte_forms.get()
    }

    pub(super) fn has_wide_integer(&self) -> bool {
        self.has_wide_integer.get()
    }

    #[inline]
    fn note_variant(&self, variant: &'static str) {
        self.round_trip_cache.add_name(variant);
        if let Some(sum) = &self.variants {
            sum.update(|sum| sum.wrapping_add(xxh3_64(variant.as_bytes())));
        }
    }

    fn note_wide_integer(&self) {
        self.round_trip_cache.add(ShapeToken::WideInteger);
        self.has_wide_integer.set(true);
    }

    #[cold]
    fn note_failure(&self, path: ValuePath<'_>) {
        let innermost = self.failed_path.take().unwrap_or_else(|| path.describe());
        self.failed_path.set(Some(innermost));
    }

    #[cold]
    fn refuse<E: Error>(&self, cause: ValueCause) -> E {
        self.refusal.set(Some(cause));
        E::custom("the value is refused")
    }
}

/// Where a part is, and how many more levels may be serialized.
#[derive(Clone, Copy)]
struct EncodeBudget<'a> {
    levels: usize,
    in_option: InOption,
    path: ValuePath<'a>,
    guard: &'a EncodeGuard,
}

/// Whether a part is right inside a `Some`, in an encoding with names.
#[derive(Clone, Copy)]
struct InOption {
    /// The number of `Some`s.
    depth: u8,
    /// A unit that has a size is the `null` of a `serde_json::Value`, or a variant of an untagged enum.
    has_size: bool,
}

impl InOption {
    const NO: Self = Self { depth: 0, has_size: false };
}

impl<'a> EncodeBudget<'a> {
    #[inline]
    fn wrap<T: ?Sized>(self, link: &'a PathLink<'a>, value: &'a T) -> GuardedValue<'a, T> {
        GuardedValue { value, budget: Self { in_option: InOption::NO, path: link.path(), ..self } }
    }

    fn check_order<E: Error>(self, part_type: &str) -> Result<(), E> {
        let path = part_type.split('<').next().unwrap_or_default();
        let name = path.strip_suffix("HashSet").or(path.strip_suffix("HashMap"));
        if name.is_none_or(|name| name.ends_with("Linked")) {
            return Ok(());
        } else if self.guard.hash_collections == HashCollections::Refused {
            return Err(self.guard.refuse(ValueCause::Unordered));
        }
        ValueError { path: self.path.describe(), cause: ValueCause::Unordered }.warn_once(self.guard.type_name);
        Ok(())
    }

    /// Writes, refuses or logs a null right inside a `Some`.
    #[cold]
    fn write_null_in_option<S: Serializer>(self, serializer: S, may_refuse: bool) -> Result<S::Ok, S::Error> {
        if self.guard.extensions != AllowedExtTypes::None {
            return write_nested_null(serializer, self.in_option.depth);
        } else if self.guard.form == Form::Readable {
            // The compact form was written before.
            return serializer.serialize_none();
        } else if may_refuse && self.guard.refuses_null_in_option {
            return Err(self.guard.refuse(ValueCause::NullInOption));
        }
        self.guard.has_null_in_option.set(true);
        ValueError { path: self.path.describe(), cause: ValueCause::NullInOption }.warn_once(self.guard.type_name);
        serializer.serialize_none()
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
            return Err(budget.guard.refuse(ValueCause::TooDeep));
        };
        let result =
            self.value.serialize(GuardedSerializer { inner: serializer, budget: EncodeBudget { levels, ..budget } });
        if result.is_err() {
            budget.guard.note_failure(budget.path);
        }
        result
    }
}

/// Passes everything to `inner`, and the budget to each part of the value.
struct GuardedSerializer<'a, S> {
    inner: S,
    budget: EncodeBudget<'a>,
}

/// The same for a list or a map.
struct GuardedCollection<'a, S> {
    inner: S,
    budget: EncodeBudget<'a>,
    shape: CollectionShape,
    is_flattened_struct: bool,
}

macro_rules! plain {
    ($($method:ident: $type:ty),* $(,)?) => { $(
        #[inline]
        fn $method(self, value: $type) -> Result<S::Ok, S::Error> {
            self.budget.guard.round_trip_cache.add_name(stringify!($method));
            self.inner.$method(value)
        }
    )* };
}

impl<'a, S: Serializer> Serializer for GuardedSerializer<'a, S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeSeq = GuardedCollection<'a, S::SerializeSeq>;
    type SerializeTuple = GuardedSerializer<'a, S::SerializeTuple>;
    type SerializeTupleStruct = GuardedSerializer<'a, S::SerializeTupleStruct>;
    type SerializeTupleVariant = GuardedSerializer<'a, S::SerializeTupleVariant>;
    type SerializeMap = GuardedCollection<'a, S::SerializeMap>;
    type SerializeStruct = GuardedSerializer<'a, S::SerializeStruct>;
    type SerializeStructVariant = GuardedSerializer<'a, S::SerializeStructVariant>;

    plain! {
        serialize_bool: bool,
        serialize_i8: i8,
        serialize_i16: i16,
        serialize_i32: i32,
        serialize_i64: i64,
        serialize_u8: u8,
        serialize_u16: u16,
        serialize_u32: u32,
        serialize_u64: u64,
        serialize_f32: f32,
        serialize_f64: f64,
        serialize_char: char,
        serialize_str: &str,
        serialize_unit_struct: &'static str,
    }

    fn serialize_i128(self, value: i128) -> Result<S::Ok, S::Error> {
        self.budget.guard.note_wide_integer();
        self.inner.serialize_i128(value)
    }

    fn serialize_u128(self, value: u128) -> Result<S::Ok, S::Error> {
        self.budget.guard.note_wide_integer();
        self.inner.serialize_u128(value)
    }

    #[inline]
    fn serialize_bytes(self, value: &[u8]) -> Result<S::Ok, S::Error> {
        let guard = self.budget.guard;
        if guard.shape_at_form_request.take() == Some(guard.round_trip_cache.current()) {
            guard.byte_forms.update(|count| count + 1);
        }
        guard.round_trip_cache.add(ShapeToken::Bytes);
        self.inner.serialize_bytes(value)
    }

    fn serialize_none(self) -> Result<S::Ok, S::Error> {
        self.budget.guard.round_trip_cache.add(ShapeToken::None);
        if self.budget.in_option.depth > 0 {
            return self.budget.write_null_in_option(self.inner, true);
        }
        self.inner.serialize_none()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        let mut budget = self.budget;
        if budget.guard.has_names {
            budget.in_option =
                InOption { depth: budget.in_option.depth.saturating_add(1), has_size: size_of_val(value) > 0 };
        }
        budget.guard.round_trip_cache.add(ShapeToken::Some);
        self.inner.serialize_some(&GuardedValue { value, budget })
    }

    fn serialize_unit(self) -> Result<S::Ok, S::Error> {
        if self.budget.in_option.depth > 0 {
            return self.budget.write_null_in_option(self.inner, !self.budget.in_option.has_size);
        }
        self.inner.serialize_unit()
    }

    fn serialize_unit_variant(self, name: &'static str, at: u32, variant: &'static str) -> Result<S::Ok, S::Error> {
        self.budget.guard.note_variant(variant);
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
        self.budget.guard.note_variant(variant);
        let link = self.budget.path.join(PathStep::Name(variant));
        self.inner.serialize_newtype_variant(name, at, variant, &self.budget.wrap(&link, value))
    }

    fn serialize_seq(self, len: Option<usize>) -> Result<Self::SerializeSeq, S::Error> {
        let Self { inner, budget } = self;
        let shape = budget.guard.round_trip_cache.begin_collection();
        Ok(GuardedCollection { inner: inner.serialize_seq(len)?, budget, shape, is_flattened_struct: false })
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
        budget.guard.note_variant(variant);
        Ok(GuardedSerializer { inner: inner.serialize_tuple_variant(name, at, variant, len)?, budget })
    }

    fn serialize_map(self, len: Option<usize>) -> Result<Self::SerializeMap, S::Error> {
        let Self { inner, budget } = self;
        let is_flattened_struct = len.is_none();
        if is_flattened_struct && !budget.guard.has_names {
            return Err(budget.guard.refuse(ValueCause::NeedsNames));
        } else if is_flattened_struct {
            // Only its keys tell which of its fields serde buffers.
            budget.guard.round_trip_cache.mark_incomplete();
        }
        let shape = budget.guard.round_trip_cache.begin_collection();
        Ok(GuardedCollection { inner: inner.serialize_map(len)?, budget, shape, is_flattened_struct })
    }

    fn serialize_struct(self, name: &'static str, len: usize) -> Result<Self::SerializeStruct, S::Error> {
        let Self { inner, budget } = self;
        budget.guard.round_trip_cache.add_name(name);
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
        budget.guard.note_variant(variant);
        Ok(GuardedSerializer { inner: inner.serialize_struct_variant(name, at, variant, len)?, budget })
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<S::Ok, S::Error> {
        if self.budget.guard.hash_collections != HashCollections::Allowed {
            self.budget.check_order(type_name::<I>())?;
        }
        let elements = elements.into_iter();
        let len = exact_len(elements.size_hint());
        let guard = self.budget.guard;
        if type_name::<I::Item>() == "&u8" && guard.extensions == AllowedExtTypes::All && len >= Some(MIN_BYTE_LIST_LEN)
        {
            guard.round_trip_cache.add(ShapeToken::ByteList);
            return write_byte_list(self.inner, elements);
        }
        let mut list = self.serialize_seq(len)?;
        for element in elements {
            list.serialize_element(&element)?;
        }
        SerializeSeq::end(list)
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Result<S::Ok, S::Error> {
        if self.budget.guard.hash_collections != HashCollections::Allowed {
            self.budget.check_order(type_name::<I>())?;
        }
        let entries = entries.into_iter();
        let mut map = self.serialize_map(exact_len(entries.size_hint()))?;
        for (key, value) in entries {
            map.serialize_entry(&key, &value)?;
        }
        SerializeMap::end(map)
    }

    fn collect_str<T: Display + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        self.inner.collect_str(value)
    }

    fn is_human_readable(&self) -> bool {
        let guard = self.budget.guard;
        guard.round_trip_cache.add(ShapeToken::TwoForms);
        guard.form_requests.update(|count| count + 1);
        guard.shape_at_form_request.set(Some(guard.round_trip_cache.current()));
        guard.form == Form::Readable
    }
}

#[inline]
fn exact_len((least, most): (usize, Option<usize>)) -> Option<usize> {
    most.filter(|most| *most == least)
}

macro_rules! elements {
    ($($of:ident :: $method:ident),* $(,)?) => { $(
        impl<S: $of> $of for GuardedSerializer<'_, S> {
            type Ok = S::Ok;
            type Error = S::Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
                let link = self.budget.path.join(PathStep::Element);
                self.inner.$method(&self.budget.wrap(&link, value))
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )* };
}

elements! {
    SerializeTuple::serialize_element,
    SerializeTupleStruct::serialize_field,
    SerializeTupleVariant::serialize_field,
}

impl<S: SerializeSeq> SerializeSeq for GuardedCollection<'_, S> {
    type Ok = S::Ok;
    type Error = S::Error;

    #[inline]
    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        let round_trip_cache = &self.budget.guard.round_trip_cache;
        round_trip_cache.begin_element(self.shape);
        let link = self.budget.path.join(PathStep::Element);
        self.inner.serialize_element(&self.budget.wrap(&link, value))?;
        round_trip_cache.end_element(&mut self.shape);
        Ok(())
    }

    fn end(self) -> Result<S::Ok, S::Error> {
        self.inner.end()
    }
}

impl<S: SerializeMap> GuardedCollection<'_, S> {
    fn serialize_value_at<T: Serialize + ?Sized>(&mut self, step: PathStep<'_>, value: &T) -> Result<(), S::Error> {
        let link = self.budget.path.join(step);
        self.inner.serialize_value(&self.budget.wrap(&link, value))?;
        self.budget.guard.round_trip_cache.end_element(&mut self.shape);
        Ok(())
    }
}

impl<S: SerializeMap> SerializeMap for GuardedCollection<'_, S> {
    type Ok = S::Ok;
    type Error = S::Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), S::Error> {
        self.budget.guard.round_trip_cache.begin_element(self.shape);
        let link = self.budget.path.join(PathStep::MapEntry);
        self.inner.serialize_key(&self.budget.wrap(&link, key))
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), S::Error> {
        self.serialize_value_at(PathStep::MapEntry, value)
    }

    fn serialize_entry<K, V>(&mut self, key: &K, value: &V) -> Result<(), S::Error>
    where
        K: Serialize + ?Sized,
        V: Serialize + ?Sized,
    {
        self.serialize_key(key)?;
        let name = || to_json(key).map(plain_text).unwrap_or_default();
        let step = if self.is_flattened_struct { PathStep::FlattenedField(&name) } else { PathStep::MapEntry };
        self.serialize_value_at(step, value)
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
                self.budget.guard.round_trip_cache.add_name(name);
                let link = self.budget.path.join(PathStep::Name(name));
                self.inner.serialize_field(name, &self.budget.wrap(&link, value))
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), S::Error> {
                if self.budget.guard.has_names {
                    return self.inner.skip_field(name);
                }
                Err(self.budget.guard.refuse(ValueCause::SkippedField(name)))
            }

            fn end(self) -> Result<S::Ok, S::Error> {
                self.inner.end()
            }
        }
    )* };
}

fields!(SerializeStruct, SerializeStructVariant);
