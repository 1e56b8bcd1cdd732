//! Finds the fields of a message whose values its reader would lose.
//!
//! The decoder sees most of them for free, which is enough for the doctor. But serde buffers the fields under `tag`,
//! `untagged` and `flatten`, and drops them unseen. [`find_dropped_fields`] has no such gap, and costs an encoding.

use std::collections::BTreeSet;

use rmpv::Value;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::dropped_fields::DroppedFields;
use super::encodable::InFormat;
use super::extension::AllowedExtTypes;
use super::form::Form;
use super::format::{Format, MessagePack};
use super::msgpack::is_byte_permutation;
use super::round_trip::encode_for_comparison;
use super::unknown_fields::{MapIndex, decode_untyped_msgpack, encode_untyped_msgpack};
use crate::util::text::excerpt;

/// Each probe decodes the whole message.
const MAX_PROBES: usize = 32;

/// Adds the fields of `received` that `decoded` does not hold, and returns the first one that has data.
pub(crate) fn find_dropped_fields<T>(received: &[u8], decoded: &T, dropped: &mut DroppedFields) -> Option<String>
where
    T: Serialize + DeserializeOwned,
{
    let again = InFormat::<T, MessagePack>::new(decoded).erased().to_bytes(Form::Compact, AllowedExtTypes::All);
    if again.is_some_and(|again| *again == *received) {
        return None;
    }
    let known = encode_for_comparison::<T, MessagePack>(decoded, AllowedExtTypes::All)
        .ok()
        .filter(|known| !is_byte_permutation(known, received))?;
    let reads_alike = |bytes: &[u8]| {
        let again = MessagePack::decode::<T>(bytes)
            .map(|value| encode_for_comparison::<T, MessagePack>(&value, AllowedExtTypes::All));
        matches!(again, Ok(Ok(again)) if is_byte_permutation(&again, &known))
    };
    search(received, &known, &reads_alike, dropped)
}

#[cold]
fn search(
    received: &[u8],
    known: &[u8],
    reads_alike: &dyn Fn(&[u8]) -> bool,
    dropped: &mut DroppedFields,
) -> Option<String> {
    let whole = decode_untyped_msgpack(received).ok()?;
    let mut search = Search { whole: &whole, reads_alike, place: Vec::new(), candidates: Vec::new() };
    search.collect(&whole, &decode_untyped_msgpack(known).ok()?, "");
    // Those with data come first, so that the others cannot use up the probes.
    search.candidates.sort_by_key(|candidate| !candidate.has_data);
    let mut probed = BTreeSet::new();
    let distinct = search.candidates.iter().filter(|candidate| probed.insert(candidate.path.as_str()));
    for candidate in distinct.take(MAX_PROBES).filter(|candidate| search.is_ignored(&candidate.place)) {
        dropped.add(&candidate.path);
        if candidate.has_data {
            return Some(excerpt(&candidate.path));
        }
    }
    None
}

struct Search<'a> {
    whole: &'a Value,
    reads_alike: &'a dyn Fn(&[u8]) -> bool,
    /// Of the current part.
    place: Vec<usize>,
    candidates: Vec<UnwrittenField>,
}

/// A field that the reader does not write back. It may know it all the same: by an alias, or with a
/// `skip_serializing_if`.
struct UnwrittenField {
    /// Such as `Patch.items[].colour`.
    path: String,
    /// The index of the entry or element on each level.
    place: Vec<usize>,
    has_data: bool,
}

impl Search<'_> {
    fn collect(&mut self, received: &Value, known: &Value, path: &str) {
        match received {
            _ if received == known => {}
            Value::Map(fields) => {
                let known = known.as_map().map_or(&[][..], Vec::as_slice);
                let places = MapIndex::of(known);
                for (index, (key, field)) in fields.iter().enumerate() {
                    let name = key.as_str().unwrap_or("*");
                    let path = if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
                    let known_field = places.find(key).map(|at| &known[at].1);
                    self.place.push(index);
                    if known_field.is_none() && key.is_str() && !field.is_nil() {
                        let place = self.place.clone();
                        self.candidates.push(UnwrittenField { path: path.clone(), place, has_data: has_data(field) });
                    }
                    self.collect(field, known_field.unwrap_or(&Value::Nil), &path);
                    self.place.pop();
                }
            }
            Value::Array(elements) => {
                let path = format!("{path}[]");
                for (index, element) in elements.iter().enumerate() {
                    self.place.push(index);
                    self.collect(element, &known[index], &path);
                    self.place.pop();
                }
            }
            _ => {}
        }
    }

    /// Whether the message reads the same with a content of this field that no type expects.
    fn is_ignored(&self, place: &[usize]) -> bool {
        let mut probe = self.whole.clone();
        let field = place.iter().fold(&mut probe, |part, index| match part {
            Value::Map(fields) => &mut fields[*index].1,
            Value::Array(elements) => &mut elements[*index],
            other => other,
        });
        *field = if field.is_number() { Value::Boolean(true) } else { Value::F64(-0.375) };
        (self.reads_alike)(&encode_untyped_msgpack(&probe))
    }
}

/// Whether a value has any part that is not nil, zero, false or empty.
fn has_data(value: &Value) -> bool {
    match value {
        Value::Nil => false,
        Value::Boolean(flag) => *flag,
        Value::Array(elements) => !elements.is_empty(),
        Value::Map(fields) => fields.iter().any(|(_, field)| has_data(field)),
        // A 128-bit integer is 16 bytes.
        Value::Binary(bytes) => !bytes.is_empty() && *bytes != [0; 16],
        Value::Ext(..) => true,
        Value::String(text) => !text.as_bytes().is_empty(),
        number => number.as_f64() != Some(0.0),
    }
}
