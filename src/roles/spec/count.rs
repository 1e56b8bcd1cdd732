//! The count of a role as people write it: a number, or `all`. Between nodes it is always a number.

use std::fmt;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serializer};

/// The count that means one instance on each node. Every release limits a count to the number of suitable nodes, so
/// all of them place such a role alike.
pub(super) const EVERY_NODE: u32 = u32::MAX;

const EVERY_NODE_TEXT: &str = "all";

/// Reads a number, or `all` in any case.
pub(crate) fn parse_role_count(text: &str) -> Option<u32> {
    if text.eq_ignore_ascii_case(EVERY_NODE_TEXT) { Some(EVERY_NODE) } else { text.parse().ok() }
}

/// The number, or `all`.
pub(crate) fn format_role_count(count: u32) -> String {
    if count == EVERY_NODE { EVERY_NODE_TEXT.to_owned() } else { count.to_string() }
}

pub(super) fn serialize<S: Serializer>(count: &u32, serializer: S) -> Result<S::Ok, S::Error> {
    if *count == EVERY_NODE && serializer.is_human_readable() {
        serializer.serialize_str(EVERY_NODE_TEXT)
    } else {
        serializer.serialize_u32(*count)
    }
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    if deserializer.is_human_readable() {
        deserializer.deserialize_any(RoleCountVisitor)
    } else {
        u32::deserialize(deserializer)
    }
}

struct RoleCountVisitor;

impl Visitor<'_> for RoleCountVisitor {
    type Value = u32;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a number of instances, or {EVERY_NODE_TEXT:?}")
    }

    fn visit_u64<E: Error>(self, count: u64) -> Result<u32, E> {
        count.try_into().map_err(|_| E::invalid_value(Unexpected::Unsigned(count), &self))
    }

    fn visit_i64<E: Error>(self, count: i64) -> Result<u32, E> {
        count.try_into().map_err(|_| E::invalid_value(Unexpected::Signed(count), &self))
    }

    /// Also takes a number, so that `count = "${COUNT}"` works with both forms.
    fn visit_str<E: Error>(self, text: &str) -> Result<u32, E> {
        parse_role_count(text).ok_or_else(|| E::invalid_type(Unexpected::Str(text), &self))
    }
}
