//! Converts between the bytes of a table and JSON, for callers that do not know the types of the table.

use std::any::type_name;
use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::encoding::check_key_round_trip;
use super::from_json::parse_key;
use super::message_encoder::encode_by_position;
use super::msgpack::is_byte_permutation;
use super::row_codec::{RowError, decode_key, encode_key};
use super::to_json::{msgpack_to_json, to_json};
use super::unknown_fields::decode_untyped_msgpack;
use crate::crdt::Value;
use crate::store::{ChangeSink, Origin, RowChange, RowsSnapshot};
use crate::values::entity_state::saved::ranked_versions;
use crate::values::shape::AppendedFields;
use crate::values::shares::share::{ReplicaShareLayout, ReplicaShareRows, user_key_of_row_key};
use crate::values::shares::share_index::{ReplicaShareIndex, merge_replica_shares};
use crate::values::value::TableValue;

/// The bytes of the value of one key.
#[derive(Clone)]
pub(crate) enum EncodedValue {
    /// The value of its only row.
    Row(Value),
    /// The rows of its shares or elements.
    Shares(ReplicaShareRows),
}

impl EncodedValue {
    pub(crate) fn decode<T: TableValue>(&self, appended: AppendedFields) -> Result<Option<T::Value>, String> {
        let decoded = match self {
            Self::Row(row) => {
                T::read_resized_row(row, appended).map(|(value, _)| value).or_else(|_| T::read_row(row)).map(Some)
            }
            Self::Shares(rows) => merge_replica_shares::<T>(rows),
        };
        decoded.map_err(decode_error_text)
    }

    /// The MessagePack of a `Named` value or a saved state.
    pub(crate) fn named_bytes(&self) -> Result<Bytes, String> {
        match self {
            Self::Row(row) => Ok(Bytes::copy_from_slice(row)),
            Self::Shares(rows) => {
                let winner = ranked_versions(rows).map_err(decode_error_text)?.into_iter().next();
                Ok(winner.and_then(|winner| winner.state).ok_or("the entity has no state")?)
            }
        }
    }
}

/// Converts keys. The functions run code of the application, which may panic.
#[derive(Clone, Copy)]
pub(crate) struct KeyCodec {
    pub(crate) to_json: fn(&[u8]) -> Result<Json, String>,
    pub(crate) encode: fn(&str) -> Result<Vec<u8>, String>,
}

impl KeyCodec {
    pub(crate) fn of<K: Serialize + DeserializeOwned>() -> Self {
        Self {
            to_json: |bytes| to_json(&decode_key::<K>(bytes).map_err(decode_error_text)?),
            encode: |text| {
                let bytes = encode_key(&parse_key::<K>(text)?).map_err(|why| why.to_string())?;
                check_key_round_trip::<K>(&bytes, true).map(|()| bytes).map_err(|why| why.to_string())
            },
        }
    }

    /// The key of an entity may be empty, as `()` is.
    pub(crate) fn of_entity<K: Serialize + DeserializeOwned>() -> Self {
        Self { encode: |text| encode_by_position(&parse_key::<K>(text)?), ..Self::of::<K>() }
    }

    /// The codec for the type with this [`type_name`], if that is `String` or a usual integer.
    pub(crate) fn of_standard_type(name: &str) -> Option<Self> {
        macro_rules! first_of {
            ($($type:ty),*) => { None$(.or((name == type_name::<$type>()).then(Self::of::<$type>)))* };
        }
        first_of!(String, u8, u16, u32, u64, usize, i32, i64)
    }
}

/// The encoded elements of a set or a bag, or the one encoded value of any other form.
pub(crate) type EncodedParts = Vec<Vec<u8>>;

type ValueEncoder = fn(&str) -> Result<EncodedParts, String>;

/// Converts values. The functions run code of the application, which may panic.
#[derive(Clone, Copy)]
pub(crate) struct ValueCodec {
    pub(crate) layout: Option<ReplicaShareLayout>,
    pub(crate) to_json: fn(&EncodedValue, AppendedFields) -> Result<Json, String>,
    /// Whether `encode` takes the JSON of this value, and makes another value of it.
    pub(crate) is_changed_by_json: fn(&EncodedValue, AppendedFields) -> bool,
    /// `None` if the type is not known.
    pub(crate) encode: Option<ValueEncoder>,
}

impl ValueCodec {
    /// For `Named` values and saved states of any type.
    pub(crate) const UNTYPED_NAMED: Self = Self {
        layout: None,
        to_json: |value, _| msgpack_to_json(&decode_untyped_msgpack(&value.named_bytes()?).map_err(decode_error_text)?),
        is_changed_by_json: |_, _| false,
        encode: None,
    };

    pub(crate) fn of<T: TableValue>() -> Self {
        Self {
            layout: T::SHARES,
            to_json: |value, appended| value.decode::<T>(appended)?.as_ref().map_or(Ok(Json::Null), T::value_to_json),
            is_changed_by_json: |value, appended| is_changed_by_json::<T>(value, appended) == Ok(true),
            encode: Some(T::encode_json),
        }
    }
}

fn is_changed_by_json<T: TableValue>(value: &EncodedValue, appended: AppendedFields) -> Result<bool, String> {
    let has_unknown_fields = |row| T::read_resized_row(row, appended).is_ok_and(|(_, unknown)| !unknown.is_empty());
    if matches!(value, EncodedValue::Row(row) if has_unknown_fields(row)) {
        return Ok(true);
    }
    let Some(value) = value.decode::<T>(appended)? else { return Ok(false) };
    let from_json = T::encode_json(&T::value_to_json(&value)?.to_string())?;
    Ok(!is_byte_permutation(&from_json.concat(), &T::encode_value(&value)?.concat()))
}

/// Without the advice of the error, which is too long for each row of a list.
fn decode_error_text(error: RowError) -> String {
    match error {
        RowError::Decode { why, .. } => format!("it does not match this table's type ({why})"),
        other => other.to_string(),
    }
}

/// The rows that make up the value of each encoded key, for a table that has no index or must be read at one instant.
pub(crate) fn group_shares(layout: ReplicaShareLayout, rows: &RowsSnapshot) -> BTreeMap<Vec<u8>, ReplicaShareRows> {
    if layout.has_lineage {
        let put = |(key, value)| RowChange { key, old: None, new: Some(value), origin: Origin::Local };
        let index = ReplicaShareIndex::new(layout);
        index.on_change_batch(&rows.iter().map(put).collect::<Vec<_>>());
        return index.snapshot().live_entries().map(|(key, shares)| (key.to_vec(), shares.live.clone())).collect();
    }
    let mut groups = BTreeMap::<_, ReplicaShareRows>::new();
    for (row, value) in rows.iter() {
        if let Some(key) = user_key_of_row_key(&row).map(<[u8]>::to_vec) {
            groups.entry(key).or_default().insert(row, value);
        }
    }
    groups
}
