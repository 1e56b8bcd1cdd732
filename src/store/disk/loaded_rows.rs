//! [`LoadedRows`]: the rows of a disk on their way into a store.

use crate::crdt::Record;
use crate::store::rows::hash;
use crate::store::rows::row::{Row, TableName};
use crate::store::rows::row_iter::prefetch_rows;

/// A list of rows that takes two words for each, beside the record that the table will keep. A [`Row`] takes 14.
#[derive(Clone, Debug, Default)]
pub struct LoadedRows {
    /// No run is empty.
    runs: Vec<Run>,
}

/// Adjacent records of one table.
#[derive(Clone, Debug)]
struct Run {
    table: TableName,
    table_hash: u64,
    /// With the hash of each key.
    records: Vec<(u64, Record)>,
}

impl Run {
    /// For each row, a record that probably has its key, if the records are sorted. The binary searches take their
    /// steps together, so that none waits for the memory of another.
    fn probable_records(&self, rows: &[Row]) -> Vec<&Record> {
        let mut searches: Vec<_> = rows.iter().map(|row| (hash::key_hash(self.table_hash, &row.key), 0)).collect();
        let mut width = self.records.len();
        while width > 1 {
            let half = width / 2;
            for (key_hash, first) in &mut searches {
                *first += half * usize::from(self.records[*first + half].0 <= *key_hash);
            }
            width -= half;
        }
        searches.into_iter().map(|(_, index)| &self.records[index].1).collect()
    }
}

impl LoadedRows {
    /// Appends a row.
    pub fn push(&mut self, table: &TableName, record: Record) {
        if self.runs.last().is_none_or(|run| !run.table.is_same(table)) {
            self.runs.push(Run { table: table.clone(), table_hash: hash::table_hash(table), records: Vec::new() });
        }
        if let Some(run) = self.runs.last_mut() {
            run.records.push((hash::key_hash(run.table_hash, record.key()), record));
        }
    }

    /// Whether there is no row.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// All rows in order.
    pub fn into_rows(self) -> impl Iterator<Item = Row> {
        self.runs.into_iter().flat_map(|Run { table, records, .. }| {
            records.into_iter().map(move |(_, record)| Row::from_owned_record(table.clone(), record))
        })
    }

    /// The adjacent records of each table, in order.
    pub(crate) fn runs(&self) -> impl Iterator<Item = (&TableName, impl ExactSizeIterator<Item = &Record>)> {
        self.runs.iter().map(|run| (&run.table, run.records.iter().map(|(_, record)| record)))
    }

    /// Sorts the rows by table and by the hash of their keys. A merge then takes one shard after the other.
    pub(in crate::store) fn sort_by_key_hash(&mut self) {
        self.runs.sort_by(|one, other| one.table.cmp(&other.table));
        for run in &mut self.runs {
            run.records.sort_unstable_by_key(|(key_hash, _)| *key_hash);
        }
    }

    /// Lets each row that is also in this list use the list's record, and frees its own. The list must be sorted.
    pub(in crate::store) fn deduplicate(&self, rows: &mut [Row]) {
        for rows in rows.chunk_by_mut(|one, next| one.table.is_same(&next.table)) {
            let Ok(index) = self.runs.binary_search_by(|run| run.table.cmp(&rows[0].table)) else { continue };
            let records = self.runs[index].probable_records(rows);
            prefetch_rows(records.iter().copied());
            for (row, record) in rows.iter_mut().zip(records) {
                if record.key() == &row.key[..]
                    && record.meta() == row.entry.meta()
                    && record.value() == row.entry.value.as_deref()
                {
                    row.key = record.key_handle();
                    row.entry = record.entry();
                }
            }
        }
    }

    /// Removes up to `count` rows from the end, and returns them in order. The list gives its memory back meanwhile.
    pub(in crate::store) fn split_off_last(&mut self, count: usize) -> Vec<Row> {
        let mut rows = Vec::with_capacity(count);
        while rows.len() < count
            && let Some(Run { table, records, .. }) = self.runs.last_mut()
        {
            let first = records.len().saturating_sub(count - rows.len());
            prefetch_rows(records[first..].iter());
            rows.extend(records.drain(first..).rev().map(|(_, record)| Row::from_owned_record(table.clone(), record)));
            if records.is_empty() {
                self.runs.pop();
            } else if records.len() < records.capacity() / 4 * 3 {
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

    #[test]
    fn only_an_equal_row_gets_the_record_of_the_list() {
        let tables = ["long", "z"].map(|name| TableName::new(name).unwrap());
        let mut loaded = LoadedRows::default();
        for table in tables.iter().rev() {
            for number in 0_u32..500 {
                loaded.push(table, Record::new(&number.to_be_bytes(), META, b"value"));
            }
        }
        loaded.sort_by_key_hash();
        let row = |table: &TableName, number: u32, meta, value: &[u8]| {
            Row::from_owned_record(table.clone(), Record::new(&number.to_be_bytes(), meta, value))
        };
        let mut rows = vec![
            row(&tables[0], 7, META, b"value"),
            row(&tables[1], 499, META, b"value"),
            row(&tables[1], 500, META, b"value"),
            row(&tables[1], 8, META, b"other"),
            row(&tables[1], 9, EntryMeta { expires: Some(Stamp(2)), ..META }, b"value"),
            row(&TableName::new("other").unwrap(), 7, META, b"value"),
        ];
        let before = rows.clone();
        loaded.deduplicate(&mut rows);
        assert_eq!(rows, before);
        let is_in_list = |row: &Row| {
            let key = row.to_record().key().as_ptr();
            loaded.runs().flat_map(|(_, records)| records).any(|record| record.key().as_ptr() == key)
        };
        assert_eq!(rows.iter().map(is_in_list).collect::<Vec<_>>(), [true, true, false, false, false, false]);
    }
}
