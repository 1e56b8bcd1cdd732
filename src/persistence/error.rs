//! Why a data directory cannot be used.

use std::path::PathBuf;

/// The error returned when a node cannot use its data directory. The stored rows are left untouched.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The program was built without the feature `storage`.
    #[error("this program was built without storage support; enable the unisono feature `storage`")]
    NotBuilt,
    /// Another node is using the data directory.
    #[error("{path:?} is in use by another node; stop that node, or give each node its own directory")]
    #[non_exhaustive]
    InUse {
        /// The path of the data directory.
        path: PathBuf,
    },
    /// The data directory belongs to a cluster with a different name.
    #[error("{path:?} belongs to the cluster {cluster:?}; use that cluster name, or another directory")]
    #[non_exhaustive]
    OtherCluster {
        /// The path of the data directory.
        path: PathBuf,
        /// The name of the cluster that the directory belongs to.
        cluster: String,
    },
    /// The data directory was written by a newer release, in a format that this release cannot read.
    #[error("{path:?} has format {format}, but this release only reads formats up to {supported}; run a later release")]
    #[non_exhaustive]
    NewerFormat {
        /// The path of the data directory.
        path: PathBuf,
        /// The format version found on disk.
        format: u32,
        /// The newest format version that this release reads.
        supported: u32,
    },
    /// Creating, reading or writing a file in the data directory failed.
    #[error(
        "{path:?} cannot be used: {why}; choose a directory that this process can write to, on a disk with free space"
    )]
    #[non_exhaustive]
    Io {
        /// The path of the data directory.
        path: PathBuf,
        /// The underlying I/O error.
        why: std::io::Error,
    },
}
