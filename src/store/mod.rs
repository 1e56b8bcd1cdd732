//! The tables of one replica: writes and merges come in, changes go out.
//!
//! ```text
//!   application threads                                       engine
//!     get, snapshot ──▶ 16 shards per table                     merge, merge_buckets, join_context
//!                            ▲                                  set_roster, report, collect, expire
//!     put, remove,           │ one winner per key               │
//!     transact ▶ ┌───────────┴──── one lock ────────────────────▼───────┐
//!                │ clock, seq, context, sums, tombstones, promises      │──▶ digest, repair snapshots
//!                └──────────────┬─────────────────────┬─────────────────┘
//!                               ▼                     ▼
//!                     outbox (wakes the engine)    watchers
//! ```
//!
//! Input: local writes, with the time passed in by the caller, and rows from other replicas. Output: rows to send,
//! changes, digests and repair sessions. Writes, merges and reports share one lock. Reading a key never takes that
//! lock. Reading a whole table takes it for a moment, so that a snapshot never shows half of a transaction. The store
//! does not know where rows come from or go to, which members are alive, or what the bytes mean.
//!
//! Invariant: a dot in the context means that the store holds an entry of its key with at least its rank, or that this
//! entry was collected by stable time.

mod collection;
mod corrections;
mod disk;
mod pause_fence;
mod reads;
mod repair;
mod rows;
mod schemas;
mod shape_tables;
mod state;
mod writes;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock};

pub use collection::compaction::Compactor;
pub(crate) use collection::expiry::ExpiredRows;
pub use collection::grace::GRACE;
pub use corrections::MIN_SKIP_MS;
pub use disk::loaded_rows::LoadedRows;
pub use disk::restore::Restore;
pub use disk::stored_types::TypeChange;
pub(crate) use pause_fence::PauseFence;
pub(crate) use reads::scan::ScanPosition;
pub use repair::import::ImportCounts;
pub use repair::merge::MergeOutcome;
pub(crate) use repair::repair_snapshot::RowScan;
pub use repair::repair_snapshot::{RepairSnapshot, TombstoneGcGuard};
pub use rows::batch_lock::{ChangeBatchLock, thread_holds_store_lock};
pub use rows::changes::{ChangeSink, ChangeSinks, Origin, RowChange};
pub use rows::row::{MAX_KEY, MAX_VALUE, Row, TableName, TableNameError, encode_owner_row_key, split_owner_key};
pub use rows::row_iter::{ChunkedRows, CpuPrefetch, RowIter, prefetch_rows};
pub(crate) use rows::sweep::SweepSchedule;
pub use rows::table::{ConflictSink, RowConflict, RowsSnapshot, StoredTable};
pub(crate) use schemas::SCHEMAS_TABLE;
pub(crate) use state::buckets::Bucket;
pub use state::buckets::{BucketHashes, Digest};
pub(crate) use state::creations::{LoneCreation, TableCreationRecord};
pub use state::disk_log::{Checkpoint, DiskChange, DiskChanges, DiskWaker, DownDisks, RowTypes, TypesByTable};
pub(crate) use state::durable::DISK_LIST_TABLE;
pub(crate) use state::journal_edit::JournalEdit;
pub use state::outbox::OutboxBatch;
pub use state::retained_tombstones::RetainedTombstonesPart;
pub use state::row_groups::RowGroups;
pub use state::stability::StabilityReport;
pub(crate) use writes::journal::{Journal, JournalWrite};
pub use writes::transaction::StoreTransaction;
pub(crate) use writes::write::EngineWake;
pub use writes::write::RowUpdate;
pub use writes::write_error::StoreWriteError;

use crate::crdt::{CausalContext, Dot, Value};
pub use crate::crdt::{Record, RowKey};
use crate::id::ReplicaId;
use crate::time::Now;
use state::core::StoreState;

use crate::util::sync::IgnorePoison as _;

/// The configuration of a store.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// The replica that it belongs to.
    pub replica: ReplicaId,
    /// Seeds the hash maps, so that an attacker cannot choose keys that collide. Has no effect on results.
    pub hash_seed: u64,
    /// Limit for local writes that wait for the engine, in bytes. Too small: bursts overflow and are left to repair,
    /// which is slower. Too large: a stalled engine holds that much memory.
    pub outbox_bytes: usize,
    /// How many threads can read a large table without contention, 64 at most. Each stripe takes about 400 bytes per
    /// large table. Has no effect on results.
    pub stripes: usize,
    /// Whether local writes are sent to other replicas. If not, removals leave no tombstones.
    pub sends: bool,
}

impl StoreConfig {
    /// The defaults: an outbox of 16 MiB, one stripe, and local writes are sent.
    pub fn new(replica: ReplicaId, hash_seed: u64) -> Self {
        Self { replica, hash_seed, outbox_bytes: 16 << 20, sends: true, stripes: 1 }
    }
}

