//! [`RowTotals`]: the checksum and the size of the rows in a data file.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// What a page of redb needs for a row besides key and value.
const ROW_OVERHEAD_BYTES: usize = 8;

/// What the rows of one scope add up to.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RowTotals {
    pub(super) hash_sum: u64,
    /// The room that they take within pages.
    pub(super) bytes: u64,
}

impl RowTotals {
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        self.hash_sum = self.hash_sum.wrapping_add(row_hash(key, value));
        self.bytes += (key.len() + value.len() + ROW_OVERHEAD_BYTES) as u64;
    }

    pub(super) fn remove(&mut self, key: &[u8], value: &[u8]) {
        self.hash_sum = self.hash_sum.wrapping_sub(row_hash(key, value));
        self.bytes = self.bytes.saturating_sub((key.len() + value.len() + ROW_OVERHEAD_BYTES) as u64);
    }
}

fn row_hash(key: &[u8], value: &[u8]) -> u64 {
    xxh3_64_with_seed(value, xxh3_64(key))
}
