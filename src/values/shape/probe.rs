//! [`Prober`]: a deserializer that walks one path into a type, notes what the type asks for there, and aborts.
//!
//! A struct is entered as a map with a single key, so its other fields need no value. Only the earlier elements of a
//! tuple must be built. They get *samples*, and the tracer varies the last sample until the type accepts it.

use std::any::type_name;
use std::hash::{Hash, Hasher};

use serde::de::value::{Error, StrDeserializer};
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess, VariantAccess, Visitor};
use xxhash_rust::xxh3::Xxh3Default;

// Stored shapes depend on the samples: with others, a part that was unknown may become known, and the reverse.
const SAMPLE_NUMBERS: [u8; 3] = [1, 0, 100];
const SAMPLE_BYTE_COUNTS: [usize; 4] = [16, 32, 12, 20];
const SAMPLE_STRINGS: [&str; 9] = [
    "1",
    "1970-01-01T00:00:00Z",
    "1970-01-01T00:00:00",
    "1970-01-01",
    "00:00:00",
    "https://example.org/",
    "a@example.org",
    "1.0.0",
    "a",
];

const MAX_DEPTH: usize = 64;
const MAX_PARTS_PER_PROBE: usize = 10_000;

pub(super) type Names = &'static [&'static str];

/// What a type asks its deserializer for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PartRequest {
    /// It needs a self-describing encoding.
    Any,
    Primitive(&'static str),
    Option,
    List,
    Map,
    Tuple(usize),
    Struct(Names),
    Enum(Names),
}

#[derive(Clone, Copy)]
pub(super) enum ProbeStep {
    /// An element of a tuple, list or option; the key (0) or value (1) of a map.
    Index(usize),
    /// A field or a variant.
    Name(&'static str),
}

/// The state and the result of one walk.
#[derive(Default)]
pub(super) struct Probe {
    /// The request at the end of the path, and the type of its visitor if that identifies the part.
    pub(super) found: Option<(PartRequest, Option<&'static str>)>,
    /// If the path ends with a name: a number that only the aliases of that name share.
    pub(super) identifier: Option<u64>,
    /// Which value each sample gets, in the order of their use.
    pub(super) choices: Vec<usize>,
    pub(super) used_choices: usize,
    /// How many values the last of these samples can have.
    pub(super) last_choice_count: usize,
    /// The enums whose samples are being built, each with the state of the two fields above after its variant's choice.
    open_enums: Vec<(&'static str, usize, usize)>,
    parts: usize,
}

impl Probe {
    pub(super) fn with_choices(choices: Vec<usize>) -> Self {
        Self { choices, ..Self::default() }
    }

    fn next_choice(&mut self, count: usize) -> usize {
        self.last_choice_count = count;
        if self.used_choices == self.choices.len() {
            self.choices.push(0);
        }
        self.used_choices += 1;
        self.choices[self.used_choices - 1]
    }
}

pub(super) struct Prober<'a> {
    probe: &'a mut Probe,
    /// The rest of the path; `None` within a sample.
    path: Option<&'a [ProbeStep]>,
    depth: usize,
}

fn abort<T>() -> Result<T, Error> {
    Err(Error::custom(""))
}

impl<'a> Prober<'a> {
    pub(super) fn new(probe: &'a mut Probe, path: &'a [ProbeStep]) -> Self {
        Self { probe, path: Some(path), depth: 0 }
    }

    /// Takes the next step of the path, or ends the walk. A sample gets `len` parts.
    fn enter(self, request: PartRequest, visitor: Option<&'static str>, len: usize) -> Result<Parts<'a>, Error> {
        let Self { probe, path, depth } = self;
        probe.parts += 1;
        if probe.found.is_some() || probe.parts > MAX_PARTS_PER_PROBE || depth > MAX_DEPTH {
            return abort();
        }
        let (step, path) = match path {
            Some([]) => {
                probe.found = Some((request, visitor));
                return abort();
            }
            Some([step, rest @ ..]) => (Some(*step), Some(rest)),
            None => (None, None),
        };
        Ok(Parts { inner: Self { probe, path, depth: depth + 1 }, step, next: 0, len })
    }

    fn sample<T: Copy>(self, primitive: &'static str, values: &[T]) -> Result<T, Error> {
        let parts = self.enter(PartRequest::Primitive(primitive), None, 0)?;
        Ok(values[parts.inner.probe.next_choice(values.len()) % values.len()])
    }

    fn visit_fields<'de, V>(self, names: Names, id: Option<&'static str>, visitor: V) -> Result<V::Value, Error>
    where
        V: Visitor<'de>,
    {
        let parts = self.enter(PartRequest::Struct(names), id, names.len())?;
        match parts.step {
            Some(ProbeStep::Name(_)) => visitor.visit_map(Parts { len: 1, ..parts }),
            _ => visitor.visit_seq(parts),
        }
    }
}

/// The elements, entries, fields or variant of a value.
pub(super) struct Parts<'a> {
    inner: Prober<'a>,
    /// The part that is on the path.
    step: Option<ProbeStep>,
    next: usize,
    len: usize,
}

impl Parts<'_> {
    fn next_index(&mut self) -> Option<usize> {
        self.next += 1;
        (self.next <= self.len).then_some(self.next - 1)
    }

    fn leads_to(&self, index: usize) -> bool {
        matches!(self.step, Some(ProbeStep::Index(wanted)) if wanted == index)
    }

