//! The elements of one key of a `Set` or a `Bag`, in a log that all versions of the key share.
//!
//! ```text
//!   log   [ a │ b, removal 1 │ c │ d ]      an added element is appended; a removed one is marked with a number
//!   version (length 3, removals 0) = {a, b, c}        version (length 4, removals 1) = {a, c, d}
//! ```
//!
//! So snapshots and unread changes hold a version in constant space, and no write copies the elements for them.

use std::sync::{Arc, RwLock, RwLockWriteGuard};

use serde::de::DeserializeOwned;

use crate::crdt::Value;
use crate::store::{CpuPrefetch, RowKey};
use crate::util::sync::IgnorePoison as _;
use crate::values::codec::row_codec::{RowError, decode_value};
use crate::values::shares::share::{DecodedReplicaShare, ReplicaShareLayout, ReplicaShareRows, decode_replica_share};
use crate::values::value::TableValue;

/// How many entries a reader copies under one lock. A writer waits for no more than that.
const MAX_ENTRIES_PER_LOCK: usize = 1_024;

/// A row by which one replica added an element.
#[derive(Clone)]
pub(crate) struct ElementRow {
    pub(super) key: RowKey,
    value: Value,
    /// Whether the element is in the value of the row, and only its hash in the key.
    is_in_payload: bool,
}

impl ElementRow {
    pub(super) fn new(layout: ReplicaShareLayout, key: &RowKey, value: &Value) -> Self {
        Self { key: key.clone(), value: value.clone(), is_in_payload: layout.extra_key_bytes > 0 }
    }

    /// The encoded element; `None` if the row is not a share.
    pub(super) fn element(&self) -> Option<&[u8]> {
        self.share().ok().map(|share| self.element_of(&share))
    }

    /// Decodes the element.
    ///
    /// # Errors
    /// [`RowError::Decode`] if the row holds no element of this type.
    pub(crate) fn decode<E: DeserializeOwned>(&self) -> Result<E, RowError> {
        decode_value(self.element_of(&self.share()?))
    }

    pub(super) fn share(&self) -> Result<DecodedReplicaShare<'_>, RowError> {
        decode_replica_share(&self.key, &self.value)
    }

    fn element_of<'a>(&self, share: &DecodedReplicaShare<'a>) -> &'a [u8] {
        if self.is_in_payload { share.payload } else { share.part }
    }
}

struct ElementLogEntry {
    /// Any row of the element.
    row: ElementRow,
    /// How many removals came before that of this element; `usize::MAX` while it is present.
    removals_before: usize,
}

/// The elements of a key at one instant. A clone is cheap, and later changes do not affect it.
///
/// Only the newest version of a log may be changed.
#[derive(Clone, Default)]
pub(crate) struct ElementsVersion {
    log: Arc<RwLock<Vec<ElementLogEntry>>>,
    length: usize,
    removals: usize,
}

impl ElementsVersion {
    /// Decodes the elements into the value of the key.
    ///
    /// # Errors
    /// [`RowError::Decode`] if a row holds no element of such a value.
    pub(crate) fn decode<T: TableValue>(&self) -> Result<T::Value, RowError> {
        T::fold(&sorted_shares(&self.rows())?)
    }

    /// One row for each of the `most` elements that are last in the log, and how many other elements there are.
    pub(crate) fn newest_rows(&self, most: usize) -> (ReplicaShareRows, usize) {
        let (mut rows, mut end) = (Vec::new(), self.length);
        while end > 0 && rows.len() < most {
            let (log, start) = (self.log.read().ignore_poison(), end.saturating_sub(MAX_ENTRIES_PER_LOCK));
            let present = log[start..end].iter().rev().filter(|entry| entry.removals_before >= self.removals);
            rows.extend(present.take(most - rows.len()).map(|entry| (entry.row.key.clone(), entry.row.value.clone())));
            end = start;
        }
        let others = self.length - self.removals - rows.len();
        (rows.into_iter().collect(), others)
    }

    /// One row for each element.
    fn rows(&self) -> Vec<ElementRow> {
        let mut rows = Vec::with_capacity(self.length - self.removals);
        for start in (0..self.length).step_by(MAX_ENTRIES_PER_LOCK) {
            let log = self.log.read().ignore_poison();
            let entries = &log[start..self.length.min(start + MAX_ENTRIES_PER_LOCK)];
            let present = entries.iter().filter(|entry| entry.removals_before >= self.removals);
            rows.extend(present.map(|entry| entry.row.clone()));
        }
        rows
    }

    /// Adds an element, and returns its position in the log.
    pub(super) fn push(&mut self, row: ElementRow) -> usize {
        self.write_lock().push(ElementLogEntry { row, removals_before: usize::MAX });
        self.length += 1;
        self.length - 1
    }

    /// Removes the element at a position.
    pub(super) fn remove(&mut self, position: usize) {
        self.write_lock()[position].removals_before = self.removals;
        self.removals += 1;
    }

    /// Holds the element at a position by another of its rows, so that the former row can be freed.
    pub(super) fn replace_row(&self, position: usize, row: ElementRow) {
        self.write_lock()[position].row = row;
    }

    /// Takes the lock even if it is poisoned: entries change only as a whole.
    fn write_lock(&self) -> RwLockWriteGuard<'_, Vec<ElementLogEntry>> {
        self.log.write().ignore_poison()
    }

    /// How many log entries these versions keep in memory together.
    #[cfg(test)]
    pub(super) fn retained_entries<'a>(versions: impl Iterator<Item = &'a Self>) -> usize {
        let logs = versions.map(|version| (Arc::as_ptr(&version.log), version.write_lock().len()));
        logs.collect::<std::collections::BTreeMap<_, _>>().values().sum()
    }
}

impl CpuPrefetch for ElementsVersion {
    fn read_one_byte(&self) -> u8 {
        u8::from(Arc::strong_count(&self.log) == 1)
    }
}

/// The order of the log differs between nodes, and a value must not.
fn sorted_shares(rows: &[ElementRow]) -> Result<Vec<DecodedReplicaShare<'_>>, RowError> {
    let mut shares = rows.iter().map(ElementRow::share).collect::<Result<Vec<_>, _>>()?;
    shares.sort_unstable_by_key(|share| share.part);
    Ok(shares)
}
