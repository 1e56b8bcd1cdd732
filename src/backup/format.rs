//! The file of a backup.
//!
//! ```text
//!   file    magic │ header block │ blocks of rows │ empty block
//!   block   length (4) │ payload │ checksum (8), seeded with the checksum of the block before
//!   header  format (4) │ time (8) │ name of the cluster
//! ```
//!
//! Every later format keeps the magic, the form of the first block, and the place of the format's number in it.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::error::BackupError;
use crate::replication::{pack_rows_unbounded, unpack_rows};
use crate::store::Row;
use crate::time::{MAX_ACCEPTED_PEER_TIME_MS, WallTime};

const MAGIC: &[u8] = b"unisono backup\0";
const FORMAT: u32 = 1;

/// A block ends when its rows may take this many bytes. A block is one input of the engine.
const TARGET_BLOCK_BYTES: usize = 64 << 10;

/// The longest payload. Only the shares of one key make a block longer than the target.
const MAX_BLOCK_BYTES: usize = 4 << 20;

/// The origin, time and size of a backup.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BackupSummary {
    /// The name of the cluster from which the backup was exported.
    pub cluster: String,
    /// When the backup's snapshot was taken, according to the source cluster's clock.
    #[serde(rename = "at_ms")]
    pub at: WallTime,
    /// The number of tables in the backup. An empty table is included only if it is durable or belongs to a server.
    pub tables: u64,
    /// The number of stored rows. A set has one row per element, and a counter has one per process that added to it.
    pub rows: u64,
    /// The size of the backup, in bytes.
    pub bytes: u64,
}

impl std::fmt::Display for BackupSummary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { cluster, at, tables, rows, bytes } = self;
        write!(f, "a backup of cluster {cluster:?} from {at} (tables: {tables}, rows: {rows}, bytes: {bytes})")
    }
}

/// What was written or read so far.
struct BackupProgress {
    summary: BackupSummary,
    tables: BTreeSet<Vec<u8>>,
    checksum: u64,
}

impl BackupProgress {
    fn new(cluster: String, at: WallTime) -> Self {
        let summary = BackupSummary { cluster, at, tables: 0, rows: 0, bytes: MAGIC.len() as u64 };
        Self { summary, tables: BTreeSet::new(), checksum: 0 }
    }

    /// Counts a block, and returns its checksum.
    fn count_block(&mut self, payload: &[u8]) -> [u8; 8] {
        self.summary.bytes += (size_of::<u32>() + payload.len() + size_of::<u64>()) as u64;
        self.checksum = xxh3_64_with_seed(payload, self.checksum);
        self.checksum.to_be_bytes()
    }

    /// Counts a row; `None` if a backup must not hold it.
    fn count_row(&mut self, row: &Row) -> Option<()> {
        let table = row.backed_up_table()?;
        if !self.tables.contains(table) {
            self.tables.insert(table.to_vec());
            self.summary.tables += 1;
        }
        self.summary.rows += u64::from(row.table.has_application_rows());
        Some(())
    }
}

/// Writes a backup.
pub(super) struct BackupWriter<W> {
    to: W,
    progress: BackupProgress,
    /// The rows of the next block, and the most that they take.
    rows: Vec<Row>,
    row_bytes: usize,
}

impl<W: Write> BackupWriter<W> {
    pub(super) fn begin(mut to: W, cluster: String, at: WallTime) -> io::Result<Self> {
        to.write_all(MAGIC)?;
        let header = [&FORMAT.to_be_bytes()[..], &at.as_millis().to_be_bytes(), cluster.as_bytes()].concat();
        let mut writer = Self { to, progress: BackupProgress::new(cluster, at), rows: Vec::new(), row_bytes: 0 };
        writer.write_block(&header)?;
        Ok(writer)
    }

    /// Writes rows, into one block if they fit. Leaves out tombstones.
    pub(super) fn write_together(&mut self, rows: impl IntoIterator<Item = Row>) -> io::Result<()> {
        for row in rows {
            if self.progress.count_row(&row).is_none() {
                continue;
            }
            if self.row_bytes + row.max_encoded_bytes() > MAX_BLOCK_BYTES / 2 {
                self.write_waiting_rows()?;
            }
            self.row_bytes += row.max_encoded_bytes();
            self.rows.push(row);
        }
        if self.row_bytes >= TARGET_BLOCK_BYTES { self.write_waiting_rows() } else { Ok(()) }
    }

    /// Writes the end marker, and flushes.
    pub(super) fn finish(mut self) -> io::Result<BackupSummary> {
        if !self.rows.is_empty() {
            self.write_waiting_rows()?;
        }
        self.write_block(&[])?;
        self.to.flush()?;
        Ok(self.progress.summary)
    }

    fn write_waiting_rows(&mut self) -> io::Result<()> {
        let payload = pack_rows_unbounded(&self.rows, Vec::with_capacity(std::mem::take(&mut self.row_bytes)));
        self.rows.clear();
        self.write_block(&payload)
    }

