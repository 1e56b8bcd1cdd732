//! [`StorageConfig`]: where a node keeps its durable tables.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::error::StorageError;

/// Where a node keeps its durable tables; see [`storage`](crate::storage). In a file, this is the table `[storage]`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct StorageConfig {
    /// The data directory, which belongs to this node alone. It is created if it is missing. Needs the feature
    /// `storage`. Default: none, so this node holds durable tables only in memory.
    ///
    /// Some file systems cannot sync a directory, such as CIFS and some of FUSE. Data directories and exports work
    /// there, and the process logs one warning. A power cut may then lose a file that was just created or renamed.
    pub data_dir: Option<PathBuf>,
    /// Whether to use a directory although it is [stale](crate::storage#stale-disks). Default: false.
    ///
    /// Rows that the cluster has removed may come back then, and counters can count twice.
    pub adopt_stale: bool,
    /// Whether to forget the addresses of members and the list of disks that the directory holds. Default: false.
    ///
    /// Set this to run a copy of a directory by itself, and give that node no peers and no broadcast.
    pub detach: bool,
    /// For how long after a commit the application's rows wait for the next one; at most 1 s. Default: 0.
    ///
    /// A longer interval writes far fewer bytes. But if all processes are killed, the writes of that interval are lost,
    /// including acknowledged saves and jobs; see [Commit interval](crate::storage#commit-interval).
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
                let why = io::Error::other("only a shell replaces `~`, so write the home directory in full");
                Err(StorageError::Io { path: path.clone(), why })
            }
            _ => Ok(()),
        }
    }
}
