//! [`JsonTable`]: a table of this node, with what is known of its types.

use std::sync::Arc;

use serde_json::Value as Json;

use super::row::{ReadableRow, compare_keys, escape_bytes};
use crate::cluster::table::context::TableContext;
use crate::cluster::table::open_tables::{OpenTable, split_table_name_and_crdt_suffix};
use crate::crdt::{EntryMeta, Record};
use crate::driver::panic_guard::catch_panic;
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::store::{RowsSnapshot, Store, StoredTable};
use crate::time::Stamp;
use crate::values::shape::AppendedFields;
use crate::values::{Counter, EncodedValue, KeyCodec, ValueCodec, group_shares};

/// A key and its value before they are decoded.
pub(super) struct UndecodedEntry {
    pub(super) key: Vec<u8>,
    pub(super) value: EncodedValue,
    /// That of the row, if the value is one row and was read together with it.
    pub(super) meta: Option<EntryMeta>,
    /// How many members `value` lacks.
    pub(super) left_out: usize,
}

impl UndecodedEntry {
    pub(super) fn new(key: &[u8], value: EncodedValue) -> Self {
        Self { key: key.to_vec(), value, meta: None, left_out: 0 }
    }

    /// `None` for a tombstone.
    pub(super) fn of_record(record: &Record) -> Option<Self> {
        Some(Self { meta: Some(record.meta()), ..Self::new(record.key(), EncodedValue::Row(record.value_handle()?)) })
    }

    /// The bytes of the value, or those of all its shares.
    pub(super) fn value_bytes(&self) -> Vec<u8> {
        match &self.value {
            EncodedValue::Row(row) => row.to_vec(),
            EncodedValue::Shares(rows) => rows.values().flat_map(|row| row.iter().copied()).collect(),
        }
    }
}

/// Reads and writes a table as JSON. What has no codec is shown as escaped bytes.
#[derive(Clone)]
pub(crate) struct JsonTable {
    pub(super) context: Arc<TableContext>,
    store: Arc<Store>,
    pub(super) stored: Arc<StoredTable>,
    /// `None` if the program of this node does not use the table.
    pub(super) open: Option<Arc<OpenTable>>,
    pub(super) keys: Option<KeyCodec>,
    pub(super) values: Option<ValueCodec>,
    /// For the names of authors.
    status: Arc<Status>,
}

impl JsonTable {
    /// `stored` is a table of `store`, which is the replicated or the local store of `context`.
    pub(crate) fn new(
        context: &Arc<TableContext>,
        store: &Arc<Store>,
        stored: Arc<StoredTable>,
        status: Arc<Status>,
    ) -> Self {
        let (name, form) = split_table_name_and_crdt_suffix(stored.name().as_str());
        let open = context.tables.find(name).filter(|open| Arc::ptr_eq(&open.stored, &stored));
        let typed = open.as_ref().filter(|open| open.reader.check_types().is_ok());
        let types = typed.and_then(|open| open.types.get());
        let keys = types.map(|types| types.keys).or_else(|| KeyCodec::of_standard_type(typed?.key_type));
        let values = types.map(|types| types.values).or(match form {
            "named" => Some(ValueCodec::UNTYPED_NAMED),
            "counter" => Some(ValueCodec::of::<Counter>()),
            _ => None,
        });
        Self { context: Arc::clone(context), store: Arc::clone(store), stored, open, keys, values, status }
    }

    /// The table that the program of this node uses under this name.
    pub(crate) fn in_use(context: &Arc<TableContext>, name: &str, status: Arc<Status>) -> Option<Self> {
        let open = context.tables.find(name)?;
        Some(Self::new(context, &open.store, Arc::clone(&open.stored), status))
    }

    /// The name that the application gave.
    pub(crate) fn name(&self) -> &str {
        split_table_name_and_crdt_suffix(self.stored.name().as_str()).0
    }

    /// The form of the values, such as `lww` or `set`.
    pub(crate) fn form(&self) -> &str {
        split_table_name_and_crdt_suffix(self.stored.name().as_str()).1
    }

