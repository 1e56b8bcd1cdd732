//! One table as readers see it: shards that can be read while others are written, and snapshots.
//!
//! ```text
//!    get ──read lock of one shard──▶ Arc<Shard> ──▶ record         never waits for the store's write lock
//!    snapshot ──read locks of all shards at once──▶ 16 × Arc<Shard>      one instant for the whole table
//!    write (holds the write lock) ──write lock of one shard──▶ change      copies the shard if a snapshot holds it
//! ```

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};

use super::batch_lock::ChangeBatchLock;
use super::changes::{ChangeSink, ChangeSinks, RowChange, SinkList};
use super::hash;
use super::read_cache::StripedShardCache;
use super::row::{DEPARTED_AUTHORS_TABLE, TableName};
use super::row_iter::{ChunkedRows, RowIter};
use super::shard::{SHARD_COUNT, Shard, shard_of};
use crate::crdt::{Entry, EntryMeta, Record, RowKey, Value};
use crate::id::ReplicaId;
use crate::time::{Stamp, Timeline};
use crate::util::sync::IgnorePoison as _;

/// A conflict: two writes to one key, where neither author had seen the other's write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RowConflict {
    /// The key.
    pub key: RowKey,
    /// The value that this replica had written, which stays; `None` for a removal.
    pub winner: Option<Value>,
    /// The value that was lost; `None` for a removal.
    pub loser: Option<Value>,
    /// The author of the lost write.
    pub loser_by: ReplicaId,
}

/// Receives each write of another replica that lost against a concurrent write of this replica.
pub trait ConflictSink: Send + Sync {
    /// Called under the store's write lock: must not block, and must not use the store. Returns
    /// false to receive no more conflicts.
    fn on_conflict(&self, conflict: &RowConflict) -> bool;

    /// Whether it still wants conflicts.
    fn is_alive(&self) -> bool {
        true
    }
}

/// One table of one replica.
pub struct StoredTable {
    weak_self: Weak<Self>,
    name: TableName,
    hash: u64,
    is_owner: bool,
    is_departed_table: bool,
    shards: StripedShardCache,
    live: AtomicUsize,
    /// Bytes of the live keys and their values.
    bytes: AtomicU64,
    /// The wrapping sum of the hashes of the live rows.
    sum: AtomicU64,
    sinks: ChangeSinks,
    batch_lock: ChangeBatchLock,
    conflict_sinks: Mutex<SinkList<dyn ConflictSink>>,
    /// Limit for `bytes` when this replica writes.
    quota: AtomicU64,
    pub(in crate::store) tombstones: AtomicU64,
    pub(in crate::store) has_had_expiring_rows: AtomicBool,
}

impl StoredTable {
    pub(in crate::store) fn new(name: TableName, hash_seed: u64, stripes: usize) -> Arc<Self> {
        Arc::new_cyclic(|own| Self {
            weak_self: own.clone(),
            hash: hash::table_hash(&name),
            is_owner: name.is_owner(),
            is_departed_table: name.as_str() == DEPARTED_AUTHORS_TABLE,
            name,
            shards: StripedShardCache::new(hash_seed, stripes),
            live: AtomicUsize::new(0),
            bytes: AtomicU64::new(0),
            sum: AtomicU64::new(0),
            sinks: ChangeSinks::default(),
            batch_lock: ChangeBatchLock::default(),
            conflict_sinks: Mutex::default(),
            tombstones: AtomicU64::new(0),
            has_had_expiring_rows: AtomicBool::new(false),
            quota: AtomicU64::new(u64::MAX),
        })
    }

    /// Its name.
    pub fn name(&self) -> &TableName {
        &self.name
    }

    /// The value of a key. Returns a handle; no data is copied.
    pub fn get(&self, key: &[u8]) -> Option<Value> {
        self.with_record(self.key_hash(key), key, Record::value_handle).flatten()
    }