    fn write_block(&mut self, payload: &[u8]) -> io::Result<()> {
        let length = u32::try_from(payload.len()).map_err(io::Error::other)?.to_be_bytes();
        self.to.write_all(&[&length[..], payload, &self.progress.count_block(payload)].concat())
    }
}

/// Whether these first bytes are those of the magic in UTF-16, or after a byte order mark.
fn is_converted_to_text(start: &[u8]) -> bool {
    let letters: Vec<u8> = start.iter().copied().filter(u8::is_ascii_alphabetic).collect();
    letters.starts_with(&MAGIC[..6]) && !start.starts_with(&MAGIC[..6])
}

/// Reads a backup, and checks each block.
pub(super) struct BackupReader<R> {
    from: R,
    progress: BackupProgress,
}

impl<R: Read> BackupReader<R> {
    pub(super) fn open(from: R) -> Result<Self, BackupError> {
        let mut reader = Self { from, progress: BackupProgress::new(String::new(), WallTime::default()) };
        let magic = reader.read_up_to(MAGIC.len())?;
        if is_converted_to_text(&magic) {
            return Err(BackupError::ConvertedToText);
        } else if !MAGIC.starts_with(&magic) {
            return Err(BackupError::NotABackup);
        } else if magic.len() < MAGIC.len() {
            return Err(BackupError::Truncated { bytes: magic.len() as u64 });
        }
        let (header, damaged) = (reader.read_block()?, || BackupError::Damaged { offset: MAGIC.len() as u64 });
        let (format, rest) = header.split_first_chunk().ok_or_else(damaged)?;
        let format = u32::from_be_bytes(*format);
        if format > FORMAT {
            return Err(BackupError::NewerFormat { format, supported: FORMAT });
        }
        let (at_ms, cluster) = rest.split_first_chunk().filter(|_| format == FORMAT).ok_or_else(damaged)?;
        let at_ms = Some(u64::from_be_bytes(*at_ms)).filter(|at_ms| *at_ms <= MAX_ACCEPTED_PEER_TIME_MS);
        reader.progress.summary.at = WallTime::from_millis(at_ms.ok_or_else(damaged)?);
        reader.progress.summary.cluster = String::from_utf8(cluster.to_vec()).map_err(|_| damaged())?;
        Ok(reader)
    }

    /// The rows of the next block; `None` after the end marker.
    pub(super) fn next_rows(&mut self) -> Result<Option<Vec<Row>>, BackupError> {
        let offset = self.progress.summary.bytes;
        let payload = self.read_block()?;
        if payload.is_empty() {
            let has_more = !self.read_up_to(1)?.is_empty();
            return if has_more { Err(BackupError::Damaged { offset: self.progress.summary.bytes }) } else { Ok(None) };
        }
        let rows = unpack_rows(&payload).ok();
        let valid = rows.filter(|rows| rows.iter().all(|row| self.progress.count_row(row).is_some()));
        valid.map(Some).ok_or(BackupError::Damaged { offset })
    }

    /// What was read so far.
    pub(super) fn into_summary(self) -> BackupSummary {
        self.progress.summary
    }

    fn read_block(&mut self) -> Result<Vec<u8>, BackupError> {
        let offset = self.progress.summary.bytes;
        let truncated = |read: usize| BackupError::Truncated { bytes: offset + read as u64 };
        let length = self.read_up_to(size_of::<u32>())?;
        let length = u32::from_be_bytes(length[..].try_into().map_err(|_| truncated(length.len()))?) as usize;
        if length > MAX_BLOCK_BYTES {
            return Err(BackupError::Damaged { offset });
        }
        let mut payload = self.read_up_to(length + size_of::<u64>())?;
        if payload.len() < length + size_of::<u64>() {
            return Err(truncated(size_of::<u32>() + payload.len()));
        }
        let checksum = payload.split_off(length);
        if checksum == self.progress.count_block(&payload) { Ok(payload) } else { Err(BackupError::Damaged { offset }) }
    }

    fn read_up_to(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length);
        self.from.by_ref().take(length as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

/// Reads a whole backup, verifies it as an import would, and returns its summary.
///
/// This function needs no running node. It blocks the calling thread.
///
/// # Errors
///
/// Returns a [`BackupError`] if reading fails, or if the data is not a complete, intact backup in a supported format.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::storage::check_backup;
///
/// cluster.table::<String, unisono::Lww<u32>>("limits")?.insert("cars", &100)?;
/// let (backup, _) = cluster.export(Vec::<u8>::new(), &["limits"]).await?;
/// assert_eq!(check_backup(&backup[..])?.rows, 1);
/// assert!(check_backup(&backup[..backup.len() - 1]).is_err()); // truncated
/// # Ok(()) }).unwrap();
/// ```
pub fn check_backup(reader: impl Read) -> Result<BackupSummary, BackupError> {
    let mut reader = BackupReader::open(reader)?;
    while reader.next_rows()?.is_some() {}
    Ok(reader.into_summary())
}
