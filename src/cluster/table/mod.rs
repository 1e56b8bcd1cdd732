//! Typed tables for the application: the lens of `crate::values` over the store of this node.
//!
//! ```text
//!   Table<K, T> ─┬─ reads, the same for every T     reads.rs                           on the caller's thread
//!                ├─ writes, different for each T    lww.rs, shares.rs, merge.rs, ...   on the caller's thread
//!                ├─ Ordered, Index                  sorted.rs                          views that the store updates
//!                ├─ keys and values as JSON         readable/                          for operators and tests
//!                └─ watch, wait_until, conflicts    watch.rs, waits.rs, conflicts.rs   everything that awaits
//! ```
//!
//! Input: keys and values of the application. Output: rows in the store, typed rows and typed changes. Nothing here
//! knows the network: the engine takes the written rows from the store afterwards and sends them to the other nodes.

// rustdoc lists the `impl Table` blocks in the order of these modules, and a link to a method name that several blocks
// share leads to the first. The blank lines keep rustfmt from sorting the modules.
mod reads;

mod lww;

mod counter;
mod declared_ttls;
mod elements;
mod expiry;
mod merge;
mod shares;

mod waits;

mod sorted;

mod conflicts;

// These modules add no public methods to `Table`.
mod closed_tables;
mod config;
mod context;
mod error;
mod key_watchers;
mod lagged;
mod open_tables;
mod panic_guard;
pub(crate) mod pending_effects_index;
mod queue;
mod readable;
mod row_checks;
mod row_reader;
mod rows;
mod saved;
mod shape_guard;
mod shape_guards;
mod shape_source;
mod snapshot;
mod type_check;
mod untyped;
mod watch;
mod write_tracker;
mod writer;

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Weak};

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use config::{Scope, TableConfig};
pub use conflicts::{Conflict, Conflicts};
pub(crate) use context::TableContext;
pub use error::{TableError, WaitError, WriteError};
pub use lagged::Lagged;
pub(crate) use open_tables::split_table_name_and_crdt_suffix;
#[cfg(feature = "testkit")]
pub(crate) use open_tables::table_name_in_store;
pub(crate) use queue::{LossyReceiver, LossySender, lossy_channel};
pub(crate) use readable::JsonTable;
pub use readable::ReadableRow;
#[cfg(feature = "inspector")]
pub(crate) use readable::{JsonEditError, PageCursor, QueuedChange, escape_bytes};
pub(crate) use row_reader::RowReader;
pub use rows::Rows;
pub(crate) use saved::SavedTable;
pub(crate) use shape_guard::ShapeGuard;
pub(crate) use shape_source::KeyOwner;
pub use snapshot::TableSnapshot;
pub use sorted::{Index, Ordered};
pub(crate) use type_check::{DecodedSample, HiddenRows};
pub(crate) use untyped::UntypedTable;
pub(crate) use watch::WatchSink;
pub use watch::{Change, Watch};
pub(crate) use write_tracker::WriteTracker;

use self::closed_tables::TableTypes;
use self::open_tables::{OpenTable, TableTypeInfo};
use self::writer::TableWriter;
use crate::store::LoneCreation;
pub(crate) use crate::values::TypeMismatch;
use crate::values::{KeyCodec, RowError, TableValue, ValueCodec, check_key_round_trip, is_always_decodable};

