//! What the log of the last process adds to a data file. It stays in memory until the next commit, so a node starts
//! even on a full disk.

use std::io;

use redb::{ReadableDatabase, ReadableTable, Table};
use xxhash_rust::xxh3::xxh3_64;

use super::{DataFile, DataFileError, FileState, HEADER};
use crate::id::ReplicaId;
use crate::persistence::commit::Commit;
use crate::persistence::log_file::{LogPosition, read_log};
use crate::persistence::volume::Volume;
use crate::store::Checkpoint;
use crate::util::log::log;

const LOG_KEY: &str = "log";

fn last_writer(state: &FileState) -> Option<ReplicaId> {
    state.checkpoints[0].as_ref().map(|checkpoint| checkpoint.replica)
}

impl DataFile {
    /// The id for a log that begins now.
    pub(in crate::persistence) fn state_hash(&self) -> u64 {
        xxh3_64(&postcard::to_stdvec(&self.state).unwrap_or_default())
    }

    pub(super) fn write_log_position(&self, header: &mut Table<'_, &str, &[u8]>, state: &FileState) -> redb::Result {
        match self.log {
            Some(position) => {
                let bytes = postcard::to_stdvec(&(last_writer(state), position)).map_err(io::Error::other)?;
                header.insert(LOG_KEY, &bytes[..]).map(drop)
            }
            None => header.remove(LOG_KEY).map(drop),
        }
    }

    /// The position is outdated if release 0.1.6 has written the file since: it keeps the entry, and writes newer rows.
    pub(super) fn read_log_position(&self) -> Option<LogPosition> {
        let header = self.database.begin_read().ok()?.open_table(HEADER).ok()?;
        let (writer, position) = postcard::from_bytes(header.get(LOG_KEY).ok()??.value()).ok()?;
        (last_writer(&self.state) == writer).then_some(position)
    }

    pub(super) fn recover(&mut self, volume: &dyn Volume) -> Result<(), DataFileError> {
        let Some(position) = self.log else { return Ok(()) };
        let Some(log) = volume.open_log().map_err(DataFileError::Io)? else {
            log!(warn, "the data file has no rows.log beside it, so the commits of its last seconds may be missing");
            return Ok(());
        };
        self.recovered = read_log(&*log, position).map_err(DataFileError::of_database)?;
        for (types, changes) in self.types.iter_mut().zip(&self.recovered.0) {
            if let Some(later) = changes.as_ref().and_then(|changes| changes.types.as_ref()) {
                types.clone_from(later);
            }
        }
        Ok(())
    }

    /// The checkpoints of the replicated and of the local tables, also from the recovered commits.
    pub fn checkpoints(&self) -> [Option<&Checkpoint>; 2] {
        let recovered = |scope: usize| self.recovered.0[scope].as_ref().map(|changes| &changes.checkpoint);
        [0, 1].map(|scope| recovered(scope).or(self.state.checkpoints[scope].as_ref()))
    }

    /// From now on, this shows only the data file.
    pub(in crate::persistence) fn take_recovered(&mut self) -> Commit {
        std::mem::take(&mut self.recovered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::Owner;
    use crate::persistence::data_file::test_file::TestFile;
    use crate::store::TableName;

    #[test]
    fn rows_from_the_log_take_their_places_among_those_of_the_file() {
        let TestFile { ref mut file, ref store, now, .. } = TestFile::new("recovered-order");
        let table = TableName::new("_tokens").unwrap();
        let changes_of = |keys: &[u8], value| {
            for key in keys {
                store.put(now, &table, &[*key], &[value]).unwrap();
            }
            [store.take_disk_changes(now), None]
        };
        file.commit(&Owner::default(), changes_of(b"bdf", b'0')).unwrap();
        file.recovered = Commit(changes_of(b"gdca", b'1'));
        let [rows, _] = file.read_rows().unwrap();
        assert_eq!(rows.runs().filter(|(name, _)| **name == table).count(), 1);
        let rows = rows.into_rows().filter(|row| row.table == table);
        let keys_and_values: Vec<_> = rows.flat_map(|row| [row.key[0], row.entry.value.unwrap()[0]]).collect();
        assert_eq!(keys_and_values, b"a1b0c1d1f0g1");
    }
}
