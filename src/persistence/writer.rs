//! Commits the changes of the store to a data file and its log.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::commit::Commit;
use super::compaction::Compaction;
use super::data_file::{DataFile, DataFileError, FileState, Owner};
use super::disk::Disk;
use super::full_disk::commit_to_full_disk;
use super::set_aside_files::{self, as_unicode};
use super::volume::Volume;
use super::write_ahead_log::WriteAheadLog;
use crate::engine::{Event, SetAsideReason};
use crate::store::{Store, TypeChange};
use crate::time::{ExponentialBackoff, Now};
use crate::util::log::log;
use crate::util::text::Escaped;

/// How long changes are collected for one commit, unless a caller waits.
const COMMIT_DELAY: Duration = Duration::from_millis(5);

/// The first and the longest pause after a commit that failed.
const MIN_RETRY_PAUSE: Duration = Duration::from_millis(100);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(5);

/// What a round has written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Written {
    Nothing,
    ToLog,
    ToDataFile,
}

/// Commits the changes of a store. Dropping it closes the file and frees the volume.
#[derive(Debug)]
pub struct DiskWriter {
    /// `None` after a failure, and during a merge.
    file: Option<DataFile>,
    log: WriteAheadLog,
    /// After a failure: the state of the last commit that is known to be on the disk.
    synced: Option<FileState>,
    /// `None` only while this is dropped.
    volume: Option<Box<dyn Volume>>,
    /// Whether the file was set aside, and no new one has been set up yet.
    is_creating: bool,
    /// Whether the last round failed for lack of room.
    is_full: bool,
    compaction: Compaction,
    commit_interval: Duration,
    owner: Owner,
    directory: u64,
    store: Arc<Store>,
    disk: Arc<Disk>,
}

impl DiskWriter {
    pub(super) fn new(
        mut file: DataFile,
        volume: Box<dyn Volume>,
        owner: Owner,
        directory: u64,
        store: Arc<Store>,
        disk: Arc<Disk>,
        commit_interval: Duration,
    ) -> Self {
        Self {
            log: WriteAheadLog::new(file.take_recovered()),
            file: Some(file),
            synced: None,
            volume: Some(volume),
            is_creating: false,
            is_full: false,
            compaction: Compaction::new(),
            commit_interval,
            owner,
            directory,
            store,
            disk,
        }
    }

    /// The handle for the node.
    pub fn disk(&self) -> Arc<Disk> {
        Arc::clone(&self.disk)
    }

    /// Writes until the disk is closed. Each commit blocks the thread, so a real disk needs a thread of its own.
    pub async fn run(mut self, clock: impl Fn() -> Now, emit: impl Fn(Event)) {
        let disk = self.disk();
        let mut backoff = ExponentialBackoff::new(MIN_RETRY_PAUSE, MAX_RETRY_PAUSE);
        let mut retry_pause = None;
        let mut is_last = false;
        let mut round_began = Instant::now();
        while !is_last {
            let due = async {
                if let Some(pause) = retry_pause {
                    return sleep(pause).await;
                }
                let interval_over = async {
                    disk.deferred.notified().await;
                    // The row may have waited since then, if that round was slow.
                    sleep_until(round_began + self.commit_interval.saturating_sub(COMMIT_DELAY)).await;
                };
                let collected = async {
                    tokio::select! { biased; () = disk.changed.notified() => {}, () = interval_over => {} }
                    disk.progress.send_if_modified(|progress| {
                        progress.behind_since.get_or_insert_with(Instant::now);
                        false
                    });
                    sleep(COMMIT_DELAY).await;
                };
                tokio::select! {
                    biased;
                    () = disk.awaited.notified() => {}
                    () = collected => {}
                    () = set_aside_files::refresh_due(&disk) => {}
                    () = self.compaction.due() => {}
                    () = self.log.due() => {}
                }
            };
            is_last = tokio::select! { biased; () = disk.closing.notified() => true, () = due => false };
            round_began = Instant::now();
            if self.run_round(clock(), &emit) {
                backoff.reset();
                retry_pause = None;
                if !is_last {
                    self.compact();
                    self.begin_log();
                }
            } else {
                retry_pause = Some(backoff.next_pause());
            }
        }
        let _ = self.end_log();
    }

