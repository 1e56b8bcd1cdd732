//! The [guards](ShapeGuard) of the keys of entities and presences, and questions to all guards of a node.

use std::any::type_name;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::open_tables::{KeyGuard, OpenTables};
use super::shape_guard::ShapeGuard;
use super::shape_source::{GuardedTypes, KeyOwner};
use crate::store::{Store, TableName};
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;
use crate::values::TypeMismatch;
use crate::values::shape::ShapeRecord;

impl OpenTables {
    /// The guard of the keys `K` of an entity type or a presence; `None` if the name is too long to exist.
    pub(crate) fn key_guard<K: DeserializeOwned>(
        &self,
        owner: KeyOwner,
        name: &str,
        accepted: &[String],
    ) -> Option<Arc<ShapeGuard>> {
        if let Some(known) = self.find_key_guard(owner, name, Some(type_name::<K>())) {
            return Some(known);
        }
        let records = owner.shape_table(name)?;
        let guard =
            Arc::new(ShapeGuard::new(GuardedTypes::of_keys::<K>(owner, name, accepted), &self.store, &records, None));
        let known = KeyGuard { owner, guard: Arc::clone(&guard), is_required: false };
        self.key_guards.lock().ignore_poison().entry(name.to_owned()).or_default().push(known);
        Some(guard)
    }

    /// With `None`, the key may have any type.
    pub(crate) fn find_key_guard(&self, owner: KeyOwner, name: &str, key: Option<&str>) -> Option<Arc<ShapeGuard>> {
        let guards = self.key_guards.lock().ignore_poison();
        let is_wanted = |it: &&KeyGuard| it.owner == owner && key.is_none_or(|key| it.guard.types.type_names[0] == key);
        Some(Arc::clone(&guards.get(name)?.iter().find(is_wanted)?.guard))
    }

    /// From now on, a mismatch of this guard withholds readiness.
    pub(crate) fn require_key_guard(&self, name: &str, guard: &Arc<ShapeGuard>) {
        for known in self.key_guards.lock().ignore_poison().get_mut(name).into_iter().flatten() {
            known.is_required |= Arc::ptr_eq(&known.guard, guard);
        }
    }

    /// The guards of the open tables and the required guards of keys, each with its store.
    fn guards_in_use(&self) -> Vec<(Arc<Store>, Arc<ShapeGuard>)> {
        let mut guards = Vec::new();
        for table in self.all() {
            guards.extend(table.guards.lock().ignore_poison().iter().map(|it| (Arc::clone(&table.store), it.clone())));
        }
        let of_keys = self.key_guards.lock().ignore_poison();
        let required = of_keys.values().flatten().filter(|it| it.is_required);
        guards.extend(required.map(|it| (Arc::clone(&self.store), Arc::clone(&it.guard))));
        guards
    }

    pub(crate) fn tend_shapes(&self, now: Now) {
        for (store, guard) in self.guards_in_use() {
            guard.tend(&store, now);
        }
    }

    /// The first mismatch for which this node is not ready.
    pub(crate) fn refused_types(&self) -> Option<Box<TypeMismatch>> {
        self.guards_in_use().iter().find_map(|(store, guard)| guard.refusal(store))
    }

    pub(crate) fn type_mismatches(&self) -> Vec<TypeMismatch> {
        let guards = self.guards_in_use();
        let mut mismatches: Vec<_> =
            guards.iter().filter_map(|(_, it)| Some(*it.check_with_defaults().err()?)).collect();
        mismatches.sort_by(|one, other| one.subject.cmp(&other.subject));
        mismatches.dedup_by(|one, other| one.subject == other.subject);
        mismatches
    }

    /// Checks that the programs of this cluster can read rows with the records `imported`.
    pub(crate) fn check_import(&self, table: &TableName, imported: &[ShapeRecord]) -> Result<(), Box<TypeMismatch>> {
        let name = table.application_name();
        let mut readers = Vec::new();
        if let Some(open) = self.all().iter().find(|open| &*open.name == name && !open.store.is_local()) {
            readers.extend(open.guards.lock().ignore_poison().iter().map(|guard| guard.types.record.clone()));
        }
        ShapeRecord::check_import(&format!("the table {name:?}"), &self.store.table(table), readers, imported)
    }
}
