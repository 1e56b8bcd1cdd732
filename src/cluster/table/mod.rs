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

mod closed_tables;
mod config;
mod conflicts;
mod context;
mod counter;
mod error;
mod key_watchers;
mod lagged;
mod lww;
mod merge;
mod open_tables;
mod panic_guard;
pub(crate) mod pending_effects_index;
mod queue;
mod readable;
mod reads;
mod row_checks;
mod rows;
mod saved;
mod shares;
mod skipped_rows;
mod snapshot;
mod sorted;
mod type_check;
mod waits;
mod watch;

// After `lww`, so that the page of `Table` lists the methods for plain rows first.
mod elements;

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
pub use rows::Rows;
pub(crate) use saved::SavedTable;
pub(crate) use skipped_rows::SkippedRowCounters;
pub use snapshot::TableSnapshot;
pub use sorted::{Index, Ordered};
pub(crate) use type_check::{DecodedSample, HiddenRows};
pub(crate) use watch::WatchSink;
pub use watch::{Change, Watch};

use self::closed_tables::TableTypes;
use self::open_tables::OpenTable;
use crate::store::{LoneCreation, StoreTransaction};
use crate::values::{KeyCodec, RowError, TableValue, ValueCodec, check_key_round_trip, is_always_decodable};

/// A table with a full copy on every node of the cluster.
///
/// `K` is the type of the keys. `T` defines what a key holds, and how concurrent writes to one key combine:
///
/// - [`Lww<V>`](crate::Lww): one value per key; the later write wins.
/// - [`Set`](crate::Set), [`Bag`](crate::table::Bag), [`Counter`](crate::Counter),
///   [`MultiValue`](crate::table::MultiValue) and [`Merge`](crate::table::Merge): values that several
///   nodes write at the same time.
///
/// Get a table from [`Cluster::table`](crate::Cluster::table). All handles to one name are the same table, and cloning
/// is cheap. A table does not keep its node alive. After the node has ended, reads return the last state, and writes
/// fail with [`WriteError::Gone`].
///
/// # Concurrent reads and writes
///
/// Reads are local. They never wait for the network or the engine, and they see every write of this node at once.
/// [`Table::get`] costs a hash and a clone; it sees a row before or after a write, never half of the write.
/// [`Table::iter`], [`Table::select`] and [`Table::snapshot`] see the table at one instant: if this node writes two
/// rows one after the other, they never see only the second. While such a snapshot exists, the first write to each part
/// of the table copies that part (for [`Lww`](crate::Lww) rows, one sixteenth of the table). The elements of a
/// [`Set`](crate::Set) or a [`Bag`](crate::table::Bag) are not copied.
///
/// Writes are applied on this node before they return. They reach the other nodes in the background, usually within
/// milliseconds; [`Cluster::wait_replicated`](crate::Cluster::wait_replicated) waits for that. After concurrent writes
/// to one key, all nodes keep the same result, as `T` defines.
///
/// Other nodes receive rows, not calls. A call that writes several rows is one batch on this node, but other nodes may
/// see any part of it until the rest arrives. These calls are `insert_many`, `remove_many`, [`Table::clear`], and
/// `remove` and `remove_all` of a [`Set`](crate::Set) or a [`Bag`](crate::table::Bag), in which each element is a row
/// for each node that inserted it. So another node may see `{a, b, c}`, then `{b}`, and then no value. In the other
/// forms, a write to one key is seen completely or not at all on every node.
///
/// # Types
///
/// All nodes must use the same types for a name. If two nodes use different types, both report an event
/// ([`Event::SchemaDiffers`](crate::Event::SchemaDiffers)), and no data is damaged. Tables whose `T` has another form
/// are separate tables. Rows that do not decode are kept and replicated, but reads and watches skip and count them; see
/// [`Table::skipped`]. A node that does not know a table also keeps and replicates its rows.
///
/// The default encoding, [`Compact`](crate::table::Compact), has no field names. So a type cannot gain a field while
/// the cluster runs, and a write is refused if its value needs `#[serde(tag)]`, `untagged`, `flatten` or
/// `skip_serializing_if`, or is a `serde_json::Value`. [`Named`](crate::table::Named) has none of these limits.
///
/// Only [`Lww`](crate::Lww) can choose its encoding, and only for its values. Keys, and the values of all other forms,
/// always have the compact encoding and its limits.
pub struct Table<K, T> {
    context: Arc<TableContext>,
    shared: Arc<OpenTable>,
    skipped: SkippedRowCounters,
    /// Whether `K` may have values that cannot be decoded.
    checks_keys: bool,
    /// The same for the values of plain rows.
    checks_values: bool,
    /// Alive while this handle writes initial rows. A clone that outlasts the creation writes ordinary ones.
    creation: Weak<LoneCreation>,
    types: PhantomData<fn() -> (K, T)>,
}

