//! Builds the shape of a type with one [probe](super::probe) for each of its parts.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::probe::{Names, PartRequest, Probe, ProbeStep, Prober};
use super::{NamedPart, PartId, Shape, ShapePart};
use crate::util::caught_panic::catch_handled_panic;

/// Parts beyond this size are unknown, so that the shapes of a key and a value fit into one row.
const MAX_SHAPE_BYTES: usize = 28 << 10;

/// An upper bound for the encoding of a tag with an index or a length.
const BYTES_PER_ITEM: usize = 3;

impl Shape {
    /// Traces a type.
    pub fn of<T: DeserializeOwned>() -> Self {
        Tracer::trace(|prober| drop(T::deserialize(prober)))
    }
}

struct Tracer {
    deserialize: fn(Prober<'_>),
    shape: Shape,
    path: Vec<ProbeStep>,
    /// The samples with which the current path was reached.
    choices: Vec<usize>,
    /// Ends the walk at a type that contains itself, or that occurs twice.
    known: BTreeMap<(PartRequest, &'static str), PartId>,
    bytes: usize,
}

impl Tracer {
    fn trace(deserialize: fn(Prober<'_>)) -> Shape {
        let shape = Shape::default();
        let mut tracer =
            Self { deserialize, shape, path: Vec::new(), choices: Vec::new(), known: BTreeMap::new(), bytes: 0 };
        tracer.trace_node();
        tracer.shape
    }

    /// Only the sample that was refused last is varied, which keeps the cost linear.
    fn probe(&mut self) -> Probe {
        let mut choices = self.choices.clone();
        loop {
            let mut probe = Probe::with_choices(choices);
            // A `Deserialize` may panic at a sample, or at the end of the walk. It gets no other sample then.
            let walked = catch_handled_panic(|| (self.deserialize)(Prober::new(&mut probe, &self.path)));
            probe.choices.truncate(probe.used_choices);
            if probe.found.is_some() {
                self.choices.clone_from(&probe.choices);
                return probe;
            }
            match probe.choices.last_mut() {
                Some(last) if *last + 1 < probe.last_choice_count && walked.is_ok() => *last += 1,
                _ => return probe,
            }
            choices = probe.choices;
        }
    }

    fn within<R>(&mut self, step: ProbeStep, trace: fn(&mut Self) -> R) -> R {
        let choices = self.choices.clone();
        self.path.push(step);
        let result = trace(self);
        self.path.pop();
        self.choices = choices;
        result
    }

    fn trace_element(&mut self, index: usize) -> PartId {
        self.within(ProbeStep::Index(index), Self::trace_node)
    }

    fn trace_node(&mut self) -> PartId {
        let found = self.probe().found.filter(|(request, _)| self.bytes + encoded_size(*request) <= MAX_SHAPE_BYTES);
        let (request, visitor) = found.unwrap_or((PartRequest::Any, None));
        let id = self.shape.nodes.len();
        let is_leaf = matches!(request, PartRequest::Any | PartRequest::Primitive(_));
        if let Some(visitor) = visitor.or(is_leaf.then_some("")) {
            let known = *self.known.entry((request, visitor)).or_insert(id);
            if known != id {
                return known;
            }
        }
        self.bytes += encoded_size(request);
        self.shape.nodes.push(ShapePart::Unknown);
        self.shape.nodes[id] = match request {
            PartRequest::Any => ShapePart::Unknown,
            PartRequest::Primitive(name) => ShapePart::Primitive(name.to_owned()),
            PartRequest::Option => ShapePart::Option(self.trace_element(0)),
            PartRequest::List => ShapePart::List(self.trace_element(0)),
            PartRequest::Map => ShapePart::Map(self.trace_element(0), self.trace_element(1)),
            PartRequest::Tuple(len) => ShapePart::Tuple((0..len).map(|index| self.trace_element(index)).collect()),
            PartRequest::Struct(names) => ShapePart::Struct(self.trace_members(names)),
            PartRequest::Enum(names) => ShapePart::Enum(self.trace_members(names)),
        };
        id
    }

    fn trace_members(&mut self, names: Names) -> Vec<NamedPart> {
        let mut members = Vec::<NamedPart>::new();
        let mut last_identifier = None;
        for (index, name) in names.iter().enumerate() {
            let Probe { found, identifier, .. } = self.within(ProbeStep::Name(name), Self::probe);
            let is_alias = identifier.is_some() && identifier == last_identifier;
            last_identifier = identifier;
            if let Some(member) = members.last_mut().filter(|_| is_alias) {
                member.names.push((*name).to_owned());
                continue;
            }
            // A `Deserialize` that is written by hand may take its fields only as a sequence.
            let step =
                if found.is_some() || identifier.is_some() { ProbeStep::Name(name) } else { ProbeStep::Index(index) };
            members.push(NamedPart { names: vec![(*name).to_owned()], node: self.within(step, Self::trace_node) });
        }
        members
    }
}

/// An upper bound for the bytes of a node, without those of its parts.
fn encoded_size(request: PartRequest) -> usize {
    let content = match request {
        PartRequest::Any | PartRequest::Option | PartRequest::List | PartRequest::Map => BYTES_PER_ITEM,
        PartRequest::Primitive(name) => name.len(),
        PartRequest::Tuple(len) => len.saturating_mul(BYTES_PER_ITEM).min(MAX_SHAPE_BYTES),
        PartRequest::Struct(names) | PartRequest::Enum(names) => {
            names.iter().map(|name| name.len() + 2 * BYTES_PER_ITEM).sum()
        }
    };
    BYTES_PER_ITEM + content
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[test]
    fn aliases_belong_to_their_member() {
        #[derive(Deserialize)]
        #[allow(dead_code, reason = "only its shape is used")]
        struct Order {
            #[serde(alias = "price", alias = "amount")]
            cents: u32,
            items: u32,
        }
        let shape = Shape::of::<Order>();
        let names: Vec<_> = shape.outer_fields().iter().map(|field| field.names.join(" ")).collect();
        assert_eq!(names, ["amount cents price", "items"], "serde has renamed `__Field`");
    }

    #[test]
    fn the_sample_of_a_recursive_enum_is_a_variant_that_ends() {
        #[derive(Deserialize)]
        #[allow(dead_code, reason = "only its shape is used")]
        enum Term {
            Add(Box<Term>, Box<Term>),
            Scale(i64, Box<Term>),
            Number(i64),
        }
        assert!(!Shape::of::<(Term, u32)>().nodes.contains(&ShapePart::Unknown));
    }

    #[test]
    fn a_type_that_nests_without_a_name_ends() {
        #[derive(Deserialize)]
        #[allow(dead_code, reason = "only its shape is used")]
        struct Endless(Box<Endless>);
        assert_eq!(Shape::of::<(u8, Endless)>().nodes[2], ShapePart::Unknown);
    }
}
