//! Opens the data directory of a node that starts, and runs its writer.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::driver::Clock;
use crate::engine::Input;
use crate::id::NodeId;
use crate::persistence::{Directory, Disk, DiskWriter, OpenedVolume, Owner, StorageConfig, StorageError};
use crate::store::Store;
use crate::util::log_scope::LogScope;
use crate::util::sync::IgnorePoison as _;

/// The disks of the nodes of this process that have a data directory.
static DISKS: Mutex<Vec<Weak<Disk>>> = Mutex::new(Vec::new());

/// The directories that this process is reading. The sender is dropped when the read has ended.
static READS: Mutex<Vec<(PathBuf, watch::Receiver<()>)>> = Mutex::new(Vec::new());

/// Waits for the reads of cancelled starts, which may take longer than the directory's lock is tried.
async fn begin_read(path: &Path) -> watch::Sender<()> {
    let earlier = READS.lock().ignore_poison().clone();
    for (_, mut read) in earlier.into_iter().filter(|(directory, _)| directory == path) {
        let _ = read.changed().await;
    }
    let (reading, read) = watch::channel(());
    let mut reads = READS.lock().ignore_poison();
    reads.retain(|(_, read)| read.has_changed().is_ok());
    reads.push((path.to_owned(), read));
    reading
}

/// Waits for the last commit of a node of this process that had this directory. Dropping a handle cannot wait for it.
async fn await_former_writer(path: &Path) {
    let Ok(path) = std::path::absolute(path) else { return };
    let disks: Vec<_> = DISKS.lock().ignore_poison().iter().filter_map(Weak::upgrade).collect();
    for disk in disks.into_iter().filter(|disk| disk.is_closing(&path)) {
        disk.closed().await;
    }
}

/// Locks and reads the data directory, if there is one. Cancel safe: the lock is released when the read has ended.
pub(super) async fn open_data_dir(config: &StorageConfig, cluster: &str) -> Result<Option<OpenedVolume>, StorageError> {
    let Some(path) = config.data_dir.clone() else { return Ok(None) };
    await_former_writer(&path).await;
    let reading = begin_read(&path).await;
    let directory = path.clone();
    let config = config.clone();
    let cluster = cluster.to_owned();
    let open = move || OpenedVolume::open(Box::new(Directory::lock(&directory, &cluster)?), &cluster, &config);
    let log = LogScope::current();
    let read = crate::util::blocking::run_detached(move || (log.in_scope(open), reading)).await;
    let (volume, _) = read.map_err(|why| StorageError::Io { path, why })?;
    volume.map(Some)
}

/// Connects a volume to the store of a new engine. The engine must get the inputs before any other.
pub(crate) fn attach_volume(
    volume: OpenedVolume,
    (cluster, node): (&str, &NodeId),
    store: &Arc<Store>,
) -> (impl Iterator<Item = Input> + use<>, DiskWriter) {
    let owner = Owner { cluster: cluster.to_owned(), node: node.to_string() };
    let (inputs, writer) = volume.attach(owner, Arc::clone(store));
    (inputs.map(Input::Disk), writer)
}

/// Gives a node its disk. The result writes to it until the node has ended, and blocks its thread for each commit.
pub(crate) fn write_behind(cluster: &Cluster, writer: DiskWriter, clock: Clock) -> impl Future<Output = ()> + use<> {
    cluster.node.disk.get_or_init(|| writer.disk());
    let node = Arc::downgrade(&cluster.node);
    writer.run(
        move || clock.now(),
        move |event| node.upgrade().into_iter().for_each(|node| node.emit_event(event.clone())),
    )
}

/// Runs the writer of a node on a thread of its own.
#[allow(clippy::disallowed_methods, reason = "each commit blocks; the thread gives the engine no input")]
pub(super) fn spawn_writer(cluster: &Cluster, writer: DiskWriter, clock: Clock) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
    let (disk, gone) = (writer.disk(), cluster.node.context.node_gone_signal());
    let mut disks = DISKS.lock().ignore_poison();
    disks.retain(|disk| disk.strong_count() > 0);
    disks.push(Arc::downgrade(&disk));
    // A node that ends by itself frees its directory too, although the application still has a handle.
    runtime.spawn(async move {
        gone.wait_for(|gone| *gone).await;
        disk.close();
    });
    let writing = cluster.node.spawner.log_scope().attach(write_behind(cluster, writer, clock));
    std::thread::Builder::new().name("unisono-disk".to_owned()).spawn(move || runtime.block_on(writing)).map(drop)
}