/// Counters of a store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StoreStats {
    /// Keys that have a value.
    pub live: u64,
    /// Removed keys whose tombstone is still held.
    pub tombstones: u64,
    /// Tables.
    pub tables: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
    /// Tombstones collected so far.
    pub collected: u64,
    /// Rows that came back in bucket repairs after they had been collected or lost here.
    pub resurrected: u64,
    /// Local writes dropped from the full outbox and left to repair.
    pub outbox_dropped: u64,
    /// Rows from other replicas that were refused.
    pub refused: u64,
    /// Rows from other replicas that were far ahead of estimated time.
    pub ahead: u64,
    /// Rows of departed authors that got a new dot here.
    pub adopted: u64,
    /// Deltas that were dropped because their author is unknown.
    pub forgotten: u64,
    /// Deltas that were left to repair because they would have created one more table, and there are many.
    pub tables_refused: u64,
    /// The same for one more row in a table of the system.
    pub system_rows_refused: u64,
    /// The same for one more gap in the causal context.
    pub gaps_refused: u64,
    /// The same for a rank that is centuries ahead.
    pub ranks_refused: u64,
    /// Authors that left the cluster and are still in the causal context.
    pub departed: u64,
    /// Open sessions that keep tombstones from being collected.
    pub holds: u64,
    /// Writes of other replicas to tables of the application that lost against a concurrent write of this one.
    pub conflicts: u64,
}

type EngineWaker = Arc<dyn Fn() + Send + Sync>;

/// Application tests do not need this type: it is the low-level store that holds one node's tables as raw bytes.
///
/// To test an application, use `TestCluster`, and read and write through [`Table`](crate::Table).
pub struct Store {
    config: StoreConfig,
    /// The present replica id. Changes under the lock of `core` only.
    replica: AtomicU64,
    open: AtomicBool,
    closed: AtomicBool,
    /// The most own writes that any member has acknowledged.
    acked_writes: AtomicU64,
    /// While set, only the system writes.
    holds_application: AtomicBool,
    has_known_disk: AtomicBool,
    pause_fence: Arc<PauseFence>,
    timeline: state::clock_jump_table::SharedTimeline,
    published_time: Arc<state::published_time::PublishedTime>,
    tables: RwLock<BTreeMap<TableName, Arc<StoredTable>>>,
    core: Mutex<StoreState>,
    lock_queue: state::write_lock::LockQueue,
    gc_guards: Arc<AtomicUsize>,
    schemas: schemas::DeclaredSchemas,
    stored_types: disk::stored_types::StoredTypes,
    /// When the next row expires, as a stamp; `u64::MAX` if none does.
    earliest_expiry: AtomicU64,
    /// The store for tables that are never sent; created on first use.
    local_store: OnceLock<Arc<Store>>,
    waker: Arc<Mutex<Option<EngineWaker>>>,
    compactors: Mutex<collection::compaction::CompactorsByTable>,
    /// Set if the node records, and in a replay.
    journal: OnceLock<Arc<writes::journal::JournalHandle>>,
}

impl Store {
    /// Returns the replica id of the node that owns this store.
    pub fn replica(&self) -> ReplicaId {
        ReplicaId(self.replica.load(Ordering::Acquire))
    }

    /// Returns the encoded value of an encoded key, or `None` if the table or the key does not exist.
    pub fn get(&self, table: &TableName, key: &[u8]) -> Option<Value> {
        self.tables.read().ignore_poison().get(table)?.get(key)
    }

    /// Returns the names of all tables, in ascending order.
    pub fn tables(&self) -> Vec<TableName> {
        self.tables.read().ignore_poison().keys().cloned().collect()
    }
}

// `testkit` exports the type. The remaining methods, here and in the other files, are for the library alone.
impl Store {
    /// Creates an empty store. It is not open for writes yet, and its roster contains only its own replica.
    pub fn new(config: StoreConfig) -> Self {
        let core = StoreState::new(&config);
        Self {
            replica: AtomicU64::new(config.replica.0),
            config,
            open: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            acked_writes: AtomicU64::new(0),
            holds_application: AtomicBool::new(false),
            has_known_disk: AtomicBool::new(false),
            pause_fence: Arc::default(),
            timeline: Arc::clone(&core.gaps.shared),
            published_time: Arc::clone(&core.published_time),
            tables: RwLock::default(),
            core: Mutex::new(core),
            lock_queue: state::write_lock::LockQueue::default(),
            gc_guards: Arc::default(),
            schemas: schemas::DeclaredSchemas::default(),
            stored_types: disk::stored_types::StoredTypes::default(),
            earliest_expiry: AtomicU64::new(u64::MAX),
            local_store: OnceLock::new(),
            waker: Arc::default(),
            compactors: Mutex::default(),
            journal: OnceLock::new(),
        }
    }

