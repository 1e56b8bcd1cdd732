//! The types of the rows on a disk, and those that the application uses now.
//!
//! A disk has types only for tables that have rows. It keeps them until those rows are gone, or the application accepts
//! them. So a change is reported at each start, and a return to the former program is no change.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard};

use crate::store::Store;
use crate::store::state::core::StoreState;
use crate::store::state::disk_log::{DiskChange, RestorePhase, RowTypes, TypesByTable};
use crate::util::sync::IgnorePoison as _;

/// A table that is open with other types than its rows were stored with.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TypeChange {
    /// The name that the application gave.
    pub table: String,
    /// The types on the disk.
    pub stored: String,
    /// The types of the application.
    pub ours: String,
}

/// `None` in a store without a disk. Take the lock of the store first, if both are needed.
#[derive(Debug, Default)]
pub(in crate::store) struct StoredTypes(Mutex<Option<TypeRegistry>>);

impl StoredTypes {
    fn lock(&self) -> MutexGuard<'_, Option<TypeRegistry>> {
        self.0.lock().ignore_poison()
    }
}

#[derive(Debug, Default)]
struct TypeRegistry {
    stored: TypesByTable,
    declared: TypesByTable,
    /// The tables that the next commit looks at, besides those whose rows it changes.
    unchecked: BTreeSet<String>,
    /// The changed tables that have had no event yet.
    unreported: BTreeSet<String>,
    /// Whether `stored` has changed since the last commit.
    is_unwritten: bool,
}

impl TypeRegistry {
    fn change_of(&self, table: &str) -> Option<TypeChange> {
        let stored = &self.stored.get(table)?.text;
        let ours = &self.declared.get(table)?.text;
        if stored == ours {
            return None;
        }
        Some(TypeChange { table: table.to_owned(), stored: stored.clone(), ours: ours.clone() })
    }

    /// Drops the stored types of a table if their rows are gone. Rows without types adopt the declared ones.
    fn check(&mut self, table: &str, has_rows: impl Fn(&RowTypes) -> bool) {
        if self.stored.get(table).is_some_and(&has_rows) {
            return;
        }
        self.is_unwritten |= self.stored.remove(table).is_some();
        if let Some(declared) = self.declared.get(table)
            && has_rows(declared)
        {
            self.stored.insert(table.to_owned(), declared.clone());
            self.is_unwritten = true;
        }
    }
}

impl Store {
    /// Takes the types that the disk has. Call this before a table is opened.
    pub fn load_types(&self, stored: TypesByTable) {
        // A release that ignores the types may have emptied a table.
        let unchecked = stored.keys().cloned().collect();
        *self.stored_types.lock() = Some(TypeRegistry { stored, unchecked, ..TypeRegistry::default() });
    }

    /// Declares the types that the application uses for a table. They replace stored types that are `accepted`.
    pub fn declare_types(&self, table: &str, types: RowTypes, accepted: &[String]) {
        let mut core = self.lock();
        let mut registry = self.stored_types.lock();
        let Some(registry) = registry.as_mut() else { return };
        let is_news = match registry.stored.get(table) {
            Some(stored) => *stored != types,
            None => self.has_durable_rows(&core, &types),
        };
        registry.declared.insert(table.to_owned(), types);
        registry.unchecked.insert(table.to_owned());
        if !is_news {
            return;
        }
        if let Some(stored) = registry.stored.get(table) {
            // Until the disk is merged, an empty table may still get rows from it.
            let is_merged = core.disk_log.as_ref().is_some_and(|log| log.phase == RestorePhase::Done);
            let is_emptied = is_merged && !self.has_durable_rows(&core, stored);
            if is_emptied || accepted.contains(&stored.text) {
                registry.stored.remove(table);
                registry.is_unwritten = true;
            } else {
                registry.unreported.insert(table.to_owned());
            }
        }
        if let Some(log) = &mut core.disk_log {
            log.mark_due();
        }
    }

    /// Removes the declaration of a table.
    pub(in crate::store) fn remove_declared_types(&self, table: &str) {
        if let Some(registry) = self.stored_types.lock().as_mut() {
            registry.declared.remove(table);
            if !registry.stored.contains_key(table) {
                registry.unchecked.remove(table);
            }
        }
    }

    /// The change of the types of an open table, while it lasts.
    pub fn type_change(&self, table: &str) -> Option<TypeChange> {
        self.stored_types.lock().as_ref()?.change_of(table)
    }

    /// The changes that have begun since the last call.
    pub fn take_new_type_changes(&self) -> Vec<TypeChange> {
        let mut registry = self.stored_types.lock();
        let Some(registry) = registry.as_mut() else { return Vec::new() };
        std::mem::take(&mut registry.unreported).iter().filter_map(|table| registry.change_of(table)).collect()
    }

    /// All types, if the commit of these rows must write them. With `is_complete`, it looks at all tables.
    pub(in crate::store) fn take_types_for_disk(
        &self,
        core: &StoreState,
        rows: &[DiskChange],
        is_complete: bool,
    ) -> Option<TypesByTable> {
        let mut registry = self.stored_types.lock();
        let registry = registry.as_mut()?;
        let mut unchecked = std::mem::take(&mut registry.unchecked);
        if is_complete {
            unchecked.extend(registry.stored.keys().chain(registry.declared.keys()).cloned());
        }
        let mut tables: BTreeSet<&str> = unchecked.iter().map(String::as_str).collect();
        for run in rows.chunk_by(|one, next| one.0.is_same(&next.0)) {
            tables.extend(run[0].0.as_str().split('|').next());
        }
        for table in tables {
            registry.check(table, |types| self.has_durable_rows(core, types));
        }
        let is_due = std::mem::take(&mut registry.is_unwritten) || is_complete;
        is_due.then(|| registry.stored.clone())
    }

    fn has_durable_rows(&self, core: &StoreState, types: &RowTypes) -> bool {
        let tables = self.tables.read().ignore_poison();
        let has_rows = tables.get(&types.in_store).is_some_and(|table| !table.is_empty());
        has_rows && core.durability.is_durable(&types.in_store, &[])
    }
}
