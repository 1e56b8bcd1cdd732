//! [`Volume`]: the place of a data file, real or simulated.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use redb::StorageBackend;

/// The place of one data file and its log. Its user has it alone.
pub trait Volume: fmt::Debug + Send + Sync {
    /// The directory, for messages.
    fn path(&self) -> &Path;

    /// Opens the data file with these settings, or creates it.
    ///
    /// # Errors
    /// Those of the database.
    fn open(&self, settings: &redb::Builder) -> Result<redb::Database, redb::DatabaseError>;

    /// Creates an empty database that may become the data file, in place of any former one.
    ///
    /// # Errors
    /// Those of the database.
    fn create_new_file(&self, settings: &redb::Builder) -> Result<redb::Database, redb::DatabaseError>;

    /// Makes that file the data file, in one step. The next [`open`](Self::open) makes this outlast a power cut.
    ///
    /// # Errors
    /// Those of the file system.
    fn rename_new_file(&self) -> io::Result<()>;

    /// Deletes that file, if there is one.
    fn discard_new_file(&self);

    /// Opens the log, if there is one.
    ///
    /// # Errors
    /// Those of the file system.
    fn open_log(&self) -> io::Result<Option<Box<dyn StorageBackend>>>;

    /// Creates an empty log. From then on, a release that knows no log refuses this place.
    ///
    /// # Errors
    /// Those of the file system.
    fn create_log(&self) -> io::Result<Box<dyn StorageBackend>>;

    /// Frees the room that is held back for the rows in the log. Returns whether there was any.
    fn release_log_reserve(&self) -> bool {
        false
    }

    /// Deletes the log, if there is one. It is closed.
    ///
    /// # Errors
    /// Those of the file system.
    fn remove_log(&self) -> io::Result<()>;

    /// The length of a log, in bytes.
    fn log_bytes(&self) -> usize;

    /// Whether the log has been deleted or replaced since it was created.
    fn has_lost_log(&self) -> bool {
        false
    }

    /// Whether no other thread may use it.
    fn is_simulated(&self) -> bool {
        false
    }

    /// Marks the place as that of this cluster, once its data file has passed the checks.
    ///
    /// # Errors
    /// Those of the file system.
    fn claim(&self) -> io::Result<()> {
        Ok(())
    }

    /// Renames the data file, which is closed, to a name that begins with `label` and is not in use. Returns its path.
    /// A log gets the same name, with its own extension.
    ///
    /// # Errors
    /// Those of the file system.
    fn set_aside(&self, label: &str) -> io::Result<PathBuf>;

    /// Deletes the data file, which is closed, and has never held a row.
    ///
    /// # Errors
    /// Those of the file system.
    fn discard(&self) -> io::Result<()>;

    /// The length of the data file, in bytes.
    fn file_bytes(&self) -> u64;

    /// Whether another file has taken the name of the data file since that was opened.
    fn is_replaced(&self) -> bool {
        false
    }

    /// The paths of all files in this place.
    ///
    /// # Errors
    /// Those of the file system.
    fn files(&self) -> io::Result<Vec<PathBuf>>;

    /// Holds room back for a commit that removes rows, as far as there is room.
    fn keep_reserve(&self) {}

    /// Frees that room. Returns whether this place keeps a reserve.
    fn release_reserve(&self) -> bool {
        false
    }
}
