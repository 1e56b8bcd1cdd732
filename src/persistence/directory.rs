//! A data directory on this host: its lock, the file that says whose it is, and the data file.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use redb::StorageBackend;
use redb::backends::FileBackend;
use serde::{Deserialize, Serialize};

use super::data_file::{FORMAT, FORMAT_WITH_LOG};
use super::error::StorageError;
use super::reserve::{Reserve, append_noise, lacks_room};
use super::volume::Volume;
use crate::util::directory_sync::sync_directory;
use crate::util::sync::IgnorePoison as _;

const LOCK_FILE: &str = "lock";
const LABEL_FILE: &str = "unisono.json";
/// A release that knows no log would take a torn label for one of format 1, so a new one is renamed into place.
const NEW_LABEL_FILE: &str = "unisono.new";
const LOG_FILE: &str = "rows.log";
const LOG_RESERVE_FILE: &str = "log-reserve";
const RESERVE_FILE: &str = "reserve";
const DATA_FILE: &str = "rows.redb";
/// A data file has this name until it is a valid database with all rows. So one that is empty or incomplete is damaged.
const NEW_DATA_FILE: &str = "rows.new";

const LOG_BYTES: usize = 4 << 20;
/// Rows take more room in the data file than in the log.
const LOG_RESERVE_BYTES: u64 = 3 * LOG_BYTES as u64;

/// A process that has just been killed may still hold the lock. The lock is tried this often, with this pause.
const LOCK_ATTEMPTS: u32 = 100;
const LOCK_RETRY_PAUSE: Duration = Duration::from_millis(10);

/// The content of the label. It is read first, because opening the data file changes it.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
struct Label {
    format: u32,
    #[serde(default)]
    cluster: String,
    /// A hash of the two. A label that is damaged is written anew, since the data file says the same.
    #[serde(default)]
    checksum: String,
}

impl Label {
    fn new(format: u32, cluster: &str) -> Self {
        let checksum = xxhash_rust::xxh3::xxh3_64(format!("{format} {cluster}").as_bytes());
        Self { format, cluster: cluster.to_owned(), checksum: format!("{checksum:016x}") }
    }

    /// `None` if it is missing, or is no label.
    fn read(directory: &Path) -> io::Result<Option<Self>> {
        match fs::read(directory.join(LABEL_FILE)) {
            Ok(bytes) => Ok(serde_json::from_slice(&bytes).ok()),
            Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(why) => Err(why),
        }
    }
}

/// A data directory that this process has locked.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    cluster: String,
    reserve: Reserve,
    /// That of the data file when it was last opened or renamed.
    opened_file: Mutex<Option<FileId>>,
    created_log: Mutex<Option<FileId>>,
    _lock: File,
}

impl Directory {
    /// Creates the directory if it is missing, checks that it is for this cluster, and locks it. Blocks.
    ///
    /// # Errors
    /// [`StorageError`]; no file that was there is changed.
    pub fn lock(path: &Path, cluster: &str) -> Result<Self, StorageError> {
        let io_error = |why| StorageError::Io { path: path.to_owned(), why };
        let mut directories = DirBuilder::new();
        #[cfg(unix)]
        directories.mode(0o700);
        directories.recursive(true).create(path).map_err(|why| match why.kind() {
            io::ErrorKind::AlreadyExists => io_error(io::ErrorKind::NotADirectory.into()),
            _ => io_error(why),
        })?;
        // A relative path must not follow a later change of the working directory.
        let path = std::path::absolute(path).map_err(io_error)?;
        match Label::read(&path).map_err(io_error)? {
            // A checksum that fits an earlier format shows that the number is damaged.
            Some(Label { format, cluster, checksum })
                if format > FORMAT_WITH_LOG
                    && (1..=FORMAT_WITH_LOG).all(|known| Label::new(known, &cluster).checksum != checksum) =>
            {
                return Err(StorageError::NewerFormat { path, format, supported: FORMAT_WITH_LOG });
            }
            Some(label) if label.cluster != cluster && label == Label::new(label.format, &label.cluster) => {
                return Err(StorageError::OtherCluster { path, cluster: label.cluster });
            }
            _ => {}
        }
        let lock = open_private(&path.join(LOCK_FILE)).map_err(io_error)?;
        if !try_lock(&lock).map_err(io_error)? {
            return Err(StorageError::InUse { path });
        }
        let (opened_file, created_log) = Default::default();
        Ok(Self {
            path,
            cluster: cluster.to_owned(),
            reserve: Reserve::default(),
            opened_file,
            created_log,
            _lock: lock,
        })
    }

