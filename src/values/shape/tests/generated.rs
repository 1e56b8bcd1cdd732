//! Types that are drawn at run time, with a `Deserialize` that behaves as a derived one does.

use std::cell::RefCell;
use std::fmt;

use rand::RngExt;
use rand::rngs::SmallRng;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor,
};

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const LEAVES: [Kind; 7] = [Kind::Bool, Kind::U8, Kind::U32, Kind::U64, Kind::I64, Kind::Text, Kind::Unit];

/// The tracer tells types apart by the names of their visitors, so each container needs a visitor of its own.
const MAX_CONTAINERS: usize = 8;

thread_local! {
    static CURRENT: RefCell<Option<Type>> = const { RefCell::new(None) };
}

#[derive(Clone, Debug)]
pub(super) struct Type {
    name: &'static str,
    /// The number of its visitor.
    id: usize,
    pub(super) kind: Kind,
}

type Members = Vec<(&'static str, Type)>;

#[derive(Clone, Debug)]
pub(super) enum Kind {
    Bool,
    U8,
    U32,
    U64,
    I64,
    Text,
    Unit,
    Option(Box<Type>),
    List(Box<Type>),
    Tuple(Vec<Type>),
    /// Each field has a default.
    Struct(Members),
    Enum(Members),
}

/// What a value means to a program.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Value {
    /// As `Debug` shows it.
    Leaf(String),
    Parts(Vec<Value>),
    Fields(Vec<(&'static str, Value)>),
    Variant(&'static str, Box<Value>),
}

fn leaf(value: impl fmt::Debug) -> Value {
    Value::Leaf(format!("{value:?}"))
}

impl Value {
    /// Either outermost struct may have more fields.
    pub(super) fn agrees_with(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Fields(one), Self::Fields(other)) => one.iter().zip(other).all(|(one, other)| one == other),
            _ => self == other,
        }
    }
}

impl Type {
    pub(super) fn leaf(rng: &mut SmallRng) -> Self {
        // A unit takes no bytes, so it could not show that a row is longer.
        Self::of(LEAVES[rng.random_range(0..LEAVES.len() - 1)].clone())
    }

    fn of(kind: Kind) -> Self {
        Self { name: "Old", id: 0, kind }
    }

    pub(super) fn draw(rng: &mut SmallRng) -> Self {
        Self::draw_within(rng, &mut (MAX_CONTAINERS - 3), 100)
    }

    fn draw_within(rng: &mut SmallRng, containers: &mut usize, percent: u32) -> Self {
        if *containers == 0 || !rng.random_ratio(percent, 100) {
            return Self::of(LEAVES[rng.random_range(0..LEAVES.len())].clone());
        }
        *containers -= 1;
        let parts: Vec<_> = (0..rng.random_range(1..=3)).map(|_| Self::draw_within(rng, containers, 40)).collect();
        let members = NAMES.into_iter().zip(parts.clone()).collect();
        Self::of(match rng.random_range(0..7) {
            0 => Kind::Option(Box::new(parts[0].clone())),
            1 => Kind::List(Box::new(parts[0].clone())),
            2 => Kind::Tuple(parts),
            3 | 4 => Kind::Enum(members),
            _ => Kind::Struct(members),
        })
    }

    fn for_each_part(&mut self, visit: &mut dyn FnMut(&mut Self)) {
        match &mut self.kind {
            Kind::Option(part) | Kind::List(part) => part.for_each_part(visit),
            Kind::Tuple(parts) => parts.iter_mut().for_each(|part| part.for_each_part(visit)),
            Kind::Struct(parts) | Kind::Enum(parts) => parts.iter_mut().for_each(|part| part.1.for_each_part(visit)),
            _ => {}
        }
        visit(self);
    }

    pub(super) fn rename_types(&mut self) {
        self.for_each_part(&mut |part| part.name = "New");
    }

    pub(super) fn append_variants(&mut self, rng: &mut SmallRng) {
        self.for_each_part(&mut |part| {
            if let Kind::Enum(variants) = &mut part.kind {
                variants.push(("appended", Self::leaf(rng)));
            }
        });
    }

    pub(super) fn edit_somewhere(&mut self, rng: &mut SmallRng) {
        let mut count = 0_usize;
        self.for_each_part(&mut |_| count += 1);
        // The last part is the whole.
        let mut left = if rng.random_ratio(30, 100) { count } else { rng.random_range(1..=count) };
        self.for_each_part(&mut |part| {
            left = left.wrapping_sub(1);
            if left == 0 {
                part.edit(rng);
            }
        });
    }

    fn edit(&mut self, rng: &mut SmallRng) {
        let choice = rng.random_range(0..6);
        let (Kind::Struct(members) | Kind::Enum(members)) = &mut self.kind else {
            self.kind = if choice == 0 { Kind::Option(Box::new(self.clone())) } else { Self::leaf(rng).kind };
            return;
        };
        let unused = NAMES.into_iter().find(|name| members.iter().all(|(used, _)| used != name)).unwrap_or("g");
        let [one, other] = [(); 2].map(|()| rng.random_range(0..members.len()));
        match choice {
            0 => members.swap(one, other),
            1 => members.insert(one, (unused, members[other].1.clone().into_leaf(rng))),
            2 if members.len() > 1 => drop(members.remove(one)),
            3 => members[one].0 = unused,
            _ => members.push((unused, Self::leaf(rng))),
        }
    }

    fn into_leaf(self, rng: &mut SmallRng) -> Self {
        if self.is_container() { Self::leaf(rng) } else { self }
    }

    fn is_container(&self) -> bool {
        matches!(self.kind, Kind::Option(_) | Kind::List(_) | Kind::Tuple(_) | Kind::Struct(_) | Kind::Enum(_))
    }

    /// Appends the positional bytes of a value to `row`.
    pub(super) fn draw_value(&self, rng: &mut SmallRng, row: &mut Vec<u8>) -> Value {
        fn write<T: serde::Serialize + fmt::Debug>(value: T, row: &mut Vec<u8>) -> Value {
            row.extend(postcard::to_stdvec(&value).unwrap());
            leaf(value)
        }
        // Small numbers are valid for most types, so they are the ones that get misread.
        let number: usize = rng.random_range(0..3);
        match &self.kind {
            Kind::Bool => write(number == 1, row),
            Kind::U8 => write(u8::try_from(number * 100).unwrap(), row),
            Kind::U32 | Kind::U64 => write(number, row),
            Kind::I64 => write(i64::try_from(number).unwrap() - 1, row),
            Kind::Text => write("\u{1}".repeat(number), row),
            Kind::Unit => leaf(()),
            Kind::Option(part) | Kind::List(part) => {
                let len = if matches!(self.kind, Kind::List(_)) { number } else { number % 2 };
                write(len, row);
                Value::Parts((0..len).map(|_| part.draw_value(rng, row)).collect())
            }
            Kind::Tuple(parts) => Value::Parts(parts.iter().map(|part| part.draw_value(rng, row)).collect()),
            Kind::Struct(fields) => {
                Value::Fields(fields.iter().map(|(name, field)| (*name, field.draw_value(rng, row))).collect())
            }
            Kind::Enum(variants) => {
                let index = rng.random_range(0..variants.len());
                write(index, row);
                Value::Variant(variants[index].0, Box::new(variants[index].1.draw_value(rng, row)))
            }
        }
    }

    /// Runs `act` while `Value` deserializes as this type.
    pub(super) fn as_current<R>(&self, act: impl FnOnce() -> R) -> R {
        let mut numbered = self.clone();
        let mut containers = 0;
        numbered.for_each_part(&mut |part| {
            part.id = containers;
            containers += usize::from(part.is_container());
        });
        assert!(containers <= MAX_CONTAINERS);
        CURRENT.set(Some(numbered));
        act()
    }

    fn visit<'de, const ID: usize, D: Deserializer<'de>>(&self, from: D) -> Result<Value, D::Error> {
        let visitor = PartsVisitor::<ID>(self);
        match &self.kind {
            Kind::Option(_) => from.deserialize_option(visitor),
            Kind::Tuple(parts) => from.deserialize_tuple(parts.len(), visitor),
            Kind::Struct(fields) => from.deserialize_struct(self.name, static_names(fields), visitor),
            Kind::Enum(variants) => from.deserialize_enum(self.name, static_names(variants), visitor),
            _ => from.deserialize_seq(visitor),
        }
    }

    fn members(&self) -> &[(&'static str, Self)] {
        if let Kind::Struct(members) | Kind::Enum(members) = &self.kind { members } else { &[] }
    }
}

fn static_names(members: &Members) -> &'static [&'static str] {
    members.iter().map(|(name, _)| *name).collect::<Vec<_>>().leak()
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        CURRENT.with_borrow(|current| current.as_ref().unwrap().deserialize(from))
    }
}

