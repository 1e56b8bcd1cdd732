//! Loads a data file when its node starts.

use std::sync::Arc;
use std::time::Duration;

use super::config::StorageConfig;
use super::data_file::{DataFile, DataFileError, FORMAT_WITH_LOG, Owner};
use super::disk::Disk;
use super::error::StorageError;
use super::set_aside_files::{self, as_unicode};
use super::volume::Volume;
use super::writer::DiskWriter;
use crate::engine::{DiskInput, DiskSummary, SetAsideReason};
use crate::id::ReplicaId;
use crate::store::{Checkpoint, LoadedRows, Row, Store};
use crate::time::Now;
use crate::util::log::log;
use crate::util::text::Escaped;

/// About how many bytes of rows one input of the engine has. A recording holds each input as one step.
const INPUT_BYTES: usize = 256 << 10;

/// A data file that has passed all checks, with its content.
#[derive(Debug)]
pub struct OpenedVolume {
    /// Declared first, so that it is closed before `volume` releases the lock of the directory.
    file: DataFile,
    volume: Box<dyn Volume>,
    rows: [LoadedRows; 2],
    summary: DiskSummary,
    commit_interval: Duration,
}

impl OpenedVolume {
    /// Reads a volume for a node of this cluster. A file that is damaged is set aside. Blocks.
    ///
    /// # Errors
    /// [`StorageError`].
    pub fn open(volume: Box<dyn Volume>, cluster: &str, config: &StorageConfig) -> Result<Self, StorageError> {
        let path = volume.path().to_owned();
        let io_error = |why| StorageError::Io { path: path.clone(), why };
        // It may have filled the disk, and opening the data file writes.
        volume.discard_new_file();
        let mut set_aside = None;
        loop {
            let reason = match DataFile::open(&*volume).and_then(|mut file| Ok((file.read_rows()?, file))) {
                Ok((mut rows, file)) => {
                    if let Some(owner) = file.owner().filter(|owner| owner.cluster != cluster) {
                        return Err(StorageError::OtherCluster { path, cluster: owner.cluster.clone() });
                    }
                    let [mut checkpoint, local_checkpoint] = file.checkpoints().map(Option::<&_>::cloned);
                    if !config.detach {
                        file.read_disk_list(&mut rows[0]);
                    } else if let Some(checkpoint) = &mut checkpoint {
                        checkpoint.addresses.clear();
                    }
                    volume.claim().map_err(io_error)?;
                    let summary = DiskSummary {
                        checkpoint,
                        local_checkpoint,
                        adopt_stale: config.adopt_stale,
                        set_aside,
                        down_disks: file.read_down_disks(),
                        damaged_file: set_aside_files::find_damaged(&*volume).map_err(io_error)?,
                        ..DiskSummary::default()
                    };
                    return Ok(Self { volume, file, rows, summary, commit_interval: config.commit_interval });
                }
                Err(DataFileError::Damaged(why)) if set_aside.is_none() => SetAsideReason::Damaged { why },
                Err(DataFileError::Damaged(why)) => return Err(io_error(std::io::Error::other(why))),
                Err(DataFileError::Io(why)) => return Err(io_error(why)),
                Err(DataFileError::NewerFormat(format)) => {
                    return Err(StorageError::NewerFormat { path, format, supported: FORMAT_WITH_LOG });
                }
            };
            let kept = volume.set_aside("damaged").map(as_unicode).map_err(io_error)?;
            // The event follows when the node is ready, but its start may still fail.
            log!(warn, "the data file was quarantined as {kept:?}, because {}", Escaped(&reason));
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
        let Self { volume, file, rows: [replicated, local], mut summary, commit_interval } = self;
        summary.is_own = file.owner() == Some(&owner);
        // All copies of a directory of release 0.1.1 get the same id.
        let inherited = file.owner().map(|owner| xxhash_rust::xxh3::xxh3_64(owner.node.as_bytes()));
        let directory = file.directory.or(inherited).unwrap_or(store.replica().0);
        summary.directory = Some(directory);
        let disk = Arc::<Disk>::default();
        disk.progress.send_modify(|progress| {
            progress.status.data_dir = volume.path().to_owned();
            progress.status.file_bytes = volume.file_bytes();
            progress.status.set_aside.clone_from(&summary.set_aside);
            progress.committed = [&summary.checkpoint, &summary.local_checkpoint]
                .map(|checkpoint| checkpoint.as_ref().map(|it| it.context.clone()).unwrap_or_default());
        });
        set_aside_files::list(&*volume, &disk);
        for (store, types) in [&store, store.unsent()].into_iter().zip(&file.types) {
            store.load_types(types.clone());
            if !commit_interval.is_zero() {
                let disk = Arc::clone(&disk);
                store.on_deferrable_disk_changes(Arc::new(move || disk.deferred.notify_one()));
            }
            let disk = Arc::clone(&disk);
            store.on_disk_changes(Arc::new(move || disk.changed.notify_one()));
        }
        let rows = in_batches(replicated).map(DiskInput::Rows).chain(in_batches(local).map(DiskInput::LocalRows));
        let inputs = rows.chain([DiskInput::End(Box::new(summary))]);
        (inputs, DiskWriter::new(file, volume, owner, directory, store, disk, commit_interval))
    }
}

fn age_of(checkpoint: &Checkpoint, now: Now) -> Duration {
    Duration::from_millis(now.wall_ms.saturating_sub(checkpoint.stamp.as_millis()))
}

fn in_batches(rows: LoadedRows) -> impl Iterator<Item = Vec<Row>> {
    let mut rows = rows.into_rows();
    std::iter::from_fn(move || {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(row) = (bytes < INPUT_BYTES).then(|| rows.next()).flatten() {
            bytes += row.max_encoded_bytes();
            batch.push(row);
        }
        (!batch.is_empty()).then_some(batch)
    })
}
