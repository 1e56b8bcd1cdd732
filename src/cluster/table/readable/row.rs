//! [`ReadableRow`]: a key and its value as JSON.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::time::WallTime;
use crate::util::text::Escaped;

/// How many bytes of a key or value are shown.
const MAX_KEY_OR_VALUE_PREVIEW_BYTES: usize = 256;

/// A table row with its key and value as JSON; see [`Table::readable`](crate::Table::readable). Displays as
/// `key = value`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReadableRow {
    /// The row's key as JSON.
    pub key: Value,
    /// The JSON of the value that [`Table::get`](crate::Table::get) returns, such as a counter's sum or a set's
    /// elements.
    pub value: Value,
    /// Whether `key` is a string of escaped raw bytes, because the key type is unknown or the key failed to
    /// deserialize.
    pub is_key_encoded: bool,
    /// Whether `value` is a string of escaped raw bytes, because the value type is unknown or the value failed to
    /// deserialize.
    pub is_value_encoded: bool,
    /// The reason why the key or the value does not match the table's types, if there is a mismatch.
    pub problem: Option<String>,
    /// The number of elements of a large set or bag that were omitted from `value`. Always 0 in a cluster snapshot.
    pub left_out: usize,
    /// The name of the node that last wrote the row, or its replica id if the writer is no longer a member.
    pub author: String,
    /// The time of the last write, on the cluster's clock.
    #[serde(rename = "at_ms")]
    pub written_at: WallTime,
    /// The time at which the value expires, if it has a TTL. If parts of a counter expire at different times, this is
    /// the earliest.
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