impl<'de> DeserializeSeed<'de> for &Type {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        match (&self.kind, self.id) {
            (Kind::Bool, _) => bool::deserialize(from).map(leaf),
            (Kind::U8, _) => u8::deserialize(from).map(leaf),
            (Kind::U32, _) => u32::deserialize(from).map(leaf),
            (Kind::U64, _) => u64::deserialize(from).map(leaf),
            (Kind::I64, _) => i64::deserialize(from).map(leaf),
            (Kind::Text, _) => String::deserialize(from).map(leaf),
            (Kind::Unit, _) => <()>::deserialize(from).map(leaf),
            (_, 0) => self.visit::<0, D>(from),
            (_, 1) => self.visit::<1, D>(from),
            (_, 2) => self.visit::<2, D>(from),
            (_, 3) => self.visit::<3, D>(from),
            (_, 4) => self.visit::<4, D>(from),
            (_, 5) => self.visit::<5, D>(from),
            (_, 6) => self.visit::<6, D>(from),
            _ => self.visit::<7, D>(from),
        }
    }
}

struct PartsVisitor<'a, const ID: usize>(&'a Type);

impl<'de, const ID: usize> Visitor<'de> for PartsVisitor<'_, ID> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Parts(Vec::new()))
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        let Kind::Option(part) = &self.0.kind else { return Err(D::Error::custom("no option")) };
        Ok(Value::Parts(vec![part.deserialize(from)?]))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut next = |part: &Type| from.next_element_seed(part).transpose();
        match &self.0.kind {
            Kind::List(part) => std::iter::from_fn(|| next(part)).collect::<Result<_, _>>().map(Value::Parts),
            Kind::Tuple(parts) => parts.iter().map_while(next).collect::<Result<_, _>>().map(Value::Parts),
            _ => {
                let fields = self.0.members().iter().map_while(|(name, part)| Some(next(part)?.map(|it| (*name, it))));
                fields.collect::<Result<_, _>>().map(Value::Fields)
            }
        }
    }

    /// Only the tracer enters a struct by names, and it needs no value.
    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let (_, field) = from.next_key_seed(MemberOf(self.0))?.ok_or_else(|| A::Error::custom("no field"))?;
        from.next_value_seed(field)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, from: A) -> Result<Value, A::Error> {
        let ((name, part), content) = from.variant_seed(MemberOf(self.0))?;
        Ok(Value::Variant(name, Box::new(content.newtype_variant_seed(part)?)))
    }
}

/// Reads the index or the name of a member.
struct MemberOf<'a>(&'a Type);

impl<'a, 'de> DeserializeSeed<'de> for MemberOf<'a> {
    type Value = &'a (&'static str, Type);

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_identifier(self)
    }
}

impl<'a> Visitor<'_> for MemberOf<'a> {
    type Value = &'a (&'static str, Type);

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a member")
    }

    fn visit_u64<E: Error>(self, index: u64) -> Result<Self::Value, E> {
        self.0.members().get(usize::try_from(index).unwrap()).ok_or_else(|| E::custom("no such index"))
    }

    fn visit_str<E: Error>(self, wanted: &str) -> Result<Self::Value, E> {
        self.0.members().iter().find(|(name, _)| *name == wanted).ok_or_else(|| E::custom("no such name"))
    }
}
