//! The *shape* of a type: the names and order of its fields and variants, and its primitive types.
//!
//! ```text
//!   Deserialize ── trace ──▶ Shape ── record ──▶ a row of `NAME|shape`
//!                              └───── compare with the records ──▶ the first difference, if rows would be misread
//! ```
//!
//! Positional bytes mean the same to two types whose shapes match. `DESIGN.md` has the rules and the stored format.

mod appended;
mod compare;
mod mismatch;
mod probe;
mod record;
#[cfg(test)]
mod tests;
mod trace;

use serde::{Deserialize, Serialize};

pub use appended::AppendedFields;
pub(crate) use appended::read_resized;
pub use mismatch::TypeMismatch;
pub(crate) use record::{ShapeRecord, TableShape, find_conflicts, split_stored_types};

/// A graph, because a type may contain itself. The first node is the type. Disks and backups hold this form.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Shape {
    nodes: Vec<ShapePart>,
}

/// An index into [`Shape::nodes`].
type PartId = usize;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum ShapePart {
    /// A part that cannot be traced. It matches all others.
    Unknown,
    /// With its name in serde's data model, such as `u32` or `string`.
    Primitive(String),
    Option(PartId),
    List(PartId),
    Map(PartId, PartId),
    Tuple(Vec<PartId>),
    Struct(Vec<NamedPart>),
    Enum(Vec<NamedPart>),
}

/// A field or a variant.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct NamedPart {
    /// Its name and its aliases, in the order that serde lists them.
    names: Vec<String>,
    node: PartId,
}

const ROOT: PartId = 0;

/// How many levels of a type an error message shows.
const DESCRIBED_LEVELS: usize = 3;

impl Shape {
    /// A record from another node may name any index.
    fn node(&self, id: PartId) -> &ShapePart {
        self.nodes.get(id).unwrap_or(&ShapePart::Unknown)
    }

    /// The fields of the outermost struct; none if the type is no struct.
    fn outer_fields(&self) -> &[NamedPart] {
        if let ShapePart::Struct(fields) = self.node(ROOT) { fields } else { &[] }
    }

    /// Whether no part is unknown.
    #[cfg(feature = "internals")]
    pub fn is_complete(&self) -> bool {
        !self.nodes.contains(&ShapePart::Unknown)
    }

    fn describe(&self, id: PartId, levels: usize) -> String {
        let Some(inner_levels) = levels.checked_sub(1) else { return "_".to_owned() };
        let inner = |id: &PartId| self.describe(*id, inner_levels);
        match self.node(id) {
            ShapePart::Unknown => "_".to_owned(),
            ShapePart::Primitive(name) => name.clone(),
            ShapePart::Option(value) => format!("Option<{}>", inner(value)),
            ShapePart::List(element) => format!("[{}]", inner(element)),
            ShapePart::Map(key, value) => format!("Map<{}, {}>", inner(key), inner(value)),
            ShapePart::Tuple(elements) if elements.len() > 4 => format!("a tuple or array of {}", elements.len()),
            ShapePart::Tuple(elements) => format!("({})", elements.iter().map(inner).collect::<Vec<_>>().join(", ")),
            ShapePart::Struct(_) => "struct".to_owned(),
            ShapePart::Enum(_) => "enum".to_owned(),
        }
    }
}

impl NamedPart {
    fn name(&self) -> &str {
        self.names.first().map_or("", String::as_str)
    }

    fn shares_name_with(&self, other: &Self) -> bool {
        self.names.iter().any(|name| other.names.contains(name))
    }
}