impl<K, T: TableValue> Table<K, T> {
    pub(crate) fn new(local: Arc<TableContext>, config: TableConfig) -> Result<Self, TableError> {
        let is_durable = config.is_durable;
        let opened = local.tables.open::<K, T>(config)?;
        if is_durable {
            opened.store.declare_durable(local.now(), &opened.name);
        }
        let (checks_keys, checks_values) = (!is_always_decodable::<K>(), !T::is_always_decodable());
        Ok(Self {
            skipped: opened.skipped.clone(),
            context: local,
            shared: opened,
            checks_keys,
            checks_values,
            creation: Weak::new(),
            types: PhantomData,
        })
    }

    /// The handle for `DistrServer::created`, and a guard that ends the creation.
    pub(crate) fn begin_creation(&self) -> (Self, Option<Arc<LoneCreation>>) {
        let creation =
            self.shared.store.begin_creation(self.context.now()).filter(|_| T::SHARES.is_none()).map(Arc::new);
        (Self { creation: creation.as_ref().map(Arc::downgrade).unwrap_or_default(), ..self.clone() }, creation)
    }

    fn transact<R>(
        &self,
        write: impl FnOnce(&mut StoreTransaction<'_>) -> Result<R, WriteError>,
    ) -> Result<R, WriteError> {
        self.shared.store.transact(self.context.now_if_running()?, |writer| {
            writer.creation = self.creation.upgrade();
            write(writer)
        })
    }

    /// The node of this table.
    pub(crate) fn context(&self) -> &TableContext {
        &self.context
    }
}

impl<K: Serialize + DeserializeOwned, T: TableValue> Table<K, T> {
    /// Hands the types of this table to its node, so that operators and tests see its rows as JSON.
    ///
    /// Call it once on each node. It costs reads and writes nothing, and exposes nothing by itself: the inspector still
    /// needs `show_rows` to show rows, and `allow_changes` for `unisono set` and `unisono remove`. In tests, it applies
    /// to [`Cluster::snapshot_with_rows`](crate::Cluster::snapshot_with_rows) and to `TestCluster::assert_converged`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-readable").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let cities = cluster.table::<u32, unisono::Lww<String>>("cities")?.readable();
    /// cities.insert(&417, &"München".into())?;
    /// assert_eq!(cluster.snapshot_with_rows().rows("cities")[0].to_string(), r#"417 = "München""#);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The table of a [server](crate::server) needs no call on a node that runs the server. The sums of a
    /// [`Counter`](crate::Counter) and [`Named`](crate::table::Named) values need none either, and their keys need none
    /// if they are a `String` or a usual integer. Only `set` of a `Named` value still needs it.
    ///
    /// The JSON is that of `serde_json`. What JSON cannot hold is shown as a string: `"NaN"`, a number beyond 64 bits,
    /// a tuple as the key of a map. Of these, `set` takes only the number, without quotes. A row that does not decode,
    /// or whose serde code panics, is shown as bytes with the reason.
    ///
    /// | Form | What `unisono set` takes, and what it does |
    /// |---|---|
    /// | `Lww` | the whole value, as `insert` does; the row keeps its expiry, or gets the ttl of the table |
    /// | `Counter` | the new sum; it adds the difference |
    /// | `Set`, `Bag` | an array; it adds these members and removes the others that this node knows |
    /// | `MultiValue`, `Merge` | one value; it replaces what this node knows |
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
            skipped: self.skipped.clone(),
            checks_keys: self.checks_keys,
            checks_values: self.checks_values,
            creation: Weak::clone(&self.creation),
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
