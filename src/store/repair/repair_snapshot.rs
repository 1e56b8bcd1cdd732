//! The sending side of a repair session: a snapshot, row by row.
//!
//! ```text
//!   snapshot_for_repair ──(write lock)──▶ context + all shards frozen at one instant
//!   next_rows ──▶ table by table, shard by shard, dot by dot: the rows that the receiver lacks
//!   None ──▶ only now, the receiver may join the context
//! ```
//!
//! The order is deterministic: it depends only on table names and dots. Rows are sorted by dot so that the receiver's
//! context grows in few places at a time. A shard is released as soon as its rows are listed, because a write must copy
//! a shard that is still held.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::crdt::{CausalContext, Dot, Record};
use crate::store::Store;
use crate::store::rows::hash;
use crate::store::rows::row::{Row, TableName};
use crate::store::rows::row_iter::{ROW_PREFETCH_BATCH, prefetch_rows};
use crate::store::rows::shard::Shard;
use crate::store::state::buckets::{Bucket, BucketHashes, ROW_DIGEST_BUCKETS};
use crate::store::state::clock_jump_table::TIME_GAPS;

/// About what a row takes on the wire beside its key and its value.
const ROW_OVERHEAD_BYTES: u64 = 16;

/// A step of a [`RowScan`] ends with the shard in which it passes this many rows.
const ROWS_PER_SCAN_STEP: usize = 4_096;

/// Prevents the collection of tombstones while it exists.
#[derive(Debug)]
#[must_use = "tombstones are retained only while this guard is alive"]
pub struct TombstoneGcGuard(Arc<AtomicUsize>);

impl TombstoneGcGuard {
    fn new(count: &Arc<AtomicUsize>) -> Self {
        count.fetch_add(1, Ordering::Acquire);
        Self(Arc::clone(count))
    }
}

impl Drop for TombstoneGcGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Release);
    }
}

/// Selects the rows that the receiver lacks.
#[derive(Debug)]
enum MissingRowFilter {
    /// Rows whose dots it does not know.
    Dots(CausalContext),
    /// All rows in these buckets, which are sorted.
    Buckets(Vec<Bucket>),
}

impl MissingRowFilter {
    fn includes(&self, table: &TableName, table_hash: u64, dot: Dot, record: &Record) -> bool {
        match self {
            Self::Dots(have) => !have.contains(dot),
            Self::Buckets(buckets) => {
                let bucket = Bucket::of_key_hash(table.is_owner(), hash::key_hash(table_hash, record.key()));
                buckets.binary_search(&bucket).is_ok()
            }
        }
    }

    fn may_include_shard(&self, table: &TableName, shard: usize) -> bool {
        let Self::Buckets(buckets) = self else { return true };
        let range = Bucket::of_shard(table.is_owner(), shard);
        buckets.get(buckets.partition_point(|bucket| bucket < range.start())).is_some_and(|next| range.contains(next))
    }
}

/// A snapshot that is being sent to another replica. No tombstone is collected while it exists.
#[derive(Debug)]
pub struct RepairSnapshot {
    context: CausalContext,
    filter: MissingRowFilter,
    shards: VecDeque<(TableName, Arc<Shard>)>,
    /// The remaining rows of the current shard, last first, and their table.
    rows: Vec<(Dot, Record)>,
    table: Option<TableName>,
    _gc_guard: TombstoneGcGuard,
}

/// Visits rows of the application in short steps, in the order of a session.
#[derive(Debug)]
pub(crate) struct RowScan(RepairSnapshot);

impl RowScan {
    /// Breaks after the last row.
    pub(crate) fn step(&mut self, mut visit: impl FnMut(&Row)) -> ControlFlow<()> {
        let mut passed = 0;
        while passed < ROWS_PER_SCAN_STEP {
            let Some((table, shard)) = self.0.shards.pop_front() else { return ControlFlow::Break(()) };
            passed += shard.len();
            self.0.load_shard(table.clone(), &shard);
            self.0.rows.drain(..).rev().for_each(|(_, record)| visit(&Row::from_record(table.clone(), &record)));
        }
        ControlFlow::Continue(())
    }
}

impl Store {
    /// The rows of the application whose dots `have` lacks.
    pub(crate) fn scan_rows_unknown_to(&self, have: CausalContext) -> RowScan {
        let mut snapshot = self.freeze_shards(|_| MissingRowFilter::Dots(have));
        snapshot.shards.retain(|(table, _)| table.has_application_rows());
        RowScan(snapshot)
    }

    /// Starts a session with a replica that knows `have`. It sends every row whose dot that replica
    /// lacks, then this replica's context.
    pub fn snapshot_for_repair(self: &Arc<Self>, have: &CausalContext) -> RepairSnapshot {
        self.take_repair_snapshot(|_| MissingRowFilter::Dots(have.clone()))
    }

