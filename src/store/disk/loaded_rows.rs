//! [`LoadedRows`]: the rows of a disk on their way into a store.

use crate::crdt::Record;
use crate::store::rows::row::{Row, TableName};

/// A list of rows that takes one pointer for each, beside the record that the table will keep. A [`Row`] takes 14.
#[derive(Clone, Debug, Default)]
pub struct LoadedRows {
    /// Adjacent records of one table. No run is empty.
    runs: Vec<(TableName, Vec<Record>)>,
}

impl LoadedRows {
    /// Appends a row.
    pub fn push(&mut self, table: &TableName, record: Record) {
        match self.runs.last_mut() {
            Some((last, records)) if last.is_same(table) => records.push(record),
            _ => self.runs.push((table.clone(), vec![record])),
        }
    }

    /// Whether there is no row.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// All rows in order.
    pub fn into_rows(self) -> impl Iterator<Item = Row> {
        self.runs.into_iter().flat_map(|(table, records)| {
            records.into_iter().map(move |record| Row::from_owned_record(table.clone(), record))
        })
    }

    /// The adjacent records of each table, in order.
    pub(crate) fn runs(&self) -> impl Iterator<Item = (&TableName, &[Record])> {
        self.runs.iter().map(|(table, records)| (table, &records[..]))
    }

    /// Removes up to `count` rows from the end, and returns them in order. The list gives its memory back meanwhile.
    pub(in crate::store) fn split_off_last(&mut self, count: usize) -> Vec<Row> {
        let mut rows = Vec::with_capacity(count);
        while rows.len() < count
            && let Some((table, records)) = self.runs.last_mut()
        {
            let first = records.len().saturating_sub(count - rows.len());
            rows.extend(records.drain(first..).rev().map(|record| Row::from_owned_record(table.clone(), record)));
            if records.is_empty() {
                self.runs.pop();
            } else if records.len() < records.capacity() / 2 {
                records.shrink_to_fit();
            }
        }
        rows.reverse();
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::{Dot, EntryMeta};
    use crate::id::ReplicaId;
    use crate::time::Stamp;

    const META: EntryMeta = EntryMeta {
        dot: Dot { replica: ReplicaId(1), seq: 1 },
        stamp: Stamp(1),
        rank_time: Stamp(1),
        rank_author: ReplicaId(1),
        expires: None,
        is_tombstone: false,
    };

    #[test]
    fn rows_keep_their_order_and_tables_across_runs() {
        let mut loaded = LoadedRows::default();
        let mut expected = Vec::new();
        for (name, count) in [("a", 1_000_u32), ("b", 1), ("c", 300)] {
            let table = TableName::new(name).unwrap();
            for number in 0..count {
                let record = Record::new(&number.to_be_bytes(), META, b"value");
                expected.push(Row::from_record(table.clone(), &record));
                loaded.push(&table, record);
            }
        }
        assert!(loaded.clone().into_rows().eq(expected.iter().cloned()));
        for last in expected.rchunks(256) {
            assert_eq!(loaded.split_off_last(256), last);
        }
        assert!(loaded.is_empty());
    }
}
