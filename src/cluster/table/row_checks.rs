//! Decodes the rows of a table without returning them, for callers that do not know its types.

use super::row_reader::RowReader;
use crate::store::{Record, StoredTable};
use crate::values::ReplicaShareRows;
use crate::values::{ElementIndex, ReplicaShareIndex, RowError, TableValue, merge_replica_shares};

/// Decodes a key.
pub(super) type KeyCheck = fn(&[u8]) -> Result<(), RowError>;

/// For each key, whether it and its value decode.
type RowChecks = Box<dyn Iterator<Item = Result<(), RowError>> + Send>;

/// [`check_rows`] for the type of a table.
pub(super) type RowChecker =
    fn(&StoredTable, Option<&ReplicaShareIndex>, Option<&ElementIndex>, RowReader, KeyCheck) -> RowChecks;

/// Decodes the present rows on demand.
pub(super) fn check_rows<T: TableValue>(
    stored: &StoredTable,
    groups: Option<&ReplicaShareIndex>,
    elements: Option<&ElementIndex>,
    reader: RowReader,
    check_key: KeyCheck,
) -> RowChecks {
    if let Some(groups) = groups {
        return check_shares(groups, |shares| merge_replica_shares::<T>(shares).map(drop), check_key);
    }
    if let Some(elements) = elements {
        let entries = elements.snapshot().entries();
        return Box::new(entries.map(move |(key, elements)| elements.decode::<T>().and(check_key(&key))));
    }
    let check = move |row: &Record| Some(reader.read_row::<T>(row.value()?).and(check_key(row.key())));
    Box::new(stored.snapshot().into_filter_map(check))
}

fn check_shares(
    groups: &ReplicaShareIndex,
    check_value: fn(&ReplicaShareRows) -> Result<(), RowError>,
    check_key: KeyCheck,
) -> RowChecks {
    Box::new(groups.snapshot().live_entries().map(move |(key, shares)| check_value(&shares.live).and(check_key(&key))))
}