    /// Applies `read` to the value of a key. Cheaper than [`get`](Self::get) for short values, above all if many
    /// threads read the same keys: no reference count changes.
    pub fn read<R>(&self, key: &[u8], read: impl FnOnce(&[u8]) -> R) -> Option<R> {
        const STACK_BUFFER_BYTES: usize = 128;
        let mut short = [0; STACK_BUFFER_BYTES];
        // Only copies under the lock: `read` may take long, or use the table.
        let found = self.with_record(self.key_hash(key), key, |record| {
            let value = record.value()?;
            let Some(copy) = short.get_mut(..value.len()) else { return Some(Err(record.value_handle()?)) };
            copy.copy_from_slice(value);
            Some(Ok(value.len()))
        });
        match found?? {
            Ok(bytes) => Some(read(&short[..bytes])),
            Err(value) => Some(read(&value)),
        }
    }

    /// Whether a key has a value.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.with_record(self.key_hash(key), key, |record| !record.is_tombstone()).unwrap_or(false)
    }

    /// When the value of a key expires; `None` if there is no value, or if it does not expire.
    pub fn expiry_of(&self, key: &[u8], timeline: &Timeline) -> Option<Stamp> {
        self.meta(self.key_hash(key), key).filter(|meta| !meta.is_tombstone)?.expiry(timeline)
    }

    /// If not, its readers need no clock.
    #[inline]
    pub(crate) fn may_have_expiring_rows(&self) -> bool {
        self.has_had_expiring_rows.load(Ordering::Relaxed)
    }

    /// How many keys have a value.
    pub fn len(&self) -> usize {
        self.live.load(Ordering::Relaxed)
    }

    /// How many bytes the live keys and their values take.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The number of removed keys whose tombstone is still held.
    pub fn tombstones(&self) -> u64 {
        self.tombstones.load(Ordering::Relaxed)
    }

    /// Whether no key has a value.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// A snapshot of the table at one instant. Its length is exact only under the store's write lock. Cheap to take;
    /// while it exists, each shard that is written is copied once.
    pub fn snapshot(&self) -> RowsSnapshot {
        RowsSnapshot { hash: self.hash, live: self.len(), shards: self.snapshot_shards() }
    }

    /// Sends each change to `sink` from now on.
    pub fn watch(&self, sink: Arc<dyn ChangeSink>) {
        self.sinks.add(sink);
    }

    /// Call this when a sink wants no more changes; see [`ChangeSinks::drop_dead_sinks`].
    pub fn drop_dead_sinks(&self) {
        self.sinks.drop_dead_sinks();
    }

    /// How many sinks want changes or conflicts.
    pub fn watcher_count(&self) -> usize {
        let conflicts = self.conflict_sinks.lock().ignore_poison();
        self.sinks.len() + conflicts.sinks.iter().filter(|sink| sink.is_alive()).count()
    }

    /// Drops all change sinks.
    pub(in crate::store) fn clear_sinks(&self) {
        self.sinks.clear();
    }

    /// Whether the table has neither rows nor tombstones nor watchers.
    pub(in crate::store) fn is_empty_and_unwatched(&self) -> bool {
        self.is_empty() && self.watcher_count() == 0 && self.snapshot_shards().iter().all(|shard| shard.is_empty())
    }

    /// Keeps readers of a view of this table from seeing half of a batch.
    pub fn batch_lock(&self) -> ChangeBatchLock {
        self.batch_lock.clone()
    }

    /// Sends each conflict to `sink` from now on.
    pub fn watch_conflicts(&self, sink: Arc<dyn ConflictSink>) {
        let mut list = self.conflict_sinks.lock().ignore_poison();
        list.count_change(|sink| sink.is_alive());
        list.sinks.push(sink);
    }

    /// As [`drop_dead_sinks`](Self::drop_dead_sinks), for a sink that wants no more conflicts.
    pub(crate) fn drop_dead_conflict_sinks(&self) {
        if let Ok(mut list) = self.conflict_sinks.try_lock() {
            list.count_change(|sink| sink.is_alive());
        }
    }

    /// Whether the table holds a sink of conflicts.
    pub(crate) fn has_conflict_sinks(&self) -> bool {
        !self.conflict_sinks.lock().ignore_poison().sinks.is_empty()
    }

    pub(in crate::store) fn notify_conflict(&self, conflict: &RowConflict) {
        let mut list = self.conflict_sinks.lock().ignore_poison();
        list.sinks.retain(|sink| sink.on_conflict(conflict));
    }

    /// Sets the quota: how many bytes keys and values may take when this replica writes. `None` means no limit.
    pub fn set_quota(&self, bytes: Option<u64>) {
        self.quota.store(bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub(crate) fn is_within_quota(&self) -> bool {
        self.bytes() <= self.quota()
    }

    pub(in crate::store) fn quota(&self) -> u64 {
        self.quota.load(Ordering::Relaxed)
    }

    #[inline]
    pub(in crate::store) fn key_hash(&self, key: &[u8]) -> u64 {
        hash::key_hash(self.hash, key)
    }

    /// Whether each key belongs to one replica.
    pub(in crate::store) fn is_owner_table(&self) -> bool {
        self.is_owner
    }

    /// Whether this is [`DEPARTED_AUTHORS_TABLE`].
    pub(in crate::store) fn is_departed_authors_table(&self) -> bool {
        self.is_departed_table
    }

    /// The wrapping sum of the hashes of the live rows.
    pub(in crate::store) fn row_hash_sum(&self) -> u64 {
        self.sum.load(Ordering::Relaxed)
    }

    /// A sum over the live rows: equal on replicas that hold the same rows.
    pub fn digest(&self) -> u64 {
        self.row_hash_sum()
    }

    /// How many bytes the live row of a key takes; 0 if there is none.
    pub(in crate::store) fn live_row_bytes_of_key(&self, place: u64, key: &[u8]) -> u64 {
        let bytes = |record: &Record| if record.is_tombstone() { 0 } else { record.key_value_len() as u64 };
        self.with_record(place, key, bytes).unwrap_or(0)
    }

    pub(in crate::store) fn entry(&self, place: u64, key: &[u8]) -> Option<Entry> {
        self.with_record(place, key, Record::entry)
    }

    pub(in crate::store) fn meta(&self, place: u64, key: &[u8]) -> Option<EntryMeta> {
        self.with_record(place, key, Record::meta)
    }

    /// The live row of a key.
    pub(crate) fn record(&self, key: &[u8]) -> Option<Record> {
        self.with_record(self.key_hash(key), key, Record::clone).filter(|record| !record.is_tombstone())
    }

    /// Runs `look` on a shard. Writers wait for it.
    pub(in crate::store) fn read_shard<R>(&self, shard: usize, look: impl FnOnce(&Shard) -> R) -> R {
        self.shards.read_shard(shard, look)
    }

    /// When the value or the tombstone of a key was written.
    pub(crate) fn stamp_of(&self, key: &[u8]) -> Option<Stamp> {
        self.with_record(self.key_hash(key), key, |record| record.meta().stamp)
    }

    fn with_record<R>(&self, place: u64, key: &[u8], found: impl FnOnce(&Record) -> R) -> Option<R> {
        self.shards.read_shard(shard_of(place), |shard| shard.get(key).map(found))
    }

    /// All shards at one instant.
    pub(in crate::store) fn snapshot_shards(&self) -> [Arc<Shard>; SHARD_COUNT] {
        self.shards.snapshot_shards()
    }

    /// Runs `change` on a shard. Readers wait for it. Call this only under the store's write lock.
    #[inline]
    pub(in crate::store) fn modify_shard<R>(&self, shard: usize, change: impl FnOnce(&mut Shard) -> R) -> R {
        self.shards.modify_shard(shard, change)
    }

    /// Updates the counters when a row is replaced, given the bytes of the live row before and after, if there is one.
    /// Call this only under the store's write lock.
    #[inline]
    pub(in crate::store) fn update_size_counters(&self, before: Option<u64>, after: Option<u64>) {
        // The lock excludes other writers, so load and store may be separate. But a replaced row must stay counted.
        self.bytes.store(self.bytes() + after.unwrap_or_default() - before.unwrap_or_default(), Ordering::Relaxed);
        if before.is_some() != after.is_some() {
            let live = self.len();
            self.live.store(if after.is_some() { live + 1 } else { live - 1 }, Ordering::Relaxed);
        }
    }

    /// Adds a difference to the sum of the live rows. Call this only under the store's write lock.
    pub(in crate::store) fn add_hash_delta(&self, delta: u64) {
        self.sum.store(self.row_hash_sum().wrapping_add(delta), Ordering::Relaxed);
    }

    /// A handle to this table, if any sink wants its changes.
    #[inline]
    pub(in crate::store) fn arc_if_watched(&self) -> Option<Arc<Self>> {
        if self.sinks.is_empty() { None } else { self.weak_self.upgrade() }
    }

    /// Sends the changes of one batch to the sinks. Call this only under the store's write lock.
    pub(in crate::store) fn notify_sinks(&self, changes: &[RowChange]) {
        if changes.len() > 1 {
            self.batch_lock.apply_batch(|| self.sinks.notify(changes));
        } else {
            self.sinks.notify(changes);
        }
    }
}

impl std::fmt::Debug for StoredTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StoredTable").field("name", &self.name).field("len", &self.len()).finish_non_exhaustive()
    }
}