    fn part(&mut self, is_on_path: bool) -> Prober<'_> {
        Prober { probe: self.inner.probe, path: self.inner.path.filter(|_| is_on_path), depth: self.inner.depth }
    }

    /// serde lists aliases among the names, and does not say to which member they belong. A derived type parses each
    /// name to a variant of its private enum `__Field`, which does. A unit test pins that name.
    fn name<'de, S: DeserializeSeed<'de>>(&mut self, seed: S, name: &'static str) -> Result<S::Value, Error> {
        let identifier = seed.deserialize(StrDeserializer::new(name))?;
        if self.inner.path.is_some_and(<[ProbeStep]>::is_empty) && type_name::<S::Value>().ends_with("__Field") {
            let mut hasher = Xxh3Default::new();
            std::mem::discriminant(&identifier).hash(&mut hasher);
            self.inner.probe.identifier = Some(hasher.finish());
        }
        Ok(identifier)
    }
}

macro_rules! numbers {
    ($($method:ident $visit:ident $type:ident,)*) => { $(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.sample(stringify!($type), &SAMPLE_NUMBERS)?.try_into().unwrap_or_default())
        }
    )* };
}

impl<'de> Deserializer<'de> for Prober<'_> {
    type Error = Error;

    numbers! {
        deserialize_u8 visit_u8 u8, deserialize_u16 visit_u16 u16, deserialize_u32 visit_u32 u32,
        deserialize_u64 visit_u64 u64, deserialize_u128 visit_u128 u128, deserialize_f32 visit_f32 f32,
        deserialize_i8 visit_i8 i8, deserialize_i16 visit_i16 i16, deserialize_i32 visit_i32 i32,
        deserialize_i64 visit_i64 i64, deserialize_i128 visit_i128 i128, deserialize_f64 visit_f64 f64,
    }

    serde::forward_to_deserialize_any! { identifier ignored_any }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        self.enter(PartRequest::Any, None, 0).and_then(|_| abort())
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.sample("bool", &[true, false])?)
    }

    fn deserialize_char<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_char(self.sample("char", &['a'])?)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_str(self.sample("string", &SAMPLE_STRINGS)?)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_borrowed_bytes(&[1; 32][..self.sample("bytes", &SAMPLE_BYTE_COUNTS)?])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.unit_variant()?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        if self.depth > MAX_DEPTH {
            return abort();
        }
        visitor.visit_newtype_struct(Self { depth: self.depth + 1, ..self })
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let parts = self.enter(PartRequest::Option, Some(type_name::<V>()), 0)?;
        if parts.step.is_some() { visitor.visit_some(parts.inner) } else { visitor.visit_none() }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let mut parts = self.enter(PartRequest::List, Some(type_name::<V>()), 1)?;
        if parts.step.is_none() {
            parts.len = parts.inner.probe.next_choice(2) % 2;
        }
        visitor.visit_seq(parts)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let len = usize::from(self.path.is_some());
        visitor.visit_map(self.enter(PartRequest::Map, Some(type_name::<V>()), len)?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.enter(PartRequest::Tuple(len), Some(type_name::<V>()), len)?)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(self, _: &str, len: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(len, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, names: Names, visitor: V) -> Result<V::Value, Error> {
        self.visit_fields(names, Some(type_name::<V>()), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, names: Names, visitor: V) -> Result<V::Value, Error> {
        let id = type_name::<V>();
        let parts = self.enter(PartRequest::Enum(names), Some(id), 0)?;
        if parts.step.is_some() {
            return visitor.visit_enum(parts);
        }
        let Self { probe, depth, .. } = parts.inner;
        // A variant that contains its own enum makes no sample, so the next one is tried.
        if let Some((_, used, count)) = probe.open_enums.iter().find(|(open, ..)| *open == id).copied() {
            (probe.used_choices, probe.last_choice_count) = (used, count);
            return abort();
        }
        let step = names.get(probe.next_choice(names.len())).copied().map(ProbeStep::Name);
        probe.open_enums.push((id, probe.used_choices, names.len()));
        let sample = visitor.visit_enum(Parts { inner: Prober { probe, path: None, depth }, step, next: 0, len: 0 });
        probe.open_enums.pop();
        sample
    }
}

impl<'de> SeqAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(index) = self.next_index() else { return Ok(None) };
        seed.deserialize(self.part(self.leads_to(index))).map(Some)
    }
}

impl<'de> MapAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        match (self.next_index(), self.step) {
            (None, _) => Ok(None),
            (_, Some(ProbeStep::Name(name))) => self.name(seed, name).map(Some),
            _ => seed.deserialize(self.part(self.leads_to(0))).map(Some),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.part(true))
    }

    /// Reaches the value without a sample of the key.
    fn next_entry_seed<K, V>(&mut self, key: K, value: V) -> Result<Option<(K::Value, V::Value)>, Error>
    where
        K: DeserializeSeed<'de>,
        V: DeserializeSeed<'de>,
    {
        if self.next_index().is_none() {
            return Ok(None);
        }
        if self.leads_to(0) {
            key.deserialize(self.part(true))?;
        } else {
            value.deserialize(self.part(true))?;
        }
        abort()
    }
}

impl<'a, 'de> EnumAccess<'de> for Parts<'a> {
    type Error = Error;
    type Variant = Prober<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<(S::Value, Prober<'a>), Error> {
        let Some(ProbeStep::Name(name)) = self.step else { return abort() };
        Ok((self.name(seed, name)?, self.inner))
    }
}

/// The visitors of all variants of an enum have one type name, so it does not identify a variant.
impl<'de> VariantAccess<'de> for Prober<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.enter(PartRequest::Primitive("()"), None, 0).map(drop)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.enter(PartRequest::Tuple(len), None, len)?)
    }

    fn struct_variant<V: Visitor<'de>>(self, names: Names, visitor: V) -> Result<V::Value, Error> {
        self.visit_fields(names, None, visitor)
    }
}