    /// The store for tables that stay on this replica. It is open from the beginning, and nothing in it is ever sent.
    /// It wakes the same engine, which expires its rows.
    #[doc(alias = "local_store")]
    pub fn unsent(&self) -> &Arc<Self> {
        self.local_store.get_or_init(|| {
            let config = StoreConfig { replica: self.replica(), outbox_bytes: 0, sends: false, ..self.config.clone() };
            let unsent = Self { waker: Arc::clone(&self.waker), ..Self::new(config) };
            unsent.open();
            Arc::new(unsent)
        })
    }

    /// Allows writes.
    pub fn open(&self) {
        self.open.store(true, Ordering::Release);
    }

    /// Sets whether the writes of the application are refused although the store is open.
    pub(crate) fn hold_application(&self, holds: bool) {
        self.holds_application.store(holds, Ordering::Release);
    }

    pub(crate) fn pause_fence(&self) -> &Arc<PauseFence> {
        &self.pause_fence
    }

    /// Whether the store was opened for the application too.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_open() && !self.holds_application.load(Ordering::Acquire)
    }

    /// Refuses writes permanently: a node that is about to leave could not pass them on. Waits for a write in progress.
    pub fn close(&self) {
        let _core = self.lock();
        self.closed.store(true, Ordering::Release);
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Whether the store was opened; stays true after [`close`](Self::close).
    pub fn is_open(&self) -> bool {
        self.open.load(Ordering::Acquire)
    }

    /// Sets the correction of the wall clock towards the median of the members, in milliseconds.
    pub fn set_clock_offset_ms(&self, now: Now, offset_ms: i64) {
        self.lock().set_clock_offset_ms(now, offset_ms);
    }

    /// The stamp time of the cluster: the wall clock of this host plus the correction.
    #[doc(alias = "cluster_time")]
    pub fn estimated(&self, now: Now) -> crate::time::Stamp {
        self.lock().clock.estimated_cluster_time(now)
    }

    /// Sets the function to call when the outbox goes from empty to non-empty, and now and then while more rows are
    /// added. Replaces the previous one.
    pub fn on_outbox(&self, waker: Box<dyn Fn() + Send + Sync>) {
        *self.waker.lock().ignore_poison() = Some(waker.into());
    }

    /// Takes the oldest waiting local writes. The remaining ones do not wake the engine again, so call this until it
    /// returns fewer than `max_rows`. It returns more to complete a group of rows.
    pub fn take_outbox(&self, max_rows: usize) -> OutboxBatch {
        self.lock().outbox.take(max_rows)
    }

    /// A table; created empty if it does not exist.
    pub fn table(&self, name: &TableName) -> Arc<StoredTable> {
        if let Some(table) = self.tables.read().ignore_poison().get(name) {
            return Arc::clone(table);
        }
        let mut tables = self.tables.write().ignore_poison();
        let new = || StoredTable::new(name.clone(), self.config.hash_seed, self.config.stripes);
        Arc::clone(tables.entry(name.clone()).or_insert_with(new))
    }

    /// Sets whether there are no other members to send to. If so, written rows do not wait for the
    /// engine: a new member pulls them.
    pub fn set_alone(&self, alone: bool) {
        self.lock().is_alone = alone;
    }

    /// The live rows of an owner table that have this name, as (owner, value). Rows with other names cost nothing.
    pub(crate) fn owner_rows_named(&self, table: &TableName, name: &[u8]) -> Vec<(ReplicaId, Value)> {
        let mut owners = self.lock().roster.clone();
        owners.insert(self.replica());
        let table = self.table(table);
        let row_of = |owner| Some((owner, table.get(&encode_owner_row_key(owner, name))?));
        owners.into_iter().filter_map(row_of).collect()
    }

    /// The live rows of an owner table as (owner, name, value), in order.
    pub fn owner_rows(&self, table: &TableName) -> Vec<(ReplicaId, Vec<u8>, Value)> {
        let table = self.table(table);
        if table.is_empty() {
            return Vec::new();
        }
        let rows = table.snapshot().iter().filter_map(|(key, value)| {
            let (owner, name) = split_owner_key(&key)?;
            Some((owner, name.to_vec(), value))
        });
        rows.collect()
    }

    /// The rank of the entry that is held for a key.
    #[cfg(feature = "internals")]
    pub(crate) fn rank_of(&self, table: &TableName, key: &[u8]) -> Option<crate::crdt::Rank> {
        state::core::HashedTableKey::new(&self.table(table), key).meta().map(|meta| meta.rank())
    }

    /// The causal context: which writes are known.
    pub fn context(&self) -> CausalContext {
        self.lock().context.clone()
    }

    /// Whether a write is known.
    pub fn knows(&self, dot: Dot) -> bool {
        self.lock().context.contains(dot)
    }

    /// Whether all writes of a replica in these inclusive ranges are known.
    pub(crate) fn knows_ranges(&self, replica: ReplicaId, ranges: &[(u64, u64)]) -> bool {
        let core = self.lock();
        ranges.iter().all(|(first, last)| core.context.contains_range(replica, *first, *last))
    }

    /// The sequence number up to which every write of a replica is known.
    pub fn contiguous_seq(&self, replica: ReplicaId) -> u64 {
        self.lock().context.contiguous_seq(replica)
    }

    /// The replicas with a gap: a known write after an unknown one.
    pub fn gaps(&self) -> Vec<ReplicaId> {
        self.lock().context.replicas_with_gaps().collect()
    }

    /// A hash of the known writes of all authors but the `present` members. Equal on replicas that know the same ones.
    pub(crate) fn hash_of_absent_writes(&self, present: &std::collections::BTreeSet<ReplicaId>) -> u64 {
        let core = self.lock();
        let absent = core.roster.iter().filter(|member| !present.contains(member));
        absent.fold(core.departed_hash, |hash, member| hash.wrapping_add(core.context.replica_hash(*member)))
    }

    /// For how long the cluster has existed. Call this before the rows of a disk are merged.
    pub(crate) fn age_of_cluster(&self, now: Now) -> std::time::Duration {
        let time = self.estimated(now);
        let founded = self.oldest_system_stamp().unwrap_or(time);
        std::time::Duration::from_millis(time.as_millis().saturating_sub(founded.as_millis()))
    }

    /// The sums of all buckets.
    pub fn bucket_hashes(&self) -> BucketHashes {
        self.lock().sums.buckets.clone()
    }

    /// The digest that replicas exchange to compare their state.
    pub fn digest(&self) -> Digest {
        self.lock().digest()
    }

    /// How many writes are known, without those after a gap. A replica with a lower number lacks some. See
    /// [`CausalContext::contiguous_dot_count`] for how to compare.
    pub fn known(&self) -> u64 {
        self.lock().context.contiguous_dot_count()
    }

    /// A sum over the live rows of each table that has any, in order of names, to find the table that differs.
    pub fn table_digests(&self) -> Vec<(TableName, u64)> {
        // The lock makes all sums belong to one instant.
        let _core = self.lock();
        let tables = self.all_tables().into_iter().map(|table| (table.name().clone(), table.row_hash_sum()));
        tables.filter(|(_, sum)| *sum != 0).collect()
    }

    /// Counters of this store.
    pub fn stats(&self) -> StoreStats {
        let tables = self.tables().len() as u64;
        let core = self.lock();
        let holds = self.gc_guards.load(Ordering::Acquire) as u64;
        let departed = core.departed_authors().count() as u64;
        StoreStats { tables, holds, departed, outbox_dropped: core.outbox.dropped, ..core.stats }
    }

    /// Whether there is any row of an application, or any tombstone, including those of system tables.
    pub fn holds_anything(&self) -> bool {
        self.holds_rows() || self.stats().tombstones > 0
    }

    /// Whether there is any row of an application.
    pub fn holds_rows(&self) -> bool {
        self.all_tables().iter().any(|table| table.name().has_application_rows() && !table.is_empty())
    }

    /// The number of own writes up to the last one that changed a row of an application.
    pub(crate) fn last_application_write(&self) -> u64 {
        let core = self.lock();
        core.last_application_seq.min(core.context.contiguous_seq(core.replica))
    }

    pub(crate) fn set_acked_writes(&self, count: u64) {
        self.acked_writes.store(count, Ordering::Relaxed);
    }

    /// How many own writes no member has acknowledged, up to the last one of the application. It needs no engine.
    pub(crate) fn unacked_writes(&self) -> u64 {
        self.last_application_write().saturating_sub(self.acked_writes.load(Ordering::Relaxed))
    }

    /// The known writes of the authors that have rows or tombstones here; none without a table of an application.
    pub(crate) fn context_of_row_authors(&self) -> CausalContext {
        let mut context = CausalContext::new();
        if self.all_tables().iter().any(|table| !table.name().is_reserved()) {
            let core = self.lock();
            core.entries_per_author.keys().for_each(|author| _ = context.join(&core.context.of_replica(*author)));
        }
        context
    }

    /// All tables, in order.
    pub fn all_tables(&self) -> Vec<Arc<StoredTable>> {
        self.tables.read().ignore_poison().values().cloned().collect()
    }

    pub(crate) fn wake_engine(&self) {
        let waker = self.waker.lock().ignore_poison().clone();
        if let Some(waker) = waker {
            waker();
        }
    }
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("replica", &self.replica()).field("stats", &self.stats()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