    /// A node has no log until it has joined.
    fn begin_log(&mut self) {
        let (Some(volume), Some(file)) = (self.volume.as_deref(), &mut self.file) else { return };
        if self.store.is_open() && self.log.begin(volume, file).is_err() {
            self.check_file_in_next_round();
        }
    }

    /// That round opens whichever file has the name, while the store still has all rows, and reports a failure.
    fn check_file_in_next_round(&mut self) {
        self.close_file();
        self.rewrite_all();
        self.disk.changed.notify_one();
    }

    /// Leaves all rows in the data file. After an error, the log keeps them.
    fn end_log(&mut self) -> Result<(), DataFileError> {
        if let Some(volume) = &self.volume {
            volume.release_log_reserve();
        }
        let merged = self.log.finish_merge(&mut self.file);
        let (Some(volume), Some(file)) = (self.volume.as_deref(), &mut self.file) else { return Ok(()) };
        self.compaction.note_changes(self.log.unmerged());
        merged.and_then(|()| self.log.end(volume, file)).inspect_err(|why| {
            log!(warn, why = %Escaped(why), "the log was not merged into the data file, and stays beside it");
        })
    }

    /// Commits what has changed, reports the result, and returns whether the disk has everything.
    fn run_round(&mut self, now: Now, emit: &impl Fn(Event)) -> bool {
        let round = self.disk.rounds_begun.fetch_add(1, Ordering::SeqCst) + 1;
        // The lag also grows while a commit hangs, and includes the wait for the round before. This wakes no caller.
        self.disk.progress.send_if_modified(|progress| {
            let began = progress.awaited_since.take().unwrap_or_else(Instant::now);
            progress.behind_since.get_or_insert(began);
            false
        });
        let was_merging = self.log.is_merging();
        let mut result = self.commit(now, emit);
        if let (Err(why), Some(volume)) = (&result, self.volume.as_deref()) {
            let had_copy = self.compaction.has_copy();
            if had_copy {
                self.compaction.on_failure(volume, why);
            }
            // The copy or the log may have taken the room.
            if why.is_disk_full() && (volume.release_log_reserve() || had_copy) {
                self.close_file();
                self.rewrite_all();
                result = self.commit(now, emit);
            }
        }
        self.is_full = result.as_ref().is_err_and(DataFileError::is_disk_full);
        let result = result.map_err(|error| error.to_string());
        if result.is_err() {
            // After a failed sync, it is unknown what the disk holds.
            self.close_file();
            self.rewrite_all();
        }
        self.store.on_commit_ended(result.is_ok());
        let mut file_bytes = None;
        if let Some(volume) = &self.volume {
            // The callers of an append do not wait for questions about a data file that has not changed.
            if was_merging || result != Ok(Written::ToLog) {
                volume.keep_reserve();
                file_bytes = Some(volume.file_bytes());
            }
            set_aside_files::refresh(&**volume, &self.disk);
        }
        let had_failed = self.disk.progress.borrow().status.error.is_some();
        self.disk.progress.send_modify(|progress| {
            progress.status.file_bytes = file_bytes.unwrap_or(progress.status.file_bytes);
            progress.status.error = result.clone().err();
            progress.status.failures += u64::from(result.is_err());
            if let Ok(written) = result {
                (progress.round, progress.behind_since) = (round, None);
                progress.status.commits += u64::from(written != Written::Nothing);
            }
        });
        // After the state, so that a reader of the event finds it.
        match &result {
            Err(why) if !had_failed => emit(Event::StorageFailed { why: why.clone() }),
            Ok(_) if had_failed => emit(Event::StorageResumed),
            _ => {}
        }
        self.disk.round_ended.notify_waiters();
        result.is_ok()
    }

