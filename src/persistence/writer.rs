//! Loads a data file when its node starts, and then commits the changes of the store to it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::compaction::Compaction;
use super::config::StorageConfig;
use super::data_file::{DataFile, DataFileError, FORMAT, FileState, Owner};
use super::disk::Disk;
use super::error::StorageError;
use super::full_disk::commit_to_full_disk;
use super::set_aside_files;
use super::volume::Volume;
use crate::engine::{DiskInput, DiskSummary, Event, SetAsideReason};
use crate::id::ReplicaId;
use crate::store::{Checkpoint, LoadedRows, Row, Store, TypeChange};
use crate::text::Escaped;
use crate::time::{ExponentialBackoff, Now};

/// How long changes are collected for one commit, unless a caller waits.
const COMMIT_DELAY: Duration = Duration::from_millis(5);

/// The first and the longest pause after a commit that failed.
const MIN_RETRY_PAUSE: Duration = Duration::from_millis(100);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(5);

/// About how many bytes of rows one input of the engine has. A recording holds each input as one step.
const INPUT_BYTES: usize = 256 << 10;

/// A data file that has passed all checks, with its content.
#[derive(Debug)]
pub struct OpenedVolume {
    volume: Box<dyn Volume>,
    file: DataFile,
    rows: [LoadedRows; 2],
    summary: DiskSummary,
}

impl OpenedVolume {
    /// Reads a volume for a node of this cluster. A file that is damaged is set aside. Blocks.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn open(volume: Box<dyn Volume>, cluster: &str, config: &StorageConfig) -> Result<Self, StorageError> {
        let path = volume.path().to_owned();
        let io_error = |why| StorageError::Io { path: path.clone(), why };
        let mut set_aside = None;
        loop {
            let reason = match DataFile::open(&*volume).and_then(|mut file| Ok((file.read_rows()?, file))) {
                Ok((rows, file)) => {
                    if let Some(owner) = file.owner().filter(|owner| owner.cluster != cluster) {
                        return Err(StorageError::OtherCluster { path, cluster: owner.cluster.clone() });
                    }
                    let [mut checkpoint, local_checkpoint] = file.checkpoints().clone();
                    if let Some(checkpoint) = checkpoint.as_mut().filter(|_| config.detach) {
                        checkpoint.addresses.clear();
                    }
                    volume.claim().map_err(io_error)?;
                    volume.discard_new_file();
                    let adopt_stale = config.adopt_stale;
                    let summary =
                        DiskSummary { checkpoint, local_checkpoint, adopt_stale, set_aside, ..DiskSummary::default() };
                    return Ok(Self { volume, file, rows, summary });
                }
                Err(DataFileError::Damaged(why)) if set_aside.is_none() => SetAsideReason::Damaged { why },
                Err(DataFileError::Damaged(why)) => return Err(io_error(std::io::Error::other(why))),
                Err(DataFileError::Io(why)) => return Err(io_error(why)),
                Err(DataFileError::NewerFormat(format)) => {
                    return Err(StorageError::NewerFormat { path, format, supported: FORMAT });
                }
            };
            let kept = volume.set_aside("damaged").map(as_unicode).map_err(io_error)?;
            // The event follows when the node is ready, but its start may still fail.
            tracing::warn!("the data file is renamed to {kept:?}, because {}", Escaped(&reason));
            set_aside = Some((kept, reason));
        }
    }

    /// The replica id for the node, made of a random one. Of nodes that start together, the lowest id founds the
    /// cluster. So the id begins with the logarithm of the age of the disk, and keeps 54 random bits.
    pub fn replica_id(&self, random: ReplicaId, now: Now) -> ReplicaId {
        match &self.summary.checkpoint {
            Some(checkpoint) => {
                let age = age_of(checkpoint, now).as_secs().max(1).ilog2().min(31);
                ReplicaId((u64::from(age) << 54) | (random.0 >> 10))
            }
            None => ReplicaId(random.0 | (1 << 63)),
        }
    }

    /// Splits this into the first inputs of the engine of a node, and the writer for its store.
    pub fn attach(self, owner: Owner, store: Arc<Store>) -> (impl Iterator<Item = DiskInput> + use<>, DiskWriter) {
        let Self { volume, file, rows: [replicated, local], mut summary } = self;
        summary.is_own = file.owner() == Some(&owner);
        summary.owner = file.owner().map(|owner| owner.node.clone());
        // All copies of a directory of release 0.1.1 get the same id.
        let inherited = summary.owner.as_ref().map(|node| xxhash_rust::xxh3::xxh3_64(node.as_bytes()));
        let directory = file.directory.or(inherited).unwrap_or(store.replica().0);
        summary.directory = Some(directory);
        let disk = Arc::<Disk>::default();
        disk.progress.send_modify(|progress| {
            progress.status.data_dir = volume.path().to_owned();
            progress.status.file_bytes = volume.file_bytes();
            progress.status.set_aside.clone_from(&summary.set_aside);
        });
        set_aside_files::list(&*volume, &disk);
        for (store, types) in [&store, store.unsent()].into_iter().zip(&file.types) {
            store.load_types(types.clone());
            let disk = Arc::clone(&disk);
            store.on_disk_changes(Arc::new(move || disk.changed.notify_one()));
        }
        let rows = in_batches(replicated).map(DiskInput::Rows).chain(in_batches(local).map(DiskInput::LocalRows));
        let inputs = rows.chain([DiskInput::End(Box::new(summary))]);
        let (file, volume) = (Some(file), Some(volume));
        (
            inputs,
            DiskWriter {
                file,
                synced: None,
                volume,
                is_creating: false,
                is_full: false,
                compaction: Compaction::new(),
                owner,
                directory,
                store,
                disk,
            },
        )
    }
}

