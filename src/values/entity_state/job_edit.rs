//! Applies an operator's edit to a job. Only the handler knows the type of a job, so JSON alone cannot tell an `f32`
//! from an `f64`, or a `Uuid` from a list.

use std::collections::BTreeMap;

use rmpv::Value;

use crate::values::codec::to_json::{msgpack_to_json, plain_text};
use crate::values::codec::unknown_fields::{decode_untyped_msgpack, encode_untyped_msgpack};

/// Returns the `edited` record of a job, in which each part of the job that looks unchanged has its `present` bytes.
/// `None` if the edit changes a part that JSON cannot hold.
pub(crate) fn keep_unchanged_job_parts(present: &[u8], edited: &[u8]) -> Option<Vec<u8>> {
    let present = decode_untyped_msgpack(present).ok()?;
    let Value::Map(mut fields) = decode_untyped_msgpack(edited).ok()? else { return None };
    if let Value::Binary(present_job) = &present["job"]
        && let Some((_, Value::Binary(job))) = fields.iter_mut().find(|(name, _)| name.as_str() == Some("job"))
    {
        let merged = merge(decode_untyped_msgpack(present_job).ok()?, decode_untyped_msgpack(job).ok()?)?;
        *job = encode_untyped_msgpack(&merged);
    }
    Some(encode_untyped_msgpack(&Value::Map(fields)))
}

fn merge(present: Value, edited: Value) -> Option<Value> {
    match (present, edited) {
        (Value::Map(present), Value::Map(edited)) => merge_maps(present, edited).map(Value::Map),
        (Value::Array(present), Value::Array(edited)) if present.len() == edited.len() => {
            present.into_iter().zip(edited).map(|(present, edited)| merge(present, edited)).collect()
        }
        (present, edited) if msgpack_to_json(&present) == msgpack_to_json(&edited) => Some(present),
        (present, edited) => fits_json(&present).then_some(edited),
    }
}

fn merge_maps(present: Vec<(Value, Value)>, edited: Vec<(Value, Value)>) -> Option<Vec<(Value, Value)>> {
    let mut by_name = BTreeMap::new();
    for (key, value) in edited {
        by_name.insert(key.as_str()?.to_owned(), value);
    }
    // A new key is text. If it replaces another key, its value may be an inexact copy of that key's value.
    let mut takes_new_keys = present.iter().all(|(key, _)| key.is_str());
    let mut merged = Vec::new();
    for (key, value) in present {
        match by_name.remove(&plain_text(msgpack_to_json(&key).ok()?)) {
            Some(edited) => merged.push((key, merge(value, edited)?)),
            None => takes_new_keys &= fits_json(&value),
        }
    }
    if !takes_new_keys && !by_name.is_empty() {
        return None;
    }
    merged.extend(by_name.into_iter().map(|(name, value)| (name.into(), value)));
    Some(merged)
}

/// Whether a handler reads the JSON of this value as it reads the value.
fn fits_json(value: &Value) -> bool {
    match value {
        Value::Binary(_) | Value::Ext(..) => false,
        Value::F32(number) => number.is_finite(),
        Value::F64(number) => number.is_finite(),
        Value::Array(elements) => elements.iter().all(fits_json),
        Value::Map(fields) => fields.iter().all(|(key, value)| key.is_str() && fits_json(value)),
        Value::Nil | Value::Boolean(_) | Value::Integer(_) | Value::String(_) => true,
    }
}
