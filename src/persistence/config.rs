//! [`StorageConfig`]: where a node keeps its durable tables.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::error::StorageError;

/// Settings for a node's data directory, which stores its durable tables: the `[storage]` table of a TOML file. See
/// [`storage`](crate::storage).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct StorageConfig {
    /// This node's exclusive data directory, created if missing. Requires the `storage` feature. Default: none, so this
    /// node holds durable tables only in memory.
    ///
    /// CIFS and some FUSE file systems, among others, cannot fsync a directory. Data directories and exports still work
    /// on such file systems, and the process logs one warning. Without a directory fsync, a power failure may lose a
    /// newly created or renamed file.
    pub data_dir: Option<PathBuf>,
    /// Whether to use the data directory even if it is [stale](crate::storage#stale-disks): the cluster ran for ten
    /// days without it. Default: false.
    ///
    /// With a stale directory, removed rows may reappear and counters may double-count.
    pub adopt_stale: bool,
    /// Whether to discard the data directory's record of the other members' addresses and disks, so that a copy of the
    /// directory can run in isolation. Default: false.
    ///
    /// For isolation, also configure no peers, disable broadcast, and use an address that no member has had.
    pub detach: bool,
    /// The minimum interval between disk commits of application writes, 0 to 1 s. Default: 0.
    ///
    /// A longer interval writes far fewer bytes. But if all processes are killed, the last interval's writes are lost,
    /// including acknowledged entity saves and jobs; see [Commit interval](crate::storage#commit-interval).
    ///
    /// A node commits without waiting for the commit interval if:
    ///
    /// - `wait_durable` or `leave` is waiting for a write;
    /// - internal metadata changes, such as a fencing token or the list of the cluster's disks;
    /// - the node stores (even as a replica) a saved entity or job whose type uses `wait_for_disk` or is not registered
    ///   on that node;
    /// - uncommitted writes reach 1,024 rows or 512 KiB.
    #[serde(with = "crate::time::span")]
    pub commit_interval: Duration,
}

impl StorageConfig {
    /// Checks what can be checked without the directory.
    pub(crate) fn check(&self) -> Result<(), StorageError> {
        match &self.data_dir {
            Some(_) if !cfg!(feature = "storage") => Err(StorageError::NotBuilt),
            Some(path) if path.as_os_str().is_empty() => {
                Err(StorageError::Io { path: path.clone(), why: io::Error::other("the path is empty") })
            }
            Some(path) if path.starts_with("~") => {
                let why =
                    io::Error::other("`~` is only expanded by a shell, so write the full path of the home directory");
                Err(StorageError::Io { path: path.clone(), why })
            }
            _ => Ok(()),
        }
    }
}
