//! A snapshot of a table.

use std::fmt;
use std::marker::PhantomData;
use std::panic::{RefUnwindSafe, UnwindSafe};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::expiry::without_expired;
use super::open_tables::OpenTable;
use super::row_reader::RowReader;
use super::rows::Rows;
use crate::store::{ExpiredRows, Record, RowsSnapshot};
use crate::values::{
    BorrowKey, ElementSnapshot, ReplicaShareSnapshot, TableValue, decode_key, encode_key, merge_replica_shares,
};

/// An immutable, point-in-time view of a table, returned by [`Table::snapshot`](super::Table::snapshot).
pub struct TableSnapshot<K, T> {
    state: SnapshotRows,
    /// As of the snapshot.
    expired: Option<ExpiredRows>,
    reader: RowReader,
    types: PhantomData<fn() -> (K, T)>,
}

// It only reads the store, which stays consistent after a panic.
impl<K, T> UnwindSafe for TableSnapshot<K, T> {}
impl<K, T> RefUnwindSafe for TableSnapshot<K, T> {}

enum SnapshotRows {
    Rows(RowsSnapshot),
    Shares(ReplicaShareSnapshot),
    Elements(ElementSnapshot),
}

#[inline]
fn unexpired_value<'a>(row: &'a Record, expired: Option<&ExpiredRows>) -> Option<&'a [u8]> {
    row.value().filter(|_| !expired.is_some_and(|expired| expired.has_ended(row.meta())))
}

impl<K, T> TableSnapshot<K, T> {
    pub(super) fn capture(opened: &OpenTable, reader: RowReader) -> Self {
        Self::capture_with(opened, reader, || opened.store.consistent_snapshot(&opened.stored))
    }

    /// As [`capture`](Self::capture). Calls `rows` for the snapshot if each value is a single row.
    pub(super) fn capture_with(opened: &OpenTable, reader: RowReader, rows: impl FnOnce() -> RowsSnapshot) -> Self {
        let expired = opened.expiry.expired_rows();
        let state = match (&opened.groups, &opened.elements) {
            (Some(groups), _) => SnapshotRows::Shares(groups.snapshot()),
            (_, Some(elements)) => SnapshotRows::Elements(elements.snapshot()),
            _ => SnapshotRows::Rows(rows()),
        };
        Self { state, expired, reader, types: PhantomData }
    }

    /// Returns the number of keys in the snapshot, including those whose values fail to deserialize.
    pub fn len(&self) -> usize {
        match &self.state {
            SnapshotRows::Rows(snapshot) => snapshot.len(),
            SnapshotRows::Shares(groups) => groups.len(),
            SnapshotRows::Elements(elements) => elements.key_count(),
        }
    }

    /// Returns `true` if the snapshot contains no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<K: Serialize + DeserializeOwned, T: TableValue> TableSnapshot<K, T> {
    /// Returns the value that a key had when the snapshot was taken; see [`Table::get`](super::Table::get).
    pub fn get<Q>(&self, key: &Q) -> Option<T::Value>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let key = encode_key(key).ok()?;
        self.reader.ok_or_skip(match &self.state {
            SnapshotRows::Rows(snapshot) => {
                let row = snapshot.record(&key).and_then(|row| unexpired_value(row, self.expired.as_ref()));
                row.map(|row| self.reader.read_row::<T>(row)).transpose()
            }
            SnapshotRows::Shares(groups) => {
                merge_replica_shares::<T>(&without_expired(groups.live_crdt_shares_of_key(&key), self.expired.as_ref()))
            }
            SnapshotRows::Elements(elements) => elements.get(&key).map(|elements| elements.decode::<T>()).transpose(),
        })?
    }

    /// Returns an iterator over the snapshot's keys and values, in arbitrary order; see
    /// [`Table::iter`](super::Table::iter).
    pub fn iter(&self) -> Rows<K, T::Value> {
        Self {
            state: self.state.shallow_clone(),
            expired: self.expired.clone(),
            reader: self.reader.clone(),
            types: PhantomData,
        }
        .into_rows()
    }

    pub(crate) fn into_rows(self) -> Rows<K, T::Value> {
        let expired = self.expired;
        // The guards are constants, so each type of table compiles only its own arm.
        match self.state {
            SnapshotRows::Rows(snapshot) if const { T::SHARES.is_none() } => {
                let reader = self.reader.clone();
                let decoded = move |row: &Record| {
                    let value = unexpired_value(row, expired.as_ref())?;
                    Some(decode_key(row.key()).and_then(|key| Ok((key, reader.read_row::<T>(value)?))))
                };
                Rows::new(snapshot.into_filter_map(decoded), self.reader)
            }
            SnapshotRows::Shares(groups) if const { T::SHARES.is_some() } => {
                let rows = groups.live_entries().filter_map(move |(key, shares)| {
                    let unexpired = expired.as_ref().map(|expired| without_expired(shares.live.clone(), Some(expired)));
                    let value = merge_replica_shares::<T>(unexpired.as_ref().unwrap_or(&shares.live)).transpose()?;
                    Some(value.and_then(|value| Ok((decode_key(&key)?, value))))
                });
                Rows::new(rows, self.reader)
            }
            SnapshotRows::Elements(elements) if const { T::SHARES.is_some() } => {
                let rows = elements.entries().map(|(key, elements)| Ok((decode_key(&key)?, elements.decode::<T>()?)));
                Rows::new(rows, self.reader)
            }
            _ => unreachable!("the name of a table in the store includes its form"),
        }
    }
}

/// Iterates over the keys and values, in arbitrary order, like [`TableSnapshot::iter`].
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// let bills = cluster.table::<u32, unisono::Lww<u32>>("bills")?;
/// bills.insert_many([(1, 150), (2, 300)])?;
/// let snapshot = bills.snapshot();
/// bills.clear()?;
///
/// let mut total = 0;
/// for (_number, cents) in &snapshot {
///     total += cents;
/// }
/// assert_eq!(total, 450);
/// # Ok(()) }).unwrap();
/// ```
impl<K: Serialize + DeserializeOwned, T: TableValue> IntoIterator for &TableSnapshot<K, T> {
    type Item = (K, T::Value);
    type IntoIter = Rows<K, T::Value>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl SnapshotRows {
    fn shallow_clone(&self) -> Self {
        match self {
            Self::Rows(snapshot) => Self::Rows(snapshot.clone()),
            Self::Shares(groups) => Self::Shares(groups.clone()),
            Self::Elements(elements) => Self::Elements(elements.clone()),
        }
    }
}

impl<K, T> fmt::Debug for TableSnapshot<K, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TableSnapshot").field("len", &self.len()).finish_non_exhaustive()
    }
}
