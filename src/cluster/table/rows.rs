//! The rows of a table at one instant, decoded on demand.

use std::fmt;

use super::skipped_rows::SkippedRowCounters;
use crate::values::RowError;

type BoxedRows<K, V> = Box<dyn DoubleEndedIterator<Item = Result<(K, V), RowError>> + Send>;

/// The keys and values of a table at one instant, as an iterator; see [`Table::iter`](super::Table::iter).
///
/// It can be read from both ends, and decodes each row on demand. Writers do not wait for it. While it exists, they
/// copy each part of the table that they change, once.
pub struct Rows<K, V> {
    rows: BoxedRows<K, V>,
    skipped: SkippedRowCounters,
}

impl<K, V> Rows<K, V> {
    pub(super) fn new(
        rows: impl DoubleEndedIterator<Item = Result<(K, V), RowError>> + Send + 'static,
        skipped: SkippedRowCounters,
    ) -> Self {
        Self { rows: Box::new(rows), skipped }
    }
}

impl<K, V> Iterator for Rows<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<Self::Item> {
        let skipped = &self.skipped;
        self.rows.find_map(|row| skipped.ok_or_count_decode_error(row))
    }
}

impl<K, V> DoubleEndedIterator for Rows<K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        loop {
            let row = self.rows.next_back()?;
            if let Some(row) = self.skipped.ok_or_count_decode_error(row) {
                return Some(row);
            }
        }
    }
}

impl<K, V> fmt::Debug for Rows<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rows").finish_non_exhaustive()
    }
}