    /// As [`lock`](Self::lock), for a directory that a node of any cluster has written.
    pub(super) fn lock_existing(path: &Path) -> Result<Self, StorageError> {
        let io_error = |why| StorageError::Io { path: path.to_owned(), why };
        let label = Label::read(path).map_err(io_error)?.filter(|_| path.join(DATA_FILE).exists());
        let no_label = || io::Error::new(io::ErrorKind::NotFound, format!("it lacks {LABEL_FILE} or {DATA_FILE}"));
        Self::lock(path, &label.ok_or_else(no_label).map_err(io_error)?.cluster)
    }

    fn set_format(&self, format: u32) -> io::Result<()> {
        let label = Label::new(format, &self.cluster);
        if Label::read(&self.path)?.as_ref() == Some(&label) {
            return Ok(());
        }
        let mut file = open_private(&self.path.join(NEW_LABEL_FILE))?;
        file.set_len(0)?;
        file.write_all(&serde_json::to_vec(&label)?)?;
        // The label must stay readable for the node, also if root has merged the log.
        #[cfg(unix)]
        if let Ok(data_file) = fs::metadata(self.path.join(DATA_FILE)) {
            let _ = std::os::unix::fs::fchown(&file, Some(data_file.uid()), Some(data_file.gid()));
        }
        file.sync_all()?;
        drop(file);
        fs::rename(self.path.join(NEW_LABEL_FILE), self.path.join(LABEL_FILE))?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        sync_directory(&self.path)?;
        // The parent has the entry of a directory that is new.
        if let Some(Ok(parent)) = self.path.parent().map(File::open) {
            let _ = parent.sync_all();
        }
        Ok(())
    }
}

impl Volume for Directory {
    fn path(&self) -> &Path {
        &self.path
    }

    fn open(&self, settings: &redb::Builder) -> Result<redb::Database, redb::DatabaseError> {
        let path = self.path.join(DATA_FILE);
        let database = if path.try_exists()? {
            drop(open_private(&path)?);
            *self.opened_file.lock().ignore_poison() = file_id(&path);
            settings.open(path)?
        } else {
            let database = self.create_new_file(settings)?;
            self.rename_new_file()?;
            database
        };
        self.sync()?;
        Ok(database)
    }

    fn create_new_file(&self, settings: &redb::Builder) -> Result<redb::Database, redb::DatabaseError> {
        let new = self.path.join(NEW_DATA_FILE);
        open_private(&new)?.set_len(0)?;
        settings.create(&new)
    }

    fn rename_new_file(&self) -> io::Result<()> {
        let path = self.path.join(DATA_FILE);
        // Windows may refuse to replace an open file.
        let former = if cfg!(unix) { File::open(&path).ok() } else { None };
        fs::rename(self.path.join(NEW_DATA_FILE), &path)?;
        *self.opened_file.lock().ignore_poison() = file_id(&path);
        if let Some(former) = former {
            close_in_background(former);
        }
        Ok(())
    }

    fn discard_new_file(&self) {
        // A file that stays is emptied before its next use.
        let _ = fs::remove_file(self.path.join(NEW_DATA_FILE));
    }

    fn open_log(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        let path = self.path.join(LOG_FILE);
        Ok(if path.try_exists()? { Some(Box::new(FileBackend::new(open_private(&path)?))) } else { None })
    }

    fn create_log(&self) -> io::Result<Box<dyn StorageBackend>> {
        if lacks_room(&self.path, LOG_BYTES as u64 + LOG_RESERVE_BYTES) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        append_noise(&mut open_private(&self.path.join(LOG_RESERVE_FILE))?, 0, LOG_RESERVE_BYTES)?;
        self.set_format(FORMAT_WITH_LOG)?;
        let path = self.path.join(LOG_FILE);
        let file = open_private(&path)?;
        file.set_len(0)?;
        *self.created_log.lock().ignore_poison() = file_id(&path);
        sync_directory(&self.path)?;
        Ok(Box::new(FileBackend::new(file)))
    }

    fn release_log_reserve(&self) -> bool {
        fs::remove_file(self.path.join(LOG_RESERVE_FILE)).is_ok()
    }

