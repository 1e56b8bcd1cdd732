//! [`ReadableRow`]: a key and its value as JSON.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::time::WallTime;
use crate::util::text::Escaped;

/// How many bytes of a key or value are shown.
const MAX_KEY_OR_VALUE_PREVIEW_BYTES: usize = 256;

/// A key and its value as JSON; see [`Table::readable`](crate::Table::readable). It prints as `key = value`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReadableRow {
    /// The key.
    pub key: Value,
    /// The value, as [`Table::get`](crate::Table::get) returns it: the sum of a counter, the members of a set.
    pub value: Value,
    /// Whether `key` is only a string of escaped bytes, because its type is not known or does not fit.
    pub is_key_encoded: bool,
    /// The same for `value`.
    pub is_value_encoded: bool,
    /// Why the key or the value does not fit the types of the table.
    pub problem: Option<String>,
    /// How many members of a large set or bag `value` lacks. A snapshot has all.
    pub left_out: usize,
    /// The node that wrote last, or the id of its process if that is no member any more.
    pub author: String,
    /// When it wrote, by the clock of the cluster.
    #[serde(rename = "at_ms")]
    pub written_at: WallTime,
    /// When the value, or its first part, expires.
    #[serde(rename = "expires_at_ms")]
    pub expires_at: Option<WallTime>,
    /// Whether the table is [durable](crate::TableConfig::durable).
    pub durable: bool,
}

impl fmt::Display for ReadableRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}", Escaped(self.key_text()), Escaped(self.value_text()))
    }
}

impl ReadableRow {
    /// The key as JSON, or its escaped bytes.
    pub(crate) fn key_text(&self) -> String {
        text_of(&self.key, self.is_key_encoded)
    }

    /// The value as JSON, or its escaped bytes.
    pub(crate) fn value_text(&self) -> String {
        text_of(&self.value, self.is_value_encoded)
    }
}

fn text_of(value: &Value, is_encoded: bool) -> String {
    value.as_str().filter(|_| is_encoded).map_or_else(|| value.to_string(), str::to_owned)
}

/// Escapes encoded bytes. ASCII text stays readable.
pub(crate) fn escape_bytes(bytes: &[u8]) -> String {
    format!(
        "{}{}",
        bytes[..bytes.len().min(MAX_KEY_OR_VALUE_PREVIEW_BYTES)].escape_ascii(),
        if bytes.len() > MAX_KEY_OR_VALUE_PREVIEW_BYTES { "…" } else { "" }
    )
}

/// Orders keys as a person expects: 9 before 10, also within tuples.
pub(super) fn compare_keys(one: &Value, other: &Value) -> Ordering {
    let kind = |value: &Value| (value.is_string(), value.is_array(), value.is_f64(), value.is_number());
    kind(one).cmp(&kind(other)).then_with(|| match (one, other) {
        (Value::String(one), Value::String(other)) => one.cmp(other),
        (Value::Number(one), Value::Number(other)) if !one.is_f64() => one.as_i128().cmp(&other.as_i128()),
        (Value::Array(one), Value::Array(other)) => {
            let first = one.iter().zip(other).map(|(one, other)| compare_keys(one, other)).find(|order| order.is_ne());
            first.unwrap_or_else(|| one.len().cmp(&other.len()))
        }
        _ => one.to_string().cmp(&other.to_string()),
    })
}
