//! The data directory of a node: durable rows in a file, written behind the store.
//!
//! ```text
//!   start:    Volume ── open, check ─▶ DataFile ── load ─▶ inputs of the engine
//!   running:  store ── take_disk_changes ─▶ DiskWriter ── one commit ─▶ WriteAheadLog ── many ─▶ DataFile
//!                                               ├─▶ Disk: callers of `wait_durable`, status
//!                                               └─▶ Compaction: a step between two commits
//! ```
//!
//! Neither the engine nor a write waits for the disk. The store decides what is durable and how a restart merges it;
//! this module only keeps the bytes. `src/persistence/DESIGN.md` describes the files.

#[cfg(feature = "storage")]
mod commit;
#[cfg(feature = "storage")]
mod compaction;
mod config;
#[cfg(feature = "storage")]
mod data_file;
#[cfg(feature = "storage")]
mod directory;
mod disk;
mod error;
#[cfg(feature = "storage")]
mod full_disk;
#[cfg(feature = "storage")]
mod log_file;
#[cfg(feature = "storage")]
mod merge_log;
#[cfg(feature = "storage")]
mod opened_volume;
#[cfg(feature = "storage")]
mod reserve;
#[cfg(feature = "storage")]
mod set_aside_files;
#[cfg(feature = "storage")]
mod volume;
#[cfg(feature = "storage")]
mod write_ahead_log;
#[cfg(feature = "storage")]
mod writer;

pub use config::StorageConfig;
#[cfg(feature = "storage")]
pub use data_file::{DataFile, DataFileError, Owner};
#[cfg(feature = "storage")]
pub use directory::Directory;
pub(crate) use disk::DiskRound;
pub use disk::{Disk, FlushError, StorageStatus};
pub use error::StorageError;
#[cfg(feature = "storage")]
pub use merge_log::merge_log;
#[cfg(feature = "storage")]
pub use opened_volume::OpenedVolume;
#[cfg(feature = "storage")]
pub use volume::Volume;
#[cfg(feature = "storage")]
pub use writer::DiskWriter;
