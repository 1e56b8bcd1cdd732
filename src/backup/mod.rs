//! Backups: tables in a file, with the ranks of their rows.
//!
//! ```text
//!   export:  store ── one snapshot ─▶ Export ─▶ BackupWriter ─▶ a writer, or a PartialFile that is renamed
//!   import:  a reader ─▶ BackupSource ─▶ Import ─▶ batches for the engine
//!   restore: a reader ─▶ BackupSource ─▶ BackupRestore ─▶ a TableRestore for each table ─▶ writes to the store
//! ```
//!
//! Everything here blocks; the caller runs it on a thread for that. `src/backup/DESIGN.md` describes the file.

mod error;
mod export;
mod format;
mod held_rows;
mod import;
mod memory;
mod partial_file;
mod restore;
mod restore_report;
mod restore_table;
mod source;

pub use error::BackupError;
pub(crate) use export::Export;
pub use format::{BackupSummary, check_backup};
pub(crate) use import::Import;
pub(crate) use memory::memory_of_rows;
#[cfg(feature = "inspector")]
pub(crate) use partial_file::create_unnamed_file;
pub(crate) use partial_file::replace_file;
pub use partial_file::save_backup;
pub(crate) use restore::BackupRestore;
pub use restore_report::{RestoreCounts, RestoreReport};
pub(crate) use source::BackupSource;
