//! Why a backup cannot be read.

use std::io;

/// Why a backup cannot be read or saved.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// It does not begin as a backup does.
    #[error(
        "this file is not a unisono backup; use a file written by an export, and decompress it first if it is \
         compressed"
    )]
    NotABackup,
    /// A program has taken it for text, and has written it in another encoding. That cannot be undone.
    #[error(
        "the backup was converted to text, as `>` and `|` do in Windows PowerShell, and cannot be repaired; export it \
         again with a file name instead of `-`"
    )]
    ConvertedToText,
    /// It ends before its end marker.
    #[error("the backup is incomplete: it ends after {bytes} bytes; copy it again, or use an earlier backup")]
    #[non_exhaustive]
    Truncated {
        /// Its length.
        bytes: u64,
    },
    /// A checksum is wrong, or the content is not valid.
    #[error(
        "the backup is damaged in the block at byte {offset}; copy it again as a binary file, or use an earlier backup"
    )]
    #[non_exhaustive]
    Damaged {
        /// Where the damaged block begins.
        offset: u64,
    },
    /// A later version of unisono wrote it.
    #[error(
        "the backup has format {format}, but this version only reads formats up to {supported}; use a later version of \
         unisono"
    )]
    #[non_exhaustive]
    NewerFormat {
        /// The format of the backup.
        format: u32,
        /// The latest format that this version reads.
        supported: u32,
    },
    /// The operating system or the reader reported an error.
    #[error("the backup cannot be read or stored: {0}; check the path, its permissions and the free disk space")]
    Io(#[from] io::Error),
}
