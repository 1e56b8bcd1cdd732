//! The tables in use on a node. All handles to one name share the state that is kept in addition to the rows.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use serde::de::DeserializeOwned;

use super::closed_tables::{ClosedTables, TableDeclaration, TableTypes};
use super::config::{Scope, TableConfig};
use super::declared_ttls::{DeclaredTtls, TtlCheck, ttl_declaration};
use super::error::{MAX_TABLES, TableError, WriteError};
use super::expiry::ExpiryFilter;
use super::key_watchers::KeyWatchers;
use super::pending_effects_index::PendingEffectsIndex;
use super::row_checks::{KeyCheck, RowChecker};
use super::row_reader::RowReader;
use super::shape_guard::ShapeGuard;
use super::shape_source::{GuardedTypes, KeyOwner, ShapeSource};
use crate::driver::{Clock, NodeSpawner};
use crate::store::{ChangeSink, RowTypes, Store, StoredTable, SweepSchedule, TableName, thread_holds_store_lock};
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;
use crate::values::entity_state::saved::SAVED_LAYOUT;
use crate::values::shape::split_stored_types;
use crate::values::{
    ElementIndex, ReplicaShareIndex, ReplicaShareLayout, ReplicaShareRows, TableValue, WatchedElements, describe_schema,
};

/// Separates the name of a table from the form of its values, in the store.
const TABLE_CRDT_SUFFIX_SEPARATOR: char = '|';

/// Splits the name of a table in the store into the name that the application gave, and the form of the values.
pub(crate) fn split_table_name_and_crdt_suffix(in_store: &str) -> (&str, &str) {
    in_store.split_once(TABLE_CRDT_SUFFIX_SEPARATOR).unwrap_or((in_store, "lww"))
}

/// A table in use.
pub(crate) struct OpenTable {
    pub(super) config: TableConfig,
    /// The name as the application gave it.
    pub(super) name: Arc<str>,
    schema: String,
    layout: Option<ReplicaShareLayout>,
    /// The `type_name` of the keys.
    pub(super) key_type: &'static str,
    /// Set by `Table::readable`.
    pub(super) types: OnceLock<TableTypes>,
    type_names: fn() -> String,
    pub(super) check_rows: RowChecker,
    /// Set by the first snapshot: opening a table does not require that its keys can be decoded.
    pub(super) check_key: OnceLock<KeyCheck>,
    pub(super) store: Arc<Store>,
    pub(super) stored: Arc<StoredTable>,
    /// The shares of each key, if each replica has one share of a key.
    pub(super) groups: Option<Arc<ReplicaShareIndex>>,
    /// The elements of each key, if values are sets or bags.
    pub(super) elements: Option<Arc<ElementIndex>>,
    /// The watchers of single keys; set when the first one is added.
    key_watchers: OnceLock<Arc<KeyWatchers>>,
    /// It has the guard of the first types.
    pub(super) reader: RowReader,
    pub(super) expiry: ExpiryFilter,
    /// `None` if the table is local, or its configuration decides.
    ttl_check: Option<TtlCheck>,
    shapes: ShapeSource,
    /// One for each pair of types. Two modules may have different types with one name.
    pub(super) guards: Mutex<Vec<Arc<ShapeGuard>>>,
    /// How many rows were encoded for a write.
    encoded_rows: AtomicU64,
}

/// All tables in use on a node.
pub(crate) struct OpenTables {
    pub(super) store: Arc<Store>,
    spawner: NodeSpawner,
    clock: Clock,
    declared_ttls: Arc<DeclaredTtls>,
    slots: Mutex<TableSlots>,
    /// By the name of the entity type or the presence.
    pub(super) key_guards: Mutex<BTreeMap<String, Vec<KeyGuard>>>,
}

pub(super) struct KeyGuard {
    pub(super) owner: KeyOwner,
    pub(super) guard: Arc<ShapeGuard>,
    /// Whether a mismatch withholds readiness. That of a caller only fails its calls.
    pub(super) is_required: bool,
}