/// A table as it was at one instant.
#[derive(Clone, Debug)]
pub struct RowsSnapshot {
    hash: u64,
    live: usize,
    shards: [Arc<Shard>; SHARD_COUNT],
}

impl RowsSnapshot {
    /// How many keys had a value.
    pub fn len(&self) -> usize {
        self.live
    }

    /// The same snapshot with its length counted again, for a snapshot that was not taken under the store's write lock.
    pub(in crate::store) fn with_exact_len(mut self) -> Self {
        self.live = self.shards.iter().flat_map(|shard| shard.iter()).filter(|record| !record.is_tombstone()).count();
        self
    }

    /// Whether no key had a value.
    #[cfg(any(test, feature = "internals"))]
    pub fn is_empty(&self) -> bool {
        self.live == 0
    }

    /// The value that a key had.
    pub fn get(&self, key: &[u8]) -> Option<Value> {
        self.record(key)?.value_handle()
    }

    /// The row or the tombstone that a key had.
    pub(crate) fn record(&self, key: &[u8]) -> Option<&Record> {
        self.shards[shard_of(hash::key_hash(self.hash, key))].get(key)
    }

    /// Iterates over the records, including tombstones, mapped by `take`, in no particular order.
    pub fn into_filter_map<R, F: Fn(&Record) -> Option<R>>(self, take: F) -> RowIter<Self, F> {
        RowIter::all(self, take)
    }

    /// The keys that had a value, in order, with their values. Collects all rows before it returns the first.
    pub fn iter(&self) -> impl Iterator<Item = (RowKey, Value)> + use<> {
        let live = self.shards.iter().flat_map(|shard| shard.iter()).filter(|record| !record.is_tombstone());
        let mut rows: Vec<Record> = live.cloned().collect();
        rows.sort_unstable_by(|a, b| a.key().cmp(b.key()));
        rows.into_iter().filter_map(|record| Some((record.key_handle(), record.value_handle()?)))
    }
}

impl ChunkedRows for RowsSnapshot {
    type Row = Record;

    fn chunk_count(&self) -> usize {
        SHARD_COUNT
    }

    fn slot_count(&self, part: usize) -> usize {
        self.shards[part].slot_count()
    }

    fn row_at(&self, part: usize, place: usize) -> Option<&Record> {
        self.shards[part].record_at_slot(place)
    }
}
