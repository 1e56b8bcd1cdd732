//! The list of disks in the header of a data file.
//!
//! A release without the list keeps these entries, and does not update them. So the list counts only if its writer is
//! also that of the checkpoint.

use std::io;

use redb::{ReadableDatabase, ReadableTable, WriteTransaction};

use super::{DataFile, HEADER, decode_row, file_key};
use crate::crdt::Record;
use crate::id::ReplicaId;
use crate::store::{DISK_LIST_TABLE, DownDisks, LoadedRows, TableName};

const ROWS_KEY: &str = "disk_list";
const WRITER_KEY: &str = "disk_list_writer";
const DOWN_KEY: &str = "down_disks";

/// Call this in each commit of the replicated tables. `rows` is `None` if they have not changed.
pub(super) fn write_disk_list(
    transaction: &WriteTransaction,
    writer: ReplicaId,
    rows: Option<Vec<Record>>,
    down: Option<DownDisks>,
) -> Result<(), redb::Error> {
    let mut header = transaction.open_table(HEADER)?;
    header.insert(WRITER_KEY, &writer.0.to_be_bytes()[..])?;
    if let Some(down) = down {
        header.insert(DOWN_KEY, &postcard::to_stdvec(&down).map_err(io::Error::other)?[..])?;
    }
    let Some(rows) = rows else { return Ok(()) };
    let table = TableName::new(DISK_LIST_TABLE).map_err(io::Error::other)?;
    let mut encoded = Vec::new();
    for row in rows {
        encoded.push((file_key(0, &table, row.key()), postcard::to_stdvec(&row.entry()).map_err(io::Error::other)?));
    }
    header.insert(ROWS_KEY, &postcard::to_stdvec(&encoded).map_err(io::Error::other)?[..])?;
    Ok(())
}

impl DataFile {
    /// Appends the rows of the list, if the file has a valid one.
    pub(in crate::persistence) fn read_disk_list(&self, rows: &mut LoadedRows) {
        let recovered = self.recovered.0[0].as_ref().and_then(|changes| changes.disk_list.as_ref());
        if let (Some(list), Ok(table)) = (recovered, TableName::new(DISK_LIST_TABLE)) {
            return list.iter().for_each(|record| rows.push(&table, record.clone()));
        }
        let mut last_table = None;
        for (key, value) in self.encoded_disk_list().unwrap_or_default() {
            if let Some((table, record)) = key.get(1..).and_then(|key| decode_row(key, &value, &mut last_table)) {
                rows.push(table, record);
            }
        }
    }

    pub(in crate::persistence) fn read_down_disks(&self) -> Option<DownDisks> {
        if let Some(down) = self.recovered.0[0].as_ref().and_then(|changes| changes.down_disks.clone()) {
            return Some(down);
        }
        let header = self.database.begin_read().ok()?.open_table(HEADER).ok()?;
        postcard::from_bytes(header.get(DOWN_KEY).ok()??.value()).ok()
    }

    fn encoded_disk_list(&self) -> Option<Vec<(Vec<u8>, Vec<u8>)>> {
        let header = self.database.begin_read().ok()?.open_table(HEADER).ok()?;
        let last_writer = self.state.checkpoints[0].as_ref()?.replica;
        if header.get(WRITER_KEY).ok()??.value() != last_writer.0.to_be_bytes() {
            return None;
        }
        postcard::from_bytes(header.get(ROWS_KEY).ok()??.value()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::Owner;
    use crate::persistence::data_file::test_file::TestFile;

    #[test]
    fn a_list_does_not_count_after_an_earlier_release_has_written_the_checkpoint() {
        let TestFile { ref mut file, ref store, now, .. } = TestFile::new("disk-list");
        store.put(now, &TableName::new(DISK_LIST_TABLE).unwrap(), b"id", b"disk").unwrap();
        file.commit(&Owner::default(), [store.take_disk_changes(now), None]).unwrap();
        let count_rows = |file: &DataFile| {
            let mut rows = LoadedRows::default();
            file.read_disk_list(&mut rows);
            rows.into_rows().count()
        };
        let of_same_writer = count_rows(file);
        file.state.checkpoints[0].as_mut().unwrap().replica = ReplicaId(2);
        let of_other_writer = count_rows(file);
        let has_other_rows = file.read_rows().unwrap().iter().any(|rows| !rows.is_empty());
        assert_eq!((of_same_writer, of_other_writer, has_other_rows), (1, 0, false));
    }
}
