//! Why a backup cannot be read.

use std::io;

/// The error returned when a backup cannot be read or saved.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The data does not start with the signature of a unisono backup.
    #[error(
        "this file is not a unisono backup; use a file written by an export, and decompress it first if it is \
         compressed"
    )]
    NotABackup,
    /// A program, such as Windows PowerShell, treated the backup as text and re-encoded it. The backup cannot be
    /// repaired.
    #[error(
        "the backup was converted to text, as `>` and `|` do in Windows PowerShell, and cannot be repaired; export it \
         again with a file name instead of `-`"
    )]
    ConvertedToText,
    /// The backup is incomplete: the data stops before the end marker.
    #[error("the backup is incomplete: it ends after {bytes} bytes; copy it again, or use an earlier backup")]
    #[non_exhaustive]
    Truncated {
        /// The length of the truncated backup, in bytes.
        bytes: u64,
    },
    /// The backup is corrupt: a checksum does not match, or the content is invalid.
    #[error(
        "the backup is damaged in the block at byte {offset}; copy it again as a binary file, or use an earlier backup"
    )]
    #[non_exhaustive]
    Damaged {
        /// The byte offset at which the corrupt block starts.
        offset: u64,
    },
    /// The backup was written by a newer version of unisono, in a format that this version cannot read.
    #[error(
        "the backup has format {format}, but this version only reads formats up to {supported}; use a later version of \
         unisono"
    )]
    #[non_exhaustive]
    NewerFormat {
        /// The backup's format version.
        format: u32,
        /// The newest format version that this version of unisono reads.
        supported: u32,
    },
    /// Reading or writing the backup failed with an I/O error.
    #[error("the backup cannot be read or stored: {0}; check the path, its permissions and the free disk space")]
    Io(#[from] io::Error),
}