/// A replicated, eventually consistent map, with a full copy on every node of the cluster.
///
/// `K` is the key type. `T` is the CRDT type: it defines what a key holds, and how concurrent writes to one key merge:
///
/// - [`Lww<V>`](crate::Lww): one value per key; the last writer wins.
/// - [`Set`](crate::Set), [`Bag`](crate::table::Bag), [`Counter`](crate::Counter),
///   [`MultiValue`](crate::table::MultiValue) and [`Merge`](crate::table::Merge): values that several nodes can write
///   concurrently.
///
/// Open a table with [`Cluster::table`](crate::Cluster::table). All handles with the same name refer to the same table,
/// and cloning a handle is cheap. A handle does not keep its node alive. After the node has stopped, reads return the
/// last state, and writes fail with [`WriteError::Gone`].
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::{Lww, Table};
///
/// let cars: Table<String, Lww<u32>> = cluster.table("cars")?; // licence plate -> parking space
/// cars.insert("ABC 123", &417)?;
/// assert_eq!(cars.get("ABC 123"), Some(417));
///
/// cars.remove("ABC 123")?;
/// assert!(cars.is_empty());
/// # Ok(()) }).unwrap();
/// ```
///
/// # Methods by task
///
/// All tables have the same methods for reading and watching. The methods for writing depend on `T`.
///
/// - [Reading rows](#reading-rows): [`get`](Self::get), [`try_get`](Self::try_get),
///   [`contains_key`](Self::contains_key), [`snapshot`](Self::snapshot), [`iter`](Self::iter), [`select`](Self::select)
/// - [Size and metadata](#size-and-metadata): [`len`](Self::len), [`is_empty`](Self::is_empty), [`bytes`](Self::bytes),
///   [`name`](Self::name), [`scope`](Self::scope), [`is_durable`](Self::is_durable),
///   [`former_types`](Self::former_types), [`digest`](Self::digest), [`skipped`](Self::skipped),
///   [`left_out`](Self::left_out)
/// - [Writing `Lww` rows](#writing-lww-rows): [`insert`](Self::insert), [`insert_many`](Self::insert_many),
///   [`update`](Self::update), [`remove`](Self::remove), [`remove_many`](Self::remove_many); with a TTL:
///   [`insert_for`](Self::insert_for), [`update_for`](Self::update_for), [`expires_at`](Self::expires_at),
///   [`expires_in`](Self::expires_in)
/// - [Counters](#counters): [`add`](Self::add), [`add_for`](Self::add_for), `expires_at`, `remove`
/// - [Sets](#sets) and [bags](#bags): `insert`, `remove`, [`remove_all`](Self::remove_all),
///   [`contains`](Self::contains), [`watch_elements`](Self::watch_elements),
///   [`watch_elements_with_rows`](Self::watch_elements_with_rows), [`watch_elements_of`](Self::watch_elements_of)
/// - [Custom CRDTs](#custom-crdts): [`apply`](Self::apply), `update`, [`merge`](Self::merge), `remove`
/// - [Multi-value registers](#multi-value-registers): `insert`, `remove`
/// - [Clearing a table](#clearing-a-table): [`clear`](Self::clear)
/// - [Watching and waiting](#watching-and-waiting): [`watch`](Self::watch), [`watch_keys`](Self::watch_keys),
///   [`watch_with_rows`](Self::watch_with_rows), [`watch_key`](Self::watch_key), [`watch_range`](Self::watch_range),
///   [`wait_exists`](Self::wait_exists), [`wait_until`](Self::wait_until)
/// - [Ordered views and indexes](#ordered-views-and-indexes): [`ordered`](Self::ordered), [`index`](Self::index)
/// - [Write conflicts](#write-conflicts): [`conflicts`](Self::conflicts)
/// - [Inspecting rows as JSON](#inspecting-rows-as-json): [`readable`](Self::readable)
///
/// # Concurrent reads and writes
///
/// Reads are local. They never wait for the network or the node's event loop, and they see this node's writes
/// immediately. [`Table::get`] costs a hash lookup and a clone, and never sees a partially written row.
/// [`Table::iter`], [`Table::select`] and [`Table::snapshot`] read a point-in-time snapshot: if this node writes two
/// rows in sequence, a snapshot never contains only the second. Snapshots are copy-on-write: while one exists, the
/// first write to each part of the table copies that part (one sixteenth of the table for [`Lww`](crate::Lww) rows).
/// The elements of a [`Set`](crate::Set) or a [`Bag`](crate::table::Bag) are not copied.
///
/// A write is applied on this node before the method returns. It replicates to the other nodes in the background,
/// usually within milliseconds; [`Cluster::wait_replicated`](crate::Cluster::wait_replicated) waits for replication.
/// After concurrent writes to one key, all nodes converge on the result that `T` defines.
///
/// Replication is per row. A method that writes several rows is one batch on this node, but other nodes may see any
/// subset of the rows until the rest arrives. This applies to `insert_many`, `remove_many` and [`Table::clear`]. It
/// also applies to `remove` and `remove_all` of a [`Set`](crate::Set) or a [`Bag`](crate::table::Bag), which store one
/// row per element and inserting node: another node may see `{a, b, c}`, then `{b}`, and then no value. With the other
/// CRDT types, every node sees a write to one key either completely or not at all.
///
/// # Types
///
/// A table records the shape of its key and value types, and [refuses a type](crate::versions) that would misread its
/// rows. You can rename a type, append a variant, and append a field with a default to an `Lww` value.
///
/// If two nodes use types with different names, both emit [`Event::SchemaDiffers`](crate::Event::SchemaDiffers). Tables
/// of different CRDT types, such as `Lww` and `Counter`, are stored separately even if they share a name. Rows that
/// fail to deserialize are still stored and replicated, but reads and watches skip and count them; see
/// [`Table::skipped`]. A node stores and replicates the rows of a table even if it has never opened that table.
///
/// The default encoding, [`Compact`](crate::table::Compact), is positional: it stores no field names. So a write is
/// rejected if its value needs `#[serde(tag)]`, `untagged`, `flatten` or `skip_serializing_if`, or is a
/// `serde_json::Value`. The self-describing encoding, [`Named`](crate::table::Named), has none of these limits.
///
/// Only the values of an [`Lww`](crate::Lww) table can use `Named`. Keys, and the values of all other CRDT types,
/// always use the compact encoding.
pub struct Table<K, T> {
    context: Arc<TableContext>,
    shared: Arc<OpenTable>,
    reader: RowReader,
    /// Whether `K` may have values that cannot be decoded.
    checks_keys: bool,
    /// The same for the values of plain rows.
    checks_values: bool,
    /// Alive while this handle writes initial rows. A clone that outlasts the creation writes ordinary ones.
    creation: Weak<LoneCreation>,
    /// Set in the handle of a server.
    tracker: Option<Arc<WriteTracker>>,
    types: PhantomData<fn() -> (K, T)>,
}

