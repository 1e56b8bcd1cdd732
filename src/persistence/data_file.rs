//! The data file: a database of redb with two tables of bytes.
//!
//! ```text
//!   rows     scope (1) │ length of the table's name (1) │ name │ key   ─▶   entry
//!   header   "format" ─▶ 4 bytes;   "state" ─▶ owner, checkpoints, sum of the hashes of all rows
//!            "types", "local_types" ─▶ the types of the tables that have rows
//!            "disk_list", "disk_list_writer", "down_disks" ─▶ the disks of the cluster
//!            "log" ─▶ which records of the log follow
//! ```
//!
//! One commit holds rows and checkpoint together, so the context never runs ahead of the rows.

mod copy;
mod disk_list;
mod recovery;
#[cfg(test)]
mod test_file;
mod totals;

use std::iter::Peekable;
use std::{io, vec};

use redb::{
    CompactionMode, Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, Table, TableDefinition,
    TableError, WriteTransaction,
};
use serde::{Deserialize, Serialize};

use super::commit::{Commit, to_record};
use super::log_file::LogPosition;
use super::volume::Volume;
use crate::crdt::Record;
use crate::store::{Checkpoint, DiskChange, DiskChanges, LoadedRows, TableName, TypesByTable};
use crate::util::caught_panic::catch_handled_panic;
pub(super) use copy::FileCopy;
use totals::RowTotals;

/// The format of the data file, and of a directory without a log.
pub(super) const FORMAT: u32 = 1;

/// The format of a directory with a log.
pub(super) const FORMAT_WITH_LOG: u32 = 2;

const ROWS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");
const HEADER: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("header");

/// Rows are read once, at the start, so the cache serves only commits.
const CACHE_BYTES: usize = 8 << 20;

/// The first byte of a key: 0 for replicated tables, 1 for local ones.
const SCOPES: [u8; 2] = [0, 1];

/// The keys in the header that hold the types of tables, by scope.
const TYPES_KEYS: [&str; 2] = ["types", "local_types"];

type RowTable<'a> = Table<'a, &'static [u8], &'static [u8]>;

/// A key as the file has it, and its record, or `None` if it has none any more.
type KeyedChange = (Vec<u8>, Option<Record>);

/// Whose rows a file holds.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Owner {
    /// The name of the cluster.
    pub cluster: String,
    /// The name of the node.
    pub node: String,
}

/// What each commit writes besides rows. The arrays are by scope.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct FileState {
    owner: Owner,
    checkpoints: [Option<Checkpoint>; 2],
    /// The wrapping sum of the hashes of the rows.
    sums: [u64; 2],
}

/// Why a data file cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum DataFileError {
    /// The disk has failed; the file may be intact.
    #[error(transparent)]
    Io(io::Error),
    /// The content is wrong.
    #[error("{0}")]
    Damaged(String),
    /// A later release has written it.
    #[error("the data file has the newer format {0}")]
    NewerFormat(u32),
}