/// What a table needs to know of its key and value types.
pub(super) struct TableTypeInfo {
    layout: Option<ReplicaShareLayout>,
    form: Option<&'static str>,
    type_names: fn() -> String,
    check_rows: RowChecker,
    shapes: ShapeSource,
}

impl TableTypeInfo {
    pub(super) fn of<K: DeserializeOwned, T: TableValue>() -> Self {
        Self {
            layout: T::SHARES,
            form: T::SUFFIX,
            type_names: describe_schema::<K, T>,
            check_rows: RowChecker::of::<T>(),
            shapes: ShapeSource::of::<K, T>(),
        }
    }
}

/// A table, and the guard of the types with which it was opened.
type GuardedTable = (Arc<OpenTable>, Arc<ShapeGuard>);

#[derive(Default)]
struct TableSlots {
    open: BTreeMap<String, Arc<OpenTable>>,
    closed: ClosedTables,
    sweeps: SweepSchedule,
}

impl TableSlots {
    /// Closes the unused tables, if a sweep is due or no slot is free.
    fn make_room(&mut self) -> Result<(), TableError> {
        if self.sweeps.count_change(self.open.len()) || self.open.len() >= MAX_TABLES {
            self.open.retain(|_, table| {
                let is_unused = table.is_unused();
                if is_unused {
                    self.closed.remember(table.close());
                }
                !is_unused
            });
        }
        if self.open.len() < MAX_TABLES { Ok(()) } else { Err(TableError::TooMany) }
    }
}

impl OpenTables {
    pub(crate) fn new(store: Arc<Store>, clock: Clock, spawner: NodeSpawner) -> Self {
        Self {
            declared_ttls: DeclaredTtls::new(&store),
            store,
            clock,
            spawner,
            slots: Mutex::default(),
            key_guards: Mutex::default(),
        }
    }

    /// The table of that name, which is set up if it is not in use yet, and the reader for a handle of these types.
    pub(super) fn open(
        &self,
        config: TableConfig,
        types: &TableTypeInfo,
        now: Now,
    ) -> Result<(Arc<OpenTable>, RowReader), TableError> {
        let TableTypeInfo { layout, form, type_names, check_rows, shapes } = *types;
        let in_store = table_name_in_store(&config, layout, form)?;
        // This thread may hold the lock of the store that the table would be attached to.
        if thread_holds_store_lock() {
            return Err(TableError::Nested { name: config.name });
        }
        let is_durable = config.is_durable;
        let schema = config.schema.clone().unwrap_or_else(type_names);
        let [key_type, _] = shapes.type_names;
        let wanted = TableDeclaration {
            config,
            schema,
            in_store,
            layout,
            key_type,
            types: None,
            type_names,
            check_rows,
            shapes,
        };
        let (opened, guard) = self.open_declared(wanted, now)?;
        if is_durable && !opened.store.is_durable(&opened.name) {
            opened.store.declare_durable(now, &opened.name);
            guard.tend(&opened.store, now);
        }
        let reader = opened.reader.clone().with_guard(guard);
        Ok((opened, reader))
    }

    fn open_declared(&self, mut wanted: TableDeclaration, now: Now) -> Result<GuardedTable, TableError> {
        let mut slots = self.slots.lock().ignore_poison();
        let name = wanted.config.name.clone();
        if let Some(opened) = slots.open.get(&name) {
            let same = check_same_config(&opened.config, &opened.schema, opened.stored.name(), &wanted);
            if !opened.is_unused() || (same.is_ok() && opened.shapes.type_names == wanted.shapes.type_names) {
                same?;
                return Ok((Arc::clone(opened), opened.guard_of(&wanted, now)?));
            }
            let former = opened.close();
            if same.is_ok() {
                wanted.inherit_settings(&former);
            }
            slots.open.remove(&name);
        } else if let Some(first) = slots.closed.get(&name) {
            match check_same_config(&first.config, &first.schema, &first.in_store, &wanted) {
                Ok(()) => wanted.inherit_settings(first),
                // Rows of other nodes have arrived since the table was closed, so it is in use again.
                Err(error) if !self.store_of(&first.config).table(&first.in_store).is_empty() => return Err(error),
                Err(_) => {}
            }
        }
        let guard = checked_guard(self.store_of(&wanted.config), &wanted, now)?;
        Ok((self.open_in_free_slot(&mut slots, wanted, Arc::clone(&guard))?, guard))
    }

