//! Compares two shapes. The result is the same in both directions, because a rollback must be safe too.

use std::collections::{BTreeSet, VecDeque};

use super::{DESCRIBED_LEVELS, NamedPart, PartId, ROOT, Shape, ShapePart};

/// Two shapes with which no bytes are misread.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Match {
    /// Whether the new shape has each field, variant, alias and known part of the old one.
    pub(super) covers_old: bool,
}

/// Returns the first difference that would make a type misread bytes. With `may_append`, the outermost struct of one
/// shape may have more fields.
pub(super) fn compare(old: &Shape, new: &Shape, may_append: bool) -> Result<Match, String> {
    let mut comparison = ShapeComparison {
        old,
        new,
        pending: VecDeque::new(),
        seen: BTreeSet::new(),
        covers_old: true,
        path: String::new(),
    };
    let mut may_append = may_append;
    comparison.pending.push_back((ROOT, ROOT, String::new()));
    while let Some((old_id, new_id, path)) = comparison.pending.pop_front() {
        comparison.path = path;
        comparison.compare_nodes(old_id, new_id, std::mem::take(&mut may_append))?;
    }
    Ok(Match { covers_old: comparison.covers_old })
}

/// Breadth first, so that the shortest path to a difference is reported.
struct ShapeComparison<'a> {
    old: &'a Shape,
    new: &'a Shape,
    /// Pairs of nodes, each with its path.
    pending: VecDeque<(PartId, PartId, String)>,
    /// Not the outermost pair: within itself, a struct may not grow.
    seen: BTreeSet<(PartId, PartId)>,
    covers_old: bool,
    /// Of the current pair.
    path: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum MemberKind {
    Field { may_append: bool },
    Variant,
}

impl ShapeComparison<'_> {
    fn enqueue(&mut self, old: PartId, new: PartId, step: &str) {
        if self.seen.insert((old, new)) {
            let separator = if self.path.is_empty() || step.is_empty() { "" } else { "." };
            self.pending.push_back((old, new, format!("{}{separator}{step}", self.path)));
        }
    }

    fn compare_nodes(&mut self, old_id: PartId, new_id: PartId, may_append: bool) -> Result<(), String> {
        match (self.old.node(old_id), self.new.node(new_id)) {
            (ShapePart::Unknown, _) => {}
            (_, ShapePart::Unknown) => self.covers_old = false,
            (ShapePart::Primitive(old), ShapePart::Primitive(new)) if encoding_of(old) == encoding_of(new) => {}
            _ if self.old.is_bytes(old_id) && self.new.is_bytes(new_id) => {}
            (ShapePart::Option(old), ShapePart::Option(new)) | (ShapePart::List(old), ShapePart::List(new)) => {
                self.enqueue(*old, *new, "");
            }
            (ShapePart::Map(old_key, old_value), ShapePart::Map(new_key, new_value)) => {
                self.enqueue(*old_key, *new_key, "key");
                self.enqueue(*old_value, *new_value, "value");
            }
            (ShapePart::Tuple(old), ShapePart::Tuple(new)) if old.len() == new.len() => {
                for (index, (old, new)) in old.iter().zip(new).enumerate() {
                    self.enqueue(*old, *new, &index.to_string());
                }
            }
            (ShapePart::Struct(old), ShapePart::Struct(new)) => {
                self.compare_members(old, new, MemberKind::Field { may_append })?;
            }
            (ShapePart::Enum(old), ShapePart::Enum(new)) => self.compare_members(old, new, MemberKind::Variant)?,
            _ => {
                let old = self.old.describe(old_id, DESCRIBED_LEVELS);
                let new = self.new.describe(new_id, DESCRIBED_LEVELS);
                return Err(format!("{}the type was `{old}`, and is `{new}`", self.location()));
            }
        }
        Ok(())
    }

    fn compare_members(&mut self, old: &[NamedPart], new: &[NamedPart], kind: MemberKind) -> Result<(), String> {
        for index in 0..old.len().max(new.len()) {
            let is_safe = match (old.get(index), new.get(index)) {
                (Some(old), Some(new)) => old.shares_name_with(new),
                _ => kind != MemberKind::Field { may_append: false },
            };
            let has_moved = |member: Option<&NamedPart>, others: &[NamedPart]| {
                let is_elsewhere = |(at, other)| at != index && member.is_some_and(|it| it.shares_name_with(other));
                others.iter().enumerate().any(is_elsewhere)
            };
            let is_same = old.get(index).map(|it| &it.names) == new.get(index).map(|it| &it.names);
            if !is_safe || (!is_same && (has_moved(old.get(index), new) || has_moved(new.get(index), old))) {
                let what = if kind == MemberKind::Variant { "variant" } else { "field" };
                let old = self.old.describe_member(old.get(index), kind);
                let new = self.new.describe_member(new.get(index), kind);
                return Err(format!("{}{what} {} was {old}, and is {new}", self.location(), index + 1));
            }
        }
        self.covers_old &= new.len() >= old.len();
        for (old, new) in old.iter().zip(new) {
            self.covers_old &= old.names.iter().all(|name| new.names.contains(name));
            self.enqueue(old.node, new.node, new.name());
        }
        Ok(())
    }

    fn location(&self) -> String {
        if self.path.is_empty() { String::new() } else { format!("at `{}`, ", self.path) }
    }
}

/// The integers of one sign are all varints, apart from those of one byte. A number that is too large for its reader
/// fails to decode, as an appended variant does.
fn encoding_of(primitive: &str) -> &str {
    match primitive {
        "u16" | "u32" | "u64" | "u128" => "unsigned varint",
        "i16" | "i32" | "i64" | "i128" => "signed varint",
        other => other,
    }
}

impl Shape {
    /// `Bytes` and `Vec<u8>` have the same positional encoding.
    fn is_bytes(&self, id: PartId) -> bool {
        let is_primitive = |id, wanted: &str| matches!(self.node(id), ShapePart::Primitive(name) if name == wanted);
        is_primitive(id, "bytes") || matches!(self.node(id), ShapePart::List(element) if is_primitive(*element, "u8"))
    }

    fn describe_member(&self, member: Option<&NamedPart>, kind: MemberKind) -> String {
        match member {
            None => "absent".to_owned(),
            Some(variant) if kind == MemberKind::Variant => format!("`{}`", variant.name()),
            Some(field) => format!("`{}: {}`", field.name(), self.describe(field.node, DESCRIBED_LEVELS)),
        }
    }
}