    /// Starts a bucket repair with a replica that has the sums `have`. It sends every row, including
    /// tombstones, of the buckets that differ.
    pub fn snapshot_for_bucket_repair(self: &Arc<Self>, have: &BucketHashes) -> RepairSnapshot {
        self.take_repair_snapshot(|ours| {
            MissingRowFilter::Buckets(ours.differences(have).map(|(bucket, _)| bucket).collect())
        })
    }

    /// Starts an audit. It sends every row of the first of these buckets, and of as many more as fit about `max_bytes`.
    pub(crate) fn snapshot_for_audit(&self, mut buckets: Vec<Bucket>, max_bytes: u64) -> RepairSnapshot {
        let stats = self.lock().stats;
        let total_bytes = stats.bytes + (stats.live + stats.tombstones) * ROW_OVERHEAD_BYTES;
        let count = (max_bytes * ROW_DIGEST_BUCKETS as u64).div_ceil(total_bytes.max(1));
        buckets.truncate(usize::try_from(count).unwrap_or(usize::MAX));
        buckets.sort_unstable();
        self.take_repair_snapshot(|_| MissingRowFilter::Buckets(buckets))
    }

    /// Keeps tombstones while this replica pulls a bucket repair. The sender's snapshot may still contain rows that are
    /// removed here meanwhile, and a bucket repair takes rows even if their dots are known.
    pub fn hold_tombstones(&self) -> TombstoneGcGuard {
        let _core = self.lock();
        TombstoneGcGuard::new(&self.gc_guards)
    }

    fn take_repair_snapshot(&self, lacking: impl FnOnce(&BucketHashes) -> MissingRowFilter) -> RepairSnapshot {
        let mut serving = self.freeze_shards(lacking);
        serving.load_next_shard();
        serving
    }

    fn freeze_shards(&self, lacking: impl FnOnce(&BucketHashes) -> MissingRowFilter) -> RepairSnapshot {
        let core = self.lock();
        // Counted under the lock, under which `collect` checks it.
        let hold = TombstoneGcGuard::new(&self.gc_guards);
        let tables = self.tables_in_order_of_repair();
        let filter = lacking(&core.sums.buckets);
        let mut shards = VecDeque::new();
        for table in tables {
            for (number, shard) in table.snapshot_shards().into_iter().enumerate() {
                if !shard.is_empty() && filter.may_include_shard(table.name(), number) {
                    shards.push_back((table.name().clone(), shard));
                }
            }
        }
        RepairSnapshot { context: core.context.clone(), filter, shards, rows: Vec::new(), table: None, _gc_guard: hold }
    }

    /// The tables that say how other rows are read come first.
    fn tables_in_order_of_repair(&self) -> Vec<Arc<crate::store::StoredTable>> {
        let mut tables = self.all_tables();
        tables.sort_by_key(|table| !table.name().is_shape_table());
        if let Some(gaps) = tables.iter().position(|table| table.name().as_str() == TIME_GAPS) {
            tables[..=gaps].rotate_right(1);
        }
        tables
    }
}

impl RepairSnapshot {
    /// The next rows: at least one, and as many more as fit into `max_bytes`. `None` after the last.
    pub fn next_rows(&mut self, max_bytes: usize) -> Option<Vec<Row>> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        while let (Some(table), Some((_, record))) = (&self.table, self.rows.last()) {
            if rows.len().is_multiple_of(ROW_PREFETCH_BATCH) {
                prefetch_rows(self.rows.iter().rev().take(ROW_PREFETCH_BATCH));
            }
            let row = Row::from_record(table.clone(), record);
            bytes += row.max_encoded_bytes();
            if bytes > max_bytes && !rows.is_empty() {
                break;
            }
            rows.push(row);
            self.rows.pop();
            if self.rows.is_empty() {
                self.load_next_shard();
            }
        }
        if rows.is_empty() { None } else { Some(rows) }
    }

    /// The context of this replica when the session began. The receiver may join it only after the last row.
    pub fn context(&self) -> &CausalContext {
        &self.context
    }

    /// An upper bound for the number of remaining rows; 0 exactly when none remain.
    #[cfg(test)]
    pub fn max_remaining_rows(&self) -> usize {
        self.rows.len() + self.shards.iter().map(|(_, shard)| shard.len()).sum::<usize>()
    }

    /// Moves on to the next shard that has rows to send.
    fn load_next_shard(&mut self) {
        while self.rows.is_empty() {
            let Some((table, shard)) = self.shards.pop_front() else { return };
            self.load_shard(table, &shard);
        }
    }

    fn load_shard(&mut self, table: TableName, shard: &Shard) {
        let table_hash = hash::table_hash(&table);
        // A loop that only reads the dots waits for many records at once.
        let mut rows = Vec::with_capacity(shard.len());
        shard.iter().for_each(|record| rows.push((record.dot(), record)));
        rows.retain(|(dot, record)| self.filter.includes(&table, table_hash, *dot, record));
        self.rows.extend(rows.into_iter().map(|(dot, record)| (dot, record.clone())));
        self.rows.sort_unstable_by(|(a, one), (b, other)| b.cmp(a).then_with(|| other.key().cmp(one.key())));
        self.table = Some(table);
    }
}
