//! Keeps the fields of a stored value that this program does not know, when it writes a changed one.

use std::collections::{BTreeMap, BTreeSet};

use rmpv::Value;

use super::msgpack::for_each_map;
use super::row_codec::RowError;

/// Each of these names costs a decoding of the whole value.
const MAX_PROBED_NULL_FIELDS: usize = 32;

/// Whether some bytes decode to the value of others.
type ReadsAs<'a> = &'a dyn Fn(&[u8], &[u8]) -> bool;

/// What becomes of unknown fields that have no place in the new value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::values) enum UnknownFieldPolicy {
    Refuse,
    Drop,
}

/// Encodes `new` with the parts of `old` that `known` lacks. `known` is `old` as this program writes it.
///
/// # Errors
/// [`RowError::Unknown`] if an unknown part has no place in the new value.
pub(in crate::values) fn keep_unknown_fields(
    new: &[u8],
    old: &[u8],
    known: &[u8],
    reads_as: ReadsAs<'_>,
    policy: UnknownFieldPolicy,
) -> Result<Vec<u8>, RowError> {
    let mut whole = decode_untyped_msgpack(new)?;
    let mut held = decode_untyped_msgpack(old)?;
    let mut known_value = decode_untyped_msgpack(known)?;
    let is_unchanged = |value: &Value| reads_as(&encode_untyped_msgpack(value), known);
    if let (Value::Map(fields), Value::Map(known_fields)) = (&mut held, &known_value) {
        let all = fields.clone();
        let known_fields = MapIndex::of(known_fields);
        // Drops the fields that are known by an alias: without such a field, the row decodes to another value.
        fields.retain(|(name, _)| {
            let others = || all.iter().filter(|(other, _)| other != name).cloned().collect();
            known_fields.find(name).is_some() || is_unchanged(&Value::Map(others()))
        });
    }
    drop_known_nulls(&mut held, &mut known_value, &is_unchanged);
    copy_unknown_fields(&mut whole, &held, &known_value, policy)?;
    let mut bytes = encode_untyped_msgpack(&whole);
    if !reads_as(&bytes, new) {
        if policy == UnknownFieldPolicy::Refuse {
            return Err(RowError::Unknown);
        }
        whole = with_fields_that_fit(whole, new, reads_as)?;
        bytes = encode_untyped_msgpack(&whole);
    }
    leave_out_defaults(&mut whole, &held, &known_value);
    let shorter = encode_untyped_msgpack(&whole);
    Ok(if shorter.len() < bytes.len() && reads_as(&shorter, new) { shorter } else { bytes })
}

/// Takes each field of `whole` with which `new` still reads the same.
fn with_fields_that_fit(whole: Value, new: &[u8], reads_as: ReadsAs<'_>) -> Result<Value, RowError> {
    let (Value::Map(candidates), Value::Map(mut fields)) = (whole, decode_untyped_msgpack(new)?) else {
        return Err(RowError::Unknown);
    };
    let places = MapIndex::of(&fields);
    for candidate in candidates {
        let place = places.find(&candidate.0);
        if place.is_some_and(|at| fields[at] == candidate) {
            continue;
        }
        let mut tried = fields.clone();
        match place {
            Some(at) => tried[at] = candidate,
            None => tried.push(candidate),
        }
        if reads_as(&encode_untyped_msgpack(&Value::Map(tried.clone())), new) {
            fields = tried;
        }
    }
    Ok(Value::Map(fields))
}

/// A `Some(Null)` reads as `None`, which `skip_serializing_if` leaves out. Such a field only looks unknown: with
/// another content, the value would read differently.
fn drop_known_nulls(held: &mut Value, known: &mut Value, is_unchanged: &dyn Fn(&Value) -> bool) {
    for name in names_of_nulls(held).difference(&names_of_nulls(known)).take(MAX_PROBED_NULL_FIELDS) {
        let is_that_null = |(key, field): &(Value, Value)| field.is_nil() && key.as_str() == Some(name);
        let mut probe = held.clone();
        for_each_map(&mut probe, &mut |fields| {
            for field in fields.iter_mut().filter(|field| is_that_null(field)) {
                field.1 = Value::Boolean(true);
            }
        });
        if !is_unchanged(&probe) {
            let mut without = held.clone();
            for_each_map(&mut without, &mut |fields| fields.retain(|field| !is_that_null(field)));
            if is_unchanged(&without) {
                *held = without;
            }
        }
    }
}

fn names_of_nulls(value: &mut Value) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for_each_map(value, &mut |fields| {
        let nulls = fields.iter().filter(|(_, field)| field.is_nil());
        names.extend(nulls.filter_map(|(key, _)| key.as_str().map(str::to_owned)));
    });
    names
}

