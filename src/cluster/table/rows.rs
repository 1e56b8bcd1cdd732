//! The rows of a table at one instant, decoded on demand.

use std::fmt;

use super::row_reader::RowReader;
use crate::values::RowError;

type BoxedRows<K, V> = Box<dyn DoubleEndedIterator<Item = Result<(K, V), RowError>> + Send>;

/// An iterator over a point-in-time snapshot of a table's keys and values; see [`Table::iter`](super::Table::iter).
///
/// The iterator is double-ended, and deserializes each row on demand. It does not block writers. The table is
/// copy-on-write: while the iterator exists, the first write to each part of the table copies that part.
pub struct Rows<K, V> {
    rows: BoxedRows<K, V>,
    reader: RowReader,
}

impl<K, V> Rows<K, V> {
    pub(super) fn new(
        rows: impl DoubleEndedIterator<Item = Result<(K, V), RowError>> + Send + 'static,
        reader: RowReader,
    ) -> Self {
        Self { rows: Box::new(rows), reader }
    }
}

impl<K, V> Iterator for Rows<K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<Self::Item> {
        let reader = &self.reader;
        self.rows.find_map(|row| reader.ok_or_skip(row))
    }
}

impl<K, V> DoubleEndedIterator for Rows<K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        loop {
            let row = self.rows.next_back()?;
            if let Some(row) = self.reader.ok_or_skip(row) {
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
