//! Syncs a directory and its files, so that they outlast a power cut.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::util::log::log;
use crate::util::text::Escaped;

static HAS_WARNED: AtomicBool = AtomicBool::new(false);

/// Syncs a directory. Blocks. If its file system has no such operation, as CIFS and some FUSE file systems, this
/// succeeds, and logs one warning for the process.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    // Elsewhere a directory cannot be opened as a file.
    if !cfg!(unix) {
        return Ok(());
    }
    match sync_file(&File::open(path)?) {
        Err(why) if matches!(why.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
            if !HAS_WARNED.swap(true, Ordering::Relaxed) {
                log!(warn,
                    target: "unisono::directory_sync",
                    "the file system of {path:?} cannot fsync a directory: {}; a power failure may lose a file that \
                     was just created or renamed there",
                    Escaped(&why)
                );
            }
            Ok(())
        }
        result => result,
    }
}

/// Syncs a file. Blocks. On macOS, `sync_all` also flushes the cache of the drive, which SMB and some other volumes
/// refuse. They get a plain `fsync`.
pub(crate) fn sync_file(file: &File) -> io::Result<()> {
    let result = file.sync_all();
    #[cfg(target_vendor = "apple")]
    if let Err(why) = &result {
        use rustix::io::Errno;
        if let Some(Errno::NOTSUP | Errno::NOTTY | Errno::INVAL) = Errno::from_io_error(why) {
            return Ok(rustix::fs::fsync(file)?);
        }
    }
    result
}
