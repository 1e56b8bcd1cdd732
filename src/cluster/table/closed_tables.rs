//! The settings of tables that were closed. A later call that omits the settings gets them from here.

use std::collections::BTreeMap;

use super::config::TableConfig;
use super::error::MAX_TABLES;
use super::row_checks::RowChecker;
use super::shape_source::ShapeSource;
use crate::store::TableName;
use crate::values::{KeyCodec, ReplicaShareLayout, ValueCodec};

/// What the call that opens a table decides.
#[derive(Clone)]
pub(super) struct TableDeclaration {
    pub(super) config: TableConfig,
    pub(super) schema: String,
    pub(super) in_store: TableName,
    pub(super) layout: Option<ReplicaShareLayout>,
    /// The `type_name` of the keys.
    pub(super) key_type: &'static str,
    pub(super) types: Option<TableTypes>,
    pub(super) type_names: fn() -> String,
    pub(super) check_rows: RowChecker,
    pub(super) shapes: ShapeSource,
}

impl TableDeclaration {
    /// Takes what an earlier call with the same names of types has set.
    pub(super) fn inherit_settings(&mut self, first: &Self) {
        self.config = first.config.clone();
        self.types = first.types.filter(|_| first.shapes.type_names == self.shapes.type_names);
    }

    /// The names of the types, as a disk records them.
    pub(super) fn types_text(&self) -> String {
        match &self.config.schema {
            Some(schema) => format!("{}, schema {schema}", (self.type_names)()),
            None => self.schema.clone(),
        }
    }
}

/// What `Table::readable` hands over.
#[derive(Clone, Copy)]
pub(super) struct TableTypes {
    pub(super) keys: KeyCodec,
    pub(super) values: ValueCodec,
}

/// The last [`MAX_TABLES`] tables with settings that were closed, and not opened again.
#[derive(Default)]
pub(super) struct ClosedTables {
    /// Each declaration with its key in `names_in_order`.
    by_name: BTreeMap<String, (u64, TableDeclaration)>,
    names_in_order: BTreeMap<u64, String>,
}

impl ClosedTables {
    /// Keeps a declaration if it has settings or types. Beyond the limit, the oldest one is forgotten.
    pub(super) fn remember(&mut self, declaration: TableDeclaration) {
        let name = declaration.config.name.clone();
        if declaration.config == TableConfig::new(name.as_str()) && declaration.types.is_none() {
            return;
        }
        let number = self.names_in_order.last_key_value().map_or(0, |(last, _)| last + 1);
        self.names_in_order.insert(number, name.clone());
        self.by_name.insert(name, (number, declaration));
        if self.by_name.len() > MAX_TABLES
            && let Some((_, oldest)) = self.names_in_order.pop_first()
        {
            self.by_name.remove(&oldest);
        }
    }

    pub(super) fn get(&self, name: &str) -> Option<&TableDeclaration> {
        self.by_name.get(name).map(|(_, declaration)| declaration)
    }

    pub(super) fn forget(&mut self, name: &str) {
        if let Some((number, _)) = self.by_name.remove(name) {
            self.names_in_order.remove(&number);
        }
    }
}
