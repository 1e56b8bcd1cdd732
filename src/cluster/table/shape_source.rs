//! What a guard of shapes needs to know about the types of a table, an entity or a presence.

use std::any::type_name;

use serde::de::DeserializeOwned;

use crate::store::TableName;
use crate::values::entity_state::saved::SAVED_LAYOUT;
use crate::values::shape::{AppendedFields, ShapeRecord, TableShape};
use crate::values::{Shape, TableValue, strip_module_paths};

/// Returns the index of an appended field without a default, if a row lacks one.
pub(super) type DefaultsCheck = fn(&[u8], AppendedFields) -> Option<usize>;

/// The types of the application, and what they are used for.
pub(super) struct GuardedTypes {
    /// Such as `the table "orders"`.
    pub(super) subject: String,
    /// For a mismatch.
    pub(super) remedy: &'static str,
    /// Whether `accept_stored_types` exists for the subject.
    pub(super) has_override: bool,
    /// The full names, which tell two types of one program apart.
    pub(super) type_names: [&'static str; 2],
    pub(super) record: ShapeRecord,
}

/// The types of a table, for code that does not know them.
#[derive(Clone, Copy)]
pub(super) struct ShapeSource {
    pub(super) type_names: [&'static str; 2],
    trace: fn() -> (Shape, Shape),
    pub(super) check_defaults: DefaultsCheck,
}

impl ShapeSource {
    pub(super) fn of<K: DeserializeOwned, T: TableValue>() -> Self {
        Self {
            type_names: [type_name::<K>(), T::type_name()],
            trace: || (Shape::of::<K>(), T::shape()),
            check_defaults: |row, appended| T::read_resized_row(row, appended).err()?,
        }
    }
}

/// What has positional keys, other than a table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyOwner {
    /// Its keys are those of a table, which a caller need not open.
    SavedEntity,
    /// It stores nothing, so each host keeps a record for as long as it is a member.
    PlainEntity,
    /// As a plain entity, for each node that tracks entries.
    Presence,
}

impl KeyOwner {
    /// `None` if the name is too long to exist.
    pub(super) fn shape_table(self, name: &str) -> Option<TableName> {
        TableName::of_shapes(&match self {
            Self::SavedEntity => format!("entity:{name}"),
            Self::PlainEntity => format!("@entity:{name}"),
            Self::Presence => format!("@{name}"),
        })
    }

    fn form(self) -> &'static str {
        match self {
            Self::SavedEntity => SAVED_LAYOUT.table_suffix,
            Self::PlainEntity => "entity",
            Self::Presence => "presence",
        }
    }
}

impl GuardedTypes {
    /// `types` are their names, and `accepted` the arguments of `accept_stored_types`.
    pub(super) fn of_table(source: ShapeSource, name: &str, form: &str, types: &str, accepted: &[String]) -> Self {
        let (key, value) = (source.trace)();
        let record = ShapeRecord::new(TableShape { form: form.to_owned(), key, value }, types, accepted);
        if let Some(entity) = name.strip_prefix("entity:").filter(|_| form == SAVED_LAYOUT.table_suffix) {
            return Self::of_entity(entity, source.type_names, record);
        }
        let remedy = "undo the change, or copy the rows to a table with a new name";
        Self {
            subject: format!("the table {name:?}"),
            remedy,
            has_override: true,
            type_names: source.type_names,
            record,
        }
    }

    pub(super) fn of_keys<K: DeserializeOwned>(owner: KeyOwner, name: &str, accepted: &[String]) -> Self {
        let shape = TableShape { form: owner.form().to_owned(), key: Shape::of::<K>(), value: Shape::default() };
        let record = ShapeRecord::new(shape, &strip_module_paths(type_name::<K>()), accepted);
        let type_names = [type_name::<K>(), ""];
        if owner != KeyOwner::Presence {
            return Self::of_entity(name, type_names, record);
        }
        let remedy = "undo the change, or give the presence a new name";
        Self { subject: format!("the presence {name:?}"), remedy, has_override: false, type_names, record }
    }

    fn of_entity(name: &str, type_names: [&'static str; 2], record: ShapeRecord) -> Self {
        let remedy = "undo the change, or give the entity type a new name";
        Self { subject: format!("the entity type {name:?}"), remedy, has_override: true, type_names, record }
    }
}
