//! When a data file that is mostly free is replaced by a [copy](FileCopy) without the free room.
//!
//! The compaction of redb works in place, but no commit is possible until it has ended.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::data_file::{DataFile, DataFileError, FileCopy};
use super::volume::Volume;
use crate::store::DiskChanges;
use crate::text::Escaped;
use crate::time::ExponentialBackoff;

/// A file with less free room than this is left alone.
const SLACK_BYTES: u64 = 1 << 20;

/// A commit with more rows ends the compaction: such commits need the free room, and the time of the writer.
const MAX_ROWS_PER_COMMIT: usize = 4_096;
/// The time after such a commit in which no compaction begins.
const PAUSE_AFTER_LARGE_COMMIT: Duration = Duration::from_secs(1);

/// The time between two compactions. It grows to the second limit while they fail, as they do on a disk without room.
const MIN_PAUSE: Duration = Duration::from_secs(60);
const MAX_PAUSE: Duration = Duration::from_secs(3_600);

/// The time between two steps of an idle writer.
const STEP_PAUSE: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(super) struct Compaction {
    copy: Option<FileCopy>,
    /// Whether the file was too long after the last commit.
    is_wanted: bool,
    /// Whether a large or a failed commit has come since the last round that succeeded.
    is_interrupted: bool,
    /// No step is taken before this. `None` until the first commit, since the file may still be set aside.
    not_before: Option<Instant>,
    pauses: ExponentialBackoff,
}

impl Compaction {
    pub(super) fn new() -> Self {
        Self {
            copy: None,
            is_wanted: false,
            is_interrupted: false,
            not_before: None,
            pauses: ExponentialBackoff::new(MIN_PAUSE, MAX_PAUSE),
        }
    }

    /// Waits until the next step is due.
    pub(super) async fn due(&self) {
        match self.not_before.filter(|_| self.is_wanted) {
            Some(at) => sleep_until(at.max(Instant::now() + STEP_PAUSE)).await,
            None => std::future::pending().await,
        }
    }

    /// Call this before each commit.
    pub(super) fn note_changes(&mut self, volume: &dyn Volume, changes: &[Option<DiskChanges>; 2]) {
        let is_large = |changes: &DiskChanges| changes.replaces_all || changes.rows.len() > MAX_ROWS_PER_COMMIT;
        if changes.iter().flatten().any(is_large) {
            self.cancel(volume);
        } else if let Some(copy) = &mut self.copy {
            copy.note_changes(changes);
        }
        if changes[0].is_some() {
            self.not_before.get_or_insert_with(Instant::now);
        }
    }

    /// Deletes the copy, if there is one.
    pub(super) fn cancel(&mut self, volume: &dyn Volume) {
        if self.copy.take().is_some() {
            volume.discard_new_file();
        }
        self.is_wanted = false;
        self.is_interrupted = true;
    }

    /// Takes a step if one is due. Call this after each round that has succeeded. Returns whether a closed copy is
    /// ready to replace the file.
    pub(super) fn advance(&mut self, volume: &dyn Volume, file: &DataFile, file_bytes: u64) -> bool {
        let Some(not_before) = &mut self.not_before else { return false };
        if std::mem::take(&mut self.is_interrupted) {
            *not_before = (*not_before).max(Instant::now() + PAUSE_AFTER_LARGE_COMMIT);
        }
        self.is_wanted = self.copy.is_some() || file_bytes > max_file_bytes(file.row_bytes());
        if !self.is_wanted || Instant::now() < *not_before {
            return false;
        }
        let is_complete = match self.step(volume, file) {
            Ok(false) => return false,
            Ok(true) => {
                self.pauses.reset();
                true
            }
            Err(why) => {
                tracing::warn!(why = %Escaped(&why), "the data file cannot be compacted now");
                volume.discard_new_file();
                false
            }
        };
        self.not_before = Some(Instant::now() + self.pauses.next_pause());
        is_complete
    }

    /// Leaves a copy only if that is incomplete and sound.
    fn step(&mut self, volume: &dyn Volume, file: &DataFile) -> Result<bool, DataFileError> {
        let mut copy = match self.copy.take() {
            Some(copy) => copy,
            None => FileCopy::create(volume)?,
        };
        if !copy.step(file)? {
            self.copy = Some(copy);
            return Ok(false);
        }
        copy.close()?;
        Ok(true)
    }
}

/// redb doubles a file that needs one more page, so twice the rows is no sign of waste.
fn max_file_bytes(row_bytes: u64) -> u64 {
    row_bytes.saturating_mul(5) / 2 + SLACK_BYTES
}
