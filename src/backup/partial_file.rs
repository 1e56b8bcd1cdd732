//! Files that only their owner can read, and that replace a former file only when they are complete.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Seek};
use std::path::{Path, PathBuf};

use super::error::BackupError;
use super::format::{BackupSummary, check_backup};
use crate::util::directory_sync::{sync_directory, sync_file};

/// The name of a file that is being written. The file is removed when this is dropped.
struct PartialFile(Option<PathBuf>);

impl PartialFile {
    /// Creates `PATH.N.partial`, with the first number that is free. Follows no link.
    fn create(path: &Path) -> io::Result<(Self, File)> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create_new(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        for number in 1..=u16::MAX {
            let mut partial = path.as_os_str().to_owned();
            partial.push(format!(".{number}.partial"));
            match options.open(&partial) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                opened => return opened.map(|file| (Self(Some(partial.into())), file)),
            }
        }
        Err(io::Error::other("too many `.partial` files exist next to the target file"))
    }

    fn rename(mut self, to: &Path) -> io::Result<()> {
        self.0.iter().try_for_each(|partial| fs::rename(partial, to))?;
        // Another export may use the name from now on.
        self.0 = None;
        Ok(())
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        if let Some(partial) = &self.0 {
            let _ = fs::remove_file(partial);
        }
    }
}

/// Lets `write` fill a file beside `path`, syncs that file, and renames it to `path`.
pub(crate) fn replace_file<T, E: From<io::Error>>(
    path: &Path,
    write: impl FnOnce(&mut File) -> Result<T, E>,
) -> Result<T, E> {
    if path.symlink_metadata().is_ok_and(|former| !former.is_file()) {
        return Err(io::Error::new(ErrorKind::AlreadyExists, "the path exists and is not a regular file").into());
    }
    let (partial, mut file) = PartialFile::create(path)?;
    let written = write(&mut file)?;
    sync_file(&file)?;
    drop(file);
    partial.rename(path)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    sync_directory(directory.unwrap_or(Path::new(".")))?;
    Ok(written)
}

/// Creates a file in the temporary directory that has no name, so that it ends with its handle.
#[cfg(feature = "inspector")]
pub(crate) fn create_unnamed_file() -> io::Result<File> {
    let path = std::env::temp_dir().join(format!("unisono-import-{}", std::process::id()));
    PartialFile::create(&path).map(|(_removed, file)| file)
}

/// Copies a backup, such as the response of the inspector's `/api/export` route, to a file, and returns its summary.
///
/// The copy is written to a temporary file next to `path`, and replaces any existing file only after it is
/// [verified](check_backup). On Unix, only the file's owner can read it. This function needs no running node. It blocks
/// the calling thread.
///
/// # Errors
///
/// Returns a [`BackupError`] if reading or writing fails, if `path` exists and is not a regular file, or if the backup
/// fails verification.
pub fn save_backup(mut reader: impl Read, path: impl AsRef<Path>) -> Result<BackupSummary, BackupError> {
    replace_file(path.as_ref(), |file| {
        io::copy(&mut reader, file)?;
        file.rewind()?;
        check_backup(file)
    })
}
