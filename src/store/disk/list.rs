//! The store's side of the list of disks: its rows go to the disk as a whole, and the engine can wait for that.
//!
//! A data file keeps them apart from its other rows. An earlier release would load such rows, and never update them.

use std::sync::atomic::Ordering;

use crate::crdt::Record;
use crate::store::Store;
use crate::store::rows::row::TableName;
use crate::store::state::disk_log::DownDisks;
use crate::store::state::durable::DISK_LIST_TABLE;

impl Store {
    /// The rows of the list, with its tombstones.
    pub(super) fn disk_list_records(&self) -> Vec<Record> {
        let table = self.table(&TableName::system(DISK_LIST_TABLE));
        table.snapshot().into_filter_map(|record| Some(record.clone())).collect()
    }

    /// Has these written to the disk, unless it has them.
    pub(crate) fn set_down_disks(&self, down: DownDisks) {
        if let Some(log) = self.lock().disk_log.as_mut().filter(|log| log.list.down.as_ref() != Some(&down)) {
            log.list.down = Some(down);
            log.on_list_changed(false);
        }
    }

    /// Whether this node or another member has ever had a data directory, as far as this process knows.
    pub(crate) fn has_known_disk(&self) -> bool {
        self.has_known_disk.load(Ordering::Acquire)
    }

    pub(crate) fn note_known_disk(&self) {
        self.has_known_disk.store(true, Ordering::Release);
    }

    /// The number of commits so far, if this replica has a disk that works, and that lacks a disk which another member
    /// has added to the list.
    pub(crate) fn commits_if_joiner_is_unstored(&self) -> Option<u64> {
        self.journaled_read(|| {
            let core = self.lock();
            let list = &core.disk_log.as_ref()?.list;
            list.lacks_joiner().then_some(list.commits)
        })
    }

    /// Says whether the disk has the changes that were taken last.
    #[cfg(feature = "storage")]
    pub(crate) fn on_commit_ended(&self, is_stored: bool) {
        let mut core = self.lock();
        let Some(log) = &mut core.disk_log else { return };
        let lacked_joiner = log.list.lacks_joiner();
        log.list.is_committing_joiner = false;
        log.list.commits += 1;
        log.list.has_commit_failed = !is_stored;
        drop(core);
        if lacked_joiner {
            self.wake_engine();
        }
    }
}