impl<K, T: TableValue> Table<K, T> {
    pub(crate) fn new(local: Arc<TableContext>, config: TableConfig) -> Result<Self, TableError>
    where
        K: DeserializeOwned,
    {
        let (shared, reader) = local.tables.open(config, &TableTypeInfo::of::<K, T>(), local.now())?;
        Ok(Self {
            context: local,
            shared,
            reader,
            checks_keys: !is_always_decodable::<K>(),
            checks_values: !T::is_always_decodable(),
            creation: Weak::new(),
            tracker: None,
            types: PhantomData,
        })
    }

    /// The handle for `DistrServer::created`, and a guard that ends the creation.
    pub(crate) fn begin_creation(&self) -> (Self, Option<Arc<LoneCreation>>) {
        let creation =
            self.shared.store.begin_creation(self.context.now()).filter(|_| T::SHARES.is_none()).map(Arc::new);
        (Self { creation: creation.as_ref().map(Arc::downgrade).unwrap_or_default(), ..self.clone() }, creation)
    }

    /// This handle, for a server.
    pub(crate) fn with_tracker(self, tracker: Arc<WriteTracker>) -> Self {
        Self { tracker: Some(tracker), ..self }
    }

    pub(crate) fn untyped(&self) -> UntypedTable {
        UntypedTable(Arc::clone(&self.shared))
    }

    #[inline]
    fn writer(&self) -> TableWriter<'_> {
        let Self { context, shared, reader, creation, tracker, .. } = self;
        TableWriter { context, table: shared, reader, creation, tracker: tracker.as_deref() }
    }

    /// The node of this table.
    pub(crate) fn context(&self) -> &TableContext {
        &self.context
    }
}

/// # Inspecting rows as JSON
impl<K: Serialize + DeserializeOwned, T: TableValue> Table<K, T> {
    /// Registers the table's key and value types with the node, so that operators and tests can see its rows as JSON.
    ///
    /// Call this method once on each node. It adds no cost to reads and writes, and exposes nothing by itself: the
    /// inspector (the node's HTTP server) still needs the setting `show_rows` to show rows, and `allow_changes` for
    /// `unisono set` and `unisono remove`. In tests, it affects
    /// [`Cluster::snapshot_with_rows`](crate::Cluster::snapshot_with_rows) and `TestCluster::converged_state`.
    ///
    /// Some data is readable without this call: the table of a [server](crate::server), on a node that runs the server;
    /// and [`Counter`](crate::Counter) sums and [`Named`](crate::table::Named) values, together with their keys if
    /// those are a `String` or a common integer type. `unisono set` of a `Named` value still needs the call.
    ///
    /// Rows are converted with `serde_json`. Data that JSON cannot represent is shown as a string: `"NaN"`, a number
    /// wider than 64 bits, or a tuple used as a map key. Of these, `unisono set` accepts only the number, without
    /// quotes. A row that fails to deserialize, or whose serde code panics, is shown as bytes together with the reason.
    ///
    /// | CRDT type | Argument of `unisono set` | Effect |
    /// |---|---|---|
    /// | `Lww` | the whole value | Replaces the value. The row keeps its expiry time, or gets the table's TTL. |
    /// | `Counter` | the new sum | Adds the difference. |
    /// | `Set`, `Bag` | an array | Adds these elements, and removes the others that this node has seen. |
    /// | `MultiValue`, `Merge` | one value | Replaces the values that this node has seen. |
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let cities = cluster.table::<u32, unisono::Lww<String>>("cities")?.readable();
    /// cities.insert(&417, &"München".into())?;
    /// assert_eq!(cluster.snapshot_with_rows().rows("cities")[0].to_string(), r#"417 = "München""#);
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("json", "describe", "inspect", "register_types"))]
    pub fn readable(self) -> Self {
        self.shared.types.get_or_init(|| TableTypes { keys: KeyCodec::of::<K>(), values: ValueCodec::of::<T>() });
        self
    }
}

impl<K: Serialize + DeserializeOwned, T> Table<K, T> {
    /// Refuses an encoded key that readers could not decode. With `checked`, also one that decodes to another key.
    #[inline]
    fn check_key(&self, key: &[u8], checked: bool) -> Result<(), RowError> {
        if self.checks_keys { check_key_round_trip::<K>(key, checked) } else { Ok(()) }
    }
}

impl<K, T> Clone for Table<K, T> {
    fn clone(&self) -> Self {
        Self {
            context: Arc::clone(&self.context),
            shared: Arc::clone(&self.shared),
            reader: self.reader.clone(),
            checks_keys: self.checks_keys,
            checks_values: self.checks_values,
            creation: Weak::clone(&self.creation),
            tracker: self.tracker.clone(),
            types: PhantomData,
        }
    }
}

impl<K, T> fmt::Debug for Table<K, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OpenTable { name, stored, .. } = &*self.shared;
        f.debug_struct("Table").field("name", name).field("rows", &stored.len()).finish()
    }
}

#[cfg(test)]
mod tests;
