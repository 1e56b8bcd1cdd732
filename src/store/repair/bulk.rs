//! Prepares a table for many rows at once. Nothing here changes a result. Call all of it under the store's write lock.

use crate::store::rows::row::Row;
use crate::store::rows::row_iter::{ROW_PREFETCH_BATCH, prefetch_rows};
use crate::store::rows::shard::{SHARD_COUNT, Shard, shard_of};
use crate::store::rows::table::StoredTable;

impl StoredTable {
    /// Loads the records that these rows compete with into the CPU cache. A merge would wait for each in turn.
    pub(in crate::store) fn prefetch_held_records(&self, rows: &[Row]) {
        let shards = self.snapshot_shards();
        for rows in rows.chunks(ROW_PREFETCH_BATCH) {
            let mut held = [None; ROW_PREFETCH_BATCH];
            for (held, row) in held.iter_mut().zip(rows) {
                *held = shards[shard_of(self.key_hash(&row.key))].probable_record(&row.key);
            }
            prefetch_rows(held.into_iter().flatten());
        }
    }

    /// Makes room in the shard that a session is filling with these rows. A session brings one shard after the other,
    /// and all have about the same size.
    pub(in crate::store) fn reserve_like_previous_shard(&self, rows: &[Row]) {
        let Some(shard) = rows.last().map(|row| shard_of(self.key_hash(&row.key))) else { return };
        if let Some(previous) = shard.checked_sub(1) {
            self.reserve_in_shard(shard, self.read_shard(previous, Shard::len));
        }
    }

    /// Makes room for about this many rows in all.
    pub(in crate::store) fn reserve(&self, rows: usize) {
        (0..SHARD_COUNT).for_each(|shard| self.reserve_in_shard(shard, rows / SHARD_COUNT));
    }

    fn reserve_in_shard(&self, shard: usize, expected: usize) {
        // Less than expected by more than chance explains, so that no shard ends larger than it needs to be.
        let rows = expected.saturating_sub(4 * expected.isqrt());
        if self.read_shard(shard, Shard::capacity) < rows {
            self.modify_shard(shard, |shard| shard.grow_to(rows));
        }
    }
}