fn age_of(checkpoint: &Checkpoint, now: Now) -> Duration {
    Duration::from_millis(now.wall_ms.saturating_sub(checkpoint.stamp.as_millis()))
}

fn in_batches(rows: LoadedRows) -> impl Iterator<Item = Vec<Row>> {
    let mut rows = rows.into_rows();
    std::iter::from_fn(move || {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        while let Some(row) = (bytes < INPUT_BYTES).then(|| rows.next()).flatten() {
            bytes += row.max_encoded_bytes();
            batch.push(row);
        }
        (!batch.is_empty()).then_some(batch)
    })
}

/// Commits the changes of a store. Dropping it closes the file and frees the volume.
#[derive(Debug)]
pub struct DiskWriter {
    /// `None` after a failure.
    file: Option<DataFile>,
    /// After a failure: the state of the last commit that is known to be on the disk.
    synced: Option<FileState>,
    /// `None` only while this is dropped.
    volume: Option<Box<dyn Volume>>,
    /// Whether the file was set aside, and no new one has been set up yet.
    is_creating: bool,
    /// Whether the last round failed for lack of room.
    is_full: bool,
    compaction: Compaction,
    owner: Owner,
    directory: u64,
    store: Arc<Store>,
    disk: Arc<Disk>,
}

impl DiskWriter {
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
        while !is_last {
            let due = async {
                if let Some(pause) = retry_pause {
                    return sleep(pause).await;
                }
                let collected = async {
                    disk.changed.notified().await;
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
                }
            };
            is_last = tokio::select! { biased; () = disk.closing.notified() => true, () = due => false };
            if self.run_round(clock(), &emit) {
                backoff.reset();
                retry_pause = None;
                if !is_last {
                    self.compact();
                }
            } else {
                retry_pause = Some(backoff.next_pause());
            }
        }
    }

    /// Commits what has changed, reports the result, and returns whether the disk has everything.
    fn run_round(&mut self, now: Now, emit: &impl Fn(Event)) -> bool {
        let round = self.disk.rounds_begun.fetch_add(1, Ordering::SeqCst) + 1;
        // The lag also grows while a commit hangs. This wakes no caller.
        self.disk.progress.send_if_modified(|progress| {
            progress.behind_since.get_or_insert_with(Instant::now);
            false
        });
        let result = self.commit(now, emit);
        self.is_full = result.as_ref().is_err_and(DataFileError::is_disk_full);
        let result = result.map_err(|error| error.to_string());
        if result.is_err() {
            // After a failed sync, it is unknown what the disk holds.
            self.close_file();
            self.rewrite_all();
        }
        if let Some(volume) = &self.volume {
            volume.keep_reserve();
            set_aside_files::refresh(&**volume, &self.disk);
        }
        let had_failed = self.disk.progress.borrow().status.error.is_some();
        let file_bytes = self.volume.as_ref().map_or(0, |volume| volume.file_bytes());
        self.disk.progress.send_modify(|progress| {
            progress.status.file_bytes = file_bytes;
            progress.status.error = result.clone().err();
            progress.status.failures += u64::from(result.is_err());
            if let Ok(has_written) = result {
                (progress.round, progress.behind_since) = (round, None);
                progress.status.commits += u64::from(has_written);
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

    /// Returns whether there was anything to write.
    fn commit(&mut self, now: Now, emit: &impl Fn(Event)) -> Result<bool, DataFileError> {
        if let Some(age) = self.store.stale_disk_age() {
            self.close_file();
            self.set_aside("stale", SetAsideReason::Stale { age }, emit)?;
            self.rewrite_all();
            self.store.set_stale_disk_age(None);
        }
        let file = match self.file.take() {
            Some(file) => file,
            None => self.reopen(emit)?,
        };
        let file = self.file.insert(file);
        file.directory = Some(self.directory);
        let changes = [self.store.take_disk_changes(now), self.store.unsent().take_disk_changes(now)];
        for (store, changes) in [&self.store, self.store.unsent()].into_iter().zip(&changes) {
            // Before its first changes, a store does not know which of its tables have rows.
            if changes.is_none() {
                continue;
            }
            for TypeChange { table, stored, ours } in store.take_new_type_changes() {
                emit(Event::StoredTypesDiffer { table, stored, ours });
            }
        }
        if changes.iter().all(Option::is_none) {
            return Ok(false);
        }
        if let Some(volume) = &self.volume {
            self.compaction.note_changes(&**volume, &changes);
        }
        match &self.volume {
            Some(volume) if self.is_full => commit_to_full_disk(&**volume, file, &self.owner, changes)?,
            _ => file.commit(&self.owner, changes)?,
        }
        // The system accepts writes to a file that has no name any more.
        let is_deleted = self.volume.as_ref().is_some_and(|volume| volume.file_bytes() == 0);
        if is_deleted { Err(DataFileError::Io(std::io::Error::other("the data file was deleted"))) } else { Ok(true) }
    }

    /// Takes a step of the compaction, if one is due.
    fn compact(&mut self) {
        let Some(volume) = self.volume.as_deref() else { return };
        let file_bytes = self.disk.progress.borrow().status.file_bytes;
        let Some(file) = self.file.take_if(|file| self.compaction.advance(volume, file, file_bytes)) else { return };
        self.synced = file.synced_state();
        self.file = file.replace_by_copy(volume).ok();
        let file_bytes = volume.file_bytes();
        self.disk.progress.send_modify(|progress| progress.status.file_bytes = file_bytes);
        if self.file.is_none() {
            // The next round opens whichever file has the name, or reports why it cannot.
            volume.discard_new_file();
            self.rewrite_all();
            self.disk.changed.notify_one();
        }
    }

    fn close_file(&mut self) {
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
        let volume = self.volume.as_deref().ok_or_else(|| DataFileError::Io(std::io::ErrorKind::NotFound.into()))?;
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

impl Drop for DiskWriter {
    fn drop(&mut self) {
        self.close_file();
        self.volume = None;
        self.disk.progress.send_modify(|progress| progress.is_closed = true);
        self.disk.round_ended.notify_waiters();
    }
}

/// Events and recordings can hold only paths that are valid Unicode.
fn as_unicode(path: std::path::PathBuf) -> std::path::PathBuf {
    path.to_string_lossy().into_owned().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::Directory;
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
        std::fs::remove_dir_all(path).unwrap();
        assert!(is_stored && has_file);
    }
}