    /// Whether the types of both keys and values are known.
    pub(crate) fn has_types(&self) -> bool {
        self.keys.is_some() && self.values.is_some_and(|values| values.encode.is_some())
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn has_key_type(&self) -> bool {
        self.keys.is_some()
    }

    /// Decodes with the types that another node has for its copy of the table.
    #[cfg(feature = "testkit")]
    pub(crate) fn with_types_of(self, other: &Self) -> Self {
        Self { keys: other.keys, values: other.values, ..self }
    }

    pub(crate) fn appended_fields(&self) -> AppendedFields {
        self.open.as_ref().map(|open| open.reader.appended_fields()).unwrap_or_default()
    }

    /// The rows of the store at one instant.
    pub(crate) fn snapshot(&self) -> RowsSnapshot {
        self.store.consistent_snapshot(&self.stored)
    }

    /// All rows at one instant, each with its encoded key, ordered by key. `None` if values cannot be decoded.
    pub(crate) fn all_rows(&self) -> Option<Vec<(Vec<u8>, ReadableRow)>> {
        let (layout, rows) = (self.values?.layout, self.snapshot());
        let entries: Vec<_> = match layout {
            Some(layout) => {
                let groups = group_shares(layout, &rows).into_iter();
                groups.map(|(key, rows)| UndecodedEntry::new(&key, EncodedValue::Shares(rows))).collect()
            }
            None => rows.into_filter_map(UndecodedEntry::of_record).collect(),
        };
        let mut rows: Vec<_> = entries.into_iter().map(|entry| (self.decode(&entry), entry.key)).collect();
        rows.sort_by(|one, other| compare_keys(&one.0.key, &other.0.key).then_with(|| one.1.cmp(&other.1)));
        Some(rows.into_iter().map(|(row, key)| (key, row)).collect())
    }

    /// The JSON of a key, or why there is none; `None` if keys are shown as bytes.
    pub(super) fn decode_key(&self, key: &[u8]) -> Option<Result<Json, String>> {
        let keys = self.keys.filter(|_| self.values.is_some())?;
        Some(guarded(|| (keys.to_json)(key)))
    }

    /// Never fails: a part that does not decode is shown as bytes, with the reason.
    pub(super) fn decode(&self, entry: &UndecodedEntry) -> ReadableRow {
        let mut problems = Vec::new();
        let mut note = |what: &str, why: &String| problems.push(format!("the {what} cannot be shown as JSON: {why}"));
        let key = self.decode_key(&entry.key).and_then(|key| key.inspect_err(|why| note("key", why)).ok());
        let value = self.values.and_then(|values| {
            let typed = guarded(|| (values.to_json)(&entry.value, self.appended_fields()))
                .inspect_err(|why| note("value", why))
                .ok();
            let untyped = || (ValueCodec::UNTYPED_NAMED.to_json)(&entry.value, AppendedFields::default()).ok();
            typed.or_else(|| matches!(self.form(), "named" | "saved").then(untyped)?)
        });
        let metas: Vec<_> = match &entry.value {
            EncodedValue::Row(_) => entry.meta.into_iter().collect(),
            EncodedValue::Shares(rows) => rows.keys().filter_map(|row| Some(self.stored.record(row)?.meta())).collect(),
        };
        let last = metas.iter().map(|meta| (meta.written_at(), meta.written_by())).max();
        let timeline = self.store.timeline();
        let wall_time = |stamp: Stamp| timeline.time_of_day(stamp);
        ReadableRow {
            is_key_encoded: key.is_none(),
            is_value_encoded: value.is_none(),
            key: key.unwrap_or_else(|| escape_bytes(&entry.key).into()),
            value: value.unwrap_or_else(|| escape_bytes(&entry.value_bytes()).into()),
            problem: (!problems.is_empty()).then(|| problems.join("; ")),
            left_out: entry.left_out,
            author: last.map(|(_, author)| self.name_of(author)).unwrap_or_default(),
            written_at: last.map(|(stamp, _)| wall_time(stamp)).unwrap_or_default(),
            expires_at: metas.iter().filter_map(|meta| meta.expiry(&timeline)).min().map(wall_time),
            durable: self.store.is_durable(self.name()),
        }
    }

    /// Whether `set` would make another value of the JSON that shows this one.
    pub(super) fn is_changed_by_json(&self, value: &EncodedValue) -> bool {
        self.values.is_some_and(|values| {
            catch_panic(|| (values.is_changed_by_json)(value, self.appended_fields())) == Ok(true)
        })
    }

    fn name_of(&self, author: ReplicaId) -> String {
        if author == self.store.replica() {
            return self.status.node.to_string();
        }
        let member = self.status.members.iter().find(|member| member.replica == author);
        member.map_or_else(|| author.to_string(), |member| member.node.to_string())
    }
}

/// Runs a codec. A panic of the application's code becomes an error.
pub(super) fn guarded<T>(convert: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_panic(convert).map_err(|why| format!("the type's serde code {why}"))?
}