    fn commit(&mut self, now: Now, emit: &impl Fn(Event)) -> Result<Written, DataFileError> {
        if let Some(age) = self.store.stale_disk_age() {
            let _ = self.end_log();
            self.close_file();
            self.set_aside("stale", SetAsideReason::Stale { age }, emit)?;
            // The new file does not stand for the former one in the list of disks.
            self.directory = self.store.replica().0;
            self.rewrite_all();
            self.store.set_stale_disk_age(None);
        }
        if self.log.has_merge_ended() {
            self.log.finish_merge(&mut self.file)?;
        }
        if self.log.is_merge_due() {
            self.begin_merge()?;
        }
        if self.file.is_none() && !self.log.is_merging() {
            let file = self.reopen(emit)?;
            if self.file.insert(file).checkpoints()[0].is_none() {
                self.log.forget_unmerged();
            }
        }
        let commit = Commit([self.store.take_disk_changes(now), self.store.unsent().take_disk_changes(now)]);
        for (store, changes) in [&self.store, self.store.unsent()].into_iter().zip(&commit.0) {
            // Before its first changes, a store does not know which of its tables have rows.
            if changes.is_none() {
                continue;
            }
            for TypeChange { table, stored, ours } in store.take_new_type_changes() {
                emit(Event::StoredTypesDiffer { table, stored, ours });
            }
        }
        if commit.is_empty() {
            return self.check_file_has_its_name().map(|()| Written::Nothing);
        }
        let contexts = commit.0.each_ref().map(|changes| changes.as_ref().map(|it| it.checkpoint.context.clone()));
        let written = if self.prepare_append(&commit)? {
            self.log.append(commit).map_err(DataFileError::Io)?;
            Written::ToLog
        } else {
            self.commit_to_data_file(commit)?;
            Written::ToDataFile
        };
        self.check_file_has_its_name()?;
        self.disk.progress.send_if_modified(|progress| {
            for (committed, context) in progress.committed.iter_mut().zip(contexts) {
                if let Some(context) = context {
                    *committed = context;
                }
            }
            false
        });
        Ok(written)
    }

    /// Makes room for a commit in the log. Returns `false` if it has to go to the data file.
    fn prepare_append(&mut self, commit: &Commit) -> Result<bool, DataFileError> {
        // Merges would keep the data file from the steps of a compaction.
        if commit.is_large() || self.compaction.has_copy() {
            return Ok(false);
        }
        let has_room = self.log.prepare(commit).map_err(DataFileError::Io)?;
        if has_room == Some(false) {
            self.begin_merge()?;
        }
        Ok(has_room.is_some())
    }

    /// Waits for the merge before, so a log that fills faster than it is merged slows the commits down.
    fn begin_merge(&mut self) -> Result<(), DataFileError> {
        self.log.finish_merge(&mut self.file)?;
        let (Some(volume), Some(file)) = (self.volume.as_deref(), self.file.take()) else { return Err(not_open()) };
        self.synced = file.synced_state();
        self.compaction.note_changes(self.log.unmerged());
        self.log.begin_merge(volume, file).map_err(DataFileError::Io)
    }

    fn commit_to_data_file(&mut self, commit: Commit) -> Result<(), DataFileError> {
        self.log.finish_merge(&mut self.file)?;
        let (Some(volume), Some(file)) = (self.volume.as_deref(), &mut self.file) else { return Err(not_open()) };
        file.directory = Some(self.directory);
        self.compaction.note_commit(volume, &commit);
        self.compaction.note_changes(self.log.unmerged());
        self.log.bypass(volume, file, (&self.owner, commit), |file, owner, all| {
            if self.is_full { commit_to_full_disk(volume, file, owner, all.0) } else { file.commit(owner, all.0) }
        })
    }

    /// The system accepts writes to a file that has no name any more. No earlier commit counts then.
    fn check_file_has_its_name(&self) -> Result<(), DataFileError> {
        let why = match &self.volume {
            Some(volume) if volume.file_bytes() == 0 => "the data file was deleted",
            Some(volume) if volume.is_replaced() => "another program has replaced the data file",
            Some(volume) if self.log.is_active() && volume.has_lost_log() => "the log was deleted or replaced",
            _ => return Ok(()),
        };
        self.disk.progress.send_if_modified(|progress| {
            progress.committed = Default::default();
            false
        });
        Err(DataFileError::Io(std::io::Error::other(why)))
    }

    /// Takes a step of the compaction, if one is due.
    fn compact(&mut self) {
        let Err(why) = self.advance_compaction() else { return };
        if let Some(volume) = self.volume.as_deref() {
            self.compaction.on_failure(volume, &why);
        }
        if self.file.is_none() || matches!(why, DataFileError::Damaged(_)) {
            self.check_file_in_next_round();
        }
    }

