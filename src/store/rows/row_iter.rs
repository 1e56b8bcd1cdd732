//! Iteration over rows that do not change, from either end. The rows are not collected first, so the
//! first one is available at once.

use std::hint::black_box;

use crate::crdt::{Record, Value};

/// How many slots are prefetched at once. Their rows lie scattered in memory, and many parallel reads take as long as
/// one.
pub(in crate::store) const ROW_PREFETCH_BATCH: usize = 32;

/// Slots that can hold rows, divided into chunks such as shards or pages.
pub trait ChunkedRows {
    /// The type of a row.
    type Row: CpuPrefetch;

    /// How many chunks there are.
    fn chunk_count(&self) -> usize;

    /// How many slots a chunk has.
    fn slot_count(&self, part: usize) -> usize;

    /// The row in a slot.
    fn row_at(&self, part: usize, place: usize) -> Option<&Self::Row>;
}

/// A pointer to data that may not be in the CPU cache.
pub trait CpuPrefetch {
    /// Reads one byte of the data, or one at each end, which loads it into the cache.
    fn read_one_byte(&self) -> u8;
}

/// Reads one byte of each row, so that the code that follows finds it in the CPU cache. No read waits for the one
/// before; only the sum does.
pub fn prefetch_rows<'a, R: CpuPrefetch + 'a>(rows: impl Iterator<Item = &'a R>) {
    black_box(rows.fold(0, |sum, row| sum ^ row.read_one_byte()));
}

impl CpuPrefetch for Record {
    /// Reads both ends of the value, because even a short row spans three cache lines.
    #[inline]
    fn read_one_byte(&self) -> u8 {
        self.value().and_then(|value| Some(value.first()? ^ value.last()?)).unwrap_or_default()
    }
}

impl CpuPrefetch for Value {
    #[inline]
    fn read_one_byte(&self) -> u8 {
        self.first().zip(self.last()).map_or(0, |(first, last)| first ^ last)
    }
}

impl<K, V: CpuPrefetch> CpuPrefetch for (K, V) {
    fn read_one_byte(&self) -> u8 {
        self.1.read_one_byte()
    }
}

/// A chunk, and a slot in it.
type ChunkPosition = (usize, usize);

/// Iterates over the rows between two positions, mapped by `take`. Skips the rows for which `take` returns `None`.
pub struct RowIter<P, F> {
    chunks: P,
    from: ChunkPosition,
    to: ChunkPosition,
    map: F,
}

impl<P: ChunkedRows, F> RowIter<P, F> {
    /// The rows from one position up to another, exclusive.
    pub fn range(parts: P, from: ChunkPosition, to: ChunkPosition, take: F) -> Self {
        Self { chunks: parts, from, to, map: take }
    }

    /// All rows.
    pub fn all(parts: P, take: F) -> Self {
        let to = (parts.chunk_count(), 0);
        Self::range(parts, (0, 0), to, take)
    }
}

fn prefetch_batch(chunks: &impl ChunkedRows, part: usize, first: usize) {
    let end = chunks.slot_count(part).min(first + ROW_PREFETCH_BATCH);
    prefetch_rows((first..end).filter_map(|place| chunks.row_at(part, place)));
}

impl<R, P: ChunkedRows, F: Fn(&P::Row) -> Option<R>> Iterator for RowIter<P, F> {
    type Item = R;

    fn next(&mut self) -> Option<R> {
        while self.from < self.to {
            let (part, place) = self.from;
            if place >= self.chunks.slot_count(part) {
                self.from = (part + 1, 0);
                continue;
            }
            if place.is_multiple_of(ROW_PREFETCH_BATCH) {
                prefetch_batch(&self.chunks, part, place);
            }
            self.from.1 += 1;
            let row = self.chunks.row_at(part, place).and_then(&self.map);
            if row.is_some() {
                return row;
            }
        }
        None
    }
}

impl<R, P: ChunkedRows, F: Fn(&P::Row) -> Option<R>> DoubleEndedIterator for RowIter<P, F> {
    fn next_back(&mut self) -> Option<R> {
        while self.from < self.to {
            let (part, end) = self.to;
            let Some(place) = end.checked_sub(1) else {
                let part = part.checked_sub(1)?;
                self.to = (part, self.chunks.slot_count(part));
                continue;
            };
            if end.is_multiple_of(ROW_PREFETCH_BATCH) {
                prefetch_batch(&self.chunks, part, end - ROW_PREFETCH_BATCH);
            }
            self.to.1 = place;
            let row = self.chunks.row_at(part, place).and_then(&self.map);
            if row.is_some() {
                return row;
            }
        }
        None
    }
}
