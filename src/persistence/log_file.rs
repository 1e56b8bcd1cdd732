//! The file of the write-ahead log: numbered records, each with the changes of one commit.
//!
//! ```text
//!   file     two halves of a fixed length, filled with zeros beforehand, so that a sync writes no metadata
//!   record   id of the log (8) │ number (8) │ length (4) │ checksum (8) │ changes     it begins at a sector
//! ```
//!
//! A record is written only when the one before it is synced. So a gap in the numbers is damage, and no torn write.

use std::collections::BTreeMap;
use std::io;

use redb::StorageBackend;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::commit::Commit;
use crate::util::log::log;

const SECTOR_BYTES: usize = 512;

/// A larger write would make the system cache the file in larger units, and write a whole one for each record.
const PAGE_BYTES: usize = 4_096;

const CHECKED_HEADER_BYTES: usize = 20;
const HEADER_BYTES: usize = CHECKED_HEADER_BYTES + size_of::<u64>();

/// Which records follow the content of a data file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct LogPosition {
    /// Records with another id belong to another data file, or to an earlier log.
    pub(super) id: u64,
    /// The number of the last commit that the data file has.
    pub(super) number: u64,
}

/// Appends records to one half, while those of the other one are merged.
#[derive(Debug)]
pub(super) struct LogAppender {
    file: Box<dyn StorageBackend>,
    half_bytes: usize,
    offset: usize,
    end_of_half: usize,
    /// Of the last commit.
    position: LogPosition,
    record: Vec<u8>,
}

impl LogAppender {
    /// Fills an empty file with zeros.
    pub(super) fn allocate(file: Box<dyn StorageBackend>, bytes: usize, id: u64) -> io::Result<Self> {
        (0..bytes).step_by(PAGE_BYTES).try_for_each(|offset| file.write(offset as u64, &[0; PAGE_BYTES]))?;
        file.sync_data()?;
        let (half_bytes, position) = (bytes / 2, LogPosition { id, number: 0 });
        Ok(Self { file, half_bytes, offset: 0, end_of_half: half_bytes, position, record: Vec::new() })
    }

    pub(super) fn position(&self) -> LogPosition {
        self.position
    }

    /// Numbers a commit that goes straight to the data file. Should the file lose it, the log shows a gap.
    pub(super) fn skip_number(&mut self) -> LogPosition {
        self.position.number += 1;
        self.position
    }

    /// Encodes the next record. Returns whether an empty half has room for it.
    pub(super) fn prepare(&mut self, commit: &Commit) -> io::Result<bool> {
        self.record.clear();
        self.record.resize(HEADER_BYTES, 0);
        commit.encode(&mut self.record).map_err(io::Error::other)?;
        let (header, changes) = self.record.split_at_mut(HEADER_BYTES);
        header[..8].copy_from_slice(&self.position.id.to_be_bytes());
        header[8..16].copy_from_slice(&(self.position.number + 1).to_be_bytes());
        header[16..20].copy_from_slice(&u32::try_from(changes.len()).map_err(io::Error::other)?.to_be_bytes());
        let checksum = checksum(header, changes);
        header[CHECKED_HEADER_BYTES..].copy_from_slice(&checksum.to_be_bytes());
        Ok(self.record.len() <= self.half_bytes)
    }

    /// Whether the prepared record fits into the rest of this half.
    pub(super) fn has_room(&self) -> bool {
        self.offset + self.record.len() <= self.end_of_half
    }

    /// The data file must have all records of the other half.
    pub(super) fn switch_halves(&mut self) {
        self.offset = self.end_of_half % (2 * self.half_bytes);
        self.end_of_half = self.offset + self.half_bytes;
    }

    /// Writes the prepared record, and returns when the disk has it. After an error, this must not be used again.
    pub(super) fn append(&mut self) -> io::Result<()> {
        self.file.write(self.offset as u64, &self.record)?;
        self.file.sync_data()?;
        self.offset += self.record.len().next_multiple_of(SECTOR_BYTES);
        self.position.number += 1;
        Ok(())
    }
}

fn checksum(header: &[u8], changes: &[u8]) -> u64 {
    xxh3_64_with_seed(changes, xxh3_64(&header[..CHECKED_HEADER_BYTES]))
}

/// The number of the record with which these bytes begin, and its changes if it is whole.
fn split_record(bytes: &[u8], id: u64) -> Option<(u64, Option<&[u8]>)> {
    let (number, rest) = bytes.strip_prefix(&id.to_be_bytes())?.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (stored_checksum, rest) = rest.split_first_chunk()?;
    let changes = rest.get(..usize::try_from(u32::from_be_bytes(*length)).ok()?);
    let is_whole = |changes: &&[u8]| checksum(bytes, changes) == u64::from_be_bytes(*stored_checksum);
    Some((u64::from_be_bytes(*number), changes.filter(is_whole)))
}

/// All commits after `merged`, as one. The error of a damaged log has the kind `InvalidData`.
pub(super) fn read_log(file: &dyn StorageBackend, merged: LogPosition) -> io::Result<Commit> {
    let mut bytes = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
    file.read(0, &mut bytes)?;
    // A process that was killed may have left its last record in the cache only.
    file.sync_data()?;
    let (mut records, mut last_broken, mut offset) = (BTreeMap::new(), 0, 0);
    while let Some(rest) = bytes.get(offset..) {
        offset += SECTOR_BYTES;
        match split_record(rest, merged.id) {
            Some((number, Some(changes))) if number > merged.number => _ = records.insert(number, changes),
            Some((number, None)) => last_broken = number.max(last_broken),
            _ => {}
        }
    }
    let damaged = |why| io::Error::new(io::ErrorKind::InvalidData, why);
    let (mut all, mut last) = (Commit::default(), merged.number);
    for (number, changes) in records {
        last += 1;
        if number != last {
            return Err(damaged(format!("its log lacks commit {last}, but has a later one")));
        }
        all.append(Commit::decode(changes).ok_or_else(|| damaged(format!("commit {last} cannot be decoded")))?);
    }
    if last_broken > last {
        log!(warn, "the last commit in the log is incomplete, as after a power cut, and was dropped");
    }
    Ok(all)
}
