//! [`ArenaHandles`]: lets the allocator merge the memory of expired rows batch by batch.
//!
//! glibc keeps small freed blocks in the *fastbins* of the arena that they came from, and merges all of them at the
//! next large allocation or free in that arena. The node's thread frees what the writer's thread has allocated. If that
//! is idle, the blocks of a hundred thousand rows pile up, and merging them holds the store's lock for up to 100 ms.
//!
//! A block stays in its arena when it is resized. So each batch of expiring rows has a block from its writer's thread,
//! which grows and is freed when a batch is gone. With another allocator, this costs one allocation for each batch.

use std::collections::VecDeque;

/// Their blocks are merged in under a millisecond.
const ROWS_PER_HANDLE: usize = 1_024;

/// glibc merges its fastbins when it frees 64 KiB, and maps blocks from 128 KiB on separately.
const MERGING_BLOCK_BYTES: usize = 64 << 10;

/// One small block for each [`ROWS_PER_HANDLE`] expiring rows, oldest first.
#[derive(Debug, Default)]
pub(in crate::store) struct ArenaHandles(VecDeque<Vec<u8>>);

impl ArenaHandles {
    /// Call this on the thread that has allocated a new expiring row.
    #[inline]
    pub(in crate::store) fn grow_to(&mut self, expiring_rows: usize) {
        if self.0.len() < expiring_rows / ROWS_PER_HANDLE {
            self.0.push_back(Vec::with_capacity(1));
        }
    }

    /// Call this after rows have expired.
    pub(in crate::store) fn shrink_to(&mut self, expiring_rows: usize) {
        let surplus = self.0.len().saturating_sub(expiring_rows.div_ceil(ROWS_PER_HANDLE));
        for mut block in self.0.drain(..surplus) {
            block.reserve_exact(MERGING_BLOCK_BYTES);
            // The optimizer removes an allocation that nothing uses.
            std::hint::black_box(&block);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_handles_follow_the_number_of_batches() {
        let mut handles = ArenaHandles::default();
        for rows in 0..=3 * ROWS_PER_HANDLE {
            handles.grow_to(rows);
        }
        let left = [3 * ROWS_PER_HANDLE - 1, 2 * ROWS_PER_HANDLE, 1, 0].map(|rows| {
            handles.shrink_to(rows);
            handles.0.len()
        });
        assert_eq!(left, [3, 2, 1, 0]);
    }
}
