//! Commits to a disk that was full.
//!
//! Only a commit that makes the rows smaller may use the reserve. Any other would keep that room, and then no removal
//! could be stored any more.

use super::data_file::{DataFile, DataFileError, Owner};
use super::volume::Volume;
use crate::store::DiskChanges;

/// Commits changes that replace all rows, after a commit has failed for lack of room.
pub(super) fn commit_to_full_disk(
    volume: &dyn Volume,
    file: &mut DataFile,
    owner: &Owner,
    changes: [Option<DiskChanges>; 2],
) -> Result<(), DataFileError> {
    let uses_reserve = file.is_shrunk_by(&changes)? && volume.release_reserve();
    file.commit(owner, changes)?;
    if uses_reserve {
        // The freed pages are inside the file, and the next reserve needs their room.
        file.compact()?;
    }
    Ok(())
}
