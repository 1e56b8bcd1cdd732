//! The disks of simulated hosts: files in memory that outlast processes, and the faults that a test injects.
//!
//! ```text
//!   production writer ─▶ redb ─▶ SimulatedVolume, one for each process ─▶ SimulatedDisk, one for each host
//! ```

mod file;
mod volume;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Poll, Waker};
use std::time::Duration;
use std::{fmt, io};

use file::{Content, SimulatedFile};
use tokio::sync::oneshot;
use volume::{DATA_FILE, LOG_FILE, SimulatedVolume};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::TestCluster;
use crate::id::ReplicaId;
use crate::persistence::{OpenedVolume, StorageConfig, StorageError};
use crate::testkit::rng::Rng;
use crate::time::Now;
use crate::util::sync::IgnorePoison as _;

/// How long [`TestCluster::unplug_during_commit`] waits for a commit.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The in-memory disk of a host in a [`TestCluster`]. A node with a [`data_dir`](crate::Builder::data_dir) stores its
/// files here, and touches no real file.
///
/// The files survive [`crash`](TestCluster::crash) and [`restart`](TestCluster::restart).
/// [`unplug`](TestCluster::unplug) loses, tears and reorders unsynced writes, as determined by the seed.
///
/// # Examples
///
/// ```
/// use unisono::testkit::{DiskFault, TestCluster};
/// use unisono::{Lww, TableConfig};
///
/// TestCluster::run(1, |cluster| async move {
///     let settings = || TableConfig::new("settings").durable();
///     let larry = cluster.start("larry", |builder| builder.data_dir("/var/lib/shop")).await.unwrap();
///     larry.wait_ready(TestCluster::TIMEOUT).await.unwrap();
///     let table = larry.table::<String, Lww<u32>>(settings()).unwrap();
///     table.insert("limit", &100).unwrap();
///     larry.wait_durable(TestCluster::TIMEOUT).await.unwrap();
///
///     cluster.disk("larry").set_fault(DiskFault::Full);
///     table.insert("limit", &200).unwrap();
///     assert!(larry.wait_durable(TestCluster::TIMEOUT).await.is_err());
///
///     cluster.unplug("larry");
///     cluster.disk("larry").repair();
///     let larry = cluster.restart("larry").await.unwrap();
///     larry.wait_ready(TestCluster::TIMEOUT).await.unwrap();
///     assert_eq!(larry.table::<String, Lww<u32>>(settings()).unwrap().get("limit"), Some(100));
/// });
/// ```
#[derive(Clone)]
pub struct SimulatedDisk(Arc<Mutex<DiskState>>);

/// A fault to inject into a [`SimulatedDisk`]. Reads always succeed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum DiskFault {
    /// Every write fails because the disk is full.
    Full,
    /// Every sync fails. Writes before the sync may or may not survive a power loss.
    Failing,
    /// The disk hangs: a running node's commits neither complete nor fail.
    Stuck,
    /// Each write to the data file fails for lack of space, while a compaction has its copy on the disk.
    #[doc(hidden)]
    FilledByCopy,
    /// The copy of a compaction cannot be renamed.
    #[doc(hidden)]
    FailingRename,
}

/// A snapshot of all files on a [`SimulatedDisk`]. The default image is empty.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct DiskImage(BTreeMap<PathBuf, Content>);

struct DiskState {
    files: BTreeMap<PathBuf, SimulatedFile>,
    rng: Rng,
    fault: Option<DiskFault>,
    /// The number of the only process that has access.
    process: u64,
    /// Set while a writer runs.
    writer: Option<Waker>,
    /// Set if the power fails during the next commit. Dropped at that moment.
    expected_cut: Option<oneshot::Sender<()>>,
}

impl DiskState {
    fn end_process(&mut self) {
        self.process += 1;
        self.expected_cut = None;
        self.writer.take().into_iter().for_each(Waker::wake);
    }

    fn cut_power_if_expected(&mut self, percent: usize) -> io::Result<()> {
        if self.expected_cut.is_some() && self.rng.percent(percent) {
            self.end_process();
            return Err(io::Error::other("the power has failed"));
        }
        Ok(())
    }
}

impl SimulatedDisk {
    /// Injects a fault into the disk. The fault lasts until [`repair`](Self::repair), even across node restarts.
    pub fn set_fault(&self, fault: DiskFault) {
        self.replace_fault(Some(fault));
    }

    /// Clears the disk's injected fault.
    pub fn repair(&self) {
        self.replace_fault(None);
    }

    /// Returns the sorted paths of all files. A data directory's data file is named `rows.redb`, and its log `rows.log`.
    pub fn files(&self) -> Vec<PathBuf> {
        self.lock().files.keys().cloned().collect()
    }

    /// Takes a point-in-time snapshot of all files, like a file system snapshot. A node may be running.
    pub fn copy(&self) -> DiskImage {
        DiskImage(self.lock().files.iter().map(|(path, file)| (path.clone(), file.cached.clone())).collect())
    }

    /// Restores a snapshot, replacing all files. The snapshot may come from another disk.
    ///
    /// # Panics
    ///
    /// Panics if a node is using the disk.
    pub fn put_back(&self, image: &DiskImage) {
        let files = image.0.iter().map(|(path, content)| (path.clone(), SimulatedFile::with_content(content.clone())));
        self.lock_unused().files = files.collect();
    }