    fn advance_compaction(&mut self) -> Result<(), DataFileError> {
        let (Some(volume), Some(file)) = (self.volume.as_deref(), &self.file) else { return Ok(()) };
        let file_bytes = self.disk.progress.borrow().status.file_bytes;
        let is_complete = self.compaction.advance(volume, file, file_bytes)?;
        let Some(file) = self.file.take_if(|_| is_complete) else { return Ok(()) };
        self.synced = file.synced_state();
        let file = self.file.insert(file.replace_by_copy(volume)?);
        let file_bytes = volume.file_bytes();
        self.compaction.on_replaced(file, file_bytes);
        self.disk.progress.send_modify(|progress| progress.status.file_bytes = file_bytes);
        Ok(())
    }

    fn close_file(&mut self) {
        self.log.stop_appending();
        // The log keeps the changes of a merge that fails, until all rows have been written again.
        let _ = self.log.finish_merge(&mut self.file);
        if let Some(volume) = &self.volume {
            self.compaction.cancel(&**volume);
        }
        if let Some(file) = self.file.take() {
            self.synced = file.synced_state();
        }
    }

    /// Makes the next commit compare all rows with those of the file.
    fn rewrite_all(&self) {
        self.store.rewrite_disk();
        self.store.unsent().rewrite_disk();
    }

    /// Renames the file, which is closed, and reports that.
    fn set_aside(&self, label: &str, reason: SetAsideReason, emit: &impl Fn(Event)) -> Result<(), DataFileError> {
        let Some(volume) = &self.volume else { return Ok(()) };
        let path = match volume.set_aside(label) {
            Ok(path) => as_unicode(path),
            // It was deleted, so each further attempt would fail too.
            Err(why) if why.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            Err(why) => return Err(DataFileError::Io(why)),
        };
        self.disk.progress.send_modify(|it| it.status.set_aside = Some((path.clone(), reason.clone())));
        emit(Event::DataSetAside { path, reason });
        Ok(())
    }

    /// Opens the file after a failure. If it is damaged, begins a new one: the store has all rows.
    fn reopen(&mut self, emit: &impl Fn(Event)) -> Result<DataFile, DataFileError> {
        let volume = self.volume.as_deref().ok_or_else(not_open)?;
        // It may be the only copy of a backup.
        if volume.is_replaced() {
            self.set_aside("stale", SetAsideReason::Replaced, emit)?;
        }
        let why = match DataFile::reopen(volume, self.synced.as_ref()) {
            Err(DataFileError::Damaged(why)) => why,
            opened => return opened.inspect(|_| self.is_creating = false),
        };
        // On a full disk, each attempt leaves the beginning of a file.
        if self.is_creating {
            volume.discard().map_err(DataFileError::Io)?;
        } else {
            self.set_aside("damaged", SetAsideReason::Damaged { why }, emit)?;
        }
        self.is_creating = true;
        DataFile::open(volume).inspect(|_| self.is_creating = false)
    }
}

fn not_open() -> DataFileError {
    DataFileError::Io(std::io::ErrorKind::NotFound.into())
}

impl Drop for DiskWriter {
    fn drop(&mut self) {
        self.close_file();
        self.volume = None;
        self.disk.progress.send_modify(|progress| progress.is_closed = true);
        self.disk.round_ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use crate::persistence::{Directory, OpenedVolume, StorageConfig};
    use crate::store::StoreConfig;

    #[test]
    fn a_stale_file_that_is_gone_already_is_replaced() {
        let path = std::env::temp_dir().join(format!("unisono-stale-file-{}", std::process::id()));
        let directory = Box::new(Directory::lock(&path, "shop").unwrap());
        let volume = OpenedVolume::open(directory, "shop", &StorageConfig::default()).unwrap();
        let store = Arc::new(Store::new(StoreConfig::new(ReplicaId(1), 0)));
        let owner = Owner { cluster: "shop".to_owned(), node: "larry".to_owned() };
        let (_, mut writer) = volume.attach(owner, Arc::clone(&store));
        store.set_stale_disk_age(Some(crate::store::GRACE));
        std::fs::remove_file(path.join("rows.redb")).unwrap();
        let is_stored = writer.run_round(Now::new(crate::time::Instant::ZERO, 0), &|_| {});
        let has_file = path.join("rows.redb").exists();
        // Windows removes no directory with an open file.
        drop(writer);
        std::fs::remove_dir_all(path).unwrap();
        assert!(is_stored && has_file);
    }
}
