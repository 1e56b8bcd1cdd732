//! A data directory on a simulated disk, as one process sees it.

use std::io;
use std::path::{Path, PathBuf};

use redb::{BackendError, StorageBackend};

use super::file::{FileChange, SimulatedFile};
use super::{DiskFault, DiskState, SimulatedDisk};
use crate::persistence::Volume;

pub(super) const DATA_FILE: &str = "rows.redb";
pub(super) const LOG_FILE: &str = "rows.log";
/// Shorter than a real one, so that short tests fill it.
const LOG_BYTES: usize = 64 << 10;
const NEW_DATA_FILE: &str = "rows.new";

/// The chance in 100 that an expected power cut comes at a write, and at a sync.
const CUT_AT_WRITE_PERCENT: usize = 10;
const CUT_AT_SYNC_PERCENT: usize = 80;

/// The access of one process to its data file. All calls fail once that process has ended.
#[derive(Clone, Debug)]
pub(super) struct SimulatedVolume {
    pub(super) disk: SimulatedDisk,
    pub(super) process: u64,
    pub(super) directory: PathBuf,
    /// The file that it reads and writes as a backend.
    pub(super) file_name: &'static str,
}

impl SimulatedVolume {
    fn with_disk<R>(&self, act: impl FnOnce(&mut DiskState, PathBuf) -> io::Result<R>) -> io::Result<R> {
        let mut disk = self.disk.lock();
        if disk.process != self.process {
            return Err(io::Error::other("the process has ended"));
        }
        act(&mut disk, self.directory.join(self.file_name))
    }

    fn change(&self, change: FileChange) -> io::Result<()> {
        self.with_disk(|disk, path| {
            let has_copy =
                || self.file_name == DATA_FILE && disk.files.contains_key(&self.directory.join(NEW_DATA_FILE));
            if disk.fault == Some(DiskFault::Full) || (disk.fault == Some(DiskFault::FilledByCopy) && has_copy()) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            disk.files.entry(path).or_default().change(change);
            disk.cut_power_if_expected(CUT_AT_WRITE_PERCENT)
        })
    }
}

fn to_usize(number: u64) -> io::Result<usize> {
    usize::try_from(number).map_err(|_| io::ErrorKind::FileTooLarge.into())
}

impl StorageBackend for SimulatedVolume {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.with_disk(|disk, path| Ok(disk.files.get(&path).map_or(0, |file| file.cached.len as u64)))?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.with_disk(|disk, path| disk.files.entry(path).or_default().cached.read(to_usize(offset)?, out))?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.change(FileChange::SetLen(to_usize(len)?))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.with_disk(|disk, path| {
            disk.cut_power_if_expected(CUT_AT_SYNC_PERCENT)?;
            if disk.fault == Some(DiskFault::Failing) {
                return Err(io::Error::other("input/output error"));
            }
            disk.files.get_mut(&path).into_iter().for_each(SimulatedFile::sync);
            Ok(())
        })?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.change(FileChange::Write { offset: to_usize(offset)?, bytes: data.to_vec() })?)
    }
}

impl Volume for SimulatedVolume {
    fn path(&self) -> &Path {
        &self.directory
    }

    fn open(&self, settings: &redb::Builder) -> Result<redb::Database, redb::DatabaseError> {
        settings.create_with_backend(self.clone())
    }

    fn create_new_file(&self, settings: &redb::Builder) -> Result<redb::Database, redb::DatabaseError> {
        self.discard_new_file();
        settings.create_with_backend(Self { file_name: NEW_DATA_FILE, ..self.clone() })
    }

    fn rename_new_file(&self) -> io::Result<()> {
        self.with_disk(|disk, path| {
            if disk.fault == Some(DiskFault::FailingRename) {
                return Err(io::ErrorKind::PermissionDenied.into());
            }
            let file = disk.files.remove(&self.directory.join(NEW_DATA_FILE)).ok_or(io::ErrorKind::NotFound)?;
            disk.files.insert(path, file);
            disk.cut_power_if_expected(CUT_AT_WRITE_PERCENT)
        })
    }

    fn discard_new_file(&self) {
        let _ = self.with_disk(|disk, _| Ok(disk.files.remove(&self.directory.join(NEW_DATA_FILE))));
    }

    fn open_log(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        let log = Self { file_name: LOG_FILE, ..self.clone() };
        Ok(log.with_disk(|disk, path| Ok(disk.files.contains_key(&path)))?.then(|| Box::new(log) as _))
    }

    fn create_log(&self) -> io::Result<Box<dyn StorageBackend>> {
        self.remove_log()?;
        Ok(Box::new(Self { file_name: LOG_FILE, ..self.clone() }))
    }

    fn remove_log(&self) -> io::Result<()> {
        self.with_disk(|disk, _| Ok(disk.files.remove(&self.directory.join(LOG_FILE)))).map(drop)
    }

    fn log_bytes(&self) -> usize {
        LOG_BYTES
    }

    fn is_simulated(&self) -> bool {
        true
    }

    fn set_aside(&self, label: &str) -> io::Result<PathBuf> {
        self.with_disk(|disk, path| {
            let mut names = (1..=u32::MAX).map(|number| self.directory.join(format!("{label}-{number}.redb")));
            let name = names.find(|name| !disk.files.contains_key(name)).ok_or(io::ErrorKind::AlreadyExists)?;
            let file = disk.files.remove(&path).ok_or(io::ErrorKind::NotFound)?;
            disk.files.insert(name.clone(), file);
            if let Some(log) = disk.files.remove(&self.directory.join(LOG_FILE)) {
                disk.files.insert(name.with_extension("log"), log);
            }
            Ok(name)
        })
    }

    fn discard(&self) -> io::Result<()> {
        self.with_disk(|disk, path| disk.files.remove(&path).map(drop).ok_or_else(|| io::ErrorKind::NotFound.into()))
    }

    fn file_bytes(&self) -> u64 {
        self.len().unwrap_or(0)
    }

    fn files(&self) -> io::Result<Vec<PathBuf>> {
        let mut files = self.disk.files();
        files.retain(|path| path.parent() == Some(&self.directory));
        Ok(files)
    }
}
