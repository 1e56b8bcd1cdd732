//! Merges the log of a data directory without a node, for a rollback after a crash.

use std::io;
use std::path::Path;

use super::data_file::{DataFile, DataFileError};
use super::directory::Directory;
use super::error::StorageError;
use super::volume::Volume as _;
use super::write_ahead_log::WriteAheadLog;

/// Leaves a data directory as a graceful stop does. Blocks.
///
/// # Errors
/// [`StorageError`], also if the directory is damaged: only a node quarantines files.
pub fn merge_log(path: &Path) -> Result<(), StorageError> {
    let directory = Directory::lock_existing(path)?;
    directory.release_log_reserve();
    let merge = || {
        let mut file = DataFile::open(&directory)?;
        // The sums of the rows are checked before they are changed.
        file.read_rows()?;
        WriteAheadLog::new(file.take_recovered()).end(&directory, &mut file)
    };
    merge().map_err(|error| match error {
        DataFileError::Io(why) => StorageError::Io { path: path.to_owned(), why },
        other => StorageError::Io { path: path.to_owned(), why: io::Error::other(other.to_string()) },
    })
}
