//! Decodes the rows of a table without returning them, for callers that do not know its types.

use super::row_reader::RowReader;
use crate::store::{Record, StoredTable};
use crate::values::{
    ElementIndex, ElementsVersion, ReplicaShareIndex, ReplicaShareRows, RowError, TableValue, merge_replica_shares,
};

/// Decodes a key.
pub(super) type KeyCheck = fn(&[u8]) -> Result<(), RowError>;

/// For each key, whether it and its value decode.
type RowChecks = Box<dyn Iterator<Item = Result<(), RowError>> + Send>;

/// Decodes the values of one type of table.
#[derive(Clone, Copy)]
pub(super) struct RowChecker {
    check_row: fn(&RowReader, &[u8]) -> Result<(), RowError>,
    check_shares: fn(&ReplicaShareRows) -> Result<(), RowError>,
    check_elements: fn(&ElementsVersion) -> Result<(), RowError>,
}

impl RowChecker {
    pub(super) fn of<T: TableValue>() -> Self {
        Self {
            check_row: |reader, row| reader.read_row::<T>(row).map(drop),
            check_shares: |shares| merge_replica_shares::<T>(shares).map(drop),
            check_elements: |elements| elements.decode::<T>().map(drop),
        }
    }

    /// Decodes the present rows on demand.
    pub(super) fn check(
        self,
        stored: &StoredTable,
        groups: Option<&ReplicaShareIndex>,
        elements: Option<&ElementIndex>,
        reader: RowReader,
        check_key: KeyCheck,
    ) -> RowChecks {
        let Self { check_row, check_shares, check_elements } = self;
        if let Some(groups) = groups {
            let entries = groups.snapshot().live_entries();
            return Box::new(entries.map(move |(key, shares)| check_shares(&shares.live).and(check_key(&key))));
        }
        if let Some(elements) = elements {
            let entries = elements.snapshot().entries();
            return Box::new(entries.map(move |(key, elements)| check_elements(&elements).and(check_key(&key))));
        }
        let check = move |row: &Record| Some(check_row(&reader, row.value()?).and(check_key(row.key())));
        Box::new(stored.snapshot().into_filter_map(check))
    }
}