    /// The table of that name, if it is in use. A readable table that was closed while it was empty is opened again.
    pub(super) fn find(&self, name: &str) -> Option<Arc<OpenTable>> {
        if thread_holds_store_lock() {
            return None;
        }
        let mut slots = self.slots.lock().ignore_poison();
        if let Some(opened) = slots.open.get(name) {
            return Some(Arc::clone(opened));
        }
        let closed = slots.closed.get(name).filter(|closed| closed.types.is_some())?.clone();
        let guard = new_guard(self.store_of(&closed.config), &closed);
        self.open_in_free_slot(&mut slots, closed, guard).ok()
    }

    /// The tables in use, ordered by name.
    pub(super) fn all(&self) -> Vec<Arc<OpenTable>> {
        self.slots.lock().ignore_poison().open.values().cloned().collect()
    }

    fn open_in_free_slot(
        &self,
        slots: &mut TableSlots,
        wanted: TableDeclaration,
        guard: Arc<ShapeGuard>,
    ) -> Result<Arc<OpenTable>, TableError> {
        let name = wanted.config.name.clone();
        slots.make_room()?;
        slots.closed.forget(&name);
        let opened = self.attach(wanted, guard);
        slots.open.insert(name, Arc::clone(&opened));
        Ok(opened)
    }

    fn store_of(&self, config: &TableConfig) -> &Arc<Store> {
        match config.scope.unwrap_or_default() {
            Scope::Replicated => &self.store,
            Scope::Local => self.store.unsent(),
        }
    }

    /// Sets a table up in its store.
    fn attach(&self, declaration: TableDeclaration, guard: Arc<ShapeGuard>) -> Arc<OpenTable> {
        let text = declaration.types_text();
        let TableDeclaration { config, schema, in_store, layout, key_type, types, type_names, check_rows, shapes } =
            declaration;
        let store = self.store_of(&config);
        let stored = store.table(&in_store);
        stored.set_quota(config.quota);
        let groups = layout.filter(|form| form.has_lineage).map(|form| {
            let groups = Arc::new(ReplicaShareIndex::new(form));
            if form == SAVED_LAYOUT {
                groups.set_secondary_index(PendingEffectsIndex::default());
            }
            store.watch_with_existing_rows(&stored, Arc::clone(&groups) as _);
            store.register_compactor(Arc::clone(&stored), Arc::clone(&groups) as _);
            groups
        });
        let elements = layout.filter(|form| !form.has_lineage).map(|form| ElementIndex::attach(form, store, &stored));
        if config.scope.unwrap_or_default() == Scope::Replicated {
            store.declare(&config.name, &schema);
            if config.ttl.is_some() {
                store.declare(&ttl_declaration(&config.name), "");
            }
        }
        let is_ttl_open = config.ttl.is_none() && !config.has_no_ttl && !store.is_local();
        let accepted: Vec<_> = config.accepted_types.iter().map(|it| split_stored_types(it).0.to_owned()).collect();
        store.declare_types(&config.name, RowTypes { in_store, text }, &accepted);
        store.register_compactor(Arc::clone(&stored), Arc::clone(&guard) as _);
        let name = config.name.as_str().into();
        Arc::new(OpenTable {
            expiry: ExpiryFilter { store: Arc::clone(store), table: Arc::clone(&stored), clock: self.clock.clone() },
            ttl_check: is_ttl_open.then(|| self.declared_ttls.new_check()),
            name,
            schema,
            layout,
            key_type,
            types: types.map_or_else(OnceLock::new, OnceLock::from),
            type_names,
            check_rows,
            check_key: OnceLock::new(),
            store: Arc::clone(store),
            stored,
            groups,
            elements,
            reader: RowReader::new(&config.name, self.spawner.clone()).with_guard(Arc::clone(&guard)),
            shapes,
            guards: Mutex::new(vec![guard]),
            config,
            key_watchers: OnceLock::new(),
            encoded_rows: AtomicU64::new(0),
        })
    }
}

