//! The data directories of the nodes in one run of an example.

use std::path::PathBuf;
use std::time::UNIX_EPOCH;

/// A new temporary directory, which is removed when this is dropped.
pub(crate) struct DataDirs(PathBuf);

impl DataDirs {
    /// The name of the directory begins with `prefix`.
    pub(crate) fn create(prefix: &str) -> Result<Self, String> {
        let micros = UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        let path = std::env::temp_dir().join(format!("{prefix}-{}-{micros}", std::process::id()));
        std::fs::create_dir(&path).map_err(|why| format!("{} cannot be created: {why}", path.display()))?;
        Ok(Self(path))
    }

    /// The directory of a node.
    pub(crate) fn of(&self, node: &str) -> PathBuf {
        self.0.join(node)
    }
}

impl Drop for DataDirs {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