    /// Deletes all files.
    ///
    /// # Panics
    ///
    /// Panics if a node is using the disk.
    pub fn wipe(&self) {
        self.put_back(&DiskImage::default());
    }

    /// Renames a file, replacing any file that already has the new name.
    ///
    /// # Panics
    ///
    /// Panics if a node is using the disk, or if the file does not exist.
    pub fn rename(&self, from: impl AsRef<Path>, to: impl Into<PathBuf>) {
        let (mut disk, from) = (self.lock_unused(), from.as_ref());
        let file = disk.files.remove(from).unwrap_or_else(|| panic!("there is no file {from:?} on this disk"));
        disk.files.insert(to.into(), file);
    }

    /// Corrupts each data file and log by inverting one byte, chosen by the seed. The byte may be unused.
    pub fn flip_byte(&self) {
        let DiskState { files, rng, .. } = &mut *self.lock();
        let is_read = |path: &Path| path.ends_with(DATA_FILE) || path.ends_with(LOG_FILE);
        files.iter_mut().filter(|(path, _)| is_read(path)).for_each(|(_, file)| file.flip_byte(rng));
    }

    pub(super) fn new(host: &str, seed: u64) -> Self {
        let (files, rng) = (BTreeMap::new(), Rng::new(xxh3_64_with_seed(host.as_bytes(), seed)));
        Self(Arc::new(Mutex::new(DiskState { files, rng, fault: None, process: 0, writer: None, expected_cut: None })))
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().ignore_poison()
    }

    fn lock_unused(&self) -> MutexGuard<'_, DiskState> {
        let disk = self.lock();
        assert!(disk.writer.is_none(), "a node uses this disk; stop it first");
        disk
    }

    fn replace_fault(&self, fault: Option<DiskFault>) {
        let mut disk = self.lock();
        disk.fault = fault;
        disk.writer.iter().for_each(Waker::wake_by_ref);
    }

    /// Takes the access from the process that has it.
    pub(super) fn end_process(&self) {
        self.lock().end_process();
    }

    pub(super) fn cut_power(&self) {
        self.end_process();
        let DiskState { files, rng, .. } = &mut *self.lock();
        files.values_mut().for_each(|file| file.cut_power(rng));
    }

    /// Gives a new process the access to a directory.
    fn mount(&self, directory: &Path) -> SimulatedVolume {
        self.end_process();
        SimulatedVolume {
            disk: self.clone(),
            process: self.lock().process,
            directory: directory.to_owned(),
            file_name: DATA_FILE,
        }
    }

    /// Reads the data directory of a new process, if it has one, and draws its replica id.
    pub(super) fn open(
        &self,
        cluster: &str,
        config: &StorageConfig,
        now: Now,
    ) -> Result<Option<(OpenedVolume, ReplicaId)>, StorageError> {
        let Some(directory) = &config.data_dir else { return Ok(None) };
        let volume = OpenedVolume::open(Box::new(self.mount(directory)), cluster, config)?;
        let replica = volume.replica_id(ReplicaId(self.lock().rng.next()), now);
        Ok(Some((volume, replica)))
    }

    /// Runs the writer of the present process, except while the disk is stuck, and drops it when that process ends.
    pub(super) fn spawn_writer(&self, writer: impl Future<Output = ()> + Send + 'static) {
        let (disk, process) = (self.clone(), self.lock().process);
        self.lock().writer = Some(Waker::noop().clone());
        tokio::spawn(async move {
            let mut writer = pin!(writer);
            poll_fn(|context| {
                let mut state = disk.lock();
                if state.process != process {
                    return Poll::Ready(());
                }
                state.writer = Some(context.waker().clone());
                if state.fault == Some(DiskFault::Stuck) {
                    return Poll::Pending;
                }
                drop(state);
                writer.as_mut().poll(context).map(|()| disk.end_process())
            })
            .await;
        });
    }
}

impl TestCluster {
    /// Returns a host's simulated disk. The disk exists even before a node starts on the host.
    pub fn disk(&self, host: &str) -> SimulatedDisk {
        self.shared.with_state(|stage| stage.disk(host))
    }

    /// Cuts a host's power like [`TestCluster::unplug`], in the middle of one of the node's next disk commits, or after
    /// one second at the latest. Write to a durable table just before you call this method.
    ///
    /// # Panics
    ///
    /// Panics if no node is running on that host.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: if the future is dropped, the node keeps running, but can still lose access to
    /// its disk during a later commit.
    pub async fn unplug_during_commit(&self, name: &str) {
        let (expected_cut, cut) = oneshot::channel();
        self.disk(name).lock().expected_cut = Some(expected_cut);
        let _ = tokio::time::timeout(COMMIT_TIMEOUT, cut).await;
        self.unplug(name);
    }
}

impl fmt::Debug for SimulatedDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimulatedDisk").field("files", &self.files()).finish_non_exhaustive()
    }
}

impl fmt::Debug for DiskImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.0.iter().map(|(path, content)| (path, content.len))).finish()
    }
}
