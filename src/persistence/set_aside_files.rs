//! Finds the data files that were set aside. Their names are the only record, so deleting a file ends its finding.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::disk::Disk;
use super::volume::Volume;

/// How often an idle writer looks whether the files are still there.
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// Puts the files of a volume that were set aside into the status. Blocks.
pub(super) fn list(volume: &dyn Volume, disk: &Disk) {
    let Ok(mut files) = volume.files() else { return };
    files.retain(|path| is_set_aside(path));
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

fn is_set_aside(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let parts = name.strip_suffix(".redb").and_then(|stem| stem.split_once('-'));
    matches!(parts, Some(("stale" | "damaged", number)) if number.parse::<u64>().is_ok())
}

/// Events and recordings can hold only paths that are valid Unicode.
pub(super) fn as_unicode(path: PathBuf) -> PathBuf {
    path.to_string_lossy().into_owned().into()
}
