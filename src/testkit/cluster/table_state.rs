//! The tables in a [`ConvergedState`](super::ConvergedState): as text if some node knows their types, and as bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value as Json;

use super::node_snapshot::NodeSnapshot;
use crate::cluster::table::{split_table_name_and_crdt_suffix, table_name_in_store};
use crate::store::{RowsSnapshot, TableName};
use crate::values::shape::{ShapeRecord, TableShape, find_conflicts};
use crate::values::{EncodedValue, Shape, TableValue, decode_key, group_shares};

#[derive(Clone)]
pub(super) struct TableState {
    name_in_store: TableName,
    encoded: Arc<RowsSnapshot>,
    /// The keys and values in order, or why they are not known.
    pub(super) json: Result<Vec<(Json, Json)>, String>,
    records: Vec<ShapeRecord>,
}

/// Jobs, kept versions, timers and presences hold ids and times, and have their own calls.
fn belongs_to_library(table: &TableName) -> bool {
    let name = table.as_str();
    let is_of_pattern = ["entity:jobs:", "entity:jobs/", "unisono."].iter().any(|prefix| name.starts_with(prefix));
    let is_kept = name.starts_with("entity:") && split_table_name_and_crdt_suffix(name).0.ends_with("/kept");
    !table.has_application_rows() || is_kept || is_of_pattern || name.ends_with(TableName::PRESENCE_SUFFIX)
}

/// The tables of the application, also the empty ones that a node has open.
pub(super) fn capture_tables(nodes: &[NodeSnapshot]) -> BTreeMap<String, TableState> {
    let stored = nodes.iter().flat_map(|node| node.store.all_tables());
    let names: BTreeSet<_> = stored.map(|table| table.name().clone()).filter(|it| !belongs_to_library(it)).collect();
    let mut tables = BTreeMap::<_, TableState>::new();
    for table in names.into_iter().filter_map(|name| TableState::capture(nodes, name)) {
        let in_store = table.name_in_store.as_str();
        let name = split_table_name_and_crdt_suffix(in_store).0;
        // Nodes that use one name for two forms have two tables.
        let is_taken = tables.get(name).is_some_and(|other| !other.is_empty());
        tables.insert(if is_taken { in_store } else { name }.to_owned(), table);
    }
    tables
}

impl TableState {
    fn capture(nodes: &[NodeSnapshot], name_in_store: TableName) -> Option<Self> {
        let copies = nodes.iter().filter_map(|node| node.node.json_table(&name_in_store));
        let copy = copies.max_by_key(|copy| (copy.has_types(), copy.has_key_type()))?;
        let encoded = Arc::new(copy.snapshot());
        let unreadable = || "no node knows its types as text; call `readable()` on it".to_owned();
        let json = match copy.all_rows() {
            Some(rows) => match rows.iter().find(|(_, row)| row.is_key_encoded || row.is_value_encoded) {
                Some((_, row)) => Err(row.problem.clone().unwrap_or_else(unreadable)),
                None => Ok(rows.into_iter().map(|(_, row)| (row.key, row.value)).collect()),
            },
            None if encoded.iter().next().is_none() => Ok(Vec::new()),
            None => Err(unreadable()),
        };
        let shapes = nodes.first()?.store.table(&TableName::of_shapes(name_in_store.application_name())?);
        let records = ShapeRecord::all_in(&shapes, copy.form());
        Some(Self { name_in_store, encoded, json, records })
    }

    /// The rows as escaped bytes, in order. The shares of other forms have ids, so they are only counted.
    pub(super) fn encoded_rows_as_text(&self) -> Vec<String> {
        let rows = BTreeMap::from_iter(self.encoded.iter());
        if !matches!(split_table_name_and_crdt_suffix(self.name_in_store.as_str()).1, "lww" | "named") {
            return vec![format!("{} shares", rows.len())];
        }
        rows.iter().map(|(key, value)| format!("{} = {}", key.escape_ascii(), value.escape_ascii())).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.json.as_ref().is_ok_and(Vec::is_empty)
    }

    pub(super) fn decode<K: DeserializeOwned + Ord, T: TableValue>(&self) -> Result<BTreeMap<K, T::Value>, String> {
        let (name, form) = split_table_name_and_crdt_suffix(self.name_in_store.as_str());
        if table_name_in_store(&name.into(), T::SHARES, T::SUFFIX).ok().as_ref() != Some(&self.name_in_store) {
            return Err(format!("its values have the form `{form}`, and are no {}", T::type_name()));
        }
        let shape = TableShape { form: form.to_owned(), key: Shape::of::<K>(), value: T::shape() };
        let appended = shape.appended_fields(&self.records);
        if let Some((_, difference)) = find_conflicts(&ShapeRecord::new(shape, "", &[]), &self.records).pop() {
            return Err(format!("its rows were written with other types: {difference}"));
        }
        let entries: Vec<_> = match T::SHARES {
            Some(layout) => {
                let groups = group_shares(layout, &self.encoded).into_iter();
                groups.map(|(key, shares)| (key, EncodedValue::Shares(shares))).collect()
            }
            None => self.encoded.iter().map(|(key, row)| (key.to_vec(), EncodedValue::Row(row))).collect(),
        };
        let mut rows = BTreeMap::new();
        for (key, value) in entries {
            if let Some(value) = value.decode::<T>(appended)? {
                rows.insert(decode_key(&key).map_err(|why| why.to_string())?, value);
            }
        }
        Ok(rows)
    }
}

/// Without the types, only the bytes can tell.
impl PartialEq for TableState {
    fn eq(&self, other: &Self) -> bool {
        match (&self.json, &other.json) {
            (Ok(ours), Ok(theirs)) => ours == theirs,
            _ => BTreeMap::from_iter(self.encoded.iter()) == BTreeMap::from_iter(other.encoded.iter()),
        }
    }
}

/// A map whose keys are texts, as JSON needs them. A snapshot without the rows would always pass, so that is an error.
impl Serialize for TableState {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let name = split_table_name_and_crdt_suffix(self.name_in_store.as_str()).0;
        let unreadable = |why| serde::ser::Error::custom(format!("the table {name:?} cannot be shown: {why}"));
        let text_of = |key: &Json| key.as_str().map_or_else(|| key.to_string(), str::to_owned);
        serializer.collect_map(self.json.as_ref().map_err(unreadable)?.iter().map(|(key, value)| (text_of(key), value)))
    }
}