pub(in crate::values) fn decode_untyped_msgpack(mut bytes: &[u8]) -> Result<Value, RowError> {
    rmpv::decode::read_value(&mut bytes).map_err(|error| RowError::Decode { what: "value", why: error.to_string() })
}

pub(in crate::values) fn encode_untyped_msgpack(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    // A vector takes all bytes.
    let _ = rmpv::encode::write_value(&mut bytes, value);
    bytes
}

/// The places of the keys of a map.
pub(super) struct MapIndex(BTreeMap<Vec<u8>, usize>);

impl MapIndex {
    pub(super) fn of(map: &[(Value, Value)]) -> Self {
        let mut places = BTreeMap::new();
        for (place, (key, _)) in map.iter().enumerate() {
            places.insert(encode_untyped_msgpack(key), place);
        }
        Self(places)
    }

    pub(super) fn find(&self, key: &Value) -> Option<usize> {
        self.0.get(&encode_untyped_msgpack(key)).copied()
    }
}

/// Copies the parts of the old value that this program does not know into the new value. `known` is what
/// it knows of the old value.
///
/// # Errors
/// [`RowError::Unknown`]: an unknown part lies in a list that the update changed. It is not clear to which element of
/// the new list it belongs.
fn copy_unknown_fields(
    new: &mut Value,
    old: &Value,
    known: &Value,
    policy: UnknownFieldPolicy,
) -> Result<(), RowError> {
    if old == known {
        return Ok(());
    }
    if new == known {
        // The update changed nothing here. Copies the old value, which may contain more than this program can read.
        new.clone_from(old);
        return Ok(());
    }
    match (new, old, known) {
        (Value::Map(new), Value::Map(old), Value::Map(known)) => {
            let known_keys = MapIndex::of(known);
            let new_keys = MapIndex::of(new);
            for (key, value) in old {
                match (known_keys.find(key), new_keys.find(key)) {
                    (Some(known_at), Some(at)) => {
                        copy_unknown_fields(&mut new[at].1, value, &known[known_at].1, policy)?;
                    }
                    (None, None) => new.push((key.clone(), value.clone())),
                    // The update removed this field, or wrote it itself.
                    _ => {}
                }
            }
            Ok(())
        }
        (Value::Array(_), Value::Array(_), Value::Array(_))
            if policy == UnknownFieldPolicy::Refuse && has_unknown_fields(old, known) =>
        {
            Err(RowError::Unknown)
        }
        // The update replaced this value as a whole.
        _ => Ok(()),
    }
}

/// Beside an unknown field, removes those that the old value lacks and that still have their default. One of them may
/// be the former name of the unknown field, and a program that has it as an alias cannot read both. A default
/// that may be computed, such as a time or an id, stays: it would differ at the next read.
fn leave_out_defaults(new: &mut Value, old: &Value, known: &Value) {
    let (Value::Map(new), Value::Map(old), Value::Map(known)) = (new, old, known) else { return };
    let old_keys = MapIndex::of(old);
    let known_keys = MapIndex::of(known);
    let has_unknown_field = old.iter().any(|(key, _)| known_keys.find(key).is_none());
    new.retain_mut(|(key, value)| {
        let Some(known_at) = known_keys.find(key) else { return true };
        let known = &known[known_at].1;
        let Some(old_at) = old_keys.find(key) else {
            return !has_unknown_field || value != known || !looks_constant(value);
        };
        leave_out_defaults(value, &old[old_at].1, known);
        true
    });
}

/// Whether it has only zeros, empty parts, flags, and words such as the name of a variant.
fn looks_constant(value: &Value) -> bool {
    match value {
        Value::Nil | Value::Boolean(_) => true,
        Value::String(word) => word.as_bytes().iter().all(|byte| byte.is_ascii_alphabetic() || *byte == b'_'),
        Value::Array(elements) => elements.iter().all(looks_constant),
        Value::Map(fields) => fields.iter().all(|(_, field)| looks_constant(field)),
        other => other.as_f64() == Some(0.0) || other.as_slice() == Some(&[]),
    }
}

/// Whether a value has any part that `known` does not have.
fn has_unknown_fields(value: &Value, known: &Value) -> bool {
    match (value, known) {
        (Value::Map(value), Value::Map(known)) => {
            let known_keys = MapIndex::of(known);
            value
                .iter()
                .any(|(key, value)| known_keys.find(key).is_none_or(|at| has_unknown_fields(value, &known[at].1)))
        }
        (Value::Array(value), Value::Array(known)) => {
            let text = |items: &[Value]| {
                let mut texts: Vec<String> = items.iter().map(ToString::to_string).collect();
                texts.sort_unstable();
                texts
            };
            let differs = || value.iter().zip(known).any(|(value, known)| has_unknown_fields(value, known));
            // The elements of a set have no fixed order.
            value.len() > known.len() || differs() && text(value) != text(known)
        }
        _ => false,
    }
}
