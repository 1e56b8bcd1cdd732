//! Why a data directory cannot be used.

use std::path::PathBuf;

/// Why a node cannot use its data directory. The rows in it are untouched.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The program was built without the feature `storage`.
    #[error("this program was built without storage support; enable the unisono feature `storage`")]
    NotBuilt,
    /// Another node uses the directory.
    #[error("{path:?} is in use by another node; stop that node, or give each node its own directory")]
    #[non_exhaustive]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The directory holds the rows of another cluster.
    #[error("{path:?} belongs to the cluster {cluster:?}; use that cluster name, or another directory")]
    #[non_exhaustive]
    OtherCluster {
        /// The directory.
        path: PathBuf,
        /// The name of that cluster.
        cluster: String,
    },
    /// A later release has written the directory.
    #[error("{path:?} has format {format}, but this release only reads formats up to {supported}; run a later release")]
    #[non_exhaustive]
    NewerFormat {
        /// The directory; or its data file, if a later version of the database redb has written that.
        path: PathBuf,
        /// Its format.
        format: u32,
        /// The newest format that this release reads.
        supported: u32,
    },
    /// The operating system refused to create, read or write a file.
    #[error(
        "{path:?} cannot be used: {why}; choose a directory that this process can write to, on a disk with free space"
    )]
    #[non_exhaustive]
    Io {
        /// The directory.
        path: PathBuf,
        /// What the operating system said.
        why: std::io::Error,
    },
}
