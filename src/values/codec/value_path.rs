//! [`ValuePath`]: the place of a part in a value, such as `orders[].host`.

use crate::util::text::excerpt;

/// A list on the stack, from the part to the whole. It costs no allocation until it is described.
#[derive(Clone, Copy, Default)]
pub(super) struct ValuePath<'a>(Option<&'a PathLink<'a>>);

pub(super) struct PathLink<'a> {
    parent: ValuePath<'a>,
    step: PathStep<'a>,
}

/// A path names no index and no key of a map: it is about the type, and may stand in a log.
#[derive(Clone, Copy)]
pub(super) enum PathStep<'a> {
    /// A field or a variant.
    Name(&'static str),
    /// A field of a struct with `#[serde(flatten)]`, which serde writes as the key of a map.
    FlattenedField(&'a dyn Fn() -> String),
    Element,
    MapEntry,
}

impl<'a> ValuePath<'a> {
    #[inline]
    pub(super) fn join(self, step: PathStep<'a>) -> PathLink<'a> {
        PathLink { parent: self, step }
    }

    /// Empty for the whole value.
    pub(super) fn describe(self) -> String {
        let Some(PathLink { parent, step }) = self.0 else { return String::new() };
        let parent = parent.describe();
        let name = match step {
            PathStep::Name(name) => (*name).to_owned(),
            PathStep::FlattenedField(name) => excerpt(&name()),
            PathStep::Element => return parent + "[]",
            PathStep::MapEntry => "*".to_owned(),
        };
        if parent.is_empty() { name } else { format!("{parent}.{name}") }
    }
}

impl PathLink<'_> {
    #[inline]
    pub(super) fn path(&self) -> ValuePath<'_> {
        ValuePath(Some(self))
    }
}