    fn remove_log(&self) -> io::Result<()> {
        self.release_log_reserve();
        match fs::remove_file(self.path.join(LOG_FILE)) {
            Err(why) if why.kind() != io::ErrorKind::NotFound => Err(why),
            _ => self.set_format(FORMAT),
        }
    }

    fn log_bytes(&self) -> usize {
        LOG_BYTES
    }

    fn has_lost_log(&self) -> bool {
        file_id(&self.path.join(LOG_FILE)) != *self.created_log.lock().ignore_poison()
    }

    fn claim(&self) -> io::Result<()> {
        self.set_format(if self.path.join(LOG_FILE).try_exists()? { FORMAT_WITH_LOG } else { FORMAT })
    }

    fn set_aside(&self, label: &str) -> io::Result<PathBuf> {
        let mut names = (1_u64..).map(|number| self.path.join(format!("{label}-{number}.redb")));
        let path = names.find(|path| path.symlink_metadata().is_err()).ok_or(io::ErrorKind::AlreadyExists)?;
        fs::rename(self.path.join(DATA_FILE), &path)?;
        // A failure from here on would hide that the file is renamed. `open` follows, and syncs the directory.
        let _ = fs::rename(self.path.join(LOG_FILE), path.with_extension("log"));
        Ok(path)
    }

    fn discard(&self) -> io::Result<()> {
        fs::remove_file(self.path.join(DATA_FILE))
    }

    fn file_bytes(&self) -> u64 {
        fs::metadata(self.path.join(DATA_FILE)).map_or(0, |file| file.len())
    }

    fn is_replaced(&self) -> bool {
        file_id(&self.path.join(DATA_FILE)).is_some_and(|now| Some(now) != *self.opened_file.lock().ignore_poison())
    }

    fn files(&self) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(&self.path)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn keep_reserve(&self) {
        if let Ok(data_file) = fs::metadata(self.path.join(DATA_FILE)) {
            // Commits work without a reserve.
            let _ = self.reserve.fit(&data_file, || open_private(&self.path.join(RESERVE_FILE)));
        }
    }

    fn release_reserve(&self) -> bool {
        open_private(&self.path.join(RESERVE_FILE)).and_then(|file| self.reserve.release(&file)).is_ok()
    }
}

/// A device and an inode. No other file gets them while this one is open.
type FileId = (u64, u64);

#[cfg(unix)]
fn file_id(path: &Path) -> Option<FileId> {
    // `metadata` also asks for the timestamps. From Linux 6.13 on, the next write then gets a new one, and on some file
    // systems each sync of the log writes the inode too.
    #[cfg(target_os = "linux")]
    if let Ok(file) =
        rustix::fs::statx(rustix::fs::CWD, path, rustix::fs::AtFlags::empty(), rustix::fs::StatxFlags::INO)
    {
        return Some((rustix::fs::makedev(file.stx_dev_major, file.stx_dev_minor), file.stx_ino));
    }
    fs::metadata(path).ok().map(|file| (file.dev(), file.ino()))
}

/// Windows does not let another program replace the open data file.
#[cfg(not(unix))]
fn file_id(_: &Path) -> Option<FileId> {
    None
}

/// The system frees a file without a name when its last handle is closed. That takes about a second for each GB.
#[allow(clippy::disallowed_methods, reason = "the thread gives the node no input")]
fn close_in_background(file: File) {
    // Without a thread, the file is closed here.
    let _ = std::thread::Builder::new().name("unisono-disk".to_owned()).spawn(move || drop(file));
}

/// Opens or creates a file that only its owner can read.
fn open_private(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    options.mode(0o600);
    let file = options.read(true).write(true).create(true).truncate(false).open(path)?;
    // A copy may have wider permissions. The call fails for a file of another user, who has then chosen them.
    #[cfg(unix)]
    let _ = file.set_permissions(fs::Permissions::from_mode(0o600));
    Ok(file)
}

/// Takes the lock, which the operating system releases when the process ends. Returns whether that succeeded.
#[clippy::msrv = "1.90"]
#[allow(clippy::disallowed_methods, reason = "this runs before the node starts, on a thread that may block")]
fn try_lock(file: &File) -> io::Result<bool> {
    for _ in 0..LOCK_ATTEMPTS {
        match file.try_lock() {
            Ok(()) => return Ok(true),
            Err(TryLockError::WouldBlock) => std::thread::sleep(LOCK_RETRY_PAUSE),
            Err(TryLockError::Error(why)) => return Err(why),
        }
    }
    Ok(false)
}