/// The name of the table in the store; an error if the configuration is not valid.
pub(crate) fn table_name_in_store(
    config: &TableConfig,
    layout: Option<ReplicaShareLayout>,
    form: Option<&str>,
) -> Result<TableName, TableError> {
    let wrong = |_| TableError::Name { name: config.name.clone() };
    let name = TableName::new(&config.name).map_err(wrong)?;
    if config.name.len() > TableConfig::MAX_NAME {
        return Err(TableError::Name { name: config.name.clone() });
    }
    if name.is_reserved() || config.name.contains(TABLE_CRDT_SUFFIX_SEPARATOR) {
        return Err(TableError::Reserved { name: config.name.clone() });
    }
    if config.ttl.is_some_and(|ttl| ttl.is_zero()) {
        return Err(TableError::ZeroTtl { name: config.name.clone() });
    }
    if config.ttl.is_some() && layout.is_some() {
        return Err(TableError::Ttl { name: config.name.clone() });
    }
    // Tables of different forms are different tables: none of them reads the rows of another.
    match layout.map(|layout| layout.table_suffix).or(form) {
        Some(form) => TableName::new(format!("{}{TABLE_CRDT_SUFFIX_SEPARATOR}{form}", config.name)).map_err(wrong),
        None => Ok(name),
    }
}

fn new_guard(store: &Arc<Store>, table: &TableDeclaration) -> Arc<ShapeGuard> {
    let (name, form) = split_table_name_and_crdt_suffix(table.in_store.as_str());
    let types = GuardedTypes::of_table(table.shapes, name, form, &table.types_text(), &table.config.accepted_types);
    let records = TableName::of_shapes(name).expect("`TableConfig::MAX_NAME` leaves room for the suffix");
    let rows = (table.in_store.clone(), table.shapes.check_defaults);
    Arc::new(ShapeGuard::new(types, store, &records, Some(rows)))
}

fn checked_guard(store: &Arc<Store>, table: &TableDeclaration, now: Now) -> Result<Arc<ShapeGuard>, TableError> {
    let guard = new_guard(store, table);
    guard.tend(store, now);
    guard.check_with_defaults()?;
    Ok(guard)
}

impl OpenTable {
    fn guard_of(&self, wanted: &TableDeclaration, now: Now) -> Result<Arc<ShapeGuard>, TableError> {
        let is_wanted = |guard: &&Arc<ShapeGuard>| guard.types.type_names == wanted.shapes.type_names;
        let known = self.guards.lock().ignore_poison().iter().find(is_wanted).cloned();
        if let Some(guard) = known {
            if guard.check().is_err() {
                guard.tend(&self.store, now);
            }
            guard.check()?;
            return Ok(guard);
        }
        let guard = checked_guard(&self.store, wanted, now)?;
        for other in self.guards.lock().ignore_poison().iter() {
            guard.check_beside(other)?;
        }
        self.store.register_compactor(Arc::clone(&self.stored), Arc::clone(&guard) as _);
        self.guards.lock().ignore_poison().push(Arc::clone(&guard));
        Ok(guard)
    }

    /// Fails if a row without an expiry would make an expiring table grow for ever.
    #[inline]
    pub(super) fn check_permanent_row(&self) -> Result<(), WriteError> {
        if self.ttl_check.as_ref().is_some_and(|check| check.is_declared(&self.store, &self.name)) {
            return self.refuse_permanent_row();
        }
        Ok(())
    }

    #[cold]
    fn refuse_permanent_row(&self) -> Result<(), WriteError> {
        Err(WriteError::MissingTtl { table: self.name.to_string() })
    }

