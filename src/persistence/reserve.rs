//! The reserve: a file that holds room for a commit that removes rows from a full disk.
//!
//! A commit copies each page that it changes, so a removal needs room before it frees any.

use std::fs::{File, Metadata};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use xxhash_rust::xxh3::xxh3_64;

/// The least size of the reserve, and the step by which it grows.
const STEP_BYTES: u64 = 128 << 10;
const MAX_RESERVE_BYTES: u64 = 64 << 20;

/// Keeps the file of the reserve at a quarter of the data file.
#[derive(Debug, Default)]
pub(super) struct Reserve {
    /// The size that was last tried. The file is smaller if the disk had no room for that.
    tried_bytes: AtomicU64,
}

impl Reserve {
    /// Resizes the reserve, if the data file has grown by a step or has shrunk to less than half.
    pub(super) fn fit(&self, data_file: &Metadata, open: impl FnOnce() -> io::Result<File>) -> io::Result<()> {
        let quarter = allocated_bytes(data_file) / 4;
        let wanted = quarter.next_multiple_of(STEP_BYTES).clamp(STEP_BYTES, MAX_RESERVE_BYTES);
        if (wanted..=2 * wanted).contains(&self.tried_bytes.load(Ordering::Relaxed)) {
            return Ok(());
        }
        self.tried_bytes.store(wanted, Ordering::Relaxed);
        let mut file = open()?;
        let former = file.seek(SeekFrom::End(0))?;
        if append_noise(&mut file, former, wanted).is_ok() {
            return file.set_len(wanted);
        }
        // The reserve must not be what fills the disk.
        let reached = file.metadata()?.len();
        file.set_len(former.max(reached / 2))
    }

    /// Gives the room to the file system, until the next [`fit`](Self::fit).
    pub(super) fn release(&self, file: &File) -> io::Result<()> {
        self.tried_bytes.store(0, Ordering::Relaxed);
        file.set_len(0)?;
        // Some file systems reuse blocks only after that.
        file.sync_all()
    }
}

/// Zeros would take no room on a file system that compresses.
pub(super) fn append_noise(file: &mut File, mut length: u64, wanted: u64) -> io::Result<()> {
    // Such a file system compresses no more than a step at a time.
    let noise: Vec<u8> = (0..STEP_BYTES / 8).flat_map(|number| xxh3_64(&number.to_le_bytes()).to_le_bytes()).collect();
    while length < wanted {
        file.write_all(&noise)?;
        length += STEP_BYTES;
    }
    Ok(())
}

/// Whether an attempt to take this room is known to fail. It would fill the disk for other programs too.
#[cfg(any(target_os = "linux", target_vendor = "apple"))]
pub(super) fn lacks_room(directory: &Path, bytes: u64) -> bool {
    // A file system without a size reports no blocks.
    rustix::fs::statvfs(directory).is_ok_and(|it| it.f_blocks > 0 && it.f_bavail.saturating_mul(it.f_frsize) < bytes)
}

#[cfg(not(any(target_os = "linux", target_vendor = "apple")))]
pub(super) fn lacks_room(_: &Path, _: u64) -> bool {
    false
}

/// The data file has holes.
#[cfg(unix)]
fn allocated_bytes(file: &Metadata) -> u64 {
    std::os::unix::fs::MetadataExt::blocks(file).saturating_mul(512)
}

#[cfg(not(unix))]
fn allocated_bytes(file: &Metadata) -> u64 {
    file.len()
}
