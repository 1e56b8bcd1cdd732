//! [`RowReader`]: decides which rows a reader sees, and counts those that are not of its type.
//!
//! Only the first skipped row is logged. A task writes the line: the caller may hold the store's lock, or be the
//! application's logger.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::shape_guard::ShapeGuard;
use crate::driver::NodeSpawner;
use crate::driver::panic_guard::catch_panic;
use crate::util::log::log;
use crate::util::text::Escaped;
use crate::values::shape::AppendedFields;
use crate::values::{RowError, TableValue};

/// All handles and watches of a table share the counters.
#[derive(Clone, Debug)]
pub(crate) struct RowReader {
    table: Arc<str>,
    rows: Arc<AtomicU64>,
    panics: Arc<AtomicU64>,
    spawner: NodeSpawner,
    /// `None` in a presence of the library.
    pub(crate) shapes: Option<Arc<ShapeGuard>>,
}

impl RowReader {
    pub(crate) fn new(table: &str, spawner: NodeSpawner) -> Self {
        Self { table: table.into(), rows: Arc::default(), panics: Arc::default(), spawner, shapes: None }
    }

    pub(crate) fn with_guard(self, guard: Arc<ShapeGuard>) -> Self {
        Self { shapes: Some(guard), ..self }
    }

    /// Fails if the types of the reader would misread rows. Call this after the rows were fetched.
    #[inline]
    pub(crate) fn check_types(&self) -> Result<(), RowError> {
        self.shapes.as_ref().map_or(Ok(()), |guard| Ok(guard.check()?))
    }

    /// Returns an item for the application. Counts one that is hidden or has failed to decode.
    #[inline]
    pub(crate) fn ok_or_skip<T>(&self, decoded: Result<T, RowError>) -> Option<T> {
        self.ok_or_count_decode_error(self.check_types())?;
        self.ok_or_count_decode_error(decoded)
    }

    /// Decodes a value that is one row.
    #[inline]
    pub(super) fn read_row<T: TableValue>(&self, row: &[u8]) -> Result<T::Value, RowError> {
        T::read_row(row).or_else(|error| Ok(self.read_resized_row::<T>(row, error)?.0))
    }

    /// Decodes a row that has failed with `error`, if appended fields explain that. Also returns the unknown ones.
    #[cold]
    pub(super) fn read_resized_row<'a, T: TableValue>(
        &self,
        row: &'a [u8],
        error: RowError,
    ) -> Result<(T::Value, &'a [u8]), RowError> {
        T::read_resized_row(row, self.appended_fields()).map_err(|_| error)
    }

    pub(super) fn appended_fields(&self) -> AppendedFields {
        self.shapes.as_ref().map(|guard| guard.appended_fields()).unwrap_or_default()
    }

    /// Returns the decoded item, even if it is hidden. Counts a failure and returns `None` for it.
    pub(crate) fn ok_or_count_decode_error<T>(&self, decoded: Result<T, RowError>) -> Option<T> {
        decoded.map_err(|error| self.count_decode_error(error)).ok()
    }

    /// Not generic, so that an application does not compile a task for each of its table types.
    fn count_decode_error(&self, error: RowError) {
        if self.rows.fetch_add(1, Ordering::Relaxed) == 0 {
            let table = Arc::clone(&self.table);
            self.spawner.spawn(async move {
                log!(warn,
                    table = &*table, error = %Escaped(&error),
                    "a row that failed to deserialize was skipped; further skipped rows are counted but not logged"
                );
            });
        }
    }

    /// Decodes a value that was just removed. A panic of `decode` is only counted: the row is gone already, and
    /// removing it is the way to get rid of a row that panics.
    pub(super) fn decode_removed_value<T>(&self, decode: impl FnOnce() -> Result<T, RowError>) -> Option<T> {
        self.ok_or_count_decode_error(catch_panic(decode).map_err(|why| self.record_panic(&why)).ok()?)
    }

    /// Counts a panic of application code at a row. The order, index or watch that runs this code leaves the row out.
    pub(super) fn record_panic(&self, why: &str) {
        if self.panics.fetch_add(1, Ordering::Relaxed) == 0 {
            let table = Arc::clone(&self.table);
            let why = why.to_owned();
            self.spawner.spawn(async move {
                log!(
                    error,
                    table = &*table,
                    why,
                    "application code panicked on a row, so the row was skipped; further panics are counted but not \
                     logged"
                );
            });
        }
    }

    /// How often application code panicked at a row.
    pub(super) fn panic_count(&self) -> u64 {
        self.panics.load(Ordering::Relaxed)
    }

    pub(crate) fn undecodable_row_count(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }
}
