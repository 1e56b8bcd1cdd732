//! Reads a table in small steps. Unlike a snapshot, this never makes a writer copy a shard.

use crate::crdt::Record;
use crate::store::rows::shard::SHARD_COUNT;
use crate::store::rows::table::StoredTable;

/// How many slots one step reads. A writer waits for no more than that.
const SLOTS_PER_SCAN_STEP: usize = 1_024;

/// Where a scan continues. The default is the beginning.
#[derive(Clone, Copy, Default)]
pub(crate) struct ScanPosition {
    pub(crate) shard: usize,
    /// The size of the shard for which `slot` is valid.
    pub(crate) slot_count: usize,
    pub(crate) slot: usize,
}

impl StoredTable {
    /// Some live rows from this position on, each with its own position, and where the scan continues.
    ///
    /// Rows move when their shard is resized. The scan then begins that shard anew, so it may repeat rows.
    pub(crate) fn scan(&self, from: ScanPosition) -> (Vec<(ScanPosition, Record)>, Option<ScanPosition>) {
        if from.shard >= SHARD_COUNT {
            return (Vec::new(), None);
        }
        self.read_shard(from.shard, |shard| {
            let slot_count = shard.slot_count();
            let first = if slot_count == from.slot_count { from.slot } else { 0 };
            let end = slot_count.min(first.saturating_add(SLOTS_PER_SCAN_STEP));
            let at = |slot| ScanPosition { shard: from.shard, slot_count, slot };
            let live = |slot| Some((at(slot), shard.record_at_slot(slot).filter(|it| !it.is_tombstone())?.clone()));
            let next = if end < slot_count { at(end) } else { ScanPosition { shard: from.shard + 1, ..at(0) } };
            ((first..end).filter_map(live).collect(), Some(next))
        })
    }
}
