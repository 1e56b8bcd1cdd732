//! [`TestFile`]: an empty data file, and a store that writes to it.

use std::path::PathBuf;

use super::DataFile;
use crate::id::ReplicaId;
use crate::persistence::Directory;
use crate::store::{Restore, Store, StoreConfig};
use crate::time::{Instant, Now};

/// The fields are dropped in this order.
pub(super) struct TestFile {
    pub(super) file: DataFile,
    pub(super) store: Store,
    pub(super) now: Now,
    _directory: Directory,
    _path: TemporaryPath,
}

struct TemporaryPath(PathBuf);

impl TestFile {
    pub(super) fn new(test: &str) -> Self {
        let path = TemporaryPath(std::env::temp_dir().join(format!("unisono-{test}-{}", std::process::id())));
        let directory = Directory::lock(&path.0, "shop").unwrap();
        let now = Now::new(Instant::ZERO, 0);
        let store = Store::new(StoreConfig::new(ReplicaId(1), 0));
        assert!(store.restore(now, &mut Restore::default()));
        store.open();
        Self { file: DataFile::open(&directory).unwrap(), store, now, _directory: directory, _path: path }
    }
}

impl Drop for TemporaryPath {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
