//! [`FileCopy`]: a new file that gets the rows of the data file in full pages, a few at a time.
//!
//! Commits go on to the data file alone. The copy takes its name only when it has the last of them, and is synced. So
//! after a power cut the data file is the former or the new one, and both have every commit.

use std::ops::Bound;

use redb::{Database, ReadOnlyTable, ReadableDatabase, ReadableTable, WriteTransaction};

use super::{
    DataFile, DataFileError, HEADER, ROWS, RowTable, RowTotals, SCOPES, catch_damage, file_key, scope_of, set_row,
    settings,
};
use crate::persistence::volume::Volume;
use crate::store::DiskChanges;

/// About how many bytes of rows one step copies. A commit waits for at most one step.
const STEP_BYTES: usize = 512 << 10;

type StoredRows = ReadOnlyTable<&'static [u8], &'static [u8]>;

#[derive(Debug)]
pub(in crate::persistence) struct FileCopy {
    database: Database,
    /// The rows up to this key have been copied. No row has the empty key.
    last_key: Vec<u8>,
    /// Those of them that have changed since.
    changed_keys: Vec<Vec<u8>>,
    totals: [RowTotals; 2],
}

impl FileCopy {
    pub(in crate::persistence) fn create(volume: &dyn Volume) -> Result<Self, DataFileError> {
        let database = catch_damage(|| volume.create_new_file(&settings()).map_err(DataFileError::of_database))?;
        Ok(Self { database, last_key: Vec::new(), changed_keys: Vec::new(), totals: Default::default() })
    }

    /// Notes the changes of a commit that does not replace all rows.
    pub(in crate::persistence) fn note_changes(&mut self, changes: &[Option<DiskChanges>; 2]) {
        for (scope, changes) in SCOPES.into_iter().zip(changes) {
            for (table, key, _) in changes.iter().flat_map(|changes| &changes.rows) {
                let key = file_key(scope, table, key);
                if key <= self.last_key {
                    self.changed_keys.push(key);
                }
            }
        }
    }

    /// Copies the changed rows, and the next ones. Returns whether the copy now equals the data file.
    pub(in crate::persistence) fn step(&mut self, original: &DataFile) -> Result<bool, DataFileError> {
        catch_damage(|| {
            let reading = original.database.begin_read().map_err(DataFileError::of_database)?;
            let from = reading.open_table(ROWS).map_err(DataFileError::of_database)?;
            let writing = self.database.begin_write().map_err(DataFileError::of_database)?;
            let mut to = writing.open_table(ROWS).map_err(DataFileError::of_database)?;
            self.copy_changed_rows(&from, &mut to)?;
            let is_complete = self.copy_next_rows(&from, &mut to)?;
            drop(to);
            if is_complete {
                // The copy has new checksums, which would hide damage that the data file has got since the start.
                original.check_totals(&self.totals)?;
                copy_header(original, &writing).map_err(DataFileError::of_database)?;
            }
            writing.commit().map_err(DataFileError::of_database)?;
            Ok(is_complete)
        })
    }

    /// Closes a complete copy, which cuts off its unused end.
    pub(in crate::persistence) fn close(self) -> Result<(), DataFileError> {
        catch_damage(|| self.database.close().map_err(DataFileError::of_database))
    }

    fn copy_changed_rows(&mut self, from: &StoredRows, to: &mut RowTable<'_>) -> Result<(), DataFileError> {
        self.changed_keys.sort_unstable();
        self.changed_keys.dedup();
        for key in std::mem::take(&mut self.changed_keys) {
            let value = from.get(&key[..]).map_err(DataFileError::of_database)?;
            let value = value.as_ref().map(|value| value.value());
            set_row(to, &key, value, &mut self.totals[scope_of(&key)?]).map_err(DataFileError::of_database)?;
        }
        Ok(())
    }

    /// Returns whether no row is left.
    fn copy_next_rows(&mut self, from: &StoredRows, to: &mut RowTable<'_>) -> Result<bool, DataFileError> {
        let start = self.last_key.clone();
        let mut end = to.upper_bound_mut(Bound::<&[u8]>::Unbounded).map_err(DataFileError::of_database)?;
        let mut bytes = 0;
        let rest = from.range((Bound::Excluded(&start[..]), Bound::Unbounded)).map_err(DataFileError::of_database)?;
        for stored in rest {
            let (key, value) = stored.map_err(DataFileError::of_database)?;
            let key = key.value();
            let value = value.value();
            end.insert_before(key, value).map_err(DataFileError::of_database)?;
            self.totals[scope_of(key)?].add(key, value);
            bytes += key.len() + value.len();
            if bytes >= STEP_BYTES {
                self.last_key = key.to_vec();
                break;
            }
        }
        end.close().map_err(DataFileError::of_database)?;
        Ok(bytes < STEP_BYTES)
    }
}

/// Also copies the entries that only later releases know.
fn copy_header(original: &DataFile, to: &WriteTransaction) -> Result<(), redb::Error> {
    for stored in original.database.begin_read()?.open_table(HEADER)?.iter()? {
        let (key, value) = stored?;
        to.open_table(HEADER)?.insert(key.value(), value.value())?;
    }
    original.write_header(to, &original.state)
}

impl DataFile {
    /// Closes this file, and opens the complete and closed copy in its place.
    pub(in crate::persistence) fn replace_by_copy(self, volume: &dyn Volume) -> Result<Self, DataFileError> {
        catch_damage(|| {
            drop(self.database);
            volume.rename_new_file().map_err(DataFileError::Io)?;
            let database = volume.open(&settings()).map_err(DataFileError::of_database)?;
            Ok(Self { database, ..self })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::Directory;

    #[test]
    fn a_row_that_has_changed_on_the_disk_gets_no_new_checksum() {
        let path = std::env::temp_dir().join(format!("unisono-copy-{}", std::process::id()));
        let directory = Directory::lock(&path, "shop").unwrap();
        let mut file = DataFile::open(&directory).unwrap();
        file.commit(&Default::default(), [None, None]).unwrap();
        let copy_of = |file: &DataFile| FileCopy::create(&directory).unwrap().step(file);
        let of_intact = copy_of(&file);
        let transaction = file.database.begin_write().unwrap();
        transaction.open_table(ROWS).unwrap().insert(&b"\0key"[..], &b"value"[..]).unwrap();
        transaction.commit().unwrap();
        let of_changed = copy_of(&file);
        drop(file);
        drop(directory);
        std::fs::remove_dir_all(path).unwrap();
        assert!(matches!(of_intact, Ok(true)), "{of_intact:?}");
        assert!(matches!(of_changed, Err(DataFileError::Damaged(_))), "{of_changed:?}");
    }
}