impl DataFileError {
    pub(super) fn is_disk_full(&self) -> bool {
        matches!(self, Self::Io(why) if matches!(why.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    }

    fn of_database(error: impl Into<redb::Error>) -> Self {
        let is_content =
            |why: &io::Error| matches!(why.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof);
        match error.into() {
            redb::Error::Io(why) if !is_content(&why) => Self::Io(why),
            error @ (redb::Error::PreviousIo | redb::Error::DatabaseAlreadyOpen | redb::Error::Backend(_)) => {
                Self::Io(io::Error::other(error.to_string()))
            }
            error => Self::Damaged(error.to_string()),
        }
    }
}

/// An open data file.
#[derive(Debug)]
pub struct DataFile {
    database: Database,
    state: FileState,
    /// [`RowTotals::bytes`] by scope. It is known once the rows have been read, or all replaced.
    row_bytes: [u64; 2],
    /// Whether it shows a commit whose sync has failed. The system may have those pages in its cache only.
    is_in_doubt: bool,
    /// The id of the directory, which each commit writes. Release 0.1.1 keeps it, and writes none.
    pub(super) directory: Option<u64>,
    /// The types of the tables when the file was opened, by scope.
    pub(super) types: [TypesByTable; 2],
    /// The position in the log, which each commit writes.
    pub(super) log: Option<LogPosition>,
    /// What the log of the last process has beyond the file.
    recovered: Commit,
}

impl DataFile {
    /// Opens or creates the file, verifies the checksums of all its pages, and reads its log.
    ///
    /// # Errors
    /// [`DataFileError`].
    pub fn open(volume: &dyn Volume) -> Result<Self, DataFileError> {
        let mut file = Self::open_without_log(volume)?;
        file.recover(volume).map(|()| file)
    }

    fn open_without_log(volume: &dyn Volume) -> Result<Self, DataFileError> {
        catch_damage(|| {
            let database =
                volume.open(settings().set_check_integrity_on_open(true)).map_err(DataFileError::of_database)?;
            let file = Self {
                state: read_state(&database)?,
                row_bytes: [0; 2],
                types: read_types(&database)?,
                directory: read_directory(&database),
                database,
                is_in_doubt: false,
                log: None,
                recovered: Commit::default(),
            };
            Ok(Self { log: file.read_log_position(), ..file })
        })
    }

    /// The state that is known to be on the disk, if there is one.
    pub(super) fn synced_state(&self) -> Option<FileState> {
        (!self.is_in_doubt).then(|| self.state.clone())
    }

    /// The room that the rows take within pages.
    pub(super) fn row_bytes(&self) -> u64 {
        self.row_bytes.iter().sum()
    }

    /// Opens the file after a failed commit. Unless it has the synced state, no stored row is trusted.
    pub(super) fn reopen(volume: &dyn Volume, synced: Option<&FileState>) -> Result<Self, DataFileError> {
        Self::open_without_log(volume).map(|file| Self { is_in_doubt: synced != Some(&file.state), ..file })
    }

    /// Who has written the file; `None` if it is new.
    pub fn owner(&self) -> Option<&Owner> {
        Some(&self.state.owner).filter(|_| self.state.checkpoints.iter().any(Option::is_some))
    }

    /// Reads the rows of the replicated and of the local tables. They are in the order of the file, including those
    /// from the log: a restore compares the adjacent shares of a key.
    ///
    /// # Errors
    /// [`DataFileError`], also if the rows are not those that were committed.
    pub fn read_rows(&mut self) -> Result<[LoadedRows; 2], DataFileError> {
        let mut rows = <[LoadedRows; 2]>::default();
        let mut totals = [RowTotals::default(); 2];
        let mut recovered = self.recovered_rows();
        let mut last_table = None;
        catch_damage(|| {
            let transaction = self.database.begin_read().map_err(DataFileError::of_database)?;
            let table = match transaction.open_table(ROWS) {
                Err(TableError::TableDoesNotExist(_)) if self.owner().is_none() => return Ok(()),
                table => table.map_err(DataFileError::of_database)?,
            };
            for stored in table.iter().map_err(DataFileError::of_database)? {
                let (key, value) = stored.map_err(DataFileError::of_database)?;
                let (key, value) = (key.value(), value.value());
                let mut is_replaced = false;
                while let Some(change) = recovered.next_if(|(changed, _)| changed[..] <= *key) {
                    is_replaced = change.0 == key;
                    push_recovered_row(&mut rows, change, &mut last_table)?;
                }
                let scope = scope_of(key)?;
                let (table, record) = decode_row(&key[1..], value, &mut last_table).ok_or_else(undecodable_row)?;
                totals[scope].add(key, value);
                if !is_replaced {
                    rows[scope].push(table, record);
                }
            }
            self.check_totals(&totals)
        })?;
        recovered.try_for_each(|change| push_recovered_row(&mut rows, change, &mut last_table))?;
        self.row_bytes = totals.map(|totals| totals.bytes);
        Ok(rows)
    }

    /// The last change of each key in the log, in the order of the file.
    fn recovered_rows(&self) -> Peekable<vec::IntoIter<KeyedChange>> {
        let mut rows = Vec::new();
        for (scope, changes) in SCOPES.into_iter().zip(&self.recovered.0) {
            rows.extend(last_changes_by_key(scope, changes.as_ref().map(|it| it.rows.clone()).unwrap_or_default()));
        }
        rows.into_iter().peekable()
    }

    fn check_totals(&self, totals: &[RowTotals; 2]) -> Result<(), DataFileError> {
        if totals.map(|totals| totals.hash_sum) != self.state.sums {
            return Err(DataFileError::Damaged("the checksum of its rows is wrong".to_owned()));
        }
        Ok(())
    }

    /// Writes the changes of the replicated and of the local tables, and returns when the disk has them.
    ///
    /// # Errors
    /// [`DataFileError`]. The file holds this commit or the one before, and must be opened again.
    pub fn commit(&mut self, owner: &Owner, changes: [Option<DiskChanges>; 2]) -> Result<(), DataFileError> {
        let mut state = FileState { owner: owner.clone(), ..self.state.clone() };
        self.row_bytes = catch_damage(|| self.write(&mut state, changes).map_err(DataFileError::of_database))?;
        (self.state, self.is_in_doubt) = (state, false);
        Ok(())
    }

    /// As [`commit`](Self::commit), for changes from the log.
    pub(super) fn commit_as_same_owner(&mut self, commit: Commit) -> Result<(), DataFileError> {
        self.commit(&self.state.owner.clone(), commit.0)
    }

    /// Whether these changes replace all rows, and have fewer bytes than the stored rows.
    pub(super) fn is_shrunk_by(&self, changes: &[Option<DiskChanges>; 2]) -> Result<bool, DataFileError> {
        if self.owner().is_none() || !changes.iter().all(|it| it.as_ref().is_some_and(|it| it.replaces_all)) {
            return Ok(false);
        }
        let mut new_bytes = 0;
        for (table, key, record) in changes.iter().flatten().flat_map(|changes| &changes.rows) {
            let Some(record) = record else { continue };
            let value = postcard::to_stdvec(&record.entry()).unwrap_or_default();
            new_bytes += (file_key(0, table, key).len() + value.len()) as u64;
        }
        catch_damage(|| {
            let transaction = self.database.begin_read().map_err(DataFileError::of_database)?;
            let table = transaction.open_table(ROWS).map_err(DataFileError::of_database)?;
            Ok(new_bytes < table.stats().map_err(DataFileError::of_database)?.stored_bytes())
        })
    }

    /// Gives the free pages to the file system. After an error, the file must be opened again.
    pub(super) fn compact(&mut self) -> Result<(), DataFileError> {
        // This moves pages and keeps the state, so the state would not show a sync that has failed.
        self.is_in_doubt = true;
        catch_damage(|| self.database.compact(CompactionMode::Balanced).map_err(DataFileError::of_database))?;
        self.is_in_doubt = false;
        Ok(())
    }

    /// Returns the new `row_bytes`.
    fn write(&self, state: &mut FileState, changes: [Option<DiskChanges>; 2]) -> Result<[u64; 2], redb::Error> {
        let mut row_bytes = self.row_bytes;
        let transaction = self.database.begin_write()?;
        let mut table = transaction.open_table(ROWS)?;
        for (scope, changes) in SCOPES.into_iter().zip(changes) {
            let Some(DiskChanges { replaces_all, rows, checkpoint, types, disk_list, down_disks }) = changes else {
                continue;
            };
            if scope == SCOPES[0] {
                disk_list::write_disk_list(&transaction, checkpoint.replica, disk_list, down_disks)?;
            }
            if let Some(types) = types {
                let types = postcard::to_stdvec(&types).map_err(io::Error::other)?;
                transaction.open_table(HEADER)?.insert(TYPES_KEYS[usize::from(scope)], &types[..])?;
            }
            let index = usize::from(scope);
            let mut totals = RowTotals { hash_sum: state.sums[index], bytes: row_bytes[index] };
            let mut rows = last_changes_by_key(scope, rows);
            if replaces_all {
                let mut none = Vec::new();
                totals = keep_equal_rows(&mut table, scope, if self.is_in_doubt { &mut none } else { &mut rows })?;
            }
            write_rows(&mut table, rows, &mut totals)?;
            state.sums[index] = totals.hash_sum;
            state.checkpoints[index] = Some(checkpoint);
            row_bytes[index] = totals.bytes;
        }
        drop(table);
        self.write_header(&transaction, state)?;
        transaction.commit()?;
        Ok(row_bytes)
    }

    fn write_header(&self, transaction: &WriteTransaction, state: &FileState) -> Result<(), redb::Error> {
        let mut header = transaction.open_table(HEADER)?;
        if let Some(directory) = self.directory {
            header.insert("directory", &directory.to_be_bytes()[..])?;
        }
        self.write_log_position(&mut header, state)?;
        header.insert("format", &FORMAT.to_be_bytes()[..])?;
        header.insert("state", &postcard::to_stdvec(state).map_err(io::Error::other)?[..])?;
        Ok(())
    }
}

fn settings() -> redb::Builder {
    let mut settings = Database::builder();
    settings.set_cache_size(CACHE_BYTES);
    settings
}

fn scope_of(key: &[u8]) -> Result<usize, DataFileError> {
    SCOPES.iter().position(|scope| key.first() == Some(scope)).ok_or_else(undecodable_row)
}

fn push_recovered_row(
    rows: &mut [LoadedRows; 2],
    (key, record): KeyedChange,
    last_table: &mut Option<TableName>,
) -> Result<(), DataFileError> {
    if let Some(record) = record {
        rows[scope_of(&key)?].push(decode_key(&key[1..], last_table).ok_or_else(undecodable_row)?.0, record);
    }
    Ok(())
}

fn undecodable_row() -> DataFileError {
    DataFileError::Damaged("a row cannot be decoded".to_owned())
}

fn file_key(scope: u8, table: &TableName, key: &[u8]) -> Vec<u8> {
    let name = table.as_str().as_bytes();
    [&[scope, u8::try_from(name.len()).unwrap_or(u8::MAX)], name, key].concat()
}

/// The last change of each key, in the order of the file, so that each page is written once.
fn last_changes_by_key(scope: u8, changes: Vec<DiskChange>) -> Vec<KeyedChange> {
    let with_file_key = |(table, key, record): DiskChange| (file_key(scope, &table, &key), record);
    let mut changes: Vec<KeyedChange> = changes.into_iter().rev().map(with_file_key).collect();
    changes.sort_by(|one, other| one.0.cmp(&other.0));
    changes.dedup_by(|earlier, last| earlier.0 == last.0);
    changes
}

/// Deletes the stored rows of a scope, except those that are among `rows`; these need no write, and are taken out of
/// `rows`. Returns their totals. A nearly full disk has no room for a second copy of all rows.
fn keep_equal_rows(table: &mut RowTable<'_>, scope: u8, rows: &mut Vec<KeyedChange>) -> Result<RowTotals, redb::Error> {
    let mut is_stored = vec![false; rows.len()];
    let mut totals = RowTotals::default();
    table.retain_in(&[scope][..]..&[scope + 1][..], |key, value| {
        let Ok(index) = rows.binary_search_by(|row| row.0[..].cmp(key)) else { return false };
        let encoded = rows[index].1.as_ref().and_then(|record| postcard::to_stdvec(&record.entry()).ok());
        is_stored[index] = encoded.as_deref() == Some(value);
        if is_stored[index] {
            totals.add(key, value);
        }
        is_stored[index]
    })?;
    let mut is_stored = is_stored.into_iter();
    rows.retain(|_| is_stored.next() == Some(false));
    Ok(totals)
}

fn write_rows(table: &mut RowTable<'_>, rows: Vec<KeyedChange>, totals: &mut RowTotals) -> Result<(), redb::Error> {
    let mut value = Vec::new();
    for (key, record) in rows {
        if let Some(record) = &record {
            value.clear();
            value = postcard::to_extend(&record.entry(), value).map_err(io::Error::other)?;
        }
        set_row(table, &key, record.map(|_| &value[..]), totals)?;
    }
    Ok(())
}

fn set_row(table: &mut RowTable<'_>, key: &[u8], value: Option<&[u8]>, totals: &mut RowTotals) -> redb::Result {
    let former = if let Some(value) = value {
        totals.add(key, value);
        table.insert(key, value)?
    } else {
        table.remove(key)?
    };
    if let Some(former) = former {
        totals.remove(key, former.value());
    }
    Ok(())
}

fn read_state(database: &Database) -> Result<FileState, DataFileError> {
    let transaction = database.begin_read().map_err(DataFileError::of_database)?;
    let header = match transaction.open_table(HEADER) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(FileState::default()),
        header => header.map_err(DataFileError::of_database)?,
    };
    let read = |key| Ok(header.get(key).map_err(DataFileError::of_database)?.map(|value| value.value().to_vec()));
    let unreadable = || DataFileError::Damaged("its header cannot be decoded".to_owned());
    match read("format")?.and_then(|bytes| bytes.try_into().ok()).map(u32::from_be_bytes) {
        Some(FORMAT) => read("state")?.and_then(|bytes| postcard::from_bytes(&bytes).ok()).ok_or_else(unreadable),
        Some(format) if format > FORMAT => Err(DataFileError::NewerFormat(format)),
        _ => Err(unreadable()),
    }
}

fn read_directory(database: &Database) -> Option<u64> {
    let header = database.begin_read().ok()?.open_table(HEADER).ok()?;
    let stored = header.get("directory").ok()??;
    stored.value().try_into().ok().map(u64::from_be_bytes)
}

/// Types that are missing or do not decode are adopted anew: they are no reason to set the rows aside.
fn read_types(database: &Database) -> Result<[TypesByTable; 2], DataFileError> {
    let mut types = <[TypesByTable; 2]>::default();
    let transaction = database.begin_read().map_err(DataFileError::of_database)?;
    let header = match transaction.open_table(HEADER) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(types),
        header => header.map_err(DataFileError::of_database)?,
    };
    for (key, types) in TYPES_KEYS.into_iter().zip(&mut types) {
        if let Some(bytes) = header.get(key).map_err(DataFileError::of_database)? {
            *types = postcard::from_bytes(bytes.value()).unwrap_or_default();
        }
    }
    Ok(types)
}

/// Splits a key without its scope. It shares the name of its table with the last row, if it can.
fn decode_key<'a, 'k>(key: &'k [u8], last_table: &'a mut Option<TableName>) -> Option<(&'a TableName, &'k [u8])> {
    let (length, rest) = key.split_first()?;
    let (name, key) = rest.split_at_checked(usize::from(*length))?;
    if last_table.as_ref().is_none_or(|table| table.as_str().as_bytes() != name) {
        *last_table = TableName::new(str::from_utf8(name).ok()?).ok();
    }
    Some((last_table.as_ref()?, key))
}

fn decode_row<'a>(key: &[u8], value: &[u8], last_table: &'a mut Option<TableName>) -> Option<(&'a TableName, Record)> {
    let (table, key) = decode_key(key, last_table)?;
    Some((table, to_record(key, postcard::from_bytes(value).ok()?)?))
}

/// The database may panic on a page that is damaged.
fn catch_damage<T>(access: impl FnOnce() -> Result<T, DataFileError>) -> Result<T, DataFileError> {
    catch_handled_panic(access)
        .unwrap_or_else(|_| Err(DataFileError::Damaged("the database panicked while accessing it".to_owned())))
}