    /// Whether the table has no rows, no handle and no watch.
    fn is_unused(self: &Arc<Self>) -> bool {
        let keyed = self.key_watchers.get();
        // The watchers that belong to the table itself.
        let own = usize::from(self.groups.is_some() || self.elements.is_some()) + usize::from(keyed.is_some());
        let watchers = || {
            self.stored.watcher_count()
                + self.groups.as_ref().map_or(0, |groups| groups.watcher_count())
                + self.elements.as_ref().map_or(0, |elements| elements.sinks().len())
        };
        Arc::strong_count(self) == 1
            && self.stored.is_empty()
            && keyed.is_none_or(|keyed| keyed.is_empty())
            && watchers() == own
    }

    /// Detaches an unused table from its store.
    fn close(&self) -> TableDeclaration {
        self.store.release_table(&self.stored, &self.name);
        self.store.remove_schema(&ttl_declaration(&self.name));
        TableDeclaration {
            config: self.config.clone(),
            schema: self.schema.clone(),
            in_store: self.stored.name().clone(),
            layout: self.layout,
            key_type: self.key_type,
            types: self.types.get().copied(),
            type_names: self.type_names,
            check_rows: self.check_rows,
            shapes: self.shapes,
        }
    }

    /// Whether to check that the next written row is read back unchanged: true for the first 100 rows, and for one in
    /// 16 after that. A check of every row would cost a third of each write.
    #[inline]
    pub(super) fn should_verify_serde_round_trip(&self) -> bool {
        let before = self.encoded_rows.fetch_add(1, Ordering::Relaxed);
        before < 100 || before.is_multiple_of(16)
    }

    /// The watchers of single keys.
    pub(super) fn key_watchers(&self) -> Arc<KeyWatchers> {
        let attached = self.key_watchers.get_or_init(|| {
            let keyed = Arc::<KeyWatchers>::default();
            self.watch(Arc::clone(&keyed));
            keyed
        });
        Arc::clone(attached)
    }

    /// Sends each change of a value to `sink` from now on.
    pub(super) fn watch<S>(&self, sink: Arc<S>)
    where
        S: ChangeSink + ChangeSink<ReplicaShareRows> + ChangeSink<WatchedElements> + 'static,
    {
        match (&self.groups, &self.elements) {
            (Some(groups), _) => groups.watch(sink),
            (_, Some(elements)) => elements.sinks().add(sink),
            _ => self.stored.watch(sink),
        }
    }

    /// Drops the sinks that want no more changes.
    pub(super) fn remove_closed_sinks(&self) {
        self.stored.drop_dead_sinks();
        self.groups.iter().for_each(|groups| groups.drop_dead_sinks());
        self.elements.iter().for_each(|elements| elements.sinks().drop_dead_sinks());
    }
}

/// Checks that `wanted` matches what the first call declared. A setting that `wanted` omits always matches.
fn check_same_config(
    first: &TableConfig,
    first_schema: &str,
    first_in_store: &TableName,
    wanted: &TableDeclaration,
) -> Result<(), TableError> {
    let TableDeclaration { config, schema, in_store, .. } = wanted;
    let differs = |what, first: String, second: String| {
        Err(TableError::Differs { name: config.name.clone(), what, first, second })
    };
    if first_schema != schema {
        return differs("schema", first_schema.to_owned(), schema.clone());
    }
    if first_in_store != in_store {
        let form = |name: &TableName| split_table_name_and_crdt_suffix(name.as_str()).1.to_owned();
        return differs("form", form(first_in_store), form(in_store));
    }
    if let Some(scope) = config.scope.filter(|scope| *scope != first.scope.unwrap_or_default()) {
        return differs("scope", first.scope.unwrap_or_default().to_string(), scope.to_string());
    }
    if config.quota.is_some() && config.quota != first.quota {
        return differs("quota", format!("{:?}", first.quota), format!("{:?}", config.quota));
    }
    if config.ttl.is_some() && config.ttl != first.ttl {
        return differs("ttl", format!("{:?}", first.ttl), format!("{:?}", config.ttl));
    }
    if config.has_no_ttl && !first.has_no_ttl {
        return differs("ttl", format!("{:?}", first.ttl), "`no_ttl`".to_owned());
    }
    Ok(())
}
