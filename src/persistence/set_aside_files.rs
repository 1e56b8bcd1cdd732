//! Finds the data files that were set aside. Their names are the only record, so deleting a file ends its finding.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::disk::Disk;
use super::volume::Volume;

/// How often an idle writer looks whether the files are still there.
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// Puts the files of a volume that were set aside into the status. Blocks.
pub(super) fn list(volume: &dyn Volume, disk: &Disk) {
    let Ok(mut files) = volume.files() else { return };
    files.retain(|path| matches!(reason_in_name(path), Some("stale" | "damaged")));
    files.sort();
    disk.progress.send_modify(|progress| progress.status.set_aside_files = files);
}

/// As [`list`], if this node knows that a file was set aside.
pub(super) fn refresh(volume: &dyn Volume, disk: &Disk) {
    let has_set_aside = disk.progress.borrow().status.set_aside.is_some();
    if has_set_aside || are_listed(disk) {
        list(volume, disk);
    }
}

/// Waits until the next [`refresh`] is due; for ever if no file is listed.
pub(super) async fn refresh_due(disk: &Disk) {
    if !are_listed(disk) {
        return std::future::pending().await;
    }
    tokio::time::sleep(LIST_INTERVAL).await;
}

fn are_listed(disk: &Disk) -> bool {
    !disk.progress.borrow().status.set_aside_files.is_empty()
}

/// One of the files of a volume that were set aside as damaged. Blocks.
pub(super) fn find_damaged(volume: &dyn Volume) -> io::Result<Option<PathBuf>> {
    Ok(volume.files()?.into_iter().filter(|path| reason_in_name(path) == Some("damaged")).max().map(as_unicode))
}

/// The first part of a name such as `damaged-1.redb`.
fn reason_in_name(path: &Path) -> Option<&str> {
    let (reason, number) = path.file_name()?.to_str()?.strip_suffix(".redb")?.split_once('-')?;
    number.parse::<u64>().is_ok().then_some(reason)
}

/// Events and recordings can hold only paths that are valid Unicode.
pub(super) fn as_unicode(path: PathBuf) -> PathBuf {
    path.to_string_lossy().into_owned().into()
}
